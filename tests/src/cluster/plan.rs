//! The shape of a cluster and the settings of each of its processes.

use std::net::SocketAddr;
use std::path::Path;

use crate::network::Party;
use crate::server::test_engine;
use crate::{Program, ServerOptions, binary};

/// The RPC port of storage nodes when each has its own address.
pub(crate) const RPC_PORT: u16 = 7700;

/// The shape of a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Number of storage nodes.
    pub nodes: usize,
    /// Number of proxies.
    pub proxies: usize,
    /// Whether each process runs in its own network namespace, which requires root.
    pub namespaced: bool,
    /// Number of namespaces for storage nodes that are started later.
    pub spare_hosts: usize,
}

impl Default for Plan {
    fn default() -> Self {
        Self { nodes: 3, proxies: 1, namespaced: false, spare_hosts: 0 }
    }
}

impl Plan {
    /// Creates the cluster's CA and a certificate for each of its processes.
    pub(super) fn make_ca(self, directory: &Path) {
        pki(&["init"], directory);
        for index in 0..self.nodes {
            pki(&["issue", "storage", &name(Party::Node(index))], directory);
        }
        for index in 0..self.proxies {
            pki(&["issue", "proxy", &name(Party::Proxy(index))], directory);
            pki(&["issue", "lmtp", &name(Party::Proxy(index))], directory);
        }
    }
}

/// Runs `facteur pki` on a CA directory.
///
/// # Panics
/// If the command fails.
pub fn pki(arguments: &[&str], directory: &Path) {
    Program::new(binary::path())
        .arguments(["pki"])
        .arguments(arguments)
        .arguments(["--directory".as_ref(), directory.as_os_str()])
        .succeed();
}

fn name(party: Party) -> String {
    match party {
        Party::Node(index) => format!("node-{}", index + 1),
        Party::Proxy(index) => format!("proxy-{}", index + 1),
        Party::Clients => "clients".to_owned(),
    }
}

pub(super) fn options(party: Party, ca: &Path, nodes: &[SocketAddr]) -> ServerOptions {
    let listed: Vec<String> =
        nodes.iter().zip(1..).map(|(address, number)| format!("\"{number}={address}\"")).collect();
    let options = ServerOptions::default()
        .set("cluster", "nodes", &format!("[{}]", listed.join(", ")))
        .set("server", "host_name", &format!("{:?}", name(party)))
        .set("tls", "ca_dir", &format!("{:?}", ca.to_string_lossy()));
    match party {
        Party::Node(index) => {
            let own = nodes.get(index).map(|address| format!("[\"{address}\"]"));
            with_engine(options, index)
                .set("server", "roles", "[\"storage\"]")
                .set("cluster", "node_id", &(index + 1).to_string())
                .set("listen", "rpc", &own.unwrap_or_default())
        }
        Party::Proxy(_) | Party::Clients => {
            options.set("server", "roles", "[\"proxy\", \"lmtp\"]").set("imap", "idle_keepalive", "\"2s\"")
        }
    }
}

/// Makes the nodes of a test's cluster alternate between the engines.
fn with_engine(options: ServerOptions, node: usize) -> ServerOptions {
    match test_engine(node) {
        Some(engine) => options.set("storage", "engine", engine),
        None => options,
    }
}
