//! Connects to backends and logs users in.

use std::time::Duration;

use async_trait::async_trait;
use listener::ByteStream;
use logins::{BackendConnection, BackendConnector, BackendCredentials, BackendLoginError};
use mailstore::backend::BackendServer;
use opentelemetry::metrics::Meter;
use tokio::time::timeout;

use crate::breaker::{Breaker, SILENCE_MAX};
use crate::connection::TlsParameters;
use crate::credentials::BackendLogin;
use crate::error::BackendError;
use crate::metrics::{BackendMetrics, Outcome};
use crate::options::BackendOptions;
use crate::{imap, managesieve, pop3};

/// TCP connect timeout.
const CONNECT_MAX: Duration = Duration::from_secs(10);
/// Overall login timeout. Some servers delay for seconds before refusing a password.
const LOGIN_MAX: Duration = Duration::from_secs(60);

/// Logs users in at their backends.
pub struct TcpBackendConnector {
    options: BackendOptions,
    metrics: BackendMetrics,
    breaker: Breaker,
}

#[async_trait]
impl BackendConnector for TcpBackendConnector {
    async fn connect(
        &self,
        backend: &BackendServer,
        visitor: BackendCredentials<'_>,
    ) -> Result<BackendConnection, BackendLoginError> {
        let Some(admitted) = self.breaker.admit(backend, visitor.protocol) else {
            return Err(self.record_failure(backend, visitor.protocol, &BackendError::Timeout(SILENCE_MAX)));
        };
        let visited = timeout(LOGIN_MAX, async {
            let stream = self.dial(backend, visitor.protocol).await?;
            self.enter(stream, backend, &visitor).await
        });
        let visited = match admitted.unless_excess(visited).await {
            Some(visited) => visited.unwrap_or(Err(BackendError::Timeout(LOGIN_MAX))),
            None => Err(BackendError::Timeout(SILENCE_MAX)),
        };
        if !matches!(visited, Err(BackendError::Timeout(_))) {
            admitted.responded();
        }
        visited.map_err(|error| self.record_failure(backend, visitor.protocol, &error))
    }
}

impl TcpBackendConnector {
    /// Creates a connector for the configured backends.
    #[must_use]
    pub fn new(options: BackendOptions, meter: &Meter) -> Self {
        Self {
            options,
            breaker: Breaker::default(),
            metrics: BackendMetrics::new(meter, &["imap", "managesieve", "pop3", "submission"]),
        }
    }

    /// Connects to the IMAP port of each backend, and returns one line for each.
    ///
    /// # Errors
    ///
    /// The line of the first backend that does not work.
    pub async fn probe(&self) -> Result<Vec<String>, String> {
        let BackendOptions { servers, tls, tls_mode, ports, .. } = &self.options;
        let probes = servers.iter().map(|backend| async move {
            let parameters = TlsParameters { host: backend.as_str(), tls, tls_mode: *tls_mode };
            let probed = timeout(CONNECT_MAX, async {
                imap::probe(self.dial(backend, "imap").await?, &parameters).await
            })
            .await;
            let line = |text: &str| format!("backend {}:{}: {text}", backend.as_str(), ports.imap);
            let probed = probed.unwrap_or(Err(BackendError::Timeout(CONNECT_MAX)));
            probed.map(|()| line("reachable")).map_err(|error| line(&error.detail()))
        });
        futures::future::join_all(probes).await.into_iter().collect()
    }

    async fn dial(
        &self,
        backend: &BackendServer,
        protocol: &str,
    ) -> Result<Box<dyn ByteStream>, BackendError> {
        if !self.options.servers.contains(backend) {
            return Err(BackendError::NotConfigured);
        }
        let ports = self.options.ports;
        let port = match protocol {
            "pop3" => ports.pop3,
            "managesieve" => ports.managesieve,
            // Submission logins are verified against IMAP.
            _ => ports.imap,
        };
        let connected = timeout(CONNECT_MAX, bulkhead::connect(backend.as_str(), port)).await;
        let connected = connected.map_err(|_| BackendError::Timeout(CONNECT_MAX))?;
        let stream = connected.map_err(BackendError::Connect)?;
        // Interactive traffic must not wait for Nagle's algorithm.
        let _ = stream.set_nodelay(true);
        Ok(Box::new(stream))
    }

    /// Logs a user in on an open connection.
    pub(crate) async fn enter(
        &self,
        stream: Box<dyn ByteStream>,
        backend: &BackendServer,
        visitor: &BackendCredentials<'_>,
    ) -> Result<BackendConnection, BackendError> {
        let BackendOptions { tls_mode, tls, master, .. } = &self.options;
        let credentials = BackendLogin::of(visitor, master.as_ref())?;
        let tls_parameters = TlsParameters { host: backend.as_str(), tls, tls_mode: *tls_mode };
        let session = match visitor.protocol {
            "pop3" => pop3::log_in(stream, &tls_parameters, &credentials, visitor.address).await?,
            "managesieve" => managesieve::log_in(stream, tls_parameters.host, tls, &credentials).await?,
            _ => imap::log_in(stream, &tls_parameters, &credentials, visitor.address).await?,
        };
        self.metrics.count(visitor.protocol, Outcome::Taken);
        Ok(session)
    }

    /// Counts and logs a failed login, and returns the failure to report to the user.
    fn record_failure(
        &self,
        backend: &BackendServer,
        protocol: &'static str,
        error: &BackendError,
    ) -> BackendLoginError {
        let failure = error.login_failure();
        match failure {
            BackendLoginError::Refused => self.metrics.count(protocol, Outcome::Refused),
            BackendLoginError::Unanswered => {
                self.metrics.count(protocol, Outcome::Unanswered);
                self.metrics.log_failure(backend, protocol, &error.detail());
            }
        }
        failure
    }
}
