//! Logs the progress of a long start or stop, and extends the service manager's timeout while there is any.
//!
//! Each step has its own sign of progress, chosen so that nothing but that step can give it. A start or stop that hangs
//! therefore still times out.

use std::sync::Arc;
use std::time::Duration;

use host::service_manager::{State, notify};
use host::size::human;
use parking_lot::Mutex;
use replicas::Replicas;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Interval between reports. A start or stop that ends sooner makes none.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// How long a start may go without progress. It is generous, because a start that is killed loses its work.
const START_EXTENSION: Duration = Duration::from_mins(5);
/// How long a stop may go without progress: `TimeoutStopSec` of the unit.
const STOP_EXTENSION: Duration = Duration::from_secs(90);
/// A step without progress is warned of after this long, and again at this interval.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);
/// Less disk traffic between two reports is no progress: a log file causes some too.
const DISK_BYTES_MIN: u64 = 256 * 1024;

/// What shows that a step progresses.
pub enum Sign {
    /// Nothing, because it waits for other processes. It logs its own reasons.
    None,
    /// The step ends by itself within this time.
    Timeout(Duration),
    /// The process uses its disk. Nothing else may run during such a step.
    Disk,
    /// The replicas that are starting work on their tables. The others serve meanwhile, so the disk's traffic says nothing.
    Replicas(Replicas),
}

/// Reports on a start or a stop until it is dropped.
pub struct Progress {
    step: Arc<Mutex<Step>>,
    _reporter: JoinSet<()>,
}

impl Progress {
    /// Begins to report on a start.
    pub fn of_start() -> Self {
        Self::spawn("starting", START_EXTENSION)
    }

    /// Begins to report on a stop.
    pub fn of_stop() -> Self {
        Self::spawn("stopping", STOP_EXTENSION)
    }

    /// Begins the next step.
    pub fn enter(&self, name: &'static str, sign: Sign) {
        *self.step.lock() = Step::new(name, sign);
    }

    /// The reporter is a task of its own, because a start blocks its thread while it opens the storage.
    fn spawn(activity: &'static str, extension: Duration) -> Self {
        let step = Arc::new(Mutex::new(Step::new("preparing", Sign::None)));
        let shared = Arc::clone(&step);
        let began = Instant::now();
        let mut reporter = JoinSet::new();
        reporter.spawn(async move {
            loop {
                tokio::time::sleep(REPORT_INTERVAL).await;
                let mut step = shared.lock();
                let work = Work::read(&step.sign);
                if step.advance(work) {
                    notify(State::Progressing(extension));
                }
                step.log(activity, began.elapsed());
            }
        });
        Self { step, _reporter: reporter }
    }
}

/// The counters of work at one moment.
#[derive(Clone, Copy, Default)]
struct Work {
    disk_bytes: u64,
    table_bytes: u64,
    /// The number of started replicas, and of all.
    replicas: Option<(usize, usize)>,
}

impl Work {
    fn read(sign: &Sign) -> Self {
        let table_bytes = kv::progress::bytes();
        match sign {
            Sign::None | Sign::Timeout(_) => Self::default(),
            Sign::Disk => Self { disk_bytes: host::disk_bytes(), table_bytes, replicas: None },
            Sign::Replicas(replicas) => {
                Self { disk_bytes: 0, table_bytes, replicas: Some(replicas.start_progress()) }
            }
        }
    }

    fn exceeds(self, earlier: Self) -> bool {
        self.disk_bytes >= earlier.disk_bytes + DISK_BYTES_MIN
            || self.table_bytes > earlier.table_bytes
            || self.replicas > earlier.replicas
    }
}

struct Step {
    name: &'static str,
    sign: Sign,
    began: Instant,
    /// The counters when it began, and at the last report.
    first: Work,
    last: Work,
    /// The time of the last report with progress; `None` before the first report.
    advanced: Option<Instant>,
    warned: Option<Instant>,
}

impl Step {
    fn new(name: &'static str, sign: Sign) -> Self {
        let work = Work::read(&sign);
        Self { name, sign, began: Instant::now(), first: work, last: work, advanced: None, warned: None }
    }

    /// Returns whether there was progress since the last report. Reaching this step is progress too.
    fn advance(&mut self, work: Work) -> bool {
        let has_advanced = match self.sign {
            Sign::None => false,
            Sign::Timeout(timeout) => self.advanced.is_none() || self.began.elapsed() < timeout,
            Sign::Disk | Sign::Replicas(_) => self.advanced.is_none() || work.exceeds(self.last),
        };
        self.last = work;
        if has_advanced {
            self.advanced = Some(Instant::now());
        }
        has_advanced
    }

    fn log(&mut self, activity: &str, elapsed: Duration) {
        let Some(idle) = self.advanced.map(|advanced| advanced.elapsed()) else {
            return;
        };
        let size = |bytes: u64| (bytes > 0).then(|| human(bytes));
        let replicas = self.last.replicas.map(|(started, all)| format!("{started} of {all}"));
        if idle < WARNING_INTERVAL {
            tracing::info!(
                step = self.name,
                elapsed_seconds = elapsed.as_secs(),
                replicas,
                tables = size(self.last.table_bytes.saturating_sub(self.first.table_bytes)),
                disk = size(self.last.disk_bytes.saturating_sub(self.first.disk_bytes)),
                idle_seconds = Some(idle.as_secs()).filter(|seconds| *seconds > 0),
                "still {activity}"
            );
        } else if self.warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
            self.warned = Some(Instant::now());
            tracing::warn!(
                step = self.name,
                replicas,
                idle_seconds = idle.as_secs(),
                "no progress while {activity}; the disk may be hung, and systemd's timeout is no longer extended"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_work_is_progress() {
        let mut step = Step::new("opening", Sign::Disk);
        let mut work = step.last;
        assert!(step.advance(work), "it has reached the step");
        assert!(!step.advance(work));
        for _ in 0..100 {
            work.disk_bytes += DISK_BYTES_MIN / 4;
            assert!(!step.advance(work), "a trickle never adds up");
        }
        work.disk_bytes += DISK_BYTES_MIN;
        assert!(step.advance(work));
        work.table_bytes += 1;
        assert!(step.advance(work));
        for (started, expected) in [(1, true), (1, false), (2, true)] {
            work.replicas = Some((started, 17));
            assert_eq!(step.advance(work), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn wait_is_progress_only_until_its_timeout() {
        let mut step = Step::new("closing", Sign::Timeout(REPORT_INTERVAL * 5 / 2));
        for expected in [true, true, false, false] {
            tokio::time::advance(REPORT_INTERVAL).await;
            assert_eq!(step.advance(Work::default()), expected);
        }
        assert!(!Step::new("joining", Sign::None).advance(Work::default()));
    }
}
