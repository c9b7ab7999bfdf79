//! The service: accepts connections from listeners and runs a session on each.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use listener::{
    AcceptOptions, ByteStream, ConnectionMetrics, Connections, Environment, Limit, Listener, Load,
    OverloadSignal, Peer, Security, ServeError,
};
use logins::{LoginMetrics, Logins};
use mailstore::ErrorKind;
use mailstore::ports::Authentication;
use opentelemetry::metrics::Meter;
use tokio::time::Instant;

use crate::connection::Connection;
use crate::driver::Driver;
use crate::options::ServiceOptions;
use crate::session::{Reply, Session};

/// The protocol-independent dependencies of a service.
#[derive(Clone)]
pub struct ServiceParts {
    /// The port for accounts and sessions.
    pub authentication: Arc<dyn Authentication>,
    /// Clock and randomness.
    pub environment: Arc<dyn Environment>,
    /// Reports whether the storage backlog is too large to admit new connections.
    pub overload: OverloadSignal,
    /// Creates the metric instruments.
    pub meter: Meter,
}

/// State shared by all connections.
pub(crate) struct Shared {
    pub(crate) options: ServiceOptions,
    pub(crate) environment: Arc<dyn Environment>,
    pub(crate) logins: Logins,
    pub(crate) metrics: ConnectionMetrics,
    /// Owns the connections, and the cleanup tasks that outlive a connection.
    pub(crate) connections: Connections,
}

/// Serves one protocol. Cheap to clone.
#[derive(Clone)]
pub struct Service {
    shared: Arc<Shared>,
    descriptor: ProtocolDescriptor,
}

/// Drives a connection to completion, given its login deadline.
type DriveFn = dyn Fn(Connection, Instant) -> BoxFuture<'static, ()> + Send + Sync;

/// The type-erased description of a service's protocol.
#[derive(Clone)]
struct ProtocolDescriptor {
    /// Protocol label for metrics and logs.
    protocol: &'static str,
    /// The label for implicit TLS connections.
    protocol_in_tls: &'static str,
    /// Encodes the reply for a rejected connection.
    refusal: fn(Limit) -> Vec<u8>,
    drive: Arc<DriveFn>,
}

impl Service {
    /// Creates a service that starts a session for each connection. It serves nothing until it is given a listener or a
    /// connection.
    #[must_use]
    pub fn new<S: Session>(
        options: ServiceOptions,
        parts: ServiceParts,
        begin: impl Fn() -> S + Send + Sync + 'static,
    ) -> Self {
        let mut connections = Connections::new(options.connections.clone(), options.buffered_bytes_max);
        connections.load.storage = Some(parts.overload);
        let shared = Shared {
            logins: Logins {
                protocol: S::PROTOCOL,
                options: options.logins.clone(),
                authentication: parts.authentication,
                metrics: LoginMetrics::new(&parts.meter),
                repeats: Default::default(),
            },
            options,
            environment: parts.environment,
            metrics: ConnectionMetrics::new(&parts.meter),
            connections,
        };
        let drive = move |connection: Connection, deadline: Instant| {
            Driver::new(begin(), connection, deadline).run().boxed()
        };
        Self {
            shared: Arc::new(shared),
            descriptor: ProtocolDescriptor {
                protocol: S::PROTOCOL,
                protocol_in_tls: S::PROTOCOL_IN_TLS,
                refusal: refusal::<S::Reply>,
                drive: Arc::new(drive),
            },
        }
    }

    /// Returns the load of all connections.
    #[must_use]
    pub fn load(&self) -> &Load {
        &self.shared.connections.load
    }

    /// Serves a listener until [`shut_down`](Self::shut_down).
    pub fn serve_listener(&self, listener: Listener, security: Security) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let serve = |stream, peer| self.spawn(stream, peer, security.clone());
            self.shared
                .connections
                .accept(&listener, self.protocol(&security), &self.shared.metrics, serve)
                .await;
        })
    }

    fn protocol(&self, security: &Security) -> &'static str {
        match security {
            Security::Implicit(_) => self.descriptor.protocol_in_tls,
            Security::StartTls(_) | Security::Plain => self.descriptor.protocol,
        }
    }

    /// Serves one connection in its own task.
    pub fn spawn(&self, stream: impl ByteStream + 'static, peer: Peer, security: Security) {
        let service = self.clone();
        let served = async move { service.serve(Box::new(stream), peer, security).await };
        self.shared.connections.spawn(served);
    }

    /// Serves one connection until it closes.
    async fn serve(
        &self,
        stream: Box<dyn ByteStream>,
        peer: Peer,
        security: Security,
    ) -> Result<(), ServeError> {
        let shared = &self.shared;
        let descriptor = &self.descriptor;
        let timeouts = &shared.options.timeouts;
        let deadline = Instant::now() + timeouts.before_login_max;
        let protocol = self.protocol(&security);
        let reception = AcceptOptions {
            protocol,
            metrics: &shared.metrics,
            handshake_max: timeouts.handshake_max.min(timeouts.before_login_max),
            refusal: descriptor.refusal,
        };
        let received = shared.connections.receive(stream, peer, security, reception);
        if let Some(accepted) = Box::pin(received).await? {
            let connection = Connection::new(Arc::clone(shared), protocol, accepted);
            (descriptor.drive)(connection, deadline).await;
        }
        Ok(())
    }

    /// Stops accepting connections, closes the sessions gradually over the drain period, and waits for all of them.
    /// Commands in progress are completed.
    pub async fn shut_down(&self) {
        let time = self.shared.options.timeouts.drain_max;
        self.shared.connections.shut_down(time).await;
    }
}

/// Encodes the greeting that rejects a connection.
fn refusal<R: Reply>(limit: Limit) -> Vec<u8> {
    let mut line = Vec::new();
    R::goodbye(logins::explain_limit(limit), ErrorKind::Transient).encode(&mut line);
    line
}
