//! Wire encoding of messages between replicas. Fields are only ever added.

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use prost::{Message, Oneof};

use crate::history::Lineage;
use crate::types::{Entry, LogId, TypeConfig, Vote};
use crate::wire::{self, DecodeError, WireLogId, WirePayload, WireVote};

#[derive(Clone, PartialEq, Message)]
struct WireAppend {
    #[prost(message, optional, tag = "1")]
    vote: Option<WireVote>,
    #[prost(message, optional, tag = "2")]
    previous: Option<WireLogId>,
    #[prost(message, optional, tag = "3")]
    committed: Option<WireLogId>,
    #[prost(message, repeated, tag = "4")]
    entries: Vec<WireEntry>,
    #[prost(message, optional, tag = "5")]
    lineage: Option<Lineage>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct WireEntry {
    #[prost(message, optional, tag = "1")]
    id: Option<WireLogId>,
    #[prost(message, optional, tag = "2")]
    payload: Option<WirePayload>,
}

#[derive(Clone, PartialEq, Message)]
struct WireAppendOutcome {
    #[prost(oneof = "WireAppended", tags = "1, 2, 3, 4")]
    outcome: Option<WireAppended>,
}

#[derive(Clone, PartialEq, Oneof)]
enum WireAppended {
    #[prost(message, tag = "1")]
    Success(WireNothing),
    #[prost(message, tag = "2")]
    PartialSuccess(WireMaybeLogId),
    #[prost(message, tag = "3")]
    Conflict(WireNothing),
    #[prost(message, tag = "4")]
    HigherVote(WireVote),
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct WireNothing {}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct WireMaybeLogId {
    #[prost(message, optional, tag = "1")]
    id: Option<WireLogId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct WireVoteRequest {
    #[prost(message, optional, tag = "1")]
    vote: Option<WireVote>,
    #[prost(message, optional, tag = "2")]
    last: Option<WireLogId>,
    #[prost(bool, tag = "3")]
    leadership_transfer: bool,
    #[prost(bool, tag = "4")]
    pre_vote: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct WireVoteResponse {
    #[prost(message, optional, tag = "1")]
    vote: Option<WireVote>,
    #[prost(bool, tag = "2")]
    granted: bool,
    #[prost(message, optional, tag = "3")]
    last: Option<WireLogId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct WireTransfer {
    #[prost(message, optional, tag = "1")]
    from: Option<WireVote>,
    #[prost(uint64, tag = "2")]
    to: u64,
    #[prost(message, optional, tag = "3")]
    last: Option<WireLogId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct WireTransferOutcome {
    #[prost(oneof = "WireTransferred", tags = "1, 2, 3")]
    outcome: Option<WireTransferred>,
}

#[derive(Clone, Copy, PartialEq, Eq, Oneof)]
enum WireTransferred {
    #[prost(message, tag = "1")]
    Accepted(WireNothing),
    #[prost(message, tag = "2")]
    VoteChanged(WireVotes),
    #[prost(message, tag = "3")]
    LogNotFlushed(WireLogIds),
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct WireVotes {
    #[prost(message, optional, tag = "1")]
    expected: Option<WireVote>,
    #[prost(message, optional, tag = "2")]
    actual: Option<WireVote>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct WireLogIds {
    #[prost(message, optional, tag = "1")]
    expected: Option<WireLogId>,
    #[prost(message, optional, tag = "2")]
    actual: Option<WireLogId>,
}

/// A snapshot chunk. A transfer sends the manifest, then every part in manifest order, then the end marker.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct WireChunk {
    #[prost(message, optional, tag = "1")]
    pub(super) vote: Option<WireVote>,
    /// The transfer's id, from a counter on the sender.
    #[prost(uint64, tag = "2")]
    pub(super) transfer: u64,
    #[prost(uint64, tag = "3")]
    pub(super) sender: u64,
    /// The chunk's number within the transfer, from zero.
    #[prost(uint64, tag = "4")]
    pub(super) sequence: u64,
    #[prost(bytes = "bytes", tag = "5")]
    pub(super) bytes: Bytes,
    /// Whether this chunk completes its manifest or part.
    #[prost(bool, tag = "6")]
    pub(super) completes: bool,
    /// Whether the snapshot is complete and should be installed.
    #[prost(bool, tag = "7")]
    pub(super) ends: bool,
    /// A batch, instead of `bytes`. Each item completes the manifest or a part.
    #[prost(bytes = "bytes", repeated, tag = "8")]
    pub(super) batch: Vec<Bytes>,
    /// Sent with the first chunk.
    #[prost(message, optional, tag = "9")]
    pub(super) lineage: Option<Lineage>,
}

/// The response to a chunk. Only the last one carries a vote: the receiver's, after installation.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct WireChunkOutcome {
    #[prost(message, optional, tag = "1")]
    pub(super) vote: Option<WireVote>,
    /// Whether the receiver reads [`WireChunk::batch`]. An older version would ignore it.
    #[prost(bool, tag = "2")]
    pub(super) accepts_batches: bool,
}

/// A vote or pre-vote request.
pub(super) struct VoteCall {
    pub(super) request: VoteRequest<TypeConfig>,
    pub(super) is_pre_vote: bool,
    /// The leader has handed over to the candidate. The request does not say which leader.
    pub(super) is_transfer: bool,
}

pub(super) fn encode_append(request: &AppendEntriesRequest<TypeConfig>, lineage: Lineage) -> Bytes {
    let entry = |entry: &Entry| WireEntry {
        id: Some(WireLogId::from(&entry.log_id)),
        payload: Some(WirePayload::from(&entry.payload)),
    };
    let wire = WireAppend {
        vote: Some(WireVote::from(&request.vote)),
        previous: to_wire(&request.prev_log_id),
        committed: to_wire(&request.leader_commit),
        entries: request.entries.iter().map(entry).collect(),
        lineage: Some(lineage),
    };
    wire.encode_to_vec().into()
}

pub(super) fn decode_append(
    payload: Bytes,
) -> Result<(AppendEntriesRequest<TypeConfig>, Lineage), DecodeError> {
    let wire: WireAppend = wire::decode(payload, "an append request")?;
    let request = AppendEntriesRequest {
        vote: required_vote(wire.vote)?,
        prev_log_id: wire.previous.map(LogId::from),
        entries: wire.entries.into_iter().map(required_entry).collect::<Result<_, _>>()?,
        leader_commit: wire.committed.map(LogId::from),
    };
    Ok((request, wire.lineage.unwrap_or_default()))
}

/// Returns the position up to which a follower matches the leader once it has accepted the whole request.
pub(super) fn last_of(request: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
    let last = request.entries.last().map(|entry| entry.log_id);
    last.or(request.prev_log_id)
}

/// Encodes the response to a request that ends at `last`.
pub(super) fn encode_append_outcome(response: &AppendResult<TypeConfig>, last: Option<LogId>) -> Bytes {
    let outcome = match response {
        Ok(matched) if *matched == last => WireAppended::Success(WireNothing {}),
        Ok(matched) => WireAppended::PartialSuccess(WireMaybeLogId { id: to_wire(matched) }),
        Err(AppendError::Conflict { log_id: _, hint: _ }) => WireAppended::Conflict(WireNothing {}),
        Err(AppendError::HigherVote(vote)) => WireAppended::HigherVote(WireVote::from(vote)),
    };
    WireAppendOutcome { outcome: Some(outcome) }.encode_to_vec().into()
}

pub(super) fn decode_append_outcome(
    payload: Bytes,
    request: &AppendEntriesRequest<TypeConfig>,
) -> Result<AppendResult<TypeConfig>, DecodeError> {
    let wire: WireAppendOutcome = wire::decode(payload, "an append response")?;
    Ok(match wire.outcome.ok_or(MISSING)? {
        WireAppended::Success(WireNothing {}) => Ok(last_of(request)),
        WireAppended::PartialSuccess(wire) => Ok(wire.id.map(LogId::from)),
        WireAppended::Conflict(WireNothing {}) => {
            Err(AppendError::Conflict { log_id: request.prev_log_id.ok_or(MISSING)?, hint: None })
        }
        WireAppended::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
    })
}

pub(super) fn encode_vote(request: &VoteRequest<TypeConfig>, pre_vote: bool) -> Bytes {
    let wire = WireVoteRequest {
        vote: Some(WireVote::from(&request.vote)),
        last: to_wire(&request.last_log_id),
        leadership_transfer: request.leadership_transfer_from.is_some(),
        pre_vote,
    };
    wire.encode_to_vec().into()
}

pub(super) fn decode_vote(payload: Bytes) -> Result<VoteCall, DecodeError> {
    let wire: WireVoteRequest = wire::decode(payload, "a vote request")?;
    Ok(VoteCall {
        request: VoteRequest::new(required_vote(wire.vote)?, wire.last.map(LogId::from)),
        is_transfer: wire.leadership_transfer,
        is_pre_vote: wire.pre_vote,
    })
}

pub(super) fn encode_vote_outcome(response: &VoteResponse<TypeConfig>) -> Bytes {
    let wire = WireVoteResponse {
        vote: Some(WireVote::from(&response.vote)),
        granted: response.vote_granted,
        last: to_wire(&response.last_log_id),
    };
    wire.encode_to_vec().into()
}

pub(super) fn decode_vote_outcome(payload: Bytes) -> Result<VoteResponse<TypeConfig>, DecodeError> {
    let wire: WireVoteResponse = wire::decode(payload, "a vote response")?;
    Ok(VoteResponse::new(required_vote(wire.vote)?, wire.last.map(LogId::from), wire.granted))
}

pub(super) fn encode_transfer(request: &TransferLeaderRequest<TypeConfig>) -> Bytes {
    let wire = WireTransfer {
        from: Some(WireVote::from(request.from_leader())),
        to: request.to_node_id().0,
        last: request.last_log_id().map(WireLogId::from),
    };
    wire.encode_to_vec().into()
}

pub(super) fn decode_transfer(payload: Bytes) -> Result<TransferLeaderRequest<TypeConfig>, DecodeError> {
    let wire: WireTransfer = wire::decode(payload, "a transfer request")?;
    let from = required_vote(wire.from)?;
    let last = wire.last.map(LogId::from);
    Ok(TransferLeaderRequest::new(from, wire.to.into(), last))
}

pub(super) fn encode_transfer_outcome(response: &TransferLeaderResponse<TypeConfig>) -> Bytes {
    let outcome = match response {
        Ok(()) => WireTransferred::Accepted(WireNothing {}),
        Err(TransferLeaderError::VoteChanged { expected, actual }) => {
            WireTransferred::VoteChanged(WireVotes {
                expected: Some(WireVote::from(expected)),
                actual: Some(WireVote::from(actual)),
            })
        }
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
            let ids = WireLogIds { expected: to_wire(expected), actual: to_wire(actual) };
            WireTransferred::LogNotFlushed(ids)
        }
    };
    WireTransferOutcome { outcome: Some(outcome) }.encode_to_vec().into()
}

pub(super) fn decode_transfer_outcome(
    payload: Bytes,
) -> Result<TransferLeaderResponse<TypeConfig>, DecodeError> {
    let wire: WireTransferOutcome = wire::decode(payload, "a transfer response")?;
    Ok(match wire.outcome.ok_or(MISSING)? {
        WireTransferred::Accepted(WireNothing {}) => Ok(()),
        WireTransferred::VoteChanged(votes) => Err(TransferLeaderError::VoteChanged {
            expected: required_vote(votes.expected)?,
            actual: required_vote(votes.actual)?,
        }),
        WireTransferred::LogNotFlushed(ids) => Err(TransferLeaderError::LogNotFlushed {
            expected: ids.expected.map(LogId::from),
            actual: ids.actual.map(LogId::from),
        }),
    })
}

const MISSING: DecodeError = DecodeError::MissingField("a message between replicas");

pub(super) fn required_vote(vote: Option<WireVote>) -> Result<Vote, DecodeError> {
    vote.map(Vote::from).ok_or(MISSING)
}

fn required_entry(wire: WireEntry) -> Result<Entry, DecodeError> {
    Ok(Entry { log_id: wire.id.ok_or(MISSING)?.into(), payload: wire.payload.ok_or(MISSING)?.try_into()? })
}

fn to_wire(id: &Option<LogId>) -> Option<WireLogId> {
    id.as_ref().map(WireLogId::from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ReplicaId;
    use crate::types::{Command, EntryPayload, log_id};

    fn vote() -> Vote {
        Vote::new_committed(5, ReplicaId(2))
    }

    #[test]
    fn append_messages_round_trip() {
        let payload = EntryPayload::Normal(Command::new(Bytes::from_static(b"x")));
        let entries = vec![Entry { log_id: log_id(5, 8), payload }];
        let request = AppendEntriesRequest {
            vote: vote(),
            prev_log_id: Some(log_id(4, 7)),
            entries: entries.clone(),
            leader_commit: None,
        };
        let (decoded, _) = decode_append(encode_append(&request, Lineage::default())).expect("decodes");
        assert_eq!(
            (decoded.vote, decoded.prev_log_id, decoded.leader_commit),
            (vote(), Some(log_id(4, 7)), None)
        );
        assert_eq!(decoded.entries, entries);
        for outcome in [
            Ok(Some(log_id(5, 8))),
            Ok(None),
            Ok(Some(log_id(1, 0))),
            Err(AppendError::Conflict { log_id: log_id(4, 7), hint: None }),
            Err(AppendError::HigherVote(vote())),
        ] {
            let encoded = encode_append_outcome(&outcome, last_of(&request));
            assert_eq!(decode_append_outcome(encoded, &request), Ok(outcome));
        }
    }

    #[test]
    fn entry_carries_the_bytes_of_its_log_record() {
        for payload in [EntryPayload::Blank, EntryPayload::Normal(Command::new(Bytes::from_static(b"x")))] {
            let mut as_bytes = Vec::new();
            prost::encoding::bytes::encode(2, &wire::encode_payload(&payload), &mut as_bytes);
            let entry = WireEntry { id: None, payload: Some(WirePayload::from(&payload)) };
            assert_eq!(entry.encode_to_vec(), as_bytes);
        }
    }

    #[test]
    fn vote_messages_round_trip() {
        for is_pre_vote in [false, true] {
            let mut request = VoteRequest::new(Vote::new(6, ReplicaId(3)), Some(log_id(5, 9)));
            request.leadership_transfer_from = (!is_pre_vote).then(vote);
            let call = decode_vote(encode_vote(&request, is_pre_vote)).expect("decodes");
            assert_eq!((call.is_pre_vote, call.is_transfer), (is_pre_vote, !is_pre_vote));
            assert_eq!(call.request, VoteRequest::new(request.vote, request.last_log_id));
            let response = VoteResponse::new(vote(), None, is_pre_vote);
            assert_eq!(decode_vote_outcome(encode_vote_outcome(&response)), Ok(response));
        }
    }

    #[test]
    fn transfer_messages_round_trip() {
        let request = TransferLeaderRequest::new(vote(), ReplicaId(9), Some(log_id(2, 1)));
        assert_eq!(decode_transfer(encode_transfer(&request)), Ok(request));
        for outcome in [
            Ok(()),
            Err(TransferLeaderError::VoteChanged { expected: vote(), actual: Vote::new(9, ReplicaId(1)) }),
            Err(TransferLeaderError::LogNotFlushed { expected: Some(log_id(2, 1)), actual: None }),
        ] {
            assert_eq!(decode_transfer_outcome(encode_transfer_outcome(&outcome)), Ok(outcome));
        }
    }

    #[test]
    fn malformed_message_is_an_error() {
        let request = AppendEntriesRequest {
            vote: vote(),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        for bytes in [&b""[..], b"\xff\xff", b"\x0a\x7f"] {
            let bytes = Bytes::from_static(bytes);
            assert!(decode_append(bytes.clone()).is_err());
            assert!(decode_append_outcome(bytes.clone(), &request).is_err());
            assert!(decode_vote(bytes.clone()).is_err());
            assert!(decode_vote_outcome(bytes.clone()).is_err());
            assert!(decode_transfer(bytes.clone()).is_err());
            assert!(decode_transfer_outcome(bytes).is_err());
        }
    }
}
