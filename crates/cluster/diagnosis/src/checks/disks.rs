//! Disks that are full or hung, and groups that reject new mail as a result.

use mailstore::GroupId;
use mailstore::ids::NodeId;
use topology::NodeState;

use super::placement::relief_of;
use crate::fix::{Fix, word};
use crate::format_groups;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::wording::span;

pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let state = &cluster.state;
    let is_full = |node: &&NodeId| state.reports.get(node).is_some_and(|report| report.disk_at_reserve);
    let stuck = state.topology.groups.iter().filter(|(id, group)| {
        let voters = group.voters();
        // A blob must be stored on a quorum that includes the leader.
        id.0 != 0 && voters.values().filter(is_full).count() * 2 >= voters.len()
    });
    let stuck: Vec<GroupId> = stuck.map(|(id, _)| *id).collect();
    let take = if stuck.len() == 1 { "takes" } else { "take" };
    let refusing = format_groups(&stuck)
        .map(|which| format!("{which} {take} no new mail: too many of their nodes are out of disk space"));
    let full: Vec<_> = state.topology.nodes.keys().filter(is_full).copied().collect();
    let refusing = refusing.map(|text| Problem::new(Check::Disks, &text, relief_of(state, &full)));
    let without_space = refusing.into_iter().chain(full.iter().map(|node| {
        let directory = cluster.report_of(*node).and_then(|report| report.full_directory.as_ref());
        let which = directory.map_or(String::new(), |directory| format!(" that holds {directory}"));
        let text = format!("the disk of {}{which} has reached its reserve", state.name(*node));
        Problem::new(Check::Disks, &text, relief_of(state, &[*node]))
    }));
    let hung = state.reports.values().filter(|report| !report.disk_stall.is_zero());
    let hung = hung.map(|report| {
        let node = state.name(report.node);
        let stall = span(report.disk_stall);
        let advice =
            "Check the kernel log and the volume. If hangs recur, keep leadership away from the node.";
        let fix = Fix::new(advice, format!("facteur node drain {}", word(&node)));
        let text = format!("the disk of {node} is hung: a write has waited for {stall}");
        Problem::new(Check::Disks, &text, fix)
    });
    without_space.chain(hung).chain(unplaced_groups(cluster)).collect()
}

/// Reports the groups that need a new replica which fits on none of the nodes that could take it.
fn unplaced_groups(cluster: &Diagnosis) -> Option<Problem> {
    let state = &cluster.state;
    let space = cluster.state.space();
    let wanted = state.topology.voters_among(state.topology.primary_nodes().count());
    let blocked = state.topology.groups.iter().filter(|(id, group)| {
        let is_healthy = |node: &&NodeId| state.is_usable(**node) && state.is_reachable(**node);
        let mut nodes = state.destinations(**id).peekable();
        group.change.is_none()
            && group.replicas.values().filter(is_healthy).count() < wanted
            && nodes.peek().is_some()
            && !nodes.any(|node| space.fits(**id, node))
    });
    let which = format_groups(&blocked.clone().map(|(id, _)| *id).collect::<Vec<_>>())?;
    let text = format!("{which}: no node has the disk space for a new replica");
    let mut closed = state.topology.nodes.iter().filter(|(id, node)| {
        matches!(node.state, NodeState::Cordoned | NodeState::Drained)
            && state.is_reachable(**id)
            && !state.topology.is_remote(**id)
    });
    let takes_one =
        |node: NodeId| blocked.clone().any(|(id, group)| group.on(node).is_none() && space.fits(*id, node));
    let fix = match closed.find(|(id, _)| takes_one(**id)) {
        Some((_, node)) => Fix::new(
            "A node that accepts no replicas has the space. Return it to service.",
            format!("facteur node uncordon {}", word(&node.name)),
        ),
        None => Fix::new("Enlarge a volume, or add a node.", "facteur node add"),
    };
    Some(Problem::new(Check::Disks, &text, fix))
}
