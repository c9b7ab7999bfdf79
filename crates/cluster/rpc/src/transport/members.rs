//! Cluster membership checks for storage nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use mailstore::StoreError;
use parking_lot::{Mutex, RwLock};
use tls::Role;
use tokio::time::Instant;
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::OwnCluster;
use super::cluster_check::Mismatch;
use super::roles::Peer;
use crate::status::status;

/// How long a process of another cluster is reported after its last call. A running one calls every few seconds.
const FOREIGN_MEMORY: Duration = Duration::from_secs(20);

/// The storage nodes in the topology. A certificate alone does not prove membership: a removed node's certificate stays
/// valid until it expires. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct Members {
    /// `None` until this process knows all members; until then no node is rejected.
    names: Arc<RwLock<Option<BTreeSet<String>>>>,
    /// Removed nodes that may not rejoin, and the epoch of the topology that excludes them.
    excluded: Arc<RwLock<(BTreeSet<String>, u64)>>,
    /// Non-members that have already been logged.
    logged: Arc<Mutex<BTreeSet<String>>>,
    /// The process's cluster connections; `None` if it has no peers.
    cluster: Option<Arc<tls::ClusterTls>>,
    own_cluster: OwnCluster,
    /// When processes of other clusters have last called.
    foreign: Arc<Mutex<BTreeMap<Arc<str>, Instant>>>,
}

impl Members {
    /// Creates the member set of a process with the given cluster connections.
    #[must_use]
    pub fn of(own_cluster: OwnCluster, cluster: Option<Arc<tls::ClusterTls>>) -> Self {
        Self { cluster, own_cluster, ..Self::default() }
    }

    /// Sets the names of all storage nodes, as in their certificates. Closes the connections of removed nodes, because
    /// long-lived calls are only authorized when they start.
    pub fn replace(&self, names: BTreeSet<String>) {
        self.logged.lock().retain(|name| !names.contains(name));
        let before = self.names.write().replace(names.clone());
        // Peers admitted before the members were known are checked against the first set. A node that is joining was
        // not a member before, so it stays connected.
        let is_gone = |name: &str| {
            let was_member = before.as_ref().is_none_or(|before| before.contains(name));
            was_member && !names.contains(name)
        };
        if let Some(cluster) = &self.cluster {
            cluster.end_connections(|peer| peer.role == Role::Storage && is_gone(peer.node.as_str()));
        }
    }

    /// Sets the removed storage nodes that may not rejoin, according to the topology of `epoch`. They receive no
    /// further information about the cluster.
    pub fn exclude(&self, names: BTreeSet<String>, epoch: u64) {
        *self.excluded.write() = (names, epoch);
    }

    /// Returns the epoch of the topology that excludes this storage node, if any.
    pub(crate) fn excluded_at(&self, name: &str) -> Option<u64> {
        let excluded = self.excluded.read();
        excluded.0.contains(name).then_some(excluded.1)
    }

    /// Returns whether the storage node is a member, as far as is known.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.names.read().as_ref().is_none_or(|names| names.contains(name))
    }

    /// Fails if a call with these headers comes from another cluster or history. Another cluster is logged once for each caller.
    pub(super) fn check_cluster(&self, headers: &MetadataMap, caller: &Peer) -> Result<(), Status> {
        let Err(mismatch) = self.own_cluster.check(headers, caller.storage_node().is_some()) else {
            return Ok(());
        };
        let caller = caller.name();
        if matches!(mismatch, Mismatch::OtherCluster { .. }) {
            let last = self.foreign.lock().insert(Arc::clone(&caller), Instant::now());
            if last.is_none_or(|last| last.elapsed() >= FOREIGN_MEMORY) {
                tracing::error!(
                    %caller, error = %mismatch,
                    "refused a process of another cluster; see \"Two clusters\" in the manual before you replace any node"
                );
            }
        } else {
            tracing::debug!(%caller, %mismatch, "refused a call with another takeover number");
        }
        let mut refusal = status(&StoreError::Unavailable(mismatch.to_string().into()));
        self.own_cluster.add_to(refusal.metadata_mut());
        Err(refusal)
    }

    /// Returns the names of the processes of other clusters that have called recently.
    #[must_use]
    pub fn foreign_callers(&self) -> Vec<String> {
        let mut foreign = self.foreign.lock();
        foreign.retain(|_, last| last.elapsed() < FOREIGN_MEMORY);
        foreign.keys().map(ToString::to_string).collect()
    }

    /// Logs, once per node, that a non-member attempted something other than joining.
    pub(crate) fn log_rejection(&self, name: &str) {
        if self.logged.lock().insert(name.to_owned()) {
            tracing::warn!(
                node = name,
                "rejected a storage node that is not a cluster member; stop it if it was removed"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::super::testing::{accept, call, process};
    use super::*;

    /// Returns whether a byte arrives from the other end; `None` if the connection is open but idle.
    async fn receives_byte(end: &mut (impl AsyncReadExt + Unpin)) -> Option<bool> {
        let mut byte = [0];
        let read = tokio::time::timeout(Duration::from_secs(1), end.read_exact(&mut byte)).await;
        read.ok().map(|read| read.is_ok())
    }

    /// Long-lived calls are only authorized when they start.
    #[tokio::test(start_paused = true)]
    async fn connections_of_removed_node_are_closed() {
        let directory = tempfile::tempdir().expect("a directory");
        let names = ["node-1", "node-2", "node-3"];
        let [this, leaving, staying] =
            names.map(|name| process(directory.path(), &format!("facteur://storage/{name}")));
        let members = Members::of(OwnCluster::default(), Some(Arc::clone(&this)));
        members.replace(names.map(str::to_owned).into());
        let connect = async |caller: &tls::ClusterTls| {
            let (near, far) = tokio::io::duplex(64 * 1024);
            let (near, far) = tokio::join!(call(caller, near), accept(&this, far));
            (near.expect("accepted"), far.expect("accepted"))
        };
        let (mut gone, mut kept) = (connect(&leaving).await, connect(&staying).await);
        assert_eq!(receives_byte(&mut gone.1).await, None);
        members.replace(["node-1", "node-3"].map(str::to_owned).into());
        assert_eq!(receives_byte(&mut gone.1).await, Some(false));
        kept.0.write_all(b"x").await.expect("written");
        kept.0.flush().await.expect("sent");
        assert_eq!(receives_byte(&mut kept.1).await, Some(true));
    }

    #[test]
    fn all_nodes_are_admitted_until_members_are_known() {
        let members = Members::default();
        assert!(members.contains("node-1"));
        members.replace(["node-1".to_owned()].into());
        assert!(members.contains("node-1") && !members.contains("node-2"));
        members.replace(["node-2".to_owned()].into());
        assert!(!members.contains("node-1") && members.contains("node-2"));
    }
}
