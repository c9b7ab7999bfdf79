//! Starts a replica from its on-disk state.

use std::sync::Arc;

use disk::{Disk, DiskPath, Reserves};
use futures::future::BoxFuture;
use kv::{Engine, TableId};
use mailstore::GroupId;
use openraft::storage::RaftLogStorage;
use openraft::{Raft, StorageHelper};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use wal::Log;

use super::recovery::{GapPolicy, recover};
use super::{Group, GroupStatus, RaftHandle, Role};
use crate::fence::Fence;
use crate::format_version::Formats;
use crate::group::HeartbeatPause;
use crate::history::History;
use crate::log_store::LogStore;
use crate::machine::Machine;
use crate::network::{PeerNetwork, PeerTransport, SnapshotThrottle};
use crate::options::GroupOptions;
use crate::peers::Activity;
use crate::quiescence::Quiescence;
use crate::runtime::uptime;
use crate::snapshot::{SnapshotStore, verify_snapshot};
use crate::state_machine::{Applier, ErasedMachine, StateMachine};
use crate::tables::GroupTables;
use crate::task_guard::{TaskGuard, TaskGuards};
use crate::{Blocking, Error, LogGap, NodeId, ReplicaId, Result, Uptime};

/// The dependencies that all groups of a node share.
#[derive(Clone)]
pub(crate) struct SharedContext {
    pub(crate) node: NodeId,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) reserves: Reserves,
    pub(crate) log: Arc<Log>,
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) transport: Arc<dyn PeerTransport>,
    pub(crate) blocking: Blocking,
    pub(crate) writers: Blocking,
    pub(crate) options: GroupOptions,
    pub(crate) snapshot_throttle: Arc<SnapshotThrottle>,
    pub(crate) formats: Formats,
    pub(crate) uptime: Uptime,
    pub(crate) activity: Arc<Activity>,
}

/// What a replica learns from its persisted state at startup.
struct StartupState {
    /// The replica may have granted a lease before the restart. openraft assumes one too, but leaves no margin for clock drift.
    may_have_granted_lease: bool,
    /// The replica is the only voter, so it need not wait for an election timeout.
    is_sole_voter: bool,
}

/// A recovered replica whose Raft instance does not run yet.
struct OpenedReplica {
    raft: RaftHandle,
    machine: StateMachine,
    task_guards: TaskGuards,
    fence: Fence,
    silence: Arc<Mutex<HeartbeatPause>>,
    history: Arc<History>,
    withheld_until: Option<Instant>,
    is_sole_voter: bool,
}

impl<M: Machine> Group<M> {
    /// Starts a replica: brings its tables up to date from the snapshot and the log, then runs as a follower, or as the
    /// leader if it is the only voter.
    pub(crate) async fn start(
        parts: &SharedContext,
        id: GroupId,
        replica: ReplicaId,
        machine: Arc<M>,
    ) -> Result<Arc<Self>> {
        let opened = parts.open_replica(id, replica, Arc::clone(&machine) as _).await?;
        opened.machine.applier.tables().mark_started();
        let mut quiescence = Quiescence::new(Instant::now());
        quiescence.hold_back(opened.withheld_until.is_some());
        let group = Arc::new(Self {
            id,
            replica,
            options: parts.options.clone(),
            disk: Arc::clone(&parts.disk),
            log: parts.log.group(wal::GroupId(replica.0)),
            reserves: parts.reserves.clone(),
            metrics: opened.raft.metrics(),
            raft: opened.raft,
            machine: opened.machine,
            typed_machine: machine,
            receiving: Arc::default(),
            withheld_until: opened.withheld_until,
            quiescence: Mutex::new(quiescence),
            activity: Arc::clone(&parts.activity),
            uptime: Arc::clone(&parts.uptime),
            silence: opened.silence,
            last_observed: Mutex::default(),
            campaign_changed: Notify::new(),
            preferred: Mutex::new(None),
            substitutes: Mutex::default(),
            yielded: super::lease_read::Yielded::default(),
            stop: CancellationToken::new(),
            task_guards: opened.task_guards,
            fence: opened.fence,
            history: opened.history,
        });
        uptime::call_with(Arc::clone(&group.uptime), || group.raft.run());
        if opened.is_sole_voter
            && let Err(error) = group.elect_sole_voter().await
        {
            // No task may still write the tables when the caller repairs them. The startup error is more useful than a
            // shutdown error.
            let _ = group.shutdown().await;
            return Err(error);
        }
        Ok(group)
    }

    /// Elects the only voter without waiting for a timeout.
    async fn elect_sole_voter(&self) -> Result<()> {
        self.raft.elect(false).await.map_err(|error| self.fatal(error))?;
        let decided = |status: &GroupStatus| status.role == Role::Leader || !status.is_running;
        self.watch().wait_for(decided).await?;
        self.machine.applier.failure().map_or(Ok(()), Err)
    }
}

impl SharedContext {
    /// Recovers a replica's storage and builds its Raft instance. The future is boxed so that it is compiled here: an
    /// `async fn` is compiled, with all of openraft, in each crate that awaits it.
    fn open_replica(
        &self,
        id: GroupId,
        replica: ReplicaId,
        machine: Arc<dyn ErasedMachine>,
    ) -> BoxFuture<'_, Result<OpenedReplica>> {
        Box::pin(async move {
            let task_guards = TaskGuards::default();
            let (mut machine, mut log_store) =
                self.storage(id, replica, machine, task_guards.task_guard()).await?;
            recover(id, &mut log_store, &machine, GapPolicy::Refuse).await?;
            let startup_state = startup_state(&mut log_store, &mut machine, replica).await?;
            let may_be_bound = startup_state.may_have_granted_lease && !startup_state.is_sole_voter;
            let withholds = may_be_bound && self.options.remembers_leases;
            if !self.options.remembers_leases {
                forget_lease(&mut log_store).await?;
            }
            let withheld_until = withholds.then(|| Instant::now() + self.options.vote_withholding());
            let config = self.options.config(!withholds)?;
            let fence = Fence::default();
            let history = Arc::clone(&log_store.history);
            let silence = Arc::default();
            let network = PeerNetwork::new(
                id,
                replica,
                self,
                fence.clone(),
                Arc::clone(&silence),
                Arc::clone(&history),
                task_guards.task_guard(),
            );
            let held = machine.with_task_guard(task_guards.task_guard());
            let built = Raft::build(replica, config, network, log_store, held);
            let built = uptime::run_with(Arc::clone(&self.uptime), built).await;
            let raft = built.map_err(|error| match machine.applier.failure() {
                Some(cause) => cause,
                None => Error::Failed { detail: error.to_string() },
            })?;
            Ok(OpenedReplica {
                raft: RaftHandle::new(raft),
                machine,
                task_guards,
                fence,
                silence,
                history,
                withheld_until,
                is_sole_voter: startup_state.is_sole_voter,
            })
        })
    }

    /// Recovers a stopped replica's storage without starting it.
    pub(crate) fn recover(
        &self,
        id: GroupId,
        replica: ReplicaId,
        machine: Arc<dyn ErasedMachine>,
        policy: GapPolicy,
    ) -> BoxFuture<'_, Result<Option<LogGap>>> {
        Box::pin(async move {
            let task_guard = TaskGuards::default().task_guard();
            let (machine, mut log_store) = self.storage(id, replica, machine, task_guard).await?;
            recover(id, &mut log_store, &machine, policy).await
        })
    }

    /// Fails unless the snapshot and the log of a stopped replica can replace its rows.
    pub(crate) async fn verify_rebuild(&self, replica: ReplicaId) -> Result<()> {
        let disk = Arc::clone(&self.disk);
        let log = Arc::clone(&self.log);
        let formats = self.formats.clone();
        let verified = self.blocking.run(move || verify_snapshot(disk, &log, formats, replica)).await?;
        if let Err(error) = &verified {
            tracing::error!(
                %replica,
                error = error as &dyn std::error::Error,
                "keeping tables that have failed, because the snapshot and the log cannot replace them"
            );
        }
        verified
    }

    /// Discards the rows of a stopped replica, if it can rebuild them.
    pub(crate) async fn discard_tables(&self, replica: ReplicaId) -> Result<()> {
        self.verify_rebuild(replica).await?;
        self.reset_tables(replica).await
    }

    async fn reset_tables(&self, replica: ReplicaId) -> Result<()> {
        let engine = Arc::clone(&self.engine);
        let reset = move || GroupTables::new(engine.table(TableId::new(replica.0))).reset();
        Ok(self.blocking.run(reset).await??)
    }

    /// Removes all local state of a stopped replica.
    pub(crate) async fn erase(&self, replica: ReplicaId) -> Result<()> {
        self.reset_tables(replica).await?;
        let disk = Arc::clone(&self.disk);
        let erase =
            move || -> Result<()> { Ok(SnapshotStore::erase(&*disk, &snapshot_directory(replica)?)?) };
        self.blocking.run(erase).await??;
        let log = self.log.group(wal::GroupId(replica.0));
        let nothing = wal::LogState::default();
        let known = log.state();
        if known.is_ok_and(|state| state == nothing) {
            return Ok(());
        }
        let (removed, outcome) = oneshot::channel();
        log.remove(Box::new(move |result| {
            // A caller that stopped waiting retries later.
            let _ = removed.send(result);
        }))?;
        Ok(outcome.await.unwrap_or(Err(wal::Error::Closed))?)
    }

    /// Opens a replica's local storage. Everything is keyed by replica rather than by group, so that a replacement
    /// replica never sees its predecessor's state.
    async fn storage(
        &self,
        id: GroupId,
        replica: ReplicaId,
        machine: Arc<dyn ErasedMachine>,
        task_guard: TaskGuard,
    ) -> Result<(StateMachine, LogStore)> {
        let disk = Arc::clone(&self.disk);
        let engine = Arc::clone(&self.engine);
        let snapshot_bytes = self.options.snapshot_log_bytes;
        let formats = self.formats.clone();
        let open = move || -> Result<_> {
            let directory = snapshot_directory(replica)?;
            let tables = Arc::new(GroupTables::new(engine.table(TableId::new(replica.0))));
            let snapshots = SnapshotStore::open(disk, directory, formats)?;
            let applier = Applier::open(id, machine, tables, snapshot_bytes)?;
            applier.count_snapshot_lag(snapshots.position());
            Ok((Arc::new(applier), Arc::new(snapshots)))
        };
        let (applier, snapshots) = self.blocking.run(open).await??;
        let machine = StateMachine {
            applier,
            snapshots,
            blocking: self.blocking.clone(),
            writers: self.writers.clone(),
            // The log's own reserve is at most this.
            snapshot_reserve_bytes: self.reserves.of(&snapshot_directory(replica)?) / 2,
            task_guard: None,
        };
        let purged = machine.clone();
        let log_store = LogStore::new(
            self.log.group(wal::GroupId(replica.0)),
            Arc::new(move |upto| purged.prepare_purge(upto)),
            self.blocking.clone(),
            task_guard,
        )?;
        Ok((machine, log_store))
    }
}

pub(crate) fn snapshot_directory(replica: ReplicaId) -> Result<DiskPath> {
    let directory = DiskPath::new(&format!("snapshots/replica-{replica}"));
    Ok(directory.map_err(crate::SnapshotError::from)?)
}

/// Injects a defect: openraft assumes a lease only for the leader of a committed vote.
async fn forget_lease(log_store: &mut LogStore) -> Result<()> {
    let failed = |error: std::io::Error| Error::Failed { detail: error.to_string() };
    let Some(mut vote) = log_store.vote().map_err(failed)? else {
        return Ok(());
    };
    vote.committed = false;
    log_store.save_vote(&vote).await.map_err(failed)
}

async fn startup_state(
    log_store: &mut LogStore,
    machine: &mut StateMachine,
    replica: ReplicaId,
) -> Result<StartupState> {
    let failed = |detail: String| Error::Failed { detail };
    let may_have_granted_lease = log_store.vote().map_err(|error| failed(error.to_string()))?.is_some();
    let snapshot = machine.snapshots.current().map(|stored| stored.state.membership.clone());
    let known = StorageHelper::new(log_store, machine).get_membership().await;
    let known = known.map_err(|error| failed(error.to_string()))?;
    // Tables that are to be rebuilt know no membership; the snapshot that fills them does.
    let newest = [Some(known.effective().as_ref().clone()), snapshot]
        .into_iter()
        .flatten()
        .max_by_key(|membership| *membership.log_id());
    let is_sole_voter = newest.is_some_and(|membership| membership.voter_ids().eq([replica]));
    Ok(StartupState { may_have_granted_lease, is_sole_voter })
}
