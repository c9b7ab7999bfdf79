//! Rate limiting of outgoing snapshots.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;

use parking_lot::Mutex;
use throttle::Pacer;
use tokio::sync::OwnedMutexGuard;

use crate::NodeId;

/// Throttles all snapshots that a node sends: one at a time per destination node, under a shared limit in bytes per
/// second.
#[derive(Debug)]
pub(crate) struct SnapshotThrottle {
    pacer: Pacer,
    node_locks: Mutex<BTreeMap<NodeId, Arc<tokio::sync::Mutex<()>>>>,
}

impl SnapshotThrottle {
    pub(crate) fn new(bytes_per_second: NonZeroU64) -> Self {
        Self { pacer: Pacer::new(bytes_per_second), node_locks: Mutex::default() }
    }

    /// Waits until no other snapshot is being sent to the node. None starts while the guard is held.
    pub(super) async fn lock_node(&self, node: NodeId) -> OwnedMutexGuard<()> {
        let node_locks = Arc::clone(self.node_locks.lock().entry(node).or_default());
        node_locks.lock_owned().await
    }

    /// Waits until `bytes` bytes may be sent.
    pub(super) async fn acquire(&self, bytes: usize) {
        self.pacer.acquire(bytes as u64).await;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn throttle(bytes_per_second: u64) -> SnapshotThrottle {
        SnapshotThrottle::new(NonZeroU64::new(bytes_per_second).expect("not zero"))
    }

    #[tokio::test(start_paused = true)]
    async fn senders_share_the_rate_and_accumulate_no_burst() {
        let throttle = throttle(1000);
        tokio::time::sleep(Duration::from_secs(60)).await;
        let begun = tokio::time::Instant::now();
        let sender = || async {
            for _ in 0..10 {
                throttle.acquire(500).await;
            }
        };
        tokio::join!(sender(), sender());
        // The last chunk is sent without waiting for its own cost.
        let elapsed = begun.elapsed();
        assert!((9.4..9.6).contains(&elapsed.as_secs_f64()), "{elapsed:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn snapshots_to_one_node_are_serialized() {
        let throttle = throttle(1000);
        let first = throttle.lock_node(NodeId(1)).await;
        drop(throttle.lock_node(NodeId(2)).await);
        let second = throttle.lock_node(NodeId(1));
        let waited = tokio::time::timeout(Duration::from_secs(60), second).await;
        assert!(waited.is_err(), "two concurrent transfers to one node");
        drop(first);
        drop(throttle.lock_node(NodeId(1)).await);
    }
}
