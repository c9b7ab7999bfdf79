//! Executes a committed takeover in a node that has not started its replicas. Every step can be repeated.

use std::sync::Arc;

use consensus::{Error, GapPolicy, ReplicaId, Role};
use futures::future::BoxFuture;
use mailstore::{GroupId, StoreError};
use rpc::SlotControl;
use topology::{Command, Topology};

use crate::replicas::adopt::no_longer_here;
use crate::replicas::log_tails::TAKEOVER_ENTRIES;
use crate::replicas::{Placement, Replicas, StartError, TOPOLOGY};

impl Replicas {
    /// Returns whether a committed takeover has yet to be executed.
    #[must_use]
    pub fn is_taking_over(&self) -> bool {
        self.inner.takeover.committed().is_some()
    }

    /// Starts the replicas with the topology of the committed takeover, if there is one. Returns the groups that may have lost changes.
    /// They must not serve until their accounts are renewed, and [`finish_takeover`](Self::finish_takeover) has been called.
    ///
    /// # Errors
    /// As [`start_all`](Self::start_all).
    pub fn execute_takeover(&self) -> BoxFuture<'_, Result<Vec<GroupId>, StartError>> {
        Box::pin(async move {
            let Some(order) = self.inner.takeover.committed() else {
                return Ok(Vec::new());
            };
            let mut placement = Placement::of(&order, self.placement().this);
            let is_alone = |id: &GroupId, replica: &ReplicaId| {
                order.groups.get(id).is_some_and(|group| group.replicas.keys().eq([replica]))
            };
            let alone = placement.here().filter(|(id, replica)| *id != TOPOLOGY && is_alone(id, replica));
            let (lost, forced): (Vec<_>, Vec<_>) =
                alone.partition(|(id, _)| order.sites.reconciliation.lost.contains(id));
            for (group, replica) in forced.iter().copied() {
                let forced = self.force_voter(group, replica, order.takeover.0).await;
                forced.map_err(|source| StartError::Replica { group, source })?;
            }
            self.persist_topology(&order).await?;
            let founder = placement.replica_here(TOPOLOGY);
            placement.groups.entry(TOPOLOGY).or_default().founder = founder;
            for (group, replica) in &lost {
                placement.groups.entry(*group).or_default().founder = Some(*replica);
            }
            let adopting = self.inner.adopting.lock().await;
            let released = no_longer_here(&self.placement(), &placement).into_keys().collect();
            self.reconcile(&placement, &released).await?;
            for (group, replica) in lost {
                self.skip_terms(group, replica, order.takeover.0).await?;
                self.reconcile(&placement, &released).await?;
            }
            *self.inner.assigned.lock() = Some(Arc::new(placement));
            drop(adopting);

            let forced: Vec<_> = forced.into_iter().map(|(group, _)| group).collect();
            for group in forced.iter().copied().chain(founder.map(|_| TOPOLOGY)) {
                self.await_leadership(group).await.map_err(|error| failed(group, &error))?;
            }
            self.keep_tails(order.takeover, &forced, TAKEOVER_ENTRIES).await?;
            if founder.is_some() {
                self.bootstrap_again(&order).await?;
            }
            // An account in a frozen slot could not be renewed. The controller does the same for the other groups.
            let steps = order.moves.iter().flat_map(|(id, moved)| moved.settling_steps(*id, order.takeover));
            for (group, step) in steps.filter(|(group, _)| forced.contains(group)).collect::<Vec<_>>() {
                match self.take_slot_step(group, step).await {
                    Ok(()) | Err(StoreError::Rejected(_)) => {}
                    Err(error) => return Err(failed(group, &error)),
                }
            }
            Ok(forced)
        })
    }

    /// Records that the takeover is complete on this node.
    pub fn finish_takeover(&self) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move { self.save_order(None).await })
    }

    async fn force_voter(&self, group: GroupId, replica: ReplicaId, term_min: u64) -> Result<(), Error> {
        let mut recovered = self.recover(group, replica, GapPolicy::Refuse).await;
        if self.rebuild_lost(&recovered).await? {
            recovered = self.recover(group, replica, GapPolicy::Refuse).await;
        }
        recovered?;
        if self.inner.groups.force_single_voter(replica, term_min).await? {
            Ok(())
        } else {
            Err(Error::Failed { detail: "the standby that was to take over is empty".to_owned() })
        }
    }

    /// Stops a replica that has just bootstrapped its group, and raises its term, by which the backup tells its history from the lost one.
    async fn skip_terms(&self, group: GroupId, replica: ReplicaId, term_min: u64) -> Result<(), StartError> {
        self.await_leadership(group).await.map_err(|error| failed(group, &error))?;
        let skipped = async {
            self.inner.groups.stop(group).await?;
            self.inner.groups.force_single_voter(replica, term_min).await.map(drop)
        };
        skipped.await.map_err(|source| StartError::Replica { group, source })
    }

    pub(in crate::replicas) async fn await_leadership(&self, id: GroupId) -> Result<(), StoreError> {
        let mut watch = self.any_group(id)?.watch();
        let elected = watch.wait_for(|status| !status.is_running || status.role == Role::Leader);
        elected.await.map(drop).map_err(|_| StoreError::unavailable("the replica has stopped"))
    }

    async fn bootstrap_again(&self, order: &Topology) -> Result<(), StartError> {
        let founded = self.read_topology().await.map_err(|error| failed(TOPOLOGY, &error))?;
        if founded.is_none() {
            // A bootstrap starts at epoch 1, which only a rise of the number lifts.
            let initial = Topology { takeover: Default::default(), ..order.clone() };
            self.commit_forced(&Command::Bootstrap(Box::new(initial))).await?;
        }
        self.commit_forced(&Command::TakeOver(order.takeover)).await.map(drop)
    }
}

fn failed(group: GroupId, error: &StoreError) -> StartError {
    let source = Error::Failed { detail: error.to_string() };
    StartError::Replica { group, source }
}
