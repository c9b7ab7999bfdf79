//! A node's sources of time, randomness and threads. Time and randomness reach the log through entries, so this is the
//! only thing that a simulation has to replace.

use std::time::Duration;

use mailstore::time::{ClockStep, Timestamp};

/// Time and randomness.
pub trait Environment: Send + Sync + 'static {
    /// Returns the wall-clock time.
    fn now(&self) -> Timestamp;

    /// Returns a time that is unaffected by wall-clock steps, for entries, tokens and deadlines. It is roughly the same
    /// on all processes of a cluster.
    fn steady_now(&self) -> Timestamp;

    /// While the clock may yet be corrected, returns the time that has certainly been reached.
    fn clock_doubt(&self) -> Option<Timestamp> {
        None
    }

    /// Returns the time by which anything is deleted for its age.
    fn expiry_now(&self) -> Timestamp {
        let now = self.steady_now();
        self.clock_doubt().map_or(now, |reached| reached.min(now))
    }

    /// Returns the [`ClockStep::since`] of a correction that may yet come. A restart does not change it.
    fn clock_unproven_since(&self) -> Option<Timestamp> {
        None
    }

    /// Returns the last correction in this process of a steady time that entries may bear.
    fn clock_step(&self) -> Option<ClockStep> {
        None
    }

    /// Returns the time since an arbitrary origin, including system suspend.
    fn uptime(&self) -> Duration;

    /// Fills the buffer with unpredictable bytes.
    fn fill_random(&self, buffer: &mut [u8]);

    /// Returns a clock of the calling thread's CPU time. By default, computing takes none.
    fn cpu_clock(&self) -> fn() -> Duration {
        || Duration::ZERO
    }

    /// Returns a clock of the time for which the calling thread has run, or was ready to and got no CPU.
    fn runnable_clock(&self) -> fn() -> Duration {
        self.cpu_clock()
    }

    /// Returns where blocking or long-running work runs.
    fn blocking_work(&self) -> BlockingWork {
        BlockingWork::Threads
    }
}

/// Where blocking work runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BlockingWork {
    /// On dedicated threads.
    Threads,
    /// On the calling task, so that simulations do not depend on thread scheduling.
    Inline,
}

/// Returns `N` random bytes.
#[must_use]
pub fn random<const N: usize>(environment: &dyn Environment) -> [u8; N] {
    let mut data = [0; N];
    environment.fill_random(&mut data);
    data
}
