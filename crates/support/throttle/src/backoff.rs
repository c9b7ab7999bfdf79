//! Pauses that grow with each failure.

use std::time::Duration;

/// Exponential backoff. It is a function of the number of failures, because some callers store that number, and the rest bring
/// their own timer and randomness for the simulation. Libraries keep that state themselves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backoff {
    min: Duration,
    max: Duration,
}

impl Backoff {
    /// Returns a backoff that starts at `min` and doubles up to `max`.
    #[must_use]
    pub const fn new(min: Duration, max: Duration) -> Self {
        Self { min, max }
    }

    /// Returns the pause that follows this many earlier ones.
    #[must_use]
    pub fn pause(self, earlier: u32) -> Duration {
        self.min.saturating_mul(2_u32.saturating_pow(earlier)).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_doubles_up_to_the_maximum() {
        let backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        assert_eq!([0, 1, 2, 3, u32::MAX].map(|earlier| backoff.pause(earlier).as_secs()), [1, 2, 4, 5, 5]);
    }
}
