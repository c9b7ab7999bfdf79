//! The peer of Facteur's cluster: Dovecot's proxy before two backends that replicate by dsync.

use std::net::SocketAddr;

use cluster_tests::Scratch;
use cluster_tests::dovecot::{Dovecot, DovecotOptions};
use cluster_tests::ports::free_address;
use cluster_tests::server::Access;

use super::variant::{ACCOUNTS, Contender, account, dovecot_options};

/// A backend acknowledges a write before it is copied. `replication_sync_timeout` would wait, but makes the replicator of 2.3.19 panic.
const BACKEND: &str = "
mail_fsync = always
mail_plugins = notify replication
doveadm_password = comparison
service replicator {
  process_min_avail = 1
}
service aggregator {
  fifo_listener replication-notify-fifo {
    mode = 0666
  }
  unix_listener replication-notify {
    mode = 0666
  }
}
service doveadm {
  service_count = 1000
  inet_listener {
    port = OWN_PORT
  }
}
plugin {
  mail_replica = tcp:127.0.0.1:PEER_PORT
}
";

/// The proxy has no accounts. Each protocol has a file that names their backends, which check the password.
const PROXY: &str = "
lmtp_proxy = yes
passdb {
  driver = passwd-file
  args = ROUTES/%Ls
}
";

/// Each backend serves half of the accounts, and has a copy of the others.
#[derive(Debug)]
pub struct ReplicatedDovecot {
    proxy: Dovecot,
    backends: [Dovecot; 2],
    _routes: Scratch,
}

impl ReplicatedDovecot {
    /// Starts all three.
    ///
    /// # Panics
    /// If one does not come up.
    #[must_use]
    pub fn start() -> Self {
        let (one, other) = (free_address(), free_address());
        let backends = [backend("one", one, other), backend("other", other, one)];
        let routes = Scratch::new();
        let _imap = routes.file("imap", routes_to(&backends, |access| access.imap));
        let _lmtp = routes.file("lmtp", routes_to(&backends, |access| access.lmtp));
        let settings = PROXY.replace("ROUTES", &routes.path().to_string_lossy());
        let proxy = Dovecot::start(&DovecotOptions {
            accounts: Vec::new(),
            ..dovecot_options(free_address(), &settings)
        });
        Self { proxy, backends, _routes: routes }
    }
}

impl Contender for ReplicatedDovecot {
    fn accesses(&self) -> Vec<Access> {
        vec![self.proxy.access().clone()]
    }

    fn pids(&self) -> Vec<u32> {
        self.backends.iter().chain([&self.proxy]).map(Dovecot::pid).collect()
    }

    fn restart(&mut self) {
        self.backends.iter_mut().for_each(Dovecot::restart);
        self.proxy.restart();
    }

    /// It has no index.
    fn wait_for_text_index(&self, _: usize) {}

    fn replicates(&self) -> bool {
        true
    }

    fn check_copies(&self) -> Result<(), String> {
        match self.backends.each_ref().map(Dovecot::count_messages) {
            [one, other] if one == other => Ok(()),
            [one, other] => Err(format!("the idle backends have {one} and {other} messages")),
        }
    }
}

/// The names decide which backend locks an account. With equal names, two syncs in opposite directions deadlock.
fn backend(name: &'static str, own: SocketAddr, peer: SocketAddr) -> Dovecot {
    let settings = BACKEND.replace("OWN_PORT", &own.port().to_string());
    let settings = settings.replace("PEER_PORT", &peer.port().to_string());
    Dovecot::start(&DovecotOptions { host_name: Some(name), ..dovecot_options(free_address(), &settings) })
}

/// Returns a password file that sends the accounts to the backends in turn.
fn routes_to(backends: &[Dovecot], listener: impl Fn(&Access) -> SocketAddr) -> String {
    let route = |(number, backend): (usize, &Dovecot)| {
        let (account, port) = (account(number), listener(backend.access()).port());
        format!("{account}:::::::proxy=y nopassword=y host=127.0.0.1 port={port}\n")
    };
    (0..ACCOUNTS).zip(backends.iter().cycle()).map(route).collect()
}
