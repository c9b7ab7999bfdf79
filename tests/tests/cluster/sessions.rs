//! Session failover: when its storage node stops, a session sees only a slower command (docs/internals/invariants.md,
//! "Sessions"). Each test puts a client into one state, stops its group's leader first abruptly and then gracefully,
//! and verifies the result through another proxy.

mod append;
mod fetch;
mod idle;
mod mbsync;
mod pipeline;
mod pop3;
mod quorum_loss;
mod resync;

use std::time::Duration;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::{Imap, ServerOptions, log};
use rustix::process::Signal;

/// How the leader is stopped.
#[derive(Clone, Copy, Debug)]
enum Shutdown {
    /// With `kill -9`.
    Kill,
    /// With SIGTERM: it transfers leadership before it exits.
    Graceful,
}

const SHUTDOWNS: [Shutdown; 2] = [Shutdown::Kill, Shutdown::Graceful];

/// Three storage nodes and two proxies with one group, so that one node leads everything.
fn cluster(adjust: impl Fn(ServerOptions) -> ServerOptions) -> Cluster {
    cluster_with_default_timers(|options| adjust(options.slow_elections()))
}

fn cluster_with_default_timers(adjust: impl Fn(ServerOptions) -> ServerOptions) -> Cluster {
    let plan = Plan { proxies: 2, ..Plan::default() };
    Cluster::build(plan, |_, options| adjust(options.set("storage", "groups", "1")))
}

/// Logs in through the proxy that [`Cluster::access`] does not use.
fn login_via_other_proxy(cluster: &Cluster) -> Imap {
    let other = cluster.proxies.last().expect("invariant: two proxies");
    Imap::login(other.access())
}

/// A leader failover that is prepared or in progress.
struct Failover {
    leader: usize,
    shutdown: Shutdown,
}

impl Failover {
    /// Finds the leader in advance, because that takes long enough for the client's state to change.
    fn prepare(cluster: &mut Cluster, shutdown: Shutdown) -> Self {
        let leader = cluster.leader();
        Self { leader, shutdown }
    }

    /// Signals the leader without waiting for it to exit.
    fn begin(&self, cluster: &mut Cluster) {
        let node = cluster.nodes.get_mut(self.leader);
        let node = node.expect("invariant: one of the nodes");
        match self.shutdown {
            Shutdown::Kill => node.kill(),
            Shutdown::Graceful => node.signal(Signal::TERM),
        }
    }

    /// Logs how long an operation took during the failover.
    fn log_duration(&self, what: &str, took: Duration) {
        log::info(&format!("{what}, leader stopped ({:?}): {took:.2?}", self.shutdown));
    }

    /// Restarts the node, and waits until the cluster can lose another.
    fn recover(self, cluster: &mut Cluster) {
        let node = cluster.nodes.get_mut(self.leader);
        let ended = node.expect("invariant: one of the nodes").ended();
        if let Shutdown::Graceful = self.shutdown {
            assert!(ended.is_some_and(|status| status.success()), "{ended:?}");
        }
        cluster.revive_nodes();
        cluster.settle();
    }
}

/// Returns the bodies of all messages in INBOX, in UID order.
fn bodies(client: &mut Imap) -> Vec<Vec<u8>> {
    let dump = client.dump("INBOX").into_iter();
    dump.map(|stored| stored.body).collect()
}
