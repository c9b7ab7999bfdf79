use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::*;

const SECOND: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_secs(100);
const SCHEDULE: Schedule = Schedule::new(JobName::Expiry, Duration::from_secs(10), Duration::from_secs(30));

/// Fails the rounds at which its script has an `x`, and notes the second of each.
#[derive(Clone)]
struct Scripted {
    script: &'static str,
    began: Instant,
    rounds: Arc<Mutex<Vec<u64>>>,
    wake: Arc<Notify>,
}

#[async_trait]
impl Job for Scripted {
    async fn round(&mut self) -> Round {
        let mut rounds = self.rounds.lock();
        rounds.push(self.began.elapsed().as_secs());
        match self.script.as_bytes().get(rounds.len() - 1) {
            Some(b'x') => Err(RoundError::of("round", rounds.len())),
            Some(_) => Ok(INTERVAL),
            None => Ok(NEVER),
        }
    }

    async fn woken(&mut self) {
        self.wake.notified().await;
    }
}

fn start(schedule: Schedule, script: &'static str) -> (Runner, JobHealth, Scripted) {
    let job =
        Scripted { script, began: tokio::time::Instant::now(), rounds: Arc::default(), wake: Arc::default() };
    let health = JobHealth::default();
    let mut runner = Runner::new(&health);
    runner.spawn(schedule, job.clone());
    (runner, health, job)
}

async fn pass(seconds: u32) {
    drop(timeout(SECOND * seconds, std::future::pending::<()>()).await);
}

#[tokio::test(start_paused = true)]
async fn backoff_doubles_to_its_ceiling_and_a_success_resets_it() {
    let (_runner, _, job) = start(SCHEDULE.starting_after(SECOND * 5), "xxxx.x");
    pass(1_000).await;
    assert_eq!(*job.rounds.lock(), [5, 15, 35, 65, 95, 195, 205]);
}

#[tokio::test(start_paused = true)]
async fn kept_backoff_grows_across_successes() {
    let (_runner, _, job) = start(SCHEDULE.keeping_backoff(), "x.x.x");
    pass(1_000).await;
    assert_eq!(*job.rounds.lock(), [0, 10, 110, 130, 230, 260]);
}

#[tokio::test(start_paused = true)]
async fn waking_ends_the_pause_after_a_failure() {
    let (_runner, _, job) = start(SCHEDULE, "x");
    pass(3).await;
    job.wake.notify_one();
    pass(1_000).await;
    assert_eq!(*job.rounds.lock(), [0, 3]);
}

#[tokio::test(start_paused = true)]
async fn status_has_the_last_error_and_the_age_of_the_first_until_a_success() {
    let (_runner, health, _) = start(SCHEDULE, "xxxx");
    let status = || {
        let status = health.statuses().pop().expect("a job");
        (status.failing_for.as_secs(), status.error.map(|error| error.to_string()))
    };
    pass(9).await;
    assert_eq!(status(), (9, Some("round: 1".to_owned())));
    pass(80).await;
    assert_eq!(status(), (89, Some("round: 4".to_owned())));
    pass(2).await;
    assert_eq!(status(), (0, None));
}

#[tokio::test(start_paused = true)]
async fn round_that_hangs_delays_no_other_job_and_is_dropped_at_the_stop() {
    let (mut runner, _, job) = start(SCHEDULE, "..");
    let held = Arc::new(());
    let holder = Arc::clone(&held);
    runner.spawn(Schedule::new(JobName::Sweep, SECOND, SECOND), move || {
        let _held = Arc::clone(&holder);
        std::future::pending::<Round>()
    });
    pass(1_000).await;
    assert_eq!(*job.rounds.lock(), [0, 100, 200]);
    let stop = CancellationToken::new();
    stop.cancel();
    runner.run(stop).await;
    assert_eq!(Arc::strong_count(&held), 1);
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "a broken invariant")]
async fn panic_of_a_job_reaches_the_owner() {
    let mut runner = Runner::new(&JobHealth::default());
    runner.spawn(SCHEDULE, || async { None::<Round>.filter(Result::is_ok).expect("a broken invariant") });
    runner.run(CancellationToken::new()).await;
}

/// Returns for how many minutes the only job has been failing, and why.
fn failing(health: &JobHealth) -> Option<(u64, String)> {
    let status = health.statuses().pop().expect("a job");
    Some((status.failing_for.as_secs() / 60, status.error?.to_string()))
}

fn hung(minutes: u64) -> Option<(u64, String)> {
    Some((minutes, format!("its round hangs, and has made no progress for {minutes} minutes")))
}

async fn take_steps(count: u32) -> Round {
    for _ in 0..count {
        pass(500).await;
    }
    Ok(NEVER)
}

#[tokio::test(start_paused = true)]
async fn round_that_hangs_is_reported_until_it_goes_on() {
    let health = JobHealth::default();
    let release = Notify::new();
    let round = || async {
        release.notified().await;
        take_steps(10).await
    };
    // The checks run in the job's task, and their timers are no progress of the job.
    let checks = async {
        pass(599).await;
        assert_eq!(failing(&health), None);
        pass(121).await;
        assert_eq!(failing(&health), hung(12));
        release.notify_one();
        pass(1).await;
        assert_eq!(failing(&health), None);
    };
    tokio::select! {
        () = health.drive(SCHEDULE, Box::new(round)) => unreachable!("a job never ends"),
        () = checks => {}
    }
}

#[tokio::test(start_paused = true)]
async fn endless_round_is_reported_only_if_its_steps_are_no_progress() {
    for (job, minutes) in
        [(JobName::BackupRuns, None), (JobName::Leaders, Some(1_440)), (JobName::CatchUp, Some(1_440))]
    {
        let health = JobHealth::default();
        let mut runner = Runner::new(&health);
        runner.spawn(Schedule::new(job, SECOND, SECOND), || take_steps(1_000));
        pass(86_401).await;
        assert_eq!(failing(&health), minutes.and_then(hung), "{job:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn marked_steps_are_progress_and_the_timer_beside_them_is_not() {
    let health = JobHealth::default();
    let work = health.count_steps(JobName::CatchUp, async {
        assert_eq!(take_steps(20).await, Ok(NEVER));
        std::future::pending::<()>().await;
    });
    let mut round = Box::pin(health.watch(JobName::CatchUp, futures::future::join(work, take_steps(1_000))));
    assert!(timeout(SECOND * 13_000, &mut round).await.is_err());
    assert_eq!(failing(&health), None);
    assert!(timeout(SECOND * 630, &mut round).await.is_err());
    assert_eq!(failing(&health), hung(60));
    drop(round);
    assert_eq!(failing(&health), None);
}

#[tokio::test(start_paused = true)]
async fn single_failure_ages_until_a_long_retry_begins() {
    let health = JobHealth::default();
    health.record(JobName::Expiry, Err(RoundError::of("group 1", "no leader")));
    pass(120).await;
    let reported = Some((2, "group 1: no leader".to_owned()));
    assert_eq!(failing(&health), reported);
    let mut retry = Box::pin(health.watch(JobName::Expiry, take_steps(100)));
    assert!(timeout(SECOND * 10_000, &mut retry).await.is_err());
    assert_eq!(failing(&health), reported);
}

#[test]
fn runbook_describes_every_job() {
    let runbook = include_str!("../../../../docs/runbooks/BackgroundJobFailing.md");
    for name in JobName::NAMES {
        assert_eq!(JobName::parse(name).map(JobName::as_str), Some(*name));
        assert!(runbook.contains(&format!("`{name}`")), "{name}");
    }
}
