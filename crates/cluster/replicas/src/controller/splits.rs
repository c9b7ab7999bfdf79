//! Begins splits, starts their batches and ends them. The topology holds all their state, so any controller can continue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster_state::{ClusterState, Counting};
use jobs::{Job, Round};
use mailstore::slots::SlotSet;
use mailstore::{GroupId, StoreError};
use rpc::ClusterAdmin;
use tokio::time::Instant;
use topology::{Command, Hold, LayoutStep, NodeLiveness, SplitPlanner, Topology, nodes_to_compact};

use super::submit::{Objection, Submitted, unchanged};
use super::{Controller, FastRounds};
use crate::replicas::Reporter;
use crate::rounds::{GroupFailures, WaitReasons};

/// Bounds of the delay before a step is tried again, which doubles. A batch that is aborted may have paused writes.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(5);
const RETRY_DELAY_MAX: Duration = Duration::from_mins(10);

/// The job.
pub(super) struct Splits {
    controller: Arc<Controller>,
    fast_rounds: FastRounds,
    /// By the group that is being split.
    waits: WaitReasons,
    /// The stuck slots that have been logged.
    stuck: SlotSet,
}

/// Takes the steps of splits. The job shares it with balancing, which lets due steps go first.
#[derive(Default)]
pub(super) struct Splitter {
    /// By the new group of each split.
    attempts: BTreeMap<GroupId, Attempt>,
}

/// The last attempt at a step of one split.
struct Attempt {
    /// The slots that were left to move, which identify the step; `None` before the split.
    slots_left: Option<usize>,
    ended: Instant,
    delay: Duration,
    /// `None` until it has ended.
    outcome: Option<Result<Submitted, StoreError>>,
}

#[async_trait]
impl Job for Splits {
    async fn round(&mut self) -> Round {
        let controller = &*self.controller;
        let Some((known, observed)) = controller.observe_known().await else {
            self.waits.retain(|_| false);
            return Ok(controller.interval());
        };
        let mut splitter = controller.splitter.lock().await;
        let current = splitter.advance(controller, known, &observed).await;
        controller.request_room(&current, &observed).await;
        let mut reasons = controller.holds_on_splits(&current, &observed);
        let mut failures = GroupFailures::default();
        for to in current.dead_targets(&observed, controller.options.node_gone_after) {
            failures.note(to, controller.retire_target(&current, to).await);
        }
        log_stuck_slots(&mut self.stuck, &current.layout.stuck);
        // A step that is still due waits for its next attempt, so the outcome of its last one stands.
        for step in controller.split_steps(&current, &observed) {
            let Some(from) = source_of(&current, &step) else {
                continue;
            };
            match splitter.last_outcome(&step) {
                Some(Ok(Submitted::Rejected(Objection::Unsafe(refusal)))) => {
                    reasons.insert(from, refusal.clone());
                }
                Some(Ok(Submitted::Rejected(Objection::Invalid(rejection)))) => failures.add(from, rejection),
                Some(Err(error)) => failures.add(from, error),
                Some(Ok(Submitted::Committed | Submitted::Rejected(Objection::Outdated))) | None => {}
            }
        }
        self.waits.retain(|from| reasons.contains_key(&from));
        for (from, reason) in &reasons {
            self.waits.set(*from, reason);
        }
        failures.into_round(controller.interval())
    }

    async fn woken(&mut self) {
        self.fast_rounds.next().await;
    }
}

impl Splits {
    pub(super) fn new(controller: &Arc<Controller>) -> Self {
        Self {
            controller: Arc::clone(controller),
            fast_rounds: FastRounds::of(controller),
            waits: WaitReasons::of("split"),
            stuck: SlotSet::default(),
        }
    }
}

impl Splitter {
    /// Takes all steps that are due, and returns the topology after them. A split that ends is followed by the next at once, before
    /// balancing can move its source.
    pub(super) async fn advance(
        &mut self,
        controller: &Controller,
        mut known: Arc<Topology>,
        observed: &NodeLiveness,
    ) -> Arc<Topology> {
        self.attempts.retain(|to, _| known.layout.splits.contains_key(to) || !known.groups.contains_key(to));
        for (_, attempt) in self.attempts.iter_mut().filter(|(to, _)| known.is_moving_slots(**to)) {
            attempt.ended = Instant::now();
        }
        while let Some(command) =
            controller.split_steps(&known, observed).into_iter().find(|step| self.begin_attempt(&known, step))
        {
            let outcome = controller.submit_split_step(&command, observed).await;
            if let Some(attempt) = target_of(&command).and_then(|to| self.attempts.get_mut(&to)) {
                attempt.outcome = Some(outcome);
            }
            // The job that changes replicas reads it too, and reports a lasting failure.
            let Ok(Some(current)) = controller.replicas.read_topology().await else {
                break;
            };
            known = Arc::new(current);
        }
        known
    }

    fn last_outcome(&self, step: &Command) -> Option<&Result<Submitted, StoreError>> {
        self.attempts.get(&target_of(step)?)?.outcome.as_ref()
    }

    /// Returns whether a step may be tried now, and if so records the attempt.
    fn begin_attempt(&mut self, topology: &Topology, command: &Command) -> bool {
        let Some(to) = target_of(command) else {
            return false;
        };
        let slots_left = topology.layout.splits.get(&to).map(|split| topology.slots_left(split).count());
        let last = self.attempts.get(&to).filter(|last| last.slots_left == slots_left);
        if last.is_some_and(|last| last.ended.elapsed() < last.delay) {
            return false;
        }
        let delay = last.map_or(RETRY_DELAY_MIN, |last| (last.delay * 2).min(RETRY_DELAY_MAX));
        self.attempts.insert(to, Attempt { slots_left, ended: Instant::now(), delay, outcome: None });
        true
    }
}

impl Controller {
    /// Returns whether a group is being split, or may have to be.
    pub(super) fn has_splits_ahead(&self, topology: &Topology, observed: &NodeLiveness) -> bool {
        let planner = SplitPlanner::new(topology, observed);
        let bytes_max = self.replicas.growth().group_bytes_max(topology);
        let limit = if topology.next_group().is_some() { planner.limit(bytes_max) } else { None };
        !topology.layout.splits.is_empty()
            || limit.is_some_and(|limit| !planner.is_measured() || !planner.due(limit).is_empty())
    }

    /// Returns a planner and the size limit that it is to apply, unless no split is in progress and none may begin.
    fn split_planner<'a>(
        &self,
        topology: &'a Topology,
        observed: &'a NodeLiveness,
    ) -> Option<(SplitPlanner<'a>, u64)> {
        let growth = self.replicas.growth();
        let may_begin = growth.rebalances(topology) || topology.balancing;
        let bytes_max = if may_begin { growth.group_bytes_max(topology) } else { 0 };
        (bytes_max > 0 || !topology.layout.splits.is_empty())
            .then(|| (SplitPlanner::new(topology, observed), bytes_max))
    }

    /// Has the next probes start the thorough compaction where an optional copy waits for it.
    async fn request_room(&self, topology: &Topology, observed: &NodeLiveness) {
        let bytes_max = self.split_planner(topology, observed).map_or(0, |(_, bytes_max)| bytes_max);
        let nodes = nodes_to_compact(topology, observed, &self.limits(), bytes_max);
        let short_of_room = &mut self.liveness.lock().await.short_of_room;
        for node in nodes.difference(short_of_room) {
            tracing::info!(
                node = node.0,
                "compacting a node thoroughly, because a split or a move waits for room there"
            );
        }
        *short_of_room = nodes;
    }

    fn split_steps(&self, topology: &Topology, observed: &NodeLiveness) -> Vec<Command> {
        self.split_planner(topology, observed)
            .map(|(planner, bytes_max)| planner.plan(bytes_max))
            .unwrap_or_default()
    }

    /// Returns why the planner holds back the splits in progress and that of the largest group, by the group to be split.
    fn holds_on_splits(&self, topology: &Topology, observed: &NodeLiveness) -> BTreeMap<GroupId, String> {
        let Some((planner, bytes_max)) = self.split_planner(topology, observed) else {
            return BTreeMap::new();
        };
        // A split whose batch is moving does not wait.
        let resting = topology.layout.splits.iter().filter(|(to, _)| !topology.is_moving_slots(**to));
        let begun = resting.filter_map(|(to, split)| Some((split.from, planner.advance(*to, split).err()?)));
        let next = planner.limit(bytes_max).and_then(|limit| {
            let from = *planner.due(limit).first()?;
            Some((from, planner.begin(from, limit).err()?))
        });
        let holds: Vec<(GroupId, Hold)> = begun.chain(next).collect();
        if holds.is_empty() {
            return BTreeMap::new();
        }
        let state = ClusterState::new(topology.clone(), Vec::new());
        holds.into_iter().map(|(from, hold)| (from, state.describe_hold(hold))).collect()
    }

    /// Commits a step if it is still planned, and passes the checks of an administrator's command.
    async fn submit_split_step(
        &self,
        command: &Command,
        observed: &NodeLiveness,
    ) -> Result<Submitted, StoreError> {
        if let Command::Layout(LayoutStep::BeginSplit(new)) = command
            && let Some(topology) = self.replicas.read_topology().await?
        {
            let misconfigured = self.misconfigured_nodes(&topology, observed).await;
            if let Some(node) = new.nodes.iter().find(|node| misconfigured.contains(*node)) {
                let name = ClusterState::new(topology, Vec::new()).name(*node);
                let refusal = format!("the settings of {name} differ from the other nodes', or are unknown");
                return Ok(Submitted::Rejected(Objection::Unsafe(refusal)));
            }
        }
        let reports = Reporter::new(self.replicas.clone()).report().await?;
        let is_safe = |now: &Topology| {
            unchanged(self.split_steps(now, observed).contains(command))?;
            let state = ClusterState::new(now.clone(), reports.clone());
            state
                .check_command(command, Some(Counting::UpToDate))
                .map_err(|refusal| Objection::Unsafe(refusal.to_string()))
        };
        let submitted = self.submit_if(command, &is_safe).await?;
        if submitted.is_committed() {
            log_step(command);
            self.hurry();
        }
        Ok(submitted)
    }
}

/// Returns the group that a command splits.
fn source_of(topology: &Topology, command: &Command) -> Option<GroupId> {
    if let Command::Layout(LayoutStep::BeginSplit(new)) = command {
        return Some(new.split.from);
    }
    Some(topology.layout.splits.get(&target_of(command)?)?.from)
}

/// Returns the new group of the split that a command belongs to.
fn target_of(command: &Command) -> Option<GroupId> {
    match command {
        Command::Layout(LayoutStep::BeginSplit(new)) => Some(new.to),
        Command::Layout(LayoutStep::EndSplit(to)) | Command::BeginSlotMove { to, .. } => Some(*to),
        _ => None,
    }
}

fn log_stuck_slots(logged: &mut SlotSet, stuck: &SlotSet) {
    for slot in stuck.iter().filter(|slot| !logged.contains(*slot)) {
        tracing::warn!(slot = slot.0, "a slot has failed to move three times; splits leave it alone");
    }
    logged.clone_from(stuck);
}

fn log_step(command: &Command) {
    match command {
        Command::Layout(LayoutStep::BeginSplit(new)) => tracing::info!(
            from = new.split.from.0,
            to = new.to.0,
            slots = new.split.slots.len(),
            nodes = ?new.nodes.iter().map(|node| node.0).collect::<Vec<_>>(),
            "splitting a group that has grown too large"
        ),
        Command::BeginSlotMove { slots, to } => {
            tracing::info!(to = to.0, slots = slots.len(), "moving a batch of a split");
        }
        Command::Layout(LayoutStep::EndSplit(to)) => tracing::info!(to = to.0, "split completed"),
        _ => {}
    }
}
