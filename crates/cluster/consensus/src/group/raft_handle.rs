//! The openraft instance of a replica, behind a compilation boundary.
//!
//! An `async fn` is compiled in each crate that awaits it, and proving that a future is `Send` visits every type that it
//! holds. Without this boundary, both would take in most of openraft, in every crate above this one.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::Deref;

use futures::future::BoxFuture;
use openraft::alias::{CommittedLeaderIdOf, JoinErrorOf, SnapshotOf};
use openraft::errors::{ClientWriteError, Fatal, InitializeError, LinearizableReadError, RaftError};
use openraft::impls::ProgressResponder;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, ClientWriteResponse, Precondition, SnapshotResponse,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{ChangeMembers, LinearizerOption};

use crate::ReplicaId;
use crate::snapshot::SnapshotHandle;
use crate::state_machine::StateMachine;
use crate::types::{Command, Host, LogId, TypeConfig as C, Vote};

type Raft = openraft::Raft<C, StateMachine>;
type Call<'a, T, E> = BoxFuture<'a, Result<T, E>>;
type Write<'a> = Call<'a, ClientWriteResponse<C>, RaftError<C, ClientWriteError<C>>>;

/// Boxes the asynchronous methods of [`openraft::Raft`], and dereferences to it for the others.
pub(crate) struct RaftHandle(Box<dyn Borrow<Raft> + Send + Sync>);

impl Deref for RaftHandle {
    type Target = Raft;

    fn deref(&self) -> &Raft {
        (*self.0).borrow()
    }
}

impl RaftHandle {
    pub(super) fn new(raft: Raft) -> Self {
        Self(Box::new(raft))
    }

    /// Appends nothing unless this replica leads `term`, if one is given.
    pub(super) fn client_write(&self, command: Command, term: Option<u64>) -> Write<'_> {
        let Some(term) = term else {
            return Box::pin(Raft::client_write(self, command));
        };
        Box::pin(async move {
            let (responder, response) = ProgressResponder::complete_only();
            let write = self.write(command).with_leader(CommittedLeaderIdOf::<C>::new(term));
            write.responder(responder).await?;
            response.await.map_err(|_| Fatal::Stopped)?.map_err(RaftError::APIError)
        })
    }

    pub(super) fn write_blank(&self) -> Write<'_> {
        Box::pin(Raft::write_blank(self))
    }

    pub(super) fn ensure_linearizable(
        &self,
        option: LinearizerOption,
    ) -> Call<'_, (), RaftError<C, LinearizableReadError<C>>> {
        Box::pin(async move { Raft::ensure_linearizable(self, option).await.map(drop) })
    }

    pub(super) fn initialize(
        &self,
        voters: BTreeMap<ReplicaId, Host>,
    ) -> Call<'_, (), RaftError<C, InitializeError<C>>> {
        Box::pin(Raft::initialize(self, voters))
    }

    /// Removed voters do not remain as learners. Changes nothing unless the membership is the one at `expected`, if given.
    pub(super) fn change_membership(
        &self,
        change: ChangeMembers<ReplicaId, Host>,
        expected: Option<LogId>,
    ) -> Write<'_> {
        let expected =
            expected.map(|id| Precondition::LastMembershipLogId { last_membership_log_id: Some(id) });
        Box::pin(Raft::change_membership_if(self, change, false, expected))
    }

    pub(super) fn elect(&self, pre_vote: bool) -> Call<'_, (), Fatal<C>> {
        Box::pin(async move { self.trigger().elect(pre_vote).await })
    }

    pub(super) fn transfer_leader(&self, to: ReplicaId) -> Call<'_, (), Fatal<C>> {
        Box::pin(async move { self.trigger().transfer_leader(to).await })
    }

    pub(super) fn trigger_snapshot(&self) -> Call<'_, (), Fatal<C>> {
        Box::pin(async move { self.trigger().snapshot().await })
    }

    pub(super) fn purge_log(&self, upto: u64) -> Call<'_, (), Fatal<C>> {
        Box::pin(async move { self.trigger().purge_log(upto).await })
    }

    pub(super) fn shutdown(&self) -> Call<'_, (), JoinErrorOf<C>> {
        Box::pin(Raft::shutdown(self))
    }

    pub(crate) fn append_entries(
        &self,
        request: AppendEntriesRequest<C>,
    ) -> Call<'_, AppendResult<C>, RaftError<C>> {
        Box::pin(Raft::append_entries(self, request))
    }

    pub(crate) fn pre_vote(&self, request: VoteRequest<C>) -> Call<'_, VoteResponse<C>, RaftError<C>> {
        Box::pin(Raft::pre_vote(self, request))
    }

    pub(crate) fn vote(&self, request: VoteRequest<C>) -> Call<'_, VoteResponse<C>, RaftError<C>> {
        Box::pin(Raft::vote(self, request))
    }

    pub(crate) fn handle_transfer_leader(
        &self,
        request: TransferLeaderRequest<C>,
    ) -> Call<'_, TransferLeaderResponse<C>, Fatal<C>> {
        Box::pin(Raft::handle_transfer_leader(self, request))
    }

    pub(crate) fn install_full_snapshot(
        &self,
        vote: Vote,
        snapshot: SnapshotOf<C, SnapshotHandle>,
    ) -> Call<'_, SnapshotResponse<C>, Fatal<C>> {
        Box::pin(Raft::install_full_snapshot(self, vote, snapshot))
    }
}
