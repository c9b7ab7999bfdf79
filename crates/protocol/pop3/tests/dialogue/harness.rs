//! An in-memory POP3 server.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use line_protocol::{Service, ServiceParts};
use listener::{Peer, Security};
use mailstore::account::QuotaLimits;
use mailstore::command::Command;
use mailstore::flags::NamedFlags;
use mailstore::import::{ImportCommand, ImportedMessage, Uidl};
use mailstore::message::{EmailId, NewMessage};
use mailstore::time::InternalDate;
use mailstore::{AccountId, BlobId, MailboxId, Uid};
use pop3::Pop3Options;
use testkit::dialogue::Client;
use testkit::{FixedEnvironment, MemoryStore};

const USER: &str = "demo@example.org";
const PASSWORD: &str = "secret";

/// Options that allow plaintext passwords on loopback and have no failure delay.
pub fn options() -> Pop3Options {
    let mut options = Pop3Options::default();
    options.service.logins.plaintext_on_loopback = true;
    options.service.logins.failure_delay = Duration::ZERO;
    options
}

/// A server with one account.
pub struct Server {
    pub store: MemoryStore,
    role: Service,
    account: AccountId,
}

impl Server {
    pub fn new(options: Pop3Options) -> Self {
        let store = MemoryStore::new();
        let account = store.add_account(USER, PASSWORD, QuotaLimits::default());
        let ports = Arc::new(store.clone());
        let parts = ServiceParts {
            authentication: ports.clone(),
            environment: Arc::new(FixedEnvironment::default()),
            overload: Arc::new(|| false),
            meter: opentelemetry::global::meter("pop3"),
        };
        Self { store, role: pop3::service(options, ports, parts), account }
    }

    /// Adds a message whose id repeats this byte.
    pub fn deliver(&self, id: u8, content: &str) {
        self.store.deliver(self.account, EmailId([id; 12]), content);
    }

    /// Imports a message with its UID, UIDL and POP3 position from another server.
    pub fn import(&self, uid: u32, name: &str, position: u32) {
        let message = NewMessage {
            blob: BlobId::of(name.as_bytes()),
            size: 1,
            flags: NamedFlags::default(),
            internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
            email_id: EmailId([99; 12]),
        };
        let command = ImportCommand::Messages {
            mailbox: MailboxId(1),
            messages: vec![ImportedMessage {
                message,
                uid: Uid::new(uid),
                saved: None,
                uidl: Uidl::parse(name).map(|uidl| uidl.at(position)),
                joined_thread: None,
            }],
        };
        let imported = self.store.apply(self.account, None, Command::Import(command));
        imported.expect("the import succeeds");
    }

    pub fn connect(&self) -> Client {
        let (client, stream) = Client::connect();
        let peer = Peer::Network(IpAddr::from([127, 0, 0, 1]));
        self.role.spawn(stream, peer, Security::Plain);
        client
    }

    pub async fn shut_down(&self) {
        self.role.shut_down().await;
    }

    /// Connects and logs in.
    pub async fn logged_in(&self) -> Client {
        let mut client = self.connect();
        let login = format!("USER {USER}\r\nPASS {PASSWORD}");
        let received = client.ask(&login).await;
        assert!(received.contains("+OK Logged in"), "{received}");
        client
    }
}
