//! Ends watches whose node has silently lost leadership.
//!
//! A node closes its streams when it notices that it is no longer leader. A stuck node does not notice, and an open but
//! silent stream of hints is indistinguishable from an idle mailbox.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared, WeakShared};
use mailstore::ports::{Caller, StorageNode};
use mailstore::{GroupId, StoreError};
use parking_lot::Mutex;

/// Interval between leadership probes, per watched group.
const INTERVAL: Duration = Duration::from_secs(60);
/// Timeout of one probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Resolves when the node appears to have lost leadership.
pub(crate) type LeadershipLost = Shared<BoxFuture<'static, ()>>;

/// One leader check per group, shared by all watches on the same node.
#[derive(Default)]
pub(crate) struct LeaderChecks(Mutex<HashMap<GroupId, LeaderCheck>>);

struct LeaderCheck {
    node: Arc<dyn StorageNode>,
    /// The caller used for probes: that of the latest watch, which has the freshest token.
    caller: Arc<Mutex<Caller>>,
    lost: WeakShared<BoxFuture<'static, ()>>,
}

impl LeaderChecks {
    /// Returns a future that resolves when this node no longer leads the group.
    pub(crate) fn join(
        &self,
        group: GroupId,
        node: &Arc<dyn StorageNode>,
        caller: &Caller,
    ) -> LeadershipLost {
        let mut leader_checks = self.0.lock();
        let same = leader_checks
            .get(&group)
            .filter(|leader_check| std::ptr::addr_eq(Arc::as_ptr(&leader_check.node), Arc::as_ptr(node)));
        let running = same.and_then(|leader_check| Some((leader_check.lost.upgrade()?, leader_check)));
        if let Some((lost, leader_check)) = running.filter(|(lost, _)| lost.peek().is_none()) {
            *leader_check.caller.lock() = caller.clone();
            return lost;
        }
        let caller = Arc::new(Mutex::new(caller.clone()));
        let lost = wait(Arc::clone(node), Arc::clone(&caller)).boxed().shared();
        // It has not been polled yet, so the downgrade succeeds.
        if let Some(weak) = lost.downgrade() {
            let node = Arc::clone(node);
            leader_checks.insert(group, LeaderCheck { node, caller, lost: weak });
        }
        lost
    }
}

async fn wait(node: Arc<dyn StorageNode>, caller: Arc<Mutex<Caller>>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let caller = caller.lock().clone();
        let answered = async {
            if caller.owner == caller.actor {
                node.quota(&caller).await.map(drop)
            } else {
                // A watcher of another user's mailbox may not read the quota.
                node.access(&caller, None).await.map(drop)
            }
        };
        match tokio::time::timeout(PROBE_TIMEOUT, answered).await {
            // A rejection still proves leadership: the caller's account may have been deleted.
            Ok(Ok(()) | Err(StoreError::Overloaded | StoreError::Rejected(_))) => {}
            Ok(Err(error)) => return tracing::debug!(%error, "leader check failed; restarting watches"),
            Err(_) => return tracing::debug!("leader check timed out; restarting watches"),
        }
    }
}
