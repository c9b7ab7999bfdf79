//! Delays transfers so that they stay within a rate.

use std::num::NonZeroU64;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{Cost, TokenBucket};

/// A caller at most this far ahead of the rate does not sleep. Timers have millisecond resolution, far coarser than the
/// budget of a small message.
pub(crate) const LEAD_MAX: Duration = Duration::from_millis(10);

/// Limits the bytes per second of background work, so that it does not starve clients. Idle time gives no credit.
#[derive(Debug)]
pub struct Pacer {
    bytes_per_second: NonZeroU64,
    created: Instant,
    bucket: Mutex<TokenBucket>,
}

impl Pacer {
    /// Creates a pacer with a rate in bytes per second.
    #[must_use]
    pub fn new(bytes_per_second: NonZeroU64) -> Self {
        Self { bytes_per_second, created: Instant::now(), bucket: Mutex::default() }
    }

    /// Counts `bytes`, and sleeps until they are within the rate.
    pub async fn consume(&self, bytes: u64) {
        let [_, after] = self.reserve(bytes);
        sleep_unless_short(after).await;
    }

    /// Counts `bytes` that are about to be sent, and sleeps until all earlier ones are within the rate.
    pub async fn acquire(&self, bytes: u64) {
        let [before, _] = self.reserve(bytes);
        sleep_unless_short(before).await;
    }

    /// Sleeps until the bytes counted so far are within the rate.
    pub async fn ready(&self) {
        self.consume(0).await;
    }

    /// Counts `bytes` without sleeping. The next call of [`ready`](Self::ready) waits for them, even if this caller is
    /// cancelled.
    pub fn charge(&self, bytes: u64) {
        self.reserve(bytes);
    }

    /// Counts `bytes`, and returns how far the transfers are ahead of the rate without and with them.
    fn reserve(&self, bytes: u64) -> [Duration; 2] {
        let now = self.created.elapsed();
        let mut bucket = self.bucket.lock();
        let before = bucket.refill_time(now);
        bucket.take(Cost::of(bytes, self.bytes_per_second.get(), Duration::from_secs(1)), now);
        [before, bucket.refill_time(now)]
    }
}

async fn sleep_unless_short(lead: Duration) {
    if lead > LEAD_MAX {
        tokio::time::sleep(lead).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn small_reads_reach_the_full_rate() {
        let (pace, began) =
            (Pacer::new(NonZeroU64::new(100_000_000).expect("not zero")), tokio::time::Instant::now());
        for _ in 0..10_000 {
            pace.consume(10_000).await;
        }
        let took = began.elapsed().as_millis();
        assert!((990..1_100).contains(&took), "{took} ms");
    }

    #[tokio::test(start_paused = true)]
    async fn rate_is_not_exceeded() {
        let pace = Pacer::new(NonZeroU64::new(1000).expect("not zero"));
        let second = Duration::from_secs(1);
        assert_eq!(pace.reserve(500), [Duration::ZERO, second / 2]);
        assert_eq!(pace.reserve(1500), [second / 2, second * 2], "queued after the earlier reservation");
        tokio::time::advance(second * 5).await;
        assert_eq!(pace.reserve(1000), [Duration::ZERO, second], "idle time gives no burst credit");
    }
}
