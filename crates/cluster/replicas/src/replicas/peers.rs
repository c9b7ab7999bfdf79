//! Connections to the other storage nodes for Raft messages and content, over gRPC or another transport.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use consensus::{NodeId, PeerCall, PeerCallKind, PeerTransport, ReplicaId};
use mailstore::ports::BoxStream;
use mailstore::{BlobId, GroupId, StoreError};
use parking_lot::RwLock;
use rpc::{
    ContentClient, ContentPiece, ContentRequest, ControlClient, Dialer, GroupControl, RaftCall, RaftClient,
    RaftFailure, RaftHandler, RaftKind, SlotControl, SlotsClient,
};
use tokio_util::sync::CancellationToken;

use super::placement::{NodeAddress, Placement};
use super::{Replicas, TOPOLOGY};
use crate::stored_content::{ContentPeer, ContentPush};

/// How long a received Raft message waits for this node to be admitted.
const ADMISSION_WAIT_MAX: Duration = Duration::from_secs(2);

/// The clients for one other storage node.
#[derive(Clone)]
pub struct PeerLink {
    /// Raft RPCs.
    pub raft: Arc<dyn PeerTransport>,
    /// Blob transfers.
    pub content: Arc<dyn ContentPeer>,
    /// Replica status and membership changes.
    pub control: Arc<dyn GroupControl>,
    /// Slot moves.
    pub slots: Arc<dyn SlotControl>,
}

/// Creates lazily connecting clients for other storage nodes.
pub trait PeerLinks: Send + Sync + 'static {
    /// Returns the clients for a node, or `None` if it cannot be dialed.
    fn link(&self, node: &NodeAddress) -> Option<PeerLink>;
}

/// The other storage nodes. Cheap to clone; all clones see the same nodes.
#[derive(Clone)]
pub struct Peers {
    links: Arc<dyn PeerLinks>,
    linked: Arc<RwLock<BTreeMap<NodeId, (NodeAddress, PeerLink)>>>,
    /// Cancelled once this node may exchange Raft messages; see [`super::generations`].
    admitted: CancellationToken,
}

impl Peers {
    /// Returns an empty peer set, to be populated from a placement.
    #[must_use]
    pub fn new(links: Arc<dyn PeerLinks>) -> Self {
        Self { links, linked: Arc::default(), admitted: CancellationToken::new() }
    }

    /// Updates the peers from a placement: adds new nodes, reconnects to those whose address changed and drops removed
    /// ones.
    pub(super) fn connect(&self, placement: &Placement) {
        let mut linked = self.linked.write();
        linked.retain(|node, (address, _)| placement.nodes.get(node) == Some(address));
        for (node, address) in &placement.nodes {
            if *node == placement.this || linked.contains_key(node) {
                continue;
            }
            if let Some(link) = self.links.link(address) {
                linked.insert(*node, (address.clone(), link));
            }
        }
    }

    /// Returns the clients for a node.
    pub(super) fn link(&self, node: NodeId) -> Option<PeerLink> {
        self.linked.read().get(&node).map(|(_, link)| link.clone())
    }

    /// Returns the clients for all other nodes.
    pub(super) fn links(&self) -> Vec<(NodeId, PeerLink)> {
        let linked = self.linked.read();
        linked.iter().map(|(node, (_, link))| (*node, link.clone())).collect()
    }

    /// Lets Raft messages pass from now on.
    pub(super) fn admit(&self) {
        self.admitted.cancel();
    }

    pub(super) fn is_admitted(&self) -> bool {
        self.admitted.is_cancelled()
    }

    /// Holds a Raft message back until this node is admitted.
    async fn await_admission(&self, deadline: Duration) -> consensus::Result<()> {
        if self.is_admitted() {
            return Ok(());
        }
        let admitted = tokio::time::timeout(deadline, self.admitted.cancelled());
        admitted.await.map_err(|_| consensus::Error::Timeout)
    }
}

#[async_trait]
impl PeerTransport for Peers {
    async fn call(&self, call: PeerCall, deadline: Duration) -> consensus::Result<Bytes> {
        self.await_admission(deadline).await?;
        let node = call.node;
        match self.link(node) {
            Some(link) => link.raft.call(call, deadline).await,
            None => Err(consensus::Error::Unreachable { node, detail: "no such node".into() }),
        }
    }
}

/// Creates gRPC clients.
pub struct GrpcLinks<D> {
    dial: D,
}

impl<D> GrpcLinks<D>
where
    D: Fn(&NodeAddress) -> Option<Dialer>,
{
    /// Returns a factory that connects with `dial`.
    #[must_use]
    pub fn new(dial: D) -> Self {
        Self { dial }
    }
}

impl<D> PeerLinks for GrpcLinks<D>
where
    D: Fn(&NodeAddress) -> Option<Dialer> + Send + Sync + 'static,
{
    fn link(&self, node: &NodeAddress) -> Option<PeerLink> {
        let dialer = (self.dial)(node)?;
        Some(PeerLink {
            raft: Arc::new(RemoteReplicas(RaftClient::new(&dialer))),
            content: Arc::new(RemoteContent(ContentClient::new(&dialer))),
            control: Arc::new(ControlClient::new(&dialer)),
            slots: Arc::new(SlotsClient::new(&dialer)),
        })
    }
}

/// The Raft transport to another node.
struct RemoteReplicas(RaftClient);

#[async_trait]
impl PeerTransport for RemoteReplicas {
    async fn call(&self, call: PeerCall, deadline: Duration) -> consensus::Result<Bytes> {
        let node = call.node;
        let kind = match call.kind {
            PeerCallKind::AppendEntries => RaftKind::AppendEntries,
            PeerCallKind::Vote => RaftKind::Vote,
            PeerCallKind::TransferLeader => RaftKind::TransferLeader,
            PeerCallKind::Snapshot => RaftKind::Snapshot,
            PeerCallKind::Ping => RaftKind::Ping,
        };
        let sent = RaftCall { group: call.group, target: call.target.0, kind, payload: call.payload };
        let answered = self.0.call(sent, deadline).await;
        answered.map_err(|failure| match failure {
            RaftFailure::Timeout => consensus::Error::Timeout,
            RaftFailure::Unreachable(detail) => consensus::Error::Unreachable { node, detail },
            RaftFailure::Refused(detail) => consensus::Error::Refused { node, detail },
        })
    }
}

/// Dispatches Raft RPCs from other nodes to the local replicas.
pub struct RaftService {
    replicas: Replicas,
}

impl RaftService {
    pub(super) fn new(replicas: Replicas) -> Self {
        Self { replicas }
    }
}

#[async_trait]
impl RaftHandler for RaftService {
    async fn call(&self, call: RaftCall) -> Result<Bytes, String> {
        let kind = match call.kind {
            RaftKind::AppendEntries => PeerCallKind::AppendEntries,
            RaftKind::Vote => PeerCallKind::Vote,
            RaftKind::TransferLeader => PeerCallKind::TransferLeader,
            RaftKind::Snapshot => PeerCallKind::Snapshot,
            RaftKind::Ping => PeerCallKind::Ping,
        };
        let admitted = self.replicas.inner.peers.await_admission(ADMISSION_WAIT_MAX).await;
        admitted.map_err(|_| "this node has not yet confirmed that its data is current")?;
        let groups = &self.replicas.inner.groups;
        let received = PeerCall {
            group: call.group,
            target: ReplicaId(call.target),
            node: groups.node(),
            kind,
            payload: call.payload,
        };
        let served = match received.group {
            TOPOLOGY => self.replicas.inner.topology.serve(received).await,
            _ => groups.serve(received).await,
        };
        served.map_err(|error| error.to_string())
    }
}

/// The blob client for another node.
struct RemoteContent(ContentClient);

#[async_trait]
impl ContentPeer for RemoteContent {
    fn push(&self, group: GroupId, size: u64) -> Box<dyn ContentPush> {
        Box::new(RemotePush(self.0.replicate(group, size)))
    }

    async fn fetch(
        &self,
        request: ContentRequest,
    ) -> Result<BoxStream<Result<ContentPiece, StoreError>>, StoreError> {
        self.0.fetch(request).await
    }

    async fn fetch_batch(&self, group: GroupId, blobs: Vec<BlobId>) -> Result<Vec<Bytes>, StoreError> {
        self.0.fetch_batch(group, blobs).await
    }
}

struct RemotePush(rpc::Replication);

#[async_trait]
impl ContentPush for RemotePush {
    async fn push(&mut self, data: mailstore::ports::Piece) -> Result<(), StoreError> {
        self.0.push(data).await
    }

    async fn finish(self: Box<Self>, blob: BlobId) -> Result<(), StoreError> {
        self.0.finish(blob).await
    }
}
