//! Running processes that refuse each other, or are cut off. The other rules would take them for absent, and advise wrongly.

use std::collections::BTreeSet;

use mailstore::NodeId;
use rpc::ProcessReport;
use topology::NodeState;

use super::certificates::reissue_rejected;
use crate::fix::{Fix, Process};
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// Returns the names of the processes that belong to another cluster.
pub(super) fn foreign(cluster: &Diagnosis) -> BTreeSet<&str> {
    let callers = cluster.processes.iter().flat_map(|process| &process.foreign_callers);
    callers.map(String::as_str).collect()
}

pub(super) fn other_cluster(cluster: &Diagnosis) -> Vec<Problem> {
    let topology = &cluster.state.topology;
    let names: Vec<_> = foreign(cluster).into_iter().collect();
    if names.is_empty() {
        return Vec::new();
    }
    let advice = if topology.awaited_nodes().next().is_some() {
        "This cluster was bootstrapped without one of its nodes, which may hold the mail of an earlier one. Replace or empty no \
         node, and restart no proxy; follow \"Two clusters\" in the manual."
    } else if names.iter().any(|name| topology.node_named(name).is_some()) {
        "Nodes that lost their disks have bootstrapped a second cluster. Keep this node's data, and follow \"Two clusters\" in the \
         manual."
    } else {
        "If this cluster has replaced that one on purpose, restart those processes."
    };
    let text = format!("processes of another cluster are calling: {}", names.join(", "));
    vec![Problem::new(Check::Nodes, &text, Fix::new(advice, "facteur cluster members"))]
}

/// Returns the node that collected the reports if its handshakes with all the others fail, and the cause of one. With
/// only one other node, either could be at fault.
pub(super) fn locked_out(cluster: &Diagnosis) -> Option<(&ProcessReport, &str)> {
    let nodes = cluster.state.topology.nodes.values();
    let others = nodes.filter(|node| node.state != NodeState::Lost).count().saturating_sub(1);
    cluster.processes.iter().find_map(|process| {
        let causes: Vec<&str> =
            process.absences.iter().filter_map(|absence| absence.handshake.as_deref()).collect();
        if others > 1 && causes.len() == others { Some((process, *causes.first()?)) } else { None }
    })
}

pub(super) fn rejected_certificate(cluster: &Diagnosis) -> Vec<Problem> {
    locked_out(cluster)
        .map(|(report, cause)| {
            let name = &report.name;
            let fix = reissue_rejected(&Process::from(report), cause);
            let text = format!("the TLS handshakes of {name} with all other nodes fail: {cause}");
            Problem::new(Check::Nodes, &text, fix)
        })
        .into_iter()
        .collect()
}

/// Returns the nodes of the primary site that respond and those that do not, if the former are no majority. The others may then serve
/// the mail. Of two nodes, neither can alone.
pub(crate) fn partition(cluster: &Diagnosis) -> Option<(Vec<NodeId>, Vec<NodeId>)> {
    let state = &cluster.state;
    let foreign = foreign(cluster);
    let absences: Vec<_> = cluster.processes.iter().flat_map(|process| &process.absences).collect();
    let responds = |node: &NodeId| {
        let name = state.name(*node);
        state.is_reachable(*node)
            || foreign.contains(name.as_str())
            || absences.iter().any(|absence| absence.node == name)
    };
    let is_member =
        |node: &NodeId| state.topology.nodes.get(node).is_some_and(|node| node.state != NodeState::Lost);
    let (reached, others): (Vec<_>, Vec<_>) =
        state.topology.primary_nodes().filter(is_member).partition(responds);
    (!reached.is_empty() && others.len() >= reached.len().max(2)).then_some((reached, others))
}

pub(super) fn minority(cluster: &Diagnosis) -> Vec<Problem> {
    let found = partition(cluster).and_then(|(reached, others)| {
        let names: Vec<_> = reached.iter().map(|node| cluster.state.name(*node)).collect();
        let verb = if names.len() == 1 { "reaches" } else { "reach" };
        let users = match cluster.unavailable_percent() {
            Some(0) => "all users still have mail".to_owned(),
            Some(share @ ..100) => format!("about {share} % of the users have no mail, unless the others still run"),
            _ => "users have no mail, unless the others still run".to_owned(),
        };
        let text = format!("{} {verb} no majority of the storage nodes: {users}", names.join(" and "));
        let advice = "This view may be wrong, so ask another node. If that says that mail is served, restart nothing, and repair the network. \
            Follow the advice below only if no other node answers.";
        Some(Problem::new(Check::Nodes, &text, cluster.node_process(*others.first()?).run(advice, "doctor")))
    });
    found.into_iter().collect()
}
