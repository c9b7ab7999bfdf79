//! Counts the requests that waited too long for one resource, for the doctor and for metrics.

use std::collections::VecDeque;
use std::ops::AddAssign;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

/// Granularity of the recent counts.
const BUCKET: Duration = Duration::from_secs(1);

/// How a wait went wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wait {
    /// The wait has lasted for [`WaitLog::LONG`], and may still go on.
    Long,
    /// The request was abandoned at its deadline.
    TimedOut,
    /// The request was refused, so that others are served.
    Shed,
}

/// The number of waits of each kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct WaitCounts {
    /// See [`Wait::Long`].
    pub long: u64,
    /// See [`Wait::TimedOut`].
    pub timed_out: u64,
    /// See [`Wait::Shed`].
    pub shed: u64,
}

/// The waits for one resource. Clones share the counts.
#[derive(Clone, Default)]
pub struct WaitLog(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    total: WaitCounts,
    /// Oldest first, each with its start.
    buckets: VecDeque<(Instant, WaitCounts)>,
}

impl WaitLog {
    /// A wait of this length is one that a user notices.
    pub const LONG: Duration = Duration::from_secs(5);
    /// How far back [`recent`](Self::recent) counts.
    pub const RECENT: Duration = Duration::from_secs(30);

    /// Counts one wait.
    pub fn record(&self, wait: Wait) {
        let one = WaitCounts {
            long: u64::from(wait == Wait::Long),
            timed_out: u64::from(wait == Wait::TimedOut),
            shed: u64::from(wait == Wait::Shed),
        };
        let mut state = self.0.lock();
        state.total += one;
        match state.buckets.back_mut() {
            Some((start, counts)) if start.elapsed() < BUCKET => *counts += one,
            Some(_) | None => {
                state.buckets.retain(|(start, _)| start.elapsed() < Self::RECENT);
                state.buckets.push_back((Instant::now(), one));
            }
        }
    }

    /// Awaits `work`, and counts it as soon as it has become long.
    pub async fn watch<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        if let Ok(done) = timeout(Self::LONG, &mut work).await {
            return done;
        }
        self.record(Wait::Long);
        work.await
    }

    /// Returns the counts since the start of the process.
    #[must_use]
    pub fn total(&self) -> WaitCounts {
        self.0.lock().total
    }

    /// Returns the counts of the last [`RECENT`](Self::RECENT).
    #[must_use]
    pub fn recent(&self) -> WaitCounts {
        let mut recent = WaitCounts::default();
        for (start, counts) in &self.0.lock().buckets {
            if start.elapsed() < Self::RECENT {
                recent += *counts;
            }
        }
        recent
    }
}

impl AddAssign for WaitCounts {
    fn add_assign(&mut self, other: Self) {
        self.long += other.long;
        self.timed_out += other.timed_out;
        self.shed += other.shed;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, sleep};

    use super::*;

    fn counts(long: u64, timed_out: u64, shed: u64) -> WaitCounts {
        WaitCounts { long, timed_out, shed }
    }

    #[tokio::test(start_paused = true)]
    async fn waits_leave_the_recent_counts_but_not_the_total() {
        let log = WaitLog::default();
        log.record(Wait::Shed);
        log.record(Wait::Shed);
        advance(WaitLog::RECENT / 2).await;
        log.record(Wait::TimedOut);
        assert_eq!(log.recent(), counts(0, 1, 2));
        advance(WaitLog::RECENT / 2).await;
        assert_eq!(log.recent(), counts(0, 1, 0));
        advance(WaitLog::RECENT / 2).await;
        assert_eq!((log.recent(), log.total()), (counts(0, 0, 0), counts(0, 1, 2)));
    }

    #[tokio::test(start_paused = true)]
    async fn long_wait_is_counted_while_it_lasts() {
        let log = WaitLog::default();
        log.watch(sleep(WaitLog::LONG / 2)).await;
        assert_eq!(log.total(), counts(0, 0, 0));
        let endless = log.watch(std::future::pending::<()>());
        assert!(timeout(WaitLog::LONG * 3, endless).await.is_err());
        assert_eq!(log.total(), counts(1, 0, 0));
    }
}
