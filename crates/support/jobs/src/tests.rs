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
const SCHEDULE: Schedule = Schedule::new("scripted", Duration::from_secs(10), Duration::from_secs(30));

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
    let job = Scripted {
        script,
        began: tokio::time::Instant::now(),
        rounds: Arc::default(),
        wake: Arc::default(),
    };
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
async fn status_has_the_last_error_and_the_span_of_failures_until_a_success() {
    let (_runner, health, _) = start(SCHEDULE, "xxxx");
    let status = || {
        let status = health.statuses().pop().expect("a job");
        (
            status.failing_for.as_secs(),
            status.error.map(|error| error.to_string()),
        )
    };
    pass(9).await;
    assert_eq!(status(), (0, Some("round: 1".to_owned())));
    pass(80).await;
    assert_eq!(status(), (60, Some("round: 4".to_owned())));
    pass(2).await;
    assert_eq!(status(), (0, None));
}

#[tokio::test(start_paused = true)]
async fn round_that_hangs_delays_no_other_job_and_is_dropped_at_the_stop() {
    let (mut runner, _, job) = start(SCHEDULE, "..");
    let held = Arc::new(());
    let holder = Arc::clone(&held);
    runner.spawn(Schedule::new("hanging", SECOND, SECOND), move || {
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
    runner.spawn(SCHEDULE, || async {
        None::<Round>.filter(Result::is_ok).expect("a broken invariant")
    });
    runner.run(CancellationToken::new()).await;
}
