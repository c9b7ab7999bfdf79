//! Alternative addresses of storage nodes, in addition to those in the topology.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::OwnCluster;
use crate::links::Links;

/// Maximum number of addresses kept per node; the most recently learned are kept.
const ADDRESSES_MAX: usize = 4;
/// Maximum number of nodes tracked.
const NODES_MAX: usize = 1_024;
/// Maximum length of `host:port`: a 253-byte name and a port.
const ADDRESS_BYTES_MAX: usize = 259;

/// Storage node addresses that a process has learned. After nodes move, the topology still has their old addresses and
/// cannot be updated until they have found each other.
///
/// Addresses here are only hints: the dialer verifies the name in the certificate. Cheap to clone; clones share state.
#[derive(Clone, Default)]
pub struct AddressBook {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    cluster: OwnCluster,
    /// Name and advertised address of the local storage node.
    own: OnceLock<(String, String)>,
    learned: Mutex<BTreeMap<String, Vec<String>>>,
    unreachable_nodes: Mutex<BTreeSet<String>>,
    has_unreachable: Notify,
    links: Links,
}

impl AddressBook {
    /// Returns an empty book for the nodes of this cluster.
    #[must_use]
    pub fn of(cluster: OwnCluster) -> Self {
        let inner = Arc::new(Inner { cluster, ..Inner::default() });
        Self { inner }
    }

    /// Returns the cluster whose nodes are listed.
    #[must_use]
    pub fn cluster(&self) -> &OwnCluster {
        &self.inner.cluster
    }

    /// Returns the state of the links to the nodes.
    #[must_use]
    pub fn links(&self) -> &Links {
        &self.inner.links
    }

    /// Sets the local storage node's advertised address. Later calls are ignored.
    pub fn set_own_address(&self, name: &str, address: &str) {
        let _ = self.inner.own.set((name.to_owned(), address.to_owned()));
    }

    /// Returns the local storage node's advertised address, or an empty string if there is no such node.
    #[must_use]
    pub fn own_address(&self) -> &str {
        self.inner.own.get().map_or("", |(_, address)| address)
    }

    /// Records an address advertised for a node, to be tried before those learned earlier. Returns whether it is new.
    pub fn learn(&self, node: &str, address: &str) -> bool {
        self.insert(node, address, |addresses| addresses.insert(0, address.to_owned()))
    }

    /// Records that a node responded at an address, which may be that of a TCP proxy.
    pub(super) fn record_reached(&self, node: &str, address: &str) {
        self.inner.unreachable_nodes.lock().remove(node);
        self.insert(node, address, |addresses| addresses.push(address.to_owned()));
    }

    fn insert(&self, node: &str, address: &str, add: impl FnOnce(&mut Vec<String>)) -> bool {
        let is_own = self.inner.own.get().is_some_and(|(name, _)| name == node);
        if is_own || address.is_empty() || address.len() > ADDRESS_BYTES_MAX {
            return false;
        }
        let mut learned = self.inner.learned.lock();
        if learned.len() >= NODES_MAX && !learned.contains_key(node) {
            return false;
        }
        let addresses = learned.entry(node.to_owned()).or_default();
        if addresses.iter().any(|known| known == address) {
            return false;
        }
        if addresses.len() == ADDRESSES_MAX {
            addresses.pop();
        }
        add(addresses);
        true
    }

    /// Returns a node's known addresses other than `listed`, its address in the topology.
    pub(super) fn alternatives(&self, node: &str, listed: &str) -> Vec<String> {
        let learned = self.inner.learned.lock();
        let addresses = learned.get(node).into_iter().flatten();
        addresses.filter(|address| *address != listed).cloned().collect()
    }

    /// Records that a node was unreachable at all its addresses.
    pub(super) fn record_unreachable(&self, node: &str) {
        self.inner.unreachable_nodes.lock().insert(node.to_owned());
        self.inner.has_unreachable.notify_one();
    }

    /// Waits until a node is unreachable, and returns all that have been since the last call.
    pub async fn unreachable_nodes(&self) -> BTreeSet<String> {
        loop {
            let unreachable_nodes = std::mem::take(&mut *self.inner.unreachable_nodes.lock());
            if !unreachable_nodes.is_empty() {
                return unreachable_nodes;
            }
            self.inner.has_unreachable.notified().await;
        }
    }

    /// Returns the addresses to share with peers: the latest advertised one of each node.
    #[must_use]
    pub fn known(&self) -> Vec<(String, String)> {
        let learned = self.inner.learned.lock();
        let others =
            learned.iter().filter_map(|(node, addresses)| Some((node.clone(), addresses.first()?.clone())));
        self.inner.own.get().cloned().into_iter().chain(others).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_address_comes_first_and_oldest_is_evicted() {
        let book = AddressBook::default();
        for number in 1..=5 {
            assert!(book.learn("node-2", &format!("host-{number}:7700")));
        }
        assert!(!book.learn("node-2", "host-3:7700"), "already known");
        let alternatives = book.alternatives("node-2", "host-4:7700");
        assert_eq!(alternatives, ["host-5:7700", "host-3:7700", "host-2:7700"]);
        assert!(!book.learn("node-2", ""));
        assert!(!book.learn("node-2", &"x".repeat(300)));
    }

    #[test]
    fn own_address_is_advertised_and_not_overridden() {
        let book = AddressBook::default();
        book.set_own_address("node-1", "new:7700");
        assert!(!book.learn("node-1", "old:7700"));
        assert!(book.learn("node-2", "other:7700"));
        let known = [("node-1", "new:7700"), ("node-2", "other:7700")];
        assert_eq!(book.known(), known.map(|(node, address)| (node.into(), address.into())));
    }

    #[tokio::test]
    async fn unreachable_node_is_reported_once_unless_reached() {
        let book = AddressBook::default();
        book.record_unreachable("node-2");
        book.record_unreachable("node-3");
        book.record_reached("node-2", "host:7700");
        assert_eq!(book.unreachable_nodes().await, ["node-3".to_owned()].into());
        let (again, ()) = tokio::join!(book.unreachable_nodes(), async { book.record_unreachable("node-2") });
        assert_eq!(again, ["node-2".to_owned()].into());
    }
}
