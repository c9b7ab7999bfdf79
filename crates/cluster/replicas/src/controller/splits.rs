//! Begins splits, starts their batches and ends them. The topology holds all their state, so any controller can continue.

use std::sync::Arc;
use std::time::Duration;

use cluster_state::{ClusterState, Counting};
use mailstore::{GroupId, StoreError};
use rpc::ClusterAdmin;
use tokio::time::Instant;
use topology::{Command, LayoutStep, NodeLiveness, SplitPlanner, Topology};

use super::{Controller, FAST_ROUNDS, unchanged};
use crate::replicas::Reporter;

/// Bounds of the delay before a step is tried again, which doubles. A batch that is aborted may have paused writes.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(5);
const RETRY_DELAY_MAX: Duration = Duration::from_mins(10);

/// The last attempt at a step of one split.
pub(super) struct Attempt {
    /// The slots that were left to move, which identify the step; `None` before the split.
    slots_left: Option<usize>,
    ended: Instant,
    delay: Duration,
}

impl Controller {
    /// Takes all steps that are due. A split that ends is followed by the next at once, before balancing can move its source.
    pub(super) async fn advance_splits(
        &mut self,
        mut known: Arc<Topology>,
        observed: &NodeLiveness,
    ) -> Result<(), StoreError> {
        self.split_attempts
            .retain(|to, _| known.layout.splits.contains_key(to) || !known.groups.contains_key(to));
        for (_, attempt) in self
            .split_attempts
            .iter_mut()
            .filter(|(to, _)| known.is_moving_slots(**to))
        {
            attempt.ended = Instant::now();
        }
        while let Some(command) = self
            .split_steps(&known, observed)
            .into_iter()
            .find(|step| self.begin_attempt(&known, step))
        {
            self.submit_split_step(&command, observed).await?;
            self.fast_rounds_left = FAST_ROUNDS;
            let Some(current) = self.replicas.read_topology().await? else {
                break;
            };
            known = Arc::new(current);
        }
        Ok(())
    }

    /// Returns whether a group is being split, or may have to be.
    pub(super) fn has_splits_ahead(&self, topology: &Topology, observed: &NodeLiveness) -> bool {
        let planner = SplitPlanner::new(topology, observed);
        let limit = planner
            .limit(self.options.group_bytes_max)
            .filter(|_| topology.next_group().is_some());
        !topology.layout.splits.is_empty()
            || limit.is_some_and(|limit| !planner.is_measured() || !planner.due(limit).is_empty())
    }

    fn split_steps(&self, topology: &Topology, observed: &NodeLiveness) -> Vec<Command> {
        let may_begin = self.options.rebalances || topology.balancing;
        let bytes_max = if may_begin {
            self.options.group_bytes_max
        } else {
            0
        };
        if bytes_max == 0 && topology.layout.splits.is_empty() {
            return Vec::new();
        }
        SplitPlanner::new(topology, observed).plan(bytes_max)
    }

    /// Returns whether a step may be tried now, and if so records the attempt.
    fn begin_attempt(&mut self, topology: &Topology, command: &Command) -> bool {
        let Some(to) = target_of(command) else {
            return false;
        };
        let slots_left = topology
            .layout
            .splits
            .get(&to)
            .map(|split| topology.slots_left(split).count());
        let last = self
            .split_attempts
            .get(&to)
            .filter(|last| last.slots_left == slots_left);
        if last.is_some_and(|last| last.ended.elapsed() < last.delay) {
            return false;
        }
        let delay = last.map_or(RETRY_DELAY_MIN, |last| (last.delay * 2).min(RETRY_DELAY_MAX));
        self.split_attempts.insert(
            to,
            Attempt {
                slots_left,
                ended: Instant::now(),
                delay,
            },
        );
        true
    }

    /// Commits a step if it is still planned, and passes the checks of an administrator's command.
    async fn submit_split_step(&self, command: &Command, observed: &NodeLiveness) -> Result<(), StoreError> {
        let reports = Reporter::new(self.replicas.clone()).report().await?;
        let is_safe = |now: &Topology| {
            unchanged(self.split_steps(now, observed).contains(command))?;
            let state = ClusterState::new(now.clone(), reports.clone());
            state
                .check_command(command, Some(Counting::UpToDate))
                .map_err(|refusal| {
                    tracing::info!(to = target_of(command).map(|to| to.0), %refusal, "a split waits");
                    StoreError::unavailable("the next step of a split is not safe yet")
                })
        };
        self.submit_if(command, &is_safe).await?;
        log_step(command);
        Ok(())
    }
}

/// Returns the new group of the split that a command belongs to.
fn target_of(command: &Command) -> Option<GroupId> {
    match command {
        Command::Layout(LayoutStep::BeginSplit(new)) => Some(new.to),
        Command::Layout(LayoutStep::EndSplit(to)) | Command::BeginSlotMove { to, .. } => Some(*to),
        _ => None,
    }
}

fn log_step(command: &Command) {
    match command {
        Command::Layout(LayoutStep::BeginSplit(new)) => tracing::info!(
            from = new.split.from.0,
            to = new.to.0,
            slots = new.split.slots.len(),
            nodes = ?Vec::from_iter(new.nodes.iter().map(|node| node.0)),
            "splitting a group that has grown too large"
        ),
        Command::BeginSlotMove { slots, to } => {
            tracing::info!(to = to.0, slots = slots.len(), "moving a batch of a split");
        }
        Command::Layout(LayoutStep::EndSplit(to)) => tracing::info!(to = to.0, "split completed"),
        _ => {}
    }
}
