//! The HTTPS server.

use std::sync::Arc;
use std::time::Duration;

use admin_access::{Ports, TokenStore};
use http_server::{HttpOptions, HttpServer};
use listener::{ConnectionLimits, Connections, Environment, Limit};
use logins::{LoginMetrics, LoginOptions, Logins};
use mailstore::login::Protocols;
use mailstore::ports::Authentication;
use opentelemetry::metrics::{Counter, Meter};
use topology::Topology;

use crate::archive::DownloadSlots;
use crate::console::ConsoleOptions;
use crate::locks::Locks;
use crate::overview::OverviewSource;
use crate::routes;
use crate::throttle::Throttle;
use crate::tickets::TicketSigner;

/// The protocol name in metrics and logs.
pub(crate) const PROTOCOL: &str = "api";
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
    /// The memory for those users' downloads of their mail, in bytes.
    pub download_bytes_max: u64,
    /// How those users log in.
    pub logins: LoginOptions,
    /// Set if the web console is served.
    pub console: Option<ConsoleOptions>,
}

/// What the API depends on.
pub struct ApiParts {
    /// The administration ports.
    pub ports: Arc<Ports>,
    /// The port for the logins of users.
    pub authentication: Arc<dyn Authentication>,
    /// Returns the newest known topology, which holds the tokens.
    pub topology: Box<dyn Fn() -> Option<Arc<Topology>> + Send + Sync>,
    /// Set if the ID tokens of their console client are accepted.
    pub single_sign_on: Option<Arc<oauth::Issuers>>,
    /// Signs the console's tickets.
    pub tickets: Box<dyn TicketSigner>,
    /// Makes downloads yield to other users.
    pub download_pace: ::throttle::DiskPace,
    /// Describes the cluster.
    pub overview: Box<dyn OverviewSource>,
    /// Changes the tokens.
    pub tokens: Box<dyn TokenStore>,
    /// The clock against which tokens expire, and the source of their secrets.
    pub environment: Arc<dyn Environment>,
}

/// The state of all handlers.
pub(crate) struct Shared {
    pub(crate) options: ApiOptions,
    pub(crate) parts: ApiParts,
    pub(crate) connections: Arc<Connections>,
    pub(crate) throttle: Throttle,
    pub(crate) locks: Locks,
    pub(crate) downloads: DownloadSlots,
    pub(crate) self_service_logins: Logins,
    pub(crate) password_logins: Logins,
    pub(crate) requests: Counter<u64>,
}

/// Returns the server of the API.
#[must_use]
pub fn server(options: ApiOptions, parts: ApiParts, meter: &Meter) -> HttpServer {
    let logins = |protocol| Logins {
        protocol,
        options: options.logins.clone(),
        authentication: Arc::clone(&parts.authentication),
        metrics: LoginMetrics::new(meter),
        repeats: Default::default(),
    };
    let http = HttpOptions {
        protocol: PROTOCOL,
        handshake_max: options.handshake_max,
        head_bytes_max: HEAD_BYTES_MAX,
        keeps_alive: true,
        connection_age_max: CONNECTION_AGE_MAX,
        last_request_max: LAST_REQUEST_MAX,
        refusal,
    };
    let shared = Arc::new(Shared {
        connections: Arc::new(Connections::new(options.connections.clone(), usize::MAX)),
        throttle: Throttle::new(options.requests_per_second_max),
        locks: Locks::new(),
        downloads: DownloadSlots::new(options.download_bytes_max),
        self_service_logins: logins(Protocols::SELF_SERVICE),
        password_logins: logins(Protocols::PASSWORD_CHANGE),
        requests: meter.u64_counter("facteur_api_requests").build(),
        options,
        parts,
    });
    HttpServer::new(http, routes::router(&shared), Arc::clone(&shared.connections), meter)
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
