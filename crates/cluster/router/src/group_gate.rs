//! Lets the calls to a group wait for its leader together, so that an outage costs one probe for each group instead of one for
//! each session, and lets subscriptions return in batches.
//!
//! No waiter depends on another. A session polls its calls only while it waits for them, so a stalled client would hold up all
//! that queued behind its lock or its timer. Turns and places are therefore granted by the clock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mailstore::{GroupId, StoreError};
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// Maximum number of subscription attempts in flight for one group.
const PLACES: usize = 32;
/// An attempt that hangs loses its place after this time.
const PLACE_TIME_MAX: Duration = Duration::from_secs(2);
/// While a group is down, its subscriptions probe it at most once in this time.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// A shorter outage is not logged. A single call that times out, or a transfer of leadership, looks like one.
const LOGGED_OUTAGE_MIN: Duration = Duration::from_millis(500);

/// A call for which no person waits, in the order in which they are served.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Subscription {
    /// The notices of a session, which enforce revocations.
    Registration,
    /// Change hints.
    Watch,
}

/// The gates of all groups.
#[derive(Default)]
pub(crate) struct GroupGates(RwLock<BTreeMap<GroupId, GroupGate>>);

impl GroupGates {
    pub(crate) fn of(&self, group: GroupId) -> GroupGate {
        let known = self.0.read().get(&group).cloned();
        known.unwrap_or_else(|| self.0.write().entry(group).or_default().clone())
    }
}

/// What one process knows of a group's availability. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct GroupGate(Arc<Mutex<State>>);

/// A subscription's place in the queue or in flight, released on drop.
pub(crate) struct Place {
    gate: GroupGate,
    ticket: Ticket,
}

type Ticket = (Subscription, u64);

#[derive(Default)]
struct State {
    outage: Option<Outage>,
    next_number: u64,
    /// When each attempt in flight got its place.
    running: BTreeMap<Ticket, Instant>,
    waiting: BTreeMap<Ticket, Arc<Notify>>,
    /// The longest queue for which a waiter may have set its timer.
    waiting_peak: usize,
}

struct Outage {
    cause: StoreError,
    began: Instant,
    probed: Instant,
    is_logged: bool,
}

impl GroupGate {
    /// Records that a round has found no leader.
    pub(crate) fn mark_down(&self, group: GroupId, cause: StoreError) {
        let now = Instant::now();
        let mut state = self.0.lock();
        let outage = state.outage.get_or_insert_with(|| Outage {
            cause: cause.clone(),
            began: now,
            probed: now,
            is_logged: false,
        });
        outage.cause = cause;
        if !outage.is_logged && now >= outage.began + LOGGED_OUTAGE_MIN {
            outage.is_logged = true;
            tracing::info!(group = group.0, cause = %outage.cause, "a group is unavailable; its calls wait for a leader");
        }
    }

    /// Records that the group has answered.
    pub(crate) fn mark_up(&self, group: GroupId) {
        let mut state = self.0.lock();
        let Some(outage) = state.outage.take() else { return };
        if outage.is_logged {
            tracing::info!(group = group.0, after = %format_args!("{:.1?}", outage.began.elapsed()), "a group is available again");
        }
        state.dispatch();
    }

    /// Returns when the group's outage began.
    pub(crate) fn down_since(&self) -> Option<Instant> {
        self.0.lock().outage.as_ref().map(|outage| outage.began)
    }

    /// Returns whether a call may be retried now: the group is up, or no other call has probed it within `interval`.
    pub(crate) fn take_turn(&self, interval: Duration) -> bool {
        self.0.lock().outage.as_mut().is_none_or(|outage| outage.take_turn(interval))
    }

    /// Waits until a subscription may make a round. `jitter` returns a number between 0 and 1.
    ///
    /// # Errors
    /// At the deadline.
    pub(crate) async fn enter(
        &self,
        kind: Subscription,
        deadline: Instant,
        jitter: impl Fn() -> f64,
    ) -> Result<Place, StoreError> {
        let wake = Arc::new(Notify::new());
        let ticket = self.0.lock().join(kind, Arc::clone(&wake));
        let place = Place { gate: self.clone(), ticket };
        loop {
            let Some(waiters) = self.0.lock().poll(ticket) else {
                return Ok(place);
            };
            if Instant::now() >= deadline {
                let cause = self.0.lock().outage.as_ref().map(|outage| outage.cause.clone());
                return Err(cause.unwrap_or(StoreError::unavailable("timed out behind other subscriptions")));
            }
            // Together, the waiters look at the clock about twice in an interval, however many they are.
            let pause = PROBE_INTERVAL / 4 + (PROBE_INTERVAL * waiters).mul_f64(jitter());
            let _ = timeout_at(deadline.min(Instant::now() + pause), wake.notified()).await;
        }
    }
}

impl State {
    fn join(&mut self, kind: Subscription, wake: Arc<Notify>) -> Ticket {
        let ticket = (kind, self.next_number);
        self.next_number += 1;
        self.waiting.insert(ticket, wake);
        self.waiting_peak = self.waiting_peak.max(self.waiting.len());
        ticket
    }

    /// Returns the length of the queue, or `None` if the ticket may proceed.
    fn poll(&mut self, ticket: Ticket) -> Option<u32> {
        self.dispatch();
        if !self.waiting.contains_key(&ticket) {
            return None;
        }
        if self.outage.as_mut().is_some_and(|outage| outage.take_turn(PROBE_INTERVAL)) {
            self.waiting.remove(&ticket);
            return None;
        }
        Some(u32::try_from(self.waiting.len()).unwrap_or(u32::MAX))
    }

    /// Gives the free places to the next subscriptions, unless the group is down.
    fn dispatch(&mut self) {
        let now = Instant::now();
        self.running.retain(|_, began| now < *began + PLACE_TIME_MAX);
        while self.outage.is_none()
            && self.running.len() < PLACES
            && let Some((ticket, wake)) = self.waiting.pop_first()
        {
            self.running.insert(ticket, now);
            wake.notify_one();
        }
        if self.waiting.len() * 2 < self.waiting_peak {
            // Their timers are too long for so few.
            self.waiting_peak = self.waiting.len();
            self.waiting.values().for_each(|wake| wake.notify_one());
        }
    }
}

impl Outage {
    fn take_turn(&mut self, interval: Duration) -> bool {
        let is_due = self.probed.elapsed() >= interval;
        if is_due {
            self.probed = Instant::now();
        }
        is_due
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut state = self.gate.0.lock();
        state.running.remove(&self.ticket);
        state.waiting.remove(&self.ticket);
        state.dispatch();
    }
}
