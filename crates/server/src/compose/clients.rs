//! The clients of external services. A process builds each once, and its roles share it with the probes.

use std::sync::Arc;

use host::exit::Failure;
use oauth::Issuers;
use observability::Metrics;
use passthrough::{BackendMailRelay, TcpBackendConnector};
use settings::{Role, Settings};
use smarthost::SmtpClient;
use userdb::IdentitySources;

use super::rspamd::{self, RspamdFilter};
use super::webhook::{self, ConfiguredReceiver};
use super::{external_auth, frontends, host_name, user_sources};
use crate::options;

/// The clients of the services that the process's roles use, with the credentials that it read when it started.
#[derive(Clone, Default)]
pub struct Clients {
    /// The external user sources.
    pub sources: Option<Arc<IdentitySources>>,
    pub(crate) issuers: Option<Arc<Issuers>>,
    pub(crate) smarthost: Option<Arc<SmtpClient>>,
    pub(crate) rspamd: Option<Arc<RspamdFilter>>,
    pub(crate) webhook: Option<Arc<ConfiguredReceiver>>,
    pub(crate) backend_logins: Option<Arc<TcpBackendConnector>>,
    pub(crate) backend_mail: Option<Arc<BackendMailRelay>>,
}

impl Clients {
    /// Builds the clients without connecting them.
    ///
    /// # Errors
    ///
    /// Fails if their settings, or a file that they name, are invalid.
    pub fn new(settings: &Settings, metrics: Option<&Metrics>) -> Result<Self, Failure> {
        let mut clients = Self::default();
        let host = host_name(settings);
        let roles = &settings.server.roles;
        let meter = frontends::meter(metrics, "forwarding");
        if roles.contains(&Role::Storage) {
            clients.issuers = external_auth::issuer(settings)?;
            clients.sources = user_sources::sources(settings)?;
            clients.smarthost = options::outgoing::smarthost(settings, &host)?.map(Arc::new);
            clients.rspamd = rspamd::rspamd(settings)?.map(Arc::new);
            clients.webhook = webhook::receiver(settings)?.map(Arc::new);
        }
        if roles.contains(&Role::Proxy) {
            let options = options::passthrough::backends(settings)?;
            clients.backend_logins =
                options.map(|options| Arc::new(TcpBackendConnector::new(options, &meter)));
        }
        if roles.contains(&Role::Lmtp) {
            let options = options::passthrough::mail(settings, &host)?;
            clients.backend_mail = options.map(|options| Arc::new(BackendMailRelay::new(options, &meter)));
        }
        Ok(clients)
    }
}
