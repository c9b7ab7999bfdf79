//! Schedules the queues of accounts by due time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mailstore::GroupId;
use mailstore::limits::CLOCK_ERROR_MAX;
use mailstore::outgoing::OutgoingQueue;
use mailstore::time::Timestamp;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::queues::AccountQueue;

/// The accounts with queued work that this node has discovered. Holds one entry per account, regardless of its queue
/// length.
#[derive(Default)]
pub(crate) struct Schedule {
    queues: Mutex<Queues>,
    changed: Notify,
}

#[derive(Default)]
struct Queues {
    /// The time of the last search for a due queue.
    searched: Timestamp,
    known: BTreeMap<AccountQueue, Entry>,
    /// The unclaimed queues of each pool, ordered by due time.
    order: BTreeMap<SenderPool, BTreeSet<(Timestamp, AccountQueue)>>,
}

struct Entry {
    status: QueueStatus,
    holder: Holder,
}

/// Which senders serve a queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum SenderPool {
    Main,
    /// For queues whose last attempt has failed, so that no other queue waits behind them.
    Retry,
}

/// The last known state of a queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct QueueStatus {
    pub(crate) pool: SenderPool,
    /// When the queue is next due.
    pub(crate) due: Timestamp,
    /// The number of queued messages, and when the oldest was queued.
    pub(crate) waiting: u32,
    pub(crate) oldest: Timestamp,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Holder {
    Nobody,
    /// Claimed by a sender task.
    Sender,
    /// Claimed, and more mail may have been queued since the sender read it.
    StaleSender,
}

impl From<&OutgoingQueue> for QueueStatus {
    fn from(queue: &OutgoingQueue) -> Self {
        Self { pool: SenderPool::Main, due: queue.next.due, waiting: queue.waiting, oldest: queue.oldest }
    }
}

impl Schedule {
    /// Adds a discovered queue. If it is claimed, records that it may hold more mail.
    pub(crate) fn found(&self, queue: AccountQueue, status: QueueStatus) {
        let mut queues = self.queues.lock();
        let known = queues.known.get_mut(&queue);
        match known.filter(|entry| entry.holder != Holder::Nobody) {
            Some(entry) => entry.holder = Holder::StaleSender,
            None => queues.put(queue, status),
        }
        drop(queues);
        self.changed.notify_waiters();
    }

    /// Has a sender read a known queue again, because mail has been taken out of it.
    pub(crate) fn review(&self, queue: AccountQueue, now: Timestamp) {
        let known = self.queues.lock().known.get(&queue).map(|entry| entry.status);
        if let Some(status) = known {
            self.found(queue, QueueStatus { due: now, ..status });
        }
    }

    /// As [`next_in`](Self::next_in), for the main pool.
    pub(crate) async fn next(&self, now: impl Fn() -> Timestamp) -> AccountQueue {
        self.next_in(SenderPool::Main, now).await
    }

    /// Waits for the earliest queue of a pool to be due and claims it until it is released.
    pub(crate) async fn next_in(&self, pool: SenderPool, now: impl Fn() -> Timestamp) -> AccountQueue {
        loop {
            // Subscribe first, so that no change is missed.
            let changed = self.changed.notified();
            let due = match self.queues.lock().take(pool, now()) {
                Ok(queue) => return queue,
                Err(due) => due,
            };
            let left = due.map_or(Duration::MAX, |due| {
                // The clock may be stepped meanwhile.
                Duration::from_millis(due.0.saturating_sub(now().0)).min(Duration::from_mins(1))
            });
            let _ = tokio::time::timeout(left, changed).await;
        }
    }

    /// Releases a queue with its latest state; `None` if it is empty or another node leads it.
    pub(crate) fn release(&self, queue: AccountQueue, status: Option<QueueStatus>, now: Timestamp) {
        let mut queues = self.queues.lock();
        let entry = queues.known.remove(&queue);
        let behind = entry.filter(|entry| entry.holder == Holder::StaleSender);
        let again = behind.map(|entry| QueueStatus { due: now, ..status.unwrap_or(entry.status) });
        if let Some(status) = again.or(status) {
            queues.put(queue, status);
        }
        drop(queues);
        self.changed.notify_waiters();
    }

    /// Returns the number of queued messages in the groups that this node leads, and when the oldest was queued.
    pub(crate) fn waiting(&self, leads: impl Fn(GroupId) -> bool) -> (u64, Option<Timestamp>) {
        let queues = self.queues.lock();
        let led = queues.known.iter().filter(|(queue, _)| leads(queue.group));
        let statuses = led.map(|(_, entry)| entry.status);
        statuses.fold((0, None), |(waiting, oldest), status| {
            let oldest = oldest.map_or(status.oldest, |oldest| status.oldest.min(oldest));
            (waiting + u64::from(status.waiting), Some(oldest))
        })
    }

    /// Like [`waiting`](Self::waiting), for the queues that another schedule lacks.
    pub(crate) fn waiting_outside(&self, other: &Self, leads: impl Fn(GroupId) -> bool) -> u64 {
        let queues = self.queues.lock();
        let other = other.queues.lock();
        let own =
            queues.known.iter().filter(|(queue, _)| leads(queue.group) && !other.known.contains_key(queue));
        own.map(|(_, entry)| u64::from(entry.status.waiting)).sum()
    }
}

impl Queues {
    /// Inserts a queue as unclaimed, ordered by its due time.
    fn put(&mut self, queue: AccountQueue, status: QueueStatus) {
        let holder = Holder::Nobody;
        if let Some(before) = self.known.insert(queue, Entry { status, holder }) {
            self.pool(before.status.pool).remove(&(before.status.due, queue));
        }
        self.pool(status.pool).insert((status.due, queue));
    }

    fn pool(&mut self, pool: SenderPool) -> &mut BTreeSet<(Timestamp, AccountQueue)> {
        self.order.entry(pool).or_default()
    }

    /// Has the senders read every queue again, because the clock has been set back.
    fn make_all_due(&mut self, now: Timestamp) {
        let waiting = self.known.iter().filter(|(_, entry)| entry.holder == Holder::Nobody);
        for (queue, status) in waiting.map(|(queue, entry)| (*queue, entry.status)).collect::<Vec<_>>() {
            self.put(queue, QueueStatus { due: now, ..status });
        }
    }

    /// Claims the earliest queue of a pool.
    ///
    /// # Errors
    /// If none is due: the next due time, if there is one.
    fn take(&mut self, pool: SenderPool, now: Timestamp) -> Result<AccountQueue, Option<Timestamp>> {
        if std::mem::replace(&mut self.searched, now) > now.after(CLOCK_ERROR_MAX) {
            self.make_all_due(now);
        }
        let Some((due, queue)) = self.pool(pool).first().copied() else {
            return Err(None);
        };
        if due > now {
            return Err(Some(due));
        }
        self.pool(pool).pop_first();
        if let Some(entry) = self.known.get_mut(&queue) {
            entry.holder = Holder::Sender;
        }
        Ok(queue)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use mailstore::AccountId;

    use super::*;

    fn queue(number: u8) -> AccountQueue {
        AccountQueue { group: GroupId(number.into()), account: AccountId([number; 16]) }
    }

    fn status(due: u64) -> QueueStatus {
        QueueStatus { pool: SenderPool::Main, due: Timestamp(due), waiting: 2, oldest: Timestamp(due / 2) }
    }

    #[tokio::test(start_paused = true)]
    async fn earliest_due_queue_is_claimed_first_and_once() {
        let schedule = Schedule::default();
        for (number, due) in [(1, 30), (2, 10), (3, 20)] {
            schedule.found(queue(number), status(due));
        }
        schedule.found(queue(1), status(5));
        let next = |now| schedule.next(|| Timestamp(now)).now_or_never();
        assert_eq!([next(20), next(20), next(20)], [1, 2, 3].map(|number| Some(queue(number))));
        assert_eq!(next(99), None);
        assert_eq!(schedule.waiting(|_| true), (6, Some(Timestamp(2))));
        assert_eq!(schedule.waiting(|group| group == GroupId(3)), (2, Some(Timestamp(10))));
        schedule.release(queue(1), None, Timestamp(20));
        schedule.release(queue(2), Some(status(40)), Timestamp(20));
        assert_eq!((next(39), next(40)), (None, Some(queue(2))));
    }

    #[tokio::test(start_paused = true)]
    async fn mail_queued_while_claimed_is_not_missed() {
        let schedule = Schedule::default();
        let next = || schedule.next(|| Timestamp(20)).now_or_never();
        for last in [None, Some(status(99))] {
            schedule.found(queue(1), status(10));
            assert_eq!(next(), Some(queue(1)));
            schedule.found(queue(1), status(10));
            assert_eq!(next(), None);
            schedule.release(queue(1), last, Timestamp(20));
            assert_eq!(next(), Some(queue(1)));
            schedule.release(queue(1), None, Timestamp(20));
            assert_eq!(next(), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiter_wakes_on_due_time_and_on_new_queue() {
        let (schedule, begun) = (Schedule::default(), tokio::time::Instant::now());
        let now = || Timestamp(u64::try_from(begun.elapsed().as_millis()).expect("a short time"));
        schedule.found(queue(1), status(60_000));
        let finding = async {
            tokio::time::sleep(Duration::from_secs(5)).await;
            schedule.found(queue(2), status(10_000));
        };
        let (first, ()) = tokio::join!(schedule.next(now), finding);
        assert_eq!(first, queue(2));
        assert!(now() < Timestamp(20_000));
        assert_eq!(schedule.next(now).await, queue(1));
        assert!(now() >= Timestamp(60_000));
    }
}
