//! URLAUTH URLs, which grant read access to one message to authorised users who hold the token (RFC 4467).
//!
//! Tokens are derived from the mailbox access key. That secret is stored with the mailbox, is never disclosed and never
//! leaves the storage nodes of its group.

use std::fmt;

use crate::ids::{AccountId, MailboxId, Uid, UidValidity};
use crate::name::MailboxName;
use crate::query::FetchedMessage;
use crate::time::Timestamp;

/// Length of an access key, in bytes.
pub const ACCESS_KEY_BYTES: usize = 32;

/// The secret from which a mailbox's URLAUTH tokens are derived. All zeros means no key.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct AccessKey(pub [u8; ACCESS_KEY_BYTES]);

impl AccessKey {
    /// Returns whether this is the all-zero placeholder.
    #[must_use]
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("AccessKey")
    }
}

/// A change of access keys. The leader fills in the keys when it proposes the change, so no other process has to be
/// trusted to generate them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AccessKeyChange {
    /// Sets the mailbox's key unless it already has one.
    Ensure {
        /// The mailbox.
        mailbox: MailboxName,
        /// The key.
        key: AccessKey,
    },
    /// Replaces the mailbox's key, which invalidates all earlier tokens.
    Replace {
        /// The mailbox.
        mailbox: MailboxName,
        /// The key.
        key: AccessKey,
    },
    /// Removes the keys of all mailboxes.
    RemoveAll,
}

impl AccessKeyChange {
    /// Returns the change with that key.
    #[must_use]
    pub fn with_key(self, key: AccessKey) -> Self {
        match self {
            Self::Ensure { mailbox, .. } => Self::Ensure { mailbox, key },
            Self::Replace { mailbox, .. } => Self::Replace { mailbox, key },
            Self::RemoveAll => Self::RemoveAll,
        }
    }
}

/// A URLAUTH URL to a message, without its token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UrlAuth {
    /// The URL as it is handed out. It may carry more than the fields below, such as a body section.
    pub text: String,
    /// The mailbox.
    pub mailbox: MailboxName,
    /// The UIDVALIDITY that the mailbox must have.
    pub uid_validity: Option<UidValidity>,
    /// The message.
    pub uid: Uid,
    /// When the URL expires.
    pub expires: Option<Timestamp>,
    /// Who may use the URL.
    pub audience: UrlAuthAudience,
}

/// Who may use a URLAUTH URL.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UrlAuthAudience {
    /// Any authenticated user.
    AnyAuthenticated,
    /// One account.
    User(AccountId),
    /// The accounts of message submission servers.
    Submission,
}

/// The message that a URLAUTH URL resolves to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UrlAuthMessage {
    /// The mailbox.
    pub mailbox: MailboxId,
    /// The message with its summary and a permit for its content.
    pub message: FetchedMessage,
}
