//! The import port: mail that administrators import from other servers and from backups.

use std::fmt;

use bytes::Bytes;

pub use super::AccountSelector;
use super::content::INLINE_TOTAL_BYTES_MAX;
use super::declare::port;
use crate::annotation::EntryName;
pub use crate::error::StoreError;
pub use crate::flags::NamedFlags;
pub use crate::ids::{MailboxId, Uid};
use crate::import::Uidl;
pub use crate::import::tracked::{ImportStatus, ImportedGrant, TrackedImport};
pub use crate::import::{ImportReply, ImportedMailbox};
use crate::limits::IMPORT_MESSAGES_MAX;
use crate::name::MailboxName;
use crate::script::ScriptName;
use crate::time::{InternalDate, Timestamp};
pub use crate::uid_set::UidSet;

/// A message to import.
#[derive(Clone, PartialEq, Eq)]
pub struct MessageWithContent {
    /// The raw content.
    pub content: Bytes,
    /// The flags.
    pub flags: NamedFlags,
    /// INTERNALDATE.
    pub internal_date: InternalDate,
    /// See [`ImportedMessage::saved`](crate::import::ImportedMessage::saved).
    pub saved: Option<Timestamp>,
    /// See [`ImportedMessage::uid`](crate::import::ImportedMessage::uid).
    pub uid: Option<Uid>,
    /// See [`ImportedMessage::uidl`](crate::import::ImportedMessage::uidl).
    pub uidl: Option<Uidl>,
}

impl fmt::Debug for MessageWithContent {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Never print message content.
        write!(formatter, "{:?} ({} bytes)", self.uid, self.content.len())
    }
}

/// Splits messages into batches that each fit in one command with inline content. Returns at least one batch.
#[must_use]
pub fn in_batches(messages: Vec<MessageWithContent>) -> Vec<Vec<MessageWithContent>> {
    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut bytes = 0;
    for message in messages {
        let size = message.content.len() as u64;
        let is_full = batch.len() >= IMPORT_MESSAGES_MAX || bytes + size > INLINE_TOTAL_BYTES_MAX;
        if is_full && !batch.is_empty() {
            batches.push(std::mem::take(&mut batch));
            bytes = 0;
        }
        bytes += size;
        batch.push(message);
    }
    batches.push(batch);
    batches
}

/// Account data other than mailboxes and messages.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AccountExtras {
    /// Subscribed names, including those without a mailbox.
    pub subscriptions: Vec<MailboxName>,
    /// Sieve scripts.
    pub scripts: Vec<(ScriptName, Bytes)>,
    /// The active script. `None` deactivates scripts if `scripts` is non-empty, and is ignored otherwise.
    pub active_script: Option<ScriptName>,
    /// Annotations of existing mailboxes and of the server.
    pub annotations: Vec<ImportedAnnotation>,
    /// ACL entries of existing mailboxes.
    pub rights: Vec<ImportedGrant>,
}

/// An annotation that the account's owner wrote or can see (RFC 5464).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImportedAnnotation {
    /// The mailbox; `None` for the server.
    pub mailbox: Option<MailboxName>,
    /// The entry.
    pub entry: EntryName,
    /// The value.
    pub value: Bytes,
}

port! {
    pub macro import_calls in import;

    /// Imports mail for administrators; see [`import`](crate::import) for the guarantees. Every call is idempotent, and
    /// several may run concurrently on one mailbox for throughput.
    ///
    /// Import the mailboxes first, then their messages, then the mailboxes again with their current counters, and finally
    /// the extras.
    pub trait Import: Send + Sync {
        /// Creates a mailbox, or gives an unused one the source's identifiers.
        ///
        /// # Errors
        /// A rejection, or a storage error.
        async fn import_mailbox(&self, account: &AccountSelector, mailbox: ImportedMailbox) -> Result<ImportReply, StoreError>;

        /// Stores the content and adds any number of messages. Messages without a UID are added in the order given; to
        /// preserve order across calls, the caller waits for each call before making the next.
        ///
        /// # Errors
        /// A rejection, or a storage error. Some of the messages may have been added.
        async fn import_messages(&self, account: &AccountSelector, mailbox: MailboxId, messages: Vec<MessageWithContent>)
            -> Result<ImportReply, StoreError>;

        /// Updates the flags of imported messages and removes those expunged at the source. UIDs are source UIDs. Only for
        /// catching up: once the account is in use here, it would undo the user's changes.
        ///
        /// # Errors
        /// A rejection, or a storage error.
        async fn import_changes(&self, account: &AccountSelector, mailbox: MailboxId, flags: Vec<(Uid, NamedFlags)>, gone: UidSet)
            -> Result<(), StoreError>;

        /// Imports the remaining account data. Best called last, because annotations count as mailbox changes. Every part
        /// is attempted.
        ///
        /// # Errors
        /// The first failure. An ACL entry for a user who has no account here yet fails with
        /// [`Rejection::NoSuchAccount`](crate::Rejection::NoSuchAccount) and can be imported again later.
        async fn import_extras(&self, account: &AccountSelector, extras: AccountExtras) -> Result<(), StoreError>;

        /// Returns the status of an account, or of one of its mailboxes. Changes nothing.
        ///
        /// # Errors
        /// [`Rejection::NoSuchMailbox`](crate::Rejection::NoSuchMailbox), or a storage error.
        async fn import_status(&self, account: &AccountSelector, mailbox: Option<MailboxId>) -> Result<ImportStatus, StoreError>;

        /// Runs one step of a [tracked](crate::import::tracked) import, with any number of messages. The caller must wait
        /// for each step of a mailbox before sending the next, or the messages lose their UIDs.
        ///
        /// # Errors
        /// A rejection, or a storage error. Some of the messages may have been added.
        async fn import_step(&self, account: &AccountSelector, import: TrackedImport<MessageWithContent>)
            -> Result<ImportReply, StoreError>;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(sizes: &[usize], expected: &[usize]) {
        let message = |size: &usize| MessageWithContent {
            content: vec![b'x'; *size].into(),
            flags: NamedFlags::default(),
            internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
            saved: None,
            uid: None,
            uidl: None,
        };
        let batches = in_batches(sizes.iter().map(message).collect());
        assert_eq!(batches.iter().map(Vec::len).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn batches_fit_in_one_command() {
        const MIB: usize = 1024 * 1024;
        check(&[], &[0]);
        check(&[MIB / 2, MIB / 2, 1], &[2, 1]);
        check(&[3 * MIB, 1, 3 * MIB], &[1, 1, 1]);
        check(&[0; 2_001], &[1_000, 1_000, 1]);
    }
}
