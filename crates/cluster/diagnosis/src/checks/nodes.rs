//! Groups without a leader, and storage nodes that are absent or configured differently.

use cluster_state::Obstacle;
use mailstore::GroupId;
use mailstore::ids::NodeId;
use rpc::Absence;
use topology::NodeState;

use super::certificates::reissue_rejected;
use super::isolation::{foreign, locked_out};
use crate::fix::{Fix, word};
use crate::format_groups;
use crate::problem::{Check, Problem};
use crate::verdict::{CheckState, Diagnosis};
use crate::wording::span;

pub(super) fn below_floor(cluster: &Diagnosis) -> Vec<Problem> {
    let advice = "Stop all processes, and start each with this version. Declare a node that will not return lost, with \
                  `facteur node replace`. To upgrade without an outage, roll back, and go through version 0.6.0.";
    let problem =
        |text: String| Problem::new(Check::Nodes, &text, Fix::new(advice, "facteur cluster members"));
    cluster.state.topology.below_floor().map(problem).into_iter().collect()
}

pub(super) fn leaderless_groups(cluster: &Diagnosis) -> Vec<Problem> {
    let state = &cluster.state;
    let groups = &cluster.state.topology.groups;
    // The controller replaces a disposable group, and nobody misses it meanwhile.
    let without =
        groups.keys().filter(|id| state.leader(**id).is_none() && !state.topology.is_disposable(**id));
    let without: Vec<GroupId> = without.copied().collect();
    let Some((which, first)) = format_groups(&without).zip(without.first()) else {
        return Vec::new();
    };
    let mut voters = without.iter().flat_map(|id| groups[id].voters().into_values());
    let fix = match voters.find(|node| !state.is_reachable(*node)) {
        Some(node) => cluster.node_process(node).start(
            format!("Start the unreachable nodes with their existing data directories, or repair the network between them. \
             Do not replace a node now. {}", recovery_advice(cluster)),
        ),
        None => Fix::new(
            "An election takes a few seconds. If this persists, check the network between the voters.",
            format!("facteur group show {}", first.0),
        ),
    };
    let have = if without.len() == 1 { "has" } else { "have" };
    let text = format!("{which} {have} no reachable leader");
    vec![Problem::new(Check::Nodes, &text, fix)]
}

pub(super) fn absent(cluster: &Diagnosis) -> Vec<Problem> {
    if locked_out(cluster).is_some() {
        return Vec::new();
    }
    let state = &cluster.state;
    let nodes = &cluster.state.topology.nodes;
    let mut groups = state.topology.groups.keys();
    let has_leaders = groups.all(|id| state.leader(*id).is_some() || state.topology.is_disposable(*id));
    let foreign = foreign(cluster);
    let silent = state.silent().into_iter();
    let silent = silent.filter(|(node, _)| !foreign.contains(state.name(*node).as_str()));
    let unreachable = silent.map(|(node, silent)| {
        let name = state.name(node);
        let silent = span(silent);
        let is_lost = nodes.get(&node).is_some_and(|node| node.state == NodeState::Lost);
        if !is_lost && state.reports.get(&node).is_some_and(|report| report.is_outdated) {
            return outdated(&name, has_leaders);
        }
        let mut absences = cluster.processes.iter().flat_map(|process| &process.absences);
        match absences.find(|absence| absence.node == name && !is_lost) {
            Some(Absence { handshake: Some(reason), .. }) => {
                let text = format!("the TLS handshake with {name} fails: {reason}");
                return (text, reissue_rejected(&cluster.node_process(node), reason));
            }
            Some(_) => return blank(cluster, &name, has_leaders),
            None => {}
        }
        let mut advice = "Start it, or repair the network to it.".to_owned();
        if state.topology.awaited_nodes().any(|awaited| awaited.name == name) {
            advice +=
                " It has never joined this cluster; if it has data, follow \"Two clusters\" in the manual.";
        } else if has_leaders && state.reports.get(&node).is_none_or(|report| report.diverged.is_empty()) {
            advice += &format!(" If its disk is lost, run `facteur node replace {}`.", word(&name));
        }
        let fix =
            if is_lost { replace_disk(cluster, node) } else { cluster.node_process(node).start(advice) };
        (format!("{name} has been unreachable for at least {silent}"), fix)
    });
    let lost = nodes
        .iter()
        .filter(|(_, node)| node.state == NodeState::Lost && !foreign.contains(node.name.as_str()));
    let lost = lost.map(|(id, node)| {
        (format!("{} is lost and not replaced yet", node.name), replace_disk(cluster, *id))
    });
    let found = unreachable.chain(lost);
    found.map(|(text, fix)| Problem::new(Check::Nodes, &text, fix)).collect()
}

/// Returns the fix for a node that was declared lost.
fn replace_disk(cluster: &Diagnosis, lost: NodeId) -> Fix {
    let topology = &cluster.state.topology;
    if topology.sites.salvage_since.is_some() && topology.site_of(lost) == topology.sites.former.as_deref() {
        return Fix::new(
            "Keep its data until the last mail of its site has been salvaged.",
            "facteur site status",
        );
    }
    let mut groups = cluster.state.topology.replicas_on(lost);
    // Once another node has the name, the volume is that node's.
    let is_name_free = cluster.state.topology.node_named(&cluster.state.name(lost)).is_none();
    let pod = if is_name_free { cluster.node_process(lost).pod.map(|pod| word(&pod)) } else { None };
    if groups.any(|(group, _)| cluster.state.destinations(group).next().is_some()) {
        Fix::new("Its replicas are rebuilt on other nodes automatically.", "facteur layout watch")
    } else {
        match pod {
            Some(pod) => Fix::new(
                "Give its pod an empty volume; it then joins by itself.",
                format!("kubectl delete --wait=false pvc/data-{pod} pod/{pod}"),
            ),
            None => {
                Fix::new("Start it with an empty data directory, or add another node.", "facteur node add")
            }
        }
    }
}

/// Describes a node that runs, but has lost its data.
fn blank(cluster: &Diagnosis, name: &str, has_leaders: bool) -> (String, Fix) {
    let fix = if has_leaders {
        Fix::new(
            "If its disk is only unmounted, mount it and restart the node. If the disk or volume is lost, replace the node; it then \
             joins by itself.",
            format!("facteur node replace {}", word(name)),
        )
    } else {
        Fix::new(
            format!(
                "Mount its disk and restart it, or start the other nodes. Do not replace a node now. {}",
                recovery_advice(cluster)
            ),
            "facteur cluster members",
        )
    };
    (format!("{name} cannot rejoin: it has started with an empty data directory"), fix)
}

/// Names the nodes that still have their data, and the page on recovering from one.
fn recovery_advice(cluster: &Diagnosis) -> String {
    let state = &cluster.state;
    let survivors = state.topology.nodes.keys().filter(|node| state.is_reachable(**node));
    let survivors = survivors.map(|node| word(&state.name(*node))).collect::<Vec<_>>().join(", ");
    let has_backup = cluster.check_state(Check::Backups) != CheckState::Unused;
    let remedy =
        crate::recovery::remedy_given(&state.topology, has_backup, |node| state.is_reachable(node)).advice;
    format!("Keep the data of {survivors}. Only if that of the others is permanently lost, {remedy}")
}

/// Describes a node that was refused because its data directory is an older copy.
fn outdated(name: &str, has_leaders: bool) -> (String, Fix) {
    let fix = if has_leaders {
        Fix::new(
            "Start it with its current data directory if that still exists. Otherwise replace it, and start it with an empty one.",
            format!("facteur node replace {}", word(name)),
        )
    } else {
        Fix::new(
            "Start the other nodes. If all were restored from copies, stop them, and run `facteur recover` on the one with the \
             newest copy.",
            "facteur cluster members",
        )
    };
    (format!("{name} does not start: its data directory is an older copy"), fix)
}

/// Finds the decommissions that do not end by themselves.
pub(super) fn stalled_decommissions(cluster: &Diagnosis) -> Vec<Problem> {
    let state = &cluster.state;
    let leaving = state.topology.nodes.iter().filter(|(_, node)| node.state == NodeState::Leaving);
    let problems = leaving.filter_map(|(id, node)| {
        let obstacle = state.obstacle_to_leaving(*id)?;
        let cancel =
            format!("To cancel the decommission instead, run `facteur node uncordon {}`.", word(&node.name));
        let fix = match obstacle {
            Obstacle::Closed(spare, _) => Fix::new(
                format!("Let that node accept replicas, or add another. {cancel}"),
                format!("facteur node uncordon {}", word(&state.name(spare))),
            ),
            // This is a finding of its own.
            Obstacle::Full(_) => return None,
            Obstacle::Silent(_) => {
                Fix::new(format!("It continues once that node responds. {cancel}"), "facteur cluster members")
            }
        };
        let text = format!("the decommission of {} waits, because {}", node.name, state.describe(obstacle));
        Some(Problem::new(Check::Nodes, &text, fix))
    });
    problems.collect()
}

pub(super) fn differing_settings(cluster: &Diagnosis) -> Vec<Problem> {
    let problems = cluster.state.reports.keys().filter_map(|node| {
        let text = cluster.state.settings_mismatch(*node)?;
        let advice =
            "Give these settings the same values on both nodes, and restart the one that you change.";
        let fix = cluster.node_process(*node).run(advice, "config show");
        Some(Problem::new(Check::Nodes, &text, fix))
    });
    problems.collect()
}
