//! Manages all replicas on a node.

mod locks;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use disk::{Disk, Reserves};
use futures::future::join_all;
use kv::{Engine, ShardId, ShardState, TableId};
use mailstore::GroupId;
use parking_lot::RwLock;
use tokio::sync::{Mutex, OwnedMutexGuard, RwLockReadGuard, mpsc};
use tokio_util::sync::DropGuard;
use tokio_util::task::TaskTracker;
use wal::Log;

use crate::force_single_voter::force_single_voter;
use crate::format_version::Formats;
use crate::group::{Group, SharedContext};
use crate::machine::Machine;
use crate::network::{PeerCall, PeerCallKind, PeerTransport, SnapshotThrottle};
use crate::options::GroupOptions;
use crate::peers::Peers;
use crate::{Blocking, Error, GapPolicy, LogGap, NodeId, ReplicaId, Result, Uptime};
use locks::LifecycleLocks;

/// Capacity of the failure queue. A replica that fails while it is full waits to report.
const FAILURES_MAX: usize = 64;

/// The dependencies of a node's groups.
#[derive(Clone)]
pub struct GroupsContext {
    /// The id of this node.
    pub node: NodeId,
    /// Where snapshots are written.
    pub disk: Arc<dyn Disk>,
    /// Proposals and received entries are rejected while any file system has less free; for an essential machine the
    /// threshold is three quarters of this. Must be at least twice the log's reserve, because an append that the log rejects
    /// stops the replica.
    pub reserves: Reserves,
    /// The node's log. Several sets of groups may share it, provided that their replica ids are distinct.
    pub log: Arc<Log>,
    /// The node's table engine.
    pub engine: Arc<dyn Engine>,
    /// The transport to other nodes.
    pub transport: Arc<dyn PeerTransport>,
    /// Where blocking calls run. Those that may wait for a sync get a second pool of this size.
    pub blocking: Blocking,
    /// Options for all groups.
    pub options: GroupOptions,
    /// The formats in which log entries and snapshots are written.
    pub formats: Formats,
    /// The clock that measures leases.
    pub uptime: Uptime,
}

/// A replica that stopped unexpectedly.
#[derive(Debug)]
pub struct Failure {
    /// The replica's group.
    pub group: GroupId,
    /// The replica.
    pub replica: ReplicaId,
    /// The cause.
    pub error: Error,
}

/// The recovery action for a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecoveryAction {
    /// [`Groups::rebuild_shard`].
    RebuildShard(ShardId),
    /// [`Groups::rebuild`].
    RebuildTables(GroupId),
    /// [`Groups::stop`], for ever. The replica's data must be kept.
    Quarantine,
    /// No local recovery is possible: the disk or a replicated entry is at fault, and the process should stop.
    StopProcess,
}

impl Failure {
    /// Returns the recovery action. An action that has failed once will fail again.
    pub fn recovery_action(&self) -> RecoveryAction {
        match (&self.error, self.error.lost_shard()) {
            (_, Some(shard)) => RecoveryAction::RebuildShard(shard),
            (Error::DamagedTables { .. }, None) => RecoveryAction::RebuildTables(self.group),
            (Error::Diverged(_), None) => RecoveryAction::Quarantine,
            _ => RecoveryAction::StopProcess,
        }
    }
}

/// Locks held while starting or stopping a group's replica.
type ReplicaGuards<'a> = (OwnedMutexGuard<()>, RwLockReadGuard<'a, ()>);

/// The replicas of one state machine type that run on a node.
pub struct Groups<M: Machine> {
    parts: SharedContext,
    running: RwLock<BTreeMap<GroupId, Arc<Group<M>>>>,
    peers: Arc<Peers>,
    /// Keeps the ping loop running until shutdown.
    rounds: parking_lot::Mutex<Option<Arc<DropGuard>>>,
    // Held while replicas start or stop, so that a rebuild sees all replicas on its shard.
    locks: LifecycleLocks,
    tasks: TaskTracker,
    failures: (mpsc::Sender<Failure>, Mutex<mpsc::Receiver<Failure>>),
}

impl<M: Machine> Groups<M> {
    /// Creates an empty set of replicas.
    pub fn new(parts: GroupsContext) -> Self {
        let (parts, peers, rounds) = shared_state(parts);
        Self::with_shared(parts, peers, rounds)
    }

    /// Creates two empty sets of replicas with different state machines. They share pings and peer liveness.
    pub fn new_pair<N: Machine>(parts: GroupsContext) -> (Self, Groups<N>) {
        let (parts, peers, rounds) = shared_state(parts);
        let others = Groups::with_shared(parts.clone(), Arc::clone(&peers), Arc::clone(&rounds));
        (Self::with_shared(parts, peers, rounds), others)
    }

    fn with_shared(parts: SharedContext, peers: Arc<Peers>, rounds: Arc<DropGuard>) -> Self {
        let (sender, receiver) = mpsc::channel(FAILURES_MAX);
        Self {
            locks: LifecycleLocks::new(parts.engine.shard_count()),
            parts,
            running: RwLock::default(),
            peers,
            rounds: parking_lot::Mutex::new(Some(rounds)),
            tasks: TaskTracker::new(),
            failures: (sender, Mutex::new(receiver)),
        }
    }

    /// Returns the id of this node.
    pub fn node(&self) -> NodeId {
        self.parts.node
    }

    /// Starts a replica and returns it once it has recovered the entries that its log records as committed. Returns a
    /// running replica as is. Replicas may start concurrently.
    ///
    /// Corrupt tables are rebuilt.
    ///
    /// # Errors
    /// Reports a corrupt log or snapshot without changing anything. A lost shard is also only reported
    /// ([`Error::lost_shard`]): the caller, which knows everything stored on it, rebuilds it and retries.
    pub async fn start(&self, group: GroupId, replica: ReplicaId, machine: Arc<M>) -> Result<Arc<Group<M>>> {
        let _lock = self.locks.lock_group(group).await;
        let _shard_lock = self.locks.pin_shard(replica).await;
        let error = match self.start_locked(group, replica, Arc::clone(&machine)).await {
            Ok(started) => return Ok(started),
            Err(error) => error,
        };
        let failure = Failure { group, replica, error };
        match failure.recovery_action() {
            RecoveryAction::RebuildTables(_) => {
                tracing::warn!(group = group.0, error = %failure.error, "rebuilding corrupt tables at startup");
                self.parts.discard_tables(replica).await?;
                self.start_locked(group, replica, machine).await
            }
            RecoveryAction::RebuildShard(_) | RecoveryAction::Quarantine | RecoveryAction::StopProcess => {
                Err(failure.error)
            }
        }
    }

    /// Makes a stopped replica's log continue its snapshot, as a start does. Returns the entries that were skipped.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub async fn recover(
        &self,
        group: GroupId,
        replica: ReplicaId,
        machine: Arc<M>,
        policy: GapPolicy,
    ) -> Result<Option<LogGap>> {
        match self.parts.recover(group, replica, Arc::clone(&machine) as _, policy).await {
            Err(Error::DamagedTables { .. }) => self.parts.discard_tables(replica).await?,
            recovered => return recovered,
        }
        self.parts.recover(group, replica, machine, policy).await
    }

    /// Makes a stopped replica the only voter of its group by appending a membership entry to its log. The next start
    /// commits the whole log. Returns `false` if the log is empty, that is, the group was never initialized.
    ///
    /// Committed entries that this replica had not received are lost, and uncommitted entries may take effect. The other
    /// replicas must never run again with their old state: together they would still form a quorum.
    ///
    /// The entry begins a term of at least `term_min`, which the lost replicas must not have reached. Otherwise a position
    /// that a backup has recorded from them could come to name another entry.
    ///
    /// Call [`recover`](Self::recover) first: an entry that the tables or the snapshot already cover has no effect.
    pub async fn force_single_voter(&self, replica: ReplicaId, term_min: u64) -> Result<bool> {
        force_single_voter(&self.parts.log, self.parts.node, replica, term_min).await
    }

    /// Returns the last position in the log of a replica, which need not be running; zero if it has none.
    pub fn logged_position(&self, replica: ReplicaId) -> crate::LogPosition {
        let state = self.parts.log.group(wal::GroupId(replica.0)).state().ok();
        let last = state.and_then(|state| state.last.or(state.purged));
        last.map(|last| crate::LogPosition { term: last.term.0, index: last.index.0 }).unwrap_or_default()
    }

    /// Returns whether the log of a replica is complete from its first entry, so that it needs no snapshot.
    pub fn has_complete_log(&self, replica: ReplicaId) -> bool {
        let state = self.parts.log.group(wal::GroupId(replica.0)).state();
        state.is_ok_and(|state| state.purged.is_none())
    }

    /// Returns the number of log entries of a replica, which dominates its startup time.
    pub fn logged_entries(&self, replica: ReplicaId) -> u64 {
        self.parts.log.group(wal::GroupId(replica.0)).entry_count()
    }

    /// Returns the replica of a group.
    ///
    /// # Errors
    /// [`Error::NoSuchGroup`].
    pub fn get(&self, group: GroupId) -> Result<Arc<Group<M>>> {
        let running = self.running.read().get(&group).cloned();
        running.ok_or(Error::NoSuchGroup { group })
    }

    /// Returns all replicas, ordered by group.
    pub fn all(&self) -> Vec<Arc<Group<M>>> {
        self.running.read().values().cloned().collect()
    }

    /// Returns the number of quiesced replicas, whose groups are idle and send no heartbeats.
    pub fn quiesced(&self) -> usize {
        let running = self.running.read();
        running.values().filter(|group| group.is_quiesced()).count()
    }

    /// Returns how many times a local replica has become leader since the node started.
    pub fn elections_won(&self) -> u64 {
        self.peers.elections_won()
    }

    /// Returns the nodes that share a group with this one and are currently considered dead. Detection takes about a
    /// second; this call sends nothing.
    pub fn dead_nodes(&self) -> BTreeSet<NodeId> {
        self.peers.dead()
    }

    /// Returns the peers that decline leadership, because they are stopping or their disk is full or hung.
    pub fn declining_nodes(&self) -> Vec<NodeId> {
        self.peers.declining()
    }

    /// Returns how long a call has waited for the disk, while the disk counts as hung. The node then leaves its groups to
    /// the other voters, wherever those form a quorum with responsive disks.
    pub fn disk_hang(&self) -> Option<std::time::Duration> {
        self.peers.disk_hang()
    }

    /// Sets whether this node tells its peers that it declines leadership because it is about to stop. It may still be
    /// elected.
    pub fn decline_leadership(&self, declines: bool) {
        self.peers.decline_leadership(declines);
    }

    /// Transfers leadership of every locally led group, in either set, that has a healthy, caught-up and eligible
    /// successor. Returns once the transfers are requested, not when they complete.
    pub async fn transfer_leadership(&self) {
        self.peers.transfer_leadership().await;
    }

    /// Handles a call from another node's transport.
    ///
    /// # Errors
    /// Returns errors for the transport to carry back; see [`PeerTransport::call`].
    pub async fn serve(&self, call: PeerCall) -> Result<Bytes> {
        if call.kind == PeerCallKind::Ping {
            return self.peers.respond(call.payload);
        }
        let group = self.get(call.group)?;
        group.serve(call).await
    }

    /// Stops a replica, keeping its on-disk state.
    ///
    /// # Errors
    /// [`Error::NoSuchGroup`].
    pub async fn stop(&self, group: GroupId) -> Result<()> {
        let (running, _lock) = self.lock_replica(group).await?;
        self.remove(group);
        running.shutdown().await
    }

    /// Returns a replica with guards that keep other tasks from starting or stopping it.
    async fn lock_replica(&self, group: GroupId) -> Result<(Arc<Group<M>>, ReplicaGuards<'_>)> {
        let lock = self.locks.lock_group(group).await;
        let replica = self.get(group)?.replica();
        let shard_lock = self.locks.pin_shard(replica).await;
        // A shard rebuild may have restarted it meanwhile.
        Ok((self.get(group)?, (lock, shard_lock)))
    }

    fn remove(&self, group: GroupId) {
        if self.running.write().remove(&group).is_some() {
            self.peers.unregister(group);
        }
    }

    /// Stops a replica and removes its local state: rows, snapshots and finally the log, whose presence marks the
    /// replica as existing. Idempotent; a retry completes an interrupted erase.
    ///
    /// Call it only for a replica that has permanently left its group: a replica that has forgotten its vote must never
    /// run again under the same id.
    ///
    /// # Errors
    /// Returns disk, table and log errors. A lost shard must be rebuilt first, as for [`start`](Self::start).
    pub async fn erase(&self, group: GroupId, replica: ReplicaId) -> Result<()> {
        let _lock = self.locks.lock_group(group).await;
        let _shard_lock = self.locks.pin_shard(replica).await;
        if let Ok(running) = self.get(group)
            && running.replica() == replica
        {
            self.stop_failed(&running).await;
        }
        self.parts.erase(replica).await
    }

    /// Stops all replicas. The engine's owner closes the tables.
    ///
    /// # Errors
    /// The first error, after every replica has been asked to stop.
    pub async fn shutdown(&self) -> Result<()> {
        let _locks = self.locks.lock_all().await;
        drop(self.rounds.lock().take());
        let running = std::mem::take(&mut *self.running.write());
        // Signal all replicas first, so that none keeps running if the caller cancels.
        for (id, group) in &running {
            self.peers.unregister(*id);
            group.request_stop();
        }
        let stopped = join_all(running.values().map(|group| group.shutdown())).await;
        self.tasks.close();
        self.tasks.wait().await;
        self.peers.ended().await;
        stopped.into_iter().collect()
    }

    /// Waits for a replica to stop unexpectedly.
    pub async fn next_failure(&self) -> Failure {
        let failure = self.failures.1.lock().await.recv().await;
        failure.expect("invariant: the sender lives as long as the receiver")
    }

    /// Stops every replica on the shard, wipes the shard and restarts the replicas, which rebuild their tables from
    /// snapshot and log. Does nothing if the shard is not lost, because several replicas may report the same loss.
    ///
    /// # Errors
    /// The first error, after every replica has been tried. The shard's files are kept if any replica on it, running or not, could
    /// not rebuild its tables.
    pub async fn rebuild_shard(&self, shard: ShardId) -> Result<()> {
        self.rebuild_shard_without(shard, &BTreeSet::new()).await
    }

    /// As [`rebuild_shard`](Self::rebuild_shard), but the `departed` replicas need no tables. They may be erased in part.
    pub async fn rebuild_shard_without(&self, shard: ShardId, departed: &BTreeSet<ReplicaId>) -> Result<()> {
        let _lock = self.locks.lock_shard(shard).await;
        if !self.is_lost(shard)? {
            return Ok(());
        }
        let affected: Vec<_> = self.all().into_iter().filter(|group| group.shard() == shard).collect();
        for group in &affected {
            self.stop_failed(group).await;
        }
        let engine = Arc::clone(&self.parts.engine);
        for logged in self.parts.log.groups() {
            let replica = ReplicaId(logged.0);
            if TableId::new(replica.0).shard(engine.shard_count()) == shard && !departed.contains(&replica) {
                self.parts.verify_rebuild(replica).await?;
            }
        }
        self.parts.blocking.run(move || engine.wipe_shard(shard)).await??;
        let mut outcome = Ok(());
        for group in affected {
            let machine = group.share_machine();
            outcome = outcome.and(self.start_locked(group.id(), group.replica(), machine).await.map(|_| ()));
        }
        outcome
    }

    /// Returns whether a shard has failed and has not been rebuilt since.
    pub fn is_lost(&self, shard: ShardId) -> Result<bool> {
        let report = self.parts.engine.report(shard)?;
        Ok(matches!(report.state, ShardState::Lost(_)))
    }

    /// Stops a replica, discards its rows and restarts it.
    ///
    /// # Errors
    /// [`Error::NoSuchGroup`] and those of [`Groups::start`].
    pub async fn rebuild(&self, group: GroupId) -> Result<()> {
        let (failed, _lock) = self.lock_replica(group).await?;
        self.stop_failed(&failed).await;
        self.parts.discard_tables(failed.replica()).await?;
        self.start_locked(group, failed.replica(), failed.share_machine()).await.map(|_| ())
    }

    async fn stop_failed(&self, group: &Group<M>) {
        self.remove(group.id());
        // A failed replica cannot shut down cleanly; remove it anyway.
        if let Err(error) = group.shutdown().await {
            tracing::warn!(group = group.id().0, %error, "failed to shut down replica cleanly; removing it anyway");
        }
    }

    async fn start_locked(&self, id: GroupId, replica: ReplicaId, machine: Arc<M>) -> Result<Arc<Group<M>>> {
        if let Ok(running) = self.get(id) {
            return if running.replica() == replica {
                Ok(running)
            } else {
                Err(Error::WrongReplica { target: replica })
            };
        }
        let group = Group::start(&self.parts, id, replica, machine).await?;
        self.running.write().insert(id, Arc::clone(&group));
        self.peers.register(Arc::clone(&group) as _);
        let failures = self.failures.0.clone();
        let supervised = Arc::clone(&group);
        self.tasks.spawn(async move {
            if let Some(error) = Arc::clone(&supervised).supervise().await {
                tracing::error!(
                    group = id.0,
                    replica = replica.0,
                    error = &error as &dyn std::error::Error,
                    "replica stopped unexpectedly"
                );
                let failure = Failure { group: id, replica, error };
                // Without a receiver the node is shutting down anyway.
                let report = async { drop(failures.send(failure).await) };
                supervised.unless_stopping(report).await;
            }
        });
        Ok(group)
    }
}

impl<M: Machine> Drop for Groups<M> {
    fn drop(&mut self) {
        // Each supervisor task holds its replica and would otherwise keep it alive forever.
        for group in self.all() {
            self.peers.unregister(group.id());
            group.request_stop();
        }
    }
}

/// Creates the state that all sets of replicas on a node share.
fn shared_state(parts: GroupsContext) -> (SharedContext, Arc<Peers>, Arc<DropGuard>) {
    let parts = SharedContext {
        node: parts.node,
        disk: parts.disk,
        reserves: parts.reserves.clone(),
        log: parts.log,
        engine: parts.engine,
        transport: parts.transport,
        writers: parts.blocking.another(),
        blocking: parts.blocking,
        snapshot_throttle: Arc::new(SnapshotThrottle::new(parts.options.snapshot_bytes_per_second)),
        options: parts.options,
        formats: parts.formats,
        uptime: parts.uptime,
        activity: Arc::default(),
    };
    let (peers, rounds) = Peers::new(&parts);
    (parts, peers, rounds)
}
