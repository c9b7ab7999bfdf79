//! Tests of the admission queue, in front of a modelled server.

use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

use super::*;

/// The number of calls of one session, after the one that admits it.
const CALLS: u32 = 9;

/// Serves calls in the order of their arrival.
#[derive(Clone)]
struct Server {
    busy_until: Arc<Mutex<Instant>>,
    call: Duration,
    round_trip: Duration,
}

/// When a session arrived, how long it took, and whether it was served.
type Outcome = (Duration, Duration, bool);

impl Server {
    fn new(sessions_per_second: u32, round_trip: Duration) -> Self {
        Self {
            busy_until: Arc::new(Mutex::new(tokio::time::Instant::now())),
            call: Duration::from_secs(1) / sessions_per_second / (CALLS + 1),
            round_trip,
        }
    }

    async fn call(&self) {
        let done = {
            let mut busy_until = self.busy_until.lock();
            *busy_until = (*busy_until).max(tokio::time::Instant::now()) + self.call;
            *busy_until
        };
        sleep_until(done + self.round_trip).await;
    }

    /// Offers sessions in phases, each of so many seconds at so many per second.
    async fn offer(&self, phases: &[(u32, u32)]) -> Vec<Outcome> {
        let queue = AdmissionQueue::adaptive(WaitLog::default());
        let (start, mut due, mut sessions) = (tokio::time::Instant::now(), Duration::ZERO, JoinSet::new());
        for (seconds, rate) in phases {
            for _ in 0..seconds * rate {
                due += Duration::from_secs(1) / *rate;
                sleep_until(start + due).await;
                let (server, queue, began) = (self.clone(), queue.clone(), tokio::time::Instant::now());
                sessions.spawn(async move {
                    let place = queue.enter().await.map(|place| place.at_distance(server.round_trip));
                    let is_served = place.is_ok();
                    if is_served {
                        server.call().await;
                    }
                    drop(place);
                    for _ in 0..CALLS * u32::from(is_served) {
                        server.call().await;
                    }
                    (due, began.elapsed(), is_served)
                });
            }
        }
        sessions.join_all().await
    }
}

async fn run(queue: &AdmissionQueue, trip: impl Future<Output = ()>) -> Result<(), Shed> {
    let _place = queue.enter().await?;
    trip.await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn overload_is_shed_and_capacity_is_served_whatever_the_size() {
    for (capacity, round_trip) in [(20, 1), (100, 30), (100, 60), (1000, 1)] {
        let server = Server::new(capacity, Duration::from_millis(round_trip));
        let outcomes = server.offer(&[(20, 3 * capacity), (4, capacity / 2)]).await;
        let during = |seconds: std::ops::Range<u64>| {
            let outcomes = outcomes.iter();
            outcomes.filter(move |(arrived, ..)| seconds.contains(&arrived.as_secs()))
        };
        let served = during(10..20).filter(|(.., is_served)| *is_served).count();
        assert!(served >= 9 * capacity as usize, "{served} in 10 s at {capacity}/s");
        for (_, took, is_served) in during(10..20) {
            let limit = if *is_served { WAIT_MAX } else { WAIT_WHILE_SHEDDING_MAX };
            assert!(*took <= limit + Duration::from_millis(2), "{took:?} at {capacity}/s");
        }
        assert!(during(22..24).all(|(.., is_served)| *is_served), "{capacity}/s");
    }
}

#[tokio::test(start_paused = true)]
async fn burst_is_served_in_full() {
    let server = Server::new(100, Duration::from_millis(1));
    let outcomes = server.offer(&[(1, 400)]).await;
    assert!(outcomes.iter().all(|(.., is_served)| *is_served));
}

#[tokio::test(start_paused = true)]
async fn distant_server_is_not_throttled() {
    let server = Server::new(10_000, Duration::from_millis(30));
    let outcomes = server.offer(&[(8, 2000)]).await;
    assert!(outcomes.iter().all(|(_, took, _)| *took < Duration::from_secs(1)));
}

#[tokio::test(start_paused = true)]
async fn distance_is_no_overload() {
    for (round_trip, rate) in [(60, 100), (300, 20), (300, 300)] {
        let outcomes = Server::new(10_000, Duration::from_millis(round_trip)).offer(&[(30, rate)]).await;
        assert!(outcomes.iter().all(|(.., is_served)| *is_served), "{round_trip} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn fixed_queue_is_bounded_by_length_and_by_time() {
    let queue = AdmissionQueue::fixed(1, 1);
    let timed = async |trip: Duration| {
        let began = tokio::time::Instant::now();
        (run(&queue, sleep(trip)).await, began.elapsed())
    };
    let (_, waited) = tokio::join!(timed(WAIT_MAX * 3), timed(Duration::ZERO));
    assert_eq!(waited, (Err(Shed), WAIT_MAX));
    assert!(!queue.is_shedding());
    let short = QUICK_TRIP;
    let outcomes = tokio::join!(timed(short), timed(short), timed(short));
    assert_eq!(outcomes.2, (Err(Shed), Duration::ZERO));
    assert_eq!((outcomes.1.0, queue.waits().total().shed), (Ok(()), 2));
}
