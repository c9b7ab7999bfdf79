//! All that a small SELECT or FETCH needs, in one call.
//!
//! The node returns what is small and at hand. For the rest, the caller uses the calls of [`Mail`](crate::ports::Mail) that
//! return responses of any size, and that fetch or report what is missing.

use crate::ids::ModSeq;
use crate::query::{ContentChunk, FetchedMessage, MailboxChanges, MailboxRef, MailboxSummary, MessageParts};
use crate::uid_set::UidSet;

/// Maximum number of message states in the changes of a response.
pub const STATES_MAX: u32 = 4_096;
/// Maximum number of messages that are read.
pub const MESSAGES_MAX: u64 = 64;
/// Maximum size of the summaries in a response, and also of its content.
pub const BYTES_MAX: u32 = 128 * 1024;

/// A request for the changes of a mailbox, and for some of its messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SmallRead {
    /// The mailbox.
    pub mailbox: MailboxRef,
    /// The modification sequence after which changes are returned.
    pub since: ModSeq,
    /// The messages to read.
    pub messages: WantedMessages,
}

/// The messages of a [`SmallRead`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WantedMessages {
    /// The messages' UIDs. None is read if there are more than [`MESSAGES_MAX`].
    pub uids: UidSet,
    /// What to return with their records. There are no UIDLs, and a permit only if content is left out.
    pub parts: MessageParts,
    /// The offset of the content to return of each.
    pub offset: u32,
    /// The length of the content to return, which is clipped at the end of the message.
    pub length: u32,
    /// The size of the content of all messages together, beyond which the caller prefers another call.
    pub content_bytes_max: u32,
}

/// The response to a [`SmallRead`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SmallResponse {
    /// The changes, unless they have more than [`STATES_MAX`] messages.
    pub changes: Option<MailboxChanges>,
    /// Replaces the changes since [`ModSeq::ZERO`] of a large mailbox, if it is cheap to compute.
    pub summary: Option<MailboxSummary>,
    /// The messages.
    pub messages: FoundMessages,
}

/// The messages in a [`SmallResponse`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FoundMessages {
    /// The UIDs that were looked up. Those that are not in the batch have no record.
    pub answered: UidSet,
    /// The records, ascending by UID.
    pub batch: Vec<FetchedMessage>,
    /// The requested content of the first messages, without gaps. The range of a chunk is the index of its message in the batch.
    pub content: Vec<ContentChunk>,
}
