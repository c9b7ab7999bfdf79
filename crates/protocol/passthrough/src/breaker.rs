//! A circuit breaker for backends that hang.
//!
//! A request waits for minutes, as the protocols require. Meanwhile it occupies one of the few connections of the MTA or the
//! webmail server, which the users of other backends and of this cluster need too.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use mailstore::backend::BackendServer;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

/// A backend that has responded to no request for this long is stalled. Dovecot delays a refusal by up to 17 seconds.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(20);
/// Number of requests that may wait for a stalled backend. They find out when it is back.
const TRIALS_MAX: usize = 4;
/// Interval at which a waiting request checks for a stall.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A backend, and a kind of request that can hang independently of the others.
type Key = (BackendServer, &'static str);

#[derive(Default)]
pub(crate) struct Breaker(Mutex<BTreeMap<Key, Backlog>>);

struct Backlog {
    waiting: usize,
    silent_since: Instant,
}

impl Backlog {
    fn is_stalled(&self) -> bool {
        self.silent_since.elapsed() >= SILENCE_MAX
    }
}

/// A request that waits for its backend until it is dropped.
pub(crate) struct Admitted<'a> {
    breaker: &'a Breaker,
    key: Key,
}

impl Breaker {
    /// Returns `None` if the request must fail at once.
    pub(crate) fn admit(&self, backend: &BackendServer, kind: &'static str) -> Option<Admitted<'_>> {
        let key = (backend.clone(), kind);
        let mut all = self.0.lock();
        let backlog =
            all.entry(key.clone()).or_insert_with(|| Backlog { waiting: 0, silent_since: Instant::now() });
        if backlog.waiting >= TRIALS_MAX && backlog.is_stalled() {
            return None;
        }
        backlog.waiting += 1;
        Some(Admitted { breaker: self, key })
    }
}

impl Admitted<'_> {
    /// Awaits a request that is safe to abandon. Returns `None` if the backend stalls while too many wait for it.
    pub(crate) async fn unless_excess<T>(&self, request: impl Future<Output = T>) -> Option<T> {
        let mut request = pin!(request);
        let is_excess = |backlog: &Backlog| backlog.waiting > TRIALS_MAX && backlog.is_stalled();
        loop {
            match timeout(CHECK_INTERVAL, &mut request).await {
                Ok(response) => return Some(response),
                Err(_) if self.breaker.0.lock().get(&self.key).is_some_and(is_excess) => return None,
                Err(_) => {}
            }
        }
    }

    /// Records that the backend has responded.
    pub(crate) fn responded(self) {
        if let Some(backlog) = self.breaker.0.lock().get_mut(&self.key) {
            backlog.silent_since = Instant::now();
        }
    }
}

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        let mut all = self.breaker.0.lock();
        let Some(backlog) = all.get_mut(&self.key) else {
            return;
        };
        backlog.waiting -= 1;
        // Idle time is not silence, but a stall lasts until a response.
        if backlog.waiting == 0 && !backlog.is_stalled() {
            all.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_that_already_wait_are_released_when_the_backend_stalls() {
        let (breaker, hung) = (Breaker::default(), BackendServer::parse("a.example.org").expect("a name"));
        let request = |_| async {
            let admitted = breaker.admit(&hung, "recipient").expect("not stalled yet");
            let response = admitted.unless_excess(std::future::pending::<()>());
            timeout(SILENCE_MAX + 2 * CHECK_INTERVAL, response).await.is_err()
        };
        let still_waiting = futures::future::join_all((0..20).map(request)).await;
        assert_eq!(still_waiting.iter().filter(|waits| **waits).count(), TRIALS_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_few_requests_wait_for_a_stalled_backend() {
        let breaker = Breaker::default();
        let [hung, other] =
            ["a.example.org", "b.example.org"].map(|name| BackendServer::parse(name).expect("a name"));
        let admit = |backend, kind| Vec::from_iter((0..100).filter_map(|_| breaker.admit(backend, kind)));
        drop(admit(&other, "imap"));
        let first = admit(&hung, "imap");
        assert_eq!(first.len(), 100);
        tokio::time::sleep(SILENCE_MAX).await;
        assert_eq!(admit(&hung, "imap").len(), 0);
        assert_eq!((admit(&other, "imap").len(), admit(&hung, "pop3").len()), (100, 100));

        drop(first);
        let mut trials = admit(&hung, "imap");
        assert_eq!(trials.len(), TRIALS_MAX, "timeouts do not end the stall");
        trials.pop().expect("a trial").responded();
        assert_eq!(admit(&hung, "imap").len(), 100);
    }
}
