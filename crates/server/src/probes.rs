//! Tests the external services of a process. `facteur config check --connect` runs these probes itself, and
//! `facteur doctor` has every process run them.

mod offload;
pub mod user_sources;

use std::sync::Arc;
use std::time::Duration;

use backup::Destination;
use diagnosis::Check;
use futures::future::{BoxFuture, FutureExt, OptionFuture};
use host::exit::{Exit, Failure, chain};
use oauth::Issuers;
use observability::OtlpOptions;
use packs::Location;
use passthrough::{BackendMailRelay, TcpBackendConnector};
use router::TopologyCache;
use settings::{Role, Settings};
use smarthost::{Smarthost, SmtpClient};
use userdb::IdentitySources;

use crate::compose::rspamd::RspamdFilter;
use crate::options::otlp::Otlp;
use crate::{compose, options};

/// Timeout for the smarthost, whose client waits for minutes, as SMTP requires.
const SMARTHOST_TIMEOUT: Duration = Duration::from_secs(10);

/// What works, one line each, or else what does not. No line means that the service is not configured.
pub type Probed = Result<Vec<String>, Failure>;

/// The external services of a process, with the credentials that it read when it started.
pub struct Probes {
    settings: Settings,
    sources: Option<Arc<IdentitySources>>,
    backups: Option<Destination>,
    offload: Option<Location>,
    /// Empty before the first start.
    known: TopologyCache,
    smarthost: Option<SmtpClient>,
    issuers: Option<Arc<Issuers>>,
    rspamd: Option<RspamdFilter>,
    backend_logins: Option<TcpBackendConnector>,
    backend_mail: Option<BackendMailRelay>,
    otlp: OtlpOptions,
}

impl Probes {
    /// Prepares the probes of the services that the process's roles use, and of these user sources.
    ///
    /// # Errors
    ///
    /// Fails if their settings, or a file that they name, are invalid.
    pub fn new(
        settings: &Settings,
        sources: Option<Arc<IdentitySources>>,
        known: TopologyCache,
    ) -> Result<Self, Failure> {
        let has = |role| settings.server.roles.contains(&role).then_some(settings);
        let (stores, host) = (has(Role::Storage), compose::host_name(settings));
        // The clients of the probes count nothing.
        let meter = opentelemetry::global::meter("probes");
        let logins = has(Role::Proxy)
            .map(options::passthrough::backends)
            .transpose()?
            .flatten();
        let mail = has(Role::Lmtp)
            .map(|settings| options::passthrough::mail(settings, &host))
            .transpose()?
            .flatten();
        Ok(Self {
            settings: settings.clone(),
            sources,
            backups: stores
                .map(options::backup::backups)
                .transpose()?
                .flatten()
                .map(|options| options.destination),
            offload: stores.map(options::offload::location).transpose()?.flatten(),
            known,
            smarthost: stores
                .map(|settings| options::outgoing::smarthost(settings, &host))
                .transpose()?
                .flatten(),
            issuers: stores.map(compose::external_auth::issuer).transpose()?.flatten(),
            rspamd: stores.map(compose::rspamd::rspamd).transpose()?.flatten(),
            backend_logins: logins.map(|options| TcpBackendConnector::new(options, &meter)),
            backend_mail: mail.map(|options| BackendMailRelay::new(options, &meter)),
            otlp: Otlp::of(settings).options,
        })
    }

    /// Returns the probe of each service. They are cancel-safe, and may run concurrently.
    pub fn all(&self) -> [(Check, BoxFuture<'_, Probed>); 8] {
        [
            (
                Check::UserSources,
                user_sources::probe(&self.settings, self.sources.as_deref()).boxed(),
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
        let Some(client) = &self.smarthost else {
            return Ok(Vec::new());
        };
        let line = |text: &str| format!("smarthost {}:{}: {text}", client.host, client.port);
        let session = async {
            client
                .connect()
                .await
                .map_err(|error| chain(&error))?
                .quit()
                .await;
            Ok(())
        };
        let opened = tokio::time::timeout(SMARTHOST_TIMEOUT, session).await;
        match opened.unwrap_or_else(|_| Err(format!("no response within {SMARTHOST_TIMEOUT:?}"))) {
            Ok(()) => Ok(vec![line("reachable")]),
            Err(cause) => Err(Failure::new(Exit::Unavailable, line(&cause))),
        }
    }

    async fn issuers(&self) -> Probed {
        probed(OptionFuture::from(self.issuers.as_deref().map(Issuers::probe)).await)
    }

    async fn rspamd(&self) -> Probed {
        let outcome = OptionFuture::from(self.rspamd.as_ref().map(|filter| filter.0.probe())).await;
        let line = |text: &str| format!("rspamd: {text}");
        probed(outcome.map(|outcome| {
            outcome
                .map(|()| vec![line("reachable")])
                .map_err(|cause| line(&cause))
        }))
    }

    async fn backends(&self) -> Probed {
        let logins = OptionFuture::from(self.backend_logins.as_ref().map(TcpBackendConnector::probe));
        let mail = OptionFuture::from(self.backend_mail.as_ref().map(BackendMailRelay::probe));
        let (logins, mail) = tokio::join!(logins, mail);
        Ok([probed(logins)?, probed(mail)?].concat())
    }

    async fn collectors(&self) -> Probed {
        probed(Some(self.otlp.probe().await.into_iter().collect()))
    }
}

/// `None` is a service that is not configured.
fn probed(outcome: Option<Result<Vec<String>, String>>) -> Probed {
    outcome
        .unwrap_or(Ok(Vec::new()))
        .map_err(|line| Failure::new(Exit::Unavailable, line))
}
