//! The replicated index of an account's Emails, and the log of their changes.
//!
//! No command on messages touches either. Before the leader answers a JMAP call, it compares the messages with the index and commits
//! the differences, which become the log. An account that never uses JMAP has neither.

use std::time::Duration;

use super::{ObjectId, ObjectType, State, States};
use crate::ids::MailboxId;
use crate::message::{EmailId, ThreadId};

/// How long the log keeps a change, and how many it keeps.
pub const LOG_RETENTION: Duration = Duration::from_hours(30 * 24);
/// See [`LOG_RETENTION`].
pub const LOG_CHANGES_MAX: u64 = 100_000;

/// What is derived from the content of an Email, once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stamp {
    /// The Email's thread.
    pub thread: ThreadId,
    /// Whether the Email has a part to offer for download.
    pub has_attachment: bool,
}

/// An Email as of the last change in the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct IndexedEmail {
    /// The Email's ID.
    pub id: EmailId,
    /// The Email's stamp.
    pub stamp: Stamp,
    /// A hash of its mailboxes and keywords.
    pub digest: u64,
}

/// A mailbox as of the last change in the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct IndexedMailbox {
    /// The mailbox's ID.
    pub id: MailboxId,
    /// A hash of its properties, without the counts.
    pub digest: u64,
    /// A hash of its counts.
    pub counts_digest: u64,
}

/// What has happened to an object.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangeKind {
    /// The object has appeared.
    Created,
    /// A property has changed.
    Updated,
    /// Only the counts of a mailbox have.
    Counted,
    /// The object has disappeared.
    Destroyed,
}

/// An item of the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Change {
    /// The type of the object.
    pub of: ObjectType,
    /// What has happened.
    pub kind: ChangeKind,
    /// The object.
    pub id: ObjectId,
}

impl Change {
    /// The length of the change's encoding.
    pub const BYTES: usize = 13;
    const KINDS: [ChangeKind; 4] =
        [ChangeKind::Created, ChangeKind::Updated, ChangeKind::Counted, ChangeKind::Destroyed];

    /// Returns its encoding in entries and rows.
    #[must_use]
    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut bytes = [(self.of as u8) << 4 | self.kind as u8; Self::BYTES];
        bytes[1..].copy_from_slice(&self.id.0);
        bytes
    }

    /// The inverse of [`to_bytes`](Self::to_bytes).
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (code, id) = bytes.split_first()?;
        Some(Self {
            of: *ObjectType::ALL.get(usize::from(code >> 4))?,
            kind: *Self::KINDS.get(usize::from(code & 15))?,
            id: ObjectId(id.try_into().ok()?),
        })
    }
}

/// The counters of an index.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct IndexHeader {
    /// The last number that was assigned. Every update raises it; zero without an index.
    pub version: State,
    /// The version before the last update.
    pub previous: State,
    /// Whether the index has once had all Emails. The log begins then.
    pub is_complete: bool,
    /// The last change of each type.
    pub states: States,
    /// For each type, the last change that the log no longer has, or its beginning.
    pub floors: States,
    /// The length of the log.
    pub changes: u64,
    /// The key that authenticates the IDs of the account's uploads.
    pub upload_key: [u8; 32],
}

/// Changes an index, and appends to its log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct IndexUpdate {
    /// The version that the update is based on. Any other rejects it with [`DecisionConflict`](crate::Rejection::DecisionConflict).
    pub version: State,
    /// The key of a new index.
    pub upload_key: Option<[u8; 32]>,
    /// The Emails to add or replace.
    pub emails: Vec<IndexedEmail>,
    /// The Emails to remove.
    pub removed: Vec<EmailId>,
    /// All mailboxes, or none to keep the indexed ones. The first update that has them completes the index. There is always INBOX.
    pub mailboxes: Vec<IndexedMailbox>,
    /// The mailboxes to add or replace in a complete index.
    pub changed_mailboxes: Vec<IndexedMailbox>,
    /// The changes that the update makes.
    pub changes: Vec<Change>,
}
