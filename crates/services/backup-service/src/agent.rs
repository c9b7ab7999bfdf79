//! A node's backup state: the repository, and the progress of each group that it leads.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use account_store::AccountStore;
use backup::{Destination, LogArchive, Repository, Retention, Writer};
use bulkhead::Bulkhead;
use mailstore::GroupId;
use mailstore::time::Timestamp;
use parking_lot::Mutex;
use replicas::{Pool, Replicas};
use throttle::Pacer;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::bodies::RecentBodies;
use crate::health::{DestinationState, Failures};
use crate::requests::BackupRequests;
use crate::requests::lacking_bodies;
use crate::witness::UNCONFIRMED_TIME_MAX;

/// Number of threads that read bodies for backups, and the capacity of their queue, which is never exceeded.
const READERS: usize = 2;
const READS_WAITING: usize = 64;

/// Backup configuration.
#[derive(Clone, Debug)]
pub struct BackupOptions {
    /// The destination and the key.
    pub destination: Destination,
    /// Interval between complete backup runs.
    pub interval: Duration,
    /// How long committed entries are buffered so they can be written in batches.
    pub log_interval: Duration,
    /// The retention policy.
    pub retention: Retention,
    /// Maximum rate of reading mail for backups, in bytes per second.
    pub bytes_per_second_max: NonZeroU64,
    /// Whether logins can create accounts, so that an account does not show that a new cluster is meant to be new.
    pub has_identity_source: bool,
}

/// The age of the last backup of the groups that a node leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BackupAge {
    /// Time since the last backup.
    pub age: Duration,
    /// The configured interval.
    pub interval: Duration,
}

/// A node's backup statistics.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BackupStats {
    /// Age of the log archive, for the group that is furthest behind.
    pub changes: BackupAge,
    /// Age of the last complete run, likewise.
    pub accounts: BackupAge,
    /// Total backup size in bytes of the groups that the node leads.
    pub bytes: u64,
    /// Bytes that this node has written.
    pub written_bytes: u64,
    /// Number of failed attempts.
    pub failures: u64,
    /// Whether the destination works and is shared, and the last attempt for each group succeeded.
    pub is_healthy: bool,
    /// The groups that the node leads and that have their first backup. The new group of a split is in neither list: its
    /// accounts are in the backup of the old one, and the split does not end before its first backup.
    pub saved_groups: Vec<GroupId>,
    /// The groups that the node leads and that lack their first backup. A group is in neither list until the node has read its backup.
    pub unsaved_groups: Vec<GroupId>,
}

/// A node's backup state.
pub(crate) struct BackupAgent {
    pub(crate) store: AccountStore,
    pub(crate) options: BackupOptions,
    /// The repository that this node writes to.
    pub(crate) attached: Mutex<Option<Repository>>,
    /// The marker of the destination with which the last takeover has been compared.
    pub(crate) compared_marker: Mutex<Option<String>>,
    /// Whether this process has looked whether the cluster's predecessor is still the right one.
    pub(crate) has_checked_predecessor: AtomicBool,
    /// Held while the destination is opened, which writes the node's marker.
    pub(crate) attaching: tokio::sync::Mutex<()>,
    /// Whether the replicas know what the destination has.
    pub(crate) has_consulted: AtomicBool,
    /// Until when unknown addresses are deferred, unless the destination or a running peer confirms this node's data.
    pub(crate) unconfirmed_until: Mutex<Option<Instant>>,
    /// When this process began.
    pub(crate) started: Timestamp,
    /// When this process learned that its cluster has yielded.
    pub(crate) yielded_at: Mutex<Option<Timestamp>>,
    /// Whether this process has written to the destination, and has yet to say there that it has yielded.
    pub(crate) owes_yield: AtomicBool,
    /// Where each log ended when this process began.
    pub(crate) start_indexes: BTreeMap<GroupId, u64>,
    /// Where each log ended at the machine's boot, if its clock may have been slow.
    pub(crate) boot_indexes: std::sync::OnceLock<BTreeMap<GroupId, u64>>,
    /// The rank with which this node has found a copy of its cluster at the destination.
    pub(crate) yielded: Mutex<Option<Writer>>,
    pub(crate) destination_state: Mutex<DestinationState>,
    /// Notified whenever that state is set.
    pub(crate) state_changed: tokio::sync::Notify,
    /// Names accounts whose restore is unfinished.
    pub(crate) restore_problem: Mutex<Option<String>>,
    /// Identifies the cluster and this node, and reaches the other nodes.
    /// Type-erased for compile time: every future that holds a node must be proved `Send`, and with the concrete type
    /// each proof walks all of openraft's types.
    pub(crate) replicas: Box<dyn Deref<Target = Replicas> + Send + Sync>,
    /// The pool for body reads, separate from the one that serves clients.
    pub(crate) pool: Pool,
    /// One thread, because a catch-up outlives its caller and waits as long as the destination hangs.
    pub(crate) catch_ups: Bulkhead,
    pub(crate) rate_limiter: Arc<Pacer>,
    /// The groups that this node leads.
    pub(crate) groups: Mutex<BTreeMap<GroupId, Arc<GroupBackup>>>,
    pub(crate) recent_bodies: RecentBodies,
    pub(crate) requested: Notify,
    pub(crate) counters: Mutex<Counters>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Counters {
    pub(crate) written_bytes: u64,
    pub(crate) failures: u64,
}

/// The backup state of one group.
pub(crate) struct GroupBackup {
    /// The cluster's rank when this state was created. Another rank needs another timeline.
    pub(crate) writer: Writer,
    pub(crate) archive: tokio::sync::Mutex<Option<LogArchive>>,
    pub(crate) requests: Mutex<BackupRequests>,
    pub(crate) times: Mutex<Times>,
    pub(crate) failures: Mutex<Failures>,
    /// Whether any of the group's timelines has a complete run; `None` until the backup has been read.
    pub(crate) has_first_run: Mutex<Option<bool>>,
}

/// Timestamps of a group's backup activity.
#[derive(Clone, Copy)]
pub(crate) struct Times {
    /// Everything committed by this time is archived. Before the first success, when this node became leader.
    pub(crate) saved: Timestamp,
    /// When the last complete run ended, likewise.
    pub(crate) run: Timestamp,
    /// When the backup was last pruned.
    pub(crate) pruned: Timestamp,
    pub(crate) bytes: u64,
}

impl GroupBackup {
    /// Reports the bodies that the archive could not save since the last call.
    pub(crate) fn record_lacking_bodies(&self, archive: &mut LogArchive) {
        if let Some(lacking) = lacking_bodies(archive.take_lacking_bodies()) {
            self.failures.lock().bodies = Some(lacking);
        }
    }

    fn new(writer: Writer, now: Timestamp) -> Self {
        Self {
            writer,
            archive: tokio::sync::Mutex::default(),
            requests: Mutex::default(),
            failures: Mutex::default(),
            has_first_run: Mutex::default(),
            times: Mutex::new(Times { saved: now, run: now, pruned: Timestamp(0), bytes: 0 }),
        }
    }
}

impl BackupAgent {
    pub(crate) fn new(store: AccountStore, options: BackupOptions, replicas: Replicas) -> Self {
        Self {
            start_indexes: replicas.log_ends(),
            boot_indexes: std::sync::OnceLock::new(),
            replicas: Box::new(Arc::new(replicas)),
            attached: Mutex::default(),
            attaching: tokio::sync::Mutex::default(),
            has_consulted: AtomicBool::new(false),
            unconfirmed_until: Mutex::new(Some(Instant::now() + UNCONFIRMED_TIME_MAX)),
            started: store.steady_now(),
            yielded_at: Mutex::default(),
            owes_yield: AtomicBool::new(false),
            yielded: Mutex::default(),
            destination_state: Mutex::default(),
            state_changed: tokio::sync::Notify::new(),
            compared_marker: Mutex::default(),
            has_checked_predecessor: AtomicBool::new(false),
            restore_problem: Mutex::default(),
            pool: Pool::new(store.environment().blocking_work(), READERS, READS_WAITING),
            catch_ups: Bulkhead::new(1),
            rate_limiter: Arc::new(Pacer::new(options.bytes_per_second_max)),
            groups: Mutex::default(),
            recent_bodies: RecentBodies::default(),
            requested: Notify::new(),
            counters: Mutex::default(),
            options,
            store,
        }
    }

    /// Returns the highest group of this cluster that its backup must have, once the node knows its cluster.
    pub(crate) fn last_group(&self) -> Option<GroupId> {
        let known = self.replicas.topology_cache().get()?;
        known.groups.keys().copied().rfind(|id| !known.awaits_first_batch(*id))
    }

    pub(crate) fn group(&self, group: GroupId, now: Timestamp) -> Arc<GroupBackup> {
        let writer = self.follow_rank();
        let create = || Arc::new(GroupBackup::new(writer, now));
        let mut groups = self.groups.lock();
        let kept = groups.entry(group).or_insert_with(create);
        if kept.writer < writer {
            *kept = create();
        }
        kept.requests.lock().forget_future(self.store.steady_now());
        Arc::clone(kept)
    }

    pub(crate) fn stats(&self, now: Timestamp) -> BackupStats {
        let counters = *self.counters.lock();
        let groups: Vec<Times> = self.groups.lock().values().map(|group| *group.times.lock()).collect();
        let age = |time: fn(&Times) -> Timestamp, interval| {
            let oldest = groups.iter().map(time).min().unwrap_or(now);
            let age = Duration::from_millis(now.0.saturating_sub(oldest.0));
            BackupAge { age, interval }
        };
        BackupStats {
            changes: age(|times| times.saved, self.options.log_interval),
            accounts: age(|times| times.run, self.options.interval),
            bytes: groups.iter().map(|times| times.bytes).sum(),
            written_bytes: counters.written_bytes,
            failures: counters.failures,
            is_healthy: self.problem().is_none(),
            saved_groups: self.groups_by_first_run(true),
            unsaved_groups: self.groups_by_first_run(false),
        }
    }

    fn groups_by_first_run(&self, has_run: bool) -> Vec<GroupId> {
        let known = self.replicas.topology_cache().get();
        let is_new = |id| known.as_ref().is_some_and(|known| known.layout.splits.contains_key(id));
        let groups = self.groups.lock();
        let found =
            groups.iter().filter(|(id, group)| *group.has_first_run.lock() == Some(has_run) && !is_new(*id));
        found.map(|(id, _)| *id).collect()
    }
}
