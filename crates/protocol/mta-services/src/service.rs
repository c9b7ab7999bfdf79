//! The MTA service role: accepts connections and dispatches them.

use std::sync::Arc;

use futures::future::BoxFuture;
use listener::{
    ByteStream, ConnectionMetrics, Connections, Listener, OverloadSignal, Peer, ServeError, Transport,
};
use logins::{LoginMetrics, LoginOptions, Logins};
use mailstore::ports::{Authentication, Delivery, MtaDirectory};
use opentelemetry::metrics::Meter;

use crate::channel::Channel;
use crate::lookups::{self, Lookups};
use crate::options::{RecipientRules, ServiceOptions};
use crate::sasl::{self, Sasl};

/// Maximum size of pending responses on one connection.
const OUTPUT_BYTES_MAX: usize = 16 * 1024;

/// Dependencies of the authentication service.
#[derive(Clone)]
pub struct LoginParts {
    /// The port for accounts and sessions.
    pub authentication: Arc<dyn Authentication>,
    /// Reports whether storage is too overloaded to admit new logins.
    pub overload: OverloadSignal,
    /// The meter for metrics.
    pub meter: Meter,
}

/// Dependencies of the lookup service.
#[derive(Clone)]
pub struct LookupParts {
    /// Resolves recipients.
    pub delivery: Arc<dyn Delivery>,
    /// Knows the domains and senders.
    pub directory: Arc<dyn MtaDirectory>,
    /// The meter for metrics.
    pub meter: Meter,
}

/// A service for MTAs: either SMTP authentication or recipient lookups. Cheap to clone.
#[derive(Clone)]
pub struct MtaService {
    shared: Arc<Shared>,
}

/// State shared by all connections.
struct Shared {
    options: ServiceOptions,
    connections: Connections,
    metrics: ConnectionMetrics,
    handler: Handler,
}

/// The kind of service.
enum Handler {
    Logins(Box<Sasl>),
    Recipients(Lookups),
}

impl MtaService {
    /// Creates an authentication service. It serves nothing until it is given a listener or a connection.
    #[must_use]
    pub fn logins(options: ServiceOptions, logins: LoginOptions, parts: LoginParts) -> Self {
        let sasl = Sasl {
            logins: Logins {
                protocol: sasl::PROTOCOL,
                options: logins,
                authentication: parts.authentication,
                metrics: LoginMetrics::new(&parts.meter),
                repeats: Default::default(),
            },
        };
        let mut service = Shared::new(options, Handler::Logins(Box::new(sasl)), &parts.meter);
        service.connections.load.storage = Some(parts.overload);
        Self { shared: Arc::new(service) }
    }

    /// Creates a lookup service. It serves nothing until it is given a listener or a connection.
    #[must_use]
    pub fn lookups(options: ServiceOptions, rules: RecipientRules, parts: LookupParts) -> Self {
        let lookups = Lookups::new(rules, &parts);
        let service = Shared::new(options, Handler::Recipients(lookups), &parts.meter);
        Self { shared: Arc::new(service) }
    }

    /// Serves a listener until [`shut_down`](Self::shut_down).
    pub fn serve_listener(&self, listener: Listener) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let serve = |stream, peer| self.spawn(stream, peer);
            self.shared.connections.accept_all(&listener, serve).await;
        })
    }

    /// Serves one connection in its own task.
    pub fn spawn(&self, stream: impl ByteStream + 'static, peer: Peer) {
        let service = self.clone();
        let served = async move { service.serve(stream, peer).await };
        self.shared.connections.spawn(served);
    }

    /// Serves one connection until it closes.
    ///
    /// # Errors
    /// Fails if there are too many connections.
    pub async fn serve(&self, stream: impl ByteStream + 'static, peer: Peer) -> Result<(), ServeError> {
        let Shared { options, connections, metrics, handler } = &*self.shared;
        let protocol = handler.protocol();
        let arrival = Box::pin(connections.arrival(Box::new(stream), peer));
        let Some(arrival) = arrival.await else {
            return Ok(());
        };
        let _permit = match arrival.permit {
            Ok(permit) => permit,
            Err(limit) => {
                connections.record_rejection(metrics, limit, protocol, &arrival.client);
                return Err(ServeError::TooMany);
            }
        };
        let transport = Transport::new(arrival.stream, OUTPUT_BYTES_MAX, options.write_max);
        let channel = Channel {
            transport: transport.counted(metrics.traffic(protocol), connections.load.track_usage()),
            connections,
            options,
        };
        let close_reason = match handler {
            Handler::Logins(sasl) => Box::pin(sasl.serve(channel, peer.address())).await,
            Handler::Recipients(lookups) => Box::pin(lookups.serve(channel)).await,
        };
        close_reason.log(protocol);
        Ok(())
    }

    /// Stops accepting connections, closes idle ones, and waits for pending requests.
    pub async fn shut_down(&self) {
        let Shared { options, connections, .. } = &*self.shared;
        connections.shut_down(options.drain_max).await;
    }
}

impl Shared {
    fn new(options: ServiceOptions, handler: Handler, meter: &Meter) -> Self {
        Self {
            connections: Connections::new(options.connections.clone(), usize::MAX),
            options,
            metrics: ConnectionMetrics::new(meter),
            handler,
        }
    }
}

impl Handler {
    /// Returns the protocol name for metrics and logs.
    fn protocol(&self) -> &'static str {
        match self {
            Self::Logins(_) => sasl::PROTOCOL,
            Self::Recipients(_) => lookups::PROTOCOL,
        }
    }
}
