//! The planner of leaders: replaces the records that name no voter, and evens out the slots that the nodes lead.

use std::collections::BTreeMap;

use mailstore::GroupId;
use mailstore::ids::NodeId;

use crate::command::Command;
use crate::layout::LayoutStep;
use crate::liveness::NodeLiveness;
use crate::model::{Group, Topology};

/// A planned change of a group's recorded leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaderChange {
    /// The group.
    pub group: GroupId,
    /// The node of the recorded leader; `None` if the record names no voter.
    pub from: Option<NodeId>,
    /// The node of the new one.
    pub to: NodeId,
}

impl From<LeaderChange> for Command {
    fn from(change: LeaderChange) -> Self {
        Self::Layout(LayoutStep::PreferLeader(change.group, change.to))
    }
}

/// Returns the records to change, at most one for each group. Each change assumes that the earlier ones are made.
#[must_use]
pub fn plan_leaders(topology: &Topology, observed: &NodeLiveness) -> Vec<LeaderChange> {
    let mut planner = LeaderPlanner::new(topology, observed);
    let mut movable = BTreeMap::new();
    for (id, group) in &topology.groups {
        if group.change.is_some() || group.founder.is_some() {
            continue;
        }
        match topology.recorded_leader(*id) {
            None => planner.replace(*id, group),
            Some(_) if topology.layout.is_paused || topology.layout.pinned.contains(id) => {}
            Some(node) if planner.is_available(node) => {
                movable.insert(*id, (group, node));
            }
            Some(_) => {}
        }
    }
    // The widest gap closes first, so that no leader passes through a node that will have too many itself.
    loop {
        let changes = movable.iter().filter_map(|(id, (group, from))| planner.improvement(*id, group, *from));
        let Some((_, change)) = changes.max_by_key(|(gap, _)| *gap) else {
            return planner.planned;
        };
        movable.remove(&change.group);
        planner.record(change);
    }
}

struct LeaderPlanner<'a> {
    topology: &'a Topology,
    observed: &'a NodeLiveness,
    /// A group's load is its number of slots, because accounts hash evenly.
    slots: BTreeMap<GroupId, usize>,
    /// The load of each node by the records. Substitutes do not count, or a drain would change records.
    loads: BTreeMap<NodeId, usize>,
    planned: Vec<LeaderChange>,
}

impl<'a> LeaderPlanner<'a> {
    fn new(topology: &'a Topology, observed: &'a NodeLiveness) -> Self {
        let slots = topology.slots_after_splits();
        let mut loads = BTreeMap::new();
        for (id, count) in &slots {
            if let Some(node) = topology.recorded_leader(*id) {
                *loads.entry(node).or_default() += count;
            }
        }
        Self { topology, observed, slots, loads, planned: Vec::new() }
    }

    fn replace(&mut self, id: GroupId, group: &Group) {
        if let Some(to) = self.least_loaded(id, group) {
            self.record(LeaderChange { group: id, from: None, to });
        }
    }

    /// Returns a change that narrows the gap between two nodes, and that gap.
    fn improvement(&self, id: GroupId, group: &Group, from: NodeId) -> Option<(usize, LeaderChange)> {
        let load = *self.slots.get(&id)?;
        let to = self.least_loaded(id, group)?;
        let gap = self.load(from).saturating_sub(self.load(to));
        // Without the margin, groups that differ by one slot would trade places.
        (gap > load + load / 4).then_some((gap, LeaderChange { group: id, from: Some(from), to }))
    }

    /// Among equals, the one that already leads stays.
    fn least_loaded(&self, id: GroupId, group: &Group) -> Option<NodeId> {
        let current = self.topology.preferred_of(id, group);
        let available = group.replicas.iter().filter(|(_, node)| self.is_available(**node));
        let weight = usize::from(id.0 != 0);
        let (_, node) = available
            .min_by_key(|(replica, node)| (weight * self.load(**node), Some(**replica) != current))?;
        Some(*node)
    }

    fn is_available(&self, node: NodeId) -> bool {
        self.topology.may_lead(node)
            && !self.observed.is_full(node)
            && !self.observed.unreachable.contains_key(&node)
    }

    fn load(&self, node: NodeId) -> usize {
        self.loads.get(&node).copied().unwrap_or(0)
    }

    fn record(&mut self, change: LeaderChange) {
        let load = self.slots.get(&change.group).copied().unwrap_or(0);
        if let Some(from) = change.from {
            *self.loads.entry(from).or_default() -= load;
        }
        *self.loads.entry(change.to).or_default() += load;
        self.planned.push(change);
    }
}
