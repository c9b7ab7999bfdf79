//! What a node does below [`FeatureLevel::FLOOR`], where nodes of versions before 0.6.0 may still run.
//!
//! It takes part in Raft, so that the cluster can raise its level or declare a node lost. It serves no mail and proposes no mail
//! entry, because the older nodes would misread those, and so it declines leadership.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use mailstore::StoreError;
use topology::FeatureLevel;

use super::Replicas;

/// Interval between the transfers of groups that have elected this node although it declines.
const TRANSFER_INTERVAL: Duration = Duration::from_millis(250);

impl Replicas {
    /// Returns whether every node can apply an entry that needs this level.
    pub(super) fn all_nodes_support(&self, level: FeatureLevel) -> bool {
        self.inner.formats.level() >= level || self.inner.is_alone.load(Ordering::Relaxed)
    }

    /// Fails below the floor, with an error that makes the router try another node. A takeover is exempt: it runs before the node
    /// serves, and its entries are those that every version with a second site applies alike.
    pub(super) fn check_floor(&self) -> Result<(), StoreError> {
        if self.all_nodes_support(FeatureLevel::FLOOR) || self.is_taking_over() {
            Ok(())
        } else if self.is_below_floor() {
            Err(StoreError::unavailable("this node serves no mail until all storage nodes are upgraded"))
        } else {
            Err(StoreError::unavailable("the cluster is still forming"))
        }
    }

    /// Returns whether the feature level is known, and below the floor.
    pub(super) fn is_below_floor(&self) -> bool {
        (FeatureLevel(1)..FeatureLevel::FLOOR).contains(&self.inner.formats.level())
    }

    /// Leaves leadership to the other nodes until the cluster has reached the floor. Cancel-safe.
    pub fn stand_by_until_floor(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let formats = &self.inner.formats;
            formats.reach(FeatureLevel(1)).await;
            if !self.is_below_floor() {
                return;
            }
            tracing::warn!(
                level = formats.level().0,
                floor = FeatureLevel::FLOOR.0,
                "the feature level is too low for this version; serving no mail until all storage nodes are upgraded"
            );
            self.publish_step_down();
            while tokio::time::timeout(TRANSFER_INTERVAL, formats.reach(FeatureLevel::FLOOR)).await.is_err() {
                self.inner.groups.transfer_leadership().await;
            }
            self.publish_step_down();
            tracing::info!(level = formats.level().0, "the feature level has been raised; serving mail");
        })
    }
}
