//! The proxies of a world. Each is a separate simulated process with its own router, to which IMAP clients connect.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use http_server::HttpServer;
use imap_server::{Proxy, ProxyOptions};
use listener::Security;
use logins::LoginOptions;
use mailstore::address::Address;
use parking_lot::Mutex;
use router::Router;
use tokio::io::DuplexStream;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::environment::SimEnvironment;

/// Buffer size of a connection between a client and a proxy, in bytes.
const WIRE_BYTES: usize = 64 * 1024;

/// The proxies that run. Cheap to clone.
#[derive(Clone, Default)]
pub struct Proxies {
    running: Arc<Mutex<BTreeMap<String, RunningProxy>>>,
    jmap_memory_bytes: Arc<OnceLock<usize>>,
}

struct RunningProxy {
    proxy: Proxy,
    /// Started by its first client, so that runs without one draw the same random numbers.
    jmap: LazyLock<HttpServer, Box<dyn FnOnce() -> HttpServer + Send>>,
    connections: JoinSet<()>,
    process: CancellationToken,
}

/// Returns the options of a proxy. The mailboxes of the `public` account are visible to all users.
pub(crate) fn options(name: &str, public: Option<&str>) -> ProxyOptions {
    ProxyOptions {
        logins: LoginOptions {
            name: Arc::from(name),
            plaintext_on_loopback: true,
            ..LoginOptions::default()
        },
        public_account: public.and_then(Address::parse),
        ..ProxyOptions::default()
    }
}

fn jmap_server(
    (logins, router, environment): (LoginOptions, Router, Arc<SimEnvironment>),
    public_account: Option<mailstore::address::Address>,
    memory_bytes_max: usize,
) -> HttpServer {
    let options = jmap::JmapOptions {
        url: None,
        scripts: Default::default(),
        redirects_max: 4,
        host_name: logins.name.to_string(),
        message_bytes_max: 1 << 20,
        memory_bytes_max,
        upload_age_max: Duration::from_hours(24),
        reserved_names: vec![mailstore::namespace::OTHER_USERS.to_owned()],
        public_account,
        connections: listener::ConnectionLimits::default(),
        handshake_max: Duration::from_secs(10),
        logins,
    };
    let router = Arc::new(router);
    let parts = jmap::JmapParts {
        authentication: router.clone(),
        mail: router.clone(),
        scripts: router.clone(),
        emails: router,
        environment,
        has_reached_storage: Box::new(|| true),
    };
    jmap::server(options, parts, &opentelemetry::global::meter("simulation"))
}

impl Proxies {
    /// Starts a proxy. Killing it cancels `process`, and with it the router's in-flight calls.
    pub(crate) fn start(
        &self,
        options: ProxyOptions,
        router: Router,
        environment: Arc<SimEnvironment>,
        process: CancellationToken,
    ) {
        let name = options.logins.name.to_string();
        let parts = (options.logins.clone(), router.clone(), Arc::clone(&environment));
        let public_account = options.public_account.clone();
        let proxy = Proxy::new(options, Arc::new(router.clone()), Arc::new(router), environment);
        let memory_bytes = self.jmap_memory_bytes.get().copied().unwrap_or(256 << 20);
        let running = RunningProxy {
            proxy,
            jmap: LazyLock::new(Box::new(move || jmap_server(parts, public_account, memory_bytes))),
            connections: JoinSet::new(),
            process,
        };
        self.running.lock().insert(name, running);
    }

    /// Sets the memory for JMAP of the proxies that are started later. Only the first call counts.
    pub fn limit_jmap_memory(&self, bytes: usize) {
        self.jmap_memory_bytes.get_or_init(|| bytes);
    }

    /// Kills a proxy, dropping its connections and its in-flight requests to storage nodes.
    pub fn kill(&self, name: &str) {
        let running = self.running.lock().remove(name);
        if let Some(mut running) = running {
            running.process.cancel();
            running.connections.abort_all();
        }
    }

    /// Connects a client to a proxy, or returns `None` if the proxy is not running. The token is cancelled when the
    /// proxy is gone.
    #[must_use]
    pub fn connect(&self, name: &str) -> Option<(DuplexStream, CancellationToken)> {
        let mut all = self.running.lock();
        let running = all.get_mut(name)?;
        let (client, server) = tokio::io::duplex(WIRE_BYTES);
        let peer = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let proxy = running.proxy.clone();
        running.connections.spawn(async move {
            // Only what the client observes matters.
            drop(proxy.serve(server, peer, Security::Plain).await);
        });
        // Reap finished connections.
        while running.connections.try_join_next().is_some() {}
        Some((client, running.process.clone()))
    }

    /// Connects a JMAP client to a proxy, if that is running.
    #[must_use]
    pub fn connect_jmap(&self, name: &str) -> Option<DuplexStream> {
        let mut all = self.running.lock();
        let running = all.get_mut(name)?;
        let ((client, server), jmap) = (tokio::io::duplex(WIRE_BYTES), running.jmap.clone());
        let peer = listener::Peer::Network(Ipv4Addr::LOCALHOST.into());
        running.connections.spawn(async move {
            drop(jmap.serve(Box::new(server), peer, Security::Plain).await);
        });
        while running.connections.try_join_next().is_some() {}
        Some(client)
    }

    /// Returns whether a proxy is running.
    #[must_use]
    pub fn is_running(&self, name: &str) -> bool {
        self.running.lock().contains_key(name)
    }
}
