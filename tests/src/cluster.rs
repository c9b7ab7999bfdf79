//! A multi-process test cluster.

mod balanced;
pub mod plan;
mod status;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

pub use balanced::BalancedCluster;
pub use plan::Plan;

use crate::network::{Network, Party};
use crate::ports::free_address;
use crate::server::Access;
use crate::{Scratch, Server, ServerOptions, wait};

/// The name of the site that [`Cluster::start_second_site`] starts.
pub const SECOND_SITE: &str = "second";

/// Proxies and storage nodes, with mutual TLS between them.
#[derive(Debug)]
pub struct Cluster {
    /// The proxies, which clients connect to.
    pub proxies: Vec<Server>,
    /// The storage nodes.
    pub nodes: Vec<Server>,
    /// The RPC addresses of the storage nodes.
    pub addresses: Vec<SocketAddr>,
    network: Option<Network>,
    // Holds the shared CA; dropped after the processes.
    scratch: Scratch,
}

impl Cluster {
    /// Starts one proxy and `count` storage nodes, and creates the two accounts.
    ///
    /// # Panics
    /// If the cluster does not come up.
    #[must_use]
    pub fn start(count: usize) -> Self {
        Self::start_with(count, |options| options)
    }

    /// Starts a cluster with adjusted server options.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start_with(count: usize, adjust: impl Fn(ServerOptions) -> ServerOptions) -> Self {
        let plan = Plan { nodes: count, ..Plan::default() };
        Self::build(plan, |_, options| adjust(options))
    }

    /// Starts the planned cluster, with two accounts. If processes have their own network namespaces, the calling
    /// thread enters that of the clients.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn build(plan: Plan, adjust: impl Fn(Party, ServerOptions) -> ServerOptions) -> Self {
        let scratch = Scratch::new();
        let ca = scratch.join("authority");
        plan.make_ca(&ca);
        let network = plan.namespaced.then(|| Network::create(plan.nodes + plan.spare_hosts, plan.proxies));
        let address = |index: usize| match &network {
            Some(_) => SocketAddr::new(Party::Node(index).address(), plan::RPC_PORT),
            None => free_address(),
        };
        let addresses: Vec<SocketAddr> = (0..plan.nodes).map(address).collect();
        let options = |party: Party| {
            let options = plan::options(party, &ca, &addresses);
            let placed = match &network {
                Some(network) => options.host(network.host(party)),
                None => options,
            };
            adjust(party, placed)
        };
        let nodes = (0..plan.nodes).map(|index| options(Party::Node(index)));
        let nodes = concurrently(nodes, Server::start_process);
        let proxies = (0..plan.proxies).map(|index| options(Party::Proxy(index)));
        let proxies = concurrently(proxies, Server::start_process);
        if let Some(network) = &network {
            network.enter();
        }
        let mut cluster = Self { proxies, nodes, addresses, network, scratch };
        cluster.settle();
        if let Some(node) = cluster.nodes.first() {
            // Until every node has announced itself, unknown domains are refused only temporarily.
            wait::until("the version of every node", || {
                let members = node.administer(&["cluster", "members", "--output", "json"], "");
                let members: Vec<serde_json::Value> = serde_json::from_str(&members.text()).ok()?;
                members.iter().all(|member| member["version"] != "").then_some(())
            });
            node.add_accounts();
        }
        cluster
    }

    /// Kills all storage nodes, then restarts them.
    ///
    /// # Panics
    /// If they do not come up.
    pub fn restart_nodes(&mut self) {
        for node in &mut self.nodes {
            node.kill();
        }
        concurrently(self.nodes.iter_mut(), Server::restart);
    }

    /// Restarts all storage nodes that are not running.
    ///
    /// # Panics
    /// If they do not come up.
    pub fn revive_nodes(&mut self) {
        let ended = self.nodes.iter_mut().filter_map(|node| (!node.runs()).then_some(node));
        concurrently(ended.collect::<Vec<_>>().into_iter(), Server::restart);
    }

    /// Returns the first proxy.
    ///
    /// # Panics
    /// If the cluster has none.
    #[must_use]
    pub fn front(&self) -> &Server {
        self.proxies.first().expect("a cluster with a proxy")
    }

    /// Returns how clients reach the cluster.
    ///
    /// # Panics
    /// If it has no proxy.
    #[must_use]
    pub fn access(&self) -> &Access {
        self.front().access()
    }

    /// Returns the network between its processes.
    ///
    /// # Panics
    /// If it has no network namespaces.
    #[must_use]
    pub fn network(&self) -> &Network {
        self.network.as_ref().expect("a cluster with network namespaces")
    }

    /// Returns the directory of the CA that its processes trust.
    #[must_use]
    pub fn ca(&self) -> std::path::PathBuf {
        self.scratch.join("authority")
    }

    /// Returns the options of an additional storage node, whose only seed is the first node.
    ///
    /// # Panics
    /// If the cluster has no storage nodes.
    #[must_use]
    pub fn joining_node_options(&self) -> ServerOptions {
        let (ca, number) = (self.ca(), self.nodes.len() + 1);
        let name = format!("node-{number}");
        plan::pki(&["issue", "storage", &name], &ca);
        let seed = self.addresses.first().expect("a storage node");
        ServerOptions::default()
            .set("server", "roles", "[\"storage\"]")
            .set("server", "host_name", &format!("{name:?}"))
            .set("cluster", "node_id", &number.to_string())
            .set("cluster", "seeds", &format!("[\"{seed}\"]"))
            .set("listen", "rpc", &format!("[\"{}\"]", free_address()))
            .set("tls", "ca_dir", &format!("{:?}", ca.to_string_lossy()))
    }

    /// Starts as many storage nodes again in the site [`SECOND_SITE`], and waits until they have joined. With network namespaces, they
    /// take the spare hosts.
    ///
    /// # Panics
    /// If they do not come up.
    pub fn start_second_site(&mut self, adjust: impl Fn(ServerOptions) -> ServerOptions) {
        let count = self.nodes.len();
        for index in count..2 * count {
            let mut options = self.joining_node_options().set("cluster", "site", &format!("{SECOND_SITE:?}"));
            let mut address = free_address();
            if let Some(host) = self.network.as_ref().map(|network| network.host(Party::Node(index))) {
                (address, options) = (SocketAddr::new(host.address(), plan::RPC_PORT), options.host(host));
            }
            self.addresses.push(address);
            let options = options.set("listen", "rpc", &format!("[\"{address}\"]"));
            self.nodes.push(Server::start_process(adjust(options)));
            self.nodes[0].admin_ok(&["node", "add", "--wait", &format!("node-{}", index + 1)]);
        }
    }

    /// Applies `act` to the leader of the only group and returns that node's index.
    ///
    /// # Panics
    /// If no leader is found; see [`Cluster::leader`].
    pub fn with_leader(&mut self, act: impl FnOnce(&mut Server)) -> usize {
        let leader = self.leader();
        act(self.nodes.get_mut(leader).expect("invariant: one of the nodes"));
        leader
    }

    /// Waits until every running storage node knows the leader of each group and has caught up with it, so that any of
    /// them can fail safely.
    ///
    /// # Panics
    /// On timeout.
    pub fn settle(&mut self) {
        let running = self.nodes.iter_mut().filter_map(|node| node.runs().then_some(()));
        let running = running.count();
        wait::until("a settled cluster", || {
            let seen = self.status()?;
            seen.is_converged(running).then_some(())
        });
    }

    /// Waits until the first node reports no problem, and no replica is being moved.
    ///
    /// # Panics
    /// On timeout.
    pub fn await_health(&self) {
        wait::until("a healthy cluster at rest", || {
            let shown = self.nodes.first()?.administer(&["cluster", "status", "--output", "json"], "");
            let status: serde_json::Value = serde_json::from_str(&shown.text()).ok()?;
            let is_at_rest = status["balancing"] == false && status["changes"] == 0;
            (is_at_rest && status["problems"].as_array()?.is_empty()).then_some(())
        });
    }

    /// Returns the zero-based index of the storage node that leads the only group.
    ///
    /// # Panics
    /// If there are several groups, or no leader is found.
    pub fn leader(&mut self) -> usize {
        wait::until("a leader", || self.status()?.only_leader())
    }

    /// Queries the status of all nodes through a running one.
    fn status(&mut self) -> Option<status::ClusterStatus> {
        let node = self.nodes.iter_mut().find_map(|node| node.runs().then_some(node))?;
        status::ClusterStatus::read(&node.administer(&["status", "--output", "json"], "").text())
    }
}

/// Runs `act` and returns its result and duration.
pub fn timed<R>(act: impl FnOnce() -> R) -> (R, Duration) {
    let started = Instant::now();
    let result = act();
    (result, started.elapsed())
}

/// Applies `act` to all items concurrently, since nodes wait for each other before they serve.
fn concurrently<T: Send, R: Send>(each: impl Iterator<Item = T>, act: fn(T) -> R) -> Vec<R> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = each.map(|one| scope.spawn(move || act(one))).collect();
        let ended = threads.into_iter().map(|thread| thread.join());
        ended.map(|result| result.expect("a process")).collect()
    })
}
