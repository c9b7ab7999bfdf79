//! Disaster recovery for the last node of a cluster whose other nodes are permanently lost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use consensus::{Error, GapPolicy, LogGap, NodeId, ReplicaId, Role, TopologyMachine};
use futures::future::BoxFuture;
use mailstore::{GroupId, Takeover};
use topology::{Command, FeatureLevel, NodeState, Rejection, Topology};

use super::{Contradiction, Placement, Replicas, StartError, TOPOLOGY};

/// What a node's replicas lack, after a recovery that skips it.
#[derive(Debug, Default)]
pub struct ForcedLosses {
    /// The entries that are missing between a group's snapshot and its log.
    pub gaps: BTreeMap<GroupId, LogGap>,
    /// The groups that are left out, because their replica does not start.
    pub unreadable: BTreeMap<GroupId, Error>,
}

impl Replicas {
    /// Returns the highest term, epoch or takeover number in this node's data. It has no part in a takeover with a higher number.
    #[must_use]
    pub fn highest_number(&self) -> u64 {
        let placement = self.placement();
        let terms = placement.here().map(|(_, replica)| self.inner.groups.logged_position(replica).term);
        terms.fold(placement.epoch.0.max(self.takeover().0), u64::max)
    }

    /// Makes every local replica the only voter of its group, and returns what [`GapPolicy::Skip`] skipped; see
    /// [`consensus::Groups::force_single_voter`]. The replicas must be stopped. Idempotent. Call
    /// [`force_single_voter`](Self::force_single_voter) once they are running. The node does not start until
    /// [`finish_recovery`](Self::finish_recovery).
    ///
    /// The terms and this node's generation continue from `takeover`, which no lost node has counted up to.
    ///
    /// # Errors
    /// Log errors. If a replica cannot be recovered, no group's voters are changed.
    pub async fn drop_other_voters(
        &self,
        policy: GapPolicy,
        takeover: Takeover,
    ) -> Result<ForcedLosses, StartError> {
        let placement = self.placement();
        let mut losses = ForcedLosses::default();
        for (group, replica) in placement.here() {
            let failed = |source| StartError::Replica { group, source };
            let mut recovered = self.recover(group, replica, policy).await;
            if self.rebuild_lost(&recovered).await.map_err(failed)? {
                recovered = self.recover(group, replica, policy).await;
            }
            match recovered.map_err(failed) {
                Ok(gap) => losses.gaps.extend(gap.map(|gap| (group, gap))),
                Err(error) => self.leave_out(error, policy, &mut losses)?,
            }
        }
        let placement = self.placement();
        self.record_contradiction(Some(Contradiction::Recovering)).await?;
        self.begin_recovery(takeover).await?;
        for (group, replica) in placement.here() {
            let forced = self.inner.groups.force_single_voter(replica, takeover.0).await;
            forced.map_err(|source| StartError::Replica { group, source })?;
        }
        self.inner.is_alone.store(true, Ordering::Relaxed);
        self.lift_quarantine().await?;
        self.inner.generations.supersede(takeover.0).await?;
        Ok(losses)
    }

    /// Like [`start_all`](Self::start_all). With [`GapPolicy::Skip`], it adds the groups that do not start to `losses`, and starts the others.
    ///
    /// # Errors
    /// As [`start_all`](Self::start_all).
    pub async fn start_readable(
        &self,
        policy: GapPolicy,
        losses: &mut ForcedLosses,
    ) -> Result<(), StartError> {
        while let Err(error) = self.start_all().await {
            self.leave_out(error, policy, losses)?;
        }
        Ok(())
    }

    /// Takes a group out of the placement if the policy allows that for its error. Otherwise returns the error.
    fn leave_out(
        &self,
        error: StartError,
        policy: GapPolicy,
        losses: &mut ForcedLosses,
    ) -> Result<(), StartError> {
        match error {
            StartError::Replica { group, source: error }
                if policy == GapPolicy::Skip && !losses.unreadable.contains_key(&group) =>
            {
                tracing::warn!(group = group.0, %error, "leaving out a group that does not start");
                Arc::make_mut(&mut self.inner.placement.write()).groups.remove(&group);
                losses.unreadable.insert(group, error);
                Ok(())
            }
            error => Err(error),
        }
    }

    pub(super) async fn recover(
        &self,
        group: GroupId,
        replica: ReplicaId,
        policy: GapPolicy,
    ) -> Result<Option<LogGap>, Error> {
        let inner = &self.inner;
        if group == TOPOLOGY {
            inner.topology.recover(group, replica, Arc::new(TopologyMachine), policy).await
        } else {
            inner.groups.recover(group, replica, Arc::clone(&inner.machine), policy).await
        }
    }

    /// Marks every other node as lost in the topology, raises the takeover number if the feature level has one, and persists the result.
    ///
    /// # Errors
    /// When a local replica is not the leader, or the disk fails.
    pub fn force_single_voter(&self, takeover: Takeover) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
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
            if topology.feature_level >= FeatureLevel::TAKEOVERS {
                self.inner.formats.raise(topology.feature_level);
                topology = self.commit_forced(&Command::TakeOver(takeover)).await?;
            }
            self.persist_topology(&topology).await?;
            self.inner.known.learn(topology.clone());
            self.adopt(Placement::of(&topology, this)).await?;
            self.keep_recovered_tails().await.map(drop)
        })
    }

    /// Creates empty groups up to `last` in a recovered node. The lost history had them, and in the backup only a newer state of a group
    /// supersedes that.
    ///
    /// # Errors
    /// As [`force_single_voter`](Self::force_single_voter).
    pub fn create_lost_groups(
        &self,
        last: GroupId,
        takeover: Takeover,
    ) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
            let this = self.placement().this;
            let known = &self.inner.known;
            while let Some(group) =
                known.get().and_then(|known| known.next_group()).filter(|next| *next <= last)
            {
                self.commit_forced(&Command::SetNodeState(this, NodeState::Active)).await?;
                let created = self.commit_forced(&Command::CreateGroup { group, on: this }).await?;
                self.adopt(Placement::of(&created, this)).await?;
                let running = self.inner.groups.get(group).map_err(failed)?;
                let mut watch = running.watch();
                let elected = watch.wait_for(|status| !status.is_running || status.role == Role::Leader);
                elected.await.map(drop).map_err(failed)?;
                self.inner.groups.stop(group).await.map_err(failed)?;
                self.inner.groups.force_single_voter(running.replica(), takeover.0).await.map_err(failed)?;
                let initialized = self.commit_forced(&Command::MarkGroupInitialized(group)).await?;
                self.persist_topology(&initialized).await?;
                self.adopt(Placement::of(&initialized, this)).await?;
                known.learn(initialized);
            }
            Ok(())
        })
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
        let bootstrapped = self.commit_forced(&Command::Bootstrap(Box::new(initial))).await?;
        // A bootstrap starts at epoch 1, but proxies and slot moves rely on epochs that only increase. A takeover raises it at once.
        if bootstrapped.feature_level >= FeatureLevel::TAKEOVERS {
            Ok(bootstrapped)
        } else {
            self.raise_epoch_above(epoch).await.map_err(failed)
        }
    }

    /// Commits a command as the only voter, and returns the resulting topology.
    pub(super) async fn commit_forced(&self, command: &Command) -> Result<Topology, StartError> {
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
    StartError::Replica { group: TOPOLOGY, source: Error::Failed { detail: error.to_string() } }
}
