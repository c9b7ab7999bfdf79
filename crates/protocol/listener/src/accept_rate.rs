//! Bounds the CPU time that refusals take, by accepting little more than what gets in.
//!
//! A refusal is cheap, but a wave of them can take all of a CPU. While newcomers are being refused and the CPU is short, the
//! listeners therefore accept at a limited rate. The others wait in a [backlog](crate::backlog), which turns away its excess.

use std::time::Duration;

use parking_lot::Mutex;
use throttle::{Cost, TokenBucket, Wait, WaitLog};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// The time after which the rate is chosen again. It exceeds the wait for a refusal, so that the last choice has had its effect.
const PERIOD: Duration = Duration::from_secs(1);
/// The interval of the timer whose lateness shows a shortage of CPU. An idle runtime proves nothing, because a CPU quota stops the
/// whole process, by default for the rest of every 100 ms.
const PROBE: Duration = Duration::from_millis(30);
/// The CPU is short if that timer is late by this much in a period.
const LATE_MAX: Duration = Duration::from_millis(200);
/// The connections that are accepted for every hundred that get in. The surplus finds out whether more can be served.
const SURPLUS_PERCENT: u32 = 125;
/// The next rate after a period without refusals, or with CPU to spare.
const GROWTH_PERCENT: u32 = 150;
/// The lowest rate, in connections per second.
const RATE_MIN: u32 = 16;
/// A process that was stopped by its CPU quota makes up for a quarter of a second.
const BURSTS_PER_SECOND: u32 = 4;
const SECOND: Duration = Duration::from_secs(1);

/// What has become of a newcomer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Arrival {
    /// The connection has passed the queue for the CPU.
    Greeted,
    /// The connection was refused in that queue.
    RefusedForCpu,
    /// The connection was refused earlier, for lack of memory or because the storage is overloaded.
    RefusedAtOnce,
    /// The storage has decided a login, either way.
    LoginDecided,
    /// A login was refused for overload.
    LoginRefused,
}

/// The rate at which the listeners of one role accept connections.
pub(crate) struct AcceptRate {
    state: Mutex<State>,
    refusal: Notify,
    /// Held by the one listener that chooses the rate for all.
    regulator: tokio::sync::Mutex<()>,
    created: Instant,
    cpu_waits: WaitLog,
}

#[derive(Default)]
struct State {
    /// Connections per second, if they are limited.
    limit: Option<u32>,
    bucket: TokenBucket,
    counts: Counts,
}

/// The newcomers of one period.
#[derive(Clone, Copy, Default, Debug)]
struct Counts {
    accepted: u32,
    greeted: u32,
    refused_for_cpu: u32,
    refused_at_once: u32,
    logins_decided: u32,
    logins_refused: u32,
    /// Whether a listener had more connections than turns.
    has_excess: bool,
}

#[derive(Clone, Copy, Debug)]
struct Period {
    counts: Counts,
    length: Duration,
    /// The total lateness of the timer.
    late: Duration,
}

impl AcceptRate {
    /// Returns an unlimited rate. Each period in which the CPU limits it counts as one refusal in `cpu_waits`, because the kernel does
    /// not report the SYNs that it drops.
    pub(crate) fn new(cpu_waits: WaitLog) -> Self {
        Self {
            state: Mutex::default(),
            refusal: Notify::new(),
            regulator: tokio::sync::Mutex::new(()),
            created: Instant::now(),
            cpu_waits,
        }
    }

    /// Returns the connections per second, while they are limited.
    pub(crate) fn limit(&self) -> Option<u32> {
        self.state.lock().limit
    }

    /// Returns when a listener may serve another connection. Listeners take turns.
    pub(crate) fn reserve_turn(&self) -> Instant {
        let now = Instant::now();
        let mut state = self.state.lock();
        state.counts.accepted = state.counts.accepted.saturating_add(1);
        let Some(limit) = state.limit else { return now };
        let cost = Cost::of(1, u64::from(limit / BURSTS_PER_SECOND), SECOND / BURSTS_PER_SECOND);
        let age = now - self.created;
        let wait = state.bucket.wait(cost, age);
        state.bucket.take(cost, age);
        now + wait
    }

    /// Records that a listener keeps connections waiting, or drops SYNs.
    pub(crate) fn note_excess(&self) {
        self.state.lock().counts.has_excess = true;
    }

    pub(crate) fn count(&self, arrival: Arrival) {
        let counts = &mut self.state.lock().counts;
        let (count, is_refusal) = match arrival {
            Arrival::Greeted => (&mut counts.greeted, false),
            Arrival::RefusedForCpu => (&mut counts.refused_for_cpu, true),
            Arrival::RefusedAtOnce => (&mut counts.refused_at_once, true),
            Arrival::LoginDecided => (&mut counts.logins_decided, false),
            Arrival::LoginRefused => (&mut counts.logins_refused, true),
        };
        *count = count.saturating_add(1);
        if is_refusal {
            self.refusal.notify_one();
        }
    }

    /// Chooses the rate, for as long as it is polled. It uses no timer until a newcomer is refused.
    pub(crate) async fn regulate(&self) -> ! {
        let _regulator = self.regulator.lock().await;
        loop {
            let limit = self.limit();
            if limit.is_none() {
                self.refusal.notified().await;
            }
            let period = self.observe().await;
            let next = period.next_limit(limit);
            self.state.lock().limit = next;
            match (limit, next) {
                (None, Some(rate)) => tracing::warn!(
                    rate,
                    "too little CPU to refuse the excess of new connections; dropping their SYNs, or closing them without a reply"
                ),
                (Some(_), None) => tracing::info!("accepting new connections without a limit again"),
                (Some(_), Some(_)) | (None, None) => {}
            }
            if period.is_cpu_short() && limit.is_some_and(|limit| period.has_reached(limit)) {
                self.cpu_waits.record(Wait::Shed);
            }
        }
    }

    async fn observe(&self) -> Period {
        self.state.lock().counts = Counts::default();
        let began = Instant::now();
        let mut asleep = Duration::ZERO;
        while began.elapsed() < PERIOD {
            sleep(PROBE).await;
            asleep += PROBE;
        }
        let length = began.elapsed();
        Period { counts: self.state.lock().counts, length, late: length.saturating_sub(asleep) }
    }
}

impl Period {
    fn next_limit(&self, limit: Option<u32>) -> Option<u32> {
        let counts = self.counts;
        let is_refusing =
            counts.refused_for_cpu > 0 || counts.refused_at_once > 0 || counts.logins_refused > 0;
        if is_refusing && self.is_cpu_short() {
            // Not every connection logs in, so the logins alone may say too little. But a long queue of earlier connections, whose logins
            // are yet to be refused, must not count.
            let greeted = counts.greeted.min(counts.accepted);
            let got_in = greeted.saturating_sub(counts.logins_refused);
            let rate = self.per_second(got_in.max(counts.logins_decided));
            return Some(percent(rate, SURPLUS_PERCENT).max(RATE_MIN));
        }
        let mut rate = limit.filter(|&limit| self.has_reached(limit))?;
        if self.is_cpu_short() {
            // The queue for the CPU takes a burst for seconds before it refuses anybody.
            rate = rate.min(self.per_second(counts.greeted));
        }
        Some(percent(rate, GROWTH_PERCENT).max(RATE_MIN))
    }

    fn is_cpu_short(&self) -> bool {
        self.counts.refused_for_cpu > 0 || self.late > LATE_MAX
    }

    /// Returns whether the listeners have accepted nearly as much as they may, so that more connections are likely to wait.
    fn has_reached(&self, limit: u32) -> bool {
        // While a long queue is worked off, the listeners themselves may get no turn.
        self.counts.has_excess
            || self.per_second(self.counts.accepted.max(self.counts.greeted)) >= percent(limit, 75)
    }

    fn per_second(&self, count: u32) -> u32 {
        let rate = u128::from(count) * SECOND.as_millis() / self.length.as_millis();
        u32::try_from(rate).expect("a period of at least a second")
    }
}

fn percent(rate: u32, percent: u32) -> u32 {
    rate.saturating_mul(percent) / 100
}

#[cfg(test)]
mod tests;
