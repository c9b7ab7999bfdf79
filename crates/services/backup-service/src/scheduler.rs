//! Background tasks for log archiving, scheduled backup runs and pruning.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use backup::{LogArchive, Scope};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use mailstore::ports::backup::{BackupProgress, BackupRequest};
use mailstore::time::Timestamp;
use mailstore::{GroupId, StoreError};
use replicas::BlockingWork;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;
use topology::Epoch;

use crate::agent::{BackupAgent, GroupBackup};
use crate::requests::RequestedScope;

/// How often entries are read from the logs. Short enough to precede a purge, however busy a group is.
const TAKE_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of groups whose entries are written concurrently.
pub(crate) const CONCURRENT_GROUPS_MAX: usize = 8;
/// How often to check whether a run is due.
const RUN_INTERVAL: Duration = Duration::from_secs(10);
/// Backoff after a failure.
const RETRY_BACKOFF: Duration = Duration::from_secs(30);
/// While the backup lacks bodies, the interval between runs doubles from [`RETRY_BACKOFF`] to this.
const INCOMPLETE_INTERVAL_MAX: Duration = Duration::from_hours(1);
/// Interval between prunes.
const PRUNE_INTERVAL: Duration = Duration::from_hours(20);
const PRUNING_SUSPENDED: &str =
    "a file is missing or damaged, so expired data is not removed; `facteur backup verify` names it";

/// The trigger of a run.
enum Due {
    /// The schedule.
    Time,
    /// An administrator's request.
    Request(RequestedScope),
}

impl BackupAgent {
    /// Backs up the groups that this node leads until the token is cancelled.
    pub(crate) async fn run(self: &Arc<Self>, stop: &CancellationToken) {
        if matches!(self.store.environment().blocking_work(), BlockingWork::Inline) {
            return self.save_until(stop).await;
        }
        // Use a dedicated thread, so that compression and encryption do not delay mail.
        let (agent, stop, runtime) = (Arc::clone(self), stop.clone(), Handle::current());
        let saving = tokio::task::spawn_blocking(move || runtime.block_on(agent.save_until(&stop)));
        if let Err(error) = saving.await {
            tracing::error!(%error, "the backup task failed; backups have stopped");
        }
    }

    async fn save_until(&self, stop: &CancellationToken) {
        // Interrupted work is continued by `flush`, or by the next leader.
        let work = async {
            self.replicas.topology_cache().reached(Epoch(1)).await;
            self.load_boot_indexes().await;
            tokio::join!(
                self.save_entries(),
                self.save_accounts(),
                self.keep_log_heads(),
                self.monitor_destination()
            )
        };
        stop.run_until_cancelled(Box::pin(work)).await;
    }

    async fn load_boot_indexes(&self) {
        let environment = self.store.environment();
        let unproven = environment.clock_unproven_since();
        let Some(since) = environment.clock_step().map(|step| step.since).or(unproven) else {
            return;
        };
        match self.replicas.boot_indexes(since, &self.start_indexes).await {
            Ok(indexes) => drop(self.boot_indexes.set(indexes)),
            Err(error) => {
                tracing::warn!(%error, "failed to keep where the logs ended at the boot; a slow clock may leave its times in the backup")
            }
        }
    }

    /// Submits a backup request for a group that this node leads, and returns its progress.
    pub(crate) async fn submit(
        &self,
        group: GroupId,
        request: BackupRequest,
    ) -> Result<BackupProgress, StoreError> {
        self.store.replication().read_barrier(group).await?;
        if self.has_yielded() {
            let failure = Some(backup::Error::Rival.to_string());
            return Ok(BackupProgress {
                failure,
                ..BackupProgress::default()
            });
        }
        let progress = self
            .group(group, self.store.steady_now())
            .requests
            .lock()
            .submit(request);
        if !progress.is_done {
            self.requested.notify_one();
        }
        Ok(progress)
    }

    /// Returns the groups that this node leads.
    pub(crate) fn led_groups(&self) -> Vec<(GroupId, Arc<GroupBackup>)> {
        let leadership = self.store.replication().leadership().into_iter();
        let led = leadership.filter_map(|(group, (_, leads))| leads.then_some(group));
        let now = self.store.steady_now();
        led.map(|id| (id, self.group(id, now))).collect()
    }

    /// Returns the groups that this node leads, and those that it has led and not handed off yet.
    pub(crate) fn tracked_groups(&self) -> BTreeMap<GroupId, Arc<GroupBackup>> {
        self.led_groups();
        self.groups.lock().clone()
    }

    /// Saves the entries of each group independently, so that a slow upload delays no other group.
    async fn save_entries(&self) {
        let mut due = tokio::time::interval(TAKE_INTERVAL);
        due.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let permits = &Semaphore::new(CONCURRENT_GROUPS_MAX);
        let (mut saving, mut busy) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            tokio::select! {
                _ = due.tick() => {
                    self.publish_health();
                    let groups = self.tracked_groups().into_iter();
                    saving.extend(groups.filter(|(id, _)| busy.insert(*id)).map(|(id, group)| async move {
                        let _permit = permits.acquire().await;
                        self.save_or_hand_off(id, &group).await;
                        id
                    }));
                }
                Some(id) = saving.next() => {
                    busy.remove(&id);
                }
            }
        }
    }

    async fn save_or_hand_off(&self, id: GroupId, group: &GroupBackup) {
        if !self.store.replication().leads(id) {
            return self.hand_off_backup(id, group).await;
        }
        let now = self.store.steady_now();
        if group.requests.lock().is_paused(now) {
            return;
        }
        let failure = self.save_entries_of(id, group, now).await.err();
        let failure = failure.and_then(|error| self.record_failure(id, group, &error));
        group.failures.lock().entries = failure;
    }

    async fn save_entries_of(&self, id: GroupId, group: &GroupBackup, now: Timestamp) -> backup::Result<()> {
        let source = self.source(id);
        let mut archive = group.archive.lock().await;
        let is_takeover = archive.is_none();
        let archive = match &mut *archive {
            Some(archive) => archive,
            none => none.insert(self.open_archive(id, group).await?),
        };
        archive.take(&source).await?;
        self.replicas.publish_saved_index(id, archive.covered_index());
        // A file that keeps its wrong time must not hold up new mail.
        let start_index = self
            .boot_indexes
            .get()
            .unwrap_or(&self.start_indexes)
            .get(&id)
            .copied()
            .unwrap_or_default();
        let corrected = archive.correct_times(
            self.store.steady_now(),
            self.store.environment().clock_step(),
            start_index,
        );
        if let Err(error) = corrected.await {
            tracing::warn!(group = id.0, %error, "failed to correct the times in the backup; the group's next leader tries again");
        }
        // Entries that the previous leader left unsaved have already waited.
        let is_overdue = is_takeover && archive.has_run();
        if is_overdue || archive.is_due(now, self.options.log_interval) {
            let written = archive.write(&source).await?;
            self.counters.lock().written_bytes += written;
        }
        group.record_lacking_bodies(archive);
        if archive.is_written() {
            group.times.lock().saved = now;
        }
        archive.reconcile_manifest(&self.options.retention, now).await
    }

    pub(crate) async fn open_archive(&self, id: GroupId, group: &GroupBackup) -> backup::Result<LogArchive> {
        let repository = self.writable_repository().await?;
        self.replicas.confirm_history(id).await?;
        self.record_forks(&repository, id).await?;
        let opened = LogArchive::open(repository.group(id), &self.source(id)).await?;
        if let Some(run) = opened.last_run() {
            group.times.lock().run = run;
        }
        // Runs now have a timeline to write to.
        self.requested.notify_one();
        Ok(opened)
    }

    async fn save_accounts(&self) {
        let mut due = tokio::time::interval(RUN_INTERVAL);
        due.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = due.tick() => {}
                () = self.requested.notified() => {}
            }
            // Sequentially, to leave disk and network capacity for mail.
            for (id, group) in self.led_groups() {
                if group.requests.lock().is_paused(self.store.steady_now()) {
                    continue;
                }
                if let Err(error) = self.save_accounts_of(id, &group).await {
                    let failure = self.record_failure(id, &group, &error);
                    group.failures.lock().accounts = failure;
                }
            }
        }
    }

    /// Performs a backup run of a group if one is scheduled or requested.
    pub(crate) async fn save_accounts_of(&self, id: GroupId, group: &GroupBackup) -> backup::Result<()> {
        let began = self.store.steady_now();
        // There is no timeline until the log archive is open.
        let timeline = group
            .archive
            .lock()
            .await
            .as_ref()
            .map(|archive| (archive.line(), archive.last_run()));
        let Some((line, last_run)) = timeline else {
            return Ok(());
        };
        let is_time = last_run.is_none_or(|last| last <= began.before(self.run_interval(group)));
        let due = match group.requests.lock().next() {
            Some(requested) => Due::Request(requested),
            None if is_time => Due::Time,
            None => return Ok(()),
        };
        let scope = match &due {
            Due::Time => Scope::Group,
            Due::Request(RequestedScope::All) => Scope::GroupFull,
            Due::Request(RequestedScope::Accounts(accounts)) => Scope::Accounts(accounts),
        };
        let (files, source) = (self.writable_repository().await?.group(id), self.source(id));
        let progress = group.requests.lock().begin();
        let saved = files.save(line, scope, &source, &progress).await;
        let requested = match due {
            Due::Time => RequestedScope::All,
            Due::Request(requested) => requested,
        };
        group
            .requests
            .lock()
            .end(began, saved.is_ok().then_some(requested));
        let (run, written) = saved?;
        group.failures.lock().accounts = None;
        self.counters.lock().written_bytes += written;
        if let Some(archive) = group.archive.lock().await.as_mut().filter(|_| run.is_complete) {
            archive.record_run(line, &run);
        }
        // Another node may have become the leader during the run.
        files
            .reconcile_manifest(&self.options.retention, self.store.steady_now())
            .await?;
        if !run.is_complete {
            return Ok(());
        }
        tracing::info!(
            group = id.0,
            written,
            "completed a backup run of all accounts of a group"
        );
        group.times.lock().run = run.ended;
        // The lock keeps out a log file that lacks bodies which this run was too early to see.
        let archive = group.archive.lock().await;
        let lacking = files.lacking_bodies(line).await?;
        group.failures.lock().end_run(lacking);
        drop(archive);
        self.prune_backup(&files, group).await
    }

    fn run_interval(&self, group: &GroupBackup) -> Duration {
        let failures = group.failures.lock();
        if failures.bodies.is_none() {
            return self.options.interval;
        }
        let backoff = RETRY_BACKOFF.saturating_mul(2_u32.saturating_pow(failures.incomplete_runs));
        backoff.min(INCOMPLETE_INTERVAL_MAX).min(self.options.interval)
    }

    async fn prune_backup(&self, files: &backup::GroupFiles, group: &GroupBackup) -> backup::Result<()> {
        let now = self.store.steady_now();
        // A catch-up needs the abandoned history, and its state at the fork.
        let may_prune = self.state(|state| state.forks.is_empty())
            && self.uncompared_marker().is_none()
            && self.store.environment().clock_doubt().is_none();
        if may_prune && group.times.lock().pruned <= now.before(PRUNE_INTERVAL) {
            let pruned = files.prune(&self.options.retention, now).await?;
            tracing::debug!(group = files.group().0, ?pruned, "pruned old backups");
            group.failures.lock().pruning = pruned.is_suspended.then_some(PRUNING_SUSPENDED);
            if !pruned.is_suspended {
                group.times.lock().pruned = now;
            }
        }
        let bytes = files.bytes().await?;
        group.times.lock().bytes = bytes;
        Ok(())
    }

    /// Logs a failure and pauses the group. Returns the cause, unless another node leads the group by now.
    fn record_failure(&self, id: GroupId, group: &GroupBackup, error: &backup::Error) -> Option<String> {
        self.heed(error, group.writer);
        if !self.store.replication().leads(id) {
            return None;
        }
        tracing::warn!(group = id.0, %error, "failed to back up a group; retrying later");
        self.counters.lock().failures += 1;
        let pause = self.store.steady_now().after(RETRY_BACKOFF);
        group.requests.lock().fail(error.to_string(), pause);
        Some(error.to_string())
    }
}
