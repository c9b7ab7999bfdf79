//! A fake MTA over an in-memory pipe.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use listener::Peer;
use logins::LoginOptions;
use mailstore::account::QuotaLimits;
use mailstore::ports::Authentication;
use mta_services::{LoginParts, LookupParts, MtaService, RecipientRules, ServiceOptions};
use testkit::dialogue::Client;
use testkit::{FakeRecipients, MemoryStore};

/// The MTA's address.
const MTA_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// Returns a store with one account, `demo@example.org` with the password `secret`.
pub fn store() -> MemoryStore {
    let store = MemoryStore::new();
    let _account = store.add_account("demo@example.org", "secret", QuotaLimits::default());
    store
}

/// Returns an authentication service with no failure delay.
pub fn logins(authentication: Arc<dyn Authentication>) -> MtaService {
    let logins = LoginOptions { failure_delay: Duration::ZERO, ..LoginOptions::default() };
    let parts = LoginParts {
        authentication,
        overload: Arc::new(|| false),
        meter: opentelemetry::global::meter("mta"),
    };
    MtaService::logins(ServiceOptions::default(), logins, parts)
}

/// Returns a lookup service.
pub fn lookups() -> MtaService {
    let rules = RecipientRules { over_quota: "452 4.2.2 Mailbox is full".to_owned() };
    let parts = LookupParts {
        delivery: Arc::new(FakeRecipients),
        directory: Arc::new(FakeRecipients),
        meter: opentelemetry::global::meter("mta"),
    };
    MtaService::lookups(ServiceOptions::default(), rules, parts)
}

/// A fake MTA.
pub struct FakeMta(Client);

impl FakeMta {
    pub fn connect(service: &MtaService) -> Self {
        let (client, server) = Client::connect();
        service.spawn(server, Peer::Network(MTA_ADDRESS));
        Self(client)
    }

    pub async fn send(&mut self, text: &str) {
        self.0.send(text.as_bytes()).await;
    }

    /// Returns the server's output until it goes idle, and whether it closed the connection.
    pub async fn receive(&mut self) -> (String, bool) {
        self.0.receive().await
    }

    /// Sends `text` and returns the response, and whether the server closed the connection.
    pub async fn ask(&mut self, text: &str) -> (String, bool) {
        self.send(text).await;
        self.receive().await
    }
}
