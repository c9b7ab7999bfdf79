//! The clock that measures leases. It keeps running while the machine is suspended.
//!
//! Timers and the `Instant` of std and tokio stop during a suspend. A leader that measured its lease with them could
//! resume after an hour and serve stale reads for the rest of its lease.
//!
//! openraft reads the time without identifying the replica, so each task of a replica carries its node's clock in a
//! task-local and passes it to the tasks that it spawns.

use std::future::Future;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::time::Instant;

/// Returns the time since an arbitrary origin, including time spent suspended. Monotonic.
pub type Uptime = Arc<dyn Fn() -> Duration + Send + Sync>;

tokio::task_local! {
    static OF_THIS_TASK: Uptime;
}

/// Offset that lets tests represent instants before the origin.
const BEFORE_ORIGIN: Duration = Duration::from_secs(3600 * 24 * 365);

static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Returns a clock that follows tokio's timers, for tests and simulations, whose machines never suspend.
#[must_use]
pub fn uptime_of_timers() -> Uptime {
    Arc::new(of_timers)
}

fn of_timers() -> Duration {
    let now = Instant::now();
    let origin = *ORIGIN;
    // Each runtime with simulated time starts at a different instant.
    let after = now.saturating_duration_since(origin);
    (BEFORE_ORIGIN + after).saturating_sub(origin.saturating_duration_since(now))
}

/// Returns the current task's clock. Callers outside a replica only wait for timeouts, for which tokio's clock
/// suffices.
pub(super) fn of_this_task() -> Option<Uptime> {
    OF_THIS_TASK.try_with(Arc::clone).ok()
}

/// Runs a future with this clock.
pub(crate) async fn run_with<T>(uptime: Uptime, run: impl Future<Output = T>) -> T {
    OF_THIS_TASK.scope(uptime, run).await
}

/// Calls a function with this clock.
pub(crate) fn call_with<T>(uptime: Uptime, call: impl FnOnce() -> T) -> T {
    OF_THIS_TASK.sync_scope(uptime, call)
}

/// An instant on a node's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UptimeInstant(Duration);

impl UptimeInstant {
    /// Returns the elapsed time according to the node's clock.
    pub(crate) fn elapsed_by(self, uptime: &Uptime) -> Duration {
        uptime().saturating_sub(self.0)
    }
}

impl openraft::Instant for UptimeInstant {
    fn now() -> Self {
        Self(OF_THIS_TASK.try_with(|uptime| uptime()).unwrap_or_else(|_| of_timers()))
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(Self)
    }
}

impl Add<Duration> for UptimeInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }
}

impl AddAssign<Duration> for UptimeInstant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for UptimeInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration))
    }
}

impl SubAssign<Duration> for UptimeInstant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl Sub for UptimeInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

#[cfg(test)]
mod tests {
    use openraft::AsyncRuntime;
    use openraft::Instant as _;

    use super::*;
    use crate::runtime::Runtime;

    #[tokio::test(start_paused = true)]
    async fn spawned_tasks_inherit_clock_and_others_use_timers() {
        let hour = Duration::from_secs(3600);
        let frozen: Uptime = Arc::new(move || hour);
        let spawned = run_with(Arc::clone(&frozen), async {
            Runtime::spawn(async { Runtime::spawn(async { UptimeInstant::now() }).await }).await
        });
        let observed = spawned.await.expect("ended").expect("ended");
        assert_eq!(observed, UptimeInstant(hour));
        let before = UptimeInstant::now();
        tokio::time::advance(hour).await;
        assert_eq!(before.elapsed(), hour);
        assert_eq!(call_with(frozen, UptimeInstant::now), UptimeInstant(hour));
    }

    #[tokio::test(start_paused = true)]
    async fn deadlines_use_timers() {
        let begun = UptimeInstant::now();
        Runtime::sleep_until(UptimeInstant::now() + Duration::from_secs(5)).await;
        assert_eq!(begun.elapsed().as_secs(), 5);
        let never = std::future::pending::<()>();
        let waited = Runtime::timeout_at(UptimeInstant::now() + Duration::from_secs(5), never).await;
        assert!(waited.is_err() && begun.elapsed().as_secs() == 10);
    }
}
