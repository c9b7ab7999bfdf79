//! The clock that timestamps entries, tokens and request ids.
//!
//! It advances steadily regardless of wall clock steps, and slews towards the wall clock by about an hour per day.
//! Storage rejects requests older than its record of responses, so all processes of a cluster must roughly agree on the
//! time. Each polls the clocks of the topology group's nodes and follows the median. One wrong wall clock therefore
//! affects no other process, and a process that starts on it is corrected.
//!
//! A machine's clock is often wrong after a boot. For an hour after a restart, the clock is therefore on *probation*: if most of those
//! nodes are, it follows the steps of their wall clocks, but never to before the time that they had already reached.

use std::time::Duration;

use consensus::Uptime;
use mailstore::time::{ClockStep, Timestamp};
use parking_lot::Mutex;
use rpc::{ClockStanding, Clocks};

/// The slew rate: the clock gains or loses at most one part in this many.
const SLEW_DIVISOR: u32 = 20;

/// Maximum offset between clocks that is slewed. A clock that differs by more started from a wrong wall clock, and is
/// stepped.
const STEP_THRESHOLD: Duration = Duration::from_secs(10);

pub const PROBATION_TIME: Duration = Duration::from_hours(1);
/// A clock that skips more than this is doubted during its probation. A wrong time zone is at least an hour.
const GAP_MAX: Duration = Duration::from_mins(30);

/// A clock that starts at the wall clock time and advances steadily, also during system suspend. It measures the age of
/// tokens and requests, so that a wall clock step neither ends open sessions nor rejects their changes.
pub struct SteadyClock {
    uptime: Uptime,
    state: Mutex<State>,
}

/// The readings of a clock on probation. A later process corrects them, if it can tell that they were slow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UnprovenTime {
    /// No such reading is earlier than this.
    pub since: Timestamp,
    /// The last reading.
    pub shown: Timestamp,
    /// Whether the wall clock was far behind it, and no other node knew better.
    pub is_slow: bool,
}

struct State {
    shown: Timestamp,
    /// The uptime at that reading.
    at: Duration,
    /// The cluster's median wall clock time and the uptime when it was read: the slew target.
    common: Option<(Timestamp, Duration)>,
    /// Whether one of the last readings was doubted.
    has_doubted_peer: bool,
    probation: Option<Probation>,
    last_step: Option<ClockStep>,
    /// See [`UnprovenTime::since`].
    unproven_since: Option<Timestamp>,
    /// Whether the clock goes on with an earlier process's unproven time.
    is_continued: bool,
    /// Whether most of the last readings were doubted.
    is_doubted_by_most: bool,
}

#[derive(Clone, Copy)]
struct Probation {
    /// The uptime at which the probation began.
    began: Duration,
    /// The time that had certainly been reached by then.
    reached: Timestamp,
    is_doubted: bool,
}

impl SteadyClock {
    /// Creates a clock that starts at `wall` and advances with `uptime`.
    #[must_use]
    pub fn new(wall: Timestamp, uptime: Uptime) -> Self {
        let state = State {
            shown: wall,
            at: uptime(),
            common: None,
            has_doubted_peer: false,
            probation: None,
            last_step: None,
            unproven_since: None,
            is_continued: false,
            is_doubted_by_most: false,
        };
        Self { uptime, state: Mutex::new(state) }
    }

    /// Returns the current time, given this machine's wall clock time.
    pub fn at(&self, wall: Timestamp) -> Timestamp {
        let mut state = self.state.lock();
        state.at((self.uptime)(), wall)
    }

    /// Synchronises with the median of other processes' clocks. Without any, it follows the local wall clock.
    pub fn synchronise(&self, wall: Timestamp, others: &[Clocks]) {
        let mut state = self.state.lock();
        let now = (self.uptime)();
        let shown = state.at(now, wall);
        let common = median(others, |clocks| clocks.wall, wall);
        let follows_wall = others.iter().filter(|clocks| clocks.standing != ClockStanding::Settled).count()
            * 2
            > others.len();
        let target = if follows_wall { common } else { median(others, |clocks| clocks.steady, shown) };
        if distance(shown, target) > STEP_THRESHOLD {
            tracing::warn!(
                from = shown.seconds(),
                to = target.seconds(),
                "the local clock is wrong; stepping to the cluster's time"
            );
            let since = state.probation(now).and(state.unproven_since);
            let step = ClockStep { since: since.unwrap_or(shown), from: shown, to: target };
            if !step.is_forward() {
                state.last_step = Some(step);
            } else if step.size() > GAP_MAX {
                // Unless the cluster has shared this slow time, the entries that bear it are older ones, and right.
                if since.is_some() && (state.common.is_some() || (state.is_continued && follows_wall)) {
                    state.last_step = Some(step);
                }
                state.unproven_since = Some(target);
                let reached = state.reached(now).map_or(shown, |reached| reached.min(shown));
                state.probation = Some(Probation { began: now, reached, is_doubted: true });
            }
            state.shown = target;
            state.at = now;
        }
        state.common = (!others.is_empty()).then_some((common, now));
        let doubted = others.iter().filter(|clocks| clocks.standing == ClockStanding::Doubted).count();
        state.has_doubted_peer = doubted > 0;
        state.is_doubted_by_most = doubted * 2 > others.len();
    }

    /// Advances the clock to at least the time that an earlier process has `reached`, and begins its probation. Synchronising with the
    /// cluster can still step it back.
    pub fn resume(&self, wall: Timestamp, reached: Timestamp) {
        let mut state = self.state.lock();
        let now = (self.uptime)();
        let shown = state.at(now, wall).max(reached);
        state.shown = shown;
        state.at = now;
        state.unproven_since = Some(reached);
        let is_doubted = distance(wall, reached) > GAP_MAX;
        if is_doubted {
            tracing::info!(
                wall = wall.seconds(),
                reached = reached.seconds(),
                "the clock is far from its last reading; nothing expires by it for an hour"
            );
        }
        state.probation = Some(Probation { began: now, reached, is_doubted });
    }

    /// Goes on with the time of an earlier process, after [`resume`](Self::resume). If the wall clock has been corrected since, the next
    /// synchronisation then records that step.
    pub fn continue_unproven(&self, earlier: UnprovenTime) {
        let mut state = self.state.lock();
        state.unproven_since = Some(earlier.since);
        if state.shown > earlier.shown.after(GAP_MAX) {
            state.shown = earlier.shown;
            state.is_continued = true;
        }
    }

    /// Returns what the next process has to know, during the probation.
    pub fn unproven(&self, wall: Timestamp) -> Option<UnprovenTime> {
        let mut state = self.state.lock();
        let now = (self.uptime)();
        let shown = state.at(now, wall);
        let is_guessed = shown < state.reached(now)?.after(GAP_MAX);
        Some(UnprovenTime {
            since: state.unproven_since?,
            shown,
            is_slow: state.is_doubted_by_most && is_guessed && wall.after(GAP_MAX) < shown,
        })
    }

    /// Returns the readings by which other processes synchronise.
    pub fn readings(&self, wall: Timestamp) -> Clocks {
        let mut state = self.state.lock();
        let now = (self.uptime)();
        Clocks {
            steady: state.at(now, wall),
            wall: state.reached(now).map_or(wall, |reached| reached.max(wall)),
            standing: match state.probation(now) {
                None => ClockStanding::Settled,
                Some(probation) if probation.is_doubted => ClockStanding::Doubted,
                Some(_) => ClockStanding::Restarted,
            },
        }
    }

    /// Returns whether a step may be imminent, so that the process must synchronise often.
    pub fn is_unsettled(&self, wall: Timestamp) -> bool {
        let own = self.readings(wall);
        let is_off =
            own.standing != ClockStanding::Settled && distance(own.steady, own.wall) > STEP_THRESHOLD;
        is_off || self.state.lock().has_doubted_peer
    }

    /// See [`replicas::Environment::clock_doubt`].
    pub fn doubt(&self) -> Option<Timestamp> {
        let state = self.state.lock();
        state.probation.filter(|probation| probation.is_doubted)?;
        state.reached((self.uptime)())
    }

    /// See [`replicas::Environment::clock_step`].
    pub fn last_step(&self) -> Option<ClockStep> {
        self.state.lock().last_step
    }
}

impl State {
    fn probation(&self, now: Duration) -> Option<Probation> {
        self.probation.filter(|probation| now < probation.began + PROBATION_TIME)
    }

    /// During the probation, returns the time that has certainly been reached.
    fn reached(&self, now: Duration) -> Option<Timestamp> {
        self.probation(now).map(|probation| probation.reached.after(now.saturating_sub(probation.began)))
    }

    fn at(&mut self, now: Duration, wall: Timestamp) -> Timestamp {
        let step = millis(now.saturating_sub(self.at));
        // Sub-millisecond remainders carry over, and the correction waits until it amounts to a millisecond.
        if step >= u64::from(SLEW_DIVISOR) {
            let even = self.shown.0.saturating_add(step);
            let most = step / u64::from(SLEW_DIVISOR);
            let target = self
                .common
                .map_or(wall.0, |(common, at)| common.0.saturating_add(millis(now.saturating_sub(at))));
            let shown = target.clamp(even.saturating_sub(most), even.saturating_add(most));
            self.shown = Timestamp(shown);
            self.at += Duration::from_millis(step);
            return self.shown;
        }
        Timestamp(self.shown.0.saturating_add(step))
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn distance(one: Timestamp, other: Timestamp) -> Duration {
    Duration::from_millis(one.0.abs_diff(other.0))
}

/// Returns the median, which no minority can move far. Of two middle values, it picks the more trustworthy. Of two settled ones, that is
/// the one closer to `own`; of two others the earlier, so that all processes agree.
fn median(readings: &[Clocks], time: fn(&Clocks) -> Timestamp, own: Timestamp) -> Timestamp {
    let mut readings = readings.to_vec();
    readings.sort_unstable_by_key(time);
    let middle = readings.get(readings.len().saturating_sub(1) / 2..=readings.len() / 2).unwrap_or_default();
    let rank = |clocks: &&Clocks| {
        (clocks.standing, (clocks.standing == ClockStanding::Settled).then(|| distance(time(clocks), own)))
    };
    middle.iter().min_by_key(rank).map_or(own, time)
}
