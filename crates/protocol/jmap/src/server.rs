//! The service: its options, its routes, and what every response has in common.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use http_server::{HttpOptions, HttpServer};
use listener::{ConnectionLimits, Connections, Environment, Limit};
use logins::{LoginMetrics, LoginOptions, Logins};
use mailstore::login::Protocols;
use mailstore::ports::{Authentication, Emails, Mail, Scripts};
use managesieve::ScriptChecker;
use opentelemetry::metrics::{Counter, Histogram, Meter};

use crate::error::Problem;
use crate::login::SessionCache;
use crate::memory::Budget;
use crate::message_memory::MessageMemory;
use crate::{events, ids, request, session, transfers};

/// After this time a client reconnects, which may take it to another proxy.
pub(crate) const CONNECTION_AGE_MAX: Duration = Duration::from_mins(10);
/// A slow client may then still finish a large download.
const LAST_REQUEST_MAX: Duration = Duration::from_mins(30);
const HEAD_BYTES_MAX: usize = 64 * 1024;

/// The settings of the service.
#[derive(Clone, Debug)]
pub struct JmapOptions {
    /// The URL under which clients reach it, without a final slash. Without one, a session's URLs follow its request's Host.
    pub url: Option<String>,
    /// What Sieve scripts may use, as in ManageSieve.
    pub scripts: sieve::Options,
    /// Maximum redirects of one message, as advertised to clients.
    pub redirects_max: u64,
    /// The name of this host, for Received and Message-ID fields.
    pub host_name: String,
    /// Maximum size of a message and of an upload.
    pub message_bytes_max: usize,
    /// The memory of all requests.
    pub memory_bytes_max: usize,
    /// How long the storage keeps an upload that no message has used.
    pub upload_age_max: Duration,
    /// The names of mailboxes that IMAP uses for its other namespaces.
    pub reserved_names: Vec<String>,
    /// The account whose mailboxes are the public folders.
    pub public_account: Option<mailstore::address::Address>,
    /// Connection limits.
    pub connections: ConnectionLimits,
    /// TLS handshake timeout.
    pub handshake_max: Duration,
    /// Login options. It passes nobody through to a backend.
    pub logins: LoginOptions,
}

/// What the service calls.
pub struct JmapParts {
    /// Logins and sessions.
    pub authentication: Arc<dyn Authentication>,
    /// Content, uploads, annotations and change hints.
    pub mail: Arc<dyn Mail>,
    /// Sieve scripts.
    pub scripts: Arc<dyn Scripts>,
    /// Everything else.
    pub emails: Arc<dyn Emails>,
    /// Time and randomness.
    pub environment: Arc<dyn Environment>,
    /// Returns whether this process has reached a storage node since it started. Until then, requests fail at once.
    pub has_reached_storage: Box<dyn Fn() -> bool + Send + Sync>,
}

pub(crate) struct Service {
    pub(crate) options: JmapOptions,
    pub(crate) parts: JmapParts,
    pub(crate) connections: Arc<Connections>,
    pub(crate) logins: Logins,
    /// Checks that the credentials are also good for sending.
    pub(crate) submission_logins: Logins,
    /// Checks that the credentials are also good for managing Sieve scripts.
    pub(crate) sieve_logins: Logins,
    pub(crate) checker: ScriptChecker,
    pub(crate) sessions: SessionCache,
    /// The memory of requests and responses, which a slow client can hold.
    pub(crate) memory: Arc<Budget>,
    pub(crate) message_memory: MessageMemory,
    pub(crate) calls: Counter<u64>,
    pub(crate) call_durations: Histogram<f64>,
}

impl Service {
    pub(crate) fn random<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.parts.environment.fill_random(&mut bytes);
        bytes
    }

    pub(crate) fn new_message_id(&self) -> String {
        format!("<{}@{}>", ids::hex("", &self.random::<16>()), self.options.host_name)
    }

    /// Returns the time in seconds since 1970.
    pub(crate) fn now(&self) -> i64 {
        self.parts.environment.now().seconds().cast_signed()
    }
}

/// Creates the service.
#[must_use]
pub fn server(options: JmapOptions, parts: JmapParts, meter: &Meter) -> HttpServer {
    let logins = |protocol| Logins {
        protocol,
        options: LoginOptions { backends: None, ..options.logins.clone() },
        authentication: Arc::clone(&parts.authentication),
        metrics: LoginMetrics::new(meter),
        repeats: Default::default(),
    };
    let http = HttpOptions {
        protocol: Protocols::JMAP,
        handshake_max: options.handshake_max,
        head_bytes_max: HEAD_BYTES_MAX,
        keeps_alive: true,
        connection_age_max: CONNECTION_AGE_MAX,
        last_request_max: LAST_REQUEST_MAX,
        refusal,
    };
    let connections = Arc::new(Connections::new(options.connections.clone(), usize::MAX));
    let service = Arc::new(Service {
        connections: Arc::clone(&connections),
        logins: logins(Protocols::JMAP),
        submission_logins: logins(Protocols::SUBMISSION),
        sieve_logins: logins("managesieve"),
        checker: ScriptChecker::new(options.scripts.clone()),
        sessions: SessionCache::new(&*parts.environment),
        memory: Budget::new(options.memory_bytes_max / 2),
        message_memory: MessageMemory::new(options.memory_bytes_max / 2),
        calls: meter.u64_counter("facteur_jmap_calls").build(),
        call_durations: meter.f64_histogram("facteur_jmap_call_duration").build(),
        options,
        parts,
    });
    let routes = Router::new()
        .route("/.well-known/jmap", get(session::serve))
        // Cypht adds a slash.
        .route("/.well-known/jmap/", get(session::serve))
        .route(session::PATH, get(session::serve))
        .route("/jmap/session/", get(session::serve))
        .route(request::PATH, post(request::serve))
        .route("/jmap/upload/{account}", post(transfers::upload))
        .route("/jmap/download/{account}/{blob}/{*name}", get(transfers::download))
        .route("/jmap/download/{account}/{blob}/", get(transfers::download))
        .route("/jmap/download/{account}/{blob}", get(transfers::download))
        .route(events::PATH, get(events::serve))
        .fallback(async || Problem::not_found())
        .layer(from_fn(for_browsers))
        .with_state(service);
    HttpServer::new(http, routes, connections, meter)
}

/// Lets pages of any origin call the service. There are no cookies, so such a page can use only credentials that it has been given.
/// No response runs as a page itself.
async fn for_browsers(request: Request, next: Next) -> Response {
    let mut response = match *request.method() {
        Method::OPTIONS => {
            let allowed = [
                (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST"),
                (header::ACCESS_CONTROL_ALLOW_HEADERS, "Authorization, *"),
                (header::ACCESS_CONTROL_MAX_AGE, "86400"),
            ];
            (StatusCode::NO_CONTENT, allowed).into_response()
        }
        _ => next.run(request).await,
    };
    for (name, value) in [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::ACCESS_CONTROL_EXPOSE_HEADERS, "*"),
        (header::CACHE_CONTROL, "no-store"),
        (header::CONTENT_SECURITY_POLICY, "sandbox; default-src 'none'"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

fn refusal(limit: Limit) -> Vec<u8> {
    let body = format!(
        r#"{{"type":"about:blank","status":429,"detail":"too many connections; see `{}`"}}"#,
        limit.setting()
    );
    let head = "HTTP/1.1 429 Too Many Requests\r\nContent-Type: application/problem+json\r\nRetry-After: 1\r\nConnection: close";
    format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into_bytes()
}
