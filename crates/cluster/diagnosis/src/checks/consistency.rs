//! Groups whose voters differ from the topology, and replicas whose history differs from their leader's.

use std::collections::BTreeMap;

use mailstore::GroupId;
use mailstore::ids::NodeId;

use crate::fix::{Fix, word};
use crate::format_groups;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

pub(super) fn disagreements(cluster: &Diagnosis) -> Vec<Problem> {
    let state = &cluster.state;
    let names = |nodes: &[NodeId]| nodes.iter().map(|node| state.name(*node)).collect::<Vec<_>>().join(", ");
    let mut findings: BTreeMap<(bool, String), Vec<GroupId>> = BTreeMap::new();
    for id in state.topology.groups.keys() {
        let Some(found) = state.disagreement(*id) else {
            continue;
        };
        let parts =
            [("voters without a replica", &found.unplaced), ("replicas without a vote", &found.not_voting)];
        let parts = parts.iter().filter(|(_, nodes)| !nodes.is_empty());
        let detail =
            parts.map(|(kind, nodes)| format!("{kind}: {}", names(nodes))).collect::<Vec<_>>().join("; ");
        let can_heal = found.has_quorum || state.leader(*id).is_some();
        findings.entry((can_heal, detail)).or_default().push(*id);
    }
    let problems = findings.into_iter().filter_map(|((can_heal, detail), groups)| {
        let advice = if can_heal {
"The cluster corrects this within a minute, once the group has a leader and its nodes respond. Stop no node meanwhile."
} else {
"Start the nodes of those voters with their data, if they still have it. Otherwise no leader can be elected: \
                 stop all storage nodes, and run `facteur recover` on one that has a replica of every group, or \
                 `facteur salvage` on each."
            };
        let text = format!("{}: Raft and the topology disagree ({detail})", format_groups(&groups)?);
        let fix = Fix::new(advice, format!("facteur group show {}", groups.first()?.0));
        Some(Problem::new(Check::Nodes, &text, fix))
    });
    problems.collect()
}

pub(super) fn diverged_replicas(cluster: &Diagnosis) -> Vec<Problem> {
    let problems = cluster.state.reports.values().filter_map(|report| {
        let name = cluster.state.name(report.node);
let groups = format_groups(&report.diverged)?;
        let text = format!(
            "{name} has stopped in {groups}: its history differs from the leader's, as after a node has run from an older \
             copy of its data"
        );
        let advice = format!(
            "It may hold acknowledged mail that the other nodes lack. Stop {name}, salvage its mail, and import that \
             directory. Only then run `facteur node replace {}`, and start it with an empty data directory.",
            word(&name)
        );
        let process = cluster.node_process(report.node);
        // The chart mounts `storage.salvageClaim` there.
        let directory = if process.pod.is_some() { "/salvage/mail" } else { "salvaged" };
        let fix = process.run(advice, &format!("salvage --to {directory}"));
        Some(Problem::new(Check::Nodes, &text, fix))
    });
    problems.collect()
}
