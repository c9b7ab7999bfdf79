//! The controller: executes the topology's replica changes step by step, moves slots, chooses leaders and splits groups.
//!
//! It runs on every storage node but is only active on the leader of group 0. Each operation is recorded in the
//! topology before it starts and each step is idempotent, so a new leader resumes where the last one stopped. It also
//! compares the other groups with the topology from time to time, and corrects their voters by the same steps.

mod audit;
mod change;
mod leaders;
mod nodes;
mod slots;
mod splits;
mod standbys;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use mailstore::{GroupId, NodeId, StoreError};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use topology::{
    Command, CommandApplied, NodeLiveness, NodeState, PlanLimits, Rejection, Shares, Topology, plan,
    plan_ahead, plan_standbys,
};

use crate::replicas::{Replicas, TOPOLOGY};
use nodes::LivenessTracker;

/// Maximum number of groups processed concurrently.
const CONCURRENT_GROUPS_MAX: usize = 8;
/// Timeout of one step, so that a group without a quorum does not block the others.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// After a change has started, this many rounds follow at a shorter interval. A change takes several rounds, and for a
/// small group the pauses would take longer than the copy.
const FAST_ROUNDS: u32 = 10;
/// The interval is divided by this for those rounds.
const FAST_ROUND_SHARE: u32 = 10;

/// Controller settings.
#[derive(Clone, Debug)]
pub struct ControllerOptions {
    /// Delay between rounds.
    pub interval: Duration,
    /// How long a node is unreachable before its replicas are recreated elsewhere.
    pub node_gone_after: Duration,
    /// Maximum concurrent replica changes that involve one node.
    pub changes_per_node_max: usize,
    /// Whether replicas are rebalanced onto new nodes automatically.
    pub rebalances: bool,
    /// The size above which a group always splits, in bytes; zero disables splits.
    pub group_bytes_max: u64,
    /// The initial topology, if this node may bootstrap the cluster.
    pub initial_topology: Option<Box<Topology>>,
}

/// The controller of a node.
pub struct Controller {
    replicas: Replicas,
    options: ControllerOptions,
    liveness: LivenessTracker,
    fast_rounds_left: u32,
    /// Whether a lack of space has been logged and persists.
    lacks_space: bool,
    /// When the groups were last compared with the topology, and those that have differed since.
    last_audit: Option<Instant>,
    disagreeing: BTreeSet<GroupId>,
    /// When balancing last gave each node a group to lead.
    gained_leader: BTreeMap<NodeId, Instant>,
    /// By the new group of each split.
    split_attempts: BTreeMap<GroupId, splits::Attempt>,
}

impl Controller {
    /// Creates the controller for a node's replicas.
    #[must_use]
    pub fn new(replicas: Replicas, options: ControllerOptions) -> Self {
        Self {
            replicas,
            options,
            liveness: LivenessTracker::default(),
            fast_rounds_left: 0,
            lacks_space: false,
            last_audit: None,
            disagreeing: BTreeSet::new(),
            gained_leader: BTreeMap::new(),
            split_attempts: BTreeMap::new(),
        }
    }

    /// Runs until `stop` is cancelled.
    pub fn run(mut self, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (replicas, interval) = (self.replicas.clone(), self.options.interval);
            let usage = Box::pin(replicas.watch_usage(self.options.rebalances, self.options.group_bytes_max));
            // These run concurrently because copying accounts takes long.
            let work = async {
                tokio::join!(
                    self.place_replicas(),
                    slots::move_slots(&replicas, interval),
                    Box::pin(replicas.bootstrap_without_founders()),
                    usage,
                )
            };
            // Cancel-safe: every step is recorded, and the next round of any controller completes it.
            let _ = stop.run_until_cancelled(work).await;
        })
    }

    async fn place_replicas(&mut self) {
        loop {
            let pause = match self.fast_rounds_left {
                0 => self.replicas.poll_interval(self.options.interval),
                _ => self.options.interval / FAST_ROUND_SHARE,
            };
            self.fast_rounds_left = self.fast_rounds_left.saturating_sub(1);
            tokio::time::sleep(pause).await;
            if !self.replicas.leads_topology() {
                (self.liveness, self.last_audit) = (LivenessTracker::default(), None);
            } else if let Err(error) = self.round().await {
                tracing::debug!(%error, "controller round failed; retrying");
            }
        }
    }

    async fn round(&mut self) -> Result<(), StoreError> {
        // The cached topology suffices to see that there is nothing to do, and wakes no quiesced group.
        if let Some(known) = self.replicas.topology_cache().get() {
            let observed = self.liveness.probe(&self.replicas, &known).await;
            self.warn_of_full_disks(&known, &observed);
            self.audit_if_due(&known).await?;
            // Neither may keep the rest of the round from repairing replicas.
            let leaders = self.record_leaders(&known, &observed).await;
            let splits = Box::pin(self.advance_splits(known.clone(), &observed)).await;
            if let Err(error) = leaders.and(splits) {
                tracing::debug!(%error, "failed to record a leader or to advance a split; retrying");
            }
            if self.is_converged(&known, &observed) && !self.may_end_rebalance(&known, &observed) {
                return Ok(());
            }
        }
        let Some(topology) = self.replicas.read_topology().await? else {
            return self.bootstrap().await;
        };
        let observed = self.liveness.probe(&self.replicas, &topology).await;
        if self.is_converged(&topology, &observed) && self.may_end_rebalance(&topology, &observed) {
            return self.submit(&Command::SetBalancing(false)).await;
        }
        self.mark_initialized(&topology).await;
        self.remove_lost_nodes(&topology).await?;
        self.advance_changes(&topology, &observed).await;
        self.begin_changes(&observed).await?;
        self.place_standbys(&observed).await
    }

    /// Starts the changes that are due.
    async fn begin_changes(&mut self, observed: &NodeLiveness) -> Result<(), StoreError> {
        // The steps before took time, in which an operator may have changed their mind.
        let Some(topology) = self.replicas.read_topology().await? else {
            return Ok(());
        };
        let shares = Shares::new(&topology, &observed.disks);
        let percent = |node: Option<NodeId>| Some(shares.as_ref()?.used(node?).as_percent());
        for planned in plan(&topology, observed, &self.limits()) {
            let group = topology.groups.get(&planned.group);
            let from = group.and_then(|group| group.replicas.get(&planned.remove?).copied());
            tracing::info!(
                group = planned.group.0,
                add_on = planned.add_on.map(|node| node.0),
                remove = planned.remove.map(|replica| replica.0),
                reason = planned.reason.as_str(),
                source_percent = percent(from),
                target_percent = percent(planned.add_on),
                "starting replica change"
            );
            let is_current = |now: &Topology| {
                unchanged(
                    now.nodes == topology.nodes
                        && now.layout == topology.layout
                        && (now.balancing, &now.sites) == (topology.balancing, &topology.sites),
                )
            };
            self.submit_if(&planned.into(), &is_current).await?;
            self.fast_rounds_left = FAST_ROUNDS;
        }
        Ok(())
    }

    /// Logs once that only a lack of space keeps changes from starting.
    fn warn_of_full_disks(&mut self, topology: &Topology, observed: &NodeLiveness) {
        let has_plan = |observed| !plan(topology, observed, &self.limits()).is_empty();
        let unlimited = observed.ignoring_space();
        let lacks_space = topology.groups.values().all(|group| group.change.is_none())
            && has_plan(&unlimited)
            && !has_plan(observed);
        if lacks_space && !self.lacks_space {
            tracing::warn!(
                "cannot place replicas: no eligible node has enough disk space; add a node or enlarge a disk"
            );
        }
        self.lacks_space = lacks_space;
    }

    fn limits(&self) -> PlanLimits {
        PlanLimits {
            gone_after: self.options.node_gone_after,
            changes_per_node_max: self.options.changes_per_node_max,
            balances: self.options.rebalances,
        }
    }

    /// Returns whether no change is in progress or due.
    fn is_converged(&self, topology: &Topology, observed: &NodeLiveness) -> bool {
        let groups = topology.groups.values();
        let is_stable = |group: &topology::Group| group.founder.is_none() && group.change.is_none();
        let is_lost = |node: &topology::Node| node.state == NodeState::Lost;
        groups.into_iter().all(is_stable)
            && self.disagreeing.is_empty()
            && !topology.nodes.values().any(is_lost)
            && plan(topology, observed, &self.limits()).is_empty()
            && plan_standbys(topology, observed, &self.limits()).is_empty()
    }

    /// Returns whether a rebalance is running, has nothing left that only waits, and has seen all nodes: each has announced its zone
    /// and is reachable.
    fn may_end_rebalance(&self, topology: &Topology, observed: &NodeLiveness) -> bool {
        topology.balancing
            && !topology.layout.is_paused
            && observed.unreachable.is_empty()
            && topology.nodes.values().all(|node| node.disk.is_some())
            && plan_ahead(topology, observed, &self.limits()).is_empty()
            && !self.has_splits_ahead(topology, observed)
    }

    async fn bootstrap(&self) -> Result<(), StoreError> {
        match &self.options.initial_topology {
            Some(initial_topology) => self.submit(&Command::Bootstrap(initial_topology.clone())).await,
            None => Ok(()),
        }
    }

    /// Submits a topology command. A rejected one is either already done or will be planned again.
    async fn submit(&self, command: &Command) -> Result<(), StoreError> {
        log_rejection(command, self.replicas.change_topology(command).await?);
        Ok(())
    }

    /// Submits a command that was decided on an earlier topology, if the current one passes `check`.
    async fn submit_if(
        &self,
        command: &Command,
        check: &(dyn Fn(&Topology) -> Result<(), StoreError> + Sync),
    ) -> Result<(), StoreError> {
        log_rejection(command, self.replicas.change_topology_if(command, check).await?);
        Ok(())
    }

    /// Marks new groups as initialized once they have a leader.
    async fn mark_initialized(&self, topology: &Topology) {
        let beginning = topology
            .groups
            .iter()
            .filter(|(_, group)| group.founder.is_some());
        let beginning: Vec<_> = beginning
            .map(|(id, group)| (*id, group.replicas.clone()))
            .collect();
        let settled =
            stream::iter(beginning).for_each_concurrent(CONCURRENT_GROUPS_MAX, |(id, placed)| async move {
                let begun = self.replicas.find_leader(id, &placed).await.is_ok();
                if begun && let Err(error) = self.submit(&Command::MarkGroupInitialized(id)).await {
                    tracing::debug!(%error, "failed to mark group as initialized; retrying");
                }
            });
        settled.await;
    }

    /// Removes lost nodes whose replicas have all been replaced.
    async fn remove_lost_nodes(&self, topology: &Topology) -> Result<(), StoreError> {
        let lost = topology
            .nodes
            .iter()
            .filter(|(_, node)| node.state == NodeState::Lost);
        let lost: Vec<NodeId> = lost.map(|(id, _)| *id).collect();
        for id in lost {
            if topology.replicas_on(id).next().is_none() {
                self.submit(&Command::ForgetNode(id)).await?;
            }
        }
        Ok(())
    }

    /// Advances every change in progress, and every correction, as far as it can go now.
    async fn advance_changes(&mut self, topology: &Topology, observed: &NodeLiveness) {
        let changing = topology.groups.iter().filter(|(_, group)| group.change.is_some());
        let mut due: Vec<GroupId> = changing
            .map(|(id, _)| *id)
            .chain(self.disagreeing.clone())
            .collect();
        // Group 0 comes last, since changing it may end this controller's leadership.
        due.sort_by_key(|id| (*id == TOPOLOGY, *id));
        due.dedup();
        let this = &*self;
        let steps = stream::iter(due).map(|id| async move {
            let advanced = tokio::time::timeout(STEP_TIMEOUT, this.advance(topology, observed, id)).await;
            let advanced = advanced.unwrap_or(Err(StoreError::OutcomeUnknown));
            advanced
                .map(|is_done| is_done.then_some(id))
                .unwrap_or_else(|error| {
                    tracing::debug!(group = id.0, %error, "replica change step failed; retrying");
                    None
                })
        });
        let done: Vec<_> = steps.buffer_unordered(CONCURRENT_GROUPS_MAX).collect().await;
        self.disagreeing.retain(|id| !done.contains(&Some(*id)));
        if topology.sites.standby.is_some() {
            // A demoted voter has left Raft's membership, and returns as a learner.
            let had_change = |id: &GroupId| {
                topology
                    .groups
                    .get(id)
                    .is_some_and(|group| group.change.is_some())
            };
            self.disagreeing
                .extend(done.into_iter().flatten().filter(had_change));
        }
    }
}

fn log_rejection(command: &Command, reply: Result<CommandApplied, Rejection>) {
    if let Err(rejection) = reply {
        tracing::info!(?command, %rejection, "topology command was rejected");
    }
}

/// Fails unless what a command was decided on still holds.
fn unchanged(holds: bool) -> Result<(), StoreError> {
    holds
        .then_some(())
        .ok_or(StoreError::unavailable("the topology has changed meanwhile"))
}
