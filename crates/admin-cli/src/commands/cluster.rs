//! `facteur cluster`.

use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::NodeId;
use rpc::CertificateView;
use serde_json::json;
use topology::{Command, FeatureLevel, NodeState, Topology};

use super::list::write_array;
use super::{confirm, redundancy};
use crate::arguments::Format;
use crate::cluster_arguments::ClusterCommand;
use crate::cluster_service::ClusterService;
use crate::console::Console;
use crate::error::CliError;
use crate::json;
use crate::snapshot::{ClusterSnapshot, known};
use crate::table::{Align, Column, TableWriter, write_fields};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

const MEMBER_COLUMNS: [Column; 9] = [
    ("NODE", Align::Left),
    ("ID", Align::Right),
    ("ZONE", Align::Left),
    ("ADDRESS", Align::Left),
    ("STATE", Align::Left),
    ("VERSION", Align::Left),
    ("RESPONDING", Align::Left),
    ("REPLICAS", Align::Right),
    ("LEADS", Align::Right),
];

pub(crate) async fn run(
    command: &ClusterCommand,
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        ClusterCommand::Init => {
            service.submit(Command::Begin).await??;
            let sentence = "Bootstrapping a cluster on this node. Waiting nodes join automatically; see `facteur \
                 cluster members`.";
            confirm(format, console, sentence)
        }
        ClusterCommand::Status => status(&ClusterSnapshot::take(service).await?, format, console),
        ClusterCommand::Members => members(&ClusterSnapshot::take(service).await?, format, console),
        ClusterCommand::FinalizeUpgrade => finalize(format, service, console).await,
    }
}

/// Describes the cluster's problems, most severe first.
fn problems(snapshot: &ClusterSnapshot) -> Vec<String> {
    let mut problems = Vec::new();
    let groups = &snapshot.topology.groups;
    let without = groups.keys().filter(|id| snapshot.leader(**id).is_none());
    let without: Vec<GroupId> = without.copied().collect();
    if let Some(which) = format_groups(&without) {
        let have = if without.len() == 1 { "has" } else { "have" };
        problems.push(format!("{which} {have} no reachable leader"));
    }
    problems.extend(disk_space_problems(snapshot));
    for report in snapshot
        .reports
        .values()
        .filter(|report| !report.disk_stall.is_zero())
    {
        let (node, stall) = (
            snapshot.name(report.node),
            humantime::format_duration(report.disk_stall),
        );
        problems.push(format!(
            "the disk of {node} is hung: a write has waited for {stall}"
        ));
    }
    for (node, silent) in snapshot.silent() {
        let silent = humantime::format_duration(silent);
        problems.push(format!(
            "{} has been unreachable for at least {silent}",
            snapshot.name(node)
        ));
    }
    for node in snapshot.topology.nodes.values() {
        if node.state == NodeState::Lost {
            problems.push(format!("{} is lost and not replaced yet", node.name));
        }
    }
    problems.extend(redundancy::problems(snapshot));
    problems.extend(
        snapshot
            .reports
            .keys()
            .filter_map(|node| snapshot.settings_mismatch(*node)),
    );
    let late = snapshot.certificates().filter(|(_, end)| end.is_overdue);
    problems.extend(late.map(|(node, end)| {
        let (used_for, when) = (&end.used_for, describe_expiry(end));
        format!("the certificate of {node} for {used_for} {when}")
    }));
    problems.extend(super::backup_health::problems(snapshot));
    if snapshot.topology.nodes.len() == 1 {
        // A single-node server is not expected to have more voters.
        return problems;
    }
    let wanted = usize::try_from(snapshot.topology.voters).unwrap_or(usize::MAX);
    let fewer = groups
        .iter()
        .filter(|(_, group)| group.current_voters().len() < wanted);
    let fewer: Vec<GroupId> = fewer.map(|(id, _)| *id).collect();
    if let Some(which) = format_groups(&fewer) {
        let nodes = snapshot.topology.nodes.keys();
        let usable = nodes.filter(|node| snapshot.is_usable(**node)).count();
        let advice = match usable < wanted {
            true => format!("; usable nodes: {usable}"),
            false => String::new(),
        };
        problems.push(format!("{which}: fewer than {wanted} voters{advice}"));
    }
    problems
}

/// Reports disks that have reached their free-space reserve, and groups that reject new mail as a result.
fn disk_space_problems(snapshot: &ClusterSnapshot) -> Vec<String> {
    let full = |node: &NodeId| {
        snapshot
            .reports
            .get(node)
            .is_some_and(|report| report.disk_at_reserve)
    };
    let stuck = snapshot.topology.groups.iter().filter(|(id, group)| {
        let voters = group.voters();
        // A blob must be stored on a quorum that includes the leader.
        id.0 != 0 && voters.values().filter(|node| full(node)).count() * 2 >= voters.len()
    });
    let stuck: Vec<GroupId> = stuck.map(|(id, _)| *id).collect();
    let take = if stuck.len() == 1 { "takes" } else { "take" };
    let refusing = format_groups(&stuck)
        .map(|which| format!("{which} {take} no new mail: too many of their nodes are out of disk space"));
    let nodes = snapshot.topology.nodes.keys().filter(|node| full(node));
    let disks = nodes.map(|node| format!("the disk of {} has reached its reserve", snapshot.name(*node)));
    refusing.into_iter().chain(disks).collect()
}

/// Describes when a certificate expires.
fn describe_expiry(end: &CertificateView) -> String {
    match end.left.as_secs() / DAY.as_secs() {
        0 if end.left.is_zero() => "has expired".to_owned(),
        0 => "expires within a day".to_owned(),
        1 => "expires in 1 day".to_owned(),
        days => format!("expires in {days} days"),
    }
}

/// Formats a list of groups, collapsing consecutive numbers into ranges.
pub(super) fn format_groups(groups: &[GroupId]) -> Option<String> {
    let mut runs: Vec<(u32, u32)> = Vec::new();
    for group in groups {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == group.0 => *last = group.0,
            _ => runs.push((group.0, group.0)),
        }
    }
    let texts = runs.iter().map(|(first, last)| match first == last {
        true => first.to_string(),
        false => format!("{first}-{last}"),
    });
    let texts = texts.collect::<Vec<_>>().join(", ");
    match groups.len() {
        0 => None,
        1 => Some(format!("group {texts}")),
        _ => Some(format!("groups {texts}")),
    }
}

fn status(snapshot: &ClusterSnapshot, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    let (topology, problems) = (&snapshot.topology, problems(snapshot));
    let changes = topology.changes_in_progress();
    let id: String = topology
        .cluster
        .0
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    let possible = topology.feature_level_possible();
    let first_to_expire = snapshot.certificates().min_by_key(|(_, end)| end.left);
    if format == Format::Json {
        let value = json!({
            "problems": problems,
            "cluster": id,
            "epoch": topology.epoch.0,
            "nodes": topology.nodes.len(),
            "groups": topology.groups.len(),
            "voters": topology.voters,
            "feature_level": topology.feature_level.0,
            "feature_level_possible": possible.0,
            "changes": changes,
            "balancing": topology.balancing,
            "zones": topology.zones(),
            "zone_violations": topology.zone_violations().iter().map(|group| group.0).collect::<Vec<_>>(),
            "certificate_seconds_left": first_to_expire.as_ref().map(|(_, end)| end.left.as_secs()),
        });
        return Ok(json::write_value(console.output, &value)?);
    }
    match problems.is_empty() {
        true if topology.nodes.len() == 1 => writeln!(
            console.output,
            "All is well. It has a single node, whose disk holds the only copy of the mail."
        )?,
        true => writeln!(console.output, "All is well.")?,
        false => {
            for problem in &problems {
                writeln!(console.output, "PROBLEM: {problem}")?;
            }
        }
    }
    writeln!(console.output)?;
    let fields = [
        ("Cluster", id),
        ("Epoch", topology.epoch.0.to_string()),
        ("Nodes", topology.nodes.len().to_string()),
        ("Zones", redundancy::zone_summary(topology)),
        (
            "Groups",
            format!("{}, target voters {}", topology.groups.len(), topology.voters),
        ),
        ("Feature level", describe_level(topology.feature_level, possible)),
        ("Changes under way", changes.to_string()),
        ("Balancing", on_or_off(topology.balancing).to_owned()),
        ("Certificates", describe_first_expiry(first_to_expire)),
    ];
    Ok(write_fields(console.output, &fields)?)
}

fn describe_first_expiry(first_to_expire: Option<(String, &CertificateView)>) -> String {
    match first_to_expire {
        Some((node, end)) => format!(
            "the first {} ({node}, for {})",
            describe_expiry(end),
            end.used_for
        ),
        None => "no node reports an expiry date".to_owned(),
    }
}

fn describe_level(level: FeatureLevel, possible: FeatureLevel) -> String {
    match possible > level {
        true => format!(
            "{}; all nodes support {} (cluster finalize-upgrade)",
            level.0, possible.0
        ),
        false => level.0.to_string(),
    }
}

fn on_or_off(on: bool) -> &'static str {
    if on { "on" } else { "off" }
}

fn members(snapshot: &ClusterSnapshot, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    if format == Format::Json {
        let nodes = snapshot.topology.nodes.keys();
        return write_array(nodes.map(|id| member_value(snapshot, *id)), console);
    }
    let mut table = TableWriter::begin(console.output, MEMBER_COLUMNS);
    let silent = snapshot.silent();
    for (id, node) in &snapshot.topology.nodes {
        table.push([
            node.name.clone(),
            id.to_string(),
            node.zone.clone(),
            node.address.clone(),
            node.state.as_str().to_owned(),
            node.version.clone(),
            match silent.get(id) {
                Some(silent) => format!("not for {}", humantime::format_duration(*silent)),
                None => "yes".to_owned(),
            },
            snapshot.topology.replicas_on(*id).count().to_string(),
            snapshot.leads(*id).to_string(),
        ])?;
    }
    Ok(table.finish()?)
}

fn member_value(snapshot: &ClusterSnapshot, id: NodeId) -> serde_json::Value {
    let Some(node) = snapshot.topology.nodes.get(&id) else {
        return serde_json::Value::Null;
    };
    json!({
        "node": node.name,
        "id": id.0,
        "zone": node.zone,
        "address": node.address,
        "state": node.state.as_str(),
        "version": node.version,
        "silent_seconds": snapshot.silent().get(&id).map(std::time::Duration::as_secs),
        "replicas": snapshot.topology.replicas_on(id).count(),
        "leads": snapshot.leads(id),
        "lacks_room": snapshot.reports.get(&id).is_some_and(|report| report.disk_at_reserve),
    })
}

/// Returns the topology once a node has reported this binary's feature level, or after a few seconds. A node reports
/// its version only after it has started serving.
async fn announced(service: &dyn ClusterService) -> Result<Topology, CliError> {
    const POLLS: usize = 40;
    const POLL_INTERVAL: Duration = Duration::from_millis(250);
    for _ in 0..POLLS {
        let topology = known(service).await?;
        let mut nodes = topology.nodes.values();
        if nodes.any(|node| node.feature_level_max >= FeatureLevel::NEWEST) {
            return Ok(topology);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    known(service).await
}

async fn finalize(
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let topology = announced(service).await?;
    let (level, possible) = (topology.feature_level, topology.feature_level_possible());
    let present = topology
        .nodes
        .values()
        .filter(|node| node.state != NodeState::Lost);
    let highest = present
        .clone()
        .map(|node| node.feature_level_max)
        .max()
        .unwrap_or(level);
    let behind = present.filter(|node| node.feature_level_max < highest);
    let behind: BTreeSet<String> = behind
        .map(|node| format!("{} ({})", node.name, node.version))
        .collect();
    if !behind.is_empty() {
        let behind = behind.into_iter().collect::<Vec<_>>().join(", ");
        writeln!(
            console.errors,
            "facteur: level {} is held back by {behind}",
            highest.0
        )?;
    }
    if possible > level {
        service.submit(Command::RaiseFeatureLevel(possible)).await??;
        let sentence = format!("Raised the feature level from {} to {}.", level.0, possible.0);
        return confirm(format, console, &sentence);
    }
    if highest > level {
        return Err(CliError::InvalidState(
            "not every node supports a higher feature level",
        ));
    }
    if level < FeatureLevel::NEWEST {
        return Err(CliError::InvalidState(
            "no storage node has reported this binary's feature level; upgrade them, or wait until they \
             have started",
        ));
    }
    let sentence = format!("The feature level is already {}, the highest supported.", level.0);
    confirm(format, console, &sentence)
}
