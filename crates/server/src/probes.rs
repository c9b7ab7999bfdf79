//! Tests the external services of a process. `facteur config check --connect` runs these probes itself, and
//! `facteur doctor` has every process run them.

mod offload;
pub mod user_sources;

use std::time::Duration;

use backup::Destination;
use diagnosis::Check;
use futures::future::{BoxFuture, FutureExt, OptionFuture};
use host::exit::{Exit, Failure};
use log_lines::with_causes;
use oauth::Issuers;
use observability::OtlpOptions;
use packs::Location;
use passthrough::{BackendMailRelay, TcpBackendConnector};
use router::TopologyCache;
use settings::{Role, Settings};
use smarthost::Smarthost;

use crate::compose::clients::Clients;
use crate::options;
use crate::options::otlp::Otlp;

/// Timeout for the smarthost, whose client waits for minutes, as SMTP requires.
const SMARTHOST_TIMEOUT: Duration = Duration::from_secs(10);

/// What works, one line each, or else what does not. No line means that the service is not configured.
pub type Probed = Result<Vec<String>, Failure>;

/// The external services of a process, with the credentials that it read when it started.
pub struct Probes {
    settings: Settings,
    clients: Clients,
    backups: Option<Destination>,
    offload: Option<Location>,
    /// Empty before the first start.
    known: TopologyCache,
    otlp: OtlpOptions,
}

impl Probes {
    /// Prepares the probes of these clients, and of the other services that the process's roles use.
    ///
    /// # Errors
    ///
    /// Fails if their settings, or a file that they name, are invalid.
    pub fn new(settings: &Settings, clients: Clients, known: TopologyCache) -> Result<Self, Failure> {
        let stores = settings.server.roles.contains(&Role::Storage).then_some(settings);
        Ok(Self {
            settings: settings.clone(),
            clients,
            backups: stores
                .map(options::backup::backups)
                .transpose()?
                .flatten()
                .map(|options| options.destination),
            offload: stores.map(options::offload::location).transpose()?.flatten(),
            known,
            otlp: Otlp::of(settings).options,
        })
    }

    /// Returns the probe of each service. They are cancel-safe, and may run concurrently.
    pub fn all(&self) -> [(Check, BoxFuture<'_, Probed>); 8] {
        [
            (
                Check::UserSources,
                user_sources::probe(&self.settings, self.clients.sources.as_deref()).boxed(),
            ),
            (Check::Backups, self.backups().boxed()),
            (Check::Offload, self.offload().boxed()),
            (Check::Smarthost, self.smarthost().boxed()),
            (Check::TokenIssuer, self.issuers().boxed()),
            (Check::Rspamd, self.rspamd().boxed()),
            (Check::Backends, self.backends().boxed()),
            (Check::Collector, self.collectors().boxed()),
        ]
    }

    async fn backups(&self) -> Probed {
        let Some(destination) = &self.backups else {
            return Ok(Vec::new());
        };
        let line = |text| format!("backup destination {}: {text}", destination.location);
        let probed = destination.probe().await;
        let findings = probed.map_err(|cause| Failure::new(Exit::Unavailable, line(cause)))?;
        Ok(findings.into_iter().map(line).collect())
    }

    /// Opens a session, with TLS and login if configured, and sends nothing.
    async fn smarthost(&self) -> Probed {
        let Some(client) = &self.clients.smarthost else {
            return Ok(Vec::new());
        };
        let line = |text: &str| format!("smarthost {}:{}: {text}", client.host, client.port);
        let session = async {
            client.connect().await.map_err(|error| with_causes(&error))?.quit().await;
            Ok(())
        };
        let opened = tokio::time::timeout(SMARTHOST_TIMEOUT, session).await;
        match opened.unwrap_or_else(|_| Err(format!("no response within {SMARTHOST_TIMEOUT:?}"))) {
            Ok(()) => Ok(vec![line("reachable")]),
            Err(cause) => Err(Failure::new(Exit::Unavailable, line(&cause))),
        }
    }

    async fn issuers(&self) -> Probed {
        probed(OptionFuture::from(self.clients.issuers.as_deref().map(Issuers::probe)).await)
    }

    async fn rspamd(&self) -> Probed {
        let outcome = OptionFuture::from(self.clients.rspamd.as_ref().map(|filter| filter.0.probe())).await;
        let line = |text: &str| format!("rspamd: {text}");
        probed(outcome.map(|outcome| outcome.map(|()| vec![line("reachable")]).map_err(|cause| line(&cause))))
    }

    async fn backends(&self) -> Probed {
        let logins =
            OptionFuture::from(self.clients.backend_logins.as_deref().map(TcpBackendConnector::probe));
        let mail = OptionFuture::from(self.clients.backend_mail.as_deref().map(BackendMailRelay::probe));
        let (logins, mail) = tokio::join!(logins, mail);
        Ok([probed(logins)?, probed(mail)?].concat())
    }

    async fn collectors(&self) -> Probed {
        probed(Some(self.otlp.probe().await.into_iter().collect()))
    }
}

/// `None` is a service that is not configured.
fn probed(outcome: Option<Result<Vec<String>, String>>) -> Probed {
    outcome.unwrap_or(Ok(Vec::new())).map_err(|line| Failure::new(Exit::Unavailable, line))
}
