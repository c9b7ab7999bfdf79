//! `facteur layout`.

pub(super) mod plan;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::{Args, Subcommand};
use cluster_state::{SplitState, format_groups};
use mailstore::ids::NodeId;
use tokio::time::Instant;
use topology::{Command, Hold, LayoutStep, NodeState, Topology};

use super::node::POLL_INTERVAL;
use super::quorum::{self, Disruption, ForceArguments};
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::ClusterService;
use crate::console::Console;
use crate::error::CliError;
use crate::output::progress::{Part, Progress};
use crate::output::{Format, confirm};
use crate::snapshot::{ClusterSnapshot, ReplicaChange};

/// How long `apply` waits for a node to free the space of replicas that have left it. Nodes compact once a minute.
const COMPACTION_TIME_MAX: Duration = Duration::from_secs(90);

/// Subcommands of `layout`.
#[derive(Clone, Debug, Subcommand)]
pub enum LayoutCommand {
    /// Show what `apply` would do, without changing anything
    Plan,
    /// Balance the disks, split the groups that are too large, and wait for completion
    Apply {
        #[command(flatten)]
        consent: ConsentArguments,
        #[command(flatten)]
        wait: WaitArguments,
        #[command(flatten)]
        force: ForceArguments,
    },
    /// Show the progress and remaining time of repairs and moves until they end, without changing anything
    Watch,
    /// Start no more balancing moves or splits; repairs and decommissions continue
    Pause,
    /// End a pause
    Resume,
}

/// Whether to wait for completion.
#[derive(Clone, Copy, Debug, Args)]
pub struct WaitArguments {
    /// Start the operation without waiting for it to finish
    #[arg(long)]
    pub(crate) no_wait: bool,
}

pub(crate) async fn run(
    command: &LayoutCommand,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        LayoutCommand::Plan => plan::run(format, service, console).await,
        LayoutCommand::Pause => {
            change_layout(LayoutStep::SetPaused(true), service).await?;
            let sentence = "Paused. Moves that have begun will finish, and repairs and decommissions continue. No filling disk is \
                            relieved until `facteur layout resume`.";
            confirm(format, console, sentence)
        }
        LayoutCommand::Resume => {
            change_layout(LayoutStep::SetPaused(false), service).await?;
            confirm(format, console, "Resumed.")
        }
        LayoutCommand::Watch => watch::run(format, service, console).await,
        LayoutCommand::Apply { consent, wait, force } => {
            apply(*consent, *wait, *force, format, service, console).await
        }
    }
}

pub(super) async fn change_layout(step: LayoutStep, service: &dyn ClusterService) -> Result<(), CliError> {
    service.submit(Command::Layout(step)).await??;
    Ok(())
}

/// Takes a snapshot in which the leaders have measured their groups. Fails if the layout is paused.
async fn unpaused_snapshot(service: &dyn ClusterService) -> Result<ClusterSnapshot, CliError> {
    loop {
        let snapshot = ClusterSnapshot::take(service).await?;
        if snapshot.topology.layout.is_paused {
            return Err(CliError::InvalidState(
                "the layout is paused; run `facteur layout resume`, then repeat this command",
            ));
        }
        if !snapshot.is_measuring() || !snapshot.topology.moves.is_empty() {
            return Ok(snapshot);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the splits that have begun or can ever begin.
fn open_splits(snapshot: &ClusterSnapshot) -> Vec<SplitState> {
    let mut splits = snapshot.splits();
    splits.retain(|split| split.hold != Some(Hold::GroupLimit));
    splits
}

/// Returns what the next step waits for, if nothing is moving.
fn standstill(now: &ClusterSnapshot, steps: &[ReplicaChange], splits: &[SplitState]) -> Option<String> {
    let of_step = || now.hold_on(steps.first()?, &now.observed());
    let hold = splits.first().map_or_else(of_step, |split| split.hold)?;
    (now.topology.changes_in_progress() == 0).then(|| now.describe_hold(hold))
}

/// Fails if nothing moves, and every split waits for something that only an operator can change.
fn check_splits(now: &ClusterSnapshot, splits: &[SplitState]) -> Result<(), CliError> {
    let lasting = |split: &SplitState| {
        let hold = split.hold.filter(|hold| hold.is_lasting())?;
        Some(format!("group {} is not split, because {}", split.from.0, now.describe_hold(hold)))
    };
    // Balancing may make room for a split.
    let may_move = || {
        now.topology.hold_on_balancing(&now.observed()).is_none() && !now.rebalance_plan().steps.is_empty()
    };
    match splits.iter().map(lasting).collect::<Option<Vec<_>>>() {
        Some(causes) if !causes.is_empty() && now.topology.changes_in_progress() == 0 && !may_move() => {
            Err(CliError::MovesLeft { count: causes.len(), causes })
        }
        Some(_) | None => Ok(()),
    }
}

fn name(snapshot: &ClusterSnapshot, node: Option<NodeId>) -> String {
    node.map_or_else(|| "-".to_owned(), |node| snapshot.name(node))
}

async fn apply(
    consent: ConsentArguments,
    wait: WaitArguments,
    force: ForceArguments,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let snapshot = unpaused_snapshot(service).await?;
    let rebalance_plan = snapshot.rebalance_plan();
    let splits = open_splits(&snapshot);
    check_splits(&snapshot, &splits)?;
    if rebalance_plan.steps.is_empty() && splits.is_empty() {
        service.submit(Command::SetBalancing(false)).await??;
        check_moves(&snapshot, &snapshot, &snapshot.full_rebalance_plan().steps)?;
        check_zones(&snapshot.topology)?;
        return confirm(format, console, &outcome("Nothing to move.", &snapshot));
    }
    quorum::require(Disruption::Moves(&rebalance_plan.steps), force, service, console).await?;
    if !consent.yes {
        plan::show(&snapshot, &rebalance_plan, Format::Table, console)?;
        console.output.flush()?;
    }
    let effect = if splits.is_empty() {
        "The replicas listed above will be moved."
    } else {
        "The groups listed above will be split, and the replicas balanced. Groups are never merged again."
    };
    consent.obtain(console.prompt, effect, Answer::Open("yes"))?;
    quorum::submit(Command::SetBalancing(true), force, service).await?;
    if wait.no_wait {
        let sentence = "Rebalancing started; `facteur layout watch` shows its progress.";
        return confirm(format, console, sentence);
    }
    writeln!(console.errors, "Ctrl-C only stops the progress display; rerun the command to resume it")?;
    await_balance(&snapshot, &rebalance_plan.steps, force, service, console).await?;
    confirm(format, console, &outcome("The replicas are balanced.", &snapshot))
}

/// Adds to a success message what balancing has left alone.
fn outcome(sentence: &str, snapshot: &ClusterSnapshot) -> String {
    match format_groups(&snapshot.topology.layout.pinned.iter().copied().collect::<Vec<_>>()) {
        Some(groups) => format!("{sentence} Pinned against balancing (group unpin): {groups}."),
        None => sentence.to_owned(),
    }
}

async fn await_balance(
    snapshot: &ClusterSnapshot,
    planned: &[ReplicaChange],
    force: ForceArguments,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut progress = Progress::begin("changes", console);
    let mut reported = BTreeSet::new();
    let mut causes = BTreeSet::new();
    let mut last_busy = Instant::now();
    let (end, left) = loop {
        let now = unpaused_snapshot(service).await?;
        let left = steps_left(&now, planned);
        let splits = open_splits(&now);
        check_splits(&now, &splits)?;
        progress.show(&parts(&now, &left, &splits), console)?;
        let steps = now.rebalance_plan().steps;
        if !steps.is_empty() || !splits.is_empty() {
            last_busy = Instant::now();
        } else if !awaits_compaction(&now, &left) || last_busy.elapsed() >= COMPACTION_TIME_MAX {
            break (now, left);
        }
        if let Some(cause) = standstill(&now, &steps, &splits).filter(|cause| causes.insert(cause.clone())) {
            writeln!(console.errors, "facteur: waiting, because {cause} (layout plan)")?;
        }
        let silent = now.silent();
        for node in left.iter().filter_map(|step| step.to) {
            if silent.contains_key(&node) && reported.insert(node) {
                let node = now.name(node);
                writeln!(
                    console.errors,
                    "facteur: {node} does not respond; moves to it are abandoned after `cluster.node_gone_after`"
                )?;
            }
        }
        if !now.topology.balancing {
            // The controller had finished when another node joined.
            quorum::submit(Command::SetBalancing(true), force, service).await?;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    progress.end();
    service.submit(Command::SetBalancing(false)).await??;
    check_moves(snapshot, &end, &left)?;
    check_zones(&end.topology)
}

/// Returns whether a balancing move waits for space. By its share, the destination has that space, so garbage takes it.
fn awaits_compaction(now: &ClusterSnapshot, left: &[ReplicaChange]) -> bool {
    let balancing: Vec<_> =
        left.iter().filter(|step| step.reason == ReplicaChange::BALANCE).cloned().collect();
    now.shares().is_some() && !full_nodes(now, &balancing).is_empty()
}

/// Describes the destinations that lack the space for one of the steps.
fn full_nodes(snapshot: &ClusterSnapshot, steps: &[ReplicaChange]) -> BTreeMap<NodeId, String> {
    let budget = snapshot.space();
    let lacks_space = |step: &ReplicaChange, to: NodeId| {
        !budget.fits(step.group, to)
            || (step.reason == ReplicaChange::BALANCE
                && !step.begun
                && !budget.leaves_room(to, budget.size(step.group)))
    };
    let full = steps.iter().filter_map(|step| step.to.filter(|to| lacks_space(step, *to)));
    let describe = |node| (node, format!("{} lacks the disk space for more replicas", snapshot.name(node)));
    full.map(describe).collect()
}

/// Returns the steps that are not done. They include those that the planner has dropped because their destination is
/// unreachable or accepts no more replicas.
fn steps_left(now: &ClusterSnapshot, planned: &[ReplicaChange]) -> Vec<ReplicaChange> {
    let mut left = now.full_rebalance_plan().steps;
    let is_dropped = |step: &&ReplicaChange| {
        let Some(to) = step.to else { return false };
        let is_active = now.topology.nodes.get(&to).is_some_and(|node| node.state == NodeState::Active);
        let has_replica = now.topology.replicas_on(to).any(|(group, _)| group == step.group);
        !is_active && !has_replica
    };
    left.extend(planned.iter().filter(is_dropped).cloned());
    left
}

/// Fails if steps are left, and names the nodes that are the cause.
pub(super) fn check_moves(
    start: &ClusterSnapshot,
    end: &ClusterSnapshot,
    left: &[ReplicaChange],
) -> Result<(), CliError> {
    if left.is_empty() {
        return Ok(());
    }
    let state = |node: &NodeId| end.topology.nodes.get(node).map(|node| node.state);
    let silent = end.silent().into_keys().filter(|node| state(node) != Some(NodeState::Lost));
    let mut causes: BTreeMap<NodeId, String> =
        silent.map(|node| (node, format!("{} does not respond", end.name(node)))).collect();
    causes.extend(full_nodes(end, left));
    let destinations = left.iter().filter_map(|step| step.to);
    for node in destinations.filter(|node| state(node) != Some(NodeState::Active)) {
        let state = state(&node).map_or("removed", |state| state.as_str());
        causes.insert(node, format!("{} is {state}", start.name(node)));
    }
    Err(CliError::MovesLeft { count: left.len(), causes: causes.into_values().collect() })
}

/// Fails if voters still share a zone because the nodes that could take them accept no replicas now.
fn check_zones(topology: &Topology) -> Result<(), CliError> {
    if topology.zone_violations().is_empty() {
        Ok(())
    } else {
        Err(CliError::InvalidState(
            "voters still share a zone: their group has no quorum, or the nodes of the other zones are cordoned, drained \
             or unreachable (cluster status, cluster members)",
        ))
    }
}

fn parts(snapshot: &ClusterSnapshot, steps: &[ReplicaChange], splits: &[SplitState]) -> Vec<Part> {
    let part = |step: &ReplicaChange| {
        let moved = step.to.is_some();
        Part {
            name: format!(
                "group {}, {} to {}",
                step.group.0,
                name(snapshot, step.from),
                name(snapshot, step.to)
            ),
            bytes: if moved { snapshot.size(step.group) } else { 0 },
            copied: match (step.begun, step.is_standby) {
                (true, true) => snapshot.standby_bytes(step.group),
                (true, false) => snapshot.copied(step.group),
                (false, _) => 0,
            },
            begun: step.begun,
        }
    };
    let split = |split: &SplitState| Part {
        name: format!("split of group {}", split.from.0),
        bytes: split.batch.map_or(0, |(_, size)| size),
        copied: split.batch.map_or(0, |(copied, _)| copied),
        begun: split.to.is_some(),
    };
    steps.iter().map(part).chain(splits.iter().map(split)).collect()
}
