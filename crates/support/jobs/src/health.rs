//! Remembers which jobs fail or hang, and logs them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::hang::with_steps;
use crate::job::RoundError;
use crate::name::{JobName, Progress};

/// A failure is reported once it has lasted this long. Elections and restarts of other nodes take less.
pub const FAILING_AFTER: Duration = Duration::from_mins(1);
/// The first pause after a failure of a job that runs rarely. It lets a passing failure end before it is reported.
pub const EARLY_RETRY: Duration = Duration::from_secs(30);
/// The warning about a job is repeated at most once in this time.
const WARNING_INTERVAL: Duration = Duration::from_mins(10);
/// Interval between the checks for jobs that need a warning although no round has ended.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The outcomes of a node's jobs. Clones share them.
#[derive(Clone, Default)]
pub struct JobHealth(Arc<Mutex<BTreeMap<JobName, JobState>>>);

/// The state of one job.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JobStatus {
    /// The job's name.
    pub name: JobName,
    /// The time since the job's first failure in a row, or since the last progress of a round that hangs; zero if it works.
    pub failing_for: Duration,
    /// That a round hangs, or else the error of the job's last round, if that has failed.
    pub error: Option<RoundError>,
}

#[derive(Default)]
struct JobState {
    failures: Option<Failures>,
    /// The rounds that are running, by their numbers, and so the oldest first.
    running: BTreeMap<u64, RoundTimes>,
    rounds_begun: u64,
    /// When the present trouble was last logged.
    warned: Option<Instant>,
}

/// The failures of a job since its last success.
struct Failures {
    first: Instant,
    last: Instant,
    error: RoundError,
}

struct RoundTimes {
    began: Instant,
    progressed: Instant,
}

/// Ends the watch over a round when it is dropped.
struct WatchedRound<'a> {
    health: &'a JobHealth,
    job: JobName,
    number: u64,
}

impl JobHealth {
    /// Returns all jobs that have started, by name.
    #[must_use]
    pub fn statuses(&self) -> Vec<JobStatus> {
        let jobs = self.0.lock();
        jobs.iter().map(|(job, state)| state.status(*job)).collect()
    }

    /// Records the outcome of a round. Only a job that no [`Runner`](crate::Runner) drives calls this itself.
    pub fn record(&self, job: JobName, outcome: Result<(), RoundError>) {
        let mut jobs = self.0.lock();
        let state = jobs.entry(job).or_default();
        state.failures = outcome.err().map(|error| {
            tracing::debug!(job = job.as_str(), %error, "a background job failed; will retry");
            let last = Instant::now();
            let first = state.failures.as_ref().map_or(last, |earlier| earlier.first);
            Failures { first, last, error }
        });
        state.log_change(job);
    }

    /// Runs a round, and reports the job while that hangs. Only a job that no [`Runner`](crate::Runner) drives calls this itself.
    ///
    /// A hung round is not cancelled, since what it waits for, such as a blocked thread, would hold the next one up as well.
    pub async fn watch<T>(&self, job: JobName, round: impl Future<Output = T>) -> T {
        let _watched = WatchedRound::begin(self, job);
        match job.progress() {
            Progress::Short | Progress::Marked => round.await,
            Progress::Steps | Progress::LongSteps => self.count_steps(job, round).await,
        }
    }

    /// Runs `work`, and notes progress of the job's round whenever something that `work` awaits wakes it.
    pub async fn count_steps<T>(&self, job: JobName, work: impl Future<Output = T>) -> T {
        with_steps(work, || self.note_progress(job)).await
    }

    /// Logs the jobs that hang, or that wait long for their retry. Never returns.
    pub fn keep_logging(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                for (job, state) in self.0.lock().iter_mut() {
                    state.log_change(*job);
                }
            }
        })
    }

    fn note_progress(&self, job: JobName) {
        for round in self.0.lock().entry(job).or_default().running.values_mut() {
            round.progressed = Instant::now();
        }
    }
}

impl JobState {
    fn status(&self, job: JobName) -> JobStatus {
        let failing_for = self.failing_for(job);
        match self.hung_for(job) {
            Some(hung_for) => JobStatus {
                name: job,
                failing_for: failing_for.max(hung_for),
                error: Some(RoundError::hung(hung_for)),
            },
            None => JobStatus {
                name: job,
                failing_for,
                error: self.failures.as_ref().map(|failures| failures.error.clone()),
            },
        }
    }

    fn failing_for(&self, job: JobName) -> Duration {
        let Some(failures) = &self.failures else {
            return Duration::ZERO;
        };
        // A retry that takes hours may yet succeed, so the failure does not age while a long round runs.
        let until = match self.running.values().next() {
            Some(retry) if job.progress() != Progress::Short => retry.began.max(failures.last),
            _ => Instant::now(),
        };
        until.duration_since(failures.first)
    }

    fn hung_for(&self, job: JobName) -> Option<Duration> {
        let idle = self.running.values().map(|round| round.progressed.elapsed()).max();
        idle.filter(|idle| *idle >= job.progress().hung_after())
    }

    fn log_change(&mut self, job: JobName) {
        let is_hung = self.hung_for(job).is_some();
        let JobStatus { failing_for, error, .. } = self.status(job);
        let job = job.as_str();
        let Some(error) = error else {
            if self.warned.take().is_some() {
                tracing::info!(job, "a background job works again");
            }
            return;
        };
        if failing_for < FAILING_AFTER
            || self.warned.is_some_and(|warned| warned.elapsed() < WARNING_INTERVAL)
        {
            return;
        }
        self.warned = Some(Instant::now());
        if is_hung {
            tracing::warn!(job, %error, "a background job hangs; its work is delayed");
        } else {
            tracing::warn!(job, %error, ?failing_for, "a background job keeps failing; will retry");
        }
    }
}

impl<'a> WatchedRound<'a> {
    fn begin(health: &'a JobHealth, job: JobName) -> Self {
        let mut jobs = health.0.lock();
        let state = jobs.entry(job).or_default();
        let number = state.rounds_begun;
        state.rounds_begun += 1;
        let began = Instant::now();
        state.running.insert(number, RoundTimes { began, progressed: began });
        Self { health, job, number }
    }
}

impl Drop for WatchedRound<'_> {
    fn drop(&mut self) {
        self.health.0.lock().entry(self.job).or_default().running.remove(&self.number);
    }
}
