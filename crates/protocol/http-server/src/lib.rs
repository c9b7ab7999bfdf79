//! Serves HTTP/1 to clients, with the connection limits, TLS and draining of `listener`.
//! It also does what a reverse proxy in front of it needs.
//!
//! Not here: routes, and the health endpoints, which must answer whatever the limits are.
#![deny(missing_docs)]

mod forwarded;
mod unread;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{CONNECTION, CONTENT_TYPE};
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use futures::future::BoxFuture;
use hyper::server::conn::http1::Builder;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use listener::{
    AcceptOptions, AdmissionPermit, ByteStream, Client, ConnectionMetrics, Connections, Limit, Listener,
    Peer, Protection, Security, ServeError,
};
use opentelemetry::metrics::Meter;
use parking_lot::Mutex;
use tokio::sync::{OwnedRwLockReadGuard, RwLock};
use tokio::time::{Instant, sleep, timeout};

use unread::Unread;

/// How long a client may take to send the head of a request, or its body.
pub const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a reverse proxy's connection may be idle. The proxy must close it first, or a request can cross the close and fail. They keep
/// idle connections for between one and ten minutes.
const PROXY_IDLE_MAX: Duration = Duration::from_mins(11);
const UNREADABLE_ADDRESS: &str = r#"{"type":"about:blank","status":403,"detail":"the reverse proxy has sent an unreadable address in X-Forwarded-For"}"#;

/// What differs between HTTP services.
#[derive(Clone, Copy)]
pub struct HttpOptions {
    /// The protocol name in metrics and logs.
    pub protocol: &'static str,
    /// TLS handshake timeout.
    pub handshake_max: Duration,
    /// Maximum size of the head of a request, in bytes; at least 8 KiB.
    pub head_bytes_max: usize,
    /// Whether a connection carries more than one request.
    pub keeps_alive: bool,
    /// Age from which a connection is closed after its current request, as it is at shutdown.
    pub connection_age_max: Duration,
    /// How long that request may then take, unless it [keeps the connection open](Origin::keep_open).
    pub last_request_max: Duration,
    /// Returns the whole response to a connection that exceeds a limit.
    pub refusal: fn(Limit) -> Vec<u8>,
}

/// The connection that a request arrived on. Every request has it as an extension.
#[derive(Clone)]
pub struct Origin {
    /// The client, behind any trusted reverse proxies.
    pub client: Client,
    /// Whether the connection is from such a proxy, which has ended TLS.
    pub is_proxied: bool,
    /// How the connection is secured.
    pub protection: Arc<Protection>,
    before_login: Arc<Mutex<Option<AdmissionPermit>>>,
    /// Held for reading while a response may outlast the connection's age limit.
    long_response: Arc<RwLock<()>>,
}

impl Origin {
    /// Stops counting the connection against the limits on those that have not logged in.
    pub fn mark_authenticated(&self) {
        self.before_login.lock().take();
    }

    /// Exempts the connection from its age limit until the result is dropped. The caller must notice a stalled client and a shutdown.
    pub async fn keep_open(&self) -> OwnedRwLockReadGuard<()> {
        Arc::clone(&self.long_response).read_owned().await
    }
}

/// Serves one set of routes. Cheap to clone.
#[derive(Clone)]
pub struct HttpServer {
    options: HttpOptions,
    router: Router,
    connections: Arc<Connections>,
    metrics: Arc<ConnectionMetrics>,
}

impl HttpServer {
    /// Creates the server. It serves nothing until it is given a listener or a connection.
    #[must_use]
    pub fn new(options: HttpOptions, router: Router, connections: Arc<Connections>, meter: &Meter) -> Self {
        Self { options, router, connections, metrics: Arc::new(ConnectionMetrics::new(meter)) }
    }

    /// Serves a listener until [`shut_down`](Self::shut_down).
    pub fn serve_listener(&self, listener: Listener, security: Security) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let serve = |stream, peer| {
                let server = self.clone();
                let security = security.clone();
                self.connections.spawn(async move { server.serve(stream, peer, security).await });
            };
            self.connections.accept(&listener, self.options.protocol, &self.metrics, serve).await;
        })
    }

    /// Serves one connection until it closes.
    ///
    /// # Errors
    /// Fails if there are too many connections or the TLS handshake fails.
    pub async fn serve(
        &self,
        stream: Box<dyn ByteStream>,
        peer: Peer,
        security: Security,
    ) -> Result<(), ServeError> {
        let options = self.options;
        let reception = AcceptOptions {
            protocol: options.protocol,
            metrics: &self.metrics,
            handshake_max: options.handshake_max,
            refusal: options.refusal,
        };
        let Some(guest) = Box::pin(self.connections.receive(stream, peer, security, reception)).await? else {
            return Ok(());
        };
        let is_proxied =
            listener::contain(&self.connections.admission.networks().reverse_proxies, guest.client.address);
        let connection = Arc::new(Connection {
            origin: Origin {
                client: guest.client,
                is_proxied,
                protection: Arc::new(guest.protection),
                // A reverse proxy's connections are those of all its clients.
                before_login: Arc::new(Mutex::new((!is_proxied).then_some(guest.before_login))),
                long_response: Arc::default(),
            },
            all: Arc::clone(&self.connections),
            unread: Unread::default(),
            is_old_at: Instant::now() + options.connection_age_max,
        });
        let service = TowerToHyperService::new(
            self.router.clone().layer(from_fn_with_state(Arc::clone(&connection), respond)),
        );
        let (idle_max, age_max) = if is_proxied && options.keeps_alive {
            (PROXY_IDLE_MAX, options.connection_age_max + PROXY_IDLE_MAX)
        } else {
            (READ_TIMEOUT, options.connection_age_max)
        };
        let mut stream = guest.stream;
        let mut served = Box::pin(
            Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(idle_max)
                .max_buf_size(options.head_bytes_max)
                .keep_alive(options.keeps_alive)
                .serve_connection(TokioIo::new(&mut stream), service),
        );
        let ended = tokio::select! {
            ended = &mut served => Some(ended),
            _ = timeout(age_max, self.connections.drain.begun()) => {
                served.as_mut().graceful_shutdown();
                tokio::select! {
                    ended = &mut served => Some(ended),
                    () = last_request_over(&connection.origin.long_response, options.last_request_max) => None,
                }
            }
        };
        drop(served);
        let error = ended.and_then(Result::err);
        if let Some(error) = &error {
            tracing::debug!(protocol = options.protocol, %error, "failed to serve an HTTP connection");
        }
        if connection.unread.is_left() || error.is_some_and(|error| error.is_parse()) {
            tokio::select! {
                () = unread::discard(&mut stream) => {}
                () = self.connections.drain.begun() => {}
            }
        }
        Ok(())
    }

    /// Stops accepting connections, and ends the open ones after their current request.
    pub async fn shut_down(&self) {
        self.connections.shut_down(Duration::ZERO).await;
    }
}

/// What the requests of one connection share.
struct Connection {
    origin: Origin,
    all: Arc<Connections>,
    unread: Unread,
    is_old_at: Instant,
}

impl Connection {
    fn origin_of(&self, request: &Request) -> Option<Origin> {
        let mut origin = self.origin.clone();
        if origin.is_proxied {
            let networks = self.all.admission.networks();
            let proxy = origin.client.address;
            origin.client =
                networks.client_behind(proxy, forwarded::client_address(request.headers(), proxy, networks)?);
        }
        Some(origin)
    }
}

/// Gives a request its [`Origin`], and announces the end of the connection in its last response.
async fn respond(State(connection): State<Arc<Connection>>, request: Request, next: Next) -> Response {
    let mut request = request.map(|body| connection.unread.watch(body));
    let mut response = match connection.origin_of(&request) {
        Some(origin) => {
            request.extensions_mut().insert(origin);
            next.run(request).await
        }
        None => (StatusCode::FORBIDDEN, [(CONTENT_TYPE, "application/problem+json")], UNREADABLE_ADDRESS)
            .into_response(),
    };
    if connection.unread.is_left() || Instant::now() >= connection.is_old_at {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

/// Waits until a connection's last request has had its time, which begins again after a long response.
async fn last_request_over(long_response: &RwLock<()>, time_max: Duration) {
    sleep(time_max).await;
    if long_response.try_write().is_err() {
        drop(long_response.write().await);
        // The end of the response is still on its way.
        sleep(time_max).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn long_response_postpones_the_end_of_its_connection() {
        for (held_minutes, expected_minutes) in [(1, 5), (60, 65)] {
            let long_response = RwLock::new(());
            let held = long_response.read().await;
            let began = tokio::time::Instant::now();
            let respond = async move {
                sleep(Duration::from_mins(held_minutes)).await;
                drop(held);
            };
            tokio::join!(respond, last_request_over(&long_response, Duration::from_mins(5)));
            assert_eq!(began.elapsed().as_secs() / 60, expected_minutes);
        }
    }
}
