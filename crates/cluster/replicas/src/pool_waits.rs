//! Counts the requests that wait long for a pool, by what its threads spend their time on.
//!
//! A request mostly waits for the work of others, so its own work says little about the cause. Neither does the duration of a read:
//! a throttled thread takes as long to read from the page cache as from a slow disk.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::thread::{self, ThreadId};
use std::time::Duration;

use disk::IoClock;
use parking_lot::Mutex;
use throttle::{Wait, WaitLog};
use tokio::time::{Instant, timeout};

/// What the threads of a pool have spent most of their time on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WaitCause {
    /// The threads read or synced files.
    Disk,
    /// The threads ran, or were ready to but got no CPU.
    Cpu,
    /// Anything else, such as a lock.
    Other,
}

/// The long waits for one pool. Clones share them.
#[derive(Clone)]
pub struct PoolWaits(Arc<Shared>);

struct Shared {
    runnable_clock: fn() -> Duration,
    activity: Mutex<Activity>,
    disk: WaitLog,
    cpu: WaitLog,
    other: WaitLog,
}

/// The jobs that run, and those that have ended in this period of [`WaitLog::LONG`] or in the one before.
struct Activity {
    running: HashMap<ThreadId, RunningJob>,
    period_began: Instant,
    current: ThreadTime,
    previous: ThreadTime,
}

struct RunningJob {
    began: Instant,
    io_clock: IoClock,
    io_before: Duration,
}

/// The time of jobs, by its use.
#[derive(Clone, Copy, Default)]
struct ThreadTime {
    disk: Duration,
    cpu: Duration,
    other: Duration,
}

/// Measures the job of the calling thread until it is dropped.
pub(crate) struct JobTimer<'a> {
    shared: &'a Shared,
    runnable_before: Duration,
}

impl PoolWaits {
    /// Starts counting, with the environment's [`runnable_clock`](crate::Environment::runnable_clock).
    #[must_use]
    pub fn new(runnable_clock: fn() -> Duration) -> Self {
        let activity = Activity {
            running: HashMap::new(),
            period_began: Instant::now(),
            current: ThreadTime::default(),
            previous: ThreadTime::default(),
        };
        Self(Arc::new(Shared {
            runnable_clock,
            activity: Mutex::new(activity),
            disk: WaitLog::default(),
            cpu: WaitLog::default(),
            other: WaitLog::default(),
        }))
    }

    /// Returns the waits with one cause.
    #[must_use]
    pub fn log(&self, cause: WaitCause) -> &WaitLog {
        match cause {
            WaitCause::Disk => &self.0.disk,
            WaitCause::Cpu => &self.0.cpu,
            WaitCause::Other => &self.0.other,
        }
    }

    /// Counts a request whose wait has just become long.
    pub fn record_long(&self) {
        let cause = self.0.activity.lock().recent().main_use();
        self.log(cause).record(Wait::Long);
    }

    /// Awaits work of the pool, and counts it as soon as it has become long.
    pub async fn watch<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        if let Ok(done) = timeout(WaitLog::LONG, &mut work).await {
            return done;
        }
        self.record_long();
        work.await
    }

    /// Call it on the thread, before the job.
    pub(crate) fn time_job(&self) -> JobTimer<'_> {
        let io_clock = IoClock::of_this_thread();
        let job = RunningJob { began: Instant::now(), io_before: io_clock.time(), io_clock };
        let runnable_before = (self.0.runnable_clock)();
        self.0.activity.lock().running.insert(thread::current().id(), job);
        JobTimer { shared: &self.0, runnable_before }
    }
}

impl Drop for JobTimer<'_> {
    fn drop(&mut self) {
        let runnable = (self.shared.runnable_clock)().saturating_sub(self.runnable_before);
        let mut activity = self.shared.activity.lock();
        if let Some(job) = activity.running.remove(&thread::current().id()) {
            activity.advance_period();
            activity.current = activity.current.plus(job.time(runnable));
        }
    }
}

impl Activity {
    fn recent(&mut self) -> ThreadTime {
        self.advance_period();
        // A read that hangs must be seen before it returns. Only its own thread knows how long a job has been runnable, but a job that
        // computes ends with its time slice.
        let running = self.running.values().map(|job| job.time(Duration::ZERO));
        running.fold(self.current.plus(self.previous), ThreadTime::plus)
    }

    fn advance_period(&mut self) {
        let age = self.period_began.elapsed();
        if age >= WaitLog::LONG {
            let ended = std::mem::take(&mut self.current);
            self.previous = if age < 2 * WaitLog::LONG { ended } else { ThreadTime::default() };
            self.period_began = Instant::now();
        }
    }
}

impl RunningJob {
    fn time(&self, runnable: Duration) -> ThreadTime {
        let io = self.io_clock.time().saturating_sub(self.io_before);
        ThreadTime::of_job(self.began.elapsed(), runnable, io)
    }
}

impl ThreadTime {
    /// Divides the time of a job. A read counts for the disk only as far as the thread has slept.
    fn of_job(elapsed: Duration, runnable: Duration, io: Duration) -> Self {
        let asleep = elapsed.saturating_sub(runnable);
        Self { disk: io.min(asleep), cpu: runnable, other: asleep.saturating_sub(io) }
    }

    fn plus(self, more: Self) -> Self {
        Self { disk: self.disk + more.disk, cpu: self.cpu + more.cpu, other: self.other + more.other }
    }

    fn main_use(self) -> WaitCause {
        if self.disk > self.cpu.max(self.other) {
            WaitCause::Disk
        } else if self.cpu > self.other {
            WaitCause::Cpu
        } else {
            WaitCause::Other
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::advance;

    use super::WaitCause::{Cpu, Disk, Other};
    use super::*;

    thread_local! {
        static RUNNABLE: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    }

    #[test]
    fn wait_counts_for_what_has_taken_most_of_the_time() {
        for (name, runnable, io, expected) in [
            ("cold reads", 10, 90, Disk),
            ("computing", 90, 10, Cpu),
            ("throttled in a cached read", 100, 95, Cpu),
            ("behind a lock", 20, 20, Other),
        ] {
            let [elapsed, runnable, io] = [100, runnable, io].map(Duration::from_millis);
            assert_eq!(ThreadTime::of_job(elapsed, runnable, io).main_use(), expected, "{name}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_recent_and_running_jobs_explain_a_wait() {
        let waits = PoolWaits::new(|| RUNNABLE.get());
        let counts = || [Disk, Cpu, Other].map(|cause| waits.log(cause).total().long);
        let computing = waits.time_job();
        advance(10 * WaitLog::LONG).await;
        RUNNABLE.set(10 * WaitLog::LONG);
        drop(computing);
        waits.record_long();
        assert_eq!(counts(), [0, 1, 0]);

        advance(WaitLog::LONG).await;
        let _blocked = waits.time_job();
        let endless = waits.watch(std::future::pending::<()>());
        assert!(timeout(3 * WaitLog::LONG, endless).await.is_err());
        assert_eq!(counts(), [0, 1, 1]);
    }
}
