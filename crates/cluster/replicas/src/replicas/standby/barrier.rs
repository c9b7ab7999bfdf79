//! Waits until the second site has a change. Groups reach it independently, so whatever depends on a change in another group, or
//! must not be undone by a disaster, waits here first.

use std::time::Duration;

use consensus::{NodeId, ReplicaId};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use mailstore::{GroupId, StoreError};
use tokio::time::{sleep, timeout};

use crate::replicas::Replicas;

/// The longest wait for a standby.
pub(crate) const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
/// Nothing waits for a standby with an older recovery point.
const LAG_MAX: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(20);

impl Replicas {
    /// See [`Replication::is_on_standby`](crate::Replication::is_on_standby).
    pub(crate) async fn standby_barrier(&self, id: GroupId) -> bool {
        if !self.has_second_site() {
            return true;
        }
        let ask = async {
            if self.any_group(id).is_ok_and(|group| group.leads()) {
                return self.await_own_standby(id).await;
            }
            let known = self.inner.known.get();
            let voters = known.and_then(|known| Some(known.groups.get(&id)?.replicas.clone()));
            let leader = self.find_leader(id, &voters.unwrap_or_default()).await?;
            leader.control.await_standby(id).await
        };
        let has_caught_up = timeout(BARRIER_TIMEOUT, ask).await == Ok(Ok(true));
        if !has_caught_up {
            tracing::debug!(group = id.0, "the standby has not confirmed a change in time");
        }
        has_caught_up
    }

    /// See [`rpc::GroupControl::await_standby`].
    pub(in crate::replicas) async fn await_own_standby(&self, id: GroupId) -> Result<bool, StoreError> {
        let group = self.any_group(id)?;
        group.read_barrier().await.map_err(|error| self.store_error(&error))?;
        let upto = group.status().committed.map_or(0, |committed| committed.index);
        if self.recovery_point(id).is_none_or(|point| point.age() > LAG_MAX) {
            return Ok(false);
        }
        let confirmed = self.confirmed_by_standbys(id, |standby, node| async move {
            let Some(control) = self.control_of(node) else {
                return false;
            };
            while let Ok(progress) = control.replica_progress(id, upto).await {
                if progress.replica == standby.0 && progress.is_complete(upto) {
                    return true;
                }
                sleep(RETRY_DELAY).await;
            }
            false
        });
        Ok(timeout(BARRIER_TIMEOUT, confirmed).await.unwrap_or(false))
    }

    /// Returns whether a majority of a group's filled standbys confirms something. Any two majorities share a standby.
    pub(crate) async fn confirmed_by_standbys<F: Future<Output = bool>>(
        &self,
        id: GroupId,
        ask: impl Fn(ReplicaId, NodeId) -> F,
    ) -> bool {
        let known = self.inner.known.get();
        let Some((known, group)) = known.as_ref().and_then(|known| Some((known, known.groups.get(&id)?)))
        else {
            return false;
        };
        let dead = self.inner.groups.dead_nodes();
        let alive = group.filled_standbys().into_iter().filter(|(_, node)| !dead.contains(node));
        let mut answers: FuturesUnordered<_> = alive.map(|(standby, node)| ask(standby, node)).collect();
        let mut needed = known.standby_quorum(group);
        while (1..=answers.len()).contains(&needed) {
            needed -= usize::from(answers.next().await == Some(true));
        }
        needed == 0
    }
}
