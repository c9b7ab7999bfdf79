//! Slot moves between groups.
//!
//! A move is recorded before any work starts, and only the topology decides its outcome: committed or aborted. It is
//! closed once both groups have acted on the decision.

use mailstore::GroupId;
use mailstore::slots::{MoveId, SlotSet};

use crate::command::Rejection;
use crate::model::{Epoch, Topology};
use crate::split_setbacks::without;

/// Maximum number of concurrent moves.
pub const MOVES_MAX: usize = 64;

/// A slot move in progress.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotMove {
    /// The slots being moved.
    pub slots: SlotSet,
    /// The source group.
    pub from: GroupId,
    /// The target group.
    pub to: GroupId,
    /// The outcome so far.
    pub outcome: MoveOutcome,
}

/// The outcome of a move.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MoveOutcome {
    /// Undecided: the source still owns the slots.
    Open,
    /// Committed: the target owns the slots as of this epoch.
    Done(Epoch),
    /// Aborted: the source keeps the slots.
    Aborted,
}

impl Topology {
    /// Starts a move, whose id is the epoch that records it. Repeating an open move is a no-op.
    pub(crate) fn begin_move(&mut self, slots: SlotSet, to: GroupId) -> Result<(), Rejection> {
        let open = |moved: &&SlotMove| moved.outcome == MoveOutcome::Open;
        let mut moves = self.moves.values();
        if moves.clone().filter(open).any(|moved| (&moved.slots, moved.to) == (&slots, to)) {
            return Ok(());
        }
        let first = slots.iter().next().ok_or(Rejection::Invalid)?;
        let from = self.slots.group_of(first);
        let of_others = slots.iter().any(|slot| self.slots.group_of(slot) != from);
        if from == to || to.0 == 0 || of_others {
            return Err(Rejection::Invalid);
        }
        let voters = |group: GroupId| self.groups.get(&group).map(|group| group.voters().len());
        let held_by = voters(from);
        let wanted_by = voters(to).ok_or(Rejection::NoSuchGroup)?;
        if held_by > Some(wanted_by) {
            // A newly created group must grow first: mail must not end up with fewer replicas.
            return Err(Rejection::Busy);
        }
        let moving = |moved: &SlotMove| slots.iter().any(|slot| moved.slots.contains(slot));
        if self.moves.len() >= MOVES_MAX || moves.any(moving) {
            return Err(Rejection::Busy);
        }
        let outcome = MoveOutcome::Open;
        let moved = SlotMove { slots, from, to, outcome };
        self.moves.insert(MoveId(self.epoch.0 + 1), moved);
        Ok(())
    }

    /// Commits a move, assigning its slots to the target.
    pub(crate) fn finish_move(&mut self, moving: MoveId) -> Result<(), Rejection> {
        let next = Epoch(self.epoch.0 + 1);
        let moved = self.moves.get_mut(&moving).ok_or(Rejection::NoSuchMove)?;
        match moved.outcome {
            MoveOutcome::Open => {
                moved.outcome = MoveOutcome::Done(next);
                for slot in moved.slots.iter() {
                    self.slots.assign(slot, moved.to);
                }
                self.layout.stuck = without(&self.layout.stuck, &moved.slots);
                Ok(())
            }
            MoveOutcome::Done(_) => Ok(()),
            MoveOutcome::Aborted => Err(Rejection::MoveDecided),
        }
    }

    /// Aborts a move, leaving its slots with the source.
    pub(crate) fn abandon_move(&mut self, moving: MoveId) -> Result<(), Rejection> {
        let moved = self.moves.get_mut(&moving).ok_or(Rejection::NoSuchMove)?;
        match moved.outcome {
            MoveOutcome::Open => {
                moved.outcome = MoveOutcome::Aborted;
                let aborted = moved.clone();
                self.record_setback(&aborted);
                Ok(())
            }
            MoveOutcome::Aborted => Ok(()),
            MoveOutcome::Done(_) => Err(Rejection::MoveDecided),
        }
    }

    /// Removes a decided move once both groups know the outcome. Idempotent.
    pub(crate) fn close_move(&mut self, moving: MoveId) -> Result<(), Rejection> {
        match self.moves.get(&moving) {
            Some(moved) if moved.outcome == MoveOutcome::Open => Err(Rejection::Busy),
            Some(_) | None => {
                self.moves.remove(&moving);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use mailstore::Slot;
    use mailstore::ids::NodeId;

    use super::*;
    use crate::testing::{announcement, apply_ok, bootstrapped};
    use crate::{ChangeReason, Command, apply};

    /// Slots 0, 4, 8 and so on belong to the first of four groups.
    fn slots(numbers: &[u16]) -> SlotSet {
        numbers.iter().copied().map(Slot).collect()
    }

    fn begin(numbers: &[u16], to: u32) -> Command {
        Command::BeginSlotMove { slots: slots(numbers), to: GroupId(to) }
    }

    fn refused(topology: &mut Option<Topology>, command: Command, rejection: Rejection) {
        let before = topology.clone();
        assert_eq!(apply(topology, command), Err(rejection));
        assert_eq!(*topology, before);
    }

    fn begun(topology: &Option<Topology>) -> (MoveId, SlotMove) {
        let topology = topology.as_ref().expect("founded");
        let (id, moved) = topology.moves.iter().next_back().expect("a move");
        (*id, moved.clone())
    }

    #[test]
    fn finished_move_assigns_slots_once() {
        let mut topology = bootstrapped(4);
        let done = apply_ok(&mut topology, begin(&[0, 4], 2));
        let (id, moved) = begun(&topology);
        assert_eq!((id.0, moved.from, moved.outcome), (done.epoch.0, GroupId(1), MoveOutcome::Open));
        assert_eq!(apply_ok(&mut topology, begin(&[0, 4], 2)).epoch, done.epoch, "the same move");
        refused(&mut topology, Command::CloseSlotMove(id), Rejection::Busy);
        let finished = apply_ok(&mut topology, Command::FinishSlotMove(id));
        assert_eq!(begun(&topology).1.outcome, MoveOutcome::Done(finished.epoch));
        let holder = |topology: &Option<Topology>, slot| {
            topology.as_ref().map(|topology| topology.slots.group_of(Slot(slot)))
        };
        assert_eq!(holder(&topology, 4), Some(GroupId(2)));
        assert_eq!(holder(&topology, 8), Some(GroupId(1)));
        assert_eq!(apply_ok(&mut topology, Command::FinishSlotMove(id)).epoch, finished.epoch);
        refused(&mut topology, Command::AbandonSlotMove(id), Rejection::MoveDecided);
        apply_ok(&mut topology, Command::CloseSlotMove(id));
        assert_eq!(holder(&topology, 4), Some(GroupId(2)));
        refused(&mut topology, Command::FinishSlotMove(id), Rejection::NoSuchMove);
        apply_ok(&mut topology, Command::CloseSlotMove(id));
    }

    #[test]
    fn abandoned_move_leaves_slots_with_source() {
        let mut topology = bootstrapped(4);
        apply_ok(&mut topology, begin(&[0], 2));
        let (id, _) = begun(&topology);
        apply_ok(&mut topology, Command::AbandonSlotMove(id));
        refused(&mut topology, Command::FinishSlotMove(id), Rejection::MoveDecided);
        refused(&mut topology, begin(&[0], 3), Rejection::Busy);
        apply_ok(&mut topology, Command::CloseSlotMove(id));
        apply_ok(&mut topology, begin(&[0], 3));
        assert!(begun(&topology).0 > id);
    }

    #[test]
    fn invalid_moves_are_rejected() {
        let mut topology = bootstrapped(4);
        for impossible in [begin(&[], 2), begin(&[0, 1], 2), begin(&[0], 1), begin(&[0], 0)] {
            refused(&mut topology, impossible, Rejection::Invalid);
        }
        refused(&mut topology, begin(&[0], 9), Rejection::NoSuchGroup);
        apply_ok(&mut topology, begin(&[0], 2));
        refused(&mut topology, begin(&[0, 4], 2), Rejection::Busy);
    }

    #[test]
    fn move_to_group_with_fewer_replicas_is_rejected() {
        let mut topology = bootstrapped(2);
        apply_ok(&mut topology, Command::Announce(announcement(2, "")));
        let grow = Command::BeginChange {
            group: GroupId(1),
            add_on: Some(NodeId(2)),
            remove: None,
            reason: ChangeReason::Grow,
        };
        apply_ok(&mut topology, grow);
        refused(&mut topology, begin(&[0], 2), Rejection::Busy);
        apply_ok(&mut topology, begin(&[1], 1));
    }
}
