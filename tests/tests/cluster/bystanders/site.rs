//! The cluster of a row, and what keeps its party stalled.

use std::any::Any;
use std::process::Command;
use std::time::Duration;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::process::Process;
use cluster_tests::server::PASSWORD;
use cluster_tests::{Access, Scratch, Server, ServerOptions, binary, usage, wait};

/// More than the blocking threads of a process in these tests.
pub const CROWD: usize = 64;

/// One storage node and one proxy, with gRPC between them. The fields are dropped in this order.
pub struct Site {
    pub cluster: Cluster,
    held: Vec<Box<dyn Any>>,
    pub scratch: Scratch,
}

impl Site {
    /// Starts both processes with the same further settings.
    pub fn start(adjust: impl Fn(ServerOptions, &Scratch) -> ServerOptions) -> Self {
        Self::start_each(&adjust, &adjust)
    }

    /// Starts them with further settings for the node.
    pub fn with_node(adjust: impl Fn(ServerOptions, &Scratch) -> ServerOptions) -> Self {
        Self::start_each(adjust, |options, _| options)
    }

    pub fn start_each(
        node: impl Fn(ServerOptions, &Scratch) -> ServerOptions,
        proxy: impl Fn(ServerOptions, &Scratch) -> ServerOptions,
    ) -> Self {
        let scratch = Scratch::new();
        let plan = Plan { nodes: 1, ..Plan::default() };
        let cluster = Cluster::build(plan, |party, options| {
            let options = options
                .set("server", "blocking_threads", "4")
                .set("imap", "plaintext_on_loopback", "true")
                .set("limits", "connections_per_user_and_ip_max", "500");
            match party {
                Party::Node(_) => node(options, &scratch),
                Party::Proxy(_) | Party::Clients => proxy(options, &scratch),
            }
        });
        Self { cluster, held: Vec::new(), scratch }
    }

    /// Starts three nodes with one mail group, and a proxy, each on a host of its own.
    pub fn on_network() -> Self {
        let plan = Plan { nodes: 3, proxies: 1, namespaced: true, ..Plan::default() };
        let cluster = Cluster::build(plan, |_, options| {
            options.slow_elections().set("storage", "groups", "1").set(
                "limits",
                "connections_per_user_and_ip_max",
                "500",
            )
        });
        Self { cluster, held: Vec::new(), scratch: Scratch::new() }
    }

    /// Keeps a party that never rests until the test ends.
    pub fn beside(mut self, party: impl Any) -> Self {
        self.held.push(Box::new(party));
        self
    }

    pub fn node(&self) -> &Server {
        &self.cluster.nodes[0]
    }

    pub fn access(&self) -> &Access {
        self.cluster.access()
    }

    /// Adds accounts, and returns their addresses.
    pub fn add_accounts(&self, count: usize) -> Vec<String> {
        let users = Vec::from_iter((0..count).map(|number| format!("user{number}@example.org")));
        let rows = String::from_iter(users.iter().map(|user| format!("{user},{PASSWORD}\n")));
        let file = self.scratch.file("accounts.csv", format!("address,password\n{rows}"));
        self.node().admin_ok(&["account", "add", "--file", &file.to_string_lossy()]);
        users
    }

    /// Starts an admin command, and does not wait for it.
    pub fn begin_command(&self, arguments: &[&str]) -> Process {
        let mut command = Command::new(binary::path());
        command
            .arg("--config")
            .arg(self.node().config_path())
            .args(arguments)
            .current_dir(self.scratch.path());
        Process::start(&mut command, &self.scratch.join("commands.log"))
    }

    /// Keeps the stalled party until the test ends, and waits until the servers have done for it what they can.
    pub fn holding(mut self, party: impl Any) -> Self {
        self.held.push(Box::new(party));
        await_rest(&[self.node().pid(), self.cluster.front().pid()]);
        self
    }
}

/// Waits until these processes use next to no CPU time. On a busy machine it may end early, which only makes a row easier.
pub fn await_rest(processes: &[u32]) {
    const WINDOW: Duration = Duration::from_millis(250);
    let used = || processes.iter().copied().map(usage::cpu_time).sum::<Duration>();
    wait::within(wait::LIMIT / 4, || {
        let before = used();
        wait::pass(WINDOW);
        (used() - before <= WINDOW / 8).then_some(())
    });
}
