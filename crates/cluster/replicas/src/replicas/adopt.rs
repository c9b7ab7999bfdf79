//! Reconciles the running replicas with a placement.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;

use consensus::{Error, Group, Machine, NodeId, ReplicaId};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use mailstore::GroupId;

use super::placement::{Placement, PlacementEpoch};
use super::placement_file::PersistedPlacement;
use super::{Replicas, StartError, TOPOLOGY};

impl Replicas {
    /// Reconciles this node with a placement: opens and closes peer connections, and starts newly placed replicas empty.
    /// Returns `false` if the placement is older than the current one. A replica that is no longer placed here keeps
    /// running until [`erase_departed`](Self::erase_departed) removes it, and its successor on this node waits for that.
    ///
    /// A replica that was dropped must never be listed again.
    ///
    /// # Errors
    /// The first error, after everything has been attempted.
    pub fn adopt(&self, placement: Placement) -> BoxFuture<'_, Result<bool, StartError>> {
        Box::pin(async move {
            let _guard = self.inner.adopting.lock().await;
            let current = self.placement();
            if placement.this != current.this {
                return Err(StartError::OtherNode { this: current.this, owner: placement.this });
            }
            if placement.epoch < current.epoch {
                return Ok(false);
            }
            let assigned = Arc::new(placement);
            *self.inner.assigned.lock() = Some(Arc::clone(&assigned));
            let reconciled = self.reconcile(&assigned, &BTreeSet::new()).await;
            self.inner.departures.notify_one();
            reconciled.map(|()| true)
        })
    }

    /// Applies a placement, but keeps the replicas that it drops unless they are `released`. The caller holds the lock
    /// for adopting.
    pub(super) async fn reconcile(
        &self,
        assigned: &Placement,
        released: &BTreeSet<ReplicaId>,
    ) -> Result<(), StartError> {
        let mut placement = assigned.clone();
        let mut leaving = self.inner.leaving.lock().clone();
        for (replica, group) in no_longer_here(&self.placement(), assigned) {
            if released.contains(&replica) {
                leaving.insert(replica, group);
                continue;
            }
            let placed = placement.groups.entry(group).or_default();
            placed.replicas.retain(|_, node| *node != assigned.this);
            placed.replicas.insert(replica, assigned.this);
            placed.founder = None;
        }
        self.apply_placement(PersistedPlacement { placement, leaving }).await
    }

    /// Persists a placement and reconciles the running replicas with it. After a crash, the next start completes the work.
    pub(super) async fn apply_placement(&self, mut persisted: PersistedPlacement) -> Result<(), StartError> {
        self.persist(&persisted).await?;
        self.inner.leaving.lock().clone_from(&persisted.leaving);
        *self.inner.placement.write() = Arc::new(persisted.placement.clone());
        self.inner.peers.connect(&persisted.placement);
        self.check_generation().await?;
        let mut outcome = Ok(());
        for (replica, group) in persisted.leaving.clone() {
            match self.remove(group, replica).await {
                Ok(()) => {
                    persisted.leaving.remove(&replica);
                }
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        if *self.inner.leaving.lock() != persisted.leaving {
            self.persist(&persisted).await?;
            self.inner.leaving.lock().clone_from(&persisted.leaving);
        }
        let mut here: Vec<_> = persisted.placement.here().collect();
        // A replica that could not be removed blocks its replacement.
        here.retain(|(group, _)| !persisted.leaving.values().any(|left| left == group));
        here.retain(|(_, replica)| !self.inner.quarantine.contains(*replica));
        outcome.and(self.start_replicas(here).await)
    }

    /// Asks the peers whether this node is outdated, before its first replica starts: a sole voter needs no peer to serve.
    async fn check_generation(&self) -> Result<(), StartError> {
        if self.inner.reporting.lock().is_empty() {
            let generations = Arc::clone(&self.inner.generations);
            generations.announce_diverged(self.diverged_groups());
            generations.ask_peers().await?;
            self.inner.reporting.lock().spawn(async move { generations.run().await });
        }
        Ok(())
    }

    async fn persist(&self, persisted: &PersistedPlacement) -> Result<(), StartError> {
        // A placement from the settings is derived again at the next start.
        if persisted.placement.epoch == PlacementEpoch::default() {
            return Ok(());
        }
        let disk = Arc::clone(&self.inner.disk);
        let persisted = persisted.clone();
        let written = self.inner.blocking.run(move || persisted.write(&*disk)).await;
        written.map_err(StartError::PersistInterrupted)?
    }

    async fn remove(&self, group: GroupId, replica: ReplicaId) -> Result<(), StartError> {
        tracing::info!(
            group = group.0,
            replica = replica.0,
            "removing replica that is no longer placed here"
        );
        let failed = |source: Error| StartError::Removal { group, source };
        let mut erased = self.erase(group, replica).await;
        if self.rebuild_lost(&erased).await.map_err(failed)? {
            erased = self.erase(group, replica).await;
        }
        erased.map_err(failed)?;
        // A replacement replica on this node can reuse the blobs, which are content-addressed.
        if group == TOPOLOGY || self.placement().replica_here(group).is_some() {
            return Ok(());
        }
        self.inner.fills.forget(group);
        let forgotten = self.inner.content.forget(group).await;
        forgotten.map_err(|source| StartError::Content { group, source })
    }

    async fn erase(&self, group: GroupId, replica: ReplicaId) -> Result<(), Error> {
        if group != TOPOLOGY {
            return self.inner.groups.erase(group, replica).await;
        }
        // A shard rebuild restarts the replica that it found running, and this one must never run again.
        let _rebuild_guard = self.inner.rebuilding.lock().await;
        self.inner.topology.erase(group, replica).await
    }

    /// Starts replicas concurrently: first the topology's, which the others depend on, then those with the shortest
    /// logs, so that few clients wait for the slow ones.
    async fn start_replicas(&self, mut here: Vec<(GroupId, ReplicaId)>) -> Result<(), StartError> {
        let groups = &self.inner.groups;
        here.sort_by_cached_key(|(group, replica)| (*group != TOPOLOGY, groups.logged_entries(*replica)));
        let starts = stream::iter(here).map(|(group, replica)| self.start_replica(group, replica));
        let mut starts = pin!(starts.buffer_unordered(self.inner.starts_max.get()));
        let mut outcome = Ok(());
        while let Some(started) = starts.next().await {
            outcome = outcome.and(started);
        }
        outcome
    }

    async fn start_replica(&self, group: GroupId, replica: ReplicaId) -> Result<(), StartError> {
        let failed = |source: Error| StartError::Replica { group, source };
        let mut started = self.try_start(group, replica).await;
        if self.rebuild_lost(&started).await.map_err(failed)? {
            started = self.try_start(group, replica).await;
        }
        started.map_err(failed)
    }

    /// Starts a replica, and bootstraps its group if it is the founder.
    async fn try_start(&self, group: GroupId, replica: ReplicaId) -> Result<(), Error> {
        let placement = self.placement();
        let initial = placement.groups.get(&group);
        let initial = initial.filter(|initial| initial.founder == Some(replica));
        let voters = initial.map(|initial| initial.replicas.clone());
        if group == TOPOLOGY {
            let rebuild_guard = self.inner.rebuilding.lock().await;
            let running = self.start_topology(replica).await?;
            drop(rebuild_guard);
            return begin(&running, voters).await;
        }
        let machine = Arc::clone(&self.inner.machine);
        let running = self.inner.groups.start(group, replica, machine).await?;
        begin(&running, voters).await
    }

    /// Rebuilds the shard if the error says that it was lost. Returns whether it did, in which case the caller should
    /// retry.
    pub(super) async fn rebuild_lost<T>(&self, outcome: &Result<T, Error>) -> Result<bool, Error> {
        match outcome.as_ref().err().and_then(Error::lost_shard) {
            Some(partition) => self.rebuild_shard(partition).await.map(|()| true),
            None => Ok(false),
        }
    }
}

/// Bootstraps the group with `voters`, if given, unless it is already initialized.
async fn begin<M: Machine>(
    running: &Group<M>,
    voters: Option<BTreeMap<ReplicaId, NodeId>>,
) -> Result<(), Error> {
    match voters {
        Some(voters) => running.initialize_if_needed(voters).await.map(drop),
        None => Ok(()),
    }
}

/// Returns the local replicas in `old` that are not in `new`.
pub(super) fn no_longer_here(old: &Placement, new: &Placement) -> BTreeMap<ReplicaId, GroupId> {
    let gone = old.here().filter(|(group, replica)| {
        let replicas = new.groups.get(group);
        replicas.is_none_or(|group| group.replicas.get(replica) != Some(&new.this))
    });
    gone.map(|(group, replica)| (replica, group)).collect()
}
