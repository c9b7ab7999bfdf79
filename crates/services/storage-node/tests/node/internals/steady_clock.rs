use std::time::Duration;

use consensus::uptime_of_timers;
use mailstore::time::{ClockStep, Timestamp};
use rpc::{ClockStanding, Clocks};
use storage_node::SteadyClock;
use storage_node::internals::PROBATION_TIME;
use tokio::time::Instant;

const START: u64 = 1_700_000_000_000;
const HOUR: u64 = 3_600_000;

fn clock(wall: u64) -> SteadyClock {
    SteadyClock::new(Timestamp(wall), uptime_of_timers())
}

fn right(time: u64) -> Clocks {
    Clocks { steady: Timestamp(time), wall: Timestamp(time), standing: ClockStanding::Settled }
}

/// Returns the clock's offset from true time after `steps` readings a second apart, with a wall clock that is off
/// by `error`.
async fn shown(clock: &SteadyClock, begun: Instant, error: i64, steps: u32) -> i64 {
    let mut shown = 0;
    for _ in 0..steps {
        tokio::time::advance(Duration::from_secs(1)).await;
        let right = START + u64::try_from(begun.elapsed().as_millis()).expect("a short test");
        let reading = clock.at(Timestamp(right.saturating_add_signed(error)));
        shown = reading.0.cast_signed() - right.cast_signed();
    }
    shown
}

#[tokio::test(start_paused = true)]
async fn wall_clock_steps_are_slewed_in_both_directions() {
    let (clock, begun) = (clock(START), tokio::time::Instant::now());
    assert_eq!(shown(&clock, begun, 0, 100).await, 0);
    let hour = i64::try_from(HOUR).unwrap();
    assert_eq!(shown(&clock, begun, hour, 60).await, 3000);
    assert_eq!(shown(&clock, begun, -hour, 120).await, -3000);
    assert_eq!(shown(&clock, begun, 0, 3600).await, 0);
}

#[tokio::test(start_paused = true)]
async fn clock_is_monotonic() {
    let clock = clock(START);
    let mut last = Timestamp(0);
    for wall in (0..1000_u64).map(|step| START - step * 50) {
        tokio::time::advance(Duration::from_millis(7)).await;
        let now = clock.at(Timestamp(wall));
        assert!(now >= last, "{now:?} after {last:?}");
        last = now;
    }
}

#[tokio::test(start_paused = true)]
async fn wrong_initial_clock_is_stepped_to_cluster_time() {
    for wall in [START - 5 * HOUR, START + 5 * HOUR] {
        let clock = clock(wall);
        clock.synchronise(Timestamp(wall), &[]);
        assert_eq!(clock.at(Timestamp(wall)), Timestamp(wall), "no other clock was reported");
        clock.synchronise(Timestamp(wall), &[right(START), right(START + 20), right(wall)]);
        assert!(clock.at(Timestamp(wall)).0.abs_diff(START) <= 20);
        // It does not drift back to the local wall clock.
        tokio::time::advance(Duration::from_secs(3600)).await;
        let later = clock.at(Timestamp(wall + HOUR)).0;
        assert!(later.abs_diff(START + HOUR) <= 20, "{later}");
    }
}

#[tokio::test(start_paused = true)]
async fn single_outlier_is_ignored() {
    let years = 10 * 365 * 24 * HOUR;
    for absurd in [START - years, START + years] {
        let clock = clock(START);
        let three = [right(absurd), right(START), right(START + 5)];
        clock.synchronise(Timestamp(START), &three);
        clock.synchronise(Timestamp(START), &three[..2]);
        assert_eq!(clock.at(Timestamp(START)), Timestamp(START));
    }
}

fn rebooted(wall: u64) -> SteadyClock {
    let clock = clock(wall);
    clock.resume(Timestamp(wall), Timestamp(START));
    clock
}

fn alone_at(clock: &SteadyClock, wall: u64) -> u64 {
    clock.synchronise(Timestamp(wall), &[clock.readings(Timestamp(wall))]);
    clock.at(Timestamp(wall)).0
}

#[tokio::test(start_paused = true)]
async fn correction_after_a_boot_is_followed_and_nothing_expires_for_an_hour() {
    for wrong in [0, START, START + 11 * HOUR] {
        let clock = rebooted(wrong);
        assert_eq!(alone_at(&clock, wrong), wrong.max(START));
        assert!(clock.is_unsettled(Timestamp(START + 2 * HOUR)));
        assert_eq!(alone_at(&clock, START + 2 * HOUR), START + 2 * HOUR);
        assert_eq!(clock.doubt(), Some(Timestamp(START)));
        tokio::time::advance(PROBATION_TIME).await;
        assert_eq!(clock.doubt(), None);
        assert_eq!(alone_at(&clock, START + 9 * HOUR), START + 3 * HOUR, "a later step is only slewed");
    }
}

#[tokio::test(start_paused = true)]
async fn restart_does_not_hide_a_correction_unless_the_cluster_knew_the_time() {
    let slow = rebooted(0);
    alone_at(&slow, 0);
    let earlier = slow.unproven(Timestamp(0)).expect("on probation");
    assert!(earlier.is_slow);
    let now = Timestamp(START + 9 * HOUR);
    for is_alone in [true, false] {
        let clock = rebooted(now.0);
        clock.continue_unproven(earlier);
        clock.synchronise(now, &[if is_alone { clock.readings(now) } else { right(now.0) }]);
        let step = ClockStep { since: Timestamp(START), from: Timestamp(START), to: now };
        assert_eq!((clock.at(now), clock.last_step()), (now, is_alone.then_some(step)));
    }
    slow.synchronise(Timestamp(0), &[slow.readings(Timestamp(0)), right(START), right(START)]);
    assert!(slow.unproven(Timestamp(0)).is_some_and(|time| !time.is_slow));
}

#[tokio::test(start_paused = true)]
async fn two_nodes_agree_on_the_right_clock() {
    let fast = Timestamp(START + 9 * HOUR);
    for right in [START, START + 2 * HOUR].map(Timestamp) {
        let nodes = [fast, right].map(|wall| (rebooted(wall.0), wall));
        let readings = nodes.each_ref().map(|(clock, wall)| clock.readings(*wall));
        for (clock, wall) in nodes {
            clock.synchronise(wall, &readings);
            assert_eq!(clock.at(wall), right);
        }
    }
}

/// All wall clocks are stepped, followed by a rolling restart.
#[tokio::test(start_paused = true)]
async fn restarted_process_follows_running_peers() {
    let set = START + 3 * HOUR;
    let went_on = Clocks { steady: Timestamp(START), wall: Timestamp(set), standing: ClockStanding::Settled };
    let clock = clock(set);
    clock.synchronise(Timestamp(set), &[right(set), went_on, went_on]);
    assert_eq!(clock.at(Timestamp(set)), Timestamp(START));
    tokio::time::advance(Duration::from_secs(100)).await;
    assert_eq!(clock.at(Timestamp(set + 100_000)), Timestamp(START + 105_000));
}

#[tokio::test(start_paused = true)]
async fn clock_resumes_from_earlier_reading() {
    let clock = clock(START - 3 * HOUR);
    clock.resume(Timestamp(START - 3 * HOUR), Timestamp(START));
    assert_eq!(clock.at(Timestamp(START - 3 * HOUR)), Timestamp(START));
    clock.resume(Timestamp(START - 3 * HOUR), Timestamp(START - HOUR));
    assert_eq!(clock.at(Timestamp(START - 3 * HOUR)), Timestamp(START));
}
