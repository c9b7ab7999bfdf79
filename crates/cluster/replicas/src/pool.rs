//! The pool for blocking work: table reads, content reads and password hashing.

use std::sync::Arc;

use consensus::{CallCost, InlineGate};
use mailstore::StoreError;
use tokio::sync::Semaphore;

use crate::environment::BlockingWork;

/// A bounded pool. Work beyond `running` is queued; work beyond `waiting` is rejected.
#[derive(Clone)]
pub struct Pool {
    mode: BlockingWork,
    inline_gate: Arc<InlineGate>,
    running: Arc<Semaphore>,
    admitted: Arc<Semaphore>,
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
        }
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
        let admitted = Arc::clone(&self.admitted)
            .try_acquire_owned()
            .map_err(|_| StoreError::Overloaded)?;
        let running = Arc::clone(&self.running).acquire_owned().await;
        if self.mode == BlockingWork::Inline {
            return Ok(work());
        }
        let failed = |reason: String| StoreError::Internal(format!("blocking work failed: {reason}"));
        if effort == CallCost::Short && self.inline_gate.allows_inline() {
            return self
                .inline_gate
                .measure(work)
                .map_err(|_| failed("it panicked".to_owned()));
        }
        let task = tokio::task::spawn_blocking(move || {
            let result = work();
            drop((running, admitted));
            result
        });
        task.await.map_err(|error| match error.is_cancelled() {
            // A blocking task is only cancelled before it starts, at shutdown.
            true => StoreError::unavailable("the process is shutting down"),
            false => failed(error.to_string()),
        })
    }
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
        assert_eq!(
            (first, second, third),
            (Ok(true), Ok(true), Err(StoreError::Overloaded))
        );
    }

    async fn biased_first<T>(work: impl Future<Output = T>) -> T {
        work.await
    }
}
