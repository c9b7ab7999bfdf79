//! The export port: administrators read mail to verify an import or to move it elsewhere.

pub use bytes::Bytes;

pub use super::AccountSelector;
use super::declare::port;
use super::{ImportedAnnotation, ImportedGrant, MessageWithContent};
pub use crate::error::StoreError;
use crate::ids::{MailboxId, Uid};
use crate::message::EmailId;
use crate::name::MailboxName;
pub use crate::outgoing::OutgoingNumber;
use crate::query::TreeEntry;
use crate::script::ScriptName;
use crate::time::Timestamp;
use crate::uid_set::UidSet;

/// Maximum content in one response, in bytes, excluding metadata.
pub const EXPORT_BYTES_MAX: usize = 1024 * 1024;
/// Maximum number of messages in one response, and in one [`ExportItem`].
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
    /// Whether the message was imported from another server or from files. In a restored account, true only once an import has
    /// recognised it.
    pub is_imported: bool,
    /// EMAILID.
    pub email_id: Option<EmailId>,
}

/// Something that an account holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ExportItem {
    /// A name in the mailbox tree.
    Mailbox(TreeEntry),
    /// Messages of a mailbox that is not virtual, ascending by UID. A large mailbox takes several items.
    Messages(MailboxId, Vec<(Uid, EmailId)>),
    /// The mailbox that messages were deleted from, if it is still known, and these messages in [`MailboxId::DELETED`], likewise.
    Deleted(Option<MailboxName>, Vec<(Uid, EmailId)>),
    /// A queued message.
    Queued(ExportedQueueEntry),
    /// A Sieve script.
    Script(ScriptName, Bytes),
    /// The name of the active script.
    ActiveScript(ScriptName),
    /// An annotation that the owner sees.
    Annotation(ImportedAnnotation),
    /// An ACL entry.
    Grant(ImportedGrant),
}

/// A message that an account has yet to pass on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExportedQueueEntry {
    /// The message's number in the account.
    pub number: OutgoingNumber,
    /// `MAIL FROM` without brackets; empty for the null sender.
    pub sender: String,
    /// The remaining recipients, or the mailbox of another account into which a script has filed it.
    pub recipients: Vec<String>,
    /// When the message was queued. That is not recorded for a message that a script has filed.
    pub created: Option<Timestamp>,
    /// The time for which its sender has scheduled it.
    pub scheduled: Option<Timestamp>,
    /// The size, in bytes.
    pub size: u32,
    /// For a filed message: its INTERNALDATE.
    pub received: Option<Timestamp>,
    /// For a filed message: the EMAILID under which this account has it too, or stores it if the other one refuses it.
    pub email_id: Option<EmailId>,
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

        /// Lists everything that an account holds at one moment, so that no move can hide a message from it.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAccount`](crate::Rejection::NoSuchAccount), or a storage error.
        async fn export_items(&self, account: &AccountSelector) -> Result<Vec<ExportItem>, StoreError>;

        /// Returns a part of a queued message, starting at an offset. It is empty only at the end of the message.
        ///
        /// # Errors
        /// [`Rejection::NoSuchMessage`](crate::Rejection::NoSuchMessage) once it has left the queue, or a storage error.
        async fn export_queued(&self, account: &AccountSelector, number: OutgoingNumber, offset: u32) -> Result<Bytes, StoreError>;
    }
}
