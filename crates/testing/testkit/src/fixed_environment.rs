//! A deterministic clock and random source.

use std::sync::atomic::{AtomicU64, Ordering};

use listener::Environment;
use mailstore::time::Timestamp;

use crate::START_TIME;

/// A fixed clock and counter-based randomness: the first draw is all 0 bytes, the next all 1, and so on.
pub struct FixedEnvironment {
    now: Timestamp,
    drawn: AtomicU64,
}

impl FixedEnvironment {
    /// Returns an environment whose clock is fixed at `now`.
    #[must_use]
    pub fn at(now: Timestamp) -> Self {
        Self { now, drawn: AtomicU64::new(0) }
    }
}

impl Default for FixedEnvironment {
    fn default() -> Self {
        Self::at(START_TIME)
    }
}

impl Environment for FixedEnvironment {
    fn now(&self) -> Timestamp {
        self.now
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        let [lowest, others @ ..] = self.drawn.fetch_add(1, Ordering::Relaxed).to_le_bytes();
        bytes.fill(lowest);
        // Keeps IDs distinct in long tests.
        for (byte, other) in bytes.iter_mut().zip(others) {
            *byte ^= other;
        }
    }
}
