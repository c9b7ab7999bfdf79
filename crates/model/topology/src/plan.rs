//! The placement planner: computes the changes that give every group its voters on live nodes in distinct zones.

mod by_share;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};

use self::by_share::Purpose;
use crate::command::Command;
use crate::liveness::NodeLiveness;
use crate::model::{ChangeReason, Group, NodeState, Topology};
use crate::shares::{Share, Shares};
use crate::space::SpaceBudget;

/// Planner settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlanLimits {
    /// How long a node is unreachable before its replicas are recreated elsewhere.
    pub gone_after: Duration,
    /// Maximum concurrent changes that involve one node.
    pub changes_per_node_max: usize,
    /// Whether to rebalance automatically.
    pub balances: bool,
}

/// A planned change of one group's replicas.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlannedChange {
    /// The group.
    pub group: GroupId,
    /// The node that gets a new replica.
    pub add_on: Option<NodeId>,
    /// The replica to remove.
    pub remove: Option<ReplicaId>,
    /// The reason for the change.
    pub reason: ChangeReason,
}

impl From<PlannedChange> for Command {
    fn from(planned: PlannedChange) -> Self {
        Self::BeginChange {
            group: planned.group,
            add_on: planned.add_on,
            remove: planned.remove,
            reason: planned.reason,
        }
    }
}

/// Returns the changes to start now, most urgent first. Skips groups that are already changing or have lost their
/// quorum.
#[must_use]
pub fn plan(topology: &Topology, observed: &NodeLiveness, limits: &PlanLimits) -> Vec<PlannedChange> {
    Planner::new(topology, observed, limits, Horizon::Now).plan()
}

/// Like [`plan`], with the changes that only wait for a pause to end, for slots to move or for voters to catch up.
#[must_use]
pub fn plan_ahead(topology: &Topology, observed: &NodeLiveness, limits: &PlanLimits) -> Vec<PlannedChange> {
    Planner::new(topology, observed, limits, Horizon::Eventually).plan()
}

/// When the planned changes must be able to start.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Horizon {
    Now,
    Eventually,
}

struct Planner<'a> {
    topology: &'a Topology,
    observed: &'a NodeLiveness,
    limits: &'a PlanLimits,
    /// Replicas per node after all running and planned changes.
    load: BTreeMap<NodeId, usize>,
    /// Running and planned changes per node.
    changes: BTreeMap<NodeId, usize>,
    /// Standbys per node.
    standbys: BTreeMap<NodeId, usize>,
    planned: Vec<PlannedChange>,
    space: SpaceBudget,
    /// `None` where replicas are counted instead.
    shares: Option<Shares>,
    horizon: Horizon,
    /// The target number of voters, given the usable nodes.
    voters_wanted: usize,
}

impl<'a> Planner<'a> {
    fn new(
        topology: &'a Topology,
        observed: &'a NodeLiveness,
        limits: &'a PlanLimits,
        horizon: Horizon,
    ) -> Self {
        let mut planner = Self {
            topology,
            observed,
            limits,
            load: BTreeMap::new(),
            changes: BTreeMap::new(),
            standbys: BTreeMap::new(),
            planned: Vec::new(),
            shares: Shares::new(topology, &observed.disks),
            horizon,
            voters_wanted: 0,
            space: SpaceBudget::new(topology, &observed.disks),
        };
        for group in topology.groups.values() {
            for node in group.voters().values() {
                *planner.load.entry(*node).or_default() += 1;
            }
            // The voter that leaves a group without a standby will become one.
            let leaving = if group.standbys.is_empty() {
                group.change.and_then(|change| group.replicas.get(&change.remove?))
            } else {
                None
            };
            for node in group.standbys.values().chain(leaving) {
                *planner.standbys.entry(*node).or_default() += 1;
            }
            let change = group.change.iter();
            let touched = change.flat_map(|change| [change.add, change.remove]).flatten();
            for node in touched.filter_map(|replica| group.replicas.get(&replica)) {
                *planner.changes.entry(*node).or_default() += 1;
            }
        }
        let usable = topology.staying_nodes().filter(|node| !planner.is_gone(*node));
        planner.voters_wanted = topology.voters_among(usable.count());
        planner
    }

    /// Pursues the most urgent goals first.
    fn plan(mut self) -> Vec<PlannedChange> {
        for goal in [Self::repair, Self::grow, Self::switch, Self::leave, Self::shrink, Self::spread] {
            self.pursue(goal);
        }
        if self.shares.is_some() {
            self.move_by_share(Purpose::Relief);
            self.move_by_share(Purpose::Balance);
        } else {
            self.pursue(Self::balance);
        }
        self.planned
    }

    fn pursue(&mut self, goal: fn(&Self, GroupId, &Group) -> Option<PlannedChange>) {
        for (id, group) in &self.topology.groups {
            if self.is_changeable(*id, group)
                && let Some(change) = goal(self, *id, group)
                && self.is_within_limits(group, &change)
            {
                self.record(group, change);
            }
        }
    }

    fn count(&self, node: NodeId) -> usize {
        self.load.get(&node).copied().unwrap_or(0)
    }

    /// Orders nodes by their used shares, or else by their numbers of replicas.
    fn load(&self, node: NodeId) -> (Option<Share>, usize) {
        (self.shares.as_ref().map(|shares| shares.load(node)), self.count(node))
    }

    /// As [`load`](Self::load), for the target of a group's replica.
    fn load_with(&self, node: NodeId, id: GroupId) -> (Option<Share>, usize) {
        (self.shares.as_ref().map(|shares| shares.load_with(node, id)), self.count(node))
    }

    fn may_rebalance(&self) -> bool {
        let is_paused = self.topology.layout.is_paused && self.horizon == Horizon::Now;
        (self.topology.balancing || self.limits.balances) && !is_paused
    }

    fn state(&self, node: NodeId) -> NodeState {
        let node = self.topology.nodes.get(&node);
        node.map_or(NodeState::Lost, |node| node.state)
    }

    fn is_unreachable(&self, node: NodeId) -> bool {
        self.observed.unreachable.contains_key(&node)
    }

    /// Returns whether a node's replicas must be recreated elsewhere.
    fn is_gone(&self, node: NodeId) -> bool {
        let unreachable = self.observed.unreachable.get(&node);
        self.state(node) == NodeState::Lost
            || unreachable.is_some_and(|unreachable| *unreachable >= self.limits.gone_after)
    }

    /// A membership change needs a quorum.
    fn is_changeable(&self, id: GroupId, group: &Group) -> bool {
        let answering = group.replicas.values().filter(|node| !self.is_lost_or_unreachable(**node));
        group.change.is_none()
            && group.founder.is_none()
            && !self.topology.awaits_swap(group)
            && !self.planned.iter().any(|change| change.group == id)
            && !self.topology.sites.reconciliation.lost.contains(&id)
            && answering.count() * 2 > group.replicas.len()
    }

    fn is_lost_or_unreachable(&self, node: NodeId) -> bool {
        self.is_unreachable(node) || self.state(node) == NodeState::Lost
    }

    /// Returns how many replicas of a group, other than `leaving`, are in the zone of a node.
    fn shared(&self, node: NodeId, group: &Group, leaving: Option<ReplicaId>) -> usize {
        let staying = group.replicas.iter();
        let staying = staying.filter(|(replica, _)| Some(**replica) != leaving);
        let staying: Vec<NodeId> = staying.map(|(_, node)| *node).collect();
        self.topology.in_zone_of(node, &staying)
    }

    /// Returns the node for a new replica of a group, which replaces `leaving`: one in the zone with the fewest other
    /// replicas of the group, and there the one with the lowest load. Only nodes of the primary site with enough
    /// space count. One that has a standby of the group comes first, and within the best zones one whose settings differ last.
    ///
    /// Returns `None` while all nodes of the best zones are unreachable but not yet considered gone, because a restart
    /// must not cost a group one of its zones permanently.
    fn target(&self, id: GroupId, group: &Group, leaving: Option<ReplicaId>) -> Option<NodeId> {
        let nodes = self.topology.primary_nodes();
        let active = nodes.filter(|node| self.state(*node) == NodeState::Active && !self.is_gone(*node));
        let is_empty = |node: NodeId| group.standby_on(node).is_none();
        let has_room = |node: NodeId| !is_empty(node) || self.space.fits(id, node);
        let mut open: Vec<_> = active.filter(|node| group.on(*node).is_none() && has_room(*node)).collect();
        let rank = |node: &NodeId| {
            let is_misconfigured = self.observed.misconfigured.contains(node);
            (
                is_empty(*node),
                self.shared(*node, group, leaving),
                self.is_unreachable(*node),
                is_misconfigured,
            )
        };
        let best = open.iter().map(rank).min()?;
        open.retain(|node| rank(node) == best && !self.is_unreachable(*node));
        let Some(shares) = &self.shares else {
            return open.into_iter().min_by_key(|node| self.count(*node));
        };
        let loads: Vec<_> = open.into_iter().map(|node| (shares.load_with(node, id), node)).collect();
        let staying = group.replicas.iter().filter(|(replica, _)| Some(**replica) != leaving);
        self.topology.emptiest(&loads, &staying.map(|(_, node)| *node).collect::<Vec<_>>())
    }

    fn replaced(
        &self,
        id: GroupId,
        group: &Group,
        replica: ReplicaId,
        reason: ChangeReason,
    ) -> Option<PlannedChange> {
        Some(PlannedChange {
            group: id,
            add_on: Some(self.target(id, group, Some(replica))?),
            remove: Some(replica),
            reason,
        })
    }

    fn repair(&self, id: GroupId, group: &Group) -> Option<PlannedChange> {
        let mut replicas = group.replicas.iter();
        let (gone, _) = replicas.find(|(_, node)| self.is_gone(**node))?;
        self.replaced(id, group, *gone, ChangeReason::Repair)
    }

    /// Moves a voter to the primary site. The first to leave becomes the standby, so it is taken from the node with the fewest of those.
    fn switch(&self, id: GroupId, group: &Group) -> Option<PlannedChange> {
        let remote = group.replicas.iter().filter(|(_, node)| self.topology.is_remote(**node));
        let (replica, _) = remote.min_by_key(|(_, node)| {
            let standbys = self.standbys.get(node).copied().unwrap_or(0);
            (!self.is_unreachable(**node), standbys)
        })?;
        self.replaced(id, group, *replica, ChangeReason::Switchover)
    }

    fn leave(&self, id: GroupId, group: &Group) -> Option<PlannedChange> {
        let mut replicas = group.replicas.iter();
        let (leaving, _) = replicas.find(|(_, node)| self.state(**node) == NodeState::Leaving)?;
        self.replaced(id, group, *leaving, ChangeReason::Leave)
    }

    fn grow(&self, id: GroupId, group: &Group) -> Option<PlannedChange> {
        let missing = group.replicas.len() < self.voters_wanted;
        let target = missing.then(|| self.target(id, group, None)).flatten()?;
        Some(PlannedChange { group: id, add_on: Some(target), remove: None, reason: ChangeReason::Grow })
    }

    /// A group only shrinks when the voter target was lowered, or when a node leaves and no other can take its replica.
    fn shrink(&self, id: GroupId, group: &Group) -> Option<PlannedChange> {
        let wanted = usize::try_from(self.topology.voters).unwrap_or(usize::MAX);
        let leaves = |node: &NodeId| self.state(*node) == NodeState::Leaving;
        let without_target = group.replicas.values().any(leaves) && group.replicas.len() > self.voters_wanted;
        if group.replicas.len() <= wanted && !without_target {
            return None;
        }
        let replicas = group.replicas.iter();
        let (remove, _) = replicas.max_by_key(|(replica, node)| {
            let shared = self.shared(**node, group, Some(**replica));
            (leaves(node), self.is_unreachable(**node), shared, self.load(**node))
        })?;
        // The smaller group needs a quorum too, or the change would stop it halfway.
        let staying = group.replicas.iter().filter(|(replica, _)| *replica != remove);
        let answering = staying.filter(|(_, node)| !self.is_lost_or_unreachable(**node));
        (answering.count() * 2 >= group.replicas.len()).then_some(PlannedChange {
            group: id,
            add_on: None,
            remove: Some(*remove),
            reason: ChangeReason::Shrink,
        })
    }

    /// Moves a replica to a zone with fewer replicas of its group, even if the group is pinned.
    fn spread(&self, id: GroupId, group: &Group) -> Option<PlannedChange> {
        let mut replicas = group.replicas.iter();
        if replicas.all(|(replica, node)| self.shared(*node, group, Some(*replica)) == 0) {
            return None;
        }
        self.rebalanced(id, group, |replica, from, to| {
            let shared = |node| self.shared(node, group, Some(replica));
            // A node without a zone may only be waiting for its setting.
            self.topology.zone(to).is_some() && shared(to) < shared(from)
        })
    }

    /// Moves a replica to a node that has at least two fewer, unless more replicas of its group would share a zone.
    fn balance(&self, id: GroupId, group: &Group) -> Option<PlannedChange> {
        if self.topology.layout.pinned.contains(&id) {
            return None;
        }
        self.rebalanced(id, group, |replica, from, to| {
            let shared = |node| self.shared(node, group, Some(replica));
            self.count(from) >= self.count(to) + 2
                && shared(to) <= shared(from)
                && self.space.leaves_room(to, self.space.size(id))
        })
    }

    /// Returns a move that `is_better` accepts, from the node with the highest load to the one with the lowest.
    fn rebalanced(
        &self,
        id: GroupId,
        group: &Group,
        is_better: impl Fn(ReplicaId, NodeId, NodeId) -> bool,
    ) -> Option<PlannedChange> {
        if !self.may_rebalance() || self.topology.is_switching(group) {
            return None;
        }
        let nodes = self.topology.primary_nodes();
        let active =
            nodes.filter(|node| self.state(*node) == NodeState::Active && !self.is_unreachable(*node));
        let open = active.filter(|node| group.on(*node).is_none() && self.space.fits(id, *node));
        let moves =
            open.flat_map(|to| group.replicas.iter().map(move |(replica, from)| (*replica, *from, to)));
        let better = moves.filter(|(replica, from, to)| is_better(*replica, *from, *to));
        let (replica, _, to) = better.min_by_key(|(replica, from, to)| {
            let shared = self.shared(*to, group, Some(*replica));
            (Reverse((self.load(*from), *replica)), shared, self.load_with(*to, id), *to)
        })?;
        Some(PlannedChange {
            group: id,
            add_on: Some(to),
            remove: Some(replica),
            reason: ChangeReason::Balance,
        })
    }

    fn touched(group: &Group, change: &PlannedChange) -> impl Iterator<Item = NodeId> {
        let removed_on = change.remove.and_then(|replica| group.replicas.get(&replica).copied());
        change.add_on.into_iter().chain(removed_on)
    }

    fn is_within_limits(&self, group: &Group, change: &PlannedChange) -> bool {
        Self::touched(group, change).all(|node| {
            let changes = self.changes.get(&node).copied().unwrap_or(0);
            // A node that is gone does no work for the change.
            changes < self.limits.changes_per_node_max || self.is_gone(node)
        })
    }

    fn record(&mut self, group: &Group, change: PlannedChange) {
        debug_assert!(self.is_changeable(change.group, group), "one change of a group at a time");
        self.planned.push(change);
        for node in Self::touched(group, &change) {
            *self.changes.entry(node).or_default() += 1;
        }
        if let Some(node) = change.add_on {
            if group.standby_on(node).is_none() {
                self.space.reserve(change.group, node);
                if let Some(shares) = &mut self.shares {
                    shares.add(change.group, node);
                }
            }
            *self.load.entry(node).or_default() += 1;
        }
        let left = change.remove.and_then(|replica| group.replicas.get(&replica));
        if let Some(node) = left
            && change.add_on.is_some_and(|node| group.standby_on(node).is_some())
        {
            *self.standbys.entry(*node).or_default() += 1;
        }
        if let Some((shares, node)) = self.shares.as_mut().zip(left) {
            shares.remove(change.group, *node);
        }
        if let Some(load) = left.and_then(|node| self.load.get_mut(node)) {
            *load = load.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests;
