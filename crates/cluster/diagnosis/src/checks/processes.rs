//! Proxies that are missing, and storage nodes that do not report their checks.

use mailstore::ids::NodeId;
use topology::{FeatureLevel, NodeState};

use super::isolation::{foreign, locked_out};
use crate::fix::{Fix, Process};
use crate::problem::{Check, Problem};
use crate::verdict::{Diagnosis, is_running};
use crate::wording::span;

/// The level of the first version whose processes report on themselves.
const REPORTS: FeatureLevel = FeatureLevel::TENANTS;

pub(super) fn proxies(cluster: &Diagnosis) -> Vec<Problem> {
    let mut problems = Vec::new();
    // Without the report of any node, nothing is known about proxies.
    let has_reports = !cluster.processes.is_empty();
    // A proxy may be running for another cluster, or be unable to reach this node.
    let is_isolated = !foreign(cluster).is_empty() || locked_out(cluster).is_some();
    let is_missing = !cluster.has_running_proxy() && !is_isolated;
    if is_missing && has_reports && cluster.state.topology.feature_level >= REPORTS {
        let advice = "Start a process with the role `proxy`. If one is running, wait a minute if the storage nodes have just started; \
                      otherwise upgrade it to this version, and check that it reaches them.";
        let command = if cluster.processes.iter().any(|process| process.pod.is_some()) {
            "kubectl describe pods --selector app.kubernetes.io/component=proxy"
        } else {
            "systemctl restart facteur"
        };
        let fix = Fix {
            on: command.starts_with("systemctl").then(|| "a proxy".to_owned()),
            ..Fix::new(advice, command)
        };
        problems.push(Problem::new(Check::Proxies, "no proxy is running, so users cannot log in", fix));
    }
    for report in &cluster.processes {
        let process = Process::from(report);
        let check = if report.has_role("storage") { Check::Nodes } else { Check::Proxies };
        if !is_running(report) {
            let silent = span(report.silent);
            let advice =
                "Start it, or repair its network. If it is gone on purpose, this clears within five minutes.";
            let text = format!("{} has sent no heartbeat for {silent}", process.name);
            problems.push(Problem::new(check, &text, process.start(advice)));
        } else if let Some(problem) = &report.listener_problem {
            let advice = "Assign the address to its machine, or correct `[listen]` and restart it.";
            let text = format!("{} is {problem}", process.name);
            problems.push(Problem::new(check, &text, process.restart(advice)));
        }
    }
    problems
}

/// Returns the nodes that respond, but whose checks are missing.
fn without_report(cluster: &Diagnosis) -> impl Iterator<Item = NodeId> {
    let nodes = cluster.state.topology.nodes.iter();
    let present =
        nodes.filter(|(id, node)| node.state != NodeState::Lost && cluster.state.is_reachable(**id));
    present.map(|(id, _)| *id).filter(|id| cluster.report_of(*id).is_none())
}

/// An earlier version neither reports, nor collects the reports of others.
fn has_earlier_nodes(cluster: &Diagnosis) -> bool {
    let mut nodes = cluster.state.topology.nodes.values();
    nodes.any(|node| node.state != NodeState::Lost && node.feature_level_max < REPORTS)
}

pub(super) fn missing_reports(cluster: &Diagnosis) -> Vec<Problem> {
    let missing = without_report(cluster).filter(|_| !has_earlier_nodes(cluster));
    let problems = missing.map(|node| {
        let text = format!("{} did not report the checks of its services", cluster.state.name(node));
        let advice =
            "It is starting or overloaded. If this persists, read its log, and test the services there.";
        Problem::new(Check::Nodes, &text, cluster.node_process(node).run(advice, "config check --connect"))
    });
    problems.collect()
}

/// Describes what cannot be checked until an upgrade is complete.
pub(crate) fn unchecked(cluster: &Diagnosis) -> Vec<String> {
    let mut unchecked = Vec::new();
    let nodes: Vec<String> = without_report(cluster).map(|node| cluster.state.name(node)).collect();
    if !nodes.is_empty() && has_earlier_nodes(cluster) {
        let nodes = nodes.join(", ");
        unchecked.push(format!("the external services of {nodes}, until all storage nodes are upgraded"));
    }
    let nodes = cluster.state.topology.nodes.values();
    let earlier = nodes.filter(|node| {
        node.state != NodeState::Lost
            && (REPORTS..FeatureLevel::CUSTOMER_BORDERS).contains(&node.feature_level_max)
    });
    let earlier = earlier.map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
    if !earlier.is_empty() {
        unchecked.push(format!("the token issuer, rspamd, the backends and the next restart of {earlier}, until they are upgraded"));
    }
    if !cluster.has_running_proxy() && cluster.state.topology.feature_level < REPORTS {
        unchecked.push("the proxies: none reports, so they run an earlier version or are down".to_owned());
    }
    unchecked
}
