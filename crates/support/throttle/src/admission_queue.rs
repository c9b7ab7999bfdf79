//! Admits newcomers to a resource a few at a time, and sheds them by their waiting time.
//!
//! A newcomer holds its place for one trip through the resource's own queue, where it waits like any other request. The
//! longer that queue, the more slowly newcomers get in, so established work keeps the resource without an estimate of its
//! capacity. The excess waits here, where it costs nothing.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use crate::wait_log::{Wait, WaitLog};

/// The longest wait. A burst that is worked off within this time is served in full.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// The longest wait while the queue is shedding: its backlog is then known to be more than a burst.
const WAIT_WHILE_SHEDDING_MAX: Duration = Duration::from_millis(500);

/// An adaptive queue widens with each trip that is quicker than this, without its distance, and narrows with each slower one.
const QUICK_TRIP: Duration = Duration::from_millis(50);
/// The number of places of an adaptive queue.
const ADAPTIVE_PLACES_MIN: usize = 4;
const ADAPTIVE_PLACES_MAX: usize = 256;

/// The error of a request that has waited too long, or that finds the queue full.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shed;

/// A first-in, first-out queue whose waiting time is bounded. Clones share it.
#[derive(Clone)]
pub struct AdmissionQueue(Arc<Shared>);

/// A newcomer's place, released on drop.
pub struct Place {
    queue: Arc<Shared>,
    taken: Instant,
    distance: Duration,
}

struct Shared {
    free: Semaphore,
    /// The current number of places, if it adapts.
    adaptive_places: Option<AtomicUsize>,
    waiting: Semaphore,
    last_shed: Mutex<Option<Instant>>,
    waits: WaitLog,
}

impl AdmissionQueue {
    /// Returns a queue for a resource that does `places` things at once. At most `waiting_max` requests wait.
    #[must_use]
    pub fn fixed(places: usize, waiting_max: usize) -> Self {
        Self(Arc::new(Shared::new(places, waiting_max, WaitLog::default())))
    }

    /// Returns a queue for a resource of unknown size and distance, which counts its refusals in `waits`.
    #[must_use]
    pub fn adaptive(waits: WaitLog) -> Self {
        Self(Arc::new(Shared {
            adaptive_places: Some(AtomicUsize::new(ADAPTIVE_PLACES_MIN)),
            ..Shared::new(ADAPTIVE_PLACES_MIN, usize::MAX, waits)
        }))
    }

    /// Waits for a place. The caller holds it for one trip.
    ///
    /// # Errors
    /// If the request is shed.
    pub async fn enter(&self) -> Result<Place, Shed> {
        let permit = self.0.wait().await.ok_or_else(|| self.0.shed())?;
        // The place returns it.
        permit.forget();
        Ok(Place { queue: Arc::clone(&self.0), taken: Instant::now(), distance: Duration::ZERO })
    }

    /// Returns whether a request was shed in the last few seconds.
    #[must_use]
    pub fn is_shedding(&self) -> bool {
        self.0.is_shedding()
    }

    /// Returns the log of its refusals.
    #[must_use]
    pub fn waits(&self) -> &WaitLog {
        &self.0.waits
    }
}

impl Shared {
    fn new(places: usize, waiting_max: usize, waits: WaitLog) -> Self {
        Self {
            free: Semaphore::new(places.max(1)),
            adaptive_places: None,
            waiting: Semaphore::new(waiting_max.min(Semaphore::MAX_PERMITS)),
            last_shed: Mutex::default(),
            waits,
        }
    }

    async fn wait(&self) -> Option<SemaphorePermit<'_>> {
        if let Ok(place) = self.free.try_acquire() {
            return Some(place);
        }
        let _waiting = self.waiting.try_acquire().ok()?;
        let began = Instant::now();
        let mut place = pin!(self.free.acquire());
        loop {
            match timeout(WAIT_WHILE_SHEDDING_MAX, &mut place).await {
                Ok(place) => return place.ok(),
                Err(_) if began.elapsed() >= WAIT_MAX || self.is_shedding() => return None,
                Err(_) => {}
            }
        }
    }

    fn shed(&self) -> Shed {
        *self.last_shed.lock() = Some(Instant::now());
        self.waits.record(Wait::Shed);
        Shed
    }

    fn is_shedding(&self) -> bool {
        self.last_shed.lock().is_some_and(|at| at.elapsed() < WAIT_MAX)
    }

    /// Changes the number of places of an adaptive queue within its bounds, and returns whether it did.
    fn resize(&self, by: isize) -> bool {
        let resized = |places: usize| {
            let places = places.checked_add_signed(by);
            places.filter(|places| (ADAPTIVE_PLACES_MIN..=ADAPTIVE_PLACES_MAX).contains(places))
        };
        self.adaptive_places
            .as_ref()
            .is_some_and(|places| places.try_update(Ordering::Relaxed, Ordering::Relaxed, resized).is_ok())
    }
}

impl Place {
    /// Sets the time that the trip takes even if the resource is idle.
    #[must_use]
    pub fn at_distance(mut self, distance: Duration) -> Self {
        self.distance = distance;
        self
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let queue = &self.queue;
        let is_quick = self.taken.elapsed() < QUICK_TRIP + self.distance;
        let places = if is_quick && queue.free.available_permits() == 0 && queue.resize(1) {
            2
        } else if !is_quick && queue.resize(-1) {
            0
        } else {
            1
        };
        queue.free.add_permits(places);
    }
}

#[cfg(test)]
mod tests;
