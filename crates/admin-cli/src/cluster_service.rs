//! The port that the cluster commands call, and its gRPC implementation.

use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt;
use mailstore::ids::NodeId;
use mailstore::ports::Administration;
use mailstore::ports::backup::Backups;
use mailstore::{GroupId, StoreError};
use rpc::{
    ClusterAdmin, ClusterAdminClient, Dialer, DirectoryClient, NodeReport, ProcessChecks,
    ProcessChecksClient, ProcessReport, Submission, TakeoverRequest,
};
use topology::{Command, CommandApplied, Rejection, Topology, codec};

/// Timeout for fetching the topology. A node without one never responds.
pub(crate) const TOPOLOGY_TIMEOUT: Duration = Duration::from_secs(3);

/// The cluster as seen by the connected node.
#[async_trait]
pub trait ClusterService: Send + Sync {
    /// Returns the topology, or `None` if the node has none yet.
    async fn topology(&self) -> Result<Option<Topology>, StoreError>;

    /// Submits a topology change and returns once it is durable on a quorum.
    ///
    /// # Errors
    ///
    /// Fails if the leader of the topology group does not respond, or refuses the change as unsafe.
    async fn submit(&self, command: Command) -> Result<Result<CommandApplied, Rejection>, StoreError> {
        self.submit_with(command, false).await
    }

    /// Like [`submit`](Self::submit); `force` skips the server's quorum check.
    async fn submit_with(
        &self,
        command: Command,
        force: bool,
    ) -> Result<Result<CommandApplied, Rejection>, StoreError>;

    /// Returns the status of every node and its replicas.
    async fn report(&self) -> Result<Vec<NodeReport>, StoreError>;

    /// Returns what each process finds when it checks itself and its external services.
    async fn processes(&self, with_metrics: bool) -> Result<Vec<ProcessReport>, StoreError>;

    /// Transfers a group's leadership to its replica on `node`.
    ///
    /// # Errors
    ///
    /// Fails if the group has no reachable leader, or no voter on that node.
    async fn transfer_leader(&self, group: GroupId, node: NodeId) -> Result<(), StoreError>;

    /// Has a site continue without the other. Returns once its nodes have begun to restart.
    ///
    /// # Errors
    ///
    /// Fails if that is refused, or no node confirms it.
    async fn take_over(&self, request: TakeoverRequest) -> Result<(), StoreError>;
}

/// The services that commands run against.
#[derive(Clone, Copy)]
pub struct Services<'a> {
    /// Accounts, mailboxes, sessions.
    pub administration: &'a dyn Administration,
    /// Nodes, groups, slots.
    pub cluster: &'a dyn ClusterService,
    /// Backups.
    pub backups: &'a dyn Backups,
}

/// The cluster over gRPC.
pub(crate) struct RemoteCluster {
    topology: DirectoryClient,
    admin: ClusterAdminClient,
    checks: ProcessChecksClient,
}

impl RemoteCluster {
    pub(crate) fn new(dialer: &Dialer) -> Self {
        Self {
            topology: DirectoryClient::new(dialer),
            admin: ClusterAdminClient::new(dialer),
            checks: ProcessChecksClient::new(dialer),
        }
    }
}

#[async_trait]
impl ClusterService for RemoteCluster {
    async fn topology(&self) -> Result<Option<Topology>, StoreError> {
        let first = async { self.topology.watch(0).await?.next().await.transpose() };
        let Ok(given) = tokio::time::timeout(TOPOLOGY_TIMEOUT, first).await else {
            return Ok(None);
        };
        let decoded = given?.map(codec::decode_topology).transpose();
        decoded.map_err(|error| StoreError::Internal(format!("failed to decode the topology: {error}")))
    }

    async fn submit_with(
        &self,
        command: Command,
        force: bool,
    ) -> Result<Result<CommandApplied, Rejection>, StoreError> {
        let command = codec::encode_command(&command);
        let reply = self.topology.submit(Submission { command, force }).await?;
        codec::decode_reply(reply)
            .map_err(|error| StoreError::Internal(format!("failed to decode the reply: {error}")))
    }

    async fn report(&self) -> Result<Vec<NodeReport>, StoreError> {
        self.admin.report().await
    }

    async fn processes(&self, with_metrics: bool) -> Result<Vec<ProcessReport>, StoreError> {
        self.checks.check_all(Duration::ZERO, with_metrics).await
    }

    async fn transfer_leader(&self, group: GroupId, node: NodeId) -> Result<(), StoreError> {
        self.admin.transfer_leader(group, node).await
    }

    async fn take_over(&self, request: TakeoverRequest) -> Result<(), StoreError> {
        self.admin.take_over(request).await
    }
}
