//! Tests of a lane, in front of a modelled server.

use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

use super::*;

const SECONDS: u32 = 30;
const FLOOR: usize = 4;

/// Runs clients without pauses, each of a party, beside 20 light requests a second. A request takes `cpu` in a shared queue, and then
/// waits for a `disk` that delays nobody else. Returns the requests of each party, and the median delay.
async fn run(clients: &[u8], cpu: Duration, disk: Duration) -> (BTreeMap<u8, u32>, Duration) {
    let lane = Arc::new(Lane::default());
    let busy_until = Arc::new(Mutex::new(tokio::time::Instant::now()));
    let served = Arc::new(Mutex::new(BTreeMap::new()));
    let mut tasks = JoinSet::new();
    for &party in clients {
        let (lane, busy_until, served) = (lane.clone(), busy_until.clone(), served.clone());
        tasks.spawn(async move {
            while let Ok(_place) =
                lane.enter(party, 0, tokio::time::Instant::now() + Duration::from_secs(20)).await
            {
                let done = (*busy_until.lock()).max(tokio::time::Instant::now()) + cpu;
                *busy_until.lock() = done;
                sleep_until(done + disk).await;
                *served.lock().entry(party).or_default() += 1;
            }
        });
    }
    let mut delays = Vec::new();
    for _ in 0..SECONDS * 20 {
        sleep(Duration::from_millis(50)).await;
        let delay = busy_until.lock().saturating_duration_since(tokio::time::Instant::now());
        delays.push(delay);
        let lane = lane.clone();
        tasks.spawn(async move {
            sleep(delay).await;
            lane.observe(delay, FLOOR);
        });
    }
    delays.sort();
    (served.lock().clone(), delays[delays.len() / 2])
}

#[tokio::test(start_paused = true)]
async fn backlog_keeps_its_rate_and_the_queue_stays_short() {
    for rate in [50, 200, 2000] {
        let (served, delay) = run(&[0; 200], Duration::from_secs(1) / rate, Duration::from_millis(2)).await;
        assert!(served[&0] > rate * SECONDS * 97 / 100 && delay <= DELAY_MAX * 2, "{served:?}, {delay:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_disk_is_no_overload() {
    let (served, _) = run(&[0; 200], Duration::from_micros(100), Duration::from_millis(500)).await;
    assert!(served[&0] > 390 * SECONDS, "{served:?}");
}

#[tokio::test(start_paused = true)]
async fn many_connections_count_as_one_party() {
    let (served, _) =
        run(&[&[0; 100][..], &[1; 5]].concat(), Duration::from_millis(10), Duration::ZERO).await;
    assert!(served[&1] * 10 > served[&0] * 8, "{served:?}");
}

#[tokio::test(start_paused = true)]
async fn wait_is_bounded_and_hung_work_loses_its_place() {
    let lane = Lane::default();
    sleep(STEP).await;
    lane.observe(BUSY_TIME, 1);
    let soon = || tokio::time::Instant::now() + STEP;
    let hung = (lane.enter(0, 0, soon()).await, lane.enter(0, 1, soon()).await);
    assert!(hung.0.is_ok() && hung.1.is_ok() && lane.enter(0, 1, soon()).await.is_err());
    sleep(PLACE_TIME_MAX).await;
    lane.observe(BUSY_TIME, 1);
    assert!(lane.enter(1, 0, soon()).await.is_ok());
    drop(hung);
    let state = lane.0.lock();
    assert!(state.running.is_empty() && state.waiting.is_empty() && state.bypassing.is_empty());
}
