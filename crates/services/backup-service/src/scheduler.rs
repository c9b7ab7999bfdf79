//! Background tasks for log archiving, scheduled backup runs and pruning.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use backup::{LogArchive, Scope};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use jobs::{Job, JobName, Round, Schedule};
use mailstore::ports::backup::{BackupProgress, BackupRequest};
use mailstore::time::Timestamp;
use mailstore::{GroupId, StoreError};
use replicas::{BlockingWork, GroupFailures, Replication};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;
use topology::Epoch;

use crate::agent::{BackupAgent, GroupBackup};
use crate::health::Failures;
use crate::requests::RequestedScope;
use crate::witness::LOG_HEADS;

/// How often entries are read from the logs. Short enough to precede a purge, however busy a group is.
const TAKE_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of groups whose entries are written concurrently.
pub(crate) const CONCURRENT_GROUPS_MAX: usize = 8;
/// How often to check whether a run is due.
const RUN_INTERVAL: Duration = Duration::from_secs(10);
const LOG: Schedule = Schedule::new(JobName::BackupLog, Duration::ZERO, Duration::ZERO);
const RUNS: Schedule = Schedule::new(JobName::BackupRuns, RUN_INTERVAL, RUN_INTERVAL);
/// A group's backoff after a failure.
const RETRY_BACKOFF: Duration = Duration::from_secs(30);
/// While the backup lacks bodies, the interval between runs doubles from [`RETRY_BACKOFF`] to this.
const INCOMPLETE_INTERVAL_MAX: Duration = Duration::from_hours(1);
/// Interval between prunes.
const PRUNE_INTERVAL: Duration = Duration::from_hours(20);
const HUNG: &str = "saving its changes has made no progress for ten minutes";
const PRUNING_SUSPENDED: &str =
    "a file is missing or damaged, so expired data is not removed; `facteur backup verify` names it";

/// The trigger of a run.
enum Due {
    /// The schedule.
    Time,
    /// An administrator's request.
    Request(RequestedScope),
}

/// Saves the entries of each group independently, so that a slow upload delays no other group.
struct LogBackup<'a> {
    agent: &'a BackupAgent,
    permits: &'a Semaphore,
    saving: FuturesUnordered<BoxFuture<'a, GroupId>>,
    busy: BTreeSet<GroupId>,
}

#[async_trait]
impl Job for LogBackup<'_> {
    /// Lasts for the whole interval, because only it drives the uploads.
    async fn round(&mut self) -> Round {
        let end = Instant::now() + TAKE_INTERVAL;
        let Self { agent, permits, .. } = *self;
        agent.publish_health();
        for (id, group) in agent.tracked_groups() {
            if self.busy.insert(id) {
                self.saving.push(Box::pin(async move {
                    let _permit = permits.acquire().await;
                    let on_hang = || group.failures.lock().entries = Some(HUNG.to_owned());
                    jobs::report_hang(agent.save_or_hand_off(id, &group), on_hang).await;
                    id
                }));
            }
        }
        while let Ok(Some(id)) = timeout_at(end, self.saving.next()).await {
            self.busy.remove(&id);
        }
        sleep_until(end).await;
        agent.standing_failures(|failures| &failures.entries).into_round(Duration::ZERO)
    }
}

/// Makes the runs that are scheduled or requested.
struct BackupRuns<'a>(&'a BackupAgent);

#[async_trait]
impl Job for BackupRuns<'_> {
    async fn round(&mut self) -> Round {
        let agent = self.0;
        // Sequentially, to leave disk and network capacity for mail.
        for (id, group) in agent.led_groups() {
            if group.requests.lock().is_paused(agent.store.steady_now()) {
                continue;
            }
            if let Err(error) = agent.save_accounts_of(id, &group).await {
                let failure = agent.record_failure(id, &group, &error);
                group.failures.lock().accounts = failure;
            }
        }
        agent.standing_failures(|failures| &failures.accounts).into_round(RUN_INTERVAL)
    }

    async fn woken(&mut self) {
        self.0.requested.notified().await;
    }
}

impl BackupAgent {
    /// Backs up the groups that this node leads until the token is cancelled.
    pub(crate) async fn run(self: &Arc<Self>, stop: &CancellationToken) {
        if matches!(self.store.environment().blocking_work(), BlockingWork::Inline) {
            return self.save_until(stop).await;
        }
        // Use a dedicated thread, so that compression and encryption do not delay mail.
        let agent = Arc::clone(self);
        let stop = stop.clone();
        let runtime = Handle::current();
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
            let jobs = self.replicas.jobs();
            let permits = Semaphore::new(CONCURRENT_GROUPS_MAX);
            let log = LogBackup {
                agent: self,
                permits: &permits,
                saving: FuturesUnordered::new(),
                busy: BTreeSet::new(),
            };
            tokio::join!(
                jobs.drive(LOG, Box::new(log)),
                jobs.drive(RUNS, Box::new(BackupRuns(self))),
                jobs.drive(LOG_HEADS, Box::new(|| self.keep_log_heads())),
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
            Ok(indexes) => {
                self.boot_indexes.get_or_init(|| indexes);
            }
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
            return Ok(BackupProgress { failure, ..BackupProgress::default() });
        }
        let progress = self.group(group, self.store.steady_now()).requests.lock().submit(request);
        if !progress.is_done {
            self.requested.notify_one();
        }
        Ok(progress)
    }

    /// Returns the groups that this node leads.
    pub(crate) fn led_groups(&self) -> Vec<(GroupId, Arc<GroupBackup>)> {
        let led = self
            .store
            .replication()
            .leadership()
            .into_iter()
            .filter_map(|(group, (_, leads))| leads.then_some(group));
        let now = self.store.steady_now();
        led.map(|id| (id, self.group(id, now))).collect()
    }

    /// Returns the groups that this node leads, and those that it has led and not handed off yet.
    pub(crate) fn tracked_groups(&self) -> BTreeMap<GroupId, Arc<GroupBackup>> {
        self.led_groups();
        self.groups.lock().clone()
    }

    /// Returns the first of the failures that `failure` selects in the groups that this node leads. Each group has its own backoff.
    fn standing_failures(&self, failure: fn(&Failures) -> &Option<String>) -> GroupFailures {
        let mut failures = GroupFailures::default();
        for (id, group) in self.led_groups() {
            if let Some(cause) = failure(&group.failures.lock()) {
                failures.add(id, cause);
            }
        }
        failures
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
        let start_index =
            self.boot_indexes.get().unwrap_or(&self.start_indexes).get(&id).copied().unwrap_or_default();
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
        // A gap in the log or a takeover begins a timeline without a run, but the earlier ones can still be restored.
        let has_run = opened.has_run() || has_complete_run(&repository.group(id)).await?;
        *group.has_first_run.lock() = Some(has_run);
        // Runs now have a timeline to write to.
        self.requested.notify_one();
        Ok(opened)
    }

    /// Performs a backup run of a group if one is scheduled or requested.
    pub(crate) async fn save_accounts_of(&self, id: GroupId, group: &GroupBackup) -> backup::Result<()> {
        let began = self.store.steady_now();
        // There is no timeline until the log archive is open.
        let timeline =
            group.archive.lock().await.as_ref().map(|archive| (archive.line(), archive.last_run()));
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
        let files = self.writable_repository().await?.group(id);
        let source = self.paced_source(id);
        let progress = group.requests.lock().begin();
        let saved = files.save(line, scope, &source, &progress).await;
        let requested = match due {
            Due::Time => RequestedScope::All,
            Due::Request(requested) => requested,
        };
        group.requests.lock().end(began, saved.is_ok().then_some(requested));
        let (run, written) = saved?;
        group.failures.lock().accounts = None;
        self.counters.lock().written_bytes += written;
        if let Some(archive) = group.archive.lock().await.as_mut()
            && run.is_complete
        {
            archive.record_run(line, &run);
        }
        // Another node may have become the leader during the run.
        files.reconcile_manifest(&self.options.retention, self.store.steady_now()).await?;
        if !run.is_complete {
            return Ok(());
        }
        tracing::info!(group = id.0, written, "completed a backup run of all accounts of a group");
        group.times.lock().run = run.ended;
        *group.has_first_run.lock() = Some(true);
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

async fn has_complete_run(files: &backup::GroupFiles) -> backup::Result<bool> {
    for line in files.timelines().await?.into_iter().rev() {
        if files.runs(line).await?.iter().any(|run| run.is_complete) {
            return Ok(true);
        }
    }
    Ok(false)
}
