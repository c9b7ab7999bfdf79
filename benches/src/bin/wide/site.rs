//! A running server, with a listener for each interface.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, ensure};
use benchmarks::comparison::variant::{Contender, account, dovecot_options};
use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::dovecot::Dovecot;
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::server::{ACCOUNTS, lift_limits};
use cluster_tests::{Access, Program, Scratch, Server, ServerOptions, binary};

use crate::jobs::Setting;

/// The number of further accounts that Dovecot has, and to which one message may be addressed.
pub const RECIPIENTS_MAX: usize = 100;
/// It is meant to catch hangs.
pub const STEP_TIMEOUT: Duration = Duration::from_mins(30);

const DOVECOT_SETTINGS: &str = "
mail_fsync = always
protocols = imap lmtp pop3 sieve
protocol lmtp {
  mail_plugins = sieve
}
service managesieve-login {
  chroot =
  inet_listener sieve {
    port = SIEVE_PORT
  }
}
";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Kind {
    /// Dovecot with sdbox, which fsyncs every write and has no text index.
    Dovecot,
    /// One process.
    Facteur,
    /// Three storage nodes and a proxy.
    Cluster,
}

/// The listeners that [`Access`] lacks.
#[derive(Clone, Copy)]
pub struct Listeners {
    pub pop3: SocketAddr,
    pub sieve: SocketAddr,
    pub jmap: SocketAddr,
    pub api: SocketAddr,
}

impl Listeners {
    fn for_proxy(self, options: ServerOptions) -> ServerOptions {
        options
            .set("listen", "pop3", &format!("[\"{}\"]", self.pop3))
            .set("listen", "managesieve", &format!("[\"{}\"]", self.sieve))
            .set("jmap", "http", &format!("[\"{}\"]", self.jmap))
    }

    fn for_node(self, options: ServerOptions) -> ServerOptions {
        options.set("listen", "api", &format!("[\"{}\"]", self.api))
    }
}

enum Running {
    Dovecot(Box<Dovecot>),
    Facteur(Box<Server>),
    Cluster(Box<Cluster>),
}

pub struct Site {
    running: Running,
    pub listeners: Listeners,
    /// The directory of the files that jobs read and write; dropped after the server.
    pub scratch: Scratch,
}

impl Site {
    /// Starts a server with two accounts. The settings are Facteur's.
    pub fn start(kind: Kind, settings: &[Setting]) -> Self {
        let scratch = Scratch::new();
        let directory = scratch.path().display().to_string();
        // A server may read it as it starts.
        let _key = scratch.file("key", "0123456789abcdef".repeat(2));
        let listeners = Listeners {
            pop3: free_address(),
            sieve: free_address(),
            jmap: free_address(),
            api: free_address(),
        };
        let running = match kind {
            Kind::Dovecot => {
                let own = DOVECOT_SETTINGS.replace("SIEVE_PORT", &listeners.sieve.port().to_string());
                let mut options = dovecot_options(listeners.pop3, &own);
                options.accounts =
                    (0..RECIPIENTS_MAX).map(account).chain(ACCOUNTS.map(str::to_owned)).collect();
                Running::Dovecot(Box::new(Dovecot::start(&options)))
            }
            Kind::Facteur => {
                let options = configure(ServerOptions::default(), settings, &directory);
                Running::Facteur(Box::new(Server::start_with(
                    listeners.for_node(listeners.for_proxy(options)),
                )))
            }
            Kind::Cluster => Running::Cluster(Box::new(Cluster::build(Plan::default(), |party, options| {
                let options = configure(options, settings, &directory);
                match party {
                    Party::Proxy(_) => listeners.for_proxy(options),
                    Party::Node(0) => listeners.for_node(options),
                    Party::Node(_) | Party::Clients => options,
                }
            }))),
        };
        Self { running, listeners, scratch }
    }

    pub fn access(&self) -> &Access {
        match &self.running {
            Running::Dovecot(dovecot) => dovecot.access(),
            Running::Facteur(server) => server.access(),
            Running::Cluster(cluster) => cluster.access(),
        }
    }

    pub fn contender(&mut self) -> &mut dyn Contender {
        match &mut self.running {
            Running::Dovecot(dovecot) => &mut **dovecot,
            Running::Facteur(server) => &mut **server,
            Running::Cluster(cluster) => &mut **cluster,
        }
    }

    /// Returns the process that serves the commands and the REST API.
    pub fn node(&self) -> anyhow::Result<&Server> {
        let node: Option<&Server> = match &self.running {
            Running::Dovecot(_) => None,
            Running::Facteur(server) => Some(&**server),
            Running::Cluster(cluster) => cluster.nodes.first(),
        };
        node.context("only Facteur has this interface")
    }

    /// Runs `facteur` or `doveadm`, whichever belongs to the server, and returns its output.
    pub fn administer(&self, arguments: &[String]) -> anyhow::Result<String> {
        let program = match &self.running {
            Running::Dovecot(dovecot) => {
                Program::new("doveadm").arguments(["-c"]).arguments([dovecot.config_path()])
            }
            Running::Facteur(_) | Running::Cluster(_) => {
                Program::new(binary::path()).arguments(["--config"]).arguments([self.node()?.config_path()])
            }
        };
        let ended = program.arguments(arguments).home(self.scratch.path()).within(STEP_TIMEOUT).run();
        ensure!(ended.status.success(), "{ended}");
        Ok(ended.text())
    }
}

fn configure(options: ServerOptions, settings: &[Setting], directory: &str) -> ServerOptions {
    settings.iter().fold(lift_limits(options), |options, &(section, key, value)| {
        options.set(section, key, &value.replace("{dir}", directory))
    })
}
