//! Handles calls from other replicas.

use std::sync::Arc;

use bytes::Bytes;
use openraft::errors::RaftError;
use openraft::raft::AppendEntriesResponse;
use prost::Message;
use tokio::sync::OwnedMutexGuard;

use super::messages::{self, VoteCall, WireChunk, WireChunkOutcome};
use super::receive::{Received, SnapshotReceiver};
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
            PeerCallKind::Ping => Err(Error::Malformed {
                detail: "a ping must address a node, not a replica".to_owned(),
            }),
        }
    }

    async fn serve_append(&self, payload: Bytes) -> Result<Bytes> {
        let (mut request, lineage) = messages::decode_append(payload)?;
        // A deposed leader's replication task can pair its old vote and entries with a commit index that its node learned
        // from a later leader (databendlabs/openraft 2245, fixed in 0.10.2). That would commit entries which the later leader
        // has overwritten. A leader commits only by entries of its own term (Raft §5.4.2), so any other commit can wait.
        let term = request.vote.leader_id.term;
        request
            .leader_commit
            .take_if(|commit| commit.leader_id.term != term);
        let ids = request
            .prev_log_id
            .iter()
            .chain(request.entries.iter().map(|entry| &entry.log_id));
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
        let response = self
            .raft
            .append_entries(request)
            .await
            .map_err(|error| self.stopped(error))?;
        // Only after handling the message: the ticker must not see the lease that it renews as expired.
        if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
            self.on_leader_message();
        }
        Ok(messages::encode_append_outcome(&response))
    }

    async fn serve_vote(&self, payload: Bytes) -> Result<Bytes> {
        let VoteCall { request, is_pre_vote } = messages::decode_vote(payload)?;
        if self.withholds_votes() && !request.leadership_transfer {
            return Err(Error::VoteWithheld);
        }
        if !request.leadership_transfer && self.on_vote_request() {
            return Err(Error::LeaderAlive);
        }
        let response = if is_pre_vote {
            self.raft.pre_vote(request).await
        } else {
            self.raft.vote(request).await
        };
        Ok(messages::encode_vote_outcome(
            &response.map_err(|error| self.stopped(error))?,
        ))
    }

    async fn serve_transfer(&self, payload: Bytes) -> Result<Bytes> {
        let request = messages::decode_transfer(payload)?;
        let response = self
            .raft
            .handle_transfer_leader(request)
            .await
            .map_err(|error| self.fatal(error))?;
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
        let take = move || (receiving.take(chunk, &store), receiving);
        let (received, receiving) = self.machine.writers.run(take).await?;
        let vote = match received? {
            Received::Partial => None,
            Received::Complete(vote, snapshot) => Some(self.install(vote, snapshot, receiving).await?),
        };
        Ok(WireChunkOutcome {
            vote: vote.as_ref().map(WireVote::from),
            accepts_batches: true,
        }
        .encode_to_vec()
        .into())
    }

    /// Has openraft install a snapshot. No other snapshot is received until it has finished, even if the sender stops
    /// waiting.
    ///
    /// openraft treats a snapshot as installed as soon as it receives it, so a resend of the same snapshot is reported
    /// as successful. For a newer one it purges the log up to that snapshot before installing it, and panics if it
    /// meanwhile applies entries that it has purged (databendlabs/openraft 2116, fixed in 0.10.2).
    pub(crate) async fn install(
        &self,
        vote: Vote,
        snapshot: SnapshotHandle,
        receiving: OwnedMutexGuard<SnapshotReceiver>,
    ) -> Result<Vote> {
        let snapshot = with_meta(snapshot.holding(receiving));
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
            RaftError::APIError(error) => Error::Failed {
                detail: error.to_string(),
            },
        }
    }
}
