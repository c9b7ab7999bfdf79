//! Limits the deliveries that a node works on at once, while they delay its users.
//!
//! The node measures its own queues, so the limit accounts for its work as a follower, and does not depend on how many processes call it.
//! A delivery waits after its upload: a stream that is not read would block the others on its connection.

use std::time::Duration;

use mailstore::AccountId;
use throttle::{Lane, LanePlace, Shed};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};

/// The places that deliveries keep for each worker thread. Small ones need that many, because those that commit together share most of
/// their cost.
const PLACES_PER_WORKER: usize = 9;
/// A message takes one more place for each such part of its size, up to the maximum.
const PLACE_BYTES: u64 = 8 * 1024;
const MESSAGE_PLACES_MAX: usize = 32;
/// The pause between two measurements of the queues.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// A measurement ends after this time at the latest, because the lane widens while it gets none.
const TRIP_TIME_MAX: Duration = Duration::from_millis(80);
/// Deliveries may use the whole node once it has had no user for this long.
const USERS_GONE_AFTER: Duration = Duration::from_secs(5);

/// The deliveries' share of a node.
pub(crate) struct DeliveryShare {
    lane: Lane<AccountId>,
    places_min: usize,
    wait_max: Duration,
    /// Starts the measurements, which are useless within the minimum share.
    crowded: Notify,
}

impl DeliveryShare {
    pub(crate) fn new(wait_max: Duration) -> Self {
        let workers = Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
        Self {
            lane: Lane::default(),
            places_min: workers * PLACES_PER_WORKER,
            wait_max,
            crowded: Notify::new(),
        }
    }

    /// Waits for the turn of a message of this size. Accounts take turns.
    pub(crate) async fn enter(&self, account: AccountId, bytes: u64) -> Result<LanePlace<AccountId>, Shed> {
        if self.lane.is_filled_to(self.places_min) {
            self.crowded.notify_one();
        }
        let places = usize::try_from(1 + bytes / PLACE_BYTES).unwrap_or(usize::MAX).min(MESSAGE_PLACES_MAX);
        self.lane.take(account, places, Instant::now() + self.wait_max).await
    }

    /// Adapts the share. `trip` passes the queues that a login passes, and `has_had_user` tells whether a user has called since it was
    /// last asked. Never returns.
    pub(crate) async fn adapt<F: Future>(&self, trip: impl Fn() -> F, has_had_user: impl Fn() -> bool) {
        let mut last_user = None;
        loop {
            if !self.lane.is_filled_to(self.places_min) {
                self.crowded.notified().await;
            }
            // A timer is as late as a request would be that arrived at the same moment.
            let due = Instant::now() + SAMPLE_INTERVAL;
            sleep_until(due).await;
            drop(timeout_at(due + TRIP_TIME_MAX, trip()).await);
            if has_had_user() {
                last_user = Some(due);
            }
            if last_user.is_some_and(|at| at.elapsed() < USERS_GONE_AFTER) {
                self.lane.observe(due.elapsed(), self.places_min);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use parking_lot::Mutex;
    use tokio::time::timeout;

    use super::*;

    const WAIT_MAX: Duration = Duration::from_secs(20);

    /// Runs senders without pauses against one CPU, of which a delivery takes `cpu`. Returns their number, and the CPU's final backlog.
    async fn run(senders: u8, bytes: u64, cpu: Duration, has_users: bool) -> (u32, Duration) {
        let share = DeliveryShare::new(WAIT_MAX);
        let busy_until = Mutex::new(tokio::time::Instant::now());
        let queue = |work| {
            let mut until = busy_until.lock();
            *until = (*until).max(tokio::time::Instant::now()) + work;
            sleep_until(*until)
        };
        let delivered = Mutex::new(0);
        let send = async |sender| {
            while let Ok(_place) = share.enter(AccountId([sender; 16]), bytes).await {
                queue(cpu).await;
                *delivered.lock() += 1;
            }
            panic!("a delivery was deferred");
        };
        let trip = || queue(Duration::ZERO);
        let all = futures::future::join(join_all((0..senders).map(send)), share.adapt(trip, || has_users));
        assert!(timeout(WAIT_MAX * 2, all).await.is_err());
        (delivered.into_inner(), busy_until.into_inner() - tokio::time::Instant::now())
    }

    #[tokio::test(start_paused = true)]
    async fn users_wait_briefly_however_many_senders_there_are() {
        for senders in [12, 60, 200] {
            for (bytes, cpu) in [(2000, 4), (150_000, 25)] {
                let (delivered, backlog) = run(senders, bytes, Duration::from_millis(cpu), true).await;
                assert!(backlog <= Duration::from_millis(100), "{senders} of {bytes} bytes: {backlog:?}");
                assert!(u64::from(delivered) * cpu > 36_000, "the CPU stays busy");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn without_users_no_delivery_waits() {
        let (_, backlog) = run(200, 150_000, Duration::from_millis(25), false).await;
        assert!(backlog >= Duration::from_millis(25 * 198), "{backlog:?}");
    }
}
