//! Limits how many long jobs each account runs at once.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use mailstore::AccountId;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A queue for each account that has jobs. Jobs start in the order of their arrival. Cheap to clone.
#[derive(Clone)]
pub struct AccountTurns {
    running_max: usize,
    queues: Arc<Mutex<BTreeMap<AccountId, Queue>>>,
}

struct Queue {
    /// Running and waiting jobs.
    jobs: usize,
    permits: Arc<Semaphore>,
}

/// A job's place in its account's queue, released on drop.
pub struct Turn {
    turns: AccountTurns,
    account: AccountId,
    permit: Option<OwnedSemaphorePermit>,
}

impl AccountTurns {
    /// Lets an account run `running_max` jobs at once, at least two. While it has a backlog, it runs half as many.
    #[must_use]
    pub fn new(running_max: usize) -> Self {
        Self { running_max: running_max.max(2), queues: Arc::default() }
    }

    /// Waits until the account may start another job.
    pub async fn take(&self, account: AccountId) -> Turn {
        let (permits, has_backlog) = {
            let mut queues = self.queues.lock();
            let queue = queues
                .entry(account)
                .or_insert_with(|| Queue { jobs: 0, permits: Arc::new(Semaphore::new(self.running_max)) });
            queue.jobs += 1;
            (Arc::clone(&queue.permits), queue.jobs > self.running_max)
        };
        // It exists during the wait, so that a cancelled job leaves the queue.
        let mut turn = Turn { turns: self.clone(), account, permit: None };
        turn.permit = permits.acquire_many_owned(1 + u32::from(has_backlog)).await.ok();
        turn
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if let Entry::Occupied(mut queue) = self.turns.queues.lock().entry(self.account) {
            queue.get_mut().jobs -= 1;
            if queue.get().jobs == 0 {
                queue.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn backlog_delays_only_its_own_account() {
        let turns = AccountTurns::new(2);
        let take = |account| turns.take(AccountId([account; 16])).boxed();
        let running = [take(1), take(1)].map(|job| job.now_or_never().expect("a turn"));
        let mut waiting = [take(1), take(1), take(1)];
        assert!(waiting.iter_mut().all(|job| job.now_or_never().is_none()));
        assert!(take(2).now_or_never().is_some());

        drop(running);
        let [first, cancelled, mut last] = waiting;
        let first = first.now_or_never().expect("a turn");
        drop(cancelled);
        assert!((&mut last).now_or_never().is_none(), "a backlog runs one job at a time");
        drop(first);
        assert!(last.now_or_never().is_some());
        assert!(turns.queues.lock().is_empty());
    }
}
