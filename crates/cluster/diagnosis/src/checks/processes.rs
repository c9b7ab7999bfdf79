//! Proxies that are missing, and storage nodes that do not report their checks.

use mailstore::ids::NodeId;
use topology::NodeState;

use super::isolation::{foreign, locked_out};
use crate::fix::{Fix, Process};
use crate::problem::{Check, Problem};
use crate::verdict::{Diagnosis, is_running};
use crate::wording::span;

pub(super) fn proxies(cluster: &Diagnosis) -> Vec<Problem> {
    let mut problems = Vec::new();
    // Without the report of any node, nothing is known about proxies.
    let has_reports = !cluster.processes.is_empty();
    // A proxy may be running for another cluster, or be unable to reach this node.
    let is_isolated = !foreign(cluster).is_empty() || locked_out(cluster).is_some();
    let is_missing = !cluster.has_running_proxy() && !is_isolated;
    if is_missing && has_reports {
        let advice = "Start a process with the role `proxy`. If one is running, wait a minute if the storage nodes have just started; \
                      otherwise check that it reaches them.";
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

pub(super) fn missing_reports(cluster: &Diagnosis) -> Vec<Problem> {
    let problems = without_report(cluster).map(|node| {
        let text = format!("{} did not report the checks of its services", cluster.state.name(node));
        let advice =
            "It is starting or overloaded. If this persists, read its log, and test the services there.";
        Problem::new(Check::Nodes, &text, cluster.node_process(node).run(advice, "config check --connect"))
    });
    problems.collect()
}
