//! Finds groups with reduced fault tolerance: too few voters, or voters that share a zone.
//!
//! A node without a zone shares it with no other node.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};

use crate::model::{Group, NodeState, Topology};
use crate::shares::Share;

impl Group {
    /// Returns the replicas that vote now. Unlike [`Group::voters`], this leaves out a replica that is being added and
    /// includes the one that it will replace.
    #[must_use]
    pub fn current_voters(&self) -> BTreeMap<ReplicaId, NodeId> {
        let added = self.change.and_then(|change| change.add);
        let mut voters = self.replicas.clone();
        voters.retain(|replica, _| Some(*replica) != added && !self.incoming.contains(replica));
        voters
    }
}

impl Topology {
    /// Returns the groups that have fewer voters than the nodes of the cluster allow. Voters on lost nodes and replicas
    /// that are still being added do not count.
    #[must_use]
    pub fn groups_missing_voters(&self) -> Vec<GroupId> {
        let wanted = self.voters_among(self.staying_nodes().count());
        let is_there = |node: &NodeId| {
            let node = self.nodes.get(node);
            node.is_some_and(|node| node.state != NodeState::Lost)
        };
        let groups = self.groups.iter();
        let missing = groups.filter(|(_, group)| {
            let voters = group.current_voters().into_values();
            voters.filter(is_there).count() < wanted
        });
        missing.map(|(id, _)| *id).collect()
    }

    /// Returns the zones of the primary site's nodes that are neither leaving nor lost.
    #[must_use]
    pub fn zones(&self) -> BTreeSet<&str> {
        self.staying_nodes().filter_map(|node| self.zone(node)).collect()
    }

    /// Returns the groups whose voters could be spread better over the zones: moving one voter to another node would
    /// put it into a zone with fewer voters of its group.
    ///
    /// Cordoned, drained and unreachable nodes count as destinations, so that maintenance hides no violation.
    #[must_use]
    pub fn zone_violations(&self) -> Vec<GroupId> {
        let groups = self.groups.iter();
        let violating = groups.filter(|(_, group)| !self.is_switching(group) && self.violates_zones(group));
        violating.map(|(id, _)| *id).collect()
    }

    fn violates_zones(&self, group: &Group) -> bool {
        let voters: Vec<NodeId> = group.current_voters().into_values().collect();
        let most = voters.iter().map(|node| self.in_zone_of(*node, &voters)).max();
        let most = most.unwrap_or(0);
        let is_better = |node: NodeId| {
            self.zone(node).is_some() && !voters.contains(&node) && self.in_zone_of(node, &voters) + 1 < most
        };
        most > 1 && self.staying_nodes().any(is_better)
    }

    /// Returns the zone of a node, if it has one.
    pub(crate) fn zone(&self, node: NodeId) -> Option<&str> {
        let zone = self.nodes.get(&node)?.zone.as_str();
        (!zone.is_empty()).then_some(zone)
    }

    /// Returns how many of `others` are in the zone of `node`.
    pub(crate) fn in_zone_of(&self, node: NodeId, others: &[NodeId]) -> usize {
        let Some(zone) = self.zone(node) else { return 0 };
        let others = others.iter();
        let near = others.filter(|other| self.site_of(**other) == self.site_of(node));
        near.filter(|other| self.zone(**other) == Some(zone)).count()
    }

    /// Returns the candidate with the lowest share. Among nearly equal ones, it is the one that has the fewest groups in common with
    /// `others`, so that the work of a failed node spreads widely.
    pub(crate) fn emptiest(&self, candidates: &[(Share, NodeId)], others: &[NodeId]) -> Option<NodeId> {
        let (lowest, _) = candidates.iter().min()?;
        let mut common = BTreeMap::<NodeId, usize>::new();
        for group in self.groups.values() {
            let count = others.iter().filter(|node| group.on(**node).is_some()).count();
            if count == 0 {
                continue;
            }
            for node in group.replicas.values() {
                *common.entry(*node).or_default() += count;
            }
        }
        let equal = candidates.iter().filter(|(share, _)| *share <= lowest.with_tolerance());
        let (_, node) = equal.min_by_key(|(share, node)| (common.get(node), *share, *node))?;
        Some(*node)
    }

    pub(crate) fn staying_nodes(&self) -> impl Iterator<Item = NodeId> {
        let staying = self.nodes.iter().filter(|(_, node)| match node.state {
            NodeState::Active | NodeState::Cordoned | NodeState::Drained => node.site == self.sites.primary,
            NodeState::Leaving | NodeState::Lost => false,
        });
        staying.map(|(id, _)| *id)
    }
}
