//! Limits the rate of requests.

use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use parking_lot::Mutex;
use throttle::{Cost, TokenBucket};
use tokio::time::Instant;
use topology::ApiTokenHash;

/// Number of senders that are remembered.
const SENDERS_MAX: NonZeroUsize = NonZeroUsize::new(20_000).expect("not zero");
/// How far a sender may run ahead of the rate.
const BURST: Duration = Duration::from_secs(2);

/// Whose budget a request counts against.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Sender {
    Token([u8; 32]),
    Address(IpAddr),
}

impl From<ApiTokenHash> for Sender {
    fn from(hash: ApiTokenHash) -> Self {
        Self::Token(hash.0)
    }
}

pub(crate) struct Throttle {
    request: Cost,
    created: Instant,
    buckets: Mutex<LruCache<Sender, TokenBucket>>,
}

impl Throttle {
    pub(crate) fn new(per_second: u32) -> Self {
        Self {
            request: Cost::of(1, u64::from(per_second.max(1)) * BURST.as_secs(), BURST),
            created: Instant::now(),
            buckets: Mutex::new(LruCache::new(SENDERS_MAX)),
        }
    }

    /// Counts a request, unless it exceeds the rate.
    pub(crate) fn admits(&self, sender: Sender, now: Instant) -> bool {
        let mut buckets = self.buckets.lock();
        let bucket = buckets.get_or_insert_mut(sender, TokenBucket::default);
        bucket.try_take(self.request, now - self.created)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_sender_gets_a_burst_and_then_the_rate() {
        let (throttle, start) = (Throttle::new(10), tokio::time::Instant::now());
        let admitted = |token, seconds| {
            let (sender, now) = (Sender::Token([token; 32]), start + Duration::from_secs(seconds));
            (0..100).filter(|_| throttle.admits(sender, now)).count()
        };
        assert_eq!([admitted(1, 0), admitted(2, 0), admitted(1, 1), admitted(1, 60)], [20, 20, 10, 20]);
    }
}
