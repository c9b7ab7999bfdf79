//! Implements openraft's network traits over the peer transport.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use mailstore::GroupId;
use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use parking_lot::Mutex;
use prost::Message;

use super::coalesce::coalesced;
use super::messages::{self, WireChunk, WireChunkOutcome};
use super::{CHUNK_BYTES_MAX, PeerCall, PeerCallKind, PeerTransport, SnapshotThrottle};
use crate::fence::Fence;
use crate::group::{HeartbeatPause, SharedContext};
use crate::history::History;
use crate::snapshot::{OutgoingSnapshot, SnapshotHandle};
use crate::state_machine::Snapshot;
use crate::task_guard::TaskGuard;
use crate::types::{Host, TypeConfig, Vote};
use crate::wire::{self, DecodeError, WireVote};
use crate::{Blocking, Divergence, Error, ReplicaId};

type RpcError = RPCError<TypeConfig>;
/// The result of one request in an append stream.
type Appended = Result<AppendResult<TypeConfig>, RpcError>;

/// A follower may learn the commit index late by the heartbeat interval divided by this.
const COMMIT_DELAY_SHARE: u32 = 4;
/// Deadline of a message with entries, as a multiple of a heartbeat's: the follower persists them before it responds.
const APPEND_DEADLINE_FACTOR: u32 = 4;
/// The lowest bandwidth at which entries still arrive. A message that times out is resent from the start, so it would
/// never get through a slower link.
const BYTES_PER_SECOND_MIN: u32 = 1024 * 1024;
/// Small parts of a snapshot are sent together until they reach this size. Each account has at least one part.
const BATCH_BYTES: usize = 256 * 1024;

/// Creates clients for the peers of one replica.
#[derive(Clone)]
pub(crate) struct PeerNetwork {
    group: GroupId,
    replica: ReplicaId,
    transport: Arc<dyn PeerTransport>,
    blocking: Blocking,
    throttle: Arc<SnapshotThrottle>,
    transfers: Arc<AtomicU64>,
    fence: Fence,
    silence: Arc<Mutex<HeartbeatPause>>,
    history: Arc<History>,
    task_guard: TaskGuard,
}

/// A client for one peer.
pub(crate) struct PeerClient {
    network: PeerNetwork,
    target: ReplicaId,
    host: Host,
    /// Whether the last entries may have arrived without an acknowledgement.
    is_unacknowledged: bool,
}

impl PeerNetwork {
    /// Creates the network of one replica. Snapshots share the node's rate limit.
    pub(crate) fn new(
        group: GroupId,
        replica: ReplicaId,
        parts: &SharedContext,
        fence: Fence,
        silence: Arc<Mutex<HeartbeatPause>>,
        history: Arc<History>,
        task_guard: TaskGuard,
    ) -> Self {
        Self {
            group,
            replica,
            transport: Arc::clone(&parts.transport),
            blocking: parts.blocking.clone(),
            throttle: Arc::clone(&parts.snapshot_throttle),
            transfers: Arc::default(),
            fence,
            silence,
            history,
            task_guard,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for PeerNetwork {
    type Network = PeerClient;

    async fn new_client(&mut self, target: ReplicaId, host: &Host) -> PeerClient {
        PeerClient { network: self.clone(), target, host: *host, is_unacknowledged: false }
    }
}

impl PeerClient {
    async fn call(&self, kind: PeerCallKind, payload: Bytes, deadline: Duration) -> Result<Bytes, RpcError> {
        self.send(kind, payload, deadline).await.map_err(rpc_error)
    }

    async fn send(&self, kind: PeerCallKind, payload: Bytes, deadline: Duration) -> crate::Result<Bytes> {
        self.network.fence.check()?;
        let call =
            PeerCall { group: self.network.group, target: self.target, node: self.host.node, kind, payload };
        let response = self.network.transport.call(call, deadline);
        self.network.task_guard.unless_stopped(response).await
    }

    /// Asks for the peer's vote, or whether it would grant it.
    async fn ask(
        &self,
        request: VoteRequest<TypeConfig>,
        is_pre_vote: bool,
        deadline: Duration,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let response =
            self.call(PeerCallKind::Vote, messages::encode_vote(&request, is_pre_vote), deadline).await?;
        let mut response = messages::decode_vote_outcome(response).map_err(malformed)?;
        // A pre-vote names the next term.
        response.vote = self.disown(response.vote, request.vote.leader_id.term - u64::from(is_pre_vote));
        Ok(response)
    }

    /// Returns the peer's vote in a form that openraft can adopt. `term` is this replica's when it sent the request.
    ///
    /// A replica that runs from an older copy of its disk can learn of a later campaign that it has forgotten. openraft would
    /// take that vote for its present one, and either lead without an election or never give up the earlier term. A vote for
    /// the peer makes it step down, and elects nobody: the peer is no candidate in a term in which it has voted for another.
    /// A healthy replica sees such a vote only in a late response, which openraft ignores.
    fn disown(&self, vote: Vote, term: u64) -> Vote {
        let later = vote.leader_id.term;
        if vote.leader_id.voted_for != self.network.replica || later <= term {
            return vote;
        }
        let group = self.network.group.0;
        let peer = self.target.0;
        tracing::info!(group, peer, term, later, "a peer has voted for this replica in a later term");
        Vote::new(later, self.target)
    }

    /// Waits for other transfers to the node, sends the manifest, every part and the end marker, and returns the peer's
    /// vote once it has installed the snapshot.
    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: SnapshotHandle,
        deadline: Duration,
    ) -> Result<Vote, RpcError> {
        let _turn = self.network.throttle.lock_node(self.host.node).await;
        let transfer = self.network.transfers.fetch_add(1, Ordering::Relaxed);
        let mut sender = SnapshotSender {
            client: self,
            vote: WireVote::from(&vote),
            transfer,
            sequence: 0,
            accepts_batches: false,
            deadline,
        };
        let store = Arc::clone(&snapshot.store);
        let mut outgoing = OutgoingSnapshot::new(snapshot);
        loop {
            let read = move || (outgoing.read_batch(BATCH_BYTES), outgoing);
            let (read, rest) = self.network.blocking.run(read).await.map_err(rpc_error)?;
            let read = read.map_err(|error| {
                store.report_failed_read(&error);
                rpc_error(error.into())
            })?;
            if read.is_empty() {
                break;
            }
            sender.send(read).await?;
            outgoing = rest;
        }
        let end = WireChunk { ends: true, ..WireChunk::default() };
        let outcome = sender.chunk(end).await?;
        let answer = messages::required_vote(outcome.vote).map_err(malformed)?;
        Ok(self.disown(answer, vote.leader_id.term))
    }
}

/// An outgoing snapshot transfer.
struct SnapshotSender<'a> {
    client: &'a PeerClient,
    vote: WireVote,
    transfer: u64,
    sequence: u64,
    /// Known from the first response.
    accepts_batches: bool,
    deadline: Duration,
}

impl SnapshotSender<'_> {
    /// Sends consecutive small parts as a batch, and the rest in chunks.
    async fn send(&mut self, read: Vec<(Bytes, bool)>) -> Result<(), RpcError> {
        let is_small = |(bytes, completes): &(Bytes, bool)| *completes && bytes.len() <= CHUNK_BYTES_MAX;
        let mut read = read.into_iter().peekable();
        while let Some(first) = read.next() {
            if !self.accepts_batches || !is_small(&first) {
                self.bytes(first.0, first.1).await?;
                continue;
            }
            let mut batch = vec![first.0];
            while let Some((part, _)) = read.next_if(is_small) {
                batch.push(part);
            }
            self.chunk(WireChunk { batch, ..WireChunk::default() }).await?;
        }
        Ok(())
    }

    /// Sends bytes of the manifest or of one part, in chunks.
    async fn bytes(&mut self, mut bytes: Bytes, completes: bool) -> Result<(), RpcError> {
        loop {
            let chunk = WireChunk {
                bytes: bytes.split_to(bytes.len().min(CHUNK_BYTES_MAX)),
                completes: completes && bytes.is_empty(),
                ..WireChunk::default()
            };
            self.chunk(chunk).await?;
            if bytes.is_empty() {
                return Ok(());
            }
        }
    }

    async fn chunk(&mut self, content: WireChunk) -> Result<WireChunkOutcome, RpcError> {
        self.client.network.throttle.acquire(content.encoded_len()).await;
        let history = &self.client.network.history;
        let target = self.client.target;
        let chunk = WireChunk {
            lineage: (self.sequence == 0).then(|| history.lineage(self.vote.term, target)),
            vote: Some(self.vote),
            transfer: self.transfer,
            sender: self.client.network.replica.0,
            sequence: self.sequence,
            ..content
        };
        self.sequence += 1;
        let payload = chunk.encode_to_vec().into();
        let response = self.client.call(PeerCallKind::Snapshot, payload, self.deadline).await?;
        let outcome: WireChunkOutcome =
            wire::decode(response, "a snapshot chunk response").map_err(malformed)?;
        self.accepts_batches = outcome.accepts_batches;
        Ok(outcome)
    }
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotHandle;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Appended {
        if self.is_unacknowledged && self.network.silence.lock().is_silent() {
            return Err(rpc_error(Error::NoQuorum));
        }
        let history = &self.network.history;
        let term = request.vote.leader_id.term;
        let lineage = history.lineage(term, self.target);
        let acknowledged = lineage.acknowledged;
        let payload = messages::encode_append(&request, lineage);
        let deadline = if request.entries.is_empty() {
            option.soft_ttl()
        } else {
            option.soft_ttl() * APPEND_DEADLINE_FACTOR + transmission_time(payload.len())
        };
        let response = self.send(PeerCallKind::AppendEntries, payload, deadline).await;
        self.is_unacknowledged = !request.entries.is_empty() && matches!(response, Err(Error::Timeout));
        let mut response = response
            .map_err(rpc_error)
            .and_then(|response| messages::decode_append_outcome(response, &request).map_err(malformed));
        if let Ok(Err(AppendError::HigherVote(vote))) = &mut response {
            *vote = self.disown(*vote, term);
        }
        let previous = request.prev_log_id.map(|id| id.index);
        let matched = match &response {
            Ok(Ok(last)) => last.map(|last| last.index),
            // A follower of an earlier version does not notice that it has lost entries, and openraft must not see it.
            Ok(Err(AppendError::Conflict { .. })) if previous <= acknowledged => {
                let index = acknowledged.unwrap_or_default();
                return Err(rpc_error(Error::Diverged(Divergence::Forgot { index })));
            }
            Ok(Err(AppendError::Conflict { .. } | AppendError::HigherVote(_))) | Err(_) => None,
        };
        history.record_reply(term, self.target, response.is_ok(), matched);
        response
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        // The option's TTL is the heartbeat interval.
        let commit_delay = option.hard_ttl() / COMMIT_DELAY_SHARE;
        stream_append_sequential(self, coalesced(requests, commit_delay), option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.ask(request, false, option.soft_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.ask(request, true, option.soft_ttl()).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let send = self.send_snapshot(vote, snapshot.snapshot, option.soft_ttl());
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = send => Ok(SnapshotResponse::new(sent?)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let payload = messages::encode_transfer(&request);
        let response = self.call(PeerCallKind::TransferLeader, payload, option.soft_ttl()).await?;
        messages::decode_transfer_outcome(response).map_err(malformed)
    }
}

fn transmission_time(bytes: usize) -> Duration {
    let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
    Duration::from_secs(1) * bytes / BYTES_PER_SECOND_MIN
}

fn malformed(error: DecodeError) -> RpcError {
    RPCError::Network(NetworkError::new(&error))
}

/// Tells openraft whether to retry immediately or back off. A peer that cannot vote yet or has no space will not
/// recover within a moment.
fn rpc_error(error: Error) -> RpcError {
    match error {
        Error::Timeout | Error::Malformed { .. } => RPCError::Network(NetworkError::new(&error)),
        error => RPCError::Unreachable(Unreachable::new(&error)),
    }
}
