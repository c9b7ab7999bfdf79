//! Serves HTTP/1 to clients, with the connection limits, TLS and draining of `listener`.
//!
//! Not here: routes, and the health endpoints, which must answer whatever the limits are.
#![deny(missing_docs)]

use std::sync::Arc;
use std::time::Duration;

use axum::{Extension, Router};
use futures::future::BoxFuture;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use listener::{
    AcceptOptions, AdmissionPermit, ByteStream, Client, ConnectionMetrics, Connections, Limit, Listener,
    Peer, Protection, Security, ServeError,
};
use opentelemetry::metrics::Meter;
use parking_lot::Mutex;
use tokio::time::timeout;

/// How long a client may take to send the head of a request, or its body.
pub const READ_TIMEOUT: Duration = Duration::from_secs(30);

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
    /// How long that request may then take.
    pub last_request_max: Duration,
    /// Returns the whole response to a connection that exceeds a limit.
    pub refusal: fn(Limit) -> Vec<u8>,
}

/// The connection that a request arrived on. Every request has it as an extension.
#[derive(Clone)]
pub struct Origin {
    /// The client.
    pub client: Client,
    /// How the connection is secured.
    pub protection: Arc<Protection>,
    before_login: Arc<Mutex<Option<AdmissionPermit>>>,
}

impl Origin {
    /// Stops counting the connection against the limits on those that have not logged in.
    pub fn mark_authenticated(&self) {
        self.before_login.lock().take();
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
        Self {
            options,
            router,
            connections,
            metrics: Arc::new(ConnectionMetrics::new(meter)),
        }
    }

    /// Serves a listener until [`shut_down`](Self::shut_down).
    pub fn serve_listener(&self, listener: Listener, security: Security) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let serve = |stream, peer| {
                let (server, security) = (self.clone(), security.clone());
                self.connections
                    .spawn(async move { server.serve(stream, peer, security).await });
            };
            self.connections.accept(&listener, serve).await;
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
        let Some(guest) = Box::pin(self.connections.receive((stream, peer), security, reception)).await?
        else {
            return Ok(());
        };
        let origin = Origin {
            client: guest.client,
            protection: Arc::new(guest.protection),
            before_login: Arc::new(Mutex::new(Some(guest.before_login))),
        };
        let service = TowerToHyperService::new(self.router.clone().layer(Extension(origin)));
        let mut builder = Builder::new(TokioExecutor::new()).http1_only();
        builder
            .http1()
            .timer(TokioTimer::new())
            .header_read_timeout(READ_TIMEOUT)
            .max_buf_size(options.head_bytes_max)
            .keep_alive(options.keeps_alive);
        let mut served = Box::pin(builder.serve_connection(TokioIo::new(guest.stream), service));
        let ended = tokio::select! {
            ended = &mut served => Ok(ended),
            _ = timeout(options.connection_age_max, self.connections.drain.begun()) => {
                served.as_mut().graceful_shutdown();
                timeout(options.last_request_max, served).await
            }
        };
        if let Ok(Err(error)) = ended {
            tracing::debug!(protocol = options.protocol, %error, "failed to serve an HTTP connection");
        }
        Ok(())
    }

    /// Stops accepting connections, and ends the open ones after their current request.
    pub async fn shut_down(&self) {
        self.connections.shut_down(Duration::ZERO).await;
    }
}
