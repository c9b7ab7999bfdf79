//! The planner of standbys: gives every group one in the standby site, spread evenly over its nodes.
//!
//! A standby is dropped only once its successor is current, or when an operator has declared its node lost. Otherwise a primary site
//! that is cut off would delete the offloaded mail that the standby needs.

use std::collections::BTreeMap;

use mailstore::GroupId;
use mailstore::ids::NodeId;

use crate::model::{Group, NodeState, Topology};
use crate::plan::{NodeLiveness, PlanLimits};
use crate::sites::StandbyChange;
use crate::space::SpaceBudget;

/// Maximum standbys that are being filled on one node.
const FILLS_PER_NODE_MAX: usize = 8;

/// Returns the changes to make now, at most one for each group.
#[must_use]
pub fn plan_standbys(
    topology: &Topology,
    observed: &NodeLiveness,
    limits: &PlanLimits,
) -> Vec<(GroupId, StandbyChange)> {
    let Some(site) = &topology.sites.standby else {
        return Vec::new();
    };
    let mut planner = StandbyPlanner {
        topology,
        observed,
        limits,
        hosts: topology
            .nodes_in(site)
            .map(|node| (node, Host::default()))
            .collect(),
        space: SpaceBudget::new(topology, &observed.disks),
    };
    for group in topology.groups.values() {
        if let Some((replica, node)) = group.standbys.last_key_value()
            && let Some(host) = planner.hosts.get_mut(node)
        {
            host.standbys += 1;
            host.fills += usize::from(!observed.current_standbys.contains(replica));
        }
    }
    let groups = topology.groups.iter();
    groups
        .filter_map(|(id, group)| Some((*id, planner.next_change(*id, group)?)))
        .collect()
}

/// The load of a node in the standby site, after the planned changes.
#[derive(Clone, Copy, Default)]
struct Host {
    standbys: usize,
    fills: usize,
}

struct StandbyPlanner<'a> {
    topology: &'a Topology,
    observed: &'a NodeLiveness,
    limits: &'a PlanLimits,
    hosts: BTreeMap<NodeId, Host>,
    space: SpaceBudget,
}

impl StandbyPlanner<'_> {
    fn next_change(&mut self, id: GroupId, group: &Group) -> Option<StandbyChange> {
        let mut standbys = group.standbys.iter();
        if let Some((lost, _)) = standbys
            .clone()
            .find(|(_, node)| self.state(**node) == NodeState::Lost)
        {
            return Some(StandbyChange::Drop(*lost));
        }
        // A switchover brings its own standby.
        if group.founder.is_some() || self.topology.is_switching(group) {
            return None;
        }
        let Some((kept, host)) = standbys.clone().rfind(|(_, node)| self.may_stay_on(**node)) else {
            return self.place(id, group, None);
        };
        if !self.observed.current_standbys.contains(kept) {
            return None;
        }
        match standbys.find(|(replica, _)| *replica != kept) {
            Some((other, _)) => Some(StandbyChange::Drop(*other)),
            None if self.topology.balancing || self.limits.balances => self.place(id, group, Some(*host)),
            None => None,
        }
    }

    fn state(&self, node: NodeId) -> NodeState {
        self.topology
            .nodes
            .get(&node)
            .map_or(NodeState::Lost, |node| node.state)
    }

    fn may_stay_on(&self, node: NodeId) -> bool {
        let silent = self.observed.unreachable.get(&node);
        self.hosts.contains_key(&node)
            && self.state(node) != NodeState::Leaving
            && silent.is_none_or(|silent| *silent < self.limits.gone_after)
    }

    /// Places a standby on the node with the fewest. To relieve another node, that must have at least two more.
    fn place(&mut self, id: GroupId, group: &Group, relieved: Option<NodeId>) -> Option<StandbyChange> {
        let open = self.hosts.iter().filter(|(node, _)| {
            self.state(**node) == NodeState::Active
                && !self.observed.unreachable.contains_key(node)
                && group.standby_on(**node).is_none()
                && self.space.fits(id, **node)
        });
        let (&node, &host) = open.min_by_key(|(_, host)| host.standbys)?;
        if host.fills >= FILLS_PER_NODE_MAX {
            return None;
        }
        if let Some(relieved) = relieved.and_then(|node| self.hosts.get_mut(&node)) {
            if relieved.standbys < host.standbys + 2 {
                return None;
            }
            relieved.standbys -= 1;
        }
        let (standbys, fills) = (host.standbys + 1, host.fills + 1);
        self.hosts.insert(node, Host { standbys, fills });
        self.space.reserve(id, node);
        Some(StandbyChange::Add(node))
    }
}
