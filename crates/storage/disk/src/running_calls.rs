//! Tracks the calls that wait for the medium, so that a hung disk can be noticed without touching it.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The start times of the running calls: at most one for each thread.
#[derive(Debug, Default)]
pub(crate) struct RunningCalls(Mutex<Vec<Instant>>);

impl RunningCalls {
    /// Runs a system call.
    pub(crate) fn track<T>(&self, call: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.0.lock().push(began);
        let result = call();
        let mut running = self.0.lock();
        if let Some(position) = running.iter().position(|other| *other == began) {
            running.swap_remove(position);
        }
        result
    }

    /// Returns the age of the oldest running call, or zero.
    pub(crate) fn oldest(&self) -> Duration {
        self.0.lock().iter().min().map_or(Duration::ZERO, Instant::elapsed)
    }
}
