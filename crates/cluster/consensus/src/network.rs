//! Messages between the replicas of a group, and the transport port that carries them.

mod client;
mod coalesce;
mod messages;
mod receive;
mod serve;
mod throttle;

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::GroupId;

use crate::{NodeId, ReplicaId, Result};

pub(crate) use client::PeerNetwork;
pub(crate) use receive::SnapshotReceiver;
pub(crate) use throttle::SnapshotThrottle;

/// Maximum bytes of one part in a snapshot chunk. Other messages carry one log read: at most 1 MiB plus one entry.
pub(crate) const CHUNK_BYTES_MAX: usize = 64 * 1024;

/// The type of a message. The transport may use separate connections per type, so that a snapshot never delays a
/// heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum PeerCallKind {
    /// Entries, or an empty heartbeat.
    AppendEntries,
    /// A vote or pre-vote request.
    Vote,
    /// A leadership transfer.
    TransferLeader,
    /// A snapshot chunk.
    Snapshot,
    /// A node-level liveness ping. It addresses no replica; the group only selects a set of groups on the receiving
    /// node.
    Ping,
}

/// A call from one replica to another. The payload is opaque to the transport.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerCall {
    /// The group of both replicas.
    pub group: GroupId,
    /// The target replica. A call to a replaced replica is rejected.
    pub target: ReplicaId,
    /// The node that hosts it.
    pub node: NodeId,
    /// The type of the call.
    pub kind: PeerCallKind,
    /// The encoded message.
    pub payload: Bytes,
}

/// Carries calls to other nodes, which pass them to [`crate::Groups::serve`].
#[async_trait]
pub trait PeerTransport: Send + Sync + 'static {
    /// Sends a call and waits up to `deadline` for the response. The call must not be sent twice.
    ///
    /// # Errors
    /// [`crate::Error::Unreachable`] if the call was not delivered, which makes the caller back off;
    /// [`crate::Error::Timeout`] if delivery is unknown; [`crate::Error::Refused`] if the node rejected it; otherwise
    /// the replica's error.
    async fn call(&self, call: PeerCall, deadline: Duration) -> Result<Bytes>;
}

/// Returns an encoded `AppendEntries` request.
#[cfg(test)]
pub(crate) fn append_for_tests(
    request: &openraft::raft::AppendEntriesRequest<crate::types::TypeConfig>,
) -> Bytes {
    messages::encode_append(request, crate::history::Lineage::default())
}

/// Returns an encoded vote request.
#[cfg(test)]
pub(crate) fn vote_for_tests(term: u64, replica: u64) -> Bytes {
    let vote = crate::types::Vote::new(term, ReplicaId(replica));
    messages::encode_vote(&openraft::raft::VoteRequest::new(vote, None), false)
}
