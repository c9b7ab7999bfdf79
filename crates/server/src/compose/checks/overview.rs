//! Turns a diagnosis into the overview of the console's home page. A figure that any leader leaves out is unknown, not smaller.

use std::net::SocketAddr;

use admin_http::overview::{
    BackupOverview, ClusterOverview, Finding, GroupSplit, NodeOverview, ReplicaMove, SecondSite,
};
use diagnosis::{Check, CheckState, ClusterState, Diagnosis, Problem};
use mailstore::NodeId;
use rpc::ProcessReport;
use topology::{Node, NodeState};

pub(super) fn of(cluster: &Diagnosis, shows_causes: bool) -> ClusterOverview {
    let state = &cluster.state;
    let groups = || state.topology.groups.keys();
    let leaders = leaders(cluster);
    let findings = cluster.problems.iter().map(|problem| finding(problem, shows_causes));
    ClusterOverview {
        findings: findings.collect(),
        unchecked: Vec::new(),
        unavailable_percent: cluster.unavailable_percent(),
        empty: cluster.is_empty(),
        nodes: nodes(cluster),
        proxies: cluster.running().filter(|process| process.has_role("proxy")).count(),
        groups: groups().count(),
        mail_bytes: groups().filter(|group| group.0 > 0).map(|group| state.known_size(*group)).sum(),
        moves: moves(state),
        splits: splits(state),
        backup: backup(cluster, leaders.as_deref()),
        second_site: second_site(state),
        queued_mail: leaders.and_then(|leaders| leaders.iter().map(|leader| leader.queued_mail).sum()),
    }
}

/// Returns the reports of the nodes that lead groups; `None` if a group has no leader that reports.
fn leaders(cluster: &Diagnosis) -> Option<Vec<&ProcessReport>> {
    let groups = cluster.state.topology.groups.keys();
    let mut nodes =
        groups.map(|group| Some(cluster.state.leader(*group)?.0)).collect::<Option<Vec<NodeId>>>()?;
    nodes.sort_unstable();
    nodes.dedup();
    nodes.into_iter().map(|node| cluster.report_of(node)).collect()
}

fn finding(problem: &Problem, shows_causes: bool) -> Finding {
    Finding {
        check: problem.check.as_str(),
        text: if shows_causes { &problem.text } else { &problem.public_text }.clone(),
        advice: problem.fix.advice.clone(),
        command: problem.fix.command.clone(),
        on: problem.fix.on.clone(),
    }
}

fn nodes(cluster: &Diagnosis) -> Vec<NodeOverview> {
    let state = &cluster.state;
    let shares = state.shares();
    let nodes = state.topology.nodes.iter().map(|(&id, node)| {
        let shares = if state.is_reachable(id) { shares.as_ref() } else { None };
        NodeOverview {
            name: node.name.clone(),
            zone: node.zone.clone(),
            site: node.site.clone(),
            state: condition(state, id, node),
            version: node.version.clone(),
            leads: state.leads(id),
            replicas: state.topology.replicas_on(id).count(),
            used_percent: shares.map(|shares| shares.used(id).as_percent()),
            free_bytes: cluster.report_of(id).and_then(|report| report.disk_free_bytes),
            console_url: cluster.report_of(id).and_then(|report| console_url(&node.address, report)),
        }
    });
    nodes.collect()
}

/// Returns the URL of the console of the node that its peers reach at `address`. A browser cannot reach a single pod.
fn console_url(address: &str, report: &ProcessReport) -> Option<String> {
    let listener: SocketAddr = report.console_listener.as_deref()?.parse().ok()?;
    let (host, _) = address.rsplit_once(':')?;
    let is_local = address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
    if report.pod.is_some() || (listener.ip().is_loopback() && !is_local) {
        return None;
    }
    Some(if listener.ip().is_unspecified() {
        format!("https://{host}:{}/console", listener.port())
    } else {
        format!("https://{listener}/console")
    })
}

fn condition(state: &ClusterState, id: NodeId, node: &Node) -> &'static str {
    match state.reports.get(&id).filter(|report| report.reachable) {
        _ if node.state == NodeState::Lost => node.state.as_str(),
        None => "unreachable",
        Some(report) if !report.disk_stall.is_zero() => "disk_hung",
        Some(report) if report.disk_at_reserve => "disk_full",
        Some(_) => node.state.as_str(),
    }
}

fn moves(state: &ClusterState) -> Vec<ReplicaMove> {
    let changes = state.pending_changes(&state.observed()).into_iter();
    let moves = changes.filter(|change| change.begun).map(|change| ReplicaMove {
        group: change.group.0,
        from: change.from.map(|node| state.name(node)),
        to: change.to.map(|node| state.name(node)),
        mail_bytes: state.known_size(change.group),
    });
    moves.collect()
}

fn splits(state: &ClusterState) -> Vec<GroupSplit> {
    let splits = state.splits().into_iter().map(|split| GroupSplit {
        group: split.from.0,
        new_group: split.to.map(|group| group.0),
        slots_left: split.slots_left,
        waits_because: split.hold.map(|hold| state.describe_hold(hold)),
    });
    splits.collect()
}

fn backup(cluster: &Diagnosis, leaders: Option<&[&ProcessReport]>) -> Option<BackupOverview> {
    let state = cluster.check_state(Check::Backups);
    let ages = leaders.and_then(|leaders| {
        leaders
            .iter()
            .map(|leader| {
                if leader.unsaved_groups.is_empty() { Some(leader.last_backup?.age.as_secs()) } else { None }
            })
            .collect::<Option<Vec<_>>>()
    });
    (state != CheckState::Unused).then(|| BackupOverview {
        age_seconds: ages.and_then(|ages| ages.into_iter().max()),
        failing: state == CheckState::Problem,
    })
}

fn second_site(state: &ClusterState) -> Option<SecondSite> {
    let has_all = state.groups_with_standby(|standby| standby.recovery_point().is_none()).is_empty();
    let point = if has_all { state.recovery_point() } else { None };
    Some(SecondSite {
        name: state.topology.sites.standby.clone()?,
        lag_seconds: point.map(|point| point.age().as_secs()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_leads_to_the_other_machine() {
        let url = |address, listener: &str| {
            console_url(
                address,
                &ProcessReport { console_listener: Some(listener.to_owned()), ..ProcessReport::default() },
            )
        };
        assert_eq!(url("b.example:7700", "[::]:8443").as_deref(), Some("https://b.example:8443/console"));
        assert_eq!(
            url("127.0.0.12:7700", "127.0.0.12:8443").as_deref(),
            Some("https://127.0.0.12:8443/console")
        );
        assert_eq!(url("b.example:7700", "127.0.0.1:8443"), None);
    }
}
