//! A snapshot of the topology and node reports.

use std::ops::Deref;

use cluster_state::ClusterState;
pub(crate) use cluster_state::{RebalancePlan, ReplicaChange, name_of};
use mailstore::GroupId;
use mailstore::ids::NodeId;
use topology::{Group, Topology};

use crate::cluster_service::ClusterService;
use crate::error::CliError;

/// The topology and each node's own report.
pub(crate) struct ClusterSnapshot(pub(crate) ClusterState);

impl Deref for ClusterSnapshot {
    type Target = ClusterState;

    fn deref(&self) -> &ClusterState {
        &self.0
    }
}

/// Fetches the topology, failing if the node has none.
pub(crate) async fn known(service: &dyn ClusterService) -> Result<Topology, CliError> {
    service.topology().await?.ok_or(CliError::NoCluster)
}

/// Looks up a node by name.
pub(crate) fn named(topology: &Topology, name: &str) -> Result<NodeId, CliError> {
    let node = topology.node_named(name).map(|(id, _)| id);
    node.ok_or_else(|| CliError::NoSuchNode(name.to_owned()))
}

impl ClusterSnapshot {
    pub(crate) async fn take(service: &dyn ClusterService) -> Result<Self, CliError> {
        let topology = known(service).await?;
        Ok(Self(ClusterState::new(topology, service.report().await?)))
    }

    pub(crate) fn group(&self, id: GroupId) -> Result<&Group, CliError> {
        self.topology.groups.get(&id).ok_or(CliError::NoSuchGroup(id.0))
    }

    /// Returns the bytes copied so far to the replica being added.
    pub(crate) fn copied(&self, group: GroupId) -> u64 {
        let known = self.topology.groups.get(&group);
        let added = known.and_then(|known| {
            let add = known.change?.add?;
            self.replica(*known.replicas.get(&add)?, add)
        });
        added.and_then(|added| added.content_bytes).unwrap_or(0)
    }

    /// Returns the bytes on the newest standby of a group.
    pub(crate) fn standby_bytes(&self, group: GroupId) -> u64 {
        let newest = self.topology.groups.get(&group).and_then(|known| known.standbys.last_key_value());
        newest.and_then(|(replica, node)| self.replica(*node, *replica)?.content_bytes).unwrap_or(0)
    }

    /// Formats the size of a group for a table.
    pub(crate) fn size_cell(&self, group: GroupId) -> String {
        diagnosis::size_cell(self, group)
    }
}
