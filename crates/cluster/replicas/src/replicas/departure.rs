//! Erases the replicas that the topology has dropped, once their groups can do without them.
//!
//! The topology alone is no proof of that: a controller of an earlier version may have dropped a voter. So a departed
//! replica keeps running, and stays in this node's placement, until its group's leader confirms it.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus::ReplicaId;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use mailstore::{GroupId, StoreError};

use super::adopt::no_longer_here;
use super::inspection::{GroupLeader, voters_of};
use super::report::within;
use super::{Placement, Replicas, StartError};

/// Delay before a departed replica is checked again.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum groups checked concurrently.
const CHECKS_MAX: usize = 8;

impl Replicas {
    /// Calls [`erase_departed`](Self::erase_departed) whenever there is something to erase. Never returns; cancel-safe.
    pub fn keep_erasing_departed(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            loop {
                match self.erase_departed().await {
                    Ok(0) => {
                        self.inner.departures.notified().await;
                        continue;
                    }
                    Ok(_) => {}
                    Err(error) => tracing::error!(%error, "failed to erase a departed replica; will retry"),
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
        })
    }

    /// Erases each departed replica that Raft no longer counts, if a quorum of the voters holds its log and the bodies.
    /// A group's content is deleted with its last local replica. Returns how many departed replicas are kept.
    ///
    /// # Errors
    /// The first error, after everything has been attempted. The next call or start completes the work.
    pub fn erase_departed(&self) -> BoxFuture<'_, Result<usize, StartError>> {
        Box::pin(async move {
            let Some(assigned) = self.inner.assigned.lock().clone() else {
                return Ok(0);
            };
            let departed = no_longer_here(&self.placement(), &assigned);
            let assigned = &assigned;
            let count = departed.len();
            let checks = stream::iter(departed).map(|(replica, group)| async move {
                let checked = self.check_dispensable(assigned, group, replica).await;
                checked.map(|()| replica).inspect_err(|reason| {
                    tracing::debug!(group = group.0, replica = replica.0, %reason, "keeping a departed replica");
                })
            });
            let checks = checks.buffer_unordered(CHECKS_MAX).collect::<Vec<_>>().await;
            let released: BTreeSet<ReplicaId> = checks.into_iter().flatten().collect();
            if !released.is_empty() || !self.inner.leaving.lock().is_empty() {
                let _guard = self.inner.adopting.lock().await;
                let newest = self.inner.assigned.lock().clone();
                self.reconcile(newest.as_deref().unwrap_or(assigned), &released)
                    .await?;
            }
            Ok(count - released.len())
        })
    }

    async fn check_dispensable(
        &self,
        assigned: &Placement,
        id: GroupId,
        replica: ReplicaId,
    ) -> Result<(), StoreError> {
        if self.inner.quarantine.contains(replica) {
            return Err(StoreError::unavailable(
                "it has diverged, and is kept for salvage",
            ));
        }
        // It never had a slot, and has no leader to ask.
        if self
            .inner
            .known
            .get()
            .is_some_and(|known| known.layout.retired.contains(&id))
        {
            return Ok(());
        }
        let group = self.any_group(id)?;
        let own = group.status();
        let mut members = own.members;
        members.extend(assigned.groups.get(&id).iter().flat_map(|group| &group.replicas));
        let GroupLeader { control, view } = self.find_leader(id, &members).await?;
        match within(control.group_history(id)).await {
            Ok(history) => group
                .check_history(history)
                .map_err(|error| self.store_error(&error))?,
            // An earlier version records none.
            Err(StoreError::Internal(_)) => {}
            Err(error) => return Err(error),
        }
        // A former leader may never have heard of this replica.
        if view.term < own.term || view.members.iter().any(|member| member.replica == replica.0) {
            return Err(StoreError::unavailable("Raft still counts it"));
        }
        // This also shows that the leader's membership is committed.
        let upto = view.last_index.unwrap_or_default();
        self.check_quorum_complete(id, &voters_of(&view), upto).await
    }
}
