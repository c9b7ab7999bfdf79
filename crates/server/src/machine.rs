//! The real clock and random number generator, injected into the components.

use std::sync::{Arc, LazyLock};
use std::time::{Duration, UNIX_EPOCH};

use mailstore::time::{ClockStep, Timestamp};
use rand::Rng;
use rpc::Clocks;
use storage_node::{SteadyClock, UnprovenTime};

/// Shared by everything in this process that creates entries, tokens and request ids, so that their timestamps agree.
static STEADY: LazyLock<SteadyClock> =
    LazyLock::new(|| SteadyClock::new(Machine::timestamp(), Arc::new(host::uptime)));

/// The components' view of the host: timestamps, the cluster's steady clock and randomness.
#[derive(Clone, Copy, Debug, Default)]
pub struct Machine;

impl Machine {
    /// Returns the wall-clock time as a log entry timestamp.
    pub fn timestamp() -> Timestamp {
        let since = host::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }

    /// Returns the steady time, which does not jump when the wall clock is set.
    pub fn steady() -> Timestamp {
        STEADY.at(Self::timestamp())
    }

    /// Returns the readings of both clocks.
    pub fn clocks() -> Clocks {
        STEADY.readings(Self::timestamp())
    }

    /// Returns whether the steady clock may be about to step.
    pub fn is_clock_unsettled() -> bool {
        STEADY.is_unsettled(Self::timestamp())
    }

    /// Returns how many seconds the wall clock is ahead of the steady time.
    pub fn clock_offset_seconds() -> i64 {
        Self::timestamp().0.wrapping_sub(Self::steady().0).cast_signed() / 1000
    }

    /// Adjusts the steady clock to the majority of these readings.
    pub fn agree(others: &[Clocks]) {
        STEADY.synchronise(Self::timestamp(), others);
    }

    /// Keeps the steady time at or after `time`, unless the rest of the cluster disagrees.
    pub fn resume_from(time: Timestamp, unproven: Option<UnprovenTime>) {
        STEADY.resume(Self::timestamp(), time);
        if let Some(earlier) = unproven {
            STEADY.continue_unproven(earlier);
        }
    }

    /// Returns the readings that may yet turn out to be slow.
    pub fn unproven_time() -> Option<UnprovenTime> {
        STEADY.unproven(Self::timestamp())
    }

    /// Returns the router's clock.
    pub fn clock() -> router::Clock {
        Arc::new(Self::steady)
    }
}

impl replicas::Environment for Machine {
    fn cpu_clock(&self) -> fn() -> Duration {
        host::thread_cpu_time
    }

    fn runnable_clock(&self) -> fn() -> Duration {
        host::thread_runnable_time
    }

    fn now(&self) -> Timestamp {
        Self::timestamp()
    }

    fn steady_now(&self) -> Timestamp {
        Self::steady()
    }

    fn clock_doubt(&self) -> Option<Timestamp> {
        STEADY.doubt()
    }

    fn clock_unproven_since(&self) -> Option<Timestamp> {
        Self::unproven_time().map(|time| time.since)
    }

    fn clock_step(&self) -> Option<ClockStep> {
        STEADY.last_step()
    }

    fn uptime(&self) -> Duration {
        host::uptime()
    }

    fn fill_random(&self, buffer: &mut [u8]) {
        rand::rng().fill_bytes(buffer);
    }
}

impl listener::Environment for Machine {
    fn now(&self) -> Timestamp {
        Self::timestamp()
    }

    fn steady_now(&self) -> Timestamp {
        Self::steady()
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        rand::rng().fill_bytes(bytes);
    }
}
