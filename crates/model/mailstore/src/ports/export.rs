//! The export port: administrators read mail to verify an import or to move it elsewhere.

pub use super::AccountSelector;
use super::MessageWithContent;
use super::declare::port;
pub use crate::error::StoreError;
use crate::ids::MailboxId;
use crate::uid_set::UidSet;

/// Maximum content in one response, in bytes, excluding metadata.
pub const EXPORT_BYTES_MAX: usize = 1024 * 1024;
/// Maximum number of messages in one response.
pub const EXPORT_MESSAGES_MAX: usize = 4_000;

/// Selects the messages to export.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExportQuery {
    /// The mailbox that holds the messages.
    pub mailbox: MailboxId,
    /// The UIDs; nonexistent ones are skipped.
    pub uids: UidSet,
    /// If set, content is included, starting at this offset in the first message.
    pub content_offset: Option<u32>,
}

/// An exported message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExportedMessage {
    /// The message. Its content is omitted if it was not requested, or is corrupt or missing on every replica.
    pub message: MessageWithContent,
    /// The size, in bytes.
    pub size: u32,
    /// Whether it was imported from another server or from files. In a restored account, true only once an import has
    /// recognised it.
    pub is_imported: bool,
}

port! {
    pub macro export_calls in export;

    /// Lets administrators read mail without the owner's credentials.
    pub trait Export: Send + Sync {
        /// Returns as many messages as fit in one response, ascending by UID. The last message's content may be truncated.
        /// To continue, the caller requests the UIDs after it.
        ///
        /// # Errors
        /// [`Rejection::NoSuchMailbox`](crate::Rejection::NoSuchMailbox), or a storage error.
        async fn export_messages(&self, account: &AccountSelector, query: ExportQuery)
            -> Result<Vec<ExportedMessage>, StoreError>;
    }
}
