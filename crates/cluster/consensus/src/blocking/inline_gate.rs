//! Stops running short calls inline when they turn out to be slow.
//!
//! Most table reads hit memory and take a few microseconds, a tenth of the cost of a round trip to another thread. A
//! read that waits for the disk stalls everything else on its thread, including heartbeats. So calls run inline until
//! their average latency is too high; they are then offloaded for fifty times as long as the slow calls took, which
//! limits the time lost to a slow disk to 2 %. A call that was merely preempted on a busy machine does not count as
//! slow; `getrusage` identifies those.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

/// Maximum average duration of an inline call.
const SHORT_MAX: Duration = Duration::from_millis(1);
/// Window of the moving average, in calls; recent calls weigh more.
const CALLS: u32 = 16;
/// Length of the back-off, as a multiple of the time that the slow calls took.
const BACKOFF_FACTOR: u32 = 50;

/// Tracks until when calls must not run inline. Cheap to query.
#[derive(Debug)]
pub struct InlineGate {
    origin: Instant,
    /// In microseconds since `origin`.
    suspended_until: AtomicU64,
    /// Decaying sum of recent call durations, in microseconds. Concurrent updates may lose one call.
    spent: AtomicU64,
}

impl Default for InlineGate {
    fn default() -> Self {
        Self { origin: Instant::now(), suspended_until: AtomicU64::new(0), spent: AtomicU64::new(0) }
    }
}

impl InlineGate {
    /// Returns whether a short call may run inline.
    #[must_use]
    pub fn allows_inline(&self) -> bool {
        self.allows_inline_at(self.origin.elapsed())
    }

    /// Runs a call inline and records its duration.
    ///
    /// # Errors
    /// Returns the panic payload if the call panics, as joining a thread does.
    pub fn measure<T>(&self, call: impl FnOnce() -> T) -> thread::Result<T> {
        let began = self.origin.elapsed();
        let used = ThreadUsage::by_this_thread();
        let result = catch_unwind(AssertUnwindSafe(call));
        let ended = self.origin.elapsed();
        let passed = ended.saturating_sub(began);
        let took =
            if passed > SHORT_MAX { used.own_time(passed, ThreadUsage::by_this_thread()) } else { passed };
        self.record(took, ended);
        result
    }

    fn allows_inline_at(&self, elapsed: Duration) -> bool {
        micros(elapsed) >= self.suspended_until.load(Ordering::Relaxed)
    }

    fn record(&self, took: Duration, ended: Duration) {
        let before = Duration::from_micros(self.spent.load(Ordering::Relaxed));
        let mut spent = before - before / CALLS + took;
        if spent > SHORT_MAX * CALLS {
            let until = ended.saturating_add(spent.saturating_mul(BACKOFF_FACTOR));
            self.suspended_until.fetch_max(micros(until), Ordering::Relaxed);
            spent = Duration::ZERO;
        }
        self.spent.store(micros(spent), Ordering::Relaxed);
    }
}

/// A thread's resource usage so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct ThreadUsage {
    cpu_time: Duration,
    /// Voluntary context switches: waits for a disk, a lock or another thread.
    waits: i64,
}

impl ThreadUsage {
    /// Returns the default if the system does not report usage.
    fn by_this_thread() -> Self {
        let Ok(usage) = getrusage(UsageWho::RUSAGE_THREAD) else {
            return Self::default();
        };
        let micros = [usage.user_time(), usage.system_time()].map(|time| time.num_microseconds());
        Self {
            cpu_time: Duration::from_micros(micros.iter().sum::<i64>().unsigned_abs()),
            waits: usage.voluntary_context_switches(),
        }
    }

    /// Returns the duration of a call that just ended, excluding preemption if that can be determined.
    fn own_time(self, passed: Duration, now: Self) -> Duration {
        if now.waits == self.waits && now != self {
            now.cpu_time.saturating_sub(self.cpu_time)
        } else {
            passed
        }
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn slow_calls_suspend_inlining_for_fifty_times_as_long() {
        let pace = InlineGate::default();
        pace.record(20 * MS, 30 * MS);
        assert!(!pace.allows_inline_at(30 * MS));
        assert!(!pace.allows_inline_at(1029 * MS));
        assert!(pace.allows_inline_at(1030 * MS));
        // The average is reset after a back-off.
        pace.record(10 * MS, 1040 * MS);
        assert!(pace.allows_inline_at(1040 * MS));
    }

    #[test]
    fn occasional_slow_call_does_not_suspend_inlining() {
        let pace = InlineGate::default();
        for call in 0..1000 {
            pace.record(if call % 8 == 0 { 4 * MS } else { MS / 5 }, call * 5 * MS);
            assert!(pace.allows_inline_at(call * 5 * MS), "{call}");
        }
    }

    #[test]
    fn preemption_is_not_counted_but_blocking_is() {
        let before = ThreadUsage { cpu_time: 7 * MS, waits: 3 };
        let computed = ThreadUsage { cpu_time: 8 * MS, waits: 3 };
        assert_eq!(before.own_time(20 * MS, computed), MS);
        let waited = ThreadUsage { waits: 4, ..computed };
        assert_eq!(before.own_time(20 * MS, waited), 20 * MS);
        assert_eq!(ThreadUsage::default().own_time(20 * MS, ThreadUsage::default()), 20 * MS);
    }

    #[test]
    fn getrusage_reports_voluntary_switches() {
        let before = ThreadUsage::by_this_thread();
        // The other thread may finish before the join has to wait.
        while ThreadUsage::by_this_thread().waits == before.waits {
            thread::spawn(|| ()).join().expect("no panic");
        }
    }

    #[test]
    fn panic_in_call_is_contained() {
        let pace = InlineGate::default();
        assert!(pace.measure(|| panic!("deliberate panic")).is_err());
        assert_eq!(pace.measure(|| 7).ok(), Some(7));
    }
}
