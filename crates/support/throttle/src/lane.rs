//! Limits one kind of bulk work on a resource, for as long as light requests queue there.
//!
//! The signal is the delay of those light requests, not the duration of the work, which may be slow without being in anybody's way. While
//! most of them are delayed, the number of places falls to a floor, which is the lane's minimum share. Otherwise it grows until it limits
//! nothing. Waiting parties take turns, however many requests each has.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::Shed;

/// A light request that waits longer is delayed. This is less than an admission queue tolerates, so bulk work yields before logins do.
const DELAY_MAX: Duration = Duration::from_millis(40);
/// The number of places changes at most once in this time.
const STEP: Duration = Duration::from_millis(100);
/// Without further samples, the resource counts as busy for this long.
const BUSY_TIME: Duration = Duration::from_secs(1);
/// Work that hangs loses its place after this time.
const PLACE_TIME_MAX: Duration = Duration::from_secs(2);
/// How often a waiting request looks for a place while no work ends.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// More places than any caller uses.
const PLACES_MAX: usize = 1 << 16;

/// The queue of one kind of work, by parties of type `P`.
pub struct Lane<P>(Arc<Mutex<State<P>>>);

/// A request's place, released on drop.
pub struct LanePlace<P: Ord + Copy> {
    lane: Arc<Mutex<State<P>>>,
    party: P,
    /// `None` if the request has bypassed the queue.
    ticket: Option<u64>,
}

struct State<P> {
    limit: Limit,
    next_ticket: u64,
    running: BTreeMap<u64, Running>,
    /// The places that the running requests take. The last of them may have taken more than were free.
    used: usize,
    /// The running requests of each party that have bypassed the queue.
    bypassing: BTreeMap<P, usize>,
    /// Each party here is once in `turns`.
    waiting: BTreeMap<P, BTreeMap<u64, Waiting>>,
    turns: VecDeque<P>,
}

struct Running {
    began: Instant,
    places: usize,
}

struct Waiting {
    admit: oneshot::Sender<()>,
    places: usize,
}

struct Limit {
    places: usize,
    floor: usize,
    stepped: Instant,
    busy_until: Instant,
    /// The delayed samples since the last step, minus the others.
    balance: Option<isize>,
}

impl<P> Default for Lane<P> {
    fn default() -> Self {
        let now = Instant::now();
        Self(Arc::new(Mutex::new(State {
            limit: Limit { places: PLACES_MAX, floor: 1, stepped: now, busy_until: now, balance: None },
            next_ticket: 0,
            running: BTreeMap::new(),
            used: 0,
            bypassing: BTreeMap::new(),
            waiting: BTreeMap::new(),
            turns: VecDeque::new(),
        })))
    }
}

impl<P: Ord + Copy> Lane<P> {
    /// Records how long a light request has waited at a resource on which the lane keeps `floor` places.
    pub fn observe(&self, delay: Duration, floor: usize) {
        let mut state = self.0.lock();
        state.limit.floor = floor.max(1);
        *state.limit.balance.get_or_insert(0) += if delay > DELAY_MAX { 1 } else { -1 };
        state.dispatch();
    }

    /// Returns whether light requests are being delayed.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        Instant::now() < self.0.lock().limit.busy_until
    }

    /// Returns whether requests wait, or use at least this many places.
    #[must_use]
    pub fn is_filled_to(&self, places: usize) -> bool {
        let state = self.0.lock();
        state.used >= places || !state.turns.is_empty()
    }

    /// Waits for a place, unless fewer than `bypass_max` running requests of the party have done without.
    ///
    /// # Errors
    /// Fails at the deadline.
    pub async fn enter(&self, party: P, bypass_max: usize, deadline: Instant) -> Result<LanePlace<P>, Shed> {
        if self.0.lock().bypass(party, bypass_max) {
            return Ok(LanePlace { lane: Arc::clone(&self.0), party, ticket: None });
        }
        self.take(party, 1, deadline).await
    }

    /// Waits until a place is free, and then takes several, for a request that costs as much as several others.
    ///
    /// # Errors
    /// Fails at the deadline.
    pub async fn take(&self, party: P, places: usize, deadline: Instant) -> Result<LanePlace<P>, Shed> {
        let (ticket, admitted) = self.0.lock().join(party, places);
        // It exists during the wait, so that a cancelled request leaves the queue.
        let place = LanePlace { lane: Arc::clone(&self.0), party, ticket: Some(ticket) };
        if let Some(mut admitted) = admitted {
            while timeout_at(deadline.min(Instant::now() + POLL_INTERVAL), &mut admitted).await.is_err() {
                if Instant::now() >= deadline {
                    return Err(Shed);
                }
                self.0.lock().dispatch();
            }
        }
        Ok(place)
    }
}

impl<P: Ord + Copy> State<P> {
    fn bypass(&mut self, party: P, bypass_max: usize) -> bool {
        let may_bypass = self.bypassing.get(&party).copied().unwrap_or(0) < bypass_max;
        if may_bypass {
            *self.bypassing.entry(party).or_default() += 1;
        }
        may_bypass
    }

    fn start(&mut self, ticket: u64, places: usize) {
        self.running.insert(ticket, Running { began: Instant::now(), places });
        self.used += places;
    }

    /// Returns a new request's ticket, and the signal for which it has to wait.
    fn join(&mut self, party: P, places: usize) -> (u64, Option<oneshot::Receiver<()>>) {
        self.dispatch();
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        if self.used < self.limit.places {
            self.start(ticket, places);
            return (ticket, None);
        }
        if !self.waiting.contains_key(&party) {
            self.turns.push_back(party);
        }
        let (admit, admitted) = oneshot::channel();
        self.waiting.entry(party).or_default().insert(ticket, Waiting { admit, places });
        (ticket, Some(admitted))
    }

    /// Adapts the limit, and gives the free places to the next parties.
    fn dispatch(&mut self) {
        let now = Instant::now();
        if now >= self.limit.stepped + STEP {
            self.running.retain(|_, running| now < running.began + PLACE_TIME_MAX);
            self.used = self.running.values().map(|running| running.places).sum();
            self.limit.step(now, self.used);
        }
        while self.used < self.limit.places
            && let Some(party) = self.turns.pop_front()
        {
            let mut requests = self.waiting.remove(&party).unwrap_or_default();
            if let Some((ticket, Waiting { admit, places })) = requests.pop_first()
                && admit.send(()).is_ok()
            {
                self.start(ticket, places);
            }
            if !requests.is_empty() {
                self.waiting.insert(party, requests);
                self.turns.push_back(party);
            }
        }
        debug_assert_eq!(self.waiting.len(), self.turns.len());
    }
}

impl Limit {
    fn step(&mut self, now: Instant, running: usize) {
        let calm = now.saturating_duration_since(self.stepped.max(self.busy_until));
        match self.balance.take() {
            Some(1..) => {
                self.places = (self.places.min(running) * 3 / 4).max(self.floor);
                self.busy_until = now + BUSY_TIME;
            }
            None if calm.is_zero() => {}
            Some(_) | None => {
                self.busy_until = now;
                let mut steps = (calm.as_millis() / STEP.as_millis()).max(1);
                while steps > 0 && self.places < PLACES_MAX {
                    self.places += self.places / 8 + 1;
                    steps -= 1;
                }
            }
        }
        self.stepped = now;
    }
}

impl<P: Ord + Copy> Drop for LanePlace<P> {
    fn drop(&mut self) {
        let mut state = self.lane.lock();
        if let Some(ticket) = self.ticket {
            let released = state.running.remove(&ticket);
            state.used -= released.map_or(0, |running| running.places);
            if let Some(requests) = state.waiting.get_mut(&self.party) {
                requests.remove(&ticket);
            }
            state.dispatch();
        } else if let Entry::Occupied(mut count) = state.bypassing.entry(self.party) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests;
