//! This node's replicas: the consensus layer behind the [`Replication`](crate::Replication) port.

mod adopt;
mod any_group;
mod backfill;
mod backup_health;
mod boot_indexes;
mod bootstrap;
mod checksummed_file;
mod content_handler;
mod content_placement;
mod control;
mod departure;
mod disk_reserve;
mod errors;
mod fence;
mod floor;
mod force_single_voter;
mod generations;
mod guard;
mod inspection;
mod leadership;
mod log_tails;
mod membership;
mod peers;
mod placement;
mod placement_file;
mod quarantine;
mod readiness;
mod referenced_blobs;
mod replication;
mod report;
mod shared_settings;
mod stable_reads;
mod standby;
mod stats;
mod takeover;
mod topology_group;
mod usage;

use std::collections::BTreeMap;
use std::num::{NonZeroU64, NonZeroUsize};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use consensus::{
    Blocking, EventSink, Failure, Formats, Groups, GroupsContext as GroupParts, MailMachine, RecoveryAction,
    ReplicaId, TopologyMachine,
};
use disk::Disk;
use futures::future::BoxFuture;
use jobs::JobHealth;
use mailstore::{GroupId, StoreError};
use parking_lot::{Mutex, RwLock};
use router::TopologyCache;
use rpc::{CertificateView, NodeReport};
use throttle::Pacer;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::slots::SlotMoveCache;
use crate::stored_content::StoredContent;
use backfill::Backfills;
use generations::Generations;
use leadership::StepDownReasons;
use placement_file::PersistedPlacement;
use quarantine::Quarantine;

pub use content_handler::StoredContentHandler;
pub use content_placement::ReplicaPlacement;
pub use errors::StartError;
pub use fence::{Contradiction, overrule_rollback, recorded_contradiction};
pub use force_single_voter::ForcedLosses;
pub(crate) use inspection::{GroupLeader, Members, voters_of};
pub use membership::{check_membership, persisted_topology};
pub use peers::{GrpcLinks, PeerLink, PeerLinks, Peers, RaftService};
pub use placement::{FixedLayout, GroupReplicas, NodeAddress, Placement, PlacementEpoch};
pub use readiness::Readiness;
pub use report::Reporter;
pub(crate) use standby::BARRIER_TIMEOUT;
pub use stats::LeaderStats;
pub use topology_group::{TOPOLOGY, is_announcement_of};

/// The dependencies of a node's replicas.
pub struct ReplicasContext {
    /// Log, tables, disk and options. The transport must be `peers`.
    pub groups: GroupParts,
    /// The other nodes.
    pub peers: Peers,
    /// The content of the groups.
    pub content: StoredContent,
    /// Receives the replicas' events.
    pub events: Arc<dyn EventSink>,
    /// The process's topology cache, which the replicas update.
    pub known: TopologyCache,
    /// Maximum rate of fetching missing content, in bytes per second.
    pub fetch_bytes_per_second_max: NonZeroU64,
    /// Maximum replicas starting concurrently. Each reads its log and holds a few MiB of it in memory.
    pub starts_max: NonZeroUsize,
}

/// The running replicas of this node. Cheap to clone.
#[derive(Clone)]
pub struct Replicas {
    inner: Arc<Inner>,
}

struct Inner {
    groups: Groups<MailMachine>,
    topology: Groups<TopologyMachine>,
    known: TopologyCache,
    machine: Arc<MailMachine>,
    formats: Formats,
    peers: Peers,
    content: StoredContent,
    fills: Backfills,
    recovery_points: standby::RecoveryPoints,
    takeover: takeover::Order,
    fetch_limiter: Pacer,
    disk: Arc<dyn Disk>,
    blocking: Blocking,
    /// The last adopted placement, plus the departed replicas that are still kept.
    placement: RwLock<Arc<Placement>>,
    /// The last adopted placement as it was given; `None` until then.
    assigned: Mutex<Option<Arc<Placement>>>,
    /// Notified when `assigned` changes.
    departures: Notify,
    quarantine: Quarantine,
    fence: fence::Fence,
    generations: Arc<Generations>,
    /// Runs [`Generations::run`], from the first start of replicas until shutdown.
    reporting: Mutex<JoinSet<()>>,
    /// The reports that the last topology change was checked against.
    recent_reports: Mutex<Option<(Instant, Vec<NodeReport>)>>,
    // Held exclusively from the check of a topology change until it is committed, and shared by unchecked ones.
    proposing: tokio::sync::RwLock<()>,
    /// Departed replicas whose removal may be incomplete.
    leaving: Mutex<BTreeMap<ReplicaId, GroupId>>,
    starts_max: NonZeroUsize,
    // Held while the running replicas are reconciled with a placement.
    adopting: tokio::sync::Mutex<()>,
    // Held while a lost shard is rebuilt, and while the topology replica, whose rows may be on it, starts or is
    // removed.
    rebuilding: tokio::sync::Mutex<()>,
    slots: SlotMoveCache,
    settings: shared_settings::SharedSettings,
    step_down: StepDownReasons,
    /// Whether a recovery or a salvage has dropped all other voters, so that no other version reads this node's entries.
    is_alone: AtomicBool,
    readiness: Mutex<Option<Readiness>>,
    certificates: OnceLock<CertificateSource>,
    backup_health: Mutex<Option<rpc::BackupHealth>>,
    usage: Mutex<usage::UsageState>,
    jobs: JobHealth,
}

/// The small files of a node.
struct Persisted {
    placement: Option<PersistedPlacement>,
    topology: Option<topology::Topology>,
    quarantine: Quarantine,
    generations: generations::Saved,
    recovery_points: standby::RecoveryPoints,
    takeover: takeover::Order,
    fence: fence::Fence,
}

impl Persisted {
    /// Blocks.
    fn read(disk: &dyn Disk) -> Result<Self, StartError> {
        let topology = topology_group::read_persisted(disk)?;
        let takeover = takeover::Order::read(disk, topology.as_ref())?;
        Ok(Self {
            placement: PersistedPlacement::read(disk)?,
            topology: takeover.committed().or(topology),
            quarantine: Quarantine::read(disk)?,
            generations: generations::Saved::read(disk)?,
            recovery_points: standby::RecoveryPoints::read(disk),
            fence: fence::Fence::read(disk),
            takeover,
        })
    }
}

/// Returns the process's certificate that expires first.
type CertificateSource = Box<dyn Fn() -> Option<CertificateView> + Send + Sync>;

impl Replicas {
    /// Loads the placement and starts its replicas; see [`open`](Self::open) and [`start_all`](Self::start_all).
    ///
    /// # Errors
    /// When a log, table or snapshot is corrupt; the error names it.
    pub async fn start(parts: ReplicasContext, placement: Placement) -> Result<Self, StartError> {
        let replicas = Self::open(parts, placement).await?;
        replicas.start_all().await?;
        Ok(replicas)
    }

    /// Loads the placement. No replica runs before [`start_all`](Self::start_all).
    ///
    /// A persisted placement takes precedence over `placement`.
    ///
    /// # Errors
    /// When a persisted file is corrupt; the error names it.
    pub fn open(
        parts: ReplicasContext,
        placement: Placement,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let disk = Arc::clone(&parts.groups.disk);
            let blocking = parts.groups.blocking.clone();
            let read = blocking.run({
                let disk = Arc::clone(&disk);
                move || Persisted::read(&*disk)
            });
            let saved = read.await.map_err(StartError::PersistInterrupted)??;
            if saved.placement.is_none() {
                placement_file::check_unneeded(&placement, &parts.groups.log, saved.topology.as_ref())?;
            }
            let target = initial_placement(saved.placement, placement)?;
            let formats = parts.groups.formats.clone();
            if let Some(topology) = saved.topology {
                if topology.feature_level > formats.level_max() {
                    return Err(StartError::UnsupportedFeatureLevel);
                }
                formats.raise(topology.feature_level);
                parts.known.learn(topology);
            }
            let generations = Generations::new(saved.generations, &parts.groups, parts.peers.clone());
            let (groups, topology) = Groups::new_pair(parts.groups);
            let machine = MailMachine::new(parts.events, Arc::new(parts.content.clone()), formats.clone());
            let inner = Inner {
                topology,
                groups,
                known: parts.known,
                machine: Arc::new(machine),
                formats,
                peers: parts.peers,
                content: parts.content,
                fills: Backfills::default(),
                recovery_points: saved.recovery_points,
                takeover: saved.takeover,
                fetch_limiter: Pacer::new(parts.fetch_bytes_per_second_max),
                disk,
                blocking,
                placement: RwLock::new(Arc::new(target.placement.clone())),
                assigned: Mutex::default(),
                departures: Notify::new(),
                quarantine: saved.quarantine,
                fence: saved.fence,
                generations: Arc::new(generations),
                reporting: Mutex::default(),
                recent_reports: Mutex::default(),
                proposing: tokio::sync::RwLock::default(),
                leaving: Mutex::new(target.leaving),
                starts_max: parts.starts_max,
                adopting: tokio::sync::Mutex::default(),
                rebuilding: tokio::sync::Mutex::default(),
                slots: SlotMoveCache::default(),
                settings: shared_settings::SharedSettings::default(),
                step_down: StepDownReasons::default(),
                is_alone: AtomicBool::new(false),
                readiness: Mutex::default(),
                certificates: OnceLock::new(),
                backup_health: Mutex::default(),
                usage: Mutex::default(),
                jobs: JobHealth::default(),
            };
            Ok(Self { inner: Arc::new(inner) })
        })
    }

    /// Starts the node's replicas concurrently, and bootstraps new groups whose founder is here. Each replica serves as
    /// soon as it has replayed its committed entries; this returns when all have.
    ///
    /// Cancel-safe, and a no-op for running replicas.
    ///
    /// # Errors
    /// When a log, table or snapshot is corrupt, which the error names, and [`StartError::Outdated`].
    pub fn start_all(&self) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
            let _guard = self.inner.adopting.lock().await;
            let updated = PersistedPlacement {
                placement: (*self.placement()).clone(),
                leaving: self.inner.leaving.lock().clone(),
            };
            self.apply_placement(updated).await
        })
    }

    /// Returns how many replicas have started, and how many are placed on this node.
    #[must_use]
    pub fn start_progress(&self) -> (usize, usize) {
        let started = self.inner.groups.all().len() + self.inner.topology.all().len();
        (started, self.placement().here().count())
    }

    /// Sets the source of the earliest certificate expiry shown to operators. Later calls have no effect.
    pub fn describe_certificates(
        &self,
        first_to_expire: impl Fn() -> Option<CertificateView> + Send + Sync + 'static,
    ) {
        let _ = self.inner.certificates.set(Box::new(first_to_expire));
    }

    /// Returns the current placement.
    #[must_use]
    pub fn placement(&self) -> Arc<Placement> {
        Arc::clone(&self.inner.placement.read())
    }

    /// Converts a consensus error to a port error.
    pub(crate) fn store_error(&self, error: &consensus::Error) -> StoreError {
        self.placement().store_error(error)
    }

    /// Returns the connection to another node.
    pub(crate) fn peer(&self, node: consensus::NodeId) -> Option<PeerLink> {
        self.inner.peers.link(node)
    }

    pub(crate) fn content(&self) -> &StoredContent {
        &self.inner.content
    }

    pub(crate) fn slot_work(&self) -> &SlotMoveCache {
        &self.inner.slots
    }

    /// Applies the fetch rate limit to this many bytes.
    pub async fn throttle_fetch(&self, bytes: u64) {
        self.inner.fetch_limiter.consume(bytes).await;
    }

    /// Waits for a replica to fail, and rebuilds its tables if that repairs it.
    ///
    /// # Errors
    /// When it cannot be repaired here. The process should stop, since its disk or a replicated entry is at fault,
    /// or its data directory is [outdated](StartError::Outdated).
    pub fn repair_next_failure(&self) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
            // Cancel-safe: nothing is taken from a queue unless its branch completes.
            let (failure, is_topology) = tokio::select! {
                () = self.inner.generations.outdated.cancelled() => return Err(StartError::Outdated),
                failure = self.inner.groups.next_failure() => (failure, false),
                failure = self.inner.topology.next_failure() => (failure, true),
            };
            if self.placement().replica_here(failure.group) != Some(failure.replica) {
                // It is being removed.
                return Ok(());
            }
            let group = failure.group;
            let action = failure.recovery_action();
            if action == RecoveryAction::Quarantine {
                return self.quarantine(&failure).await;
            }
            tracing::warn!(group = group.0, error = %failure.error, remedy = ?action, "replica failed");
            let repaired = if is_topology {
                self.repair_topology(action, failure.error).await
            } else {
                self.repair_mail(action, failure).await
            };
            match repaired {
                // It was removed in the meantime.
                Err(consensus::Error::NoSuchGroup { .. }) => Ok(()),
                repaired => repaired.map_err(|source| StartError::Replica { group, source }),
            }
        })
    }

    async fn repair_mail(&self, action: RecoveryAction, failure: Failure) -> Result<(), consensus::Error> {
        match action {
            RecoveryAction::RebuildShard(shard) => self.rebuild_shard(shard).await,
            RecoveryAction::RebuildTables(group) => self.inner.groups.rebuild(group).await,
            RecoveryAction::Quarantine | RecoveryAction::StopProcess => Err(failure.error),
        }
    }

    /// Returns the service that handles Raft RPCs from other replicas.
    #[must_use]
    pub fn raft_service(&self) -> Arc<RaftService> {
        Arc::new(RaftService::new(self.clone()))
    }

    /// Shuts down all replicas gracefully.
    ///
    /// # Errors
    /// When one did not shut down cleanly.
    pub fn shutdown(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            self.inner.reporting.lock().abort_all();
            let topology = self.inner.topology.shutdown().await;
            let mail = self.inner.groups.shutdown().await;
            self.inner.generations.save().await;
            let stopped = mail.and(topology);
            stopped.map_err(|error| StoreError::Internal(error.to_string()))
        })
    }
}

/// Reads the persisted placement, if any. Blocks.
pub fn persisted_placement(disk: &dyn Disk) -> Result<Option<Placement>, StartError> {
    Ok(PersistedPlacement::read(disk)?.map(|persisted| persisted.placement))
}

/// Removes the node's small files that are corrupt from a disposable view of its disk, and returns their errors. Blocks.
pub fn remove_damaged_files(view: &dyn Disk) -> Result<Vec<StartError>, StartError> {
    let mut removed = Vec::new();
    while let Err(error) = Persisted::read(view) {
        let StartError::Damaged { file, .. } = &error else {
            return Err(error);
        };
        view.remove(&disk::DiskPath::new(file)?)?;
        removed.push(error);
    }
    Ok(removed)
}

/// Returns the persisted placement, or else the given one.
fn initial_placement(
    persisted: Option<PersistedPlacement>,
    given: Placement,
) -> Result<PersistedPlacement, StartError> {
    let Some(persisted) = persisted else {
        return Ok(PersistedPlacement { placement: given, leaving: BTreeMap::new() });
    };
    if persisted.placement.this != given.this {
        // The disk belongs to another node, whose replicas this one must not run.
        return Err(StartError::OtherNode { this: given.this, owner: persisted.placement.this });
    }
    Ok(persisted)
}
