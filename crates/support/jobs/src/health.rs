//! Remembers which jobs fail, and logs those that keep failing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::job::RoundError;

/// A job keeps failing once its failures in a row span this time. Elections and restarts of other nodes take less.
pub const FAILING_AFTER: Duration = Duration::from_mins(1);
/// The warning about such a job is repeated at most once in this time.
const WARNING_INTERVAL: Duration = Duration::from_mins(10);

/// The outcomes of a node's jobs. Clones share them.
#[derive(Clone, Default)]
pub struct JobHealth(Arc<Mutex<BTreeMap<&'static str, Option<Failures>>>>);

/// The state of one job.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JobStatus {
    /// Its name.
    pub name: &'static str,
    /// The time from its first failure in a row to the last. It is zero after a single failure, however long ago.
    pub failing_for: Duration,
    /// The error of its last round, if that has failed.
    pub error: Option<RoundError>,
}

/// The failures of a job since its last success.
struct Failures {
    first: Instant,
    span: Duration,
    error: RoundError,
    warned: Option<Instant>,
}

impl JobHealth {
    /// Returns all jobs that have started, by name.
    #[must_use]
    pub fn statuses(&self) -> Vec<JobStatus> {
        let jobs = self.0.lock();
        let statuses = jobs.iter().map(|(name, failures)| JobStatus {
            name,
            failing_for: failures.as_ref().map_or(Duration::ZERO, |failures| failures.span),
            error: failures.as_ref().map(|failures| failures.error.clone()),
        });
        statuses.collect()
    }

    /// Records the outcome of a round. Only a job that no [`Runner`](crate::Runner) drives calls this itself.
    pub fn record(&self, job: &'static str, outcome: Result<(), RoundError>) {
        let mut jobs = self.0.lock();
        let failures = jobs.entry(job).or_default();
        match outcome {
            Ok(()) => {
                if let Some(ended) = failures.take().filter(|ended| ended.warned.is_some()) {
                    tracing::info!(job, failed_for = ?ended.first.elapsed(), "a background job works again");
                }
            }
            Err(error) => {
                let first = failures
                    .as_ref()
                    .map_or_else(Instant::now, |earlier| earlier.first);
                let mut warned = failures.as_ref().and_then(|earlier| earlier.warned);
                let span = first.elapsed();
                if span >= FAILING_AFTER && warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
                    tracing::warn!(job, %error, failing_for = ?span, "a background job keeps failing; will retry");
                    warned = Some(Instant::now());
                } else {
                    tracing::debug!(job, %error, "a background job failed; will retry");
                }
                *failures = Some(Failures {
                    first,
                    span,
                    error,
                    warned,
                });
            }
        }
    }
}
