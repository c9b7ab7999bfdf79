//! The state machine port, which defines the effect of a committed entry.

use std::error::Error;

use bytes::Bytes;
use mailstore::GroupId;

use crate::tables::SubjectRows;
use crate::{CallCost, LogPosition};

/// The part of a group's state that one entry changes: an account, an address record, or the group's header.
///
/// A subject is the unit of replay and of snapshots: each records the index of the entry that last changed it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject(Bytes);

/// Maximum length of a subject's name, in bytes.
pub const SUBJECT_BYTES_MAX: usize = 512;

impl Subject {
    /// Returns the subject of this name, or `None` if the name is empty or longer than
    /// [`SUBJECT_BYTES_MAX`]. The empty name is the header's.
    pub fn new(name: impl Into<Bytes>) -> Option<Self> {
        let name = name.into();
        (1..=SUBJECT_BYTES_MAX).contains(&name.len()).then_some(Self(name))
    }

    /// Returns the header of the group, which a snapshot holds exactly as of its log position.
    pub fn header() -> Self {
        Self(Bytes::new())
    }

    /// Returns the name.
    pub fn name(&self) -> &Bytes {
        &self.0
    }
}

/// The result of applying an entry.
#[derive(Debug)]
pub struct Applied<R, E> {
    /// The reply to the proposer. A rejected command also yields a reply.
    pub reply: R,
    /// Events to publish to watchers once the rows are in the tables.
    pub events: Vec<E>,
}

/// Why an entry cannot be applied. This stops the replica; an invalid command is instead rejected through
/// [`Applied::reply`].
#[derive(Debug, thiserror::Error)]
pub enum MachineError {
    /// This release does not know the entry's kind. Such an entry is never skipped.
    // tidy: allow(errors): the machine chooses its error's type, and this crate cannot name it.
    #[error("unknown entry kind")]
    UnknownEntry(#[source] Box<dyn Error + Send + Sync>),
    /// The table engine failed.
    #[error("table engine error")]
    Engine(#[from] kv::KvError),
    /// The rows are inconsistent or cannot be decoded.
    // tidy: allow(errors): as above, only the machine knows what its rows are.
    #[error("the tables are corrupt")]
    DamagedRows(#[source] Box<dyn Error + Send + Sync>),
    /// An entry's inline blobs cannot be stored.
    // tidy: allow(errors): as above, only the machine knows where they are stored.
    #[error("failed to store an entry's inline blobs")]
    InlineBlob(#[source] Box<dyn Error + Send + Sync>),
}

/// A deterministic state machine over the rows of a group.
///
/// Two replicas that apply the same entries hold the same rows: the result may depend only on the entry and the rows.
/// Calls block and must not panic.
pub trait Machine: Send + Sync + 'static {
    /// The reply to an entry.
    type Reply: Send + Sync + 'static;
    /// The event published to watchers.
    type Event: Send + 'static;
    /// A decoded entry.
    type Entry: Send + 'static;

    /// Whether the machine's entries are still accepted when a nearly full disk rejects others. Meant for the small entries that
    /// are needed to add capacity to a cluster.
    const IS_ESSENTIAL: bool = false;

    /// Decodes an entry and returns it with the subject that it changes.
    fn read(&self, entry: &Bytes) -> Result<(Subject, Self::Entry), MachineError>;

    /// Returns the expected cost of applying an entry whose rows are in memory.
    fn cost(&self, _entry: &Self::Entry) -> CallCost {
        CallCost::Long
    }

    /// Stores the entries' inline blobs, whether or not the rows already reflect the entries. The blobs survive a
    /// process crash from now on, and are durable once [`sync_blobs`](Self::sync_blobs) has returned. Returns `false`, and
    /// stores nothing, if that would take longer than `budget`.
    ///
    /// # Errors
    /// Fails only if the replica must stop.
    fn store_blobs(
        &self,
        _group: GroupId,
        _entries: &[&Self::Entry],
        _budget: CallCost,
    ) -> Result<bool, MachineError> {
        Ok(true)
    }

    /// Restores any missing inline blobs of an applied entry.
    ///
    /// # Errors
    /// Fails only if the replica must stop.
    fn restore_blobs(&self, _group: GroupId, _entry: &Self::Entry) -> Result<(), MachineError> {
        Ok(())
    }

    /// Makes the stored inline blobs durable, because their entries will not be replayed again.
    ///
    /// # Errors
    /// Fails only if the replica must stop.
    fn sync_blobs(&self) -> Result<(), MachineError> {
        Ok(())
    }

    /// Applies an entry to the rows of its subject.
    ///
    /// # Errors
    /// Fails only if the replica must stop; the entry's effects are then discarded.
    fn apply(
        &self,
        at: LogPosition,
        entry: Self::Entry,
        rows: &mut SubjectRows<'_>,
    ) -> Result<Applied<Self::Reply, Self::Event>, MachineError>;

    /// Publishes the events of entries whose rows are now readable, in log order.
    fn publish(&self, events: Vec<Self::Event>);
}
