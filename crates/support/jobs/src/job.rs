//! What the runner needs to know of a job.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use throttle::Backoff;

use crate::name::JobName;

/// The pause of a job that runs again only when it is [woken](Job::woken).
pub const NEVER: Duration = Duration::MAX;

/// The pause before the next round, or why this one has failed.
///
/// A round that has nothing to do, or that waits for something which takes its time, has not failed.
pub type Round = Result<Duration, RoundError>;

/// The cause of a failed round, in words for an operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RoundError(String);

impl RoundError {
    /// Returns the failure of one item of a round, such as a group.
    pub fn of(item: impl fmt::Display, cause: impl fmt::Display) -> Self {
        Self(format!("{item}: {cause}"))
    }

    pub(crate) fn hung(idle: Duration) -> Self {
        Self(format!("its round hangs, and has made no progress for {} minutes", idle.as_secs() / 60))
    }
}

impl<E: Error> From<E> for RoundError {
    fn from(error: E) -> Self {
        Self(log_lines::with_causes(&error))
    }
}

impl fmt::Display for RoundError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// Periodic work. A closure that returns a round is a job without state.
#[async_trait]
pub trait Job: Send {
    /// Does one round. It may be dropped at any await, when the process stops.
    async fn round(&mut self) -> Round;

    /// Completes when the present pause should end early, even that after a failure. It must be cancel-safe.
    async fn woken(&mut self) {
        std::future::pending().await
    }
}

#[async_trait]
impl<C, F> Job for C
where
    C: FnMut() -> F + Send,
    F: Future<Output = Round> + Send,
{
    async fn round(&mut self) -> Round {
        self().await
    }
}

/// A job's name, its start and its retries.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    pub(crate) name: JobName,
    pub(crate) delay: Duration,
    pub(crate) backoff: Backoff,
    pub(crate) resets_backoff: bool,
}

impl Schedule {
    /// Returns the schedule of a job that starts at once. The pause after a failure doubles from `retry_min` to `retry_max`, and a success
    /// resets it.
    #[must_use]
    pub const fn new(name: JobName, retry_min: Duration, retry_max: Duration) -> Self {
        Self {
            name,
            delay: Duration::ZERO,
            backoff: Backoff::new(retry_min, retry_max),
            resets_backoff: true,
        }
    }

    /// Delays the first round.
    #[must_use]
    pub const fn starting_after(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// Lets no success reset the backoff, for costly rounds that may fail and succeed in turn.
    #[must_use]
    pub const fn keeping_backoff(mut self) -> Self {
        self.resets_backoff = false;
        self
    }
}
