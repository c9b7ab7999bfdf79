//! Reduced redundancy: voters that are missing, incomplete or in one zone.

use cluster_state::Voter;
use mailstore::GroupId;
use mailstore::ids::NodeId;
use topology::{NodeState, Topology};

use crate::ClusterState;
use crate::fix::Fix;
use crate::format_groups;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::wording::printable;

pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let state = &cluster.state;
    let nodes = state.topology.nodes.keys();
    let voters = nodes.flat_map(|node| incomplete_voters(state, *node));
    let zones = format_groups(&state.topology.zone_violations()).map(|groups| {
        let text = format!("{groups}: voters share a zone although another zone has a node (layout apply)");
        let fix =
            Fix::new("Move the replicas apart; `facteur layout plan` shows how.", "facteur layout apply");
        Problem::new(Check::Zones, &text, fix)
    });
    voters.chain(zones).collect()
}

pub(super) fn missing_voters(cluster: &Diagnosis) -> Vec<Problem> {
    let state = &cluster.state;
    let topology = &cluster.state.topology;
    let wanted = usize::try_from(topology.voters).unwrap_or(usize::MAX);
    // A single-node server is not expected to have more voters.
    if topology.primary_nodes().count() <= 1 {
        return Vec::new();
    }
    let fewer: Vec<GroupId> = topology
        .groups
        .iter()
        .filter(|(_, group)| group.current_voters().len() < wanted)
        .map(|(id, _)| *id)
        .collect();
    let Some(which) = format_groups(&fewer) else {
        return Vec::new();
    };
    let usable = topology.primary_nodes().filter(|node| state.is_usable(*node)).count();
    let mut text = format!("{which}: fewer than {wanted} voters");
    let fix = if usable < wanted {
        text += &format!("; usable nodes: {usable}");
        Fix::new("Add a storage node.", "facteur node add")
    } else {
        let advice = "Replicas are added automatically, except on nodes that are unreachable or cordoned.";
        Fix::new(advice, "facteur group list")
    };
    vec![Problem::new(Check::Nodes, &text, fix)]
}

/// Describes the voters on a reachable node that lack bodies or are behind.
fn incomplete_voters(state: &ClusterState, id: NodeId) -> Vec<Problem> {
    let topology = &state.topology;
    let is_reachable = state.reports.get(&id).is_some_and(|report| report.reachable);
    let node = topology.nodes.get(&id);
    let Some(node) = node.filter(|node| is_reachable && node.state != NodeState::Lost) else {
        return Vec::new();
    };
    let mut bodies = 0;
    let mut lacking = Vec::new();
    let mut behind = Vec::new();
    let mut has_no_peer = false;
    for (group, placed) in &topology.groups {
        let is_moving = |replica| {
            placed.change.is_some_and(|change| [change.add, change.remove].contains(&Some(replica)))
        };
        let Some(replica) = placed.on(id).filter(|replica| !is_moving(*replica)) else {
            continue;
        };
        match state.voter(*group, replica, id) {
            Voter::Complete => {}
            // This is a finding of its own.
            Voter::Behind if state.has_diverged(*group, id) => {}
            Voter::LacksBodies(missing) => {
                bodies += missing;
                has_no_peer |= placed.replicas.len() == 1;
                lacking.push(*group);
            }
            // The only replica has nobody to catch up with. For a moment after its start, it has not counted its bodies.
            Voter::Behind if placed.replicas.len() == 1 => {}
            // A group without a leader is a finding of its own.
            Voter::Behind => behind.extend(state.leader(*group).map(|_| *group)),
        }
    }
    let name = &node.name;
    let noun = if bodies == 1 { "body" } else { "bodies" };
    let findings = [
        (format!("{name} lacks {bodies} message {noun}"), lacking),
        (format!("{name} is still catching up"), behind),
    ];
    let problems = findings.into_iter().filter_map(|(finding, groups)| {
        let text = format!("{finding} in {}", format_groups(&groups)?);
        let advice = if has_no_peer {
"No other node has a copy. The log names the accounts whose mail is missing; restore them from a backup."
} else {
"It catches up by itself; stop no other node meanwhile. If it makes no progress, its log says why."
};
        let fix = Fix::new(advice, format!("facteur group show {}", groups.first()?.0));
        Some(Problem::new(Check::Nodes, &text, fix))
    });
    problems.collect()
}

/// Lists the zones, and warns if there are too few for every voter to have its own.
#[must_use]
pub fn zone_summary(topology: &Topology) -> String {
    let zones: Vec<String> = topology.zones().into_iter().map(printable).collect();
    match zones.len() {
        0 => "none set".to_owned(),
        count if count < topology.voters_among(topology.primary_nodes().count()) => {
            format!("{}; fewer than the voters of a group, so some share one", zones.join(", "))
        }
        _ => zones.join(", "),
    }
}
