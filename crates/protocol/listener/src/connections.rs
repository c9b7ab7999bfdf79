//! The connections of one role: accepting, admission and shutdown.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until};
use tokio_util::task::TaskTracker;

use crate::admission::{Admission, AdmissionPermit, ConnectionLimits};
use crate::backlog::Backlog;
use crate::client::Client;
use crate::drain::Drain;
use crate::error::ServeError;
use crate::limit::Limit;
use crate::load::Load;
use crate::metrics::ConnectionMetrics;
use crate::preface::{HeaderOutcome, PrefacedStream};
use crate::proxy_protocol::Source;
use crate::refusals::Refusals;
use crate::socket::{Listener, Peer};
use crate::stream::ByteStream;

/// Back-off after a failed accept, so that running out of file descriptors does not cause a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How often a listener whose connections wait for their turn empties the kernel's backlog. Waking for each SYN would cost more.
const REFILL_INTERVAL: Duration = Duration::from_millis(25);
/// A listener lets the other tasks run after starting this many connections, so that a wave waits where it is cheap to turn away.
const BATCH_MAX: usize = 128;
/// Timeout for a load balancer's PROXY header, which it sends in its first packet.
const PROXY_HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of concurrent rejection replies, each of which may cost a TLS handshake. Further clients are
/// disconnected without a reply.
const REFUSALS_MAX: usize = 256;

/// The connections of a role, and their shared state.
pub struct Connections {
    /// Connection limits and counters.
    pub admission: Admission,
    /// Memory usage, the queue for the CPU, and the storage backlog.
    pub load: Load,
    /// The shutdown schedule.
    pub drain: Drain,
    /// The log of rejected clients.
    pub refusals: Refusals,
    /// Owns every task of the role: its connections, and the tasks that outlive them.
    pub tasks: TaskTracker,
    refusing: Semaphore,
}

/// A new connection whose client has been identified.
pub struct IncomingConnection {
    /// The stream, positioned at the client's first byte.
    pub stream: Box<dyn ByteStream>,
    /// The client.
    pub client: Client,
    /// The connection's permit, or the limit that rejects it.
    pub permit: Result<AdmissionPermit, Limit>,
}

impl Default for Connections {
    fn default() -> Self {
        Self::new(ConnectionLimits::default(), usize::MAX)
    }
}

impl Connections {
    /// Creates an empty set of connections that may together buffer `buffered_bytes_max` bytes of input and output.
    #[must_use]
    pub fn new(limits: ConnectionLimits, buffered_bytes_max: usize) -> Self {
        Self {
            admission: Admission::new(limits),
            load: Load::new(buffered_bytes_max),
            drain: Drain::default(),
            refusals: Refusals::default(),
            tasks: TaskTracker::default(),
            refusing: Semaphore::new(REFUSALS_MAX),
        }
    }

    /// Passes the new connections of a listener for users to `serve`, until shutdown. While newcomers are being refused and the CPU
    /// is short, it turns away the excess, and counts that under `protocol`.
    pub async fn accept(
        &self,
        listener: &Listener,
        protocol: &'static str,
        metrics: &ConnectionMetrics,
        mut serve: impl FnMut(Box<dyn ByteStream>, Peer),
    ) {
        let rate = &self.load.accept_rate;
        let accept = async {
            let mut backlog = Backlog::new(listener, protocol, metrics, self.load.cpu_waits());
            let mut turn: Option<Instant> = None;
            loop {
                if backlog.is_idle() {
                    let (stream, peer) = next_connection(listener).await;
                    backlog.push(stream, peer);
                } else {
                    rate.note_excess();
                    let refill = Instant::now() + REFILL_INTERVAL;
                    match turn {
                        Some(turn) => sleep_until(turn.min(refill)).await,
                        None if backlog.is_empty() => sleep_until(refill).await,
                        None => tokio::task::yield_now().await,
                    }
                }
                backlog.refill(rate.limit());
                if backlog.is_empty() {
                    turn = None;
                }
                for _ in 0..BATCH_MAX {
                    if backlog.is_empty() || *turn.get_or_insert_with(|| rate.reserve_turn()) > Instant::now()
                    {
                        break;
                    }
                    turn = None;
                    if let Some((stream, peer)) = backlog.pop() {
                        serve(stream, peer);
                    }
                }
            }
        };
        tokio::select! {
            () = self.drain.begun() => {}
            never = rate.regulate() => match never {},
            () = accept => {}
        }
    }

    /// Passes the new connections of a listener for the MTA to `serve`, until shutdown. No load slows it down.
    pub async fn accept_all(&self, listener: &Listener, mut serve: impl FnMut(Box<dyn ByteStream>, Peer)) {
        loop {
            tokio::select! {
                () = self.drain.begun() => return,
                (stream, peer) = next_connection(listener) => serve(stream, peer),
            }
        }
    }

    /// Serves a connection in its own task. Failures are logged at debug level, since any client can cause them.
    pub fn spawn(&self, served: impl Future<Output = Result<(), ServeError>> + Send + 'static) {
        self.tasks.spawn(async move {
            if let Err(error) = served.await {
                tracing::debug!(%error, "failed to serve connection");
            }
        });
    }

    /// Admits a new connection and identifies its client. Returns `None` for a load balancer's health check.
    pub async fn arrival(&self, stream: Box<dyn ByteStream>, peer: Peer) -> Option<IncomingConnection> {
        let permit = match self.load.reached() {
            Some(limit) => Err(limit),
            None => self.admission.connect().ok_or(Limit::Connections),
        };
        let networks = self.admission.networks();
        let is_balancer = matches!(peer, Peer::Network(address) if networks.is_balancer(address));
        let peer = peer.address();
        let direct = networks.client(peer).at_port(stream.peer_port());
        if !is_balancer {
            return Some(IncomingConnection {
                stream: Box::new(PrefacedStream::without_proxy_header(stream)),
                client: direct,
                permit,
            });
        }
        let (stream, announced) = PrefacedStream::announced(stream, PROXY_HEADER_TIMEOUT).await;
        let (client, permit) = match announced {
            HeaderOutcome::Source(Source::Client(source)) => {
                let client = networks.client_behind(peer, source.ip());
                (client.at_port(Some(source.port())), permit)
            }
            HeaderOutcome::Source(Source::Balancer) => {
                // The balancer may be forwarding a client whose address it does not know.
                (Client { is_local: false, ..direct }, permit)
            }
            HeaderOutcome::Gone => return None,
            HeaderOutcome::Nothing(error) => {
                tracing::debug!(%error, "load balancer sent no valid PROXY header; rejecting connection");
                (direct, Err(Limit::ProxyHeader))
            }
        };
        Some(IncomingConnection { stream: Box::new(stream), client, permit })
    }

    /// Counts and logs a new connection that a limit rejects.
    pub fn record_rejection(
        &self,
        metrics: &ConnectionMetrics,
        limit: Limit,
        protocol: &'static str,
        client: &Client,
    ) {
        metrics.refused(protocol, limit, 1);
        self.refusals.record(limit, protocol, client);
    }

    /// Acquires a permit for sending a rejection reply. Returns `None` if too many are in progress.
    pub fn begin_refusal(&self) -> Option<SemaphorePermit<'_>> {
        self.refusing.try_acquire().ok()
    }

    /// Stops accepting connections, closes the sessions gradually within `time`, and waits for them and all other
    /// tasks. Commands in progress are completed.
    pub async fn shut_down(&self, time: Duration) {
        self.drain.begin(self.admission.connections(), time);
        self.tasks.close();
        self.tasks.wait().await;
    }
}

async fn next_connection(listener: &Listener) -> (Box<dyn ByteStream>, Peer) {
    loop {
        match listener.accept().await {
            Ok(connection) => return connection,
            Err(error) => {
                tracing::warn!(error = %ServeError::Accept(error), "failed to accept a connection; retrying");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::sync::Arc;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{UnixListener, UnixStream};

    use super::*;
    use crate::client::Networks;

    #[tokio::test]
    async fn connections_are_accepted_until_shutdown() {
        let connections = Arc::new(Connections::default());
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        let listener = Listener::Unix(UnixListener::bind(&path).unwrap());
        let (handed_over, mut peers) = tokio::sync::mpsc::channel(1);
        let accepting = Arc::clone(&connections);
        let mut accepts = tokio::task::JoinSet::new();
        accepts.spawn(async move {
            let metrics = ConnectionMetrics::new(&opentelemetry::global::meter("test"));
            accepting
                .accept(&listener, "imap", &metrics, |_, peer| handed_over.try_send(peer).unwrap())
                .await;
        });
        let _client = UnixStream::connect(&path).await.unwrap();
        assert_eq!(peers.recv().await, Some(Peer::Local));
        connections.shut_down(Duration::ZERO).await;
        accepts.join_next().await.unwrap().unwrap();
    }

    const BALANCER: &str = "10.0.0.1";

    fn behind_a_balancer(total_max: usize) -> Connections {
        let limits = ConnectionLimits {
            total_max,
            networks: Networks { balancers: vec!["10.0.0.0/24".parse().unwrap()], ..Networks::default() },
            ..ConnectionLimits::default()
        };
        Connections::new(limits, 100)
    }

    /// Admits a connection that starts with these bytes.
    async fn arrival(connections: &Connections, peer: &str, first: &[u8]) -> Option<IncomingConnection> {
        let (mut client, stream) = tokio::io::duplex(1024);
        client.write_all(first).await.unwrap();
        // Keep the connection open, even if it sends nothing.
        let arrival = connections.arrival(Box::new(stream), Peer::Network(peer.parse().unwrap()));
        let arrived = arrival.await;
        drop(client);
        arrived
    }

    #[tokio::test(start_paused = true)]
    async fn rejection_names_the_limit() {
        let connections = behind_a_balancer(2);
        let mut permits = Vec::new();
        for expected in [None, None, Some(Limit::Connections)] {
            let arrival = arrival(&connections, "198.51.100.1", b"").await.unwrap();
            assert_eq!(arrival.permit.as_ref().err().copied(), expected);
            permits.push(arrival);
        }
        drop(permits);
        let mut held = connections.load.track_usage();
        held.set(100);
        let arrival = arrival(&connections, "198.51.100.1", b"").await.unwrap();
        assert_eq!(arrival.permit.err(), Some(Limit::Memory));
    }

    #[tokio::test(start_paused = true)]
    async fn proxy_header_identifies_the_client() {
        let connections = behind_a_balancer(10);
        let header = b"PROXY TCP4 192.0.2.7 10.0.0.9 1 143\r\nnext";
        let mut known = arrival(&connections, BALANCER, header).await.unwrap();
        assert_eq!(known.client.address, "192.0.2.7".parse::<IpAddr>().unwrap());
        assert_eq!(known.client.port, Some(1));
        assert!(known.permit.is_ok());
        let mut next = String::new();
        known.stream.read_to_string(&mut next).await.unwrap();
        assert_eq!(next, "next");
        let health_check = arrival(&connections, BALANCER, b"PROXY UNKNOWN\r\n").await.unwrap();
        assert!(
            health_check.permit.is_ok() && health_check.client.address == BALANCER.parse::<IpAddr>().unwrap()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn missing_or_late_proxy_header_is_rejected() {
        let connections = behind_a_balancer(10);
        for first in [&b""[..], b"PROXY TCP4 192.0.2.7 ", b"a NOOP\r\n", b"PROXY TCP4 x\r\n"] {
            let arrival = arrival(&connections, BALANCER, first).await.unwrap();
            assert_eq!(arrival.permit.err(), Some(Limit::ProxyHeader), "{}", first.escape_ascii());
            assert_eq!(arrival.client.address, BALANCER.parse::<IpAddr>().unwrap());
        }
    }
}
