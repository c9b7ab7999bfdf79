use std::sync::Arc;

use tokio::task::JoinSet;

use super::*;

/// A listener with an endless backlog, before a storage that decides so many logins a second and refuses the others.
struct Wave {
    rate: Arc<AcceptRate>,
    cpu_waits: WaitLog,
    _tasks: JoinSet<()>,
    outcomes: Arc<Mutex<Outcomes>>,
}

#[derive(Clone, Copy, Default, Debug)]
struct Outcomes {
    served: u32,
    refused: u32,
}

impl Wave {
    /// Clients arrive every 500 µs, unless the listener is paced.
    fn start(capacity: u64, served_as: &'static [Arrival]) -> Self {
        let cpu_waits = WaitLog::default();
        let rate = Arc::new(AcceptRate::new(cpu_waits.clone()));
        let outcomes = Arc::new(Mutex::new(Outcomes::default()));
        let mut tasks = JoinSet::new();
        let regulated = Arc::clone(&rate);
        tasks.spawn(async move { match regulated.regulate().await {} });
        let listener = Arc::clone(&rate);
        let counted = Arc::clone(&outcomes);
        tasks.spawn(async move {
            let began = tokio::time::Instant::now();
            let mut storage = TokenBucket::default();
            for number in 0..=u32::MAX {
                tokio::time::sleep_until(began + Duration::from_micros(500) * number).await;
                let turn = listener.reserve_turn();
                if turn > tokio::time::Instant::now() {
                    tokio::time::sleep_until(turn).await;
                }
                if storage.try_take(Cost::of(1, capacity / 2, SECOND / 2), began.elapsed()) {
                    served_as.iter().for_each(|&arrival| listener.count(arrival));
                    counted.lock().served += 1;
                } else {
                    listener.count(Arrival::Greeted);
                    listener.count(Arrival::LoginRefused);
                    counted.lock().refused += 1;
                }
            }
        });
        Self { rate, cpu_waits, _tasks: tasks, outcomes }
    }

    /// Runs for so many seconds under a CPU quota, which stops the process for 90 ms of every 100.
    async fn run_throttled(&self, seconds: u32) -> Outcomes {
        *self.outcomes.lock() = Outcomes::default();
        for _ in 0..seconds * 10 {
            sleep(Duration::from_millis(10)).await;
            tokio::time::advance(Duration::from_millis(90)).await;
        }
        *self.outcomes.lock()
    }

    async fn run(&self, seconds: u32) -> Outcomes {
        *self.outcomes.lock() = Outcomes::default();
        sleep(SECOND * seconds).await;
        *self.outcomes.lock()
    }
}

const LOGIN: &[Arrival] = &[Arrival::Greeted, Arrival::LoginDecided];

#[tokio::test(start_paused = true)]
async fn short_cpu_serves_the_capacity_with_few_refusals() {
    for served_as in [LOGIN, &[Arrival::Greeted]] {
        let wave = Wave::start(200, served_as);
        wave.run_throttled(5).await;
        let outcomes = wave.run_throttled(30).await;
        assert!(outcomes.served >= 30 * 190, "{outcomes:?}");
        assert!(outcomes.refused <= outcomes.served / 2, "{outcomes:?}");
        assert!(wave.cpu_waits.recent().shed >= 20, "the operator sees the shortage");
    }
}

#[tokio::test(start_paused = true)]
async fn spare_cpu_refuses_at_once_when_the_storage_is_busy() {
    let wave = Wave::start(200, LOGIN);
    let outcomes = wave.run(10).await;
    assert!(outcomes.served + outcomes.refused >= 10 * 1990, "{outcomes:?}");
    assert_eq!(wave.rate.limit(), None);
    assert_eq!(wave.cpu_waits.total().shed, 0);
}

#[tokio::test(start_paused = true)]
async fn burst_without_refusals_is_not_limited_although_the_cpu_is_short() {
    let wave = Wave::start(100_000, LOGIN);
    let outcomes = wave.run_throttled(10).await;
    assert!(outcomes.served >= 10 * 1900, "{outcomes:?}");
    assert_eq!(wave.rate.limit(), None);
}

#[tokio::test(start_paused = true)]
async fn limit_ends_when_the_cpu_is_no_longer_short() {
    let wave = Wave::start(200, LOGIN);
    wave.run_throttled(10).await;
    assert!(wave.rate.limit().is_some());
    wave.run(15).await;
    assert_eq!(wave.rate.limit(), None);
}

#[tokio::test(start_paused = true)]
async fn listeners_keep_accepting_while_every_newcomer_is_refused() {
    let wave = Wave::start(200, &[Arrival::RefusedForCpu]);
    wave.run(5).await;
    assert_eq!(wave.rate.limit(), Some(RATE_MIN));
    let accepted = wave.run(10).await.served;
    assert!(accepted.abs_diff(10 * RATE_MIN) <= 5, "{accepted}");
}

#[test]
fn limit_follows_a_queue_for_the_cpu_that_refuses_nobody_yet() {
    let next = |accepted, greeted| {
        let counts = Counts { accepted, greeted, ..Counts::default() };
        let period = Period { counts, length: SECOND, late: LATE_MAX * 2 };
        period.next_limit(Some(1000))
    };
    assert_eq!(next(1000, 200), Some(300), "the queue grows");
    assert_eq!(next(100, 2000), Some(1500), "the queue is worked off");
    assert_eq!(next(100, 100), None, "the wave has passed");
}

#[test]
fn limit_stays_while_a_starved_listener_keeps_connections_waiting() {
    let counts = Counts { accepted: 4, greeted: 4, has_excess: true, ..Counts::default() };
    let period = Period { counts, length: SECOND, late: LATE_MAX * 2 };
    assert_eq!(period.next_limit(Some(RATE_MIN)), Some(RATE_MIN));
}
