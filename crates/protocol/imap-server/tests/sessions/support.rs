//! A proxy with in-memory storage nodes, reached over in-memory streams.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use async_trait::async_trait;
use imap_server::{Proxy, ProxyOptions};
use listener::{OverloadSignal, Security};
use logins::LoginOptions;
use mailstore::account::QuotaLimits;
use router::{Router, SpoolOptions};
use testkit::transcript::{Connect, Credentials, Peer, ServerEvent, Stream};
use testkit::{FixedEnvironment, MemoryStore, RecordedMetrics};

use crate::replicas::Replicas;

/// The one user of these tests.
pub const USER: &str = "demo@example.org";
/// The password of [`USER`].
pub const PASSWORD: &str = "secret";
/// Buffer size of an in-memory stream, in bytes.
const WIRE_BYTES: usize = 64 * 1024;

/// An in-memory server.
pub struct Server {
    pub proxy: Proxy,
    pub store: MemoryStore,
    /// The storage nodes, which all share the store.
    pub replicas: Replicas,
}

impl Server {
    pub fn new(options: ProxyOptions, limits: QuotaLimits) -> Self {
        let store = MemoryStore::new();
        let _ = store.add_account(USER, PASSWORD, limits);
        let replicas = Replicas::new(&store);
        let router = replicas.router();
        Self::before(options, (store, replicas), router)
    }

    /// Creates a server with these spool limits.
    pub fn with_spool(spool: SpoolOptions) -> Self {
        let Self { store, replicas, .. } = Self::local();
        let router = replicas.router_with(spool);
        Self::before(local_options(), (store, replicas), router)
    }

    /// Returns another proxy for the same storage nodes.
    pub fn another(&self) -> Self {
        let behind = (self.store.clone(), self.replicas.clone());
        Self::before(local_options(), behind, self.replicas.router())
    }

    /// Returns another proxy, for which the upgrade from the previous release is not finalized.
    pub fn at_floor(&self) -> Self {
        let behind = (self.store.clone(), self.replicas.clone());
        Self::before(local_options(), behind, self.replicas.router_at_floor())
    }

    fn before(options: ProxyOptions, behind: (MemoryStore, Replicas), router: Router) -> Self {
        let ((store, replicas), ports) = (behind, Arc::new(router));
        let environment = Arc::new(FixedEnvironment::default());
        let proxy = Proxy::new(options, ports.clone(), ports, environment);
        Self { proxy, store, replicas }
    }

    /// Creates a server that accepts plaintext passwords on loopback.
    pub fn local() -> Self {
        Self::new(local_options(), QuotaLimits::default())
    }

    pub fn with_overload_sign(self, sign: OverloadSignal) -> Self {
        let proxy = self.proxy.with_overload_sign(sign);
        Self { proxy, ..self }
    }

    pub fn with_meter(self, recorded: &RecordedMetrics) -> Self {
        let proxy = self.proxy.with_meter(&recorded.meter());
        Self { proxy, ..self }
    }

    pub fn open(&self) -> tokio::io::DuplexStream {
        let (client, server) = tokio::io::duplex(WIRE_BYTES);
        let peer = IpAddr::V4(Ipv4Addr::LOCALHOST);
        self.proxy.spawn(server, peer, Security::Plain);
        client
    }
}

pub fn local_options() -> ProxyOptions {
    ProxyOptions {
        logins: LoginOptions { plaintext_on_loopback: true, ..LoginOptions::default() },
        ..ProxyOptions::default()
    }
}

pub fn credentials() -> Credentials {
    Credentials { user: USER.to_owned(), password: PASSWORD.to_owned() }
}

#[async_trait]
impl Connect for Server {
    async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        Ok(Box::new(self.open()))
    }
}

impl Server {
    /// Opens a connection and reads the greeting.
    pub async fn greeted(&self) -> Peer {
        let mut peer = Peer::new(Box::new(self.open()));
        let greeting = peer.receive().await;
        assert!(
            matches!(&greeting, ServerEvent::Response(line) if line.starts_with("* OK [CAPABILITY IMAP4rev1 "))
        );
        peer
    }

    /// Opens a connection and logs in.
    pub async fn logged_in(&self) -> Peer {
        let mut peer = self.greeted().await;
        let login = peer.command("in", &format!("LOGIN {USER} {PASSWORD}")).await;
        assert!(is_ok(&login), "{login:?}");
        peer
    }

    /// Opens a connection, logs in and selects INBOX.
    pub async fn selected(&self) -> Peer {
        let mut peer = self.logged_in().await;
        let select = peer.command("in", "SELECT INBOX").await;
        assert!(is_ok(&select), "{select:?}");
        peer
    }
}

/// Returns whether the last response is a tagged OK.
pub fn is_ok(responses: &[String]) -> bool {
    responses.last().and_then(|last| last.split(' ').nth(1)) == Some("OK")
}

/// Returns the tagged response, the last one.
pub fn tagged(responses: &[String]) -> &str {
    responses.last().map_or("", String::as_str)
}

/// Appends a message with that text.
pub async fn append(peer: &mut Peer, text: &str) -> Vec<String> {
    peer.command("ap", &format!("APPEND INBOX {{{}+}}\r\n{text}", text.len())).await
}
