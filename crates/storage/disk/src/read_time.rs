//! Measures how long each thread has waited for reads of the medium.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// A quicker read has come from the kernel's cache.
const WAIT_MIN: Duration = Duration::from_micros(100);

thread_local! {
    static WAITED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Runs blocking work, and also returns how long it has waited for reads of a [`RealDisk`](crate::RealDisk).
pub fn with_read_time<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let before = WAITED.get();
    let result = work();
    (result, WAITED.get().saturating_sub(before))
}

/// Runs a read, and adds its time to that of this thread.
pub(crate) fn measure<T>(read: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let result = read();
    let took = began.elapsed();
    if took >= WAIT_MIN {
        WAITED.set(WAITED.get() + took);
    }
    result
}
