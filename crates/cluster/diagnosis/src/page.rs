//! The status page: one HTML document, without scripts or outside resources.

mod html;

use std::collections::BTreeMap;

use host::size::human;
use mailstore::GroupId;
use mailstore::ids::NodeId;
use mailstore::plural::counted;
use rpc::ProcessReport;
use topology::{Group, Node, NodeState};

use self::html::{Html, element, prose, table, text};
use crate::fix::Process;
use crate::problem::{Check, Problem};
use crate::upkeep::Upkeep;
use crate::verdict::{Diagnosis, is_running};
use crate::wording::span;

/// Shown for a figure that nobody reports.
const UNKNOWN: &str = "-";

/// Renders a diagnosis that the node `served_by` made at the time `now`. The page contains no account names.
#[must_use]
pub fn status_page(cluster: &Diagnosis, served_by: &str, now: &str) -> String {
    let topology = &cluster.state.topology;
    let mood = if cluster.problems.is_empty() { "ok" } else { "problem" };
    let facts = format!(
        "{}, {}, feature level {}. As seen by {served_by} at {now}.",
        counted(topology.nodes.len(), "storage node"),
        counted(topology.groups.len(), "group"),
        topology.feature_level.0
    );
    let checks = Check::ALL.map(|check| {
        let state = cluster.check_state(check).as_str();
        element("li", state, [text(check.label()), element("b", "", [text(state)])])
    });
    let verdict = [element("h1", "", [text(cluster.verdict())]), element("p", "", [text(facts)])];
    let loss = cluster.state.describe_loss();
    let loss = loss.map(|loss| format!("A loss of site {} would lose {loss}.", topology.sites.primary));
    let verdict = verdict.into_iter().chain(loss.map(|loss| element("p", "", [text(loss)])));
    let body = [
        element("header", mood, verdict),
        element("ul", "checks", checks),
        element("ul", "problems", cluster.problems.iter().map(problem)),
        section("Storage nodes", zones(cluster)),
        section("Proxies", proxies(cluster)),
        section("Groups", groups(cluster)),
    ];
    html::document(&format!("Facteur: {}", cluster.verdict()), body)
}

fn section(title: &str, content: Html) -> Html {
    element("section", "", [element("h2", "", [text(title)]), content])
}

fn problem(problem: &Problem) -> Html {
    let fix = &problem.fix;
    let mut lines = vec![element("strong", "", [text(&problem.public_text)])];
    if problem.text != problem.public_text {
        lines.push(element("p", "", [prose("Run `facteur doctor` to see the cause.")]));
    }
    let place = fix.on.as_ref().map(|on| text(format!("On {on}: ")));
    let command = place.into_iter().chain([element("code", "", [text(&fix.command)])]);
    lines.extend([element("p", "", [prose(&fix.advice)]), element("p", "", command)]);
    element("li", "problem", lines)
}

fn zones(cluster: &Diagnosis) -> Html {
    let topology = &cluster.state.topology;
    let upkeep = cluster.upkeep();
    let mut zones = BTreeMap::<_, Vec<Html>>::new();
    for (id, node) in &topology.nodes {
        let place = (topology.is_remote(*id), node.site.as_str(), node.zone.as_str());
        zones.entry(place).or_default().push(node_card(
            cluster,
            *id,
            node,
            upkeep.iter().find(|of| of.node == *id),
        ));
    }
    let has_sites = topology.site_names().len() > 1;
    let zones = zones.into_iter().map(|((_, site, zone), nodes)| {
        let role = topology.sites.role(site);
        let title = match (has_sites, zone) {
            (false, "") => "No zone".to_owned(),
            (false, zone) => format!("Zone {zone}"),
            (true, "") => format!("Site {site} ({role})"),
            (true, zone) => format!("Site {site} ({role}), zone {zone}"),
        };
        element("div", "zone", [element("h3", "", [text(title)]), element("div", "nodes", nodes)])
    });
    element("div", "zones", zones)
}

fn node_card(cluster: &Diagnosis, id: NodeId, node: &Node, upkeep: Option<&Upkeep>) -> Html {
    let state = &cluster.state;
    let process = cluster.report_of(id);
    let (mood, condition) = match state.reports.get(&id) {
        _ if node.state == NodeState::Lost => ("problem", "lost".to_owned()),
        Some(report) if !report.reachable => ("problem", format!("unreachable for {}", span(report.silent))),
        Some(report) if !report.disk_stall.is_zero() => ("problem", "disk hung".to_owned()),
        Some(report) if report.disk_at_reserve => ("problem", "disk full".to_owned()),
        Some(_) => ("ok", node.state.as_str().to_owned()),
        None => ("unknown", "unknown".to_owned()),
    };
    let replicas = || state.topology.replicas_on(id);
    let lag = replicas().filter_map(|(group, replica)| state.lag(group, replica, id));
    let backup = process.map(|process| match process.last_backup {
        None => "off".to_owned(),
        Some(_) if state.leads(id) == 0 => UNKNOWN.to_owned(),
        Some(_) if !process.unsaved_groups.is_empty() => {
            format!("{} pending", counted(process.unsaved_groups.len(), "group"))
        }
        Some(last) => format!("{} ago", span(last.age)),
    });
    let facts = [
        ("Version", Some(node.version.clone())),
        ("Leads", Some(format!("{} of {}", state.leads(id), replicas().count()))),
        ("Lag", lag.max().map(entries)),
        ("Disk free", process.and_then(|process| process.disk_free_bytes).map(human)),
        ("Garbage", upkeep.and_then(|upkeep| upkeep.garbage_bytes).map(human)),
        ("Scrub", upkeep.and_then(Upkeep::describe_scrub)),
        ("Backup", backup),
    ];
    let offloaded = process.filter(|process| process.offload.is_some()).map(|_| {
        let sizes = cluster.tiers(id).map(|bytes| bytes.map(human));
        ["On disk", "In bucket", "Backlog"].into_iter().zip(sizes)
    });
    let facts = facts.into_iter().chain(offloaded.into_iter().flatten()).flat_map(|(name, value)| {
        let value = text(value.as_deref().unwrap_or(UNKNOWN));
        [element("dt", "", [text(name)]), element("dd", "", [value])]
    });
    let title = element("h4", "", [text(&node.name), element("b", "", [text(condition)])]);
    element("article", mood, [title, element("dl", "", facts)])
}

fn proxies(cluster: &Diagnosis) -> Html {
    let serves_clients = |process: &&ProcessReport| process.has_role("proxy") || process.has_role("lmtp");
    let rows = cluster.processes.iter().filter(serves_clients).map(|process| {
        let condition = match (is_running(process), &process.listener_problem) {
            (true, None) => element("b", "ok", [text("running")]),
            (true, Some(_)) => element("b", "problem", [text("not listening")]),
            (false, _) => element("b", "problem", [text(format!("silent for {}", span(process.silent)))]),
        };
        let name = Process::from(process).name;
        [text(name), condition, text(process.roles.join(", ")), text(&process.version)]
    });
    table(["Process", "State", "Roles", "Version"], rows)
}

fn groups(cluster: &Diagnosis) -> Html {
    let rows = cluster.state.topology.groups.iter();
    let rows = rows.map(|(id, group)| group_row(cluster, *id, group));
    table(["Group", "Leader", "Voters", "Lag", "Mail"], rows)
}

fn group_row(cluster: &Diagnosis, id: GroupId, group: &Group) -> [Html; 5] {
    let state = &cluster.state;
    let voters = group.voters();
    let leader = match state.leader(id) {
        Some((node, _)) => text(state.name(node)),
        None => element("b", "problem", [text("none")]),
    };
    let names = voters.values().map(|node| {
        if state.is_reachable(*node) {
            element("span", "", [text(state.name(*node))])
        } else {
            element("s", "problem", [text(state.name(*node))])
        }
    });
    let lag = voters.iter().filter_map(|(replica, node)| state.lag(id, *replica, *node));
    [
        text(id.0.to_string()),
        leader,
        element("span", "voters", names),
        text(lag.max().map_or_else(|| UNKNOWN.to_owned(), entries)),
        text(crate::size_cell(state, id)),
    ]
}

fn entries(count: u64) -> String {
    format!("{count} {}", if count == 1 { "entry" } else { "entries" })
}
