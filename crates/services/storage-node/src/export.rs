//! Mail export and import status for administrators.

use account_store::tables;
use bytes::Bytes;
use mailstore::import::tracked::ImportStatus;
use mailstore::ports::export::{EXPORT_BYTES_MAX, EXPORT_MESSAGES_MAX};
use mailstore::ports::{ExportQuery, ExportedMessage, MessageWithContent};
use mailstore::query::MailboxRef;
use mailstore::{AccountId, BlobId, MailboxId, ModSeq, Rejection, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use topology::FeatureLevel;

use crate::node::Node;

impl Node {
    /// Returns the import status of an account or a mailbox; see [`Import`](mailstore::ports::Import).
    ///
    /// # Errors
    /// As documented for that port.
    pub(crate) async fn import_status(
        &self,
        account: AccountId,
        mailbox: Option<MailboxId>,
    ) -> Result<ImportStatus, StoreError> {
        let stored = self.store.read_messages(account, u64::MAX, move |rows| {
            Ok(read::import_status(rows, mailbox)??)
        });
        let stored = stored.await?;
        Ok(ImportStatus {
            is_tracking: self.store.feature_level() >= FeatureLevel::TRACKED_IMPORTS,
            has_undelete: self.options.undelete.retention.is_some(),
            message_bytes_max: Some(self.options.message_bytes_max),
            ..stored
        })
    }

    /// Returns messages of an account; see [`Export`](mailstore::ports::Export).
    ///
    /// # Errors
    /// As documented for that port.
    pub(crate) async fn export(
        &self,
        account: AccountId,
        query: ExportQuery,
    ) -> Result<Vec<ExportedMessage>, StoreError> {
        let content_offset = query.content_offset;
        let found = self
            .store
            .read_messages(account, query.uids.len(), move |rows| find(rows, &query));
        let found = found.await?;
        let Some(mut offset) = content_offset else {
            return Ok(found.into_iter().map(|(_, exported)| exported).collect());
        };
        let group = self.store.group_of(account);
        let mut remaining = EXPORT_BYTES_MAX;
        let mut messages = Vec::new();
        for (blob, mut exported) in found {
            if remaining == 0 {
                break;
            }
            let length = u32::try_from(remaining).unwrap_or(u32::MAX);
            exported.message.content = match self
                .store
                .read_bytes((group, account), blob, offset, length)
                .await
            {
                Err(StoreError::ContentUnavailable) => Bytes::new(),
                bytes => bytes?,
            };
            remaining = remaining.saturating_sub(exported.message.content.len());
            offset = 0;
            messages.push(exported);
        }
        Ok(messages)
    }
}

/// Returns the messages without content, each with its blob id.
fn find(rows: &dyn ReadRows, query: &ExportQuery) -> Result<Vec<(BlobId, ExportedMessage)>, StoreError> {
    let id = query.mailbox;
    let mailbox = read::mailbox(rows, &MailboxRef::Id(id))?.ok_or(Rejection::NoSuchMailbox)?;
    let mut states = match query.content_offset {
        // A caller that reads content has already listed the message, and may read it to the end.
        Some(_) => read::states(rows, id, &query.uids)?,
        None => tables::changes(rows, &MailboxRef::Id(id), ModSeq::ZERO)?.changed,
    };
    states.retain(|state| query.uids.contains(state.uid));
    states.truncate(EXPORT_MESSAGES_MAX);
    let mut uidls = read::uidls(rows, id, &states.iter().map(|state| state.uid).collect())?;
    let imported = read::imported_from_elsewhere(rows, id)?;
    let mut found = Vec::with_capacity(states.len());
    read::with_records(rows, id, &states, &mut |state, record| {
        let message = MessageWithContent {
            content: Bytes::new(),
            flags: mailbox.named_flags(state.flags),
            internal_date: record.internal_date,
            saved: Some(record.saved),
            uid: Some(state.uid),
            uidl: uidls.remove(&state.uid),
        };
        let exported = ExportedMessage {
            message,
            size: record.size,
            is_imported: imported.contains(state.uid),
        };
        found.push((record.blob, exported));
    })?;
    Ok(found)
}
