//! Message metadata, and references to message content.

use std::fmt;

use bytes::Bytes;

use crate::flags::{FlagBits, NamedFlags};
use crate::ids::{BlobId, ModSeq, Uid};
use crate::time::{InternalDate, Timestamp};

/// Content that is durable on a quorum of the group's replicas and that a command may reference.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StoredBlob {
    /// The blob id.
    pub blob: BlobId,
    /// The exact size, in bytes.
    pub size: u32,
}

/// The content of a delivery to one account.
#[derive(Clone, PartialEq, Eq)]
pub enum DeliveryContent {
    /// A blob stored in the account's group.
    Stored(StoredBlob),
    /// Inline content, at most 64 KiB.
    Inline(Bytes),
}

impl fmt::Debug for DeliveryContent {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stored(stored) => stored.fmt(formatter),
            // Never print message content.
            Self::Inline(bytes) => write!(formatter, "{} bytes", bytes.len()),
        }
    }
}

/// Identifies a message across the attempts of an MTA and the team addresses that it passes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MessageKey(pub [u8; 16]);

/// The mutable metadata of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MessageState {
    /// The UID.
    pub uid: Uid,
    /// The flags.
    pub flags: FlagBits,
    /// The modification sequence of its last change.
    pub modseq: ModSeq,
}

/// The immutable metadata of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MessageRecord {
    /// The UID.
    pub uid: Uid,
    /// The id of the content.
    pub blob: BlobId,
    /// RFC822.SIZE: the exact size in bytes.
    pub size: u32,
    /// INTERNALDATE.
    pub internal_date: InternalDate,
    /// When the message was saved to this mailbox (RFC 8514).
    pub saved: Timestamp,
    /// EMAILID (RFC 8474 §5.1): kept by COPY and MOVE.
    pub email_id: EmailId,
    /// The thread that the message has [joined](crate::threading), if its own header gives another. Kept likewise.
    pub joined_thread: Option<ThreadId>,
}

impl MessageRecord {
    /// Returns the THREADID, given the first message that its header names.
    #[must_use]
    pub fn thread(&self, first: Option<&[u8]>) -> ThreadId {
        self.joined_thread.unwrap_or_else(|| ThreadId::of(first, self.email_id))
    }
}

/// Identifies the content of a message within its account (RFC 8474 §5.1). Chosen at random on APPEND, so that
/// deduplication is not observable.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct EmailId(pub [u8; 12]);

/// Identifies a thread within an account (RFC 8474 §5.2). It is decided when a message arrives, and never changes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ThreadId(pub [u8; 12]);

impl ThreadId {
    /// Returns the thread id derived from the Message-ID of the thread's root, or from the EMAILID if there is none.
    #[must_use]
    pub fn of(first: Option<&[u8]>, message: EmailId) -> Self {
        let mut hasher = blake3::Hasher::new();
        match first {
            Some(first) => hasher.update(b"identifier ").update(first),
            None => hasher.update(b"message ").update(&message.0),
        };
        let mut id = [0; 12];
        hasher.finalize_xof().fill(&mut id);
        Self(id)
    }
}

/// A message to add. Its content is already durable on a quorum of the group's replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewMessage {
    /// The id of the content.
    pub blob: BlobId,
    /// The exact size, in bytes.
    pub size: u32,
    /// Flags to set.
    pub flags: NamedFlags,
    /// INTERNALDATE.
    pub internal_date: InternalDate,
    /// EMAILID.
    pub email_id: EmailId,
}
