//! Connection attempts to a process: staggered across its addresses, and outliving the caller's timeout.
//!
//! A dead process must be detected quickly, but one on a busy machine may take longer than that to respond. So the
//! caller times out on schedule, and the next caller resumes the unfinished attempts. Otherwise each caller would start
//! over and give up just before the peer is ready.

use std::io;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT, RpcError};

/// Delay before the next address is tried concurrently.
const HEAD_START: Duration = Duration::from_millis(250);

/// Limit of one attempt, across callers. Name resolution alone takes five seconds for each name server that is down.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(20);

/// Attempts in progress at several addresses.
type Running<S> = FuturesUnordered<BoxFuture<'static, Result<S, RpcError>>>;

/// The connection attempts to one process.
pub(super) struct Attempts<S> {
    /// When a caller last timed out, and the attempts that were still in progress.
    unfinished: Mutex<Option<(Instant, Running<S>)>>,
}

impl<S> Default for Attempts<S> {
    fn default() -> Self {
        Self { unfinished: Mutex::new(None) }
    }
}

impl<S> Attempts<S> {
    /// Tries the addresses in order, overlapping the attempts, and returns the first connection.
    ///
    /// # Errors
    ///
    /// The first attempt's error if all fail, or a timeout.
    pub(super) async fn connect<A>(
        &self,
        addresses: impl Iterator<Item = String>,
        connect: impl Fn(String) -> A,
    ) -> Result<S, RpcError>
    where
        A: Future<Output = Result<S, RpcError>> + Send + 'static,
    {
        let mut earlier = self.take_unfinished();
        let mut running = Running::new();
        let connect = |address| {
            let attempt = tokio::time::timeout(ATTEMPT_TIMEOUT, connect(address));
            attempt.map(|ended| ended.unwrap_or_else(|_| Err(timed_out())))
        };
        let first = async {
            tokio::select! {
                biased;
                Some(connection) = next_success(&mut earlier) => Ok(connection),
                connected = first_of(addresses, connect, &mut running) => connected,
            }
        };
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, first).await;
        connected.unwrap_or_else(|_| {
            running.extend(earlier);
            *self.unfinished.lock() = Some((Instant::now(), running));
            Err(timed_out())
        })
    }

    /// Returns the attempts that can be resumed. They have not been polled since, and the peer's handshake times out.
    fn take_unfinished(&self) -> Running<S> {
        let unfinished = self.unfinished.lock().take();
        let unfinished = unfinished.filter(|(since, _)| since.elapsed() < HANDSHAKE_TIMEOUT);
        unfinished.map(|(_, running)| running).unwrap_or_default()
    }
}

fn timed_out() -> RpcError {
    io::Error::from(io::ErrorKind::TimedOut).into()
}

async fn next_success<S>(running: &mut Running<S>) -> Option<S> {
    while let Some(ended) = running.next().await {
        if let Ok(connection) = ended {
            return Some(connection);
        }
    }
    None
}

async fn first_of<S, A>(
    addresses: impl Iterator<Item = String>,
    connect: impl Fn(String) -> A,
    running: &mut Running<S>,
) -> Result<S, RpcError>
where
    A: Future<Output = Result<S, RpcError>> + Send + 'static,
{
    let mut addresses = addresses.peekable();
    let mut first_error = None;
    loop {
        running.extend(addresses.next().map(|address| connect(address).boxed()));
        let next = async {
            match addresses.peek() {
                Some(_) => tokio::time::sleep(HEAD_START).await,
                None => std::future::pending().await,
            }
        };
        // Cancel-safe: attempts continue in `running`, and the delay restarts.
        let connected = tokio::select! {
            biased;
            Some(connected) = running.next() => connected,
            () = next => continue,
        };
        match connected {
            Ok(connection) => return Ok(connection),
            Err(error) => {
                let first = first_error.take().unwrap_or(error);
                if running.is_empty() && addresses.peek().is_none() {
                    return Err(first);
                }
                first_error = Some(first);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::task::JoinSet;

    use super::super::testing::{accept, call, process};
    use super::*;

    /// Asserts that connecting ends after `time`, and returns whether it succeeded.
    async fn is_connected_after<S, A>(
        time: Duration,
        attempts: &Attempts<S>,
        connect: impl Fn(String) -> A,
    ) -> bool
    where
        A: Future<Output = Result<S, RpcError>> + Send + 'static,
    {
        let begun = tokio::time::Instant::now();
        let addresses = ["old", "new"].map(str::to_owned).into_iter();
        let connected = attempts.connect(addresses, connect).await;
        let taken = begun.elapsed();
        // Timers have millisecond resolution.
        assert!(taken.abs_diff(time) < Duration::from_millis(5), "{taken:?}");
        connected.is_ok()
    }

    /// Regression test: a process that took longer than the connect timeout was never reached.
    #[tokio::test(start_paused = true)]
    async fn busy_process_is_reached_despite_caller_timeouts() {
        let directory = tempfile::tempdir().expect("a directory");
        let caller = process(directory.path(), "facteur://storage/node-1");
        let called = process(directory.path(), "facteur://storage/node-2");
        let answering = Mutex::new(JoinSet::new());
        let connect = |_: String| {
            let (near, far) = tokio::io::duplex(64 * 1024);
            let (caller, called) = (Arc::clone(&caller), Arc::clone(&called));
            answering.lock().spawn(async move {
                tokio::time::sleep(CONNECT_TIMEOUT + HEAD_START).await;
                accept(&called, far).await
            });
            async move { call(&caller, near).await.map_err(RpcError::from) }
        };
        let attempts = Attempts::default();
        assert!(!is_connected_after(CONNECT_TIMEOUT, &attempts, connect).await);
        assert!(is_connected_after(HEAD_START, &attempts, connect).await);
    }

    /// Regression test: an attempt was dropped when its second caller timed out.
    #[tokio::test(start_paused = true)]
    async fn peer_is_reached_although_name_resolution_outlasts_two_callers() {
        let resolution = Duration::from_secs(5);
        let connect = |_| tokio::time::sleep(resolution).map(Ok);
        let attempts = Attempts::default();
        for _ in 0..2 {
            assert!(!is_connected_after(CONNECT_TIMEOUT, &attempts, connect).await);
        }
        let rest = resolution.saturating_sub(2 * CONNECT_TIMEOUT);
        assert!(is_connected_after(rest, &attempts, connect).await);
    }

    #[tokio::test(start_paused = true)]
    async fn dead_process_is_detected_within_timeout_each_time() {
        let attempts = Attempts::<()>::default();
        for _ in 0..50 {
            assert!(!is_connected_after(CONNECT_TIMEOUT, &attempts, |_| std::future::pending()).await);
        }
        let pending = attempts.unfinished.lock().as_ref().map(|(_, running)| running.len());
        assert!(pending.is_some_and(|pending| pending <= 22), "{pending:?}");
        let refuse = |address| std::future::ready(Err(RpcError::Address(address)));
        assert!(!is_connected_after(Duration::ZERO, &attempts, refuse).await);
    }

    #[tokio::test(start_paused = true)]
    async fn moved_process_is_reached_while_old_address_hangs() {
        let connect = |address: String| async move {
            match address.as_str() {
                "new" => Ok(()),
                _ => std::future::pending().await,
            }
        };
        assert!(is_connected_after(HEAD_START, &Attempts::default(), connect).await);
    }
}
