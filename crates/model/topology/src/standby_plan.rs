//! The planner of standbys: gives every group its number of them, spread over zones and nodes, and promotes them in a switchover.
//!
//! A standby is dropped only once enough others are current, or when an operator has declared its node lost. Otherwise a primary site
//! that is cut off would delete the offloaded mail that the standby needs.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};

use crate::liveness::NodeLiveness;
use crate::model::{Group, NodeState, Topology};
use crate::plan::PlanLimits;
use crate::shares::{Share, Shares};
use crate::space::SpaceBudget;
use crate::standbys::StandbyChange;

/// Maximum standbys that are being filled on one node.
const FILLS_PER_NODE_MAX: usize = 8;
/// Maximum groups whose quorums span the link.
const SWAPS_MAX: usize = 8;

/// Returns the changes to make now, at most one for each group.
#[must_use]
pub fn plan_standbys(
    topology: &Topology,
    observed: &NodeLiveness,
    limits: &PlanLimits,
) -> Vec<(GroupId, StandbyChange)> {
    let mut planner = StandbyPlanner::new(topology, observed, limits);
    let groups = topology.groups.iter();
    let mut changes: BTreeMap<_, _> =
        groups.filter_map(|(id, group)| Some((*id, planner.next_change(*id, group)?))).collect();
    let promoted = planner.promotions(&changes);
    changes.extend(promoted.into_iter().map(|id| (id, StandbyChange::Promote)));
    changes.into_iter().collect()
}

/// The load of a node, after the planned changes.
#[derive(Clone, Copy, Default)]
struct Host {
    standbys: usize,
    fills: usize,
}

struct StandbyPlanner<'a> {
    topology: &'a Topology,
    observed: &'a NodeLiveness,
    limits: &'a PlanLimits,
    wanted: BTreeMap<GroupId, usize>,
    /// Whether some group has a standby that it is about to drop, so that the loads are not final.
    has_surplus: bool,
    balances: bool,
    hosts: BTreeMap<NodeId, Host>,
    space: SpaceBudget,
    /// `None` where standbys are counted instead.
    shares: Option<Shares>,
}

impl<'a> StandbyPlanner<'a> {
    fn new(topology: &'a Topology, observed: &'a NodeLiveness, limits: &'a PlanLimits) -> Self {
        let mut hosts = BTreeMap::<NodeId, Host>::new();
        for (replica, node) in topology.groups.values().flat_map(|group| &group.standbys) {
            let host = hosts.entry(*node).or_default();
            host.standbys += 1;
            host.fills += usize::from(!observed.current_standbys.contains(replica));
        }
        let wanted = topology.standbys_wanted();
        Self {
            topology,
            observed,
            limits,
            has_surplus: topology
                .groups
                .values()
                .zip(wanted.values())
                .any(|(group, wanted)| group.standbys.len() > *wanted),
            wanted,
            balances: (topology.balancing || limits.balances) && topology.switching_groups().is_empty(),
            hosts,
            space: SpaceBudget::new(topology, &observed.disks),
            shares: topology.sites.standby.as_ref().and_then(|_| Shares::new(topology, &observed.disks)),
        }
    }

    fn next_change(&mut self, id: GroupId, group: &Group) -> Option<StandbyChange> {
        if let Some((dropped, _)) = group.standbys.iter().find(|(_, node)| self.is_useless(group, **node)) {
            return Some(StandbyChange::Drop(*dropped));
        }
        let wanted = self.wanted(id);
        // A group with voters in both sites gets its standbys by their demotion.
        if wanted == 0
            || group.founder.is_some()
            || (self.topology.is_switching(group) && !self.topology.awaits_swap(group))
        {
            return None;
        }
        let mut staying = group.standbys.clone();
        staying.retain(|_, node| self.may_stay_on(group, *node));
        let current: Vec<_> = staying.keys().copied().filter(|replica| self.is_current(*replica)).collect();
        if let Some(filled) = current.iter().find(|replica| group.filling.contains(replica)) {
            return Some(StandbyChange::MarkFilled(*filled));
        }
        let nodes: Vec<_> = staying.values().copied().collect();
        // Further standbys wait for the first, and then fetch their bodies from it.
        if staying.len() < wanted && (staying.is_empty() || !current.is_empty()) {
            let node = self.target(id, group, &nodes)?;
            return Some(self.place(id, node));
        }
        // While balancing, a standby that is not current may be the successor of one that is.
        if current.len() < wanted || (self.balances && current.len() < staying.len()) {
            return None;
        }
        if group.standbys.len() == wanted {
            return self.balance(id, group, &nodes);
        }
        let (dropped, node) = group.standbys.iter().max_by_key(|(replica, node)| {
            (
                !current.contains(replica),
                self.topology.in_zone_of(**node, &nodes).max(1),
                self.load(**node),
                Reverse(**replica),
            )
        })?;
        self.vacate(id, *node);
        Some(StandbyChange::Drop(*dropped))
    }

    /// Returns the groups that begin their swaps now. Group 0 is the last, so that the old site can turn back without the new one.
    fn promotions(&self, planned: &BTreeMap<GroupId, StandbyChange>) -> Vec<GroupId> {
        let groups = &self.topology.groups;
        let is_preparing = self.topology.sites.is_preparing;
        let is_ready = |id: &GroupId, group: &Group| !planned.contains_key(id) && self.can_swap(group);
        if is_preparing
            && !groups
                .iter()
                .all(|(id, group)| is_ready(id, group) && group.filled_standbys().len() >= self.wanted(*id))
        {
            return Vec::new();
        }
        let swaps = groups.values().filter(|group| group.is_swapping()).count();
        let is_last = self.topology.switching_groups().len() == 1;
        let due = groups.iter().filter(|(id, group)| {
            (is_preparing || self.topology.awaits_swap(group))
                && (id.0 != 0 || is_last)
                && is_ready(id, group)
        });
        due.map(|(id, _)| *id).take(SWAPS_MAX.saturating_sub(swaps)).collect()
    }

    /// A majority on either side must have a recovery point, in case the other side is lost during the swap.
    fn can_swap(&self, group: &Group) -> bool {
        let filled = group.filled_standbys();
        let size = filled.len().max(group.replicas.len());
        let current = |members: &BTreeMap<ReplicaId, NodeId>| {
            members.keys().filter(|replica| self.is_current(**replica)).count()
        };
        let mut filling = group.filling.iter().filter_map(|replica| group.standbys.get(replica));
        group.change.is_none()
            && current(&filled) * 2 > size
            && current(&group.replicas) * 2 > group.replicas.len()
            && filling.all(|node| self.observed.unreachable.contains_key(node))
    }

    fn wanted(&self, id: GroupId) -> usize {
        self.wanted.get(&id).copied().unwrap_or(0)
    }

    fn host(&self, node: NodeId) -> Host {
        self.hosts.get(&node).copied().unwrap_or_default()
    }

    /// Orders nodes by their used shares, or else by their numbers of standbys.
    fn load(&self, node: NodeId) -> (Option<Share>, usize) {
        (self.shares.as_ref().map(|shares| shares.load(node)), self.host(node).standbys)
    }

    fn vacate(&mut self, id: GroupId, node: NodeId) {
        self.hosts.entry(node).or_default().standbys -= 1;
        if let Some(shares) = &mut self.shares {
            shares.remove(id, node);
        }
    }

    fn is_current(&self, replica: ReplicaId) -> bool {
        self.observed.current_standbys.contains(&replica)
    }

    fn state(&self, node: NodeId) -> NodeState {
        self.topology.nodes.get(&node).map_or(NodeState::Lost, |node| node.state)
    }

    /// A standby in the voters' own site is left from a takeover. It is kept while the group may yet need it as a voter.
    fn is_useless(&self, group: &Group, node: NodeId) -> bool {
        let is_left_over = !self.topology.is_switching(group) && !self.topology.is_remote(node);
        let is_needed = self.topology.sites.standby.is_none()
            && self.state(node) != NodeState::Leaving
            && group.replicas.len() < self.topology.voters as usize;
        self.state(node) == NodeState::Lost || (is_left_over && !is_needed)
    }

    fn may_stay_on(&self, group: &Group, node: NodeId) -> bool {
        let silent = self.observed.unreachable.get(&node);
        self.topology.site_of(node) == self.topology.standby_site(group)
            && self.state(node) != NodeState::Leaving
            && silent.is_none_or(|silent| *silent < self.limits.gone_after)
    }

    /// Returns the node for a standby beside `others`: in the zone with the fewest of them, the one with the lowest load.
    fn target(&self, id: GroupId, group: &Group, others: &[NodeId]) -> Option<NodeId> {
        let open = self.topology.nodes_in(self.topology.standby_site(group)?).filter(|node| {
            self.state(*node) == NodeState::Active
                && !self.observed.unreachable.contains_key(node)
                && group.standby_on(*node).is_none()
                && self.space.fits(id, *node)
        });
        let node = open.min_by_key(|node| {
            let share = self.shares.as_ref().map(|shares| shares.load_with(*node, id));
            (self.topology.in_zone_of(*node, others), share, self.host(*node).standbys)
        })?;
        (self.host(node).fills < FILLS_PER_NODE_MAX).then_some(node)
    }

    fn place(&mut self, id: GroupId, node: NodeId) -> StandbyChange {
        let host = self.hosts.entry(node).or_default();
        host.standbys += 1;
        host.fills += 1;
        self.space.reserve(id, node);
        if let Some(shares) = &mut self.shares {
            shares.add(id, node);
        }
        StandbyChange::Add(node)
    }

    /// Adds a successor for the standby on the fullest node, if another is clearly emptier, and is in no more crowded zone.
    fn balance(&mut self, id: GroupId, group: &Group, nodes: &[NodeId]) -> Option<StandbyChange> {
        if !self.balances || self.has_surplus || self.topology.layout.is_paused {
            return None;
        }
        let from = *nodes.iter().max_by_key(|node| self.load(**node))?;
        let others: Vec<_> = nodes.iter().copied().filter(|node| *node != from).collect();
        let to = self.target(id, group, &others)?;
        let shared = |node| self.topology.in_zone_of(node, &others);
        let leaves_room = self.space.leaves_room(to, self.space.size(id));
        let helps = match &self.shares {
            Some(shares) => shares.relieves(id, from, to) || (leaves_room && shares.balances(id, from, to)),
            None => leaves_room && self.host(from).standbys >= self.host(to).standbys + 2,
        };
        if !helps || shared(to) > shared(from) {
            return None;
        }
        self.vacate(id, from);
        Some(self.place(id, to))
    }
}
