//! Disaster recovery for the last node of a cluster whose other nodes are permanently lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use consensus::{Error, GapPolicy, LogGap, NodeId, ReplicaId, Role, TopologyMachine};
use mailstore::GroupId;
use mailstore::time::Timestamp;
use topology::{Command, NodeState, Rejection, Topology};

use super::{Placement, Replicas, StartError, TOPOLOGY};

impl Replicas {
    /// Makes every local replica the only voter of its group, and returns the entries that were skipped; see
    /// [`consensus::Groups::force_single_voter`]. The replicas must be stopped. Idempotent. Call
    /// [`force_single_voter`](Self::force_single_voter) once they are running.
    ///
    /// The terms and this node's generation continue from the seconds of `now`, which no lost node has counted up to.
    ///
    /// # Errors
    /// Log errors. If a replica cannot be recovered, no group's voters are changed.
    pub async fn drop_other_voters(
        &self,
        policy: GapPolicy,
        now: Timestamp,
    ) -> Result<BTreeMap<GroupId, LogGap>, StartError> {
        let (placement, mut gaps) = (self.placement(), BTreeMap::new());
        for (group, replica) in placement.here() {
            let failed = |source| StartError::Replica { group, source };
            let mut recovered = self.recover((group, replica), policy).await;
            if self.rebuild_lost(&recovered).await.map_err(failed)? {
                recovered = self.recover((group, replica), policy).await;
            }
            gaps.extend(recovered.map_err(failed)?.map(|gap| (group, gap)));
        }
        for (group, replica) in placement.here() {
            let forced = self.inner.groups.force_single_voter(replica, now.seconds()).await;
            forced.map_err(|source| StartError::Replica { group, source })?;
        }
        self.lift_quarantine().await?;
        self.inner.generations.supersede(now.seconds()).await?;
        Ok(gaps)
    }

    async fn recover(
        &self,
        replica: (GroupId, ReplicaId),
        policy: GapPolicy,
    ) -> Result<Option<LogGap>, Error> {
        let inner = &self.inner;
        match replica.0 == TOPOLOGY {
            true => {
                inner
                    .topology
                    .recover(replica, Arc::new(TopologyMachine), policy)
                    .await
            }
            false => {
                inner
                    .groups
                    .recover(replica, Arc::clone(&inner.machine), policy)
                    .await
            }
        }
    }

    /// Marks every other node as lost in the topology, and persists the result.
    ///
    /// # Errors
    /// When a local replica is not the leader, or the disk fails.
    pub async fn force_single_voter(&self) -> Result<(), StartError> {
        let this = self.placement().this;
        let is_lost = |topology: &Topology| {
            let node = topology.nodes.get(&this);
            node.is_some_and(|node| node.state == NodeState::Lost)
        };
        let persisted = self.inner.known.get().filter(|known| is_lost(known));
        let forced = self.commit_forced(&Command::ForceSingleNode(this)).await;
        let mut topology = match (forced, persisted) {
            // `reinstate` was interrupted, so group 0 is behind the persisted topology.
            (Ok(forced), Some(persisted)) if persisted.epoch >= forced.epoch => (*persisted).clone(),
            (Err(StartError::Refused(Rejection::NotFounded)), Some(persisted)) => (*persisted).clone(),
            (forced, _) => forced?,
        };
        if is_lost(&topology) {
            self.persist_topology(&topology).await?;
            topology = self.reinstate(topology, this).await?;
        }
        self.persist_topology(&topology).await?;
        self.adopt(Placement::of(&topology, this)).await.map(drop)
    }

    /// Makes this node a member again after it was declared lost.
    ///
    /// No command does that, and a cluster without a quorum cannot raise its feature level for a new one. So group 0 is
    /// bootstrapped again on a new replica, with entries that every version applies alike.
    async fn reinstate(&self, lost: Topology, this: NodeId) -> Result<Topology, StartError> {
        tracing::info!("this node was declared lost; bootstrapping the topology group again");
        let current = self.placement().replica_here(TOPOLOGY).unwrap_or_default();
        let replica = lost.next_replica.max(ReplicaId(current.0 + 1));
        let initial = reinstated(lost, this, replica)?;
        let mut placement = Placement::of(&initial, this);
        placement.groups.entry(TOPOLOGY).or_default().founder = Some(replica);
        let adopting = self.inner.adopting.lock().await;
        self.reconcile(&placement, &[current].into()).await?;
        drop(adopting);
        let mut watch = self.inner.topology.get(TOPOLOGY).map_err(failed)?.watch();
        let elected = watch.wait_for(|status| !status.is_running || status.role == Role::Leader);
        elected.await.map(drop).map_err(failed)?;
        let epoch = initial.epoch;
        self.commit_forced(&Command::Bootstrap(Box::new(initial))).await?;
        // A bootstrap starts at epoch 1, but proxies and slot moves rely on epochs that only increase.
        self.raise_epoch_above(epoch).await.map_err(failed)
    }

    /// Commits a command as the only voter, and returns the resulting topology.
    async fn commit_forced(&self, command: &Command) -> Result<Topology, StartError> {
        let changed = self.change_topology(command).await;
        changed.map_err(failed)?.map_err(StartError::Refused)?;
        let topology = self.read_topology().await.map_err(failed)?;
        topology.ok_or(StartError::Refused(Rejection::NotFounded))
    }
}

/// Returns the topology in which `this` is the only active node, and `replica` the only one of group 0.
fn reinstated(lost: Topology, this: NodeId, replica: ReplicaId) -> Result<Topology, StartError> {
    let mut forced = Some(lost);
    topology::apply(&mut forced, Command::ForceSingleNode(this)).map_err(StartError::Refused)?;
    let mut topology = forced.ok_or(StartError::Refused(Rejection::NotFounded))?;
    if let Some(node) = topology.nodes.get_mut(&this) {
        node.state = NodeState::Active;
        topology.blocked_nodes.remove(&node.name);
    }
    topology.groups.entry(TOPOLOGY).or_default().replicas = [(replica, this)].into();
    topology.next_replica = ReplicaId(replica.0 + 1);
    Ok(topology)
}

fn failed(error: impl std::fmt::Display) -> StartError {
    StartError::Replica {
        group: TOPOLOGY,
        source: Error::Failed {
            detail: error.to_string(),
        },
    }
}
