//! A running replica of one Raft group.

mod committed;
mod divergence;
mod errors;
mod heartbeat_pause;
mod idle;
mod leader_view;
mod lease_read;
mod log_trim;
mod membership;
mod observation;
mod raft_handle;
mod read_rows;
mod recovery;
mod stable_rows;
mod start;
mod status;
mod supervise;
mod while_leader;

use std::sync::Arc;

use bytes::Bytes;
use disk::{Disk, Reserves};
use kv::ShardId;
use mailstore::GroupId;
use openraft::LinearizerOption;
use openraft::alias::WatchReceiverOf;
use openraft::metrics::RaftMetrics;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use crate::fence::Fence;
use crate::history::History;
use crate::machine::{Machine, Subject};
use crate::network::SnapshotReceiver;
use crate::options::{GroupOptions, ReadPolicy};
use crate::peers::Activity;
use crate::quiescence::Quiescence;
use crate::state_machine::StateMachine;
use crate::tables::SubjectRows;
use crate::task_guard::TaskGuards;
use crate::types::{Command, Outcome, TypeConfig};
use crate::wire;
use crate::{CallCost, Error, LogPosition, ReplicaId, ReplicaSnapshot, Result, Uptime};

pub use committed::MailEntries;
pub(crate) use divergence::LeaderClaim;
pub(crate) use heartbeat_pause::HeartbeatPause;
pub use leader_view::LeaderView;
pub(crate) use observation::Observation;
use raft_handle::RaftHandle;
pub use read_rows::{Follower, SubjectChunk};
pub use recovery::GapPolicy;
pub use stable_rows::StableRows;
pub(crate) use start::{SharedContext, snapshot_directory};
pub use status::{GroupStatus, GroupWatch, Role};

/// A replica of a group. Cheap to share.
pub struct Group<M: Machine> {
    id: GroupId,
    replica: ReplicaId,
    options: GroupOptions,
    disk: Arc<dyn Disk>,
    /// For reading committed entries; openraft has its own handle.
    log: wal::GroupLog,
    reserves: Reserves,
    pub(crate) raft: RaftHandle,
    pub(crate) machine: StateMachine,
    /// The machine that `machine` drives, with its concrete type.
    typed_machine: Arc<M>,
    pub(crate) receiving: Arc<tokio::sync::Mutex<SnapshotReceiver>>,
    withheld_until: Option<Instant>,
    /// openraft's metrics for this replica. Kept because they are read often.
    metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
    quiescence: Mutex<Quiescence>,
    activity: Arc<Activity>,
    /// The cached observation, and the version of openraft's metrics from which it was derived.
    last_observed: Mutex<Option<(u64, Arc<Observation>)>>,
    campaign_changed: Notify,
    preferred: Mutex<Option<ReplicaId>>,
    substitutes: Mutex<Vec<ReplicaId>>,
    yielded: lease_read::Yielded,
    uptime: Uptime,
    silence: Arc<Mutex<HeartbeatPause>>,
    stop: CancellationToken,
    task_guards: TaskGuards,
    pub(crate) fence: Fence,
    history: Arc<History>,
}

/// An entry that was committed and applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed<R> {
    /// The entry's position in the log.
    pub at: LogPosition,
    /// The state machine's reply.
    pub reply: R,
}

impl<M: Machine> Group<M> {
    /// Returns the group id.
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// Returns the id of the local replica.
    pub fn replica(&self) -> ReplicaId {
        self.replica
    }

    /// Returns the state machine.
    pub fn machine(&self) -> &M {
        &self.typed_machine
    }

    pub(crate) fn share_machine(&self) -> Arc<M> {
        Arc::clone(&self.typed_machine)
    }

    /// Returns the shard that holds the group's tables.
    pub fn shard(&self) -> ShardId {
        self.machine.applier.tables().shard()
    }

    /// Proposes an entry and waits until it is committed and applied locally.
    ///
    /// Dropping the future does not withdraw the entry.
    ///
    /// # Errors
    /// Nothing was proposed after [`Error::NotLeader`], [`Error::NoQuorum`], [`Error::EntryTooLarge`] or a full disk
    /// ([`Error::Log`]). After [`Error::OutcomeUnknown`] the entry may still be committed at any time.
    pub async fn propose(&self, entry: Bytes) -> Result<Committed<M::Reply>> {
        self.propose_in(None, entry).await
    }

    /// Commits and applies an empty entry, and with it everything proposed before, even by a caller that has stopped
    /// waiting. Returns its term. What is read next stays current for [`propose_in`](Self::propose_in) that term, until
    /// something else is proposed on this replica.
    ///
    /// # Errors
    /// As [`propose`](Self::propose).
    pub async fn write_barrier(&self) -> Result<u64> {
        self.wake().await?;
        if self.is_isolated() {
            return Err(Error::NoQuorum);
        }
        // Whether the empty entry is committed does not matter to the caller.
        let written = self.while_leader(self.raft.write_blank()).await;
        let written = written.map_err(|_| Error::NoQuorum)?;
        let written = written.map_err(|error| self.write_error(error))?;
        Ok(written.log_id.leader_id.term)
    }

    /// Like [`propose`](Self::propose), but only as the leader of `term`, if one is given.
    ///
    /// # Errors
    /// As [`propose`](Self::propose).
    pub async fn propose_in(&self, term: Option<u64>, entry: Bytes) -> Result<Committed<M::Reply>> {
        let span = tracing::info_span!(
            "consensus.propose",
            group = self.id.0,
            bytes = entry.len(),
            "error.type" = tracing::field::Empty
        );
        let committed = self.commit(term, entry).instrument(span.clone()).await;
        if committed.as_ref().is_err_and(|error| !matches!(error, Error::NotLeader { .. })) {
            span.record("error.type", "unavailable");
        }
        committed
    }

    async fn commit(&self, term: Option<u64>, entry: Bytes) -> Result<Committed<M::Reply>> {
        let bytes_max = self.options.entry_bytes_max;
        if entry.len() > bytes_max {
            return Err(Error::EntryTooLarge { bytes: entry.len(), bytes_max });
        }
        self.check_space()?;
        self.wake().await?;
        if self.is_isolated() {
            return Err(Error::NoQuorum);
        }
        let written = self
            .while_leader(self.raft.client_write(Command::proposed(entry), term))
            .instrument(tracing::debug_span!("consensus.quorum"))
            .await?
            .map_err(|error| self.write_error(error))?;
        let reply = match written.data {
            Outcome::Reply(reply) => reply.downcast::<M::Reply>(),
            Outcome::Internal | Outcome::Skipped => return Err(Error::OutcomeUnknown),
        };
        let reply = reply.expect("invariant: this group's machine produced the reply");
        Ok(Committed { at: wire::position(&written.log_id), reply: *reply })
    }

    /// Confirms that this replica is the leader and has applied everything committed before the call. Subsequent table
    /// reads are linearizable.
    ///
    /// # Errors
    /// [`Error::NotLeader`] and [`Error::NoQuorum`].
    pub async fn read_barrier(&self) -> Result<()> {
        // A leader that was quiesced confirms with a quorum, regardless of its lease.
        self.wake().await?;
        if self.has_read_lease() {
            return Ok(());
        }
        let option = match self.options.read_policy {
            ReadPolicy::Lease if !self.has_yielded_leadership() => LinearizerOption::new(None, true),
            ReadPolicy::Lease | ReadPolicy::ReadIndex => {
                LinearizerOption::from(openraft::ReadPolicy::ReadIndex)
            }
        };
        self.ensure_linearizable(option).instrument(tracing::debug_span!("consensus.quorum")).await
    }

    /// Runs a query on one subject's rows, as of a boundary between two batches of entries. Call
    /// [`Group::read_barrier`] first for a linearizable read.
    pub async fn read<T, F>(&self, subject: Subject, query: F) -> Result<T>
    where
        T: Send + 'static,
        F: FnOnce(&SubjectRows<'_>) -> T + Send + 'static,
    {
        self.read_with_header(subject, CallCost::Long, move |_, rows| query(rows)).await
    }

    /// Returns up to `count_max` subjects from `first` to `last` inclusive, ordered by name length and then bytewise.
    pub async fn subjects_between(
        &self,
        first: Subject,
        last: Subject,
        count_max: usize,
    ) -> Result<Vec<Subject>> {
        let tables = self.machine.applier.share_tables();
        Ok(self.machine.blocking.run(move || tables.subjects_between(&first, &last, count_max)).await??)
    }

    /// Returns the subjects changed by applied entries after the index `after_index`.
    pub async fn subjects_changed(&self, after_index: Option<u64>) -> Result<Vec<Subject>> {
        let tables = self.machine.applier.share_tables();
        Ok(self.machine.blocking.run(move || tables.subjects_changed(after_index)).await??)
    }

    /// Transfers leadership to `to`. Returns once the transfer is requested, not when it completes. This replica
    /// accepts no entries from then on, so a lagging target is never asked.
    ///
    /// # Errors
    /// [`Error::NotLeader`], and [`Error::Timeout`] if `to` does not replicate entries in time.
    pub async fn transfer_leader(&self, to: ReplicaId) -> Result<()> {
        // No space check: a leader with a full disk must be able to transfer to a replica that has space.
        self.wake().await?;
        // openraft transfers only to a replica whose log has advanced since it started, and blocks proposals while it
        // waits for that. A partitioned leader would wait forever.
        let is_caught_up = async {
            let moved = self.raft.write_blank().await;
            let moved = moved.map_err(|error| self.write_error(error))?.log_id;
            self.watch().replicated(to, moved).await
        };
        let is_caught_up = tokio::time::timeout(self.options.election_timeout_min, is_caught_up).await;
        is_caught_up.map_err(|_| Error::Timeout)??;
        self.yield_leadership();
        self.raft.transfer_leader(to).await.map_err(|error| self.fatal(error))
    }

    /// Sets the preferred leader; `None` for no preference. Any other leader transfers leadership to it once it is a
    /// healthy, caught-up voter, unless its node declines leadership.
    pub fn prefer_leader(&self, replica: Option<ReplicaId>) {
        let before = std::mem::replace(&mut *self.preferred.lock(), replica);
        if before != replica {
            self.activity.record();
        }
    }

    /// Sets the voters that may lead while the preferred leader's node is dead, in the same order on every node. Whichever voter wins
    /// the election transfers leadership to one of them, which varies by group.
    pub fn set_substitutes(&self, replicas: &[ReplicaId]) {
        let before = std::mem::replace(&mut *self.substitutes.lock(), replicas.to_vec());
        if before != replicas {
            self.activity.record();
        }
    }

    /// Starts an election now; for use when the leader is known to be dead. Voters refuse while the leader's lease is
    /// valid, and this replica does nothing while it withholds votes.
    ///
    /// # Errors
    /// [`Error::VoteWithheld`] and [`Error::Stopped`].
    pub async fn campaign(&self) -> Result<()> {
        if self.withholds_votes() {
            return Err(Error::VoteWithheld);
        }
        self.raft.elect(true).await.map_err(|error| self.fatal(error))
    }

    /// Returns the replica's snapshot, for verifying it.
    pub fn snapshot(&self) -> ReplicaSnapshot {
        ReplicaSnapshot(Arc::clone(&self.machine.snapshots))
    }

    /// Requests a snapshot without waiting for it.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn trigger_snapshot(&self) -> Result<()> {
        self.raft.trigger_snapshot().await.map_err(|error| self.fatal(error))
    }

    /// Stops the replica and waits until none of its tasks can write to tables, log or snapshots. Idempotent.
    ///
    /// # Errors
    /// [`Error::Failed`] if it did not shut down cleanly.
    pub async fn shutdown(&self) -> Result<()> {
        self.request_stop();
        let stopped = self.raft.shutdown().await;
        self.task_guards.released().await;
        self.machine.snapshots.close();
        stopped.map_err(|error| Error::Failed { detail: error.to_string() })
    }

    /// Cancels the supervisor, so that the replica stops when its last handle is dropped even if no caller awaits
    /// shutdown.
    pub(crate) fn request_stop(&self) {
        self.stop.cancel();
    }

    /// Returns whether votes are withheld because of a restart.
    pub(crate) fn withholds_votes(&self) -> bool {
        self.withheld_until.is_some_and(|until| Instant::now() < until)
    }

    /// Rejects log growth when the disk is nearly full. A failed append is fatal to openraft, so this reserve is larger
    /// than the log's own.
    pub(crate) fn check_space(&self) -> Result<()> {
        let (_, space) = self.reserves.tightest(&*self.disk).map_err(wal::Error::from)?;
        let reserve = if M::IS_ESSENTIAL { space.reserve_bytes / 4 * 3 } else { space.reserve_bytes };
        if space.free_bytes < reserve { Err(Error::Log(wal::Error::NoSpace)) } else { Ok(()) }
    }
}

impl<M: Machine> Drop for Group<M> {
    fn drop(&mut self) {
        // openraft's tasks end with its handle, except for in-flight calls to other replicas.
        self.task_guards.end();
    }
}
