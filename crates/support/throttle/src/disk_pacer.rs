//! Makes background jobs yield a node's disks while users wait for them.
//!
//! A job works in short steps. While users' reads or writes are slow, each step is followed by a pause in proportion to its time, so
//! that all jobs together use the disks for a quarter of the time. Users then keep three quarters, whatever the disks can do.
//!
//! [`DiskJob::LeaderScan`] is the exception. It yields to any user, and has a quarter of its own, because queued mail waits for it.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::pacer::LEAD_MAX;

/// A user's read that waits this long is slow. A local SSD with spare capacity stays below it, and a network volume may not.
const SLOW_READ: Duration = Duration::from_millis(1);
/// A user's write that takes this long to become durable is slow.
const SLOW_WRITE: Duration = Duration::from_millis(100);
/// Jobs yield for this long after a slow read or write.
const YIELD_TIME: Duration = Duration::from_secs(2);
/// While the jobs yield, they together get the time divided by this.
const TIME_DIVISOR: u32 = 4;
/// The longest pause, so that a job progresses under any load, and its requests do not time out.
const PAUSE_MAX: Duration = Duration::from_secs(2);

thread_local! {
    /// Whether this thread runs a job's step, whose reads are not those of a user.
    static IS_IN_STEP: Cell<bool> = const { Cell::new(false) };
}

/// A kind of background work on the disks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskJob {
    /// A backup run.
    Backup,
    /// Compaction, and re-encryption with a new key.
    Compaction,
    /// Users' downloads of all their mail.
    Download,
    /// The daily expiry, and the correction of dates that a wrong clock has given.
    Expiry,
    /// Full-text indexing, and the filling of pages of summaries.
    Indexing,
    /// A new leader's scan of its accounts.
    LeaderScan,
    /// The copy of a split or a slot move.
    Move,
    /// Offloading to the bucket.
    Offload,
    /// Filling a replica with the bodies that it lacks.
    Refill,
    /// The scrub.
    Scrub,
}

impl DiskJob {
    /// Every job.
    pub const ALL: [Self; 10] = [
        Self::Backup,
        Self::Compaction,
        Self::Download,
        Self::Expiry,
        Self::Indexing,
        Self::LeaderScan,
        Self::Move,
        Self::Offload,
        Self::Refill,
        Self::Scrub,
    ];

    /// Returns the job's name in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Compaction => "compaction",
            Self::Download => "download",
            Self::Expiry => "expiry",
            Self::Indexing => "indexing",
            Self::LeaderScan => "leader_scan",
            Self::Move => "move",
            Self::Offload => "offload",
            Self::Refill => "refill",
            Self::Scrub => "scrub",
        }
    }

    /// Returns this job's part of the jobs' time. A refill restores redundancy, and gets six times as much as any other.
    fn weight(self) -> u32 {
        if self == Self::Refill { 6 } else { 1 }
    }
}

/// Paces all background jobs of a node. Clones share the state.
#[derive(Clone, Default, Debug)]
pub struct DiskPacer(Arc<Mutex<State>>);

#[derive(Default, Debug)]
struct State {
    /// When a user's read or write was last slow.
    user_waited: Option<Instant>,
    /// When a user last read or changed the tables, however quickly.
    user_seen: Option<Instant>,
    jobs: [JobState; DiskJob::ALL.len()],
}

#[derive(Default, Clone, Copy, Debug)]
struct JobState {
    /// The end of the job's last step.
    stepped: Option<Instant>,
    /// The end of the job's last pause.
    resumes: Option<Instant>,
    /// The length of all the job's pauses.
    paused: Duration,
}

impl DiskPacer {
    /// Returns the pace of a job. Without one, that of urgent work, which never pauses.
    #[must_use]
    pub fn pace(&self, job: impl Into<Option<DiskJob>>) -> DiskPace {
        DiskPace(job.into().map(|job| (self.clone(), job)))
    }

    /// Notes how long a read on this thread has waited for the disk. Those of a job's step are ignored.
    pub fn note_read(&self, waited: Duration) {
        if waited >= SLOW_READ && !IS_IN_STEP.get() {
            self.0.lock().user_waited = Some(Instant::now());
        }
    }

    /// Notes how long a user's write has taken to become durable.
    pub fn note_write(&self, took: Duration) {
        let now = Instant::now();
        let mut state = self.0.lock();
        state.user_seen = Some(now);
        if took >= SLOW_WRITE {
            state.user_waited = Some(now);
        }
    }

    /// Notes that a user is about to read the tables. The engines do not tell how long such a read waits for the disk.
    pub fn note_query(&self) {
        self.0.lock().user_seen = Some(Instant::now());
    }

    /// Returns for how long a job has been made to pause since the start.
    #[must_use]
    pub fn paused(&self, job: DiskJob) -> Duration {
        self.0.lock().jobs[job as usize].paused
    }
}

impl State {
    /// Accounts for a step that ends now.
    fn charge(&mut self, job: DiskJob, began: Instant) {
        let now = Instant::now();
        let is_within = |time: Option<Instant>, span| time.is_some_and(|time| now < time + span);
        // Concurrent steps of a job count once for the time that they share.
        let previous = self.jobs[job as usize].stepped.replace(now);
        let began = previous.map_or(began, |previous| previous.max(began));
        let is_scan = job == DiskJob::LeaderScan;
        let is_needed =
            is_within(self.user_waited, YIELD_TIME) || (is_scan && is_within(self.user_seen, YIELD_TIME));
        if !is_needed {
            return;
        }
        let shares_time = |other: &DiskJob| {
            (*other == DiskJob::LeaderScan) == is_scan
                && is_within(self.jobs[*other as usize].stepped, 2 * PAUSE_MAX)
        };
        let weights: u32 = DiskJob::ALL.into_iter().filter(shares_time).map(DiskJob::weight).sum();
        let cost = now.duration_since(began) * TIME_DIVISOR * weights / job.weight();
        let own = &mut self.jobs[job as usize];
        let before = own.resumes.map_or(began, |resumes| resumes.max(began));
        let resumes = (before + cost).min(now + PAUSE_MAX);
        own.paused += resumes.saturating_duration_since(before.max(now));
        own.resumes = Some(resumes);
    }
}

/// The pace of one job, or of urgent work.
#[derive(Clone, Debug)]
pub struct DiskPace(Option<(DiskPacer, DiskJob)>);

impl DiskPace {
    /// Waits until the job may take a step.
    pub async fn ready(&self) {
        if let Some(pause) = self.pause() {
            tokio::time::sleep(pause).await;
        }
    }

    /// Runs blocking work on the disks as a step, which should take no more than a few dozen milliseconds.
    pub fn step<T>(&self, work: impl FnOnce() -> T) -> T {
        let _step = self.0.as_ref().map(|(pacer, job)| Step {
            pacer,
            job: *job,
            began: Instant::now(),
            was_in_step: IS_IN_STEP.replace(true),
        });
        work()
    }

    /// Waits as [`ready`](Self::ready) and runs a step, for a job that has a thread of its own.
    pub fn step_when_ready<T>(&self, work: impl FnOnce() -> T) -> T {
        if let Some(pause) = self.pause() {
            std::thread::sleep(pause);
        }
        self.step(work)
    }

    /// Waits as [`ready`](Self::ready), and awaits a query of the tables as a step.
    pub async fn query<T>(&self, query: impl Future<Output = T>) -> T {
        self.ready().await;
        let began = Instant::now();
        let result = query.await;
        if let Some((pacer, job)) = &self.0 {
            pacer.0.lock().charge(*job, began);
        }
        result
    }

    fn pause(&self) -> Option<Duration> {
        let (pacer, job) = self.0.as_ref()?;
        let resumes = pacer.0.lock().jobs[*job as usize].resumes?;
        Some(resumes.saturating_duration_since(Instant::now())).filter(|pause| *pause > LEAD_MAX)
    }
}

/// A running step, which is accounted for when it is dropped.
struct Step<'a> {
    pacer: &'a DiskPacer,
    job: DiskJob,
    began: Instant,
    was_in_step: bool,
}

impl Drop for Step<'_> {
    fn drop(&mut self) {
        IS_IN_STEP.set(self.was_in_step);
        self.pacer.0.lock().charge(self.job, self.began);
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;
    use tokio::time::sleep;

    use super::*;

    const RUN: Duration = Duration::from_secs(100);
    const STEP: Duration = Duration::from_millis(20);

    /// Runs one worker for each job, and returns for what percentage of the time each has used the disk.
    async fn shares(user_read: Duration, step: Duration, jobs: &[DiskJob]) -> Vec<u128> {
        let (pacer, end) = (DiskPacer::default(), tokio::time::Instant::now() + RUN);
        let mut workers = JoinSet::new();
        for (number, job) in jobs.iter().copied().enumerate() {
            let pacer = pacer.clone();
            workers.spawn(async move {
                let mut worked = Duration::ZERO;
                while tokio::time::Instant::now() < end {
                    pacer.pace(job).ready().await;
                    let began = tokio::time::Instant::now();
                    sleep(step).await;
                    pacer.note_read(user_read);
                    pacer.0.lock().charge(job, began);
                    worked += step;
                }
                (number, (worked.as_millis() * 100 + RUN.as_millis() / 2) / RUN.as_millis())
            });
        }
        let mut shares = workers.join_all().await;
        shares.sort_unstable();
        shares.into_iter().map(|(_, share)| share).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn jobs_do_not_pause_while_users_are_served_quickly() {
        assert_eq!(shares(SLOW_READ / 2, STEP, &DiskJob::ALL).await, [100; DiskJob::ALL.len()]);
    }

    #[tokio::test(start_paused = true)]
    async fn jobs_share_a_quarter_of_the_time_and_a_refill_gets_most() {
        use DiskJob::{Backup, Refill, Scrub};
        assert_eq!(shares(SLOW_READ, STEP, &[Backup]).await, [25]);
        assert_eq!(shares(SLOW_READ, STEP, &[Refill; 4]).await, [25; 4], "concurrent steps");
        assert_eq!(shares(SLOW_READ, STEP, &[Backup, Refill, Scrub]).await, [3, 19, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn leader_scan_keeps_its_quarter_beside_other_jobs() {
        use DiskJob::{Backup, LeaderScan, Refill, Scrub};
        assert_eq!(shares(SLOW_READ, STEP, &[Backup, LeaderScan, Refill, Scrub]).await, [3, 25, 19, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_leader_scan_yields_to_reads_of_the_tables() {
        let pacer = DiskPacer::default();
        pacer.note_query();
        for (job, pause) in [(DiskJob::Backup, Duration::ZERO), (DiskJob::LeaderScan, 3 * STEP)] {
            pacer.pace(job).query(sleep(STEP)).await;
            assert_eq!(pacer.paused(job), pause);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn job_with_slow_steps_still_progresses() {
        assert_eq!(shares(SLOW_READ, PAUSE_MAX, &[DiskJob::Scrub]).await, [52]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_recent_waits_of_users_make_a_job_pause() {
        let pacer = DiskPacer::default();
        let pauses = async || {
            let (before, began) = (pacer.paused(DiskJob::Backup), tokio::time::Instant::now());
            sleep(STEP).await;
            pacer.0.lock().charge(DiskJob::Backup, began);
            pacer.paused(DiskJob::Backup) - before
        };
        pacer.pace(DiskJob::Backup).step(|| pacer.note_read(RUN));
        assert_eq!(pauses().await, Duration::ZERO, "its own read");
        pacer.note_write(SLOW_WRITE);
        assert_eq!(pauses().await, 3 * STEP);
        assert_eq!(pacer.pace(None).pause(), None, "urgent work");
        sleep(YIELD_TIME).await;
        assert_eq!(pauses().await, Duration::ZERO);
    }
}
