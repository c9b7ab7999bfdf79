//! Connections to the servers of one source, with failover.
//!
//! A request starts on an idle connection. Each time that an attempt fails or stays silent for its share of the timeout, another
//! starts on a new connection to the next server, and the first response wins. Slow attempts keep running, so a slow server
//! has the whole timeout. A request that must not be repeated, such as a bind with a user's password, races only for its connection.

use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::error::IdentityError;

/// Interval of [`Pool::keep_alive`]. It sends a request, because sqlx cannot enable TCP keepalive.
pub(crate) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(30);
/// How long an idle connection is trusted. Firewalls forget connections after a few minutes.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// Time after which all connections are replaced, starting with the first server again. That also picks up a changed DNS record or
/// a replaced SQLite file.
const FAILBACK_AFTER: Duration = Duration::from_secs(300);

/// Waits until the resolver responds for a host. The client libraries then repeat the lookup and report its errors, but they use
/// the runtime's blocking pool, where each attempt that times out would leave a thread behind.
pub(crate) async fn await_resolver(host: &str) {
    drop(bulkhead::resolve(host, 0).await);
}

/// The connection that an attempt uses.
pub(crate) enum Route<C> {
    Idle(C),
    /// A new one to the server with this index.
    New(usize),
}

/// One attempt, which returns its connection for reuse.
pub(crate) type Attempt<'a, C, T> = BoxFuture<'a, Result<(C, T), IdentityError>>;

pub(crate) struct Pool<C> {
    servers: usize,
    /// How long an attempt runs before the next one starts.
    patience: Duration,
    permits: Semaphore,
    state: Mutex<State<C>>,
}

struct State<C> {
    /// The server that responded last, and since when it is used.
    server: usize,
    since: Instant,
    /// Connections to that server, each with its last use.
    idle: Vec<(C, Instant)>,
}

impl<C> State<C> {
    fn new(server: usize) -> Self {
        Self { server, since: Instant::now(), idle: Vec::new() }
    }
}

/// Moves a pool on from a server whose request has failed, or was cancelled by the caller's timeout.
struct Unanswered<'a, C> {
    pool: &'a Pool<C>,
    server: Option<usize>,
}

impl<C> Drop for Unanswered<'_, C> {
    fn drop(&mut self) {
        if let Some(server) = self.server {
            *self.pool.state.lock() = State::new((server + 1) % self.pool.servers);
        }
    }
}

impl<C> Pool<C> {
    /// `timeout` is the caller's time limit for a request.
    pub(crate) fn new(servers: usize, requests_max: usize, timeout: Duration) -> Self {
        Self {
            servers,
            patience: timeout / u32::try_from(servers + 2).unwrap_or(u32::MAX),
            permits: Semaphore::new(requests_max),
            state: Mutex::new(State::new(0)),
        }
    }

    /// Runs a request, which must be safe to repeat. Returns the last error if all attempts fail.
    pub(crate) async fn run<'a, T>(
        &self,
        attempt: impl Fn(Route<C>) -> Attempt<'a, C, T>,
    ) -> Result<T, IdentityError> {
        let _permit = self.permits.acquire().await;
        let (server, connection, response) = self.race(attempt).await?;
        self.put(server, connection);
        Ok(response)
    }

    /// Sends a request exactly once, on the first connection that `probe` finds alive. Unless its server responds, the next request
    /// starts with another.
    pub(crate) async fn run_once<'a, T>(
        &self,
        probe: impl Fn(Route<C>) -> Attempt<'a, C, ()>,
        request: impl FnOnce(C) -> Attempt<'a, C, T>,
    ) -> Result<T, IdentityError> {
        let _permit = self.permits.acquire().await;
        let (server, connection, ()) = self.race(probe).await?;
        let mut unanswered = Unanswered { pool: self, server: Some(server) };
        let (connection, response) = request(connection).await?;
        unanswered.server = None;
        self.put(server, connection);
        Ok(response)
    }

    /// Returns the first response, with its server and connection.
    async fn race<'a, T>(
        &self,
        attempt: impl Fn(Route<C>) -> Attempt<'a, C, T>,
    ) -> Result<(usize, C, T), IdentityError> {
        let mut routes = self.routes().into_iter();
        let mut running = FuturesUnordered::new();
        let mut failure = IdentityError::NoServer;
        loop {
            if let Some((server, route)) = routes.next() {
                let started = attempt(route);
                running.push(async move { (server, started.await) });
            }
            match timeout(self.patience, running.next()).await {
                Ok(Some((server, Ok((connection, response))))) => return Ok((server, connection, response)),
                Ok(Some((server, Err(error)))) => {
                    tracing::debug!(
                        server,
                        error = error.detail(),
                        "an attempt to query an identity source failed"
                    );
                    failure = error;
                }
                Ok(None) => return Err(failure),
                // Whatever has silenced one connection has probably silenced the others.
                Err(_) => self.state.lock().idle.clear(),
            }
        }
    }

    /// Sends a request on the connection that would be used next, and closes it unless it responds. Surplus connections expire.
    pub(crate) async fn keep_alive(&self, ping: fn(C) -> Attempt<'static, C, ()>) {
        let Some((server, Route::Idle(connection))) = self.routes().into_iter().next() else {
            return;
        };
        let response = timeout(self.patience, ping(connection)).await;
        let mut state = self.state.lock();
        match response {
            _ if state.server != server => {}
            Ok(Ok((connection, ()))) => state.idle.push((connection, Instant::now())),
            Ok(Err(_)) | Err(_) => state.idle.clear(),
        }
    }

    /// Returns the routes of a request in order, each with its server.
    fn routes(&self) -> Vec<(usize, Route<C>)> {
        let mut state = self.state.lock();
        if state.since.elapsed() >= FAILBACK_AFTER {
            *state = State::new(0);
        }
        state.idle.retain(|(_, used)| used.elapsed() < IDLE_MAX);
        let current = state.server;
        let idle = state.idle.pop().map(|(connection, _)| (current, Route::Idle(connection)));
        let new = (current..self.servers).chain(0..current).map(|server| (server, Route::New(server)));
        idle.into_iter().chain(new).collect()
    }

    fn put(&self, server: usize, connection: C) {
        let mut state = self.state.lock();
        if state.server != server {
            tracing::info!(position = server + 1, "switched to another server of an identity source");
            *state = State::new(server);
        }
        state.idle.push((connection, Instant::now()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the server that responded and the seconds that it took. `delays` are for an idle connection and for new ones to
    /// each server; `None` is an error.
    async fn ask(pool: &Pool<usize>, delays: [Option<u64>; 3]) -> Option<(usize, u64)> {
        // tidy: allow(test-code): the clock is paused.
        let began = Instant::now();
        let response = pool.run(|route| {
            Box::pin(async move {
                let (server, delay) = match route {
                    Route::Idle(server) => (server, delays[0]),
                    Route::New(server) => (server, delays[server + 1]),
                };
                tokio::time::sleep(Duration::from_secs(delay.ok_or(IdentityError::Malformed)?)).await;
                Ok((server, server))
            })
        });
        Some((response.await.ok()?, began.elapsed().as_secs()))
    }

    #[tokio::test(start_paused = true)]
    async fn slow_bind_is_sent_once_and_a_silent_server_is_left() {
        let pool = Pool::new(2, 8, Duration::from_secs(4));
        let binds = Mutex::new(Vec::new());
        for (seconds, is_answered) in [(3, true), (3, true), (1_000, false), (0, true)] {
            let bound = pool.run_once(
                |(Route::Idle(server) | Route::New(server))| Box::pin(async move { Ok((server, ())) }),
                |server: usize| {
                    binds.lock().push(server);
                    Box::pin(async move {
                        tokio::time::sleep(Duration::from_secs(seconds)).await;
                        Ok((server, ()))
                    })
                },
            );
            assert_eq!(timeout(Duration::from_secs(4), bound).await.is_ok(), is_answered);
        }
        assert_eq!(*binds.lock(), [0, 0, 0, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn keepalive_keeps_a_live_connection_and_closes_a_silent_one() {
        let pool = Pool::new(2, 8, Duration::from_secs(4));
        let only_idle = [Some(0), None, None];
        ask(&pool, [Some(0); 3]).await;
        for _ in 0..5 {
            tokio::time::advance(KEEPALIVE_INTERVAL).await;
            pool.keep_alive(|connection| Box::pin(async move { Ok((connection, ())) })).await;
        }
        assert_eq!(ask(&pool, only_idle).await, Some((0, 0)));
        pool.keep_alive(|_| Box::pin(std::future::pending())).await;
        assert_eq!(ask(&pool, only_idle).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn request_survives_dead_connections_and_servers() {
        let pool = Pool::new(2, 8, Duration::from_secs(4));
        let (fast, slow, silent) = (Some(0), Some(3), Some(1_000));
        assert_eq!(ask(&pool, [None, slow, None]).await, Some((0, 3)));
        assert_eq!(ask(&pool, [silent, fast, fast]).await, Some((0, 1)));
        tokio::time::advance(IDLE_MAX).await;
        assert_eq!(ask(&pool, [silent, fast, fast]).await, Some((0, 0)));
        assert_eq!(ask(&pool, [silent, silent, fast]).await, Some((1, 2)));
        assert_eq!(ask(&pool, [None, silent, fast]).await, Some((1, 0)));
        tokio::time::advance(FAILBACK_AFTER).await;
        assert_eq!(ask(&pool, [fast, fast, fast]).await, Some((0, 0)));
        assert_eq!(ask(&pool, [None, None, fast]).await, Some((1, 0)));
        assert_eq!(ask(&pool, [None, None, None]).await, None);
    }
}
