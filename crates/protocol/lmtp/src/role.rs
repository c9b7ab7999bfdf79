//! The LMTP service: accepts connections from listeners and runs a session on each.

use std::sync::Arc;

use futures::future::BoxFuture;
use listener::{
    ByteStream, ConnectionLimits, Connections, Environment, Limit, Listener, Peer, ServeError, Transport,
};
use lmtp_wire::{Enhanced, Reply, ReplyCode};
use mailstore::ports::Delivery;
use opentelemetry::metrics::Meter;
use tls::MailServer;

use crate::connection::{Channel, Driver, OUTPUT_BYTES_MAX};
use crate::instruments::Instruments;
use crate::options::LmtpOptions;
use crate::session::Rules;

/// The role's dependencies.
#[derive(Clone)]
pub struct LmtpParts {
    /// The port that accepts the mail.
    pub delivery: Arc<dyn Delivery>,
    /// Clock and randomness.
    pub environment: Arc<dyn Environment>,
    /// The TLS configuration for STARTTLS; `None` if it is not offered.
    pub starttls: Option<Arc<MailServer>>,
    /// Creates the metric instruments.
    pub meter: Meter,
}

/// State shared by all connections.
pub(crate) struct Shared {
    pub(crate) options: LmtpOptions,
    pub(crate) rules: Rules,
    pub(crate) delivery: Arc<dyn Delivery>,
    pub(crate) environment: Arc<dyn Environment>,
    pub(crate) starttls: Option<Arc<MailServer>>,
    pub(crate) instruments: Instruments,
    /// Owns the connections and the deliveries, which may outlive their connections.
    pub(crate) connections: Connections,
}

/// The LMTP role. Cheap to clone.
#[derive(Clone)]
pub struct Lmtp {
    shared: Arc<Shared>,
}

impl Lmtp {
    /// Creates the role. It serves nothing until it is given a listener or a connection.
    #[must_use]
    pub fn new(options: LmtpOptions, parts: LmtpParts) -> Self {
        let limits = ConnectionLimits {
            total_max: options.connections_max,
            networks: options.networks.clone(),
            ..ConnectionLimits::default()
        };
        let shared = Shared {
            rules: Rules::new(&options, parts.starttls.is_some()),
            options,
            delivery: parts.delivery,
            environment: parts.environment,
            starttls: parts.starttls,
            instruments: Instruments::new(&parts.meter),
            connections: Connections::new(limits, usize::MAX),
        };
        Self { shared: Arc::new(shared) }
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
        let role = self.clone();
        let served = async move { role.serve(stream, peer).await };
        self.shared.connections.spawn(served);
    }

    /// Serves one connection until it closes.
    ///
    /// # Errors
    ///
    /// Fails if there are too many connections. The session handles later errors itself.
    pub async fn serve(&self, stream: impl ByteStream + 'static, peer: Peer) -> Result<(), ServeError> {
        let shared = &self.shared;
        let arrival = Box::pin(shared.connections.arrival(Box::new(stream), peer));
        let Some(arrival) = arrival.await else {
            return Ok(());
        };
        let timeouts = shared.options.timeouts.clone();
        let transport = Transport::new(arrival.stream, OUTPUT_BYTES_MAX, timeouts.write_max);
        let traffic = shared.instruments.connections.traffic("lmtp");
        let channel =
            Channel::new(transport.counted(traffic, shared.connections.load.track_usage()), timeouts);
        let _permit = match arrival.permit {
            Ok(permit) => permit,
            Err(limit) => {
                let limit = match limit {
                    Limit::ProxyHeader => Limit::ProxyHeaderOfLmtp,
                    limit => limit,
                };
                let metrics = &shared.instruments.connections;
                let client = &arrival.client;
                shared.connections.record_rejection(metrics, limit, "lmtp", client);
                if let Some(_permit) = shared.connections.begin_refusal() {
                    reject(channel, limit).await;
                }
                return Err(ServeError::TooMany);
            }
        };
        let peer = match peer {
            Peer::Network(_) => Peer::Network(arrival.client.address),
            Peer::Local => Peer::Local,
        };
        Box::pin(Driver::new(Arc::clone(&self.shared), channel, peer).run()).await;
        Ok(())
    }

    /// Stops accepting connections and closes all sessions, with a grace period for open transactions. Waits for the
    /// sessions and for every delivery in progress.
    pub async fn shut_down(&self) {
        let shared = &self.shared;
        shared.connections.shut_down(shared.options.timeouts.drain_max).await;
    }
}

/// RFC 5321 §3.1: the greeting may reject the connection.
async fn reject(mut channel: Channel, limit: Limit) {
    let text = if limit == Limit::ProxyHeaderOfLmtp {
        "No valid PROXY header from the load balancer"
    } else {
        "Too many connections, try again later"
    };
    let reply = Reply::new(ReplyCode::SERVICE_UNAVAILABLE, Enhanced::SYSTEM_NOT_ACCEPTING, text);
    channel.reply(&reply);
    channel.close().await;
}
