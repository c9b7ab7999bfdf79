//! Erases the replicas that the topology has dropped, once their groups can do without them.
//!
//! The topology alone is no proof of that: a controller of an earlier version may have dropped a voter. So a departed
//! replica keeps running, and stays in this node's placement, until its group's leader confirms it.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use consensus::ReplicaId;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use jobs::{Job, JobName, NEVER, Round, Runner, Schedule};
use mailstore::{GroupId, StoreError};

use super::adopt::no_longer_here;
use super::inspection::{GroupLeader, voters_of};
use super::report::within;
use super::{Placement, Replicas, StartError};
use crate::rounds::GroupFailures;

/// Delay before a departed replica is checked again.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum groups checked concurrently.
const CHECKS_MAX: usize = 8;

/// Erases departed replicas whenever there are any.
struct Erasure(Replicas);

#[async_trait]
impl Job for Erasure {
    async fn round(&mut self) -> Round {
        let mut failures = GroupFailures::default();
        let kept = self.0.erase_dispensable(&mut failures).await;
        let kept = kept
            .inspect_err(|error| tracing::error!(%error, "failed to erase a departed replica; will retry"))?;
        failures.into_round(if kept == 0 { NEVER } else { RETRY_DELAY })
    }

    async fn woken(&mut self) {
        self.0.inner.departures.notified().await;
    }
}

impl Replicas {
    /// Starts the job that does what [`erase_departed`](Self::erase_departed) does, whenever there is something to erase.
    pub fn spawn_erasure(&self, runner: &mut Runner) {
        runner.spawn(Schedule::new(JobName::ReplicaErasure, RETRY_DELAY, RETRY_DELAY), Erasure(self.clone()));
    }

    /// Erases each departed replica that Raft no longer counts, if a quorum of the voters holds its log and the bodies.
    /// A group's content is deleted with its last local replica. Returns how many departed replicas are kept.
    ///
    /// # Errors
    /// The first error, after everything has been attempted. The next call or start completes the work.
    pub fn erase_departed(&self) -> BoxFuture<'_, Result<usize, StartError>> {
        Box::pin(async move { self.erase_dispensable(&mut GroupFailures::default()).await })
    }

    /// Notes in `failures` the groups for which it cannot find out whether they still need their replica.
    async fn erase_dispensable(&self, failures: &mut GroupFailures) -> Result<usize, StartError> {
        let Some(assigned) = self.inner.assigned.lock().clone() else {
            return Ok(0);
        };
        let departed = no_longer_here(&self.placement(), &assigned);
        let assigned = &assigned;
        let count = departed.len();
        let checks = stream::iter(departed).map(|(replica, group)| async move {
            (replica, group, self.reason_to_keep(assigned, group, replica).await)
        });
        let mut released = BTreeSet::new();
        for (replica, group, reason) in checks.buffer_unordered(CHECKS_MAX).collect::<Vec<_>>().await {
            match reason {
                Ok(None) => {
                    released.insert(replica);
                }
                Ok(Some(reason)) => tracing::debug!(
                    group = group.0,
                    replica = replica.0,
                    reason,
                    "keeping a departed replica"
                ),
                Err(error) => failures.note(group, Err(error)),
            }
        }
        if !released.is_empty() || !self.inner.leaving.lock().is_empty() {
            let _guard = self.inner.adopting.lock().await;
            let newest = self.inner.assigned.lock().clone();
            self.reconcile(newest.as_deref().unwrap_or(assigned), &released).await?;
        }
        Ok(count - released.len())
    }

    /// Returns `None` only if the group can do without the replica.
    async fn reason_to_keep(
        &self,
        assigned: &Placement,
        id: GroupId,
        replica: ReplicaId,
    ) -> Result<Option<&'static str>, StoreError> {
        if self.inner.quarantine.contains(replica) {
            return Ok(Some("it has diverged, and is kept for salvage"));
        }
        // It never had a slot, and has no leader to ask.
        if self.inner.known.get().is_some_and(|known| known.layout.retired.contains(&id)) {
            return Ok(None);
        }
        let group = self.any_group(id)?;
        let own = group.status();
        let mut members = own.members;
        members.extend(assigned.groups.get(&id).iter().flat_map(|group| &group.replicas));
        let GroupLeader { control, view } = self.find_leader(id, &members).await?;
        let history = within(control.group_history(id)).await?;
        group.check_history(history).map_err(|error| self.store_error(&error))?;
        // A former leader may never have heard of this replica.
        if view.term < own.term || view.members.iter().any(|member| member.replica == replica.0) {
            return Ok(Some("Raft still counts it"));
        }
        // This also shows that the leader's membership is committed.
        let upto = view.last_index.unwrap_or_default();
        self.check_quorum_complete(id, &voters_of(&view), upto).await?;
        Ok(None)
    }
}
