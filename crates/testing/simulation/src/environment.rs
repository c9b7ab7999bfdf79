//! Simulated time and randomness.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use mailstore::time::{ClockStep, Timestamp};
use parking_lot::Mutex;
use replicas::{BlockingWork, Environment};
use rpc::Clocks;
use storage_node::SteadyClock;
use tokio::time::Instant;

use crate::random::Random;

/// 2026-01-01T00:00:00Z, the start time of every world.
const EPOCH: Timestamp = Timestamp(1_767_225_600_000);

thread_local! {
    static CPU_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static CPU_STEP: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// A wall clock that follows tokio's paused time and can be skewed, and seeded randomness.
pub struct SimEnvironment {
    origin: Instant,
    error_millis: AtomicI64,
    skipped_millis: Arc<AtomicU64>,
    /// The steady clock of the current process.
    steady: Mutex<SteadyClock>,
    random: Mutex<Random>,
}

impl SimEnvironment {
    /// Returns an environment whose clock reads `EPOCH` at `origin`.
    #[must_use]
    pub fn new(origin: Instant, random: Random) -> Self {
        let skipped_millis = Arc::<AtomicU64>::default();
        let steady = SteadyClock::new(EPOCH, uptime(origin, &skipped_millis));
        Self {
            origin,
            error_millis: AtomicI64::new(0),
            steady: Mutex::new(steady),
            skipped_millis,
            random: Mutex::new(random),
        }
    }

    /// Advances this machine's clocks without waiting.
    pub fn skip(&self, by: Duration) {
        let millis = u64::try_from(by.as_millis()).unwrap_or(u64::MAX);
        self.skipped_millis.fetch_add(millis, Ordering::Relaxed);
    }

    /// Starts a new process, whose steady clock is initialized from the wall clock and these peers' clocks.
    pub fn begin_process(&self, others: &[Clocks]) {
        let wall = Environment::now(self);
        let steady = SteadyClock::new(wall, uptime(self.origin, &self.skipped_millis));
        steady.synchronise(wall, others);
        *self.steady.lock() = steady;
    }

    /// Returns the readings of both clocks.
    pub fn clocks(&self) -> Clocks {
        self.steady.lock().readings(Environment::now(self))
    }

    /// Makes the steady clock that of a process which has just booted with the present wall clock.
    pub fn reboot_clock(&self) {
        let reached = Environment::steady_now(self);
        self.begin_process(&[]);
        self.steady.lock().resume(Environment::now(self), reached);
    }

    /// Synchronises the steady clock as a standalone server does.
    pub fn synchronise_alone(&self) {
        let own = self.clocks();
        self.steady.lock().synchronise(Environment::now(self), &[own]);
    }

    /// Steps the wall clock forward, as an operator would; monotonic time is unaffected.
    pub fn set_clock_forward(&self, by: Duration) {
        let millis = i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
        self.error_millis.fetch_add(millis, Ordering::Relaxed);
    }

    /// Makes every measured computation on this thread, such as a run of scripts, take this much CPU time instead of none.
    pub fn set_cpu_time(time: Duration) {
        CPU_STEP.set(time);
    }

    /// Removes the wall clock's skew.
    pub fn set_clock_right(&self) {
        self.error_millis.store(0, Ordering::Relaxed);
    }

    /// Steps the wall clock back.
    pub fn set_clock_back(&self, by: Duration) {
        let millis = i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
        self.error_millis.fetch_sub(millis, Ordering::Relaxed);
    }
}

fn uptime(origin: Instant, skipped_millis: &Arc<AtomicU64>) -> consensus::Uptime {
    let skipped_millis = Arc::clone(skipped_millis);
    Arc::new(move || origin.elapsed() + Duration::from_millis(skipped_millis.load(Ordering::Relaxed)))
}

impl Environment for SimEnvironment {
    fn clock_doubt(&self) -> Option<Timestamp> {
        self.steady.lock().doubt()
    }

    fn clock_step(&self) -> Option<ClockStep> {
        self.steady.lock().last_step()
    }

    fn now(&self) -> Timestamp {
        let elapsed = u64::try_from(self.uptime().as_millis()).unwrap_or(u64::MAX);
        let right = EPOCH.0.saturating_add(elapsed);
        Timestamp(right.saturating_add_signed(self.error_millis.load(Ordering::Relaxed)))
    }

    fn steady_now(&self) -> Timestamp {
        let wall = Environment::now(self);
        self.steady.lock().at(wall)
    }

    fn uptime(&self) -> Duration {
        uptime(self.origin, &self.skipped_millis)()
    }

    fn fill_random(&self, buffer: &mut [u8]) {
        self.random.lock().fill(buffer);
    }

    fn cpu_clock(&self) -> fn() -> Duration {
        || {
            CPU_TIME.set(CPU_TIME.get() + CPU_STEP.get());
            CPU_TIME.get()
        }
    }

    fn blocking_work(&self) -> BlockingWork {
        BlockingWork::Inline
    }
}

impl listener::Environment for SimEnvironment {
    fn now(&self) -> Timestamp {
        Environment::now(self)
    }

    fn steady_now(&self) -> Timestamp {
        Environment::steady_now(self)
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        Environment::fill_random(self, bytes);
    }
}
