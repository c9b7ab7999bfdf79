//! The process-wide topology cache.

use std::sync::Arc;

use tokio::sync::watch;
use topology::{Epoch, Topology};

/// A subscription to the cached topology.
pub type TopologyReceiver = watch::Receiver<Option<Arc<Topology>>>;

/// The newest topology known to a process. It may be stale, but was always committed. Cheap to clone; clones share the
/// value.
#[derive(Clone, Default)]
pub struct TopologyCache {
    newest: Arc<watch::Sender<Option<Arc<Topology>>>>,
}

impl TopologyCache {
    /// Returns the cached topology.
    #[must_use]
    pub fn get(&self) -> Option<Arc<Topology>> {
        self.newest.borrow().clone()
    }

    /// Subscribes to updates.
    #[must_use]
    pub fn follow(&self) -> TopologyReceiver {
        self.newest.subscribe()
    }

    /// Waits until the cached topology has at least this epoch.
    pub async fn reached(&self, epoch: Epoch) {
        let is_reached =
            |known: &Option<Arc<Topology>>| known.as_ref().is_some_and(|known| known.epoch >= epoch);
        // The sender lives as long as `self`.
        let _ = self.newest.subscribe().wait_for(is_reached).await;
    }

    /// Stores a topology if it is newer than the cached one. That of another cluster, which only a node of an older
    /// version sends, is ignored.
    pub fn learn(&self, topology: Topology) {
        self.newest.send_if_modified(|known| {
            let is_older = |known: &Arc<Topology>| {
                known.cluster == topology.cluster
                    && (known.takeover, known.epoch) < (topology.takeover, topology.epoch)
            };
            let newer = known.as_ref().is_none_or(is_older);
            if newer {
                *known = Some(Arc::new(topology));
            }
            newer
        });
    }
}
