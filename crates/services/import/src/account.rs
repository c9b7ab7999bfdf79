//! A local account as the target of an import or the source of an export.

mod compare;
mod complete;
mod departed;
mod extras;
mod matching;
mod revoked;
mod source;
mod target;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use mailstore::flags::NamedFlags;
use mailstore::import::tracked::ImportStatus;
use mailstore::ports::{
    AccountSelector, Administration, Export, ExportQuery, ExportedMessage, Import, MessageWithContent,
};
use mailstore::{MailboxId, StoreError, Uid, UidSet};

pub use complete::{Archive, ArchiveScope, CompleteExport, CompleteReport, gaps};
pub use source::AccountSource;
pub use target::AccountTarget;

use crate::error::ImportError;

/// Maximum number of messages per request that includes content.
const BATCH_MESSAGES: usize = 500;

/// The administrative ports that a migration needs.
pub trait Storage: Administration + Import + Export {}

impl<T: Administration + Import + Export> Storage for T {}

/// An account of this server.
#[derive(Clone)]
pub struct Account {
    /// The storage that holds the account.
    pub storage: Arc<dyn Storage>,
    /// Identifies the account.
    pub selector: AccountSelector,
}

/// The messages of a mailbox, without their content.
type Contents = BTreeMap<Uid, MessageInfo>;

/// A message without its content.
#[derive(Clone, PartialEq, Eq, Debug)]
struct MessageInfo {
    flags: NamedFlags,
    size: u32,
    is_imported: bool,
}

impl Account {
    async fn status(&self, mailbox: Option<MailboxId>) -> Result<ImportStatus, StoreError> {
        self.storage.import_status(&self.selector, mailbox).await
    }

    /// Lists the messages of a mailbox, starting at UID `first`.
    async fn list(&self, mailbox: MailboxId, first: Uid) -> Result<Contents, StoreError> {
        let mut all = Contents::new();
        let mut next = Some(first);
        while let Some(first) = next {
            let request = ExportQuery { mailbox, uids: UidSet::range(first, Uid::MAX), content_offset: None };
            let messages = self.storage.export_messages(&self.selector, request).await?;
            next = messages.last().and_then(|last| last.message.uid?.next());
            all.extend(messages.into_iter().filter_map(|exported| {
                let ExportedMessage { message, size, is_imported, .. } = exported;
                let flags = message.flags;
                Some((message.uid?, MessageInfo { flags, size, is_imported }))
            }));
        }
        Ok(all)
    }

    /// Reads the next batch of `uids` and removes it from the set. A message whose content no replica has is `None`; an
    /// expunged one is omitted.
    async fn read_batch(
        &self,
        mailbox: MailboxId,
        uids: &mut UidSet,
    ) -> Result<Vec<(Uid, Option<MessageWithContent>)>, ImportError> {
        let some: UidSet = uids.iter().take(BATCH_MESSAGES).collect();
        let read = self.read(mailbox, some.clone(), 0).await?;
        if let Some(last) = read.last().and_then(|last| last.message.uid).or(some.last()) {
            *uids = uids.difference(&UidSet::range(Uid::MIN, last));
        }
        let mut messages = Vec::with_capacity(read.len());
        for exported in read {
            let Some(uid) = exported.message.uid else { continue };
            messages.push((uid, self.read_remainder(mailbox, exported).await?));
        }
        Ok(messages)
    }

    /// Reads one batch of messages. Only the last may be truncated.
    async fn read(
        &self,
        mailbox: MailboxId,
        uids: UidSet,
        offset: usize,
    ) -> Result<Vec<ExportedMessage>, ImportError> {
        let request =
            ExportQuery { mailbox, uids, content_offset: Some(u32::try_from(offset).unwrap_or(u32::MAX)) };
        Ok(self.storage.export_messages(&self.selector, request).await?)
    }

    /// Fetches the rest of a truncated message. Returns `None` if its content is unreadable.
    async fn read_remainder(
        &self,
        mailbox: MailboxId,
        exported: ExportedMessage,
    ) -> Result<Option<MessageWithContent>, ImportError> {
        let ExportedMessage { mut message, size, .. } = exported;
        let size = usize::try_from(size).unwrap_or(usize::MAX);
        if message.content.len() >= size {
            return Ok(Some(message));
        }
        let uids: UidSet = message.uid.into_iter().collect();
        let mut bytes = BytesMut::from(message.content.as_ref());
        while bytes.len() < size {
            let rest = self.read(mailbox, uids.clone(), bytes.len()).await?;
            let Some(rest) = rest.first().filter(|rest| !rest.message.content.is_empty()) else {
                return Ok(None);
            };
            bytes.extend_from_slice(&rest.message.content);
        }
        message.content = bytes.freeze();
        Ok(Some(message))
    }
}
