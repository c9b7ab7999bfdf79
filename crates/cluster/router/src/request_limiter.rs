//! Limits concurrent requests to one storage node, with fair queueing across sessions. Logins and bulk work
//! first wait in queues of their own.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use mailstore::StoreError;
use mailstore::ids::SessionId;
use parking_lot::Mutex;
use rpc::Link;
use throttle::{AdmissionQueue, Place, Wait, WaitLog};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::durations::{NodeDurations, RequestTimer};
use crate::lanes::{self, Lanes};
use crate::retry::Attempts;

/// A login's request that hangs gives up its place in the admission queue after this time.
const PLACE_TIME_MAX: Duration = Duration::from_secs(2);

/// The requests with which a login begins. They are quick on any node that is not overloaded. Each kind has its own admission
/// queue: in a shared one, lookups would crowd out the logins that they were made for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LoginStep {
    LookUp,
    BeginExchange,
}

/// Limits on this process's requests to one storage node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RequestLimits {
    /// Maximum requests in flight.
    pub running_max: usize,
    /// Maximum queued requests. Further ones are rejected.
    pub waiting_max: usize,
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self { running_max: 1024, waiting_max: 8192 }
    }
}

/// Admits requests to one node. Waiting sessions are served round-robin, however many requests each has.
#[derive(Clone)]
pub(crate) struct RequestLimiter {
    state: Arc<Mutex<State>>,
    limits: RequestLimits,
    durations: Option<Arc<NodeDurations>>,
    lookups: AdmissionQueue,
    exchanges: AdmissionQueue,
    /// Deliveries wait at a busy node, so they get only half of the permits.
    deliveries: Arc<Semaphore>,
    pub(crate) lanes: Arc<Lanes>,
    pub(crate) waits: WaitLog,
}

/// One attempt of a call, from its admission to the node's response.
pub(crate) struct Admitted {
    permit: RequestPermit,
    place: Option<Place>,
    _turn: lanes::Place,
    _delivery: Option<OwnedSemaphorePermit>,
    _timed: Option<RequestTimer>,
    /// Set if the duration of the request shows how busy the node is.
    gauged: Option<Link>,
    began: Instant,
    waits: WaitLog,
}

#[derive(Default)]
struct State {
    running: usize,
    waiting: usize,
    refused: u64,
    next_ticket: u64,
    queues: HashMap<Option<SessionId>, VecDeque<Waiter>>,
    /// Sessions with queued requests, in round-robin order.
    turns: VecDeque<Option<SessionId>>,
}

struct Waiter {
    ticket: u64,
    admit: oneshot::Sender<()>,
}

/// The permit of a request in flight, released on drop.
struct RequestPermit {
    limiter: RequestLimiter,
}

impl RequestLimiter {
    pub(crate) fn new(limits: RequestLimits) -> Self {
        let waits = WaitLog::default();
        Self {
            state: Arc::default(),
            limits,
            durations: None,
            lookups: AdmissionQueue::adaptive(waits.clone()),
            exchanges: AdmissionQueue::adaptive(waits.clone()),
            lanes: Arc::default(),
            deliveries: Arc::new(Semaphore::new(limits.running_max.div_ceil(2))),
            waits,
        }
    }

    /// Records the latency of admitted requests.
    pub(crate) fn with_durations(self, durations: Option<Arc<NodeDurations>>) -> Self {
        Self { durations, ..self }
    }

    /// Starts timing a request that bypasses the limiter.
    pub(crate) fn time(&self) -> Option<RequestTimer> {
        self.durations.as_ref().map(|durations| durations.begin())
    }

    /// Waits until the next attempt may be sent.
    ///
    /// # Errors
    /// [`StoreError::Overloaded`] if it is shed, or another error at the deadline.
    pub(crate) async fn admit(
        &self,
        attempts: &Attempts,
        link: impl FnOnce() -> Link,
    ) -> Result<Admitted, StoreError> {
        let delivery = self.admit_delivery(attempts).await?;
        let queue = attempts.login_step.map(|step| match step {
            LoginStep::LookUp => &self.lookups,
            LoginStep::BeginExchange => &self.exchanges,
        });
        let gauged = (attempts.is_light || queue.is_some()).then(link);
        let waits = attempts.log_at(&self.waits);
        let admit = async {
            let turn = match attempts.work {
                Some((work, account)) => Box::pin(self.lanes.enter(work, account, attempts.deadline())).await,
                None => None,
            };
            let place = match queue.zip(gauged) {
                Some((queue, link)) => Some(
                    queue
                        .enter()
                        .await
                        .map_err(|_| StoreError::Overloaded)?
                        .at_distance(lanes::allowance(link)),
                ),
                None => None,
            };
            let began = Instant::now();
            if place.is_some() {
                // A node in this process responds without a pause, so its queue is that of the runtime.
                tokio::task::yield_now().await;
            }
            let permit = waits.watch(self.acquire(attempts.session())).await;
            let permit = permit.inspect_err(|_| waits.record(Wait::Shed))?;
            Ok(Admitted {
                permit,
                place,
                _turn: turn,
                _delivery: delivery,
                // The time of a delivery says how long the backlog is, not how fast the node.
                _timed: if attempts.is_delivery { None } else { self.time() },
                gauged,
                began,
                waits: waits.clone(),
            })
        };
        timeout_at(attempts.deadline(), admit).await.unwrap_or_else(|_| {
            waits.record(Wait::TimedOut);
            Err(StoreError::unavailable("timed out in the request queue"))
        })
    }

    async fn admit_delivery(&self, attempts: &Attempts) -> Result<Option<OwnedSemaphorePermit>, StoreError> {
        if !attempts.is_delivery {
            return Ok(None);
        }
        let Ok(permit) = timeout_at(attempts.deadline(), Arc::clone(&self.deliveries).acquire_owned()).await
        else {
            return Err(StoreError::Overloaded);
        };
        Ok(permit.ok())
    }

    /// Waits for a permit.
    ///
    /// # Errors
    /// [`StoreError::Overloaded`] when the queue is full.
    async fn acquire(&self, session: Option<SessionId>) -> Result<RequestPermit, StoreError> {
        let mut entry = {
            let mut state = self.state.lock();
            if state.running < self.limits.running_max {
                state.running += 1;
                return Ok(self.permit());
            }
            if state.waiting >= self.limits.waiting_max {
                state.refused += 1;
                return Err(StoreError::Overloaded);
            }
            let (ticket, admitted) = state.wait(session);
            QueueEntry { limiter: self.clone(), session, ticket, admitted: Some(admitted) }
        };
        if let Some(admitted) = &mut entry.admitted {
            // The sender stays in the queue until it admits this request.
            let _ = admitted.await;
        }
        entry.admitted = None;
        Ok(self.permit())
    }

    fn permit(&self) -> RequestPermit {
        RequestPermit { limiter: self.clone() }
    }

    /// Returns the number of running and queued requests, and the total rejected.
    pub(crate) fn counts(&self) -> (usize, usize, u64) {
        let state = self.state.lock();
        (state.running, state.waiting, state.refused)
    }
}

impl Admitted {
    /// Returns when the attempt must be abandoned. It is polled beside the request.
    pub(crate) async fn expired(&mut self, attempts: &Attempts) {
        let now = Instant::now();
        let deadline = attempts.response_deadline();
        if self.place.is_some() {
            sleep_until(deadline.min(now + PLACE_TIME_MAX)).await;
            self.place = None;
        }
        if !attempts.has_overtime() && now + WaitLog::LONG < deadline {
            sleep_until(now + WaitLog::LONG).await;
            self.waits.record(Wait::Long);
        }
        sleep_until(deadline).await;
    }

    /// Ends the attempt, and counts a failure that load may have caused.
    pub(crate) fn finish(self, error: Option<&StoreError>) {
        if let Some(link) = self.gauged
            && error.is_none()
        {
            self.permit.limiter.lanes.observe(self.began.elapsed(), link);
        }
        let waits = &self.waits;
        if error == Some(&StoreError::Overloaded) {
            waits.record(Wait::Shed);
        } else if error == Some(&StoreError::OutcomeUnknown) && self.began.elapsed() >= WaitLog::LONG {
            waits.record(Wait::TimedOut);
        }
    }
}

impl State {
    fn wait(&mut self, session: Option<SessionId>) -> (u64, oneshot::Receiver<()>) {
        let (admit, admitted) = oneshot::channel();
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        self.waiting += 1;
        let queue = self.queues.entry(session).or_default();
        if queue.is_empty() {
            self.turns.push_back(session);
        }
        queue.push_back(Waiter { ticket, admit });
        (ticket, admitted)
    }

    /// Passes a released permit to the next session.
    fn release(&mut self) {
        while let Some(session) = self.turns.pop_front() {
            let Some(queue) = self.queues.get_mut(&session) else {
                continue;
            };
            let next = queue.pop_front();
            if queue.is_empty() {
                self.queues.remove(&session);
            } else {
                self.turns.push_back(session);
            }
            let Some(next) = next else { continue };
            self.waiting -= 1;
            if next.admit.send(()).is_ok() {
                return;
            }
        }
        self.running -= 1;
    }

    /// Removes a request from its queue. Returns whether it was still queued.
    fn cancel(&mut self, session: Option<SessionId>, ticket: u64) -> bool {
        let Some(queue) = self.queues.get_mut(&session) else {
            return false;
        };
        let Some(at) = queue.iter().position(|waiting| waiting.ticket == ticket) else {
            return false;
        };
        queue.remove(at);
        if queue.is_empty() {
            self.queues.remove(&session);
            self.turns.retain(|turn| *turn != session);
        }
        self.waiting -= 1;
        true
    }
}

impl Drop for RequestPermit {
    fn drop(&mut self) {
        self.limiter.state.lock().release();
    }
}

/// A queue entry, removed when the request is cancelled.
struct QueueEntry {
    limiter: RequestLimiter,
    session: Option<SessionId>,
    ticket: u64,
    admitted: Option<oneshot::Receiver<()>>,
}

impl Drop for QueueEntry {
    fn drop(&mut self) {
        if self.admitted.take().is_none() {
            return;
        }
        let mut state = self.limiter.state.lock();
        // A request that was admitted just as it was cancelled passes the permit on.
        if !state.cancel(self.session, self.ticket) {
            state.release();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::BoxFuture;

    use super::*;

    const LIMITS: RequestLimits = RequestLimits { running_max: 1, waiting_max: 4 };

    fn session(number: u8) -> Option<SessionId> {
        Some(SessionId([number; 16]))
    }

    /// Queues a request for a session and returns its future.
    fn ask(
        limiter: &RequestLimiter,
        number: u8,
    ) -> BoxFuture<'static, Result<(u8, RequestPermit), StoreError>> {
        let limiter = limiter.clone();
        let mut asking =
            async move { limiter.acquire(session(number)).await.map(|permit| (number, permit)) }.boxed();
        assert!((&mut asking).now_or_never().is_none(), "the request must queue");
        asking
    }

    #[test]
    fn sessions_are_served_round_robin() {
        let limiter = RequestLimiter::new(LIMITS);
        let mut permit = limiter.acquire(None).now_or_never();
        let mut asking: Vec<_> = [1, 1, 1, 2].map(|number| ask(&limiter, number)).into();
        let full = limiter.acquire(session(3)).now_or_never();
        assert!(matches!(full, Some(Err(StoreError::Overloaded))));
        assert_eq!(limiter.counts(), (1, 4, 1));
        let mut order = Vec::new();
        while !asking.is_empty() {
            drop(permit.take());
            let at = asking.iter_mut().position(|asking| {
                let answered = asking.now_or_never();
                let answered = answered.map(|answered| answered.expect("the queue has capacity"));
                let came = answered.is_some();
                permit = answered.map(|(number, permit)| {
                    order.push(number);
                    Ok(permit)
                });
                came
            });
            drop(asking.remove(at.expect("one is admitted")));
        }
        assert_eq!(order, [1, 2, 1, 1]);
        drop(permit);
        assert_eq!(limiter.counts(), (0, 0, 1));
    }

    #[test]
    fn cancelled_request_releases_its_slot() {
        let limiter = RequestLimiter::new(LIMITS);
        let permit = limiter.acquire(None).now_or_never();
        let (first, second) = (ask(&limiter, 1), ask(&limiter, 2));
        drop(first);
        assert_eq!(limiter.counts(), (1, 1, 0));
        // The second is admitted now, then cancelled before it is polled.
        drop(permit);
        assert_eq!(limiter.counts(), (1, 0, 0));
        drop(second);
        assert_eq!(limiter.counts(), (0, 0, 0));
    }
}
