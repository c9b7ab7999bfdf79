//! The topology service: topology changes, and the stream that keeps every process's copy up to date.

use std::sync::Arc;

use async_trait::async_trait;
use audit::{Actor, Entry};
use bytes::Bytes;
use futures::StreamExt;
use mailstore::StoreError;
use mailstore::ports::BoxStream;
use tonic::Response;

use crate::call::{CallError, Channel, Context, Items, Service, Streamed};
use crate::clocks::Clocks;
use crate::generated::node::{self as proto, directory};
use crate::status::store_error;
use crate::transport::{Access, Dialer, OwnCluster, Services};
use crate::wire::{Wire, wrappers};

/// Maximum size of an encoded topology. One with 1,024 groups on 100 nodes is about 200 KiB.
const TOPOLOGY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A storage node's description of itself.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeDescription {
    /// The node's name, as in its certificate.
    pub name: String,
    /// Whether the node has never been part of a cluster.
    pub blank: bool,
    /// The newest topology that the node knows, encoded by the crate that defines it.
    pub directory: Option<Bytes>,
    /// The storage nodes of the cluster, including this node; empty if it is blank.
    pub members: Vec<String>,
    /// The node's clock readings; `None` if it reports none, as before it has joined a cluster.
    pub clocks: Option<Clocks>,
    /// The epoch of the topology that excludes the caller. An excluded caller learns nothing else about the cluster.
    pub excluded_at: Option<u64>,
    /// Whether the node is blank, and a process of some cluster has called it.
    pub has_heard_of_cluster: bool,
}

/// A request to change the topology.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Submission {
    /// The encoded command.
    pub command: Bytes,
    /// Whether the quorum check is skipped.
    pub force: bool,
}

/// Handles topology calls on a storage node. Commands, replies and topologies are opaque bytes here.
#[async_trait]
pub trait TopologyHandler: Send + Sync + 'static {
    /// Describes this node and its view of the cluster.
    fn describe(&self) -> NodeDescription;

    /// Submits a topology change and returns the reply once it is committed.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotLeader`] if another node leads group 0, and [`StoreError::Limit`] if the leader refuses the change
    /// as unsafe.
    async fn submit(&self, submission: Submission) -> Result<Bytes, StoreError>;

    /// Submits an administrator's change, and records it in the audit log.
    ///
    /// # Errors
    ///
    /// As [`TopologyHandler::submit`].
    async fn submit_for(&self, actor: &Actor, submission: Submission) -> Result<Bytes, StoreError> {
        let entry = Entry::new(actor, "cluster_change");
        let reply = self.submit(submission).await;
        entry.finish_with(&reply);
        reply
    }

    /// Submits a change on behalf of the storage node `name`, which is not a member and may only announce itself.
    ///
    /// # Errors
    ///
    /// [`StoreError::Unauthorized`] for any other change, and the errors of [`TopologyHandler::submit`].
    async fn announce(&self, name: &str, command: Bytes) -> Result<Bytes, StoreError>;

    /// Streams each topology newer than `epoch` as this node learns of it. The stream never ends on its own.
    fn watch(&self, epoch: u64) -> BoxStream<Bytes>;
}

impl Services {
    /// Registers the topology service for the cluster's processes.
    pub fn add_topology(&mut self, handler: Arc<dyn TopologyHandler>) {
        Service::new(self, handler)
            .request_bytes_max(TOPOLOGY_BYTES_MAX)
            .route_with_headers(directory::DESCRIBE, Access::Discovery, describe)
            .route(directory::SUBMIT, Access::TopologyChange, submit)
            .route(directory::WATCH, Access::TopologyRead, watch);
    }
}

/// Topology client for one storage node.
#[derive(Clone)]
pub struct DirectoryClient {
    channel: Channel,
    cluster: OwnCluster,
}

impl DirectoryClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        Self {
            channel: Channel::new(dialer.quiet_channel()).response_bytes_max(TOPOLOGY_BYTES_MAX),
            cluster: dialer.own_cluster(),
        }
    }

    /// See [`TopologyHandler::describe`].
    ///
    /// # Errors
    ///
    /// Fails if the node is unreachable, or refuses this process. [`OwnCluster`] learns from a refusal.
    pub async fn describe(&self) -> Result<NodeDescription, StoreError> {
        let response = self.channel.send_for_headers(directory::DESCRIBE, proto::DescribeRequest {});
        let response = response.await.map_err(|status| {
            self.cluster.record_refusal(status.metadata());
            store_error(&status)
        })?;
        let clocks = Clocks::from_headers(response.metadata());
        let response = response.into_inner();
        Ok(NodeDescription {
            clocks,
            name: response.name,
            blank: response.blank,
            directory: response.directory,
            members: response.members,
            excluded_at: response.kept_out_at_epoch,
            has_heard_of_cluster: response.has_heard_of_cluster,
        })
    }

    /// See [`TopologyHandler::submit`].
    ///
    /// # Errors
    ///
    /// The node's errors, [`StoreError::Unavailable`] if it is unreachable, or [`StoreError::OutcomeUnknown`] if the
    /// connection was lost.
    pub async fn submit(&self, Submission { command, force }: Submission) -> Result<Bytes, StoreError> {
        let request = proto::SubmitDirectoryRequest { command, force };
        let channel = self.channel.clone().reporting_unreachable();
        Ok(channel.call(directory::SUBMIT, request).await?.reply)
    }

    /// See [`TopologyHandler::watch`].
    ///
    /// # Errors
    ///
    /// Fails if the node is unreachable. The stream yields an error if it becomes unreachable later.
    pub async fn watch(&self, epoch: u64) -> Result<BoxStream<Result<Bytes, StoreError>>, StoreError> {
        let request = proto::WatchDirectoryRequest { epoch };
        let topologies = self.channel.call(directory::WATCH, request).await?;
        self.cluster.record_admission();
        Ok(Items::decode(topologies))
    }
}

type Handler = Arc<dyn TopologyHandler>;

fn describe(
    handler: &Handler,
    context: &Context,
    _: proto::DescribeRequest,
) -> Response<proto::DescribeResponse> {
    let kept_out_at_epoch = context.peer.excluded_at();
    let mut described = handler.describe();
    if kept_out_at_epoch.is_some() {
        described.directory = None;
        // An older version would bootstrap a new cluster with a node that lists no members.
        described.members = vec![described.name.clone()];
    }
    let mut response = Response::new(proto::DescribeResponse {
        name: described.name,
        blank: described.blank,
        directory: described.directory,
        members: described.members,
        kept_out_at_epoch,
        has_heard_of_cluster: described.has_heard_of_cluster,
    });
    if let Some(clocks) = described.clocks {
        clocks.write_header(response.metadata_mut());
    }
    response
}

async fn submit(
    handler: Handler,
    context: Context,
    request: proto::SubmitDirectoryRequest,
) -> Result<proto::SubmitDirectoryResponse, CallError> {
    let proto::SubmitDirectoryRequest { command, force } = request;
    let submission = Submission { command, force };
    let reply = match context.peer.non_member() {
        None if context.peer.storage_node().is_some() => handler.submit(submission).await?,
        None => handler.submit_for(&context.peer.actor(), submission).await?,
        Some(name) => handler.announce(name, submission.command).await?,
    };
    Ok(proto::SubmitDirectoryResponse { reply })
}

async fn watch(
    handler: Handler,
    context: Context,
    request: proto::WatchDirectoryRequest,
) -> Result<Streamed<proto::WatchDirectoryResponse>, CallError> {
    let topologies = handler.watch(request.epoch).take_until(context.shutdown());
    Ok(Streamed::of(topologies.map(|topology| topology.to_wire())))
}

wrappers! {
    WatchDirectoryResponse { directory: Bytes };
}
