//! The role's entry point: accepts connections from listeners and runs their sessions.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use imap_wire::frame::Framer;
use imap_wire::parse::ParseOptions;
use imap_wire::response::{Condition, ResponseCode, Status};
use listener::{
    AcceptOptions, ByteStream, Connections, Environment, Limit, Listener, Load, OverloadSignal, Peer,
    PreAuthConnection, Security, ServeError,
};
use logins::{LoginMetrics, Logins, Stage};
use mailstore::ports::{Authentication, Mail};
use opentelemetry::metrics::Meter;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::cache::account_hub::AccountHub;
use crate::cache::recent::RecentClaims;
use crate::cache::view_cache::ViewCache;
use crate::cache::watch_hub::WatchHub;
use crate::commands::Pipeline;
use crate::connection::client::Client;
use crate::connection::control::Control;
use crate::connection::driver::Driver;
use crate::connection::{self, Connection};
use crate::metrics::Metrics;
use crate::options::ProxyOptions;
use crate::services::Services;
use crate::session::Session;

/// Interval between sweeps for idle mailbox views.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The IMAP role. Cheap to clone.
#[derive(Clone)]
pub struct Proxy {
    services: Arc<Services>,
}

/// Returns the protocol's name in metrics.
fn protocol(security: &Security) -> &'static str {
    match security {
        Security::Implicit(_) => "imaps",
        Security::StartTls(_) | Security::Plain => "imap",
    }
}

impl Proxy {
    /// Creates the role. Nothing is served until it is given a listener or a connection.
    #[must_use]
    pub fn new(
        options: ProxyOptions,
        mail: Arc<dyn Mail>,
        authentication: Arc<dyn Authentication>,
        environment: Arc<dyn Environment>,
    ) -> Self {
        let meter = opentelemetry::global::meter("proxy");
        let services = Services {
            views: ViewCache::new(options.view_messages_max, options.times.view_idle),
            watches: WatchHub::default(),
            accounts: AccountHub::default(),
            recent_claims: RecentClaims::default(),
            last_listed: Default::default(),
            public_account: Mutex::default(),
            connections: Connections::new(options.connections.clone(), options.buffered_bytes_max),
            logins: Logins {
                protocol: "imap",
                options: options.logins.clone(),
                authentication,
                metrics: LoginMetrics::new(&meter),
                repeats: Default::default(),
            },
            options,
            mail,
            environment,
            metrics: Metrics::new(&meter),
        };
        Self { services: Arc::new(services) }
    }

    /// Rejects new connections while `sign` reports that the storage is overloaded. Call this before serving.
    #[must_use]
    pub fn with_overload_sign(mut self, sign: OverloadSignal) -> Self {
        if let Some(services) = Arc::get_mut(&mut self.services) {
            services.connections.load.storage = Some(sign);
        }
        self
    }

    /// Creates the role's instruments from this meter. Call this before serving.
    #[must_use]
    pub fn with_meter(mut self, meter: &Meter) -> Self {
        if let Some(services) = Arc::get_mut(&mut self.services) {
            services.metrics = Metrics::new(meter);
            services.logins.metrics = LoginMetrics::new(meter);
        }
        self
    }

    /// Returns the load of all connections.
    #[must_use]
    pub fn load(&self) -> &Load {
        &self.services.connections.load
    }

    /// Serves a listener until [`shut_down`](Self::shut_down).
    pub fn serve_listener(&self, listener: Listener, security: Security) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let serve = |stream, peer: listener::Peer| self.spawn(stream, peer.address(), security.clone());
            let metrics = &self.services.metrics.connections;
            tokio::select! {
                () = self.services.connections.accept(&listener, protocol(&security), metrics, serve) => {}
                () = self.sweep_views() => {}
            }
        })
    }

    /// Periodically evicts idle views. Never returns.
    async fn sweep_views(&self) {
        let mut sweep = tokio::time::interval(SWEEP_INTERVAL);
        loop {
            sweep.tick().await;
            self.services.views.sweep();
        }
    }

    /// Serves one connection in its own task.
    pub fn spawn(&self, stream: impl ByteStream + 'static, peer: IpAddr, security: Security) {
        let proxy = self.clone();
        self.services.connections.tasks.spawn(async move {
            if let Err(error) = proxy.serve(stream, peer, security).await {
                tracing::debug!(%error, "failed to serve connection");
            }
        });
    }

    /// Serves one connection until it closes.
    ///
    /// # Errors
    ///
    /// Fails if the handshake fails or there are too many connections. The session handles later errors itself.
    pub async fn serve(
        &self,
        stream: impl ByteStream + 'static,
        peer: IpAddr,
        security: Security,
    ) -> Result<(), ServeError> {
        let protocol = protocol(&security);
        // One deadline covers everything before login, including the handshake (docs/internals/reliability.md, "Hostile
        // clients").
        let deadline = Instant::now() + self.services.options.before_login.time_max;
        let options = &self.services.options;
        let accept_options = AcceptOptions {
            protocol,
            metrics: &self.services.metrics.connections,
            handshake_max: options.times.handshake_max.min(options.before_login.time_max),
            refusal: rejection_line,
        };
        let connections = &self.services.connections;
        let received = connections.receive(Box::new(stream), Peer::Network(peer), security, accept_options);
        let Some(pre_auth) = Box::pin(received).await? else {
            return Ok(());
        };
        let connection = self.connection(pre_auth, protocol);
        let stages = &self.services.logins.metrics;
        stages.stage(protocol, None, Some(Stage::NotAuthenticated));
        let mut driver = Box::new(Driver::new(connection, deadline));
        driver.run().await;
        Ok(())
    }

    /// Shuts down gracefully: stops accepting connections, closes sessions gradually over the drain period, and waits
    /// for all of them. Running commands complete.
    pub async fn shut_down(&self) {
        let time = self.services.options.times.drain_max;
        self.services.connections.shut_down(time).await;
    }

    fn connection(&self, pre_auth: PreAuthConnection, protocol: &'static str) -> Connection {
        let options = &self.services.options;
        let traffic = self.services.metrics.connections.traffic(protocol);
        Connection {
            client: Client::new(
                connection::new_transport(pre_auth.stream, options)
                    .counted(traffic, self.services.connections.load.track_usage()),
                Framer::new(connection::limits(options, false), ParseOptions::default()),
            ),
            services: Arc::clone(&self.services),
            session: Session::default(),
            pipeline: Pipeline::default(),
            security: pre_auth.protection,
            protocol,
            peer: pre_auth.client,
            webmail: None,
            control: Arc::new(Control::default()),
            upgrade: None,
            ended_session: None,
            passthrough: None,
            stage: Stage::NotAuthenticated,
            before_login: Some(pre_auth.before_login),
            _permit: pre_auth.permit,
        }
    }
}

/// Encodes the BYE for a rejected connection.
fn rejection_line(limit: Limit) -> Vec<u8> {
    let bye = Status {
        tag: None,
        condition: Condition::Bye,
        code: Some(ResponseCode::Unavailable),
        text: logins::explain_limit(limit),
    };
    let mut line = Vec::new();
    bye.encode(&mut line);
    line
}
