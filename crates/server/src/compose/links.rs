//! Watches this process's links to the storage nodes of the topology.

use std::collections::BTreeMap;
use std::sync::Arc;

use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use router::TopologyCache;
use rpc::{Dialer, Links, NodeAddresses};
use tokio::task::JoinSet;
use topology::NodeState;

use super::topology_clients::TopologyClients;

/// Runs one task for each link.
#[derive(Clone)]
pub struct LinkWatcher {
    pub links: Links,
    pub known: TopologyCache,
    pub clients: Arc<TopologyClients>,
    /// The name of this process's storage node.
    pub own: Option<String>,
}

impl LinkWatcher {
    /// Follows the topology. Cancel-safe.
    pub async fn run(self) {
        let mut changes = self.known.follow();
        let mut watched = BTreeMap::<(String, String), JoinSet<()>>::new();
        loop {
            let mut obsolete = std::mem::take(&mut watched);
            for node in self.nodes() {
                let task = obsolete.remove(&node).unwrap_or_else(|| {
                    let (name, address) = node.clone();
                    [self.clone().watch(name, address)].into_iter().collect::<JoinSet<_>>()
                });
                watched.insert(node, task);
            }
            for ((name, _), mut task) in obsolete {
                task.shutdown().await;
                self.links.forget(&name);
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the names and addresses of the nodes that this process has to reach. A proxy does not need the standby site.
    fn nodes(&self) -> Vec<(String, String)> {
        let Some(known) = self.known.get() else {
            return Vec::new();
        };
        let needs_all = self.own.is_some() || !known.switching_groups().is_empty();
        let nodes = known.nodes.values().filter(|node| {
            node.state != NodeState::Lost
                && Some(&node.name) != self.own.as_ref()
                && (needs_all || node.site == known.sites.primary)
        });
        nodes.map(|node| (node.name.clone(), node.address.clone())).collect()
    }

    fn dialer(&self, name: String, address: String) -> Option<(String, Dialer)> {
        self.clients.dialer(Some(&name), &address).map(|dialer| (name, dialer))
    }

    async fn watch(self, name: String, address: String) {
        let Some((name, dialer)) = self.dialer(name, address) else {
            return;
        };
        let relays = || {
            self.nodes()
                .into_iter()
                .filter(|(other, _)| *other != name)
                .filter_map(|(other, address)| self.dialer(other, address))
                .collect()
        };
        self.links.watch(&name, dialer, &relays).await;
    }
}

/// Returns the nodes to which this one relays connections.
pub fn addresses(known: TopologyCache) -> NodeAddresses {
    Arc::new(move |name| {
        let known = known.get()?;
        let node = known.nodes.values().find(|node| node.name == name && node.state != NodeState::Lost)?;
        Some(node.address.clone())
    })
}

/// Registers the metric.
pub fn measure(links: Links, meter: &Meter) {
    meter
        .u64_observable_gauge("facteur_link_broken")
        .with_callback(move |observer| {
            for (node, is_broken) in links.states() {
                observer.observe(u64::from(is_broken), &[KeyValue::new("peer", node)]);
            }
        })
        .build();
}
