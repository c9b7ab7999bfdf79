//! `facteur cluster`.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Subcommand;
use diagnosis::{ClusterState, Diagnosis, describe_expiry, zone_summary};
use mailstore::ids::NodeId;
use rpc::CertificateView;
use serde_json::json;
use topology::{Command, FeatureLevel, NodeState, Topology};

use super::account::AccountCommand;
use super::doctor;
use super::layout::plan::split_value;
use super::quota::QuotaCommand;
use crate::arguments::AdminCommand;
use crate::arguments::size::human;
use crate::cluster_service::ClusterService;
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::write_array;
use crate::output::table::{Align, Column, TableWriter, write_fields};
use crate::output::{Format, confirm, json};
use crate::snapshot::{ClusterSnapshot, known};

/// Subcommands of `cluster`.
#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    /// Bootstrap a cluster on a node that was started with only `cluster.seeds`; the other waiting nodes then join it
    Init,
    /// Show problems and a summary of the cluster
    Status,
    /// List the storage nodes
    Members,
    /// Raise the feature level to the highest that all nodes support; this is irreversible
    FinalizeUpgrade,
}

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

/// Refuses a change of some limits or login rules below the floor, where a server may ignore which ones are to be kept.
pub(crate) async fn check_partial_change(
    command: &AdminCommand,
    service: &dyn ClusterService,
) -> Result<(), CliError> {
    let is_partial = match command {
        AdminCommand::Quota(family) => matches!(family.command, QuotaCommand::Set { .. }),
        AdminCommand::Account(family) => matches!(family.command, AccountCommand::Allow(_)),
        _ => false,
    };
    if !is_partial {
        return Ok(());
    }
    let level = crate::snapshot::known(service).await?.feature_level;
    if level >= FeatureLevel::FLOOR {
        return Ok(());
    }
    let message = format!(
        "nothing was changed: a server below feature level {} may reset the values that you leave out, and this one is at level {}; \
         use the `facteur` of the server's version, or complete the upgrade",
        FeatureLevel::FLOOR.0,
        level.0
    );
    Err(CliError::Explained { message, exit: crate::Exit::Unavailable })
}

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
        ClusterCommand::Status => status(&doctor::diagnose(service).await?, format, console),
        ClusterCommand::Members => members(&ClusterSnapshot::take(service).await?, format, console),
        ClusterCommand::FinalizeUpgrade => finalize(format, service, console).await,
    }
}

fn status(diagnosis: &Diagnosis, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    let snapshot = &diagnosis.state;
    let topology = &diagnosis.state.topology;
    let problems: Vec<&str> = diagnosis.problems.iter().map(|problem| &*problem.text).collect();
    let changes = topology.changes_in_progress();
    let id = hex::encode(topology.cluster.0);
    let possible = topology.feature_level_possible();
    let first_to_expire = snapshot.certificates().min_by_key(|(_, end)| end.left);
    if format == Format::Json {
        let value = json!({
            "problems": problems,
            "unchecked": [],
            "cluster": id,
            "epoch": topology.epoch.0,
            "nodes": topology.nodes.len(),
            "groups": topology.groups.len(),
            "voters": topology.voters,
            "feature_level": topology.feature_level.0,
            "feature_level_possible": possible.0,
            "changes": changes,
            "balancing": topology.balancing,
            "paused": topology.layout.is_paused,
            "split_limit_bytes": snapshot.split_limit(),
            "splits": snapshot.splits().iter().map(|split| split_value(snapshot, split)).collect::<Vec<_>>(),
            "zones": topology.zones(),
            "zone_violations": topology.zone_violations().iter().map(|group| group.0).collect::<Vec<_>>(),
            "certificate_seconds_left": first_to_expire.as_ref().map(|(_, end)| end.left.as_secs()),
        });
        return Ok(json::write_value(console.output, &value)?);
    }
    if problems.is_empty() {
        writeln!(console.output, "{}", diagnosis.verdict())?;
    }
    for problem in &problems {
        writeln!(console.output, "PROBLEM: {problem}")?;
    }
    writeln!(console.output)?;
    let fields = [
        ("Cluster", id),
        ("Epoch", topology.epoch.0.to_string()),
        ("Nodes", topology.nodes.len().to_string()),
        ("Zones", zone_summary(topology)),
        ("Groups", format!("{}, target voters {}", topology.groups.len(), topology.voters)),
        ("Feature level", describe_level(topology)),
        ("Changes under way", changes.to_string()),
        ("Balancing", describe_balancing(snapshot).to_owned()),
        ("Splits", describe_splits(snapshot)),
        ("Certificates", describe_first_expiry(first_to_expire)),
    ];
    Ok(write_fields(console.output, &fields)?)
}

fn describe_first_expiry(first_to_expire: Option<(String, &CertificateView)>) -> String {
    match first_to_expire {
        Some((node, end)) => format!("the first {} ({node}, for {})", describe_expiry(end), end.used_for),
        None => "no node reports an expiry date".to_owned(),
    }
}

fn describe_level(topology: &Topology) -> String {
    let level = topology.feature_level;
    let possible = topology.feature_level_possible();
    if let Some(why) = topology.below_floor() {
        format!("{}; {why}", level.0)
    } else if possible > level {
        format!("{}; all nodes support {} (cluster finalize-upgrade)", level.0, possible.0)
    } else {
        level.0.to_string()
    }
}

fn describe_balancing(state: &ClusterState) -> &'static str {
    if state.topology.layout.is_paused {
        "paused (layout resume)"
    } else if state.balances() {
        "on"
    } else {
        "off"
    }
}

fn describe_splits(state: &ClusterState) -> String {
    let rule =
        state.split_limit().map_or_else(|| "off".to_owned(), |limit| format!("above {}", human(limit)));
    let begun = state.topology.layout.splits.len();
    match state.splits().len() {
        0 => rule,
        all => format!("{rule}; {begun} under way, {} due (layout plan)", all - begun),
    }
}

fn members(snapshot: &ClusterSnapshot, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    if format == Format::Json {
        let nodes = snapshot.topology.nodes.keys();
        return write_array(nodes.map(|id| member_value(snapshot, *id)), console);
    }
    let mut table = TableWriter::begin(console.output, MEMBER_COLUMNS);
    let silent = snapshot.silent();
    let has_sites = snapshot.topology.site_names().len() > 1;
    for (id, node) in &snapshot.topology.nodes {
        table.push([
            node.name.clone(),
            id.to_string(),
            if has_sites {
                format!("{}/{}", node.site, node.zone).trim_end_matches('/').to_owned()
            } else {
                node.zone.clone()
            },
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
        "site": node.site,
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
    let level = topology.feature_level;
    let possible = topology.feature_level_possible();
    let present = topology.nodes.values().filter(|node| node.state != NodeState::Lost);
    let highest = present.clone().map(|node| node.feature_level_max).max().unwrap_or(level);
    let behind: BTreeSet<String> = present
        .filter(|node| node.feature_level_max < highest)
        .map(|node| format!("{} ({})", node.name, node.version))
        .collect();
    if !behind.is_empty() {
        let behind = behind.into_iter().collect::<Vec<_>>().join(", ");
        writeln!(console.errors, "facteur: level {} is held back by {behind}", highest.0)?;
    }
    if possible > level {
        if level < FeatureLevel::GROWTH_BY_DEFAULT
            && possible >= FeatureLevel::GROWTH_BY_DEFAULT
            && topology.nodes.len() > 1
        {
            writeln!(
                console.errors,
                "facteur: from the new level on, the cluster balances its disks and splits large groups by itself, unless \
                 `cluster.rebalance` and `cluster.group_bytes_max` say otherwise; `facteur layout pause` postpones both"
            )?;
        }
        service.submit(Command::RaiseFeatureLevel(possible)).await??;
        let sentence = format!("Raised the feature level from {} to {}.", level.0, possible.0);
        return confirm(format, console, &sentence);
    }
    if highest > level {
        return Err(CliError::InvalidState("not every node supports a higher feature level"));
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
