//! `facteur layout plan`.

use cluster_state::SplitState;
use diagnosis::{ClusterState, format_groups};
use mailstore::ids::{NodeId, Slot};
use serde_json::{Value, json};
use topology::{Hold, Shares, Topology};

use super::{full_nodes, name};
use crate::arguments::size::human;
use crate::cluster_service::ClusterService;
use crate::console::Console;
use crate::error::CliError;
use crate::output::table::{Align, Column, TableWriter};
use crate::output::{Format, json};
use crate::snapshot::{ClusterSnapshot, RebalancePlan, ReplicaChange};

const STEP_COLUMNS: [Column; 7] = [
    ("GROUP", Align::Right),
    ("FROM", Align::Left),
    ("TO", Align::Left),
    ("REASON", Align::Left),
    ("MAIL", Align::Right),
    ("STARTED", Align::Left),
    ("WAITS BECAUSE", Align::Left),
];

const NODE_COLUMNS: [Column; 8] = [
    ("NODE", Align::Left),
    ("STATE", Align::Left),
    ("REPLICAS", Align::Right),
    ("PLANNED", Align::Right),
    ("LEADS", Align::Right),
    ("PLANNED", Align::Right),
    ("USED", Align::Right),
    ("PLANNED", Align::Right),
];

const SPLIT_COLUMNS: [Column; 8] = [
    ("SPLIT GROUP", Align::Right),
    ("NEW GROUP", Align::Right),
    ("MAIL", Align::Right),
    ("COUNTED", Align::Right),
    ("LIMIT", Align::Right),
    ("SLOTS LEFT", Align::Right),
    ("BATCH COPIED", Align::Right),
    ("WAITS BECAUSE", Align::Left),
];

pub(super) async fn run(
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let snapshot = ClusterSnapshot::take(service).await?;
    for node in snapshot.silent().keys() {
        writeln!(console.errors, "warning: {} does not respond", snapshot.name(*node))?;
    }
    let plan = snapshot.rebalance_plan();
    let end = ClusterSnapshot(ClusterState { topology: plan.end.clone(), reports: snapshot.reports.clone() });
    for cause in full_nodes(&end, &end.full_rebalance_plan().steps).values() {
        writeln!(console.errors, "warning: {cause}")?;
    }
    show(&snapshot, &plan, format, console)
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

pub(super) fn show(
    snapshot: &ClusterSnapshot,
    rebalance_plan: &RebalancePlan,
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if format == Format::Json {
        return Ok(json::write_value(console.output, &value(snapshot, rebalance_plan))?);
    }
    let splits = snapshot.splits();
    if !splits.is_empty() {
        show_splits(snapshot, &splits, console)?;
    }
    if !rebalance_plan.steps.is_empty() {
        show_steps(snapshot, &rebalance_plan.steps, console)?;
    } else if !snapshot.full_rebalance_plan().steps.is_empty() {
        writeln!(console.output, "Replicas need to move, but no move can start now.\n")?;
    } else if splits.is_empty() {
        writeln!(console.output, "Nothing to move.\n")?;
    }
    show_nodes(snapshot, rebalance_plan, console)?;
    let layout = &snapshot.topology.layout;
    if let Some(groups) = format_groups(&layout.pinned.iter().copied().collect::<Vec<_>>()) {
        writeln!(console.output, "\nPinned against balancing (group unpin): {groups}.")?;
    }
    if !layout.stuck.is_empty() {
        let slots = stuck_slots(snapshot);
        writeln!(
            console.output,
            "\nSlots that failed to move, and that splits leave alone (group move-slots --account): {slots}."
        )?;
    }
    if layout.is_paused {
        writeln!(console.output, "\nThe layout is paused (layout resume).")?;
    }
    Ok(())
}

fn stuck_slots(state: &ClusterState) -> String {
    let describe = |slot: Slot| match state.stuck_account(slot) {
        Some(account) => format!("{} ({account})", slot.0),
        None => slot.0.to_string(),
    };
    let slots: Vec<_> = state.topology.layout.stuck.iter().map(describe).collect();
    slots.join(", ")
}

fn show_splits(
    snapshot: &ClusterSnapshot,
    splits: &[SplitState],
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut table = TableWriter::begin(console.output, SPLIT_COLUMNS);
    let cell = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let limit = cell(snapshot.split_limit().map(human));
    for split in splits {
        table.push([
            split.from.0.to_string(),
            cell(split.to.map(|to| to.0.to_string())),
            snapshot.size_cell(split.from),
            cell(split.bytes.map(human)),
            limit.clone(),
            cell(split.to.map(|_| split.slots_left.to_string())),
            cell(split.batch.map(|(copied, size)| format!("{} of {}", human(copied), human(size)))),
            cause(snapshot, split.hold).unwrap_or_default(),
        ])?;
    }
    table.finish()?;
    Ok(writeln!(console.output)?)
}

fn show_steps(
    snapshot: &ClusterSnapshot,
    steps: &[ReplicaChange],
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let observed = snapshot.observed();
    let mut table = TableWriter::begin(console.output, STEP_COLUMNS);
    for step in steps {
        table.push([
            step.group.0.to_string(),
            name(snapshot, step.from),
            name(snapshot, step.to),
            step.reason.to_owned(),
            snapshot.size_cell(step.group),
            if step.begun { "yes" } else { "" }.to_owned(),
            cause(snapshot, snapshot.hold_on(step, &observed)).unwrap_or_default(),
        ])?;
    }
    table.finish()?;
    Ok(writeln!(console.output)?)
}

fn show_nodes(
    snapshot: &ClusterSnapshot,
    rebalance_plan: &RebalancePlan,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let [now, then] = shares(snapshot, rebalance_plan);
    let cell = |shares, node| {
        percent(snapshot, shares, node).map_or_else(|| "-".to_owned(), |percent| format!("{percent}%"))
    };
    let mut table = TableWriter::begin(console.output, NODE_COLUMNS);
    for (id, node) in &snapshot.topology.nodes {
        table.push([
            node.name.clone(),
            node.state.as_str().to_owned(),
            snapshot.topology.replicas_on(*id).count().to_string(),
            rebalance_plan.end.replicas_on(*id).count().to_string(),
            snapshot.leads(*id).to_string(),
            planned_leader_count(&rebalance_plan.end, *id).to_string(),
            cell(now.as_ref(), *id),
            cell(then.as_ref(), *id),
        ])?;
    }
    Ok(table.finish()?)
}

fn value(snapshot: &ClusterSnapshot, rebalance_plan: &RebalancePlan) -> Value {
    let observed = snapshot.observed();
    let [now, then] = shares(snapshot, rebalance_plan);
    let step = |step: &ReplicaChange| {
        json!({
            "group": step.group.0,
            "from": step.from.map(|node| snapshot.name(node)),
            "to": step.to.map(|node| snapshot.name(node)),
            "why": step.reason,
            "content_bytes": snapshot.known_size(step.group),
            "begun": step.begun,
            "waits_because": cause(snapshot, snapshot.hold_on(step, &observed)),
        })
    };
    let node = |id: &NodeId| {
        json!({
            "node": snapshot.name(*id),
            "replicas": snapshot.topology.replicas_on(*id).count(),
            "replicas_then": rebalance_plan.end.replicas_on(*id).count(),
            "leads": snapshot.leads(*id),
            "leads_then": planned_leader_count(&rebalance_plan.end, *id),
            "used_percent": percent(snapshot, now.as_ref(), *id),
            "used_percent_then": percent(snapshot, then.as_ref(), *id),
        })
    };
    let stuck_account =
        |slot: Slot| Some(json!({ "slot": slot.0, "account": snapshot.stuck_account(slot)? }));
    json!({
        "changes": rebalance_plan.steps.iter().map(step).collect::<Vec<_>>(),
        "nodes": snapshot.topology.nodes.keys().map(node).collect::<Vec<_>>(),
        "splits": snapshot.splits().iter().map(|split| split_value(snapshot, split)).collect::<Vec<_>>(),
        "pinned": snapshot.topology.layout.pinned.iter().map(|group| group.0).collect::<Vec<_>>(),
        "split_limit_bytes": snapshot.split_limit(),
        "stuck_accounts": snapshot.topology.layout.stuck.iter().filter_map(stuck_account).collect::<Vec<_>>(),
        "stuck_slots": snapshot.topology.layout.stuck.iter().map(|slot| slot.0).collect::<Vec<_>>(),
        "paused": snapshot.topology.layout.is_paused,
    })
}

pub(crate) fn split_value(state: &ClusterState, split: &SplitState) -> Value {
    json!({
        "group": split.from.0,
        "new_group": split.to.map(|to| to.0),
        "slots_left": split.to.map(|_| split.slots_left),
        "counted_bytes": split.bytes,
        "batch_bytes": split.batch.map(|(_, size)| size),
        "batch_copied_bytes": split.batch.map(|(copied, _)| copied),
        "waits_because": cause(state, split.hold),
    })
}

fn cause(state: &ClusterState, hold: Option<Hold>) -> Option<String> {
    hold.map(|hold| state.describe_hold(hold))
}

/// Returns the shares now, and after the plan.
fn shares(state: &ClusterState, plan: &RebalancePlan) -> [Option<Shares>; 2] {
    [state.shares(), Shares::new(&plan.end, &state.observed().disks)]
}

fn percent(state: &ClusterState, shares: Option<&Shares>, node: NodeId) -> Option<u64> {
    if !state.is_reachable(node) {
        return None;
    }
    Some(shares?.used(node).as_percent())
}

#[cfg(test)]
mod tests {
    use mailstore::GroupId;
    use rpc::{LayoutReport, StuckAccount, UsageReport};
    use topology::FeatureLevel;

    use super::*;

    #[test]
    fn plan_names_an_account_of_each_stuck_slot_that_has_one() {
        let (mut topology, mut reports) = simulation::three_nodes(FeatureLevel::NEWEST, Some(0));
        topology.layout.stuck = [Slot(5), Slot(7)].into_iter().collect();
        let usage = UsageReport {
            group: GroupId(1),
            slot_count: 0,
            slots: Vec::new(),
            awaits_backup: false,
            grown_bytes: 0,
            stuck_accounts: vec![StuckAccount { slot: 5, account: "anna@example.org".to_owned() }],
        };
        reports[0].layout = Some(LayoutReport { usage: vec![usage], ..LayoutReport::default() });
        let snapshot = ClusterSnapshot(ClusterState::new(topology, reports));
        assert_eq!(stuck_slots(&snapshot), "5 (anna@example.org), 7");
        let plan = value(&snapshot, &snapshot.rebalance_plan());
        assert_eq!(plan["stuck_accounts"], json!([{ "slot": 5, "account": "anna@example.org" }]));
    }
}
