//! Tests the external services of a process. `facteur config check --connect` runs these probes itself, and
//! `facteur doctor` has every process run them.

mod offload;
pub mod user_sources;

use std::sync::Arc;
use std::time::Duration;

use backup::Destination;
use diagnosis::Check;
use futures::future::{BoxFuture, FutureExt};
use host::exit::{Exit, Failure, chain};
use observability::OtlpOptions;
use packs::Location;
use router::TopologyCache;
use settings::{Role, Settings};
use smarthost::{Smarthost, SmtpClient};
use userdb::IdentitySources;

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
        let (backups, offload, smarthost) = match settings.server.roles.contains(&Role::Storage) {
            true => (
                options::backup::backups(settings)?,
                options::offload::location(settings)?,
                options::outgoing::smarthost(settings, &compose::host_name(settings))?,
            ),
            false => (None, None, None),
        };
        Ok(Self {
            settings: settings.clone(),
            sources,
            backups: backups.map(|options| options.destination),
            smarthost,
            offload,
            known,
            otlp: Otlp::of(settings).options,
        })
    }

    /// Returns the probe of each service. They are cancel-safe, and may run concurrently.
    pub fn all(&self) -> [(Check, BoxFuture<'_, Probed>); 5] {
        [
            (
                Check::UserSources,
                user_sources::probe(&self.settings, self.sources.as_deref()).boxed(),
            ),
            (Check::Backups, self.backups().boxed()),
            (Check::Offload, self.offload().boxed()),
            (Check::Smarthost, self.smarthost().boxed()),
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

    async fn collectors(&self) -> Probed {
        let probed: Result<_, String> = self.otlp.probe().await.into_iter().collect();
        probed.map_err(|line| Failure::new(Exit::Unavailable, line))
    }
}
