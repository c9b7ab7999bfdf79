//! The planner of splits: finds the groups that are too large, places their new groups, and cuts the moving slots into batches.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use mailstore::ids::{NodeId, SLOT_COUNT};
use mailstore::slots::SlotSet;
use mailstore::{GroupId, Slot};

use crate::bucket_claim::OffloadPhase;
use crate::command::Command;
use crate::hold::Hold;
use crate::layout::LayoutStep;
use crate::liveness::NodeLiveness;
use crate::model::{NodeState, Topology};
use crate::shares::{Share, Shares};
use crate::space::{SpaceBudget, hosts, scaled};
use crate::splits::{NewSplit, Split};

/// Maximum number of splits in progress.
const SPLITS_MAX: usize = 4;
/// The limit gives each node at least this many groups to lead, so that there is something to balance.
const GROUPS_PER_NODE_MIN: u64 = 3;
/// No smaller group is split for that purpose.
const LIMIT_BYTES_MIN: u64 = 1 << 30;
/// The mail that moves at once. Until the new group's next backup run, its bodies are only in the source's backup.
const BATCH_BYTES: u64 = 50_000_000_000;

/// A leader's measurement of its group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupUsage {
    /// The number of slots that the group held. The measurement is outdated if it holds another number now.
    pub slot_count: usize,
    /// The quota usage of the accounts in each slot that has any mail, which includes offloaded mail.
    pub slot_bytes: BTreeMap<Slot, u64>,
    /// Whether there is a backup, and it has no run with all these slots yet.
    pub awaits_backup: bool,
    /// By how much its bodies have grown since its present slot move began.
    pub grown_bytes: u64,
}

impl GroupUsage {
    fn bytes(&self) -> u64 {
        self.slot_bytes.values().sum()
    }

    /// Returns the slots that a split may take, with their mail.
    fn movable(&self, stuck: &SlotSet) -> impl Iterator<Item = (Slot, u64)> {
        let slots = self.slot_bytes.iter().map(|(slot, bytes)| (*slot, *bytes));
        slots.filter(move |(slot, _)| !stuck.contains(*slot))
    }

    /// No split divides a slot, so the largest does not count. A huge account therefore causes no endless splitting.
    fn divisible_bytes(&self, stuck: &SlotSet) -> u64 {
        let sizes = || self.movable(stuck).map(|(_, bytes)| bytes);
        sizes().sum::<u64>() - sizes().max().unwrap_or(0)
    }

    /// Returns the part of the group's disk space that these slots take.
    fn part_of(&self, size: u64, slots: &SlotSet) -> u64 {
        let bytes = slots.iter().filter_map(|slot| self.slot_bytes.get(&slot)).sum();
        scaled(size, bytes, self.bytes())
    }

    /// Returns the space that a copy of these slots needs. The budget counts slots, so a huge account needs more.
    fn space_for(&self, space: &SpaceBudget, topology: &Topology, id: GroupId, slots: &SlotSet) -> u64 {
        let counted = space.size_of_slots(topology, id, slots.len());
        counted.max(self.part_of(space.size(id), slots))
    }

    /// Returns the first of the slots that together hold at least `bytes`, or all.
    fn take(&self, slots: impl Iterator<Item = Slot>, bytes: u64) -> SlotSet {
        let mut taken = 0;
        let lacks_more = |slot: &Slot| {
            let is_needed = taken < bytes;
            taken += self.slot_bytes.get(slot).unwrap_or(&0);
            is_needed
        };
        slots.take_while(lacks_more).collect()
    }
}

/// Decides the steps of splits.
pub struct SplitPlanner<'a> {
    topology: &'a Topology,
    observed: &'a NodeLiveness,
    slot_counts: BTreeMap<GroupId, usize>,
}

impl<'a> SplitPlanner<'a> {
    /// Returns the planner for this state.
    #[must_use]
    pub fn new(topology: &'a Topology, observed: &'a NodeLiveness) -> Self {
        Self { topology, observed, slot_counts: topology.slots.counts() }
    }

    /// Returns the commands that advance the splits in progress, followed by at most one that begins a split. None begins if
    /// `bytes_max` is zero.
    #[must_use]
    pub fn plan(&self, bytes_max: u64) -> Vec<Command> {
        let splits = &self.topology.layout.splits;
        let mut commands: Vec<_> =
            splits.iter().filter_map(|(to, split)| self.advance(*to, split).ok()).collect();
        if let Some(limit) = self.limit(bytes_max)
            && splits.len() < SPLITS_MAX
        {
            let new = self.due(limit).into_iter().find_map(|id| self.begin(id, limit).ok());
            commands.extend(new.map(|new| Command::Layout(LayoutStep::BeginSplit(new))));
        }
        commands
    }

    /// Returns the size above which a group splits; `None` if splits are off.
    #[must_use]
    pub fn limit(&self, bytes_max: u64) -> Option<u64> {
        if bytes_max == 0 {
            return None;
        }
        // A sum that lacks a group would be too low, and groups are never merged again.
        let sizes = self.slot_counts.keys().map(|id| self.usage(*id).map(GroupUsage::bytes));
        let Ok(all) = sizes.sum::<Result<u64, Hold>>() else {
            return Some(bytes_max);
        };
        let nodes = self.topology.staying_nodes().count().max(1) as u64;
        Some((all / (GROUPS_PER_NODE_MIN * nodes)).max(LIMIT_BYTES_MIN).min(bytes_max))
    }

    /// Returns whether the size of every group is known.
    #[must_use]
    pub fn is_measured(&self) -> bool {
        self.slot_counts.keys().all(|id| self.usage(*id).is_ok())
    }

    /// Returns the size of a group that is compared with the limit, if it has been measured.
    #[must_use]
    pub fn divisible_bytes(&self, id: GroupId) -> Option<u64> {
        Some(self.usage(id).ok()?.divisible_bytes(&self.topology.layout.stuck))
    }

    /// Returns an estimate of how much of a split's open batch has been copied, and the size of that batch.
    #[must_use]
    pub fn batch_progress(&self, to: GroupId) -> Option<(u64, u64)> {
        let batch = self.topology.open_batch(to)?;
        let stored = self.observed.disks.values().flat_map(|disk| &disk.groups);
        let bodies = stored.filter(|(id, _)| *id == batch.from).map(|(_, bytes)| *bytes).max()?;
        let size = self.usage(batch.from).ok()?.part_of(bodies, &batch.slots);
        Some((self.usage(to).ok()?.grown_bytes.min(size), size))
    }

    /// Returns the groups above a limit that are not being split, the largest first.
    #[must_use]
    pub fn due(&self, limit: u64) -> Vec<GroupId> {
        let size = |id: &GroupId| self.divisible_bytes(*id).unwrap_or(0);
        let groups = self.slot_counts.keys().copied();
        let mut due: Vec<_> =
            groups.filter(|id| size(id) > limit && !self.topology.is_splitting(*id)).collect();
        due.sort_by_cached_key(|id| Reverse(size(id)));
        due
    }

    /// Returns a split that takes half the limit from a group. A very large group thus yields several, and each byte moves once.
    ///
    /// # Errors
    /// What it waits for.
    pub fn begin(&self, from: GroupId, limit: u64) -> Result<NewSplit, Hold> {
        let to = self.topology.next_group().ok_or(Hold::GroupLimit)?;
        self.check_cluster()?;
        let usage = self.settled_usage(from)?;
        let stuck = &self.topology.layout.stuck;
        let largest = usage.movable(stuck).max_by_key(|(_, bytes)| *bytes).map(|(slot, _)| slot);
        let held = (0..SLOT_COUNT)
            .map(Slot)
            .filter(|slot| self.topology.slots.group_of(*slot) == from && !stuck.contains(*slot));
        let slots = usage.take(held.filter(|slot| Some(*slot) != largest), limit.div_ceil(2));
        let split = Split { from, slots };
        let nodes = self.place(&split, usage).ok_or(Hold::NoSpace)?;
        Ok(NewSplit { to, nodes, split })
    }

    /// Returns the next command of a split in progress: a batch, or its end.
    ///
    /// # Errors
    /// What it waits for.
    pub fn advance(&self, to: GroupId, split: &Split) -> Result<Command, Hold> {
        let topology = self.topology;
        if topology.is_moving_slots(to) {
            return Err(Hold::SlotMoves);
        }
        if topology.slots_left(split).next().is_none() {
            return self.saved_usage(to).map(|_| Command::Layout(LayoutStep::EndSplit(to)));
        }
        self.check_cluster()?;
        self.settled_usage(to)?;
        let usage = self.settled_usage(split.from)?;
        if !topology.is_as_redundant(to, split.from) {
            return Err(Hold::Redundancy(to));
        }
        let slots = topology
            .suspect_batch(to, split)
            .unwrap_or_else(|| usage.take(topology.slots_left(split), BATCH_BYTES));
        let space = SpaceBudget::new(topology, &self.observed.disks);
        let bytes = usage.space_for(&space, topology, split.from, &slots);
        let mut targets = topology.groups.get(&to).into_iter().flat_map(hosts);
        if !targets.all(|node| space.batch_leaves_room(node, bytes)) {
            return Err(Hold::NoSpace);
        }
        Ok(Command::BeginSlotMove { slots, to })
    }

    fn check_cluster(&self) -> Result<(), Hold> {
        let Topology { layout, bucket_claim, backup, sites, .. } = self.topology;
        if layout.is_paused {
            Err(Hold::Paused)
        } else if matches!(bucket_claim.phase, OffloadPhase::Recalling(_)) {
            Err(Hold::Recall)
        } else if !backup.forks.is_empty() || !backup.restores.is_empty() || !sites.reconciliation.is_done() {
            Err(Hold::Recovery)
        } else if sites.is_preparing || !self.topology.switching_groups().is_empty() {
            Err(Hold::Switchover)
        } else if let Some(node) = self.observed.failing_backups.first() {
            Err(Hold::BackupFailure(*node))
        } else {
            Ok(())
        }
    }

    /// Returns the usage of a group that is ready to give or take slots.
    fn settled_usage(&self, id: GroupId) -> Result<&'a GroupUsage, Hold> {
        let group = self.topology.groups.get(&id);
        if group.is_none_or(|group| group.change.is_some() || group.founder.is_some()) {
            return Err(Hold::Changing(id));
        }
        if self.topology.is_moving_slots(id) {
            return Err(Hold::SlotMoves);
        }
        match self.topology.hold_by_voters(id, self.observed) {
            Some(hold) => Err(hold),
            None => self.saved_usage(id),
        }
    }

    fn saved_usage(&self, id: GroupId) -> Result<&'a GroupUsage, Hold> {
        let usage = self.usage(id)?;
        if usage.awaits_backup { Err(Hold::BackupRun(id)) } else { Ok(usage) }
    }

    fn usage(&self, id: GroupId) -> Result<&'a GroupUsage, Hold> {
        let slot_count = self.slot_counts.get(&id).copied().unwrap_or(0);
        let usage = self.observed.usage.get(&id);
        usage.filter(|usage| usage.slot_count == slot_count).ok_or(Hold::Unmeasured(id))
    }

    /// Chooses the emptiest nodes for the new group, in at least as many zones as its source has.
    fn place(&self, split: &Split, usage: &GroupUsage) -> Option<Vec<NodeId>> {
        let topology = self.topology;
        let shares = Shares::new(topology, &self.observed.disks)?;
        let space = SpaceBudget::new(topology, &self.observed.disks);
        let bytes = usage.space_for(&space, topology, split.from, &split.slots);
        let source: Vec<_> = topology.groups.get(&split.from)?.replicas.values().copied().collect();
        let mut open: Vec<_> = topology
            .primary_nodes()
            .filter(|node| {
                topology.nodes.get(node).is_some_and(|node| node.state == NodeState::Active)
                    && !self.observed.unreachable.contains_key(node)
                    && space.leaves_room(*node, bytes)
            })
            .collect();
        // The source's nodes lose the mail that the new group gains.
        let load =
            |node: NodeId| shares.load_with_bytes(node, if source.contains(&node) { 0 } else { bytes });
        let mut chosen = Vec::new();
        while chosen.len() < source.len() {
            let crowding = |node: &NodeId| topology.in_zone_of(*node, &chosen);
            let least = open.iter().map(crowding).min()?;
            let best = open.iter().filter(|node| crowding(node) == least);
            let best: Vec<(Share, NodeId)> = best.map(|node| (load(*node), *node)).collect();
            let node = topology.emptiest(&best, &chosen)?;
            open.retain(|other| *other != node);
            chosen.push(node);
        }
        (topology.zone_count(&chosen) >= topology.zone_count(&source)).then_some(chosen)
    }
}

impl Topology {
    /// Returns whether a group has at least the voters, zones and filled standbys of another.
    #[must_use]
    pub fn is_as_redundant(&self, id: GroupId, other: GroupId) -> bool {
        let redundancy = |id| {
            self.groups.get(&id).map_or([0; 3], |group| {
                let voters: Vec<_> = group.current_voters().into_values().collect();
                [voters.len(), self.zone_count(&voters), group.filled_standbys().len()]
            })
        };
        redundancy(id).into_iter().zip(redundancy(other)).all(|(has, needs)| has >= needs)
    }

    /// A node without a zone is a zone of its own.
    fn zone_count(&self, nodes: &[NodeId]) -> usize {
        nodes.iter().map(|node| self.zone(*node).ok_or(*node)).collect::<BTreeSet<_>>().len()
    }
}
