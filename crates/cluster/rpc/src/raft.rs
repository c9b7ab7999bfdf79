//! Transport for opaque Raft messages between the replicas of a group.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::GroupId;
use proto_convert::{enums, messages};
use tonic::{Code, Status};

use crate::call::{CallError, Channel, Context, Service, Streamed};
use crate::generated::raft::raft_answer::Outcome;
use crate::generated::raft::{self as proto, raft};
use crate::multiplexer::{Multiplexer, NumberedResponse, serve_multiplexed};
use crate::transport::{Access, Dialer, Services};
use crate::wire::Wire;

/// Maximum size of a Raft message: one batch of entries and its framing.
const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The type of a Raft RPC.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RaftKind {
    /// Log entries, or an empty heartbeat.
    AppendEntries,
    /// A vote or pre-vote request.
    Vote,
    /// A leadership transfer.
    TransferLeader,
    /// A snapshot chunk.
    Snapshot,
    /// A node-level liveness ping.
    Ping,
}

/// A call from one replica to another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RaftCall {
    /// The group of both replicas.
    pub group: GroupId,
    /// The target replica.
    pub target: u64,
    /// The RPC type.
    pub kind: RaftKind,
    /// The encoded message.
    pub payload: Bytes,
}

/// Why a call failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RaftFailure {
    /// The node was unreachable, so the call did not arrive.
    #[error("node cannot be reached: {0}")]
    Unreachable(String),
    /// The deadline passed; the call may or may not have arrived.
    #[error("deadline exceeded")]
    Timeout,
    /// The replica refused the call or failed.
    #[error("{0}")]
    Refused(String),
}

/// Handles calls from other replicas.
#[async_trait]
pub trait RaftHandler: Send + Sync + 'static {
    /// Handles a call.
    ///
    /// # Errors
    ///
    /// Fails if the replica refuses the call or fails; the text is for the caller's log.
    async fn call(&self, call: RaftCall) -> Result<Bytes, String>;
}

impl Services {
    /// Registers the Raft service for other storage nodes.
    pub fn add_raft(&mut self, handler: Arc<dyn RaftHandler>) {
        Service::new(self, handler)
            .request_bytes_max(MESSAGE_BYTES_MAX)
            .route(raft::CALL, Access::Replication, serve_call)
            .route(raft::EXCHANGE, Access::Replication, serve_exchange);
    }
}

/// Raft client for one peer. Entries, snapshots, and votes with pings use separate connections to avoid head-of-line
/// blocking.
#[derive(Clone)]
pub struct RaftClient {
    entries: Multiplexed,
    pings: Multiplexed,
    votes: Channel,
    snapshots: Channel,
}

/// Frequent calls, multiplexed over one stream.
#[derive(Clone)]
struct Multiplexed(Multiplexer<proto::RaftEnvelope, proto::RaftAnswer>);

impl RaftClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        let channel = |connection| Channel::new(connection).response_bytes_max(MESSAGE_BYTES_MAX);
        let votes = channel(dialer.channel());
        Self {
            entries: Multiplexed::new(channel(dialer.quiet_channel())),
            pings: Multiplexed::new(votes.clone()),
            votes,
            snapshots: channel(dialer.quiet_channel()),
        }
    }

    /// Sends a call once, without retries, and awaits the response.
    pub async fn call(&self, call: RaftCall, deadline: Duration) -> Result<Bytes, RaftFailure> {
        let response = tokio::time::timeout(deadline, self.send(call.kind, call.to_wire())).await;
        response.unwrap_or(Err(RaftFailure::Timeout))
    }

    async fn send(&self, kind: RaftKind, request: proto::RaftRequest) -> Result<Bytes, RaftFailure> {
        match kind {
            RaftKind::AppendEntries => self.entries.call(request).await,
            RaftKind::Ping => self.pings.call(request).await,
            RaftKind::Vote | RaftKind::TransferLeader => call_once(&self.votes, request).await,
            RaftKind::Snapshot => call_once(&self.snapshots, request).await,
        }
    }
}

impl Multiplexed {
    fn new(channel: Channel) -> Self {
        Self(Multiplexer::over(channel, raft::EXCHANGE))
    }

    async fn call(&self, request: proto::RaftRequest) -> Result<Bytes, RaftFailure> {
        let response = self.0.call(|number| proto::RaftEnvelope { number, request: Some(request) });
        match response.await {
            Ok(response) => match response.outcome {
                Some(Outcome::Payload(payload)) => Ok(payload),
                Some(Outcome::Refused(reason)) => Err(RaftFailure::Refused(reason)),
                None => Err(RaftFailure::Refused("unknown response type".to_owned())),
            },
            Err(status) => Err(failure(&status)),
        }
    }
}

async fn call_once(channel: &Channel, request: proto::RaftRequest) -> Result<Bytes, RaftFailure> {
    let response = channel.send(raft::CALL, request).await;
    Ok(response.map_err(|status| failure(&status))?.payload)
}

impl NumberedResponse for proto::RaftAnswer {
    fn number(&self) -> u64 {
        self.number
    }
}

fn failure(status: &Status) -> RaftFailure {
    match status.code() {
        Code::Unavailable | Code::Unknown => RaftFailure::Unreachable(status.to_string()),
        Code::Cancelled | Code::DeadlineExceeded => RaftFailure::Timeout,
        Code::Ok
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::ResourceExhausted
        | Code::FailedPrecondition
        | Code::Aborted
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::Internal
        | Code::DataLoss
        | Code::Unauthenticated => RaftFailure::Refused(status.message().to_owned()),
    }
}

messages! {
    RaftCall => RaftRequest { group, target, kind, payload };
}

enums! {
    RaftKind => Kind, "kind of Raft message" { AppendEntries, Vote, TransferLeader, Snapshot, Ping };
}

async fn serve_call(
    handler: Arc<dyn RaftHandler>,
    _: Context,
    request: proto::RaftRequest,
) -> Result<proto::RaftResponse, CallError> {
    let payload = handler.call(RaftCall::from_wire(request)?).await;
    let payload = payload.map_err(Status::failed_precondition)?;
    Ok(proto::RaftResponse { payload })
}

async fn serve_exchange(
    handler: Arc<dyn RaftHandler>,
    context: Context,
    calls: Streamed<proto::RaftEnvelope>,
) -> Result<Streamed<proto::RaftAnswer>, CallError> {
    Ok(serve_multiplexed(&context, calls, move |envelope| {
        let handler = Arc::clone(&handler);
        async move {
            let response = match RaftCall::from_wire(envelope.request.unwrap_or_default()) {
                Ok(call) => handler.call(call).await,
                // Fail only this call, not the others on the stream.
                Err(error) => Err(error.to_string()),
            };
            let outcome = match response {
                Ok(payload) => Outcome::Payload(payload),
                Err(reason) => Outcome::Refused(reason),
            };
            Ok(proto::RaftAnswer { number: envelope.number, outcome: Some(outcome) })
        }
    }))
}
