//! `facteur layout`.

mod watch;

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, Subcommand};
use diagnosis::ClusterState;
use mailstore::ids::NodeId;
use serde_json::{Value, json};
use topology::{Command, NodeState, Topology};

use super::node::POLL_INTERVAL;
use super::quorum::{self, Disruption, ForceArguments};
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::cluster_service::ClusterService;
use crate::console::Console;
use crate::error::CliError;
use crate::output::progress::{Part, Progress};
use crate::output::table::{Align, Column, TableWriter};
use crate::output::{Format, confirm, json};
use crate::snapshot::{ClusterSnapshot, RebalancePlan, ReplicaChange};

/// Subcommands of `layout`.
#[derive(Clone, Debug, Subcommand)]
pub enum LayoutCommand {
    /// Show what `apply` would do, without changing anything
    Plan,
    /// Rebalance replicas across nodes and wait for completion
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
}

/// Whether to wait for completion.
#[derive(Clone, Copy, Debug, Args)]
pub struct WaitArguments {
    /// Start the operation without waiting for it to finish
    #[arg(long)]
    pub(crate) no_wait: bool,
}

const STEP_COLUMNS: [Column; 6] = [
    ("GROUP", Align::Right),
    ("FROM", Align::Left),
    ("TO", Align::Left),
    ("REASON", Align::Left),
    ("MAIL", Align::Right),
    ("STARTED", Align::Left),
];

const NODE_COLUMNS: [Column; 6] = [
    ("NODE", Align::Left),
    ("STATE", Align::Left),
    ("REPLICAS", Align::Right),
    ("PLANNED", Align::Right),
    ("LEADS", Align::Right),
    ("PLANNED", Align::Right),
];

pub(crate) async fn run(
    command: &LayoutCommand,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        LayoutCommand::Plan => {
            let snapshot = ClusterSnapshot::take(service).await?;
            for node in snapshot.silent().keys() {
                writeln!(
                    console.errors,
                    "warning: {} does not respond",
                    snapshot.name(*node)
                )?;
            }
            let plan = snapshot.rebalance_plan();
            let end = ClusterSnapshot(ClusterState {
                topology: plan.end.clone(),
                reports: snapshot.reports.clone(),
            });
            for cause in full_nodes(&end, &end.full_rebalance_plan().steps).values() {
                writeln!(console.errors, "warning: {cause}")?;
            }
            show(&snapshot, &plan, format, console)
        }
        LayoutCommand::Watch => watch::run(format, service, console).await,
        LayoutCommand::Apply { consent, wait, force } => {
            apply((*consent, *wait, *force), format, service, console).await
        }
    }
}

fn name(snapshot: &ClusterSnapshot, node: Option<NodeId>) -> String {
    node.map_or_else(|| "-".to_owned(), |node| snapshot.name(node))
}

/// Returns how many groups the node will lead in the final layout.
fn planned_leader_count(end: &Topology, node: NodeId) -> usize {
    let preferred = end.preferred_leaders();
    let leads = |(group, replica)| {
        let group = end.groups.get(group)?;
        group.replicas.get(replica)
    };
    preferred.iter().filter(|led| leads(*led) == Some(&node)).count()
}

fn show(
    snapshot: &ClusterSnapshot,
    rebalance_plan: &RebalancePlan,
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if format == Format::Json {
        return Ok(json::write_value(
            console.output,
            &value(snapshot, rebalance_plan),
        )?);
    }
    if rebalance_plan.steps.is_empty() {
        let summary = match snapshot.full_rebalance_plan().steps.is_empty() {
            true => "Nothing to move.",
            false => "Replicas need to move, but no move can start now.",
        };
        writeln!(console.output, "{summary}\n")?;
    } else {
        let mut table = TableWriter::begin(console.output, STEP_COLUMNS);
        for step in &rebalance_plan.steps {
            table.push([
                step.group.0.to_string(),
                name(snapshot, step.from),
                name(snapshot, step.to),
                step.reason.to_owned(),
                snapshot.size_cell(step.group),
                if step.begun { "yes" } else { "" }.to_owned(),
            ])?;
        }
        table.finish()?;
        writeln!(console.output)?;
    }
    let mut table = TableWriter::begin(console.output, NODE_COLUMNS);
    for (id, node) in &snapshot.topology.nodes {
        table.push([
            node.name.clone(),
            node.state.as_str().to_owned(),
            snapshot.topology.replicas_on(*id).count().to_string(),
            rebalance_plan.end.replicas_on(*id).count().to_string(),
            snapshot.leads(*id).to_string(),
            planned_leader_count(&rebalance_plan.end, *id).to_string(),
        ])?;
    }
    Ok(table.finish()?)
}

fn value(snapshot: &ClusterSnapshot, rebalance_plan: &RebalancePlan) -> Value {
    let step = |step: &ReplicaChange| {
        json!({
            "group": step.group.0,
            "from": step.from.map(|node| snapshot.name(node)),
            "to": step.to.map(|node| snapshot.name(node)),
            "why": step.reason,
            "content_bytes": snapshot.known_size(step.group),
            "begun": step.begun,
        })
    };
    let node = |id: &NodeId| {
        json!({
            "node": snapshot.name(*id),
            "replicas": snapshot.topology.replicas_on(*id).count(),
            "replicas_then": rebalance_plan.end.replicas_on(*id).count(),
            "leads": snapshot.leads(*id),
            "leads_then": planned_leader_count(&rebalance_plan.end, *id),
        })
    };
    json!({
        "changes": rebalance_plan.steps.iter().map(step).collect::<Vec<_>>(),
        "nodes": snapshot.topology.nodes.keys().map(node).collect::<Vec<_>>(),
    })
}

async fn apply(
    (consent, wait, force): (ConsentArguments, WaitArguments, ForceArguments),
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let snapshot = ClusterSnapshot::take(service).await?;
    let rebalance_plan = snapshot.rebalance_plan();
    if rebalance_plan.steps.is_empty() {
        service.submit(Command::SetBalancing(false)).await??;
        check_moves(&snapshot, &snapshot, &snapshot.full_rebalance_plan().steps)?;
        check_zones(&snapshot.topology)?;
        return confirm(format, console, "Nothing to move.");
    }
    quorum::require(Disruption::Moves(&rebalance_plan.steps), force, service, console).await?;
    if !consent.yes {
        show(&snapshot, &rebalance_plan, Format::Table, console)?;
        console.output.flush()?;
    }
    consent.obtain(
        console.prompt,
        "The replicas listed above will be moved.",
        Answer::Open("yes"),
    )?;
    quorum::submit(Command::SetBalancing(true), force, service).await?;
    if wait.no_wait {
        let sentence = "Rebalancing started; `facteur layout watch` shows its progress.";
        return confirm(format, console, sentence);
    }
    writeln!(
        console.errors,
        "Ctrl-C only stops the progress display; rerun the command to resume it"
    )?;
    let mut progress = Progress::begin("changes", console);
    let mut reported = BTreeSet::new();
    let (end, left) = loop {
        let now = ClusterSnapshot::take(service).await?;
        let left = steps_left(&now, &rebalance_plan.steps);
        progress.show(&parts(&now, &left), console)?;
        if now.rebalance_plan().steps.is_empty() {
            break (now, left);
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
    check_moves(&snapshot, &end, &left)?;
    check_zones(&end.topology)?;
    confirm(format, console, "The replicas are balanced.")
}

/// Describes the destinations that lack the space for one of the steps.
fn full_nodes(snapshot: &ClusterSnapshot, steps: &[ReplicaChange]) -> BTreeMap<NodeId, String> {
    let budget = snapshot.space();
    let full = steps
        .iter()
        .filter_map(|step| step.to.filter(|to| !budget.fits(step.group, *to)));
    let describe = |node| {
        (
            node,
            format!("{} lacks the disk space for more replicas", snapshot.name(node)),
        )
    };
    full.map(describe).collect()
}

/// Returns the steps that are not done. They include those that the planner has dropped because their destination is
/// unreachable or accepts no more replicas.
fn steps_left(now: &ClusterSnapshot, planned: &[ReplicaChange]) -> Vec<ReplicaChange> {
    let mut left = now.full_rebalance_plan().steps;
    let is_dropped = |step: &&ReplicaChange| {
        let Some(to) = step.to else { return false };
        let is_active = now
            .topology
            .nodes
            .get(&to)
            .is_some_and(|node| node.state == NodeState::Active);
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
    let silent = end
        .silent()
        .into_keys()
        .filter(|node| state(node) != Some(NodeState::Lost));
    let mut causes: BTreeMap<NodeId, String> = silent
        .map(|node| (node, format!("{} does not respond", end.name(node))))
        .collect();
    causes.extend(full_nodes(end, left));
    let destinations = left.iter().filter_map(|step| step.to);
    for node in destinations.filter(|node| state(node) != Some(NodeState::Active)) {
        let state = state(&node).map_or("removed", |state| state.as_str());
        causes.insert(node, format!("{} is {state}", start.name(node)));
    }
    Err(CliError::MovesLeft {
        count: left.len(),
        causes: causes.into_values().collect(),
    })
}

/// Fails if voters still share a zone because the nodes that could take them accept no replicas now.
fn check_zones(topology: &Topology) -> Result<(), CliError> {
    match topology.zone_violations().is_empty() {
        true => Ok(()),
        false => Err(CliError::InvalidState(
            "voters still share a zone: their group has no quorum, or the nodes of the other zones are cordoned, drained \
             or unreachable (cluster status, cluster members)",
        )),
    }
}

fn parts(snapshot: &ClusterSnapshot, steps: &[ReplicaChange]) -> Vec<Part> {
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
    steps.iter().map(part).collect()
}
