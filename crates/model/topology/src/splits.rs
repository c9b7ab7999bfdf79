//! The records of splits. A split creates a group, to which ordinary slot moves then bring a part of another group.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::ids::{NodeId, ReplicaId};
use mailstore::slots::SlotSet;
use mailstore::{GroupId, Slot};

use crate::command::Rejection;
use crate::model::{Group, Topology};
use crate::moves::{MoveOutcome, SlotMove};

/// A split in progress.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Split {
    /// The group that has grown too large.
    pub from: GroupId,
    /// The slots that leave it, including those that have left.
    pub slots: SlotSet,
}

/// A split to begin.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewSplit {
    /// The new group's ID, which must be the next unused one.
    pub to: GroupId,
    /// The nodes of the new group's voters. It has all of them from the start, so that it never depends on one node. The first leads it.
    pub nodes: Vec<NodeId>,
    /// What moves to it.
    pub split: Split,
}

impl Topology {
    /// Returns the slots of a split that its source still holds. An operator may have moved others elsewhere.
    pub fn slots_left<'a>(&'a self, split: &'a Split) -> impl Iterator<Item = Slot> + 'a {
        split.slots.iter().filter(|slot| self.slots.group_of(*slot) == split.from)
    }

    /// Returns whether a group is the source or the target of a split.
    #[must_use]
    pub fn is_splitting(&self, id: GroupId) -> bool {
        let mut splits = self.layout.splits.iter();
        splits.any(|(to, split)| *to == id || split.from == id)
    }

    /// Returns whether a group is the source or the target of a slot move that is not closed.
    #[must_use]
    pub fn is_moving_slots(&self, id: GroupId) -> bool {
        self.moves.values().any(|moved| moved.from == id || moved.to == id)
    }

    /// Returns whether a slot move is part of a split.
    #[must_use]
    pub fn is_batch(&self, moved: &SlotMove) -> bool {
        let split = self.layout.splits.get(&moved.to);
        split.is_some_and(|split| moved.slots.iter().all(|slot| split.slots.contains(slot)))
    }

    /// Returns the batch that is being copied to a split's new group.
    #[must_use]
    pub fn open_batch(&self, to: GroupId) -> Option<&SlotMove> {
        self.moves
            .values()
            .find(|moved| moved.to == to && moved.outcome == MoveOutcome::Open && self.is_batch(moved))
    }

    /// Returns whether a group is the target of a split that has not sent it anything yet, so that losing it loses nothing.
    #[must_use]
    pub fn awaits_first_batch(&self, id: GroupId) -> bool {
        self.layout.splits.contains_key(&id) && self.slots.count(id) == 0 && !self.is_moving_slots(id)
    }

    /// Returns the number of slots of each group that will have any once the splits in progress have ended.
    pub(crate) fn slots_after_splits(&self) -> BTreeMap<GroupId, usize> {
        let mut counts = self.slots.counts();
        for (to, split) in &self.layout.splits {
            let left = self.slots_left(split).count();
            *counts.entry(split.from).or_default() -= left;
            *counts.entry(*to).or_default() += left;
        }
        counts.retain(|_, count| *count > 0);
        counts
    }

    pub(crate) fn begin_split(&mut self, new: NewSplit) -> Result<(), Rejection> {
        let NewSplit { to, nodes, split } = new;
        let source = self.groups.get(&split.from).ok_or(Rejection::NoSuchGroup)?;
        if self.layout.is_paused || self.is_splitting(split.from) {
            return Err(Rejection::Busy);
        }
        let is_valid = self.next_group() == Some(to)
            && !split.slots.is_empty()
            && self.slots_left(&split).count() == split.slots.len()
            && nodes.len() >= source.voters().len()
            && nodes.iter().collect::<BTreeSet<_>>().len() == nodes.len();
        if !is_valid {
            return Err(Rejection::Invalid);
        }
        let founder = self.next_replica;
        let mut group = Group { founder: Some(founder), ..Group::default() };
        for node in nodes {
            self.check_takes_voters(node)?;
            group.replicas.insert(self.next_replica, node);
            self.next_replica = ReplicaId(self.next_replica.0 + 1);
        }
        self.groups.insert(to, group);
        self.layout.leaders.insert(to, founder);
        self.layout.splits.insert(to, split);
        Ok(())
    }

    pub(crate) fn end_split(&mut self, to: GroupId) -> Result<(), Rejection> {
        self.layout.setbacks.remove(&to);
        match self.layout.splits.remove(&to) {
            Some(split) if self.slots_left(&split).next().is_some() => Err(Rejection::Busy),
            Some(_) | None => Ok(()),
        }
    }
}
