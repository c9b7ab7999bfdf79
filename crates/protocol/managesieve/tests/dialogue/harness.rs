//! An in-memory ManageSieve server.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use line_protocol::{Service, ServiceParts};
use listener::{Peer, Security};
use mailstore::account::QuotaLimits;
use managesieve::ManageSieveOptions;
use sieve::Extension;
use testkit::dialogue::Client;
use testkit::{FixedEnvironment, MemoryStore};

/// `demo@example.org` and `secret`.
pub const LOGIN: &str = "AUTHENTICATE \"PLAIN\" \"AGRlbW9AZXhhbXBsZS5vcmcAc2VjcmV0\"";

/// A fixed set of extensions, so that the transcripts do not change when Sieve support does.
const EXTENSIONS: [Extension; 5] =
    [Extension::Enotify, Extension::Extlists, Extension::Fileinto, Extension::Include, Extension::Vacation];

/// Options that allow plaintext passwords on loopback and have no failure delay.
pub fn options() -> ManageSieveOptions {
    let mut options = ManageSieveOptions::default();
    options.scripts.extensions = EXTENSIONS.into_iter().collect();
    options.service.logins.plaintext_on_loopback = true;
    options.service.logins.failure_delay = Duration::ZERO;
    options
}

/// A server with one account.
pub struct Server {
    pub store: MemoryStore,
    role: Service,
}

impl Server {
    pub fn new(options: ManageSieveOptions) -> Self {
        let store = MemoryStore::new();
        let _ = store.add_account("demo@example.org", "secret", QuotaLimits::default());
        let ports = Arc::new(store.clone());
        let parts = ServiceParts {
            authentication: ports.clone(),
            environment: Arc::new(FixedEnvironment::default()),
            overload: Arc::new(|| false),
            meter: opentelemetry::global::meter("managesieve"),
        };
        Self { store, role: managesieve::service(options, ports, parts) }
    }

    pub fn connect(&self) -> Client {
        self.connect_with(Security::Plain)
    }

    pub fn connect_with(&self, security: Security) -> Client {
        let (client, stream) = Client::connect();
        let peer = Peer::Network(IpAddr::from([127, 0, 0, 1]));
        self.role.spawn(stream, peer, security);
        client
    }

    pub async fn shut_down(&self) {
        self.role.shut_down().await;
    }

    /// Connects and logs in.
    pub async fn logged_in(&self) -> Client {
        let mut client = self.connect();
        client.receive().await;
        client.expect(&[(LOGIN, "OK \"Logged in\"")]).await;
        client
    }
}
