//! The HTTPS server.

use std::sync::Arc;
use std::time::Duration;

use admin_access::Ports;
use axum::{Extension, Router};
use futures::future::BoxFuture;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use listener::{
    AcceptOptions, ByteStream, Client, ConnectionLimits, ConnectionMetrics, Connections, Environment, Limit,
    Listener, Peer, Protection, Security, ServeError,
};
use logins::{LoginMetrics, LoginOptions, Logins};
use mailstore::login::Protocols;
use mailstore::ports::Authentication;
use opentelemetry::metrics::{Counter, Meter};
use tokio::time::timeout;
use topology::Topology;

use crate::locks::Locks;
use crate::routes;
use crate::throttle::Throttle;

/// The protocol name in metrics and logs.
pub(crate) const PROTOCOL: &str = "api";
/// How long a client may take to send the head of a request, or its body.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Age from which a connection is closed after its current request, and how long that request may then take.
const CONNECTION_AGE_MAX: Duration = Duration::from_mins(10);
const LAST_REQUEST_MAX: Duration = Duration::from_mins(5);
/// Maximum size of the head of a request.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// Configuration of the API.
#[derive(Clone, Debug)]
pub struct ApiOptions {
    /// Connection limits.
    pub connections: ConnectionLimits,
    /// TLS handshake timeout.
    pub handshake_max: Duration,
    /// Maximum rate of requests for each token, and for each client address without one.
    pub requests_per_second_max: u32,
    /// Whether users may manage their own credentials.
    pub self_service: bool,
    /// How those users log in.
    pub logins: LoginOptions,
}

/// What the API depends on.
pub struct ApiParts {
    /// The administration ports.
    pub ports: Arc<Ports>,
    /// The port for the logins of users.
    pub authentication: Arc<dyn Authentication>,
    /// Returns the newest known topology, which holds the tokens.
    pub topology: Box<dyn Fn() -> Option<Arc<Topology>> + Send + Sync>,
    /// The clock against which tokens expire.
    pub environment: Arc<dyn Environment>,
}

/// Serves the API. Cheap to clone.
#[derive(Clone)]
pub struct Api {
    shared: Arc<Shared>,
    router: Router,
}

/// The state of all handlers.
pub(crate) struct Shared {
    pub(crate) options: ApiOptions,
    pub(crate) parts: ApiParts,
    pub(crate) connections: Connections,
    pub(crate) throttle: Throttle,
    pub(crate) locks: Locks,
    pub(crate) self_service_logins: Logins,
    pub(crate) password_logins: Logins,
    pub(crate) requests: Counter<u64>,
    metrics: ConnectionMetrics,
}

/// The connection that a request arrived on.
#[derive(Clone)]
pub(crate) struct Origin {
    pub(crate) client: Client,
    pub(crate) protection: Arc<Protection>,
}

impl Api {
    /// Creates the API. It serves nothing until it is given a listener.
    #[must_use]
    pub fn new(options: ApiOptions, parts: ApiParts, meter: &Meter) -> Self {
        let logins = |protocol| Logins {
            protocol,
            options: options.logins.clone(),
            authentication: Arc::clone(&parts.authentication),
            metrics: LoginMetrics::new(meter),
        };
        let shared = Arc::new(Shared {
            connections: Connections::new(options.connections.clone(), usize::MAX),
            throttle: Throttle::new(options.requests_per_second_max),
            locks: Locks::new(),
            self_service_logins: logins(Protocols::SELF_SERVICE),
            password_logins: logins(Protocols::PASSWORD_CHANGE),
            requests: meter.u64_counter("facteur_api_requests").build(),
            metrics: ConnectionMetrics::new(meter),
            options,
            parts,
        });
        Self {
            router: routes::router(&shared),
            shared,
        }
    }

    /// Serves a listener until [`shut_down`](Self::shut_down).
    pub fn serve_listener(&self, listener: Listener, security: Security) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let serve = |stream, peer| {
                let (api, security) = (self.clone(), security.clone());
                let served = async move { api.serve((stream, peer), security).await };
                self.shared.connections.spawn(served);
            };
            self.shared.connections.accept(&listener, serve).await;
        })
    }

    async fn serve(
        &self,
        connection: (Box<dyn ByteStream>, Peer),
        security: Security,
    ) -> Result<(), ServeError> {
        let connections = &self.shared.connections;
        let reception = AcceptOptions {
            protocol: PROTOCOL,
            metrics: &self.shared.metrics,
            handshake_max: self.shared.options.handshake_max,
            refusal,
        };
        let Some(guest) = Box::pin(connections.receive(connection, security, reception)).await? else {
            return Ok(());
        };
        let origin = Origin {
            client: guest.client,
            protection: Arc::new(guest.protection),
        };
        let service = TowerToHyperService::new(self.router.clone().layer(Extension(origin)));
        let mut builder = Builder::new(TokioExecutor::new()).http1_only();
        builder
            .http1()
            .timer(TokioTimer::new())
            .header_read_timeout(READ_TIMEOUT)
            .max_buf_size(HEAD_BYTES_MAX);
        let mut served = Box::pin(builder.serve_connection(TokioIo::new(guest.stream), service));
        let ended = tokio::select! {
            ended = &mut served => Ok(ended),
            _ = timeout(CONNECTION_AGE_MAX, connections.drain.begun()) => {
                served.as_mut().graceful_shutdown();
                timeout(LAST_REQUEST_MAX, served).await
            }
        };
        if let Ok(Err(error)) = ended {
            tracing::debug!(%error, "failed to serve API connection");
        }
        Ok(())
    }

    /// Stops accepting connections, and finishes the requests in progress.
    pub async fn shut_down(&self) {
        self.shared.connections.shut_down(Duration::ZERO).await;
    }
}

fn refusal(limit: Limit) -> Vec<u8> {
    let problem =
        crate::problem::Problem::throttled(format!("too many connections; see `{}`", limit.setting()));
    let body = serde_json::to_string(&problem).unwrap_or_default();
    format!(
        "HTTP/1.1 429 Too Many Requests\r\nContent-Type: application/problem+json\r\nContent-Length: {}\r\n\
         Retry-After: 1\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
    .into_bytes()
}
