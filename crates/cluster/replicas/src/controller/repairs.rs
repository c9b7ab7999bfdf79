//! The job that starts and advances the changes of replicas: repairs, balancing moves and those that an operator has ordered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster_state::ClusterState;
use futures::{StreamExt, stream};
use jobs::{Job, Round, RoundError};
use mailstore::{GroupId, NodeId, StoreError};
use tokio::time::{Instant, timeout};
use topology::{
    ChangeReason, Command, Hold, NodeLiveness, NodeState, PlannedChange, Shares, Topology, plan, plan_ahead,
    plan_standbys,
};

use super::change::Progress;
use super::submit::unchanged;
use super::{CONCURRENT_GROUPS_MAX, Controller, FastRounds};
use crate::replicas::TOPOLOGY;
use crate::rounds::{GroupFailures, WaitReasons, awaited_replica};

/// Timeout of one step, so that a group without a quorum does not block the others.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval between the plans that only explain why no balancing move starts.
const EXPLANATION_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Repairs {
    pub(super) controller: Arc<Controller>,
    fast_rounds: FastRounds,
    /// Whether a lack of space has been logged and persists.
    lacks_space: bool,
    /// When the groups were last compared with the topology, and those that have differed since.
    pub(super) last_audit: Option<Instant>,
    pub(super) disagreeing: BTreeSet<GroupId>,
    /// Why the changes in progress wait, and why the next one does not start.
    begun_waits: WaitReasons,
    planned_waits: WaitReasons,
    last_explanation: Option<Instant>,
}

#[async_trait]
impl Job for Repairs {
    async fn round(&mut self) -> Round {
        if self.controller.replicas.leads_topology() {
            self.place_replicas().await?;
        } else {
            self.last_audit = None;
            self.begun_waits.retain(|_| false);
            self.planned_waits.retain(|_| false);
        }
        Ok(self.controller.interval())
    }

    async fn woken(&mut self) {
        self.fast_rounds.next().await;
    }
}

impl Repairs {
    pub(super) fn new(controller: &Arc<Controller>) -> Self {
        Self {
            controller: Arc::clone(controller),
            fast_rounds: FastRounds::of(controller),
            lacks_space: false,
            last_audit: None,
            disagreeing: BTreeSet::new(),
            begun_waits: WaitReasons::of("replica change"),
            planned_waits: WaitReasons::of("planned move"),
            last_explanation: None,
        }
    }

    async fn place_replicas(&mut self) -> Result<(), RoundError> {
        let controller = Arc::clone(&self.controller);
        if let Some((known, observed)) = controller.observe_known().await {
            self.warn_of_full_disks(&known, &observed);
            self.explain_planned_wait(&known, &observed);
            self.audit_if_due(&known).await?;
            if self.is_converged(&known, &observed) && !controller.may_end_rebalance(&known, &observed) {
                self.begun_waits.retain(|_| false);
                return Ok(());
            }
        }
        let Some(topology) = controller.replicas.read_topology().await? else {
            return Ok(controller.bootstrap().await?);
        };
        let observed = controller.observe(&topology).await;
        if self.is_converged(&topology, &observed) && controller.may_end_rebalance(&topology, &observed) {
            return Ok(controller.submit(&Command::SetBalancing(false)).await?);
        }
        // A group that fails must not keep the others from being repaired.
        let mut failures = GroupFailures::default();
        controller.mark_initialized(&topology, &mut failures).await;
        controller.remove_lost_nodes(&topology).await?;
        self.advance_changes(&topology, &observed, &mut failures).await;
        controller.begin_changes(&observed).await?;
        self.place_standbys(&observed).await?;
        failures.into_result()
    }

    /// Logs once that only a lack of space keeps changes from starting.
    fn warn_of_full_disks(&mut self, topology: &Topology, observed: &NodeLiveness) {
        let has_plan = |observed| !plan(topology, observed, &self.controller.limits()).is_empty();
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

    /// Logs why the next optional move does not start.
    fn explain_planned_wait(&mut self, topology: &Topology, observed: &NodeLiveness) {
        if self.last_explanation.is_some_and(|last| last.elapsed() < EXPLANATION_INTERVAL) {
            return;
        }
        self.last_explanation = Some(Instant::now());
        let next = self.controller.held_move(topology, observed);
        self.planned_waits.retain(|group| next.is_some_and(|(next, _)| next == group));
        if let Some((group, hold)) = next {
            let state = ClusterState::new(topology.clone(), Vec::new());
            self.planned_waits.set(group, &state.describe_hold(hold));
        }
    }

    /// Returns whether no change is in progress or due.
    fn is_converged(&self, topology: &Topology, observed: &NodeLiveness) -> bool {
        let limits = self.controller.limits();
        let is_stable = |group: &topology::Group| group.founder.is_none() && group.change.is_none();
        let is_lost = |node: &topology::Node| node.state == NodeState::Lost;
        topology.groups.values().all(is_stable)
            && self.disagreeing.is_empty()
            && !topology.nodes.values().any(is_lost)
            && plan(topology, observed, &limits).is_empty()
            && plan_standbys(topology, observed, &limits).is_empty()
    }

    /// Advances every change in progress, and every correction, as far as it can go now.
    async fn advance_changes(
        &mut self,
        topology: &Topology,
        observed: &NodeLiveness,
        failures: &mut GroupFailures,
    ) {
        let changing = topology.groups.iter().filter(|(_, group)| group.change.is_some());
        let mut due: Vec<GroupId> = changing.map(|(id, _)| *id).chain(self.disagreeing.clone()).collect();
        // Group 0 comes last, since changing it may end this controller's leadership.
        due.sort_by_key(|id| (*id == TOPOLOGY, *id));
        due.dedup();
        self.begun_waits.retain(|id| due.contains(&id));
        let controller = &*self.controller;
        let steps = stream::iter(due).map(|id| async move {
            let advanced = timeout(STEP_TIMEOUT, controller.advance(topology, observed, id)).await;
            (id, advanced.unwrap_or(Err(StoreError::OutcomeUnknown)))
        });
        let steps: BTreeMap<_, _> = steps.buffer_unordered(CONCURRENT_GROUPS_MAX).collect().await;
        for (id, advanced) in steps {
            match advanced {
                Ok(Progress::Agrees) => {
                    // A demoted voter has left Raft's membership, and returns as a learner.
                    let had_change = topology.groups.get(&id).is_some_and(|group| group.change.is_some());
                    if had_change && topology.sites.standby.is_some() {
                        self.disagreeing.insert(id);
                    } else {
                        self.disagreeing.remove(&id);
                    }
                }
                Ok(Progress::Continues) => {}
                Ok(Progress::Waits(reason)) => self.begun_waits.set(id, reason),
                Err(error) => match awaited_replica(&error) {
                    Some(reason) => self.begun_waits.set(id, &reason.to_string()),
                    None => {
                        self.begun_waits.set(id, &error.to_string());
                        failures.add(id, error);
                    }
                },
            }
        }
    }
}

impl Controller {
    /// Starts the changes that are due.
    async fn begin_changes(&self, observed: &NodeLiveness) -> Result<(), StoreError> {
        // The steps before took time, in which an operator may have changed their mind.
        let Some(mut topology) = self.replicas.read_topology().await? else {
            return Ok(());
        };
        let mut changes = plan(&topology, observed, &self.limits());
        if changes.iter().any(|planned| planned.reason == ChangeReason::Balance) {
            // Splits come first: balancing would move a group that is too large, and hold up its split.
            let mut splitter = self.splitter.lock().await;
            splitter.advance(self, Arc::new(topology), observed).await;
            let Some(current) = self.replicas.read_topology().await? else {
                return Ok(());
            };
            topology = current;
            changes = plan(&topology, observed, &self.limits());
        }
        let changes = self.avoid_misconfigured(changes, &topology, observed).await;
        let shares = Shares::new(&topology, &observed.disks);
        let percent = |node: Option<NodeId>| Some(shares.as_ref()?.used(node?).as_percent());
        let is_current = |now: &Topology| {
            unchanged(
                now.nodes == topology.nodes
                    && now.layout == topology.layout
                    && (now.balancing, &now.sites) == (topology.balancing, &topology.sites),
            )
        };
        for planned in changes {
            let submitted = self.submit_if(&planned.into(), &is_current).await?;
            // After a rejection too, so that the change is planned again soon.
            self.hurry();
            if !submitted.is_committed() {
                continue;
            }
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
        }
        Ok(())
    }

    /// Plans again if a node has other settings, because it would answer differently for the accounts that it gets. Automatic
    /// balancing gives it nothing. A repair uses it where no other node is as good, and `layout apply` has asked the operator.
    async fn avoid_misconfigured(
        &self,
        changes: Vec<PlannedChange>,
        topology: &Topology,
        observed: &NodeLiveness,
    ) -> Vec<PlannedChange> {
        let is_ordered =
            |planned: &PlannedChange| topology.balancing && planned.reason == ChangeReason::Balance;
        if changes.iter().all(|planned| planned.add_on.is_none() || is_ordered(planned)) {
            return changes;
        }
        let misconfigured = self.misconfigured_nodes(topology, observed).await;
        if misconfigured.is_empty() {
            return changes;
        }
        let observed = NodeLiveness { misconfigured, ..observed.clone() };
        let mut changes = plan(topology, &observed, &self.limits());
        changes.retain(|planned| match planned.add_on {
            Some(node)
                if planned.reason == ChangeReason::Balance
                    && !topology.balancing
                    && observed.misconfigured.contains(&node) =>
            {
                tracing::debug!(
                    group = planned.group.0,
                    node = node.0,
                    "not balancing to a node whose settings differ or are unknown"
                );
                false
            }
            Some(_) | None => true,
        });
        changes
    }

    /// Returns the reachable nodes whose settings differ from those of the oldest, or that do not tell theirs.
    pub(super) async fn misconfigured_nodes(
        &self,
        topology: &Topology,
        observed: &NodeLiveness,
    ) -> BTreeSet<NodeId> {
        let reachable: BTreeSet<NodeId> = topology
            .nodes
            .iter()
            .filter(|(id, node)| node.state != NodeState::Lost && !observed.unreachable.contains_key(*id))
            .map(|(id, _)| *id)
            .collect();
        let agreeing = self.replicas.nodes_with_same_settings(reachable.iter().copied().collect()).await;
        &reachable - &agreeing
    }

    /// Returns the group of the next move and what holds it back, if no move can start.
    fn held_move(&self, topology: &Topology, observed: &NodeLiveness) -> Option<(GroupId, Hold)> {
        if !plan(topology, observed, &self.limits()).is_empty() {
            return None;
        }
        let group = plan_ahead(topology, observed, &self.limits()).first()?.group;
        let hold = topology.hold_on_balancing(observed).or_else(|| topology.hold_by_voters(group, observed));
        Some((group, hold?))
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

    /// Marks new groups as initialized once they have a leader.
    async fn mark_initialized(&self, topology: &Topology, failures: &mut GroupFailures) {
        let beginning = topology.groups.iter().filter(|(_, group)| group.founder.is_some());
        let beginning: Vec<_> = beginning.map(|(id, group)| (*id, group.replicas.clone())).collect();
        let marks = stream::iter(beginning).map(|(id, placed)| async move {
            self.replicas.find_leader(id, &placed).await.ok()?;
            let error = self.submit(&Command::MarkGroupInitialized(id)).await.err()?;
            Some((id, error))
        });
        let failed: Vec<_> = marks.buffer_unordered(CONCURRENT_GROUPS_MAX).collect().await;
        for (id, error) in failed.into_iter().flatten() {
            failures.add(id, error);
        }
    }

    /// Removes lost nodes whose replicas have all been replaced.
    async fn remove_lost_nodes(&self, topology: &Topology) -> Result<(), StoreError> {
        let lost = topology.nodes.iter().filter(|(_, node)| node.state == NodeState::Lost);
        let lost: Vec<NodeId> = lost.map(|(id, _)| *id).collect();
        for id in lost {
            if topology.replicas_on(id).next().is_none() {
                self.submit(&Command::ForgetNode(id)).await?;
            }
        }
        Ok(())
    }
}
