//! The peer links that a machine's replicas use over the simulated network.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use consensus::{PeerCall, PeerCallKind, PeerTransport};
use futures::StreamExt;
use mailstore::command::Subject;
use mailstore::ports::{BoxStream, Piece};
use mailstore::slots::{MoveId, SlotCommand, SlotSet};
use mailstore::{BlobId, GroupId, NodeId, StoreError};
use replicas::{ContentPeer, ContentPush, NodeAddress, PeerLink, PeerLinks, StoredContentHandler};
use rpc::{
    ContentHandler, ContentPiece, ContentProgress, ContentRequest, CopyProgress, Generation, GroupControl,
    GroupView, MembershipId, RaftCall, RaftHandler, RaftKind, ReplicaProgress, SlotControl, SlotMove,
    SlotSubject, SubjectRows,
};
use tokio_util::sync::CancellationToken;

use crate::network::{Network, WeakNetwork};

/// One machine's links to its peers. Holds the network weakly, since the network holds the machines' services.
pub(crate) struct SimPeerLinks {
    from: String,
    network: WeakNetwork,
    gone: CancellationToken,
}

impl SimPeerLinks {
    /// Returns the links of a process, which close when `gone` is cancelled.
    pub(crate) fn new(network: &Network, from: &str, gone: CancellationToken) -> Self {
        Self { from: from.to_owned(), network: network.downgrade(), gone }
    }
}

impl PeerLinks for SimPeerLinks {
    fn link(&self, node: &NodeAddress) -> Option<PeerLink> {
        let line = SimPeerLink {
            from: self.from.clone(),
            to: node.name.clone(),
            network: self.network.clone(),
            gone: self.gone.clone(),
        };
        Some(PeerLink {
            raft: Arc::new(line.clone()),
            content: Arc::new(line.clone()),
            control: Arc::new(line.clone()),
            slots: Arc::new(line),
        })
    }
}

/// A link from one machine to another.
#[derive(Clone)]
struct SimPeerLink {
    from: String,
    to: String,
    network: WeakNetwork,
    gone: CancellationToken,
}

impl SimPeerLink {
    /// Returns the network while the sending process is alive.
    fn network(&self) -> Option<Network> {
        self.network.upgrade().filter(|_| !self.gone.is_cancelled())
    }

    fn count_fetched(&self, bodies: usize) {
        if let Some(network) = self.network() {
            network.count_fetched(&self.from, &self.to, bodies);
        }
    }

    async fn content(&self) -> Result<Arc<StoredContentHandler>, StoreError> {
        let unreachable = StoreError::Unavailable(mailstore::Outage::Unreachable);
        let network = self.network().ok_or_else(|| unreachable.clone())?;
        let services = network.reach(&self.from, &self.to).await;
        let services = services.filter(|_| !network.withholds_content(&self.from));
        services.map(|services| services.content).ok_or(unreachable)
    }

    async fn slots(&self) -> Result<Arc<dyn SlotControl>, StoreError> {
        let unreachable = StoreError::Unavailable(mailstore::Outage::Unreachable);
        let network = self.network().ok_or_else(|| unreachable.clone())?;
        let services = network.reach(&self.from, &self.to).await;
        services.map(|services| services.slots).ok_or(unreachable)
    }

    async fn control(&self) -> Result<Arc<dyn GroupControl>, StoreError> {
        let unreachable = StoreError::Unavailable(mailstore::Outage::Unreachable);
        let network = self.network().ok_or_else(|| unreachable.clone())?;
        let services = network.reach(&self.from, &self.to).await;
        services.map(|services| services.control).ok_or(unreachable)
    }

    /// Carries a response back, which may be delayed or lost.
    async fn answered<T>(&self, response: Result<T, StoreError>) -> Result<T, StoreError> {
        let network = self.network().ok_or(StoreError::OutcomeUnknown)?;
        if network.deliver(&self.to, &self.from).await { response } else { Err(StoreError::OutcomeUnknown) }
    }

    async fn raft(&self, call: PeerCall) -> consensus::Result<Bytes> {
        let node = call.node;
        let unreachable = |detail: &str| consensus::Error::Unreachable { node, detail: detail.to_owned() };
        let network = self.network().ok_or_else(|| unreachable("no network"))?;
        let services = network.reach(&self.from, &self.to).await;
        let services = services.ok_or_else(|| unreachable("no route"))?;
        let kind = match call.kind {
            PeerCallKind::AppendEntries => RaftKind::AppendEntries,
            PeerCallKind::Vote => RaftKind::Vote,
            PeerCallKind::TransferLeader => RaftKind::TransferLeader,
            PeerCallKind::Snapshot => RaftKind::Snapshot,
            PeerCallKind::Ping => RaftKind::Ping,
        };
        let received = RaftCall { group: call.group, target: call.target.0, kind, payload: call.payload };
        let answered = services.raft.call(received).await;
        if !network.deliver(&self.to, &self.from).await {
            // The call's deadline ends this wait.
            std::future::pending::<()>().await;
        }
        answered.map_err(|detail| unreachable(&detail))
    }
}

#[async_trait]
impl PeerTransport for SimPeerLink {
    async fn call(&self, call: PeerCall, deadline: Duration) -> consensus::Result<Bytes> {
        let answered = tokio::time::timeout(deadline, self.raft(call)).await;
        answered.unwrap_or(Err(consensus::Error::Timeout))
    }
}

#[async_trait]
impl ContentPeer for SimPeerLink {
    fn push(&self, group: GroupId, size: u64) -> Box<dyn ContentPush> {
        Box::new(RemotePush { line: self.clone(), group, size, pieces: Vec::new() })
    }

    async fn fetch(
        &self,
        request: ContentRequest,
    ) -> Result<BoxStream<Result<ContentPiece, StoreError>>, StoreError> {
        self.content().await?.load(request).await.inspect(|_| self.count_fetched(1))
    }

    async fn fetch_batch(&self, group: GroupId, blobs: Vec<BlobId>) -> Result<Vec<Bytes>, StoreError> {
        self.content().await?.load_batch(group, blobs).await.inspect(|batch| self.count_fetched(batch.len()))
    }
}

#[async_trait]
impl GroupControl for SimPeerLink {
    async fn group_status(&self, group: GroupId) -> Result<GroupView, StoreError> {
        self.answered(self.control().await?.group_status(group).await).await
    }

    async fn replica_progress(&self, group: GroupId, upto: u64) -> Result<ReplicaProgress, StoreError> {
        self.control().await?.replica_progress(group, upto).await
    }

    async fn shared_settings(&self) -> Result<Vec<rpc::SettingDigest>, StoreError> {
        self.control().await?.shared_settings().await
    }

    async fn disk_space(&self, needs_room: bool) -> Result<rpc::DiskView, StoreError> {
        self.control().await?.disk_space(needs_room).await
    }

    async fn group_history(&self, group: GroupId) -> Result<bytes::Bytes, StoreError> {
        let control = self.control().await?;
        self.answered(control.group_history(group).await).await
    }

    async fn report_generation(
        &self,
        node: NodeId,
        generation: Generation,
        is_starting: bool,
        diverged: Vec<GroupId>,
    ) -> Result<bool, StoreError> {
        let control = self.control().await?;
        self.answered(control.report_generation(node, generation, is_starting, diverged).await).await
    }

    async fn poll_voters(&self, polls: Vec<rpc::VoterPoll>) -> Result<Vec<rpc::LogEnd>, StoreError> {
        self.answered(self.control().await?.poll_voters(polls).await).await
    }

    async fn await_standby(&self, group: GroupId) -> Result<bool, StoreError> {
        self.answered(self.control().await?.await_standby(group).await).await
    }

    async fn prepare_takeover(
        &self,
        directory: bytes::Bytes,
        epoch: u64,
    ) -> Result<bytes::Bytes, StoreError> {
        self.answered(self.control().await?.prepare_takeover(directory, epoch).await).await
    }

    async fn gather_bodies(&self, group: GroupId, nodes: Vec<consensus::NodeId>) -> Result<bool, StoreError> {
        self.answered(self.control().await?.gather_bodies(group, nodes).await).await
    }

    async fn commit_takeover(&self, number: u64) -> Result<(), StoreError> {
        self.answered(self.control().await?.commit_takeover(number).await).await
    }

    async fn add_learner(
        &self,
        group: GroupId,
        replica: u64,
        node: u64,
        expected: Option<MembershipId>,
    ) -> Result<(), StoreError> {
        let control = self.control().await?;
        self.answered(control.add_learner(group, replica, node, expected).await).await
    }

    async fn change_voters(
        &self,
        group: GroupId,
        voters: Vec<u64>,
        expected: Option<MembershipId>,
    ) -> Result<(), StoreError> {
        let control = self.control().await?;
        self.answered(control.change_voters(group, voters, expected).await).await
    }

    async fn remove_learner(&self, group: GroupId, replica: u64) -> Result<(), StoreError> {
        self.control().await?.remove_learner(group, replica).await
    }

    async fn transfer_leader(&self, group: GroupId, replica: u64) -> Result<(), StoreError> {
        self.control().await?.transfer_leader(group, replica).await
    }
}

/// A blob push to another machine; it is buffered and sent whole on `finish`.
struct RemotePush {
    line: SimPeerLink,
    group: GroupId,
    size: u64,
    pieces: Vec<Result<Piece, StoreError>>,
}

#[async_trait]
impl ContentPush for RemotePush {
    async fn push(&mut self, piece: Piece) -> Result<(), StoreError> {
        self.pieces.push(Ok(piece));
        Ok(())
    }

    async fn finish(self: Box<Self>, blob: BlobId) -> Result<(), StoreError> {
        let content = self.line.content().await?;
        let pieces = futures::stream::iter(self.pieces).boxed();
        let stored = content.store(self.group, self.size, pieces).await?;
        let stored = self.line.answered(Ok(stored)).await?;
        if stored == blob { Ok(()) } else { Err(StoreError::Internal("blob id mismatch".into())) }
    }
}

#[async_trait]
impl SlotControl for SimPeerLink {
    async fn take_slot_step(&self, group: GroupId, command: SlotCommand) -> Result<(), StoreError> {
        self.slots().await?.take_slot_step(group, command).await
    }

    async fn slot_subjects(&self, group: GroupId, slots: SlotSet) -> Result<Vec<SlotSubject>, StoreError> {
        self.slots().await?.slot_subjects(group, slots).await
    }

    async fn subject_rows(
        &self,
        group: GroupId,
        subject: Subject,
        after: Option<Bytes>,
        moving: Option<MoveId>,
        since: Option<u64>,
    ) -> Result<SubjectRows, StoreError> {
        self.slots().await?.subject_rows(group, subject, after, moving, since).await
    }

    async fn copy_slots(&self, slots: SlotMove, urgent: bool) -> Result<CopyProgress, StoreError> {
        self.slots().await?.copy_slots(slots, urgent).await
    }

    async fn fetch_slot_content(
        &self,
        slots: SlotMove,
        upto: u64,
        may_yield: bool,
    ) -> Result<ContentProgress, StoreError> {
        self.slots().await?.fetch_slot_content(slots, upto, may_yield).await
    }

    async fn clear_slots(&self, group: GroupId, slots: SlotSet) -> Result<bool, StoreError> {
        self.slots().await?.clear_slots(group, slots).await
    }
}
