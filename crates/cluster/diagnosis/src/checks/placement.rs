//! Disks that are filling and groups that are too large, and how the space that the cluster already has would help.

use std::time::Duration;

use host::size::human;
use mailstore::GroupId;
use mailstore::ids::NodeId;
use topology::{Hold, NodeState, Share, SplitPlanner, Topology};

use crate::fix::{Fix, word};
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::{ClusterState, format_groups};

/// The recommended `cluster.group_bytes_max`.
const GROUP_BYTES_MAX: u64 = 500 << 30;
/// Splits are not recommended for a smaller group.
const GROUP_BYTES_MIN: u64 = 1 << 30;
/// A node below this share could take a part of a group.
const ROOMY: Share = Share::percent(75);
/// A longer pause of the layout has probably been forgotten.
const PAUSE_TIME_MAX: Duration = Duration::from_hours(24);
/// The fix of a problem that the cluster is already working on. The command changes nothing.
const WATCH: &str = "facteur layout watch";

pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let mut problems = filling_disks(&cluster.state);
    problems.extend(differing_limits(&cluster.state).or_else(|| large_groups(&cluster.state)));
    problems.extend(long_pause(&cluster.state));
    problems
}

fn long_pause(state: &ClusterState) -> Option<Problem> {
    let fix = Fix::new(
        "Meanwhile no group splits, and no filling disk is relieved. Resume it.",
        "facteur layout resume",
    );
    let text = "the layout has been paused for more than a day";
    (state.pause_time() > PAUSE_TIME_MAX).then(|| Problem::new(Check::Disks, text, fix))
}

/// Returns what gives a split the room that it waits for.
fn room_for_splits(state: &ClusterState) -> Fix {
    let garbage = state.garbage_in_the_way().into_iter();
    let garbage: Vec<_> =
        garbage.map(|(node, bytes)| format!("{} on {}", human(bytes), state.name(node))).collect();
    let advice = if garbage.is_empty() {
        "Return cordoned and drained nodes to service. If none has the room, enlarge a volume or add a node."
            .to_owned()
    } else {
        format!(
            "Deleted and moved mail takes that room: {}. The nodes free it by themselves once `storage.blob_retention` has passed, \
             and the split then goes on. Wait for that before you add a disk.",
            garbage.join(", ")
        )
    };
    Fix::new(advice, "facteur layout plan")
}

/// Returns what makes room on these nodes. Another machine is the last resort.
pub(super) fn relief_of(state: &ClusterState, nodes: &[NodeId]) -> Fix {
    let helps = |change: &dyn Fn(&mut Topology)| {
        let mut changed = ClusterState { topology: state.topology.clone(), reports: state.reports.clone() };
        change(&mut changed.topology);
        let mut moves = changed.rebalance_plan().steps.into_iter().filter(|step| step.group.0 != 0);
        moves.any(|step| step.from.is_some_and(|from| nodes.contains(&from)))
    };
    let topology = &state.topology;
    if helps(&|_| {}) {
        return starting(state, "Other nodes have the space.");
    }
    let mut closed = topology
        .nodes
        .iter()
        .filter(|(_, node)| matches!(node.state, NodeState::Cordoned | NodeState::Drained));
    if let Some((_, node)) = closed.find(|(id, _)| helps(&|topology| activate(topology, **id))) {
        let advice = "A node that accepts no replicas has the space. Return it to service, then run `facteur layout apply`.";
        return Fix::new(advice, format!("facteur node uncordon {}", word(&node.name)));
    }
    if nodes.iter().any(|node| has_room_for_parts(state, *node)) {
        let advice = "Other nodes have space, but not for a whole group. Free space, or let the groups split: set \
                      `cluster.group_bytes_max` to half of their size on all storage nodes, and restart those.";
        return Fix::new(advice, "facteur layout apply");
    }
    if state.silent().keys().any(|node| state.is_usable(*node)) {
        let advice = "Free space or enlarge the volume. A node that does not respond may have space, so start it first.";
        return Fix::new(advice, "facteur cluster members");
    }
    let advice = "Free space or enlarge the volume. Otherwise add a node, then run `facteur layout apply`.";
    Fix::new(advice, "facteur node add")
}

fn activate(topology: &mut Topology, id: NodeId) {
    if let Some(node) = topology.nodes.get_mut(&id) {
        node.state = NodeState::Active;
    }
}

/// Returns whether a node with space could hold a replica of one of this node's groups without sharing a zone.
fn has_room_for_parts(state: &ClusterState, node: NodeId) -> bool {
    let Some(shares) = state.shares().filter(|shares| shares.is_filling(node)) else {
        return false;
    };
    let topology = &state.topology;
    let zone =
        |node: &NodeId| topology.nodes.get(node).map(|node| &node.zone).filter(|zone| !zone.is_empty());
    let mut groups = topology.groups.iter().filter(|(id, group)| id.0 != 0 && group.on(node).is_some());
    groups.any(|(id, group)| {
        state.destinations(*id).any(|to| {
            let mut staying = group.replicas.values().filter(|other| **other != node);
            let is_full = state.reports.get(&to).is_some_and(|report| report.disk_at_reserve);
            !is_full
                && shares.used(to) < ROOMY
                && (zone(&to).is_none() || staying.all(|other| zone(other) != zone(&to)))
        })
    })
}

/// Returns the command that lets optional steps start, or that shows them if they do.
fn starting(state: &ClusterState, finding: &str) -> Fix {
    if state.topology.layout.is_paused {
        Fix::new(format!("{finding} The layout is paused, so resume it."), "facteur layout resume")
    } else if state.balances() {
        Fix::new(format!("{finding} Replicas are moving there."), WATCH)
    } else {
        let advice = format!(
            "{finding} Apply the layout, or set `cluster.rebalance` so that the cluster does it by itself."
        );
        Fix::new(advice, "facteur layout apply")
    }
}

/// Reports the nodes that will soon defer mail, unless the cluster is relieving them.
fn filling_disks(state: &ClusterState) -> Vec<Problem> {
    let Some(shares) = state.shares() else {
        return Vec::new();
    };
    let reports = state.reports.values().filter(|report| report.reachable && !report.disk_at_reserve);
    let filling = reports.map(|report| report.node).filter(|node| shares.is_filling(*node));
    let problems = filling.map(|node| {
        let percent = shares.used(node).as_percent();
        let text =
            format!("the replicas on {} use {percent} % of the space above its reserve", state.name(node));
        Problem::new(Check::Disks, &text, relief_of(state, &[node]))
    });
    problems.filter(|problem| problem.fix.command != WATCH).collect()
}

/// Reports limits that differ. The controller's applies, and a node without one does not measure the groups that it leads.
fn differing_limits(state: &ClusterState) -> Option<Problem> {
    let reports = state.reports.values().filter(|report| !state.topology.is_remote(report.node));
    let limits = reports.filter_map(|report| Some((report.node, report.layout.as_ref()?.group_bytes_max)));
    let (lowest, low) = limits.clone().min_by_key(|(_, limit)| *limit)?;
    let (highest, high) = limits.max_by_key(|(_, limit)| *limit)?;
    let text =
        format!("{} differs from {} in `cluster.group_bytes_max`", state.name(lowest), state.name(highest));
    let fix = Fix::new(
        "Give all storage nodes the same value, and restart those that change.",
        "facteur config show",
    );
    (low != high).then(|| Problem::new(Check::Disks, &text, fix))
}

/// Reports the groups that should split, unless the cluster will split them.
fn large_groups(state: &ClusterState) -> Option<Problem> {
    let topology = &state.topology;
    let problem = |groups: Vec<GroupId>, text: &str, fix| {
        Some(Problem::new(Check::Disks, &format!("{}: {text}", format_groups(&groups)?), fix))
    };
    // Only the controller's settings count.
    state.leader(GroupId(0))?;
    let Some(limit) = state.split_limit() else {
        let advice = "Set `cluster.group_bytes_max = \"500GiB\"` and `cluster.rebalance = true` on all storage nodes, and restart \
                      them one at a time. Large groups then split by themselves.";
        return problem(
            worth_splitting(state),
            "too large to balance well, and splits are off",
            Fix::new(advice, "facteur layout plan"),
        );
    };
    if topology.next_group().is_none() {
        let groups = SplitPlanner::new(topology, &state.observed()).due(limit.saturating_mul(2));
        let fix = Fix::new(
            "Raise `cluster.group_bytes_max`, or put new customers into another cluster.",
            "facteur group list",
        );
        return problem(
            groups,
            "above twice the limit, and the cluster has the maximum number of groups",
            fix,
        );
    }
    let splits = state.splits().into_iter();
    if topology.layout.is_paused || !state.balances() {
        let due = splits.filter(|split| split.to.is_none()).map(|split| split.from);
        return problem(
            due.collect(),
            "too large, and not being split",
            starting(state, "Smaller groups move and recover sooner."),
        );
    }
    let waiting = splits.filter(|split| split.hold == Some(Hold::NoSpace));
    let waiting = format_groups(&waiting.map(|split| split.from).collect::<Vec<_>>())?;
    let text = format!("{waiting}: the split waits for room, because {}", state.describe_hold(Hold::NoSpace));
    Some(Problem::new(Check::Disks, &text, room_for_splits(state)))
}

/// Returns the groups that exceed the recommended limit, or all that one node should lead. A single node moves no replicas.
fn worth_splitting(state: &ClusterState) -> Vec<GroupId> {
    let sizes: Vec<_> = state.topology.groups.keys().map(|id| (*id, state.size(*id))).collect();
    let nodes = state.topology.primary_nodes().count() as u64;
    let per_node = sizes.iter().map(|(_, size)| size).sum::<u64>() / nodes.max(1);
    let has_idle_nodes = sizes.len() as u64 <= nodes;
    let limit =
        if has_idle_nodes { per_node.clamp(GROUP_BYTES_MIN, GROUP_BYTES_MAX) } else { GROUP_BYTES_MAX };
    let large = sizes.into_iter().filter(|(_, size)| nodes > 1 && *size > limit);
    large.map(|(id, _)| id).collect()
}
