//! Drives jobs.

use futures::future::BoxFuture;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use crate::health::JobHealth;
use crate::job::{Job, Schedule};

/// Owns the tasks of some jobs. Dropping it ends them.
pub struct Runner {
    health: JobHealth,
    tasks: JoinSet<()>,
}

impl Runner {
    /// Returns a runner without jobs, which records their outcomes in `health`.
    #[must_use]
    pub fn new(health: &JobHealth) -> Self {
        Self { health: health.clone(), tasks: JoinSet::new() }
    }

    /// Starts a job in a task of its own, so that its rounds delay no other job.
    pub fn spawn(&mut self, schedule: Schedule, job: impl Job + 'static) {
        self.spawn_boxed(schedule, Box::new(job));
    }

    fn spawn_boxed(&mut self, schedule: Schedule, job: Box<dyn Job>) {
        self.tasks.spawn(self.health.drive(schedule, job).in_current_span());
    }

    /// Waits until the token is cancelled, and then until all jobs have been dropped. It passes the panic of a job on, so that no process
    /// runs without one of its jobs.
    pub fn run(mut self, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            while let Some(Some(ended)) = stop.run_until_cancelled(self.tasks.join_next()).await {
                if let Some(panic) = ended.err().and_then(|error| error.try_into_panic().ok()) {
                    std::panic::resume_unwind(panic);
                }
            }
            stop.cancelled().await;
            self.tasks.shutdown().await;
        })
    }
}

impl JobHealth {
    /// Runs a job in the caller's task, for a caller that has a thread of its own. Never returns.
    pub fn drive<'a>(&self, schedule: Schedule, mut job: Box<dyn Job + 'a>) -> BoxFuture<'a, ()> {
        let health = self.clone();
        Box::pin(async move {
            // The metric has a series for the job from now on.
            health.record(schedule.name, Ok(()));
            let mut pause = schedule.delay;
            let mut failures = 0_u32;
            loop {
                if pause.is_zero() {
                    tokio::task::yield_now().await;
                } else {
                    drop(timeout(pause, job.woken()).await);
                }
                let round = health.watch(schedule.name, job.round()).await;
                if let Ok(next) = round {
                    pause = next;
                    if schedule.resets_backoff {
                        failures = 0;
                    }
                } else {
                    pause = schedule.backoff.pause(failures);
                    failures = failures.saturating_add(1);
                }
                health.record(schedule.name, round.map(drop));
            }
        })
    }
}
