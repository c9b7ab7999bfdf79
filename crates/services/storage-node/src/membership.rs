//! A storage node's cluster membership: it announces itself, watches the topology and reconciles its replicas with it.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::StoreError;
use mailstore::ids::NodeId;
use mailstore::ports::BoxStream;
use router::{TopologyAccess, TopologyNode};
use rpc::{Members, NodeDescription, Submission, TopologyHandler};
use tokio_util::sync::CancellationToken;
use topology::{Announcement, Command, CommandApplied, Epoch, FeatureLevel, NodeState, Rejection, Topology};

use crate::node::Node;
use jobs::{JobName, RoundError};
use replicas::{Placement, Replicas, Replication, StartError, check_membership};

/// Delay before a retry.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// This node's membership in its cluster.
#[derive(Clone)]
pub struct Membership {
    /// The node's replicas.
    pub replicas: Replicas,
    /// The mail service on top of the replicas.
    pub node: Node,
    /// Access to the topology group.
    pub access: TopologyAccess,
    /// What the node announces about itself.
    pub announcement: Announcement,
    /// The set used to decide whether another storage node belongs to the cluster.
    pub members: Members,
}

impl Membership {
    /// Runs all membership tasks until `stop` is cancelled.
    ///
    /// # Errors
    /// If the topology rejects this node, which must then not continue with its data.
    pub async fn run(&self, stop: CancellationToken) -> Result<(), StartError> {
        self.node.backups.connect(&self.access);
        let mut runner = self.node.runner();
        self.replicas.spawn_erasure(&mut runner);
        let work = async {
            tokio::select! {
                () = self.replicas.follow_topology(stop.clone()) => Ok(()),
                ended = self.reconcile_replicas() => ended,
                () = self.apply_urgent_changes() => Ok(()),
                () = self.report_missing_scram() => Ok(()),
                () = runner.run(stop.clone()) => Ok(()),
                () = self.run_mail_jobs(stop.clone()) => Ok(()),
                refused = self.announce() => refused,
            }
        };
        // Each task is cancel-safe: whatever is not durable yet is redone at the next start.
        Box::pin(stop.run_until_cancelled(work)).await.unwrap_or(Ok(()))
    }

    /// Waits for the floor of the feature level, and then runs the jobs that need both the topology and the mail.
    async fn run_mail_jobs(&self, stop: CancellationToken) {
        self.replicas.stand_by_until_floor().await;
        let mut runner = self.node.runner();
        self.spawn_reconciliation(&mut runner);
        self.node.backups.spawn_comparison(&mut runner, &self.replicas);
        self.spawn_domain_index(&mut runner);
        runner.run(stop).await;
    }

    /// Reconciles the replicas with each new topology.
    ///
    /// # Errors
    /// If another node has taken this node's name. Peers would confuse the two, and attribute this node's data to the
    /// other.
    async fn reconcile_replicas(&self) -> Result<(), StartError> {
        let mut known = self.replicas.topology_cache().follow();
        let mut is_removed = false;
        let mut is_failing = false;
        loop {
            let newest = known.borrow_and_update().clone();
            if let Some(topology) = &newest
                && let Err(reason) = self.check(topology)
            {
                if matches!(reason, StartError::Replaced { .. }) {
                    return Err(reason);
                }
                if !std::mem::replace(&mut is_removed, true) {
                    tracing::warn!(%reason, "this node is no longer a cluster member; stop it");
                }
            }
            if let Some(topology) = newest {
                let adopted = self.replicas.jobs().watch(JobName::ReplicaSetup, self.adopt(&topology));
                let adopted = adopted.await.map_err(RoundError::from);
                if let Err(error) = &adopted
                    && !is_failing
                {
                    tracing::error!(%error, "failed to reconcile replicas with the topology; will retry");
                }
                is_failing = adopted.is_err();
                self.replicas.jobs().record(JobName::ReplicaSetup, adopted);
                if is_failing {
                    tokio::time::sleep(RETRY_DELAY).await;
                    known.mark_changed();
                }
            }
            if known.changed().await.is_err() {
                return Ok(());
            }
        }
    }

    /// Applies the parts of each new topology that cannot wait for replica reconciliation: clients are waiting for
    /// moved slots, and removed nodes must be locked out.
    async fn apply_urgent_changes(&self) {
        let mut known = self.replicas.topology_cache().follow();
        loop {
            let newest = known.borrow_and_update().clone();
            if let Some(topology) = newest {
                self.members.exclude(topology.blocked_nodes.clone(), topology.epoch.0);
                self.node.adopt_slots(topology.slots.clone());
            }
            if known.changed().await.is_err() {
                return;
            }
        }
    }

    /// Records in the topology that this node has met a password without a SCRAM verifier. Never returns.
    async fn report_missing_scram(&self) {
        loop {
            self.node.authenticator.wait_for_missing_scram().await;
            let known = self.replicas.topology_cache().get();
            if known.is_some_and(|known| !known.lacks_scram) {
                match self.access.submit(&Command::SetLacksScram(true)).await {
                    Ok(_) => tracing::info!(
                        "a password has no SCRAM verifier; SCRAM is no longer advertised unless `imap.announce_scram` is set"
                    ),
                    Err(error) => {
                        tracing::debug!(%error, "failed to withdraw SCRAM; the next such password tries again")
                    }
                }
            }
        }
    }

    async fn adopt(&self, topology: &Topology) -> Result<(), StartError> {
        // This node is about to exit, and must be able to start once the others have their current data.
        if topology.is_rolled_back {
            return Ok(());
        }
        self.replicas.persist_topology(topology).await?;
        let this = self.replicas.placement().this;
        if !topology.nodes.contains_key(&this) {
            // The node was removed, and keeps its last placement.
            return Ok(());
        }
        self.replicas.adopt(Placement::of(topology, this)).await?;
        self.replicas.prefer_leaders(topology);
        Ok(())
    }

    /// Fails if the topology says that this node was removed.
    fn check(&self, topology: &Topology) -> Result<(), StartError> {
        check_membership(topology, &self.replicas.placement(), &self.announcement)
    }

    /// Announces this node until the topology has registered it.
    async fn announce(&self) -> Result<(), StartError> {
        let jobs = self.replicas.jobs();
        loop {
            let attempt = jobs.watch(JobName::Announcement, Box::pin(self.announce_once())).await?;
            jobs.record(JobName::Announcement, attempt.clone().map(drop));
            if let Ok(Some(since)) = attempt {
                tokio::join!(self.follow_members(since), self.raise_to_floor());
                // The other tasks keep running.
                return std::future::pending().await;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Returns the epoch since which the cluster has this node, or `None` while the cluster is forming. The inner error is one that a
    /// retry may overcome.
    async fn announce_once(&self) -> Result<Result<Option<Epoch>, RoundError>, StartError> {
        let peer_has_topology = self.ask_whether_member().await?;
        let returning = self.can_announce_node_id().then(|| self.replicas.placement().this);
        // Without the returning node's id, the cluster could take it for a new node. So a peer must first have
        // confirmed its membership.
        if returning.is_none() && !peer_has_topology && !self.replicas.leads_topology() {
            return Ok(Ok(None));
        }
        let announcement = Announcement { returning, ..self.announcement.clone() };
        match self.access.submit(&Command::Announce(announcement)).await {
            Ok(reply) => self.handle_reply(reply).await.map(Ok),
            Err(error) => Ok(Err(error.into())),
        }
    }

    /// Returns whether every node understands an announcement that carries the returning node's id.
    fn can_announce_node_id(&self) -> bool {
        self.replicas.feature_level() >= FeatureLevel::FLOOR
    }

    /// Raises an older cluster to the floor as soon as all nodes support that. A higher level would prevent a rollback to the last release,
    /// and is left to the operator.
    async fn raise_to_floor(&self) {
        let floor = FeatureLevel::FLOOR;
        let mut known = self.replicas.topology_cache().follow();
        loop {
            let is_possible = |topology: &Topology| topology.feature_level_possible() >= floor;
            let newest = known.wait_for(|newest| newest.as_deref().is_some_and(is_possible)).await;
            let level = newest.ok().and_then(|newest| Some(newest.as_ref()?.feature_level));
            let Some(from) = level.filter(|level| *level < floor) else { return };
            match self.access.submit(&Command::RaiseFeatureLevel(floor)).await {
                Ok(Ok(_)) => {
                    tracing::info!(
                        from = from.0,
                        to = floor.0,
                        "raised the feature level, which all nodes support"
                    );
                    return;
                }
                // A node has just been rolled back, or the operator has raised the level further.
                Ok(Err(rejection)) => tracing::info!(%rejection, "did not raise the feature level"),
                Err(error) => tracing::warn!(%error, "failed to raise the feature level; will retry"),
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Asks all peers whether this node was removed. Returns whether any responded.
    async fn ask_whether_member(&self) -> Result<bool, StartError> {
        let Announcement { name, disk, .. } = &self.announcement;
        let heard = self.access.poll_all(name).await;
        let known = heard.newest.as_ref().map(|newest| newest.epoch.0);
        let known = known.unwrap_or(self.replicas.placement().epoch.0);
        // A removed node is not given the topology that says so.
        if heard.kept_out_at.is_some_and(|epoch| epoch.0 > known) {
            return Err(StartError::TakenOut);
        }
        let Some(newest) = heard.newest else {
            return Ok(heard.peer_has_topology);
        };
        if let Err(dismissed) = self.check(&newest) {
            let namesake = newest.node_named(name);
            if let Some((mistaken, _)) = namesake.filter(|(_, node)| node.disk == Some(*disk)) {
                self.abandon_node(mistaken).await;
            }
            return Err(dismissed);
        }
        Ok(heard.peer_has_topology)
    }

    /// Returns the epoch since which the cluster has this node, `None` if it does not yet, or the reason why it never
    /// will.
    async fn handle_reply(
        &self,
        reply: Result<CommandApplied, Rejection>,
    ) -> Result<Option<Epoch>, StartError> {
        match reply {
            Ok(done) if done.node == Some(self.replicas.placement().this) => Ok(Some(done.epoch)),
            Ok(done) => {
                if let Some(mistaken) = done.node {
                    self.abandon_node(mistaken).await;
                }
                Err(StartError::TakenOut)
            }
            Err(Rejection::NoSuchNode | Rejection::NodeState | Rejection::KeptOut) => {
                // Peers may know by now which node has its name.
                self.ask_whether_member().await?;
                Err(StartError::TakenOut)
            }
            Err(Rejection::OtherDisk) => Err(StartError::Replaced { name: self.announcement.name.clone() }),
            Err(Rejection::NotFounded) => Ok(None),
            Err(Rejection::FeatureLevel) => Err(StartError::UnsupportedFeatureLevel),
            Err(rejection) => Err(StartError::Refused(rejection)),
        }
    }

    /// Marks as lost the node that was registered by mistake when this data directory returned. That node will never
    /// run, and would block the next node of its name.
    async fn abandon_node(&self, mistaken: NodeId) {
        let on_abandoned = Command::SetNodeState(mistaken, NodeState::Lost);
        if let Err(error) = self.access.submit(&on_abandoned).await {
            tracing::warn!(
                node = mistaken.0, %error,
                "failed to remove a mistakenly registered node; it remains a cluster member"
            );
        }
    }

    /// Keeps the member set in sync with the topology, starting at the epoch that includes this node. After a long
    /// absence the node may only know an old topology, and would reject the peers that bring the new one.
    async fn follow_members(&self, since: Epoch) {
        let mut known = self.replicas.topology_cache().follow();
        loop {
            let newest = known.borrow_and_update().clone();
            if let Some(topology) = newest.filter(|topology| topology.epoch >= since) {
                let nodes = topology.nodes.values();
                let present = nodes.filter(|node| node.state != NodeState::Lost);
                self.members.replace(present.map(|node| node.name.clone()).collect());
            }
            if known.changed().await.is_err() {
                return;
            }
        }
    }
}

/// The topology as known to the node in this process.
pub struct LocalTopology(pub Arc<dyn TopologyHandler>);

#[async_trait]
impl TopologyNode for LocalTopology {
    async fn describe(&self) -> Result<NodeDescription, StoreError> {
        Ok(self.0.describe())
    }

    async fn submit(&self, submission: Submission) -> Result<Bytes, StoreError> {
        self.0.submit(submission).await
    }

    async fn watch(&self, epoch: u64) -> Result<BoxStream<Result<Bytes, StoreError>>, StoreError> {
        Ok(self.0.watch(epoch).map(Ok).boxed())
    }
}
