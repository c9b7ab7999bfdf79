//! Measures how long each thread has waited for the medium.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A quicker call was served by the kernel's cache.
const WAIT_MIN: Duration = Duration::from_micros(100);

thread_local! {
    static CLOCK: IoClock = IoClock(Arc::default());
}

/// A clock that runs while one thread reads or syncs a file of a [`RealDisk`](crate::RealDisk). Any thread can read it.
#[derive(Clone)]
pub struct IoClock(Arc<Mutex<Calls>>);

#[derive(Default)]
struct Calls {
    finished: Duration,
    running_since: Option<Instant>,
}

impl IoClock {
    /// Returns the clock of the calling thread.
    #[must_use]
    pub fn of_this_thread() -> Self {
        CLOCK.with(Self::clone)
    }

    /// Returns the time so far, including that of a call which has yet to return.
    #[must_use]
    pub fn time(&self) -> Duration {
        let calls = self.0.lock();
        calls.finished + calls.running_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Runs a read or a sync, and adds its time to the clock of the calling thread.
    pub(crate) fn measure<T>(call: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        CLOCK.with(|clock| clock.0.lock().running_since = Some(began));
        let result = call();
        let took = began.elapsed();
        CLOCK.with(|clock| {
            let mut calls = clock.0.lock();
            calls.running_since = None;
            if took >= WAIT_MIN {
                calls.finished += took;
            }
        });
        result
    }
}

/// Runs blocking work, and also returns by how much it has advanced the thread's [`IoClock`].
pub fn with_io_time<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let before = CLOCK.with(IoClock::time);
    let result = work();
    (result, CLOCK.with(IoClock::time).saturating_sub(before))
}
