//! How a split goes on when its batches are aborted, or its new group is lost.

use std::time::Duration;

use mailstore::slots::SlotSet;
use mailstore::{GroupId, Slot};

use crate::command::Rejection;
use crate::feature_level::FeatureLevel;
use crate::liveness::NodeLiveness;
use crate::model::{NodeState, Topology};
use crate::moves::{MoveOutcome, SlotMove};
use crate::splits::Split;

/// A batch is halved after this many tries. One abort is more often due to an election than to a slot.
const BATCH_TRIES_MAX: u32 = 2;
/// A slot leaves its split after this many tries on its own.
const SLOT_TRIES_MAX: u32 = 3;

/// An aborted batch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Setback {
    /// The batch's slots, one of which may be unable to move.
    pub suspects: SlotSet,
    /// How often the batch was aborted. The half of an aborted batch inherits the count.
    pub tries: u32,
}

impl Topology {
    /// Returns the next batch of a split that is looking for a slot that cannot move.
    pub(crate) fn suspect_batch(&self, to: GroupId, split: &Split) -> Option<SlotSet> {
        let setback = self.layout.setbacks.get(&to)?;
        let is_suspect = |slot: &Slot| setback.suspects.contains(*slot);
        let left: Vec<_> = self.slots_left(split).filter(is_suspect).collect();
        let count = if setback.tries < BATCH_TRIES_MAX { left.len() } else { left.len().div_ceil(2) };
        (count > 0).then(|| left.into_iter().take(count).collect())
    }

    /// Records that a move was aborted, if it is a batch.
    pub(crate) fn record_setback(&mut self, moved: &SlotMove) {
        if self.feature_level < FeatureLevel::UNATTENDED_SPLITS || !self.is_batch(moved) {
            return;
        }
        let layout = &mut self.layout;
        let is_single = moved.slots.len() == 1;
        let tries = match layout.setbacks.remove(&moved.to) {
            Some(last) if last.suspects == moved.slots => last.tries + 1,
            Some(last) if !is_single && moved.slots.iter().all(|slot| last.suspects.contains(slot)) => {
                last.tries
            }
            Some(_) | None => 1,
        };
        if is_single && tries >= SLOT_TRIES_MAX {
            layout.stuck = layout.stuck.iter().chain(moved.slots.iter()).collect();
            if let Some(split) = layout.splits.get_mut(&moved.to) {
                split.slots = without(&split.slots, &moved.slots);
            }
        } else {
            let suspects = moved.slots.clone();
            layout.setbacks.insert(moved.to, Setback { suspects, tries });
        }
    }

    /// Returns whether a group is the target of a split and has never had a slot, so that it can be replaced without a loss.
    #[must_use]
    pub fn is_disposable(&self, id: GroupId) -> bool {
        let has_moved_nothing = |split: &Split| self.slots_left(split).count() == split.slots.len();
        self.feature_level >= FeatureLevel::UNATTENDED_SPLITS
            && self.layout.splits.get(&id).is_some_and(has_moved_nothing)
            && self.slots.count(id) == 0
            && self.moves.values().all(|moved| moved.from != id)
            && self.sites.reconciliation.is_done()
    }

    /// Returns the disposable groups whose quorum is on nodes that are lost, or have been silent for `gone_after`.
    #[must_use]
    pub fn dead_targets(&self, observed: &NodeLiveness, gone_after: Duration) -> Vec<GroupId> {
        let is_dead = |id: &GroupId| {
            let Some(group) = self.groups.get(id) else {
                return false;
            };
            let voters = group.current_voters();
            let gone = voters.values().filter(|node| {
                self.nodes.get(node).is_none_or(|node| node.state == NodeState::Lost)
                    || observed.unreachable.get(node).is_some_and(|silent| *silent >= gone_after)
            });
            gone.count() * 2 >= voters.len() && self.is_disposable(*id)
        };
        self.layout.splits.keys().copied().filter(is_dead).collect()
    }

    pub(crate) fn retire_target(&mut self, id: GroupId) -> Result<(), Rejection> {
        if self.layout.retired.contains(&id) {
            return Ok(());
        }
        let mut moves = self.moves.values().filter(|moved| moved.to == id);
        if !self.is_disposable(id) || moves.any(|moved| moved.outcome != MoveOutcome::Aborted) {
            return Err(Rejection::Busy);
        }
        self.moves.retain(|_, moved| moved.to != id);
        self.groups.remove(&id);
        self.layout.leaders.remove(&id);
        self.layout.pinned.remove(&id);
        self.layout.splits.remove(&id);
        self.layout.setbacks.remove(&id);
        self.layout.retired.insert(id);
        Ok(())
    }
}

/// Returns the slots of a set that are not in another.
pub(crate) fn without(slots: &SlotSet, removed: &SlotSet) -> SlotSet {
    slots.iter().filter(|slot| !removed.contains(*slot)).collect()
}
