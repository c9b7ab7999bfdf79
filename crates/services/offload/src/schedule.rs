//! The background jobs, and the daily run over the groups that a node leads.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use jobs::{Job, JobName, Round, Runner, Schedule};
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId};
use replicas::GroupFailures;

use crate::error::OffloadError;
use crate::offloader::Offloader;
use crate::tally::{Tally, is_deposed};

/// Pause before a group that waits for its backup or for a node is tried again. Its failure is reported until then.
const PAUSED_RETRY_DELAY: Duration = Duration::from_secs(15);

/// Makes the daily runs, and repeats those that have failed.
struct Runs(Arc<Offloader>);

#[async_trait]
impl Job for Runs {
    async fn round(&mut self) -> Round {
        self.0.run_due_groups().await;
        // Each group has its own time for a retry, until which its failure stands.
        let mut failures = GroupFailures::default();
        for (group, state) in &self.0.state.lock().groups {
            if let Some(error) = &state.failure {
                failures.add(*group, error);
            }
        }
        failures.into_round(self.0.retry_interval())
    }

    async fn woken(&mut self) {
        self.0.until_paused().await;
    }
}

impl Offloader {
    /// Starts the jobs that keep the claim to the bucket, offload old mail, and look after the packs and the cache.
    pub fn spawn_jobs(self: &Arc<Self>, runner: &mut Runner) {
        let interval = self.retry_interval();
        let runs = Schedule::new(JobName::OffloadRuns, interval, interval).starting_after(interval);
        runner.spawn(runs, Runs(Arc::clone(self)));
        self.spawn_claim(runner);
        self.spawn_scrub(runner);
        self.spawn_making_room(runner);
        self.spawn_cache_jobs(runner);
    }

    /// Starts a job without a state of its own.
    pub(crate) fn spawn<F>(
        self: &Arc<Self>,
        runner: &mut Runner,
        schedule: Schedule,
        round: fn(Arc<Self>) -> F,
    ) where
        F: Future<Output = Round> + Send + 'static,
    {
        let offloader = Arc::clone(self);
        runner.spawn(schedule, move || round(Arc::clone(&offloader)));
    }

    /// Returns the interval at which work that has failed is looked at again.
    pub(crate) fn retry_interval(&self) -> Duration {
        self.options.times.claim_interval / 12
    }

    async fn until_paused(&self) {
        loop {
            tokio::time::sleep(PAUSED_RETRY_DELAY).await;
            if self
                .state
                .lock()
                .groups
                .values()
                .any(|group| matches!(group.failure, Some(OffloadError::Paused(_))))
            {
                return;
            }
        }
    }

    /// Scans the groups whose day has come, and works on the accounts that are left.
    async fn run_due_groups(&self) {
        let led = self.led_groups();
        let now = self.store.steady_now();
        // As the scrub counts them, so that no day's share of the packs is skipped.
        let day = |time: Timestamp| u128::from(time.0) / self.options.times.run_pause.as_millis().max(1);
        self.state.lock().groups.retain(|group, _| led.contains(group));
        for group in &led {
            let scanned = self.state.lock().groups.get(group).and_then(|state| state.scanned);
            if scanned.map(day) != Some(day(now)) {
                let (due, outcome) = match self.survey(OffloadTask::Run, *group).await {
                    Ok(survey) => (survey.due, Ok(())),
                    Err(error) => (Vec::new(), Err(error.into())),
                };
                let mut state = self.state.lock();
                let state = state.groups.entry(*group).or_default();
                state.scanned = outcome.is_ok().then_some(now);
                state.due = due;
                state.retry_at = now;
                state.failure = outcome.err().filter(|error| !is_deposed(error));
            }
        }
        let tally = Tally::default();
        for group in led {
            let due = self
                .state
                .lock()
                .groups
                .get(&group)
                .filter(|state| state.retry_at <= now)
                .map(|state| state.due.clone());
            if let Some(mut due) = due.filter(|due| !due.is_empty()) {
                let worked = self.work_in_group(OffloadTask::Run, group, &mut due, &tally).await;
                if let Some(error) = worked.as_ref().err().filter(|error| !is_deposed(error)) {
                    tracing::warn!(group = group.0, %error, "failed to offload old mail; will retry");
                }
                self.record_run(group, due, &worked);
            }
        }
        let OffloadProgress { offloaded, retired, deleted, .. } = tally.into_inner();
        if offloaded + retired + deleted > 0 {
            tracing::info!(offloaded, retired, deleted, "maintained the packs of old mail");
        }
    }

    pub(crate) fn record_run(&self, group: GroupId, due: Vec<AccountId>, outcome: &Result<(), OffloadError>) {
        let mut state = self.state.lock();
        let now = self.store.steady_now();
        let failure = outcome.clone().err().filter(|error| !is_deposed(error));
        state.failures += u64::from(failure.is_some());
        let group = state.groups.entry(group).or_default();
        // An attempt may build a pack, and leave it pending.
        let is_costly = matches!(failure, Some(OffloadError::Damaged(..) | OffloadError::Bucket(_)));
        group.retry_at = if is_costly { now.after(self.options.times.claim_interval) } else { now };
        // Without an account to repeat, only another scan ends the failure.
        if failure.is_some() && due.is_empty() {
            group.scanned = None;
        }
        group.due = due;
        group.failure = failure;
    }
}
