//! Slot moves between groups, and the slot states in a group's header.
//!
//! A group without a header owns every slot that is routed to it. The header has a row for each slot that a move has
//! touched. Only [`SlotCommand`]s change it, and they are ordinary entries in the group's log. [`RowsCommand`]s install
//! the rows of accounts and address records.
//!
//! A move proceeds as follows. The target accepts the slots and copies their subjects while the source keeps serving.
//! The source freezes the slots, and the target copies what has changed since. The topology group assigns the slots to
//! the target, which is the commit point. The source releases them, and only then does the target own them. At most one
//! group therefore serves a slot at any time. Before the commit point the move can be aborted: the source thaws and the
//! target refuses.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::ids::{GroupId, SLOT_COUNT, Slot};

/// Maximum total size of keys and values in one install entry, in bytes, which keeps it below the log's entry size
/// limit. A larger row is split into chunks.
pub const INSTALL_BYTES_MAX: usize = 512 * 1024;
/// Maximum number of rows that one entry removes from a group that has released their slot.
pub const REMOVED_ROWS_MAX: usize = 4_096;

/// Identifies a slot move. The topology group assigns increasing ids, so that stale commands from an earlier move can
/// be fenced.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct MoveId(pub u64);

/// A set of slots.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct SlotSet(BTreeSet<Slot>);

impl SlotSet {
    /// Returns whether the set contains the slot.
    #[must_use]
    pub fn contains(&self, slot: Slot) -> bool {
        self.0.contains(&slot)
    }

    /// Returns the slots, ascending.
    pub fn iter(&self) -> impl Iterator<Item = Slot> {
        self.0.iter().copied()
    }

    /// Returns the number of slots.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether the set is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl FromIterator<Slot> for SlotSet {
    /// Skips out-of-range slot numbers.
    fn from_iter<I: IntoIterator<Item = Slot>>(slots: I) -> Self {
        Self(slots.into_iter().filter(|slot| slot.0 < SLOT_COUNT).collect())
    }
}

/// The state of one slot in a group's header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SlotState {
    /// The group serves the slot.
    Owned {
        /// The last move that ended here. Commands from it or from earlier moves are rejected.
        ended: MoveId,
        /// The previous owner, which may still have blobs that are missing here.
        from: Option<GroupId>,
    },
    /// The slot's subjects are being copied in. The group serves no requests for it.
    Arriving {
        /// The id of the slot move.
        move_id: MoveId,
        /// The source group.
        from: GroupId,
    },
    /// The group still serves reads but rejects writes.
    Frozen {
        /// The id of the slot move.
        move_id: MoveId,
        /// The target group.
        to: GroupId,
    },
    /// Another group owns the slot. Its remaining rows here are garbage.
    Released {
        /// The move that took the slot away, or that was aborted before the slot arrived.
        move_id: MoveId,
        /// The slot map epoch from which the other group owns it; zero if unknown.
        epoch: u64,
        /// The other group, if known.
        to: Option<GroupId>,
    },
}

/// One step of a move, in the source or target group. Steps are idempotent. A step of a move that has ended in this
/// group is rejected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotCommand {
    /// The id of the slot move.
    pub move_id: MoveId,
    /// The slots; the step applies to all of them or none.
    pub slots: SlotSet,
    /// The step.
    pub step: SlotStep,
}

/// A step of a move.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SlotStep {
    /// The target starts accepting copies.
    Accept {
        /// The source group.
        from: GroupId,
    },
    /// The source stops accepting writes.
    Freeze {
        /// The target.
        to: GroupId,
    },
    /// The move is aborted: the source accepts writes again.
    Thaw,
    /// The topology group has committed the move: the source stops serving the slots.
    Release {
        /// The slot map epoch that assigns the slots to the target.
        epoch: u64,
        /// The target.
        to: GroupId,
    },
    /// The source has released the slots: the target starts serving them.
    Own,
    /// The move is aborted: the target stops accepting copies, and those it has are garbage.
    Refuse,
}

/// A command on the raw rows of one account or address record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RowsCommand {
    /// Installs rows of a copy while the slot is arriving.
    Install(InstallRows),
    /// Removes at most [`REMOVED_ROWS_MAX`] garbage rows once the slot is released.
    Remove,
}

/// One chunk of a copy of a subject. The first chunk replaces any existing rows, unless it amends them.
///
/// The chunks may be read at different times. A complete copy has the source's value for every key that has not changed since
/// `source_index`, so it is exact if that is still the source's index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InstallRows {
    /// The id of the slot move.
    pub move_id: MoveId,
    /// Distinguishes this copy from other copies of the same subject, whose chunks may also be in flight.
    pub copy: u64,
    /// The index of the last entry in the source's log that changed the subject before it was copied.
    pub source_index: u64,
    /// The chunk number, from zero. Chunks are accepted in order.
    pub piece: u32,
    /// Whether this is the last chunk.
    pub last: bool,
    /// The rows.
    pub rows: Vec<CopiedRow>,
    /// Set if the copy has only the rows that have changed.
    pub amends: Option<Amendment>,
    /// Whether later copies have higher IDs. A first chunk is then rejected with
    /// [`DecisionConflict`](crate::Rejection::DecisionConflict) if a later copy of the same move has begun.
    pub is_ordered: bool,
}

/// What makes a chunk a change of an earlier copy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Amendment {
    /// The [source index](InstallRows::source_index) of that copy, which must be complete.
    pub base: u64,
    /// The keys of the rows to delete.
    pub removed: Vec<Bytes>,
}

/// A row of a copy, or part of one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CopiedRow {
    /// The row's key within the subject.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// Whether the value is appended to the existing one, for rows that are too large for one entry.
    pub append: bool,
}

/// The progress of a subject's copy in its new group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct InstallProgress {
    /// The id of the slot move.
    pub move_id: MoveId,
    /// The copy.
    pub copy: u64,
    /// See [`InstallRows::source_index`].
    pub source_index: u64,
    /// The number of the next chunk.
    pub next_piece: u32,
    /// Whether all chunks have arrived.
    pub complete: bool,
    /// The index of the entry that carried the latest chunk.
    pub index: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_range_slots_are_skipped() {
        let slots: SlotSet = [Slot(3), Slot(SLOT_COUNT), Slot(3)].into_iter().collect();
        assert_eq!(slots.iter().collect::<Vec<_>>(), [Slot(3)]);
    }
}
