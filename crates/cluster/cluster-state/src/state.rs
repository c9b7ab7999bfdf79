//! The topology and each storage node's report, and what follows from them.

use std::collections::BTreeMap;
use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use rpc::{CertificateView, NodeReport, RecoveryPoint, ReplicaReport};
use topology::{NodeLiveness, NodeState, SpaceBudget, Topology};

use crate::layout::observe_node;

/// The storage nodes and their groups at one time.
pub struct ClusterState {
    /// The topology.
    pub topology: Topology,
    /// Each node's report.
    pub reports: BTreeMap<NodeId, NodeReport>,
}

/// Returns the name of a node.
#[must_use]
pub fn name_of(topology: &Topology, node: NodeId) -> String {
    let known = topology.nodes.get(&node);
    known.map_or_else(|| format!("node {node}"), |known| known.name.clone())
}

impl ClusterState {
    /// Combines a topology with the reports of its nodes.
    #[must_use]
    pub fn new(topology: Topology, reports: Vec<NodeReport>) -> Self {
        let reports = reports.into_iter().map(|report| (report.node, report));
        Self { topology, reports: reports.collect() }
    }

    /// Returns the name of a node.
    #[must_use]
    pub fn name(&self, node: NodeId) -> String {
        name_of(&self.topology, node)
    }

    /// Returns the report of a replica on a node.
    #[must_use]
    pub fn replica(&self, node: NodeId, replica: ReplicaId) -> Option<&ReplicaReport> {
        let mut replicas = self.reports.get(&node)?.replicas.iter();
        replicas.find(|report| report.replica == replica)
    }

    /// Returns a group's leader and its node. The highest term wins, because a partitioned leader may not know that it
    /// was replaced.
    #[must_use]
    pub fn leader(&self, group: GroupId) -> Option<(NodeId, &ReplicaReport)> {
        let reports = self.reports.values();
        let replicas = reports.flat_map(|node| node.replicas.iter().map(|replica| (node.node, replica)));
        let leaders = replicas.filter(|(_, replica)| replica.group == group && replica.leads);
        leaders.max_by_key(|(_, replica)| replica.term)
    }

    /// Returns whether a group has no leader, although enough of its voters respond to elect one.
    #[must_use]
    pub fn is_electing(&self) -> bool {
        self.topology.groups.iter().any(|(id, group)| {
            let voters = group.voters();
            let reachable = voters.values().filter(|node| self.is_reachable(**node)).count();
            self.leader(*id).is_none() && reachable > voters.len() / 2
        })
    }

    /// Returns the message bytes in a complete replica of the group.
    #[must_use]
    pub fn size(&self, group: GroupId) -> u64 {
        let largest = || {
            let replicas = self.topology.groups.get(&group)?.replicas.iter();
            replicas.filter_map(|(replica, node)| self.replica(*node, *replica)?.content_bytes).max()
        };
        self.known_size(group).or_else(largest).unwrap_or(0)
    }

    /// As [`size`](Self::size); `None` if no leader reports it.
    #[must_use]
    pub fn known_size(&self, group: GroupId) -> Option<u64> {
        self.leader(group).and_then(|(_, leader)| leader.content_bytes)
    }

    /// Returns how many committed entries a replica has yet to apply; `None` if it or its leader does not report.
    #[must_use]
    pub fn lag(&self, group: GroupId, replica: ReplicaId, node: NodeId) -> Option<u64> {
        let committed = self.leader(group)?.1.committed_index?;
        Some(committed.saturating_sub(self.replica(node, replica)?.applied_index.unwrap_or(0)))
    }

    /// Returns how many groups a node leads.
    #[must_use]
    pub fn leads(&self, node: NodeId) -> usize {
        let groups = self.topology.groups.keys();
        groups.filter(|group| self.leader(**group).is_some_and(|(leader, _)| leader == node)).count()
    }

    /// Returns whether a node responds.
    #[must_use]
    pub fn is_reachable(&self, node: NodeId) -> bool {
        self.reports.get(&node).is_some_and(|report| report.reachable)
    }

    /// Returns the unreachable nodes, and how long each has been unreachable.
    #[must_use]
    pub fn silent(&self) -> BTreeMap<NodeId, Duration> {
        let reports = self.reports.values().filter(|report| !report.reachable);
        reports.map(|report| (report.node, report.silent)).collect()
    }

    /// Returns each reporting node's name and its earliest-expiring certificate.
    pub fn certificates(&self) -> impl Iterator<Item = (String, &CertificateView)> {
        let reports = self.reports.values();
        reports.filter_map(|report| Some((self.name(report.node), report.certificate.as_ref()?)))
    }

    /// Describes how a node's settings differ from those of the oldest node, if they do.
    #[must_use]
    pub fn settings_mismatch(&self, node: NodeId) -> Option<String> {
        let mismatch = self.reports.get(&node)?.settings_mismatch.as_ref()?;
        let name = self.name(node);
        let reference = self.name(mismatch.reference);
        Some(format!(
            "{name} differs from {reference} in settings that must match: {}",
            mismatch.names.join(", ")
        ))
    }

    /// Returns what the nodes report, as the planner's input.
    #[must_use]
    pub fn observed(&self) -> NodeLiveness {
        let replicas = self.reports.values().flat_map(|report| &report.replicas);
        let current = replicas.filter(|replica| {
            !replica.votes && replica.recovery_point.is_some_and(RecoveryPoint::is_current)
        });
        let mut observed = NodeLiveness {
            current_standbys: current.map(|replica| replica.replica).collect(),
            unreachable: self.silent(),
            ..NodeLiveness::default()
        };
        for (node, report) in &self.reports {
            let replicas = report.replicas.iter();
            let groups = replicas.filter_map(|replica| Some((replica.group, replica.content_bytes?)));
            if let Some(spare_bytes) = report.spare_bytes {
                observe_node(&mut observed, *node, spare_bytes, groups.collect(), report.layout.as_ref());
            }
        }
        observed
    }

    /// Returns the active nodes that respond and could become voters of a group, or are becoming one.
    pub fn destinations(&self, group: GroupId) -> impl Iterator<Item = NodeId> {
        let voters =
            self.topology.groups.get(&group).map(topology::Group::current_voters).unwrap_or_default();
        let active =
            self.topology.nodes.iter().filter(|(_, node)| {
                node.state == NodeState::Active && node.site == self.topology.sites.primary
            });
        active
            .map(|(id, _)| *id)
            .filter(move |id| self.is_reachable(*id) && !voters.values().any(|node| node == id))
    }

    /// Returns the space that the nodes have for new replicas.
    #[must_use]
    pub fn space(&self) -> SpaceBudget {
        SpaceBudget::new(&self.topology, &self.observed().disks)
    }

    /// Returns whether a node can keep hosting voters.
    #[must_use]
    pub fn is_usable(&self, node: NodeId) -> bool {
        let state = self.topology.nodes.get(&node).map(|node| node.state);
        matches!(state, Some(NodeState::Active | NodeState::Cordoned | NodeState::Drained))
    }
}
