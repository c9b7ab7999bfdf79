//! Rate limiting of background content reads.

use std::num::NonZeroU64;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A caller at most this far ahead of the rate does not sleep. Timers have millisecond resolution, far coarser than the
/// budget of a small message.
const LEAD_MAX: Duration = Duration::from_millis(10);

/// Limits the rate of background reads and fetches, so that they do not starve clients.
#[derive(Debug)]
pub struct ContentRateLimiter {
    bytes_per_second: NonZeroU64,
    /// When the bytes consumed so far are within the rate.
    available_at: Mutex<Option<Instant>>,
}

impl ContentRateLimiter {
    /// Creates a limiter with a rate in bytes per second.
    #[must_use]
    pub fn new(bytes_per_second: NonZeroU64) -> Self {
        Self {
            bytes_per_second,
            available_at: Mutex::default(),
        }
    }

    /// Consumes `bytes` of the budget, sleeping if the rate is exceeded.
    pub async fn consume(&self, bytes: u64) {
        let now = Instant::now();
        let until = self.reserve(bytes, now);
        if until > now + LEAD_MAX {
            tokio::time::sleep_until(until).await;
        }
    }

    /// Sleeps until the bytes consumed so far are within the rate.
    pub(crate) async fn ready(&self) {
        self.consume(0).await;
    }

    /// Consumes `bytes` without sleeping. The next call of [`ready`](Self::ready) waits for them, even if this caller is
    /// cancelled.
    pub(crate) fn charge(&self, bytes: u64) {
        self.reserve(bytes, Instant::now());
    }

    /// Consumes `bytes` and returns when the next read may start.
    fn reserve(&self, bytes: u64, now: Instant) -> Instant {
        let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(self.bytes_per_second.get());
        let takes = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
        let mut available_at = self.available_at.lock();
        let until = available_at.map_or(now, |available_at| available_at.max(now)) + takes;
        *available_at = Some(until);
        until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn small_reads_reach_the_full_rate() {
        let (pace, began) = (
            ContentRateLimiter::new(NonZeroU64::new(100_000_000).expect("not zero")),
            tokio::time::Instant::now(),
        );
        for _ in 0..10_000 {
            pace.consume(10_000).await;
        }
        let took = began.elapsed().as_millis();
        assert!((990..1_100).contains(&took), "{took} ms");
    }

    #[tokio::test(start_paused = true)]
    async fn rate_is_not_exceeded() {
        let pace = ContentRateLimiter::new(NonZeroU64::new(1000).expect("not zero"));
        let second = Duration::from_secs(1);
        let now = tokio::time::Instant::now();
        assert_eq!(pace.reserve(500, now), now + second / 2);
        assert_eq!(
            pace.reserve(1500, now),
            now + second * 2,
            "queued after the earlier reservation"
        );
        let later = now + second * 5;
        assert_eq!(
            pace.reserve(1000, later),
            later + second,
            "idle time gives no burst credit"
        );
    }
}
