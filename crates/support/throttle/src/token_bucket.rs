//! A token bucket without a clock.

use std::time::Duration;

/// A token bucket, represented by the time at which it is full again. Times count from any fixed point, and the default
/// bucket is full.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokenBucket {
    full_at: Duration,
}

/// An amount to take from a bucket, as the time in which it is refilled.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    time: Duration,
    /// The time in which an empty bucket is refilled.
    period: Duration,
}

impl Cost {
    /// Returns the cost of `amount` in a bucket that holds `capacity` and is refilled in `period`.
    #[must_use]
    pub fn of(amount: u64, capacity: u64, period: Duration) -> Self {
        let nanos = period.as_nanos() * u128::from(amount) / u128::from(capacity.max(1));
        let time = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
        Self { time, period }
    }
}

impl TokenBucket {
    /// Returns the time until the bucket is full.
    #[must_use]
    pub fn refill_time(self, now: Duration) -> Duration {
        self.full_at.saturating_sub(now)
    }

    /// Returns the time until the bucket holds this much; zero if it does now.
    #[must_use]
    pub fn wait(self, cost: Cost, now: Duration) -> Duration {
        self.refill_time(now).saturating_add(cost.time).saturating_sub(cost.period)
    }

    /// Takes from the bucket if it holds enough, and returns whether it did.
    pub fn try_take(&mut self, cost: Cost, now: Duration) -> bool {
        let is_available = self.wait(cost, now).is_zero();
        if is_available {
            self.take(cost, now);
        }
        is_available
    }

    /// Takes from the bucket, even if that overdraws it.
    pub fn take(&mut self, cost: Cost, now: Duration) {
        self.full_at = now.max(self.full_at).saturating_add(cost.time);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn bucket_admits_its_capacity_and_then_the_rate() {
        let (mut bucket, one) = (TokenBucket::default(), Cost::of(1, 20, SECOND * 2));
        let admitted = [0, 0, 1, 60].map(|at| (0..100).filter(|_| bucket.try_take(one, SECOND * at)).count());
        assert_eq!(admitted, [20, 0, 10, 20]);
    }

    #[test]
    fn overdraft_is_paid_back_first() {
        let mut bucket = TokenBucket::default();
        bucket.take(Cost::of(30, 10, SECOND), Duration::ZERO);
        assert_eq!(bucket.wait(Cost::of(5, 10, SECOND), SECOND), SECOND * 3 / 2);
    }
}
