//! The pool for blocking work: table reads, content reads and password hashing.

use std::sync::Arc;

use consensus::{CallCost, InlineGate};
use futures::future::BoxFuture;
use mailstore::StoreError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::{JoinError, JoinSet};
use tracing::Instrument;

use crate::environment::BlockingWork;
use crate::pool_waits::PoolWaits;

/// A bounded pool. Work beyond `running` is queued; work beyond `waiting` is rejected.
#[derive(Clone)]
pub struct Pool {
    mode: BlockingWork,
    inline_gate: Arc<InlineGate>,
    running: Arc<Semaphore>,
    admitted: Arc<Semaphore>,
    waits: Option<PoolWaits>,
}

impl Pool {
    /// Creates a pool with the given concurrency and queue length.
    #[must_use]
    pub fn new(mode: BlockingWork, running: usize, waiting: usize) -> Self {
        Self {
            mode,
            inline_gate: Arc::default(),
            running: Arc::new(Semaphore::new(running.max(1))),
            admitted: Arc::new(Semaphore::new(running.max(1) + waiting)),
            waits: None,
        }
    }

    /// Makes the pool's threads report to `waits` what they spend their time on.
    #[must_use]
    pub fn reporting_to(self, waits: PoolWaits) -> Self {
        Self { waits: Some(waits), ..self }
    }

    /// Runs the work on a blocking thread, or inline if the environment has no threads.
    ///
    /// # Errors
    /// [`StoreError::Overloaded`] when the queue is full.
    pub async fn run<T, W>(&self, work: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        self.run_as(CallCost::Long, work).await
    }

    /// Waits as long as work would wait for a thread.
    pub async fn wait_for_turn(&self) {
        drop(self.running.acquire().await);
    }

    /// As [`run`](Self::run), but runs short work inline as long as it is measured to be fast.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub async fn run_as<T, W>(&self, effort: CallCost, work: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        let admitted = Arc::clone(&self.admitted).try_acquire_owned().map_err(|_| StoreError::Overloaded)?;
        let Ok(running) = Arc::clone(&self.running).try_acquire_owned() else {
            let (job, result) = job_of(work);
            self.queue(job, admitted).await?;
            return result.await.map_err(|_| failed("it was dropped"));
        };
        if self.mode == BlockingWork::Inline {
            return Ok(work());
        }
        if effort == CallCost::Short && self.inline_gate.allows_inline() {
            return self.inline_gate.measure(work).map_err(|_| failed("it panicked"));
        }
        let waits = self.waits.clone();
        let task = tokio::task::spawn_blocking(move || {
            let _timer = waits.as_ref().map(PoolWaits::time_job);
            let result = work();
            drop((running, admitted));
            result
        });
        task.await.map_err(|error| task_error(&error))
    }

    /// Waits for a thread, and runs a job on it.
    fn queue(&self, job: Job, admitted: OwnedSemaphorePermit) -> BoxFuture<'static, Result<(), StoreError>> {
        let mode = self.mode;
        let running = Arc::clone(&self.running);
        let waits = self.waits.clone();
        independently(Box::pin(async move {
            let running = running.acquire_owned().await;
            let job = move || {
                let _timer = waits.as_ref().map(PoolWaits::time_job);
                job();
                drop((running, admitted));
            };
            match mode {
                BlockingWork::Threads => {
                    tokio::task::spawn_blocking(job).await.map_err(|error| task_error(&error))?
                }
                BlockingWork::Inline => job(),
            }
            Ok(())
        }))
    }
}

/// Work whose types are erased, so that the code which queues it is compiled once.
type Job = Box<dyn FnOnce() + Send>;

fn job_of<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> (Job, oneshot::Receiver<T>) {
    let (sender, result) = oneshot::channel();
    // The receiver is gone if the caller was cancelled.
    (Box::new(move || drop(sender.send(work()))), result)
}

/// Lets work go on while its caller does not poll it, and cancels it when the caller is dropped.
///
/// A semaphore gives its permit to the next waiter even if nobody polls that. So the read-ahead of a stream whose client is slow would keep
/// a thread from everybody else.
pub fn independently<T: Send + 'static>(
    mut work: BoxFuture<'static, Result<T, StoreError>>,
) -> BoxFuture<'static, Result<T, StoreError>> {
    Box::pin(async move {
        if let std::task::Poll::Ready(result) = futures::poll!(&mut work) {
            return result;
        }
        let mut task = JoinSet::new();
        task.spawn(work.in_current_span());
        let ended = task.join_next().await.expect("invariant: one task");
        ended.map_err(|error| task_error(&error))?
    })
}

fn task_error(error: &JoinError) -> StoreError {
    // Such a task is only cancelled at shutdown.
    if error.is_cancelled() { StoreError::unavailable("the process is shutting down") } else { failed(error) }
}

fn failed(reason: impl std::fmt::Display) -> StoreError {
    StoreError::Internal(format!("blocking work failed: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_is_rejected_when_queue_is_full() {
        let pool = Pool::new(BlockingWork::Threads, 1, 1);
        let (release, blocked) = std::sync::mpsc::sync_channel::<()>(0);
        let first = pool.run(move || blocked.recv().is_ok());
        let second = pool.run(|| true);
        let third = async {
            let refused = pool.run(|| true).await;
            release.send(()).expect("the first job waits");
            refused
        };
        let (first, second, third) = futures::join!(biased_first(first), second, third);
        assert_eq!((first, second, third), (Ok(true), Ok(true), Err(StoreError::Overloaded)));
    }

    #[tokio::test]
    async fn waiter_that_nobody_polls_keeps_no_thread() {
        let pool = Pool::new(BlockingWork::Threads, 1, 2);
        let (release, blocked) = std::sync::mpsc::sync_channel::<()>(1);
        let mut first = Box::pin(pool.run(move || blocked.recv().is_ok()));
        let mut neglected = Box::pin(pool.run(|| true));
        assert!(futures::poll!(&mut first).is_pending() && futures::poll!(&mut neglected).is_pending());
        release.send(()).expect("the first job waits");
        assert_eq!(pool.run(|| true).await, Ok(true));
        assert_eq!((first.await, neglected.await), (Ok(true), Ok(true)));
    }

    async fn biased_first<T>(work: impl Future<Output = T>) -> T {
        work.await
    }
}
