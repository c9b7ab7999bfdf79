//! Handles calls from other replicas.

use std::sync::Arc;

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::RaftError;
use openraft::raft::AppendError;
use prost::Message;

use super::messages::{self, VoteCall, WireChunk, WireChunkOutcome};
use super::receive::Received;
use super::{PeerCall, PeerCallKind};
use crate::group::{Group, LeaderClaim};
use crate::history::Lineage;
use crate::machine::Machine;
use crate::snapshot::SnapshotHandle;
use crate::state_machine::with_meta;
use crate::types::{LogId, TypeConfig, Vote};
use crate::wire::{self, WireVote};
use crate::{Error, Result};

impl<M: Machine> Group<M> {
    /// Handles a call from another replica.
    pub(crate) async fn serve(&self, call: PeerCall) -> Result<Bytes> {
        if call.target != self.replica() {
            return Err(Error::WrongReplica { target: call.target });
        }
        self.fence.check()?;
        match call.kind {
            PeerCallKind::AppendEntries => self.serve_append(call.payload).await,
            PeerCallKind::Vote => self.serve_vote(call.payload).await,
            PeerCallKind::TransferLeader => self.serve_transfer(call.payload).await,
            PeerCallKind::Snapshot => self.serve_chunk(call.payload).await,
            PeerCallKind::Ping => {
                Err(Error::Malformed { detail: "a ping must address a node, not a replica".to_owned() })
            }
        }
    }

    async fn serve_append(&self, payload: Bytes) -> Result<Bytes> {
        let (mut request, lineage) = messages::decode_append(payload)?;
        // In released builds, which lead during an upgrade or rollback, a deposed leader can pair its old vote and entries
        // with a commit index that its node learned from a later leader (databendlabs/openraft 2245). That would commit
        // entries which the later leader has overwritten. A leader commits only by entries of its own term (Raft §5.4.2),
        // so any other commit can wait. `has_quorum` relies on that too.
        let term = request.vote.leader_id.term;
        request.leader_commit.take_if(|commit| commit.leader_id.term != term);
        let ids = request.prev_log_id.iter().chain(request.entries.iter().map(|entry| &entry.log_id));
        self.check_leader_claim(&LeaderClaim {
            vote: request.vote,
            lineage: &lineage,
            positions: &ids.map(wire::position).collect::<Vec<_>>(),
            has_quorum: request.leader_commit.is_some(),
        })?;
        if !request.entries.is_empty() {
            // A rejected append is fatal to openraft, so check for a full disk first.
            self.check_space()?;
        }
        let last = messages::last_of(&request);
        let response = self.raft.append_entries(request).await.map_err(|error| self.stopped(error))?;
        // Only after handling the message: the ticker must not see the lease that it renews as expired.
        if !matches!(response, Err(AppendError::HigherVote(_))) {
            self.on_leader_message();
        }
        Ok(messages::encode_append_outcome(&response, last))
    }

    async fn serve_vote(&self, payload: Bytes) -> Result<Bytes> {
        let VoteCall { mut request, is_pre_vote, is_transfer } = messages::decode_vote(payload)?;
        if self.withholds_votes() && !is_transfer {
            return Err(Error::VoteWithheld);
        }
        if !is_transfer && self.on_vote_request() {
            return Err(Error::LeaderAlive);
        }
        if is_transfer {
            // The leader of the previous term has authorised it, and a term has only one.
            let followed = self.raft.metrics().borrow_watched().vote;
            let is_previous = followed.leader_id.term + 1 == request.vote.leader_id.term;
            request.leadership_transfer_from = (followed.committed && is_previous).then_some(followed);
        }
        let response =
            if is_pre_vote { self.raft.pre_vote(request).await } else { self.raft.vote(request).await };
        Ok(messages::encode_vote_outcome(&response.map_err(|error| self.stopped(error))?))
    }

    async fn serve_transfer(&self, payload: Bytes) -> Result<Bytes> {
        let request = messages::decode_transfer(payload)?;
        let response = self.raft.handle_transfer_leader(request).await.map_err(|error| self.fatal(error))?;
        self.on_leader_message();
        Ok(messages::encode_transfer_outcome(&response))
    }

    async fn serve_chunk(&self, payload: Bytes) -> Result<Bytes> {
        let chunk: WireChunk = wire::decode(payload, "a snapshot chunk")?;
        if let Some(lineage) = &chunk.lineage {
            let vote = messages::required_vote(chunk.vote)?;
            self.check_snapshot_claim(vote, lineage, None)?;
        }
        self.check_space()?;
        let mut receiving = Arc::clone(&self.receiving).lock_owned().await;
        let store = Arc::clone(&self.machine.snapshots);
        let take = move || receiving.take(chunk, &store);
        let vote = match self.machine.writers.run(take).await?? {
            Received::Partial => None,
            Received::Complete(vote, snapshot) => Some(self.install(vote, snapshot).await?),
        };
        Ok(WireChunkOutcome { vote: vote.as_ref().map(WireVote::from), accepts_batches: true }
            .encode_to_vec()
            .into())
    }

    /// Has openraft install a snapshot, and returns this replica's vote afterwards.
    pub(crate) async fn install(&self, vote: Vote, snapshot: SnapshotHandle) -> Result<Vote> {
        let snapshot = with_meta(snapshot);
        self.check_snapshot_claim(vote, &Lineage::default(), snapshot.meta.last_log_id)?;
        let installed = self.raft.install_full_snapshot(vote, snapshot).await;
        self.on_leader_message();
        Ok(installed.map_err(|error| self.fatal(error))?.vote)
    }

    /// A snapshot has no commit index; the leader's heartbeats show whether it has a quorum.
    fn check_snapshot_claim(&self, vote: Vote, lineage: &Lineage, last: Option<LogId>) -> Result<()> {
        self.check_leader_claim(&LeaderClaim {
            vote,
            lineage,
            positions: last.as_ref().map(wire::position).as_slice(),
            has_quorum: false,
        })
    }

    fn stopped(&self, error: RaftError<TypeConfig>) -> Error {
        match error {
            RaftError::Fatal(fatal) => self.fatal(fatal),
            RaftError::APIError(error) => Error::Failed { detail: error.to_string() },
        }
    }
}
