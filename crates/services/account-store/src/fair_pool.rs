//! Admits long work to the content pool, so that accounts take turns and threads remain for short reads.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use futures::future::try_join_all;
use mailstore::{AccountId, StoreError};
use replicas::{Pool, independently};
use router::AccountTurns;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// Work that can be interrupted gives up its thread after this time, and queues again.
const TIME_SLICE: Duration = Duration::from_millis(20);
/// The smallest share: the two threads that any account may have, and one for the others.
const THREADS_MIN: usize = 3;
/// The number of threads on which [`FairPool::run_each`] works.
const WORKERS: usize = 8;

/// The time for which work may keep its thread.
pub struct TimeSlice(Instant);

impl TimeSlice {
    /// Starts a time slice. Call this on the thread that does the work.
    #[must_use]
    pub fn begin() -> Self {
        Self(Instant::now())
    }

    /// Returns whether the work should give up its thread.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.0.elapsed() >= TIME_SLICE
    }
}

/// A share of the content pool for one kind of long work.
pub struct FairPool {
    pool: Pool,
    turns: AccountTurns,
    threads: Arc<Semaphore>,
}

impl FairPool {
    pub(crate) fn new(pool: Pool, threads: usize, threads_per_account: usize) -> Self {
        Self {
            pool,
            turns: AccountTurns::new(threads_per_account),
            threads: Arc::new(Semaphore::new(threads.max(THREADS_MIN))),
        }
    }

    /// Runs blocking work when it is the account's turn.
    ///
    /// # Errors
    /// [`StoreError::Overloaded`] when other work has filled the queue of the content pool.
    pub async fn run<T, W>(&self, account: AccountId, work: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        let pool = self.pool.clone();
        let turns = self.turns.clone();
        let threads = Arc::clone(&self.threads);
        let mut admission =
            Box::pin(async move { (turns.take(account).await, threads.acquire_owned().await) });
        // The work continues if its caller is cancelled, so it holds the turn itself.
        let in_turn = |held| {
            move || {
                let _held = held;
                work()
            }
        };
        match futures::poll!(&mut admission) {
            Poll::Ready(held) => pool.run(in_turn(held)).await,
            Poll::Pending => {
                independently(Box::pin(async move { pool.run(in_turn(admission.await)).await })).await
            }
        }
    }

    /// Runs blocking work for each item, on several threads and in time slices. Returns the results in order.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub async fn run_each<I, T, W>(
        &self,
        account: AccountId,
        items: Vec<I>,
        work: W,
    ) -> Result<Vec<T>, StoreError>
    where
        I: Send + Sync + 'static,
        T: Send + 'static,
        W: Fn(&I) -> T + Send + Sync + 'static,
    {
        let count = items.len();
        let shared = Arc::new((items, work, AtomicUsize::new(0)));
        let worker = |_| async {
            let mut results = Vec::new();
            while shared.2.load(Ordering::Relaxed) < count {
                let shared = Arc::clone(&shared);
                let some = move || take_items(&shared.0, &shared.1, &shared.2);
                results.append(&mut self.run(account, some).await?);
            }
            Ok::<_, StoreError>(results)
        };
        let results = try_join_all((0..WORKERS.min(count)).map(worker)).await?;
        let mut results: Vec<_> = results.into_iter().flatten().collect();
        results.sort_unstable_by_key(|(position, _)| *position);
        Ok(results.into_iter().map(|(_, result)| result).collect())
    }
}

/// Works on the next items for one time slice, and returns their positions and results.
fn take_items<I, T>(items: &[I], work: &impl Fn(&I) -> T, next: &AtomicUsize) -> Vec<(usize, T)> {
    let slice = TimeSlice::begin();
    let mut results = Vec::new();
    loop {
        let position = next.fetch_add(1, Ordering::Relaxed);
        let Some(item) = items.get(position) else {
            return results;
        };
        results.push((position, work(item)));
        if slice.is_over() {
            return results;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use futures::FutureExt;
    use replicas::BlockingWork;

    use super::*;

    #[tokio::test]
    async fn waiters_that_nobody_polls_keep_neither_turns_nor_threads() {
        let pool = FairPool::new(Pool::new(BlockingWork::Threads, 32, 0), THREADS_MIN, 2);
        let gate = Arc::new(parking_lot::RwLock::new(()));
        let mut neglected = Vec::new();
        {
            let _closed = gate.write();
            for account in [1, 1, 1, 2, 3, 4, 5, 6] {
                let gate = Arc::clone(&gate);
                let mut job = Box::pin(pool.run(AccountId([account; 16]), move || drop(gate.read())));
                assert!((&mut job).now_or_never().is_none());
                neglected.push(job);
            }
        }
        assert_eq!(pool.run(AccountId([1; 16]), || ()).await, Ok(()));
        assert!(try_join_all(neglected).await.is_ok());
    }

    #[tokio::test]
    async fn items_are_worked_on_concurrently_and_returned_in_order() {
        let pool = FairPool::new(Pool::new(BlockingWork::Threads, 32, 0), 12, 16);
        let all_workers = Barrier::new(WORKERS);
        let double = move |item: &usize| {
            all_workers.wait();
            2 * item
        };
        let doubled = pool.run_each(AccountId([1; 16]), (0..3 * WORKERS).collect(), double).await;
        assert_eq!(doubled, Ok((0..3 * WORKERS).map(|item| 2 * item).collect()));
    }
}
