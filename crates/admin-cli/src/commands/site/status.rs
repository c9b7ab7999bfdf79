//! `facteur site status`.

use cluster_state::{Standby, format_groups};
use mailstore::GroupId;
use rpc::RecoveryPoint;
use serde_json::{Value, json};

use crate::arguments::size::human;
use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::table::{Align, Column, TableWriter, write_fields};
use crate::output::views::time;
use crate::output::{Format, json};
use crate::snapshot::ClusterSnapshot;

const SITE_COLUMNS: [Column; 4] =
    [("SITE", Align::Left), ("ROLE", Align::Left), ("NODES", Align::Right), ("RESPONDING", Align::Right)];

const GROUP_COLUMNS: [Column; 7] = [
    ("GROUP", Align::Right),
    ("STANDBY", Align::Left),
    ("STATE", Align::Left),
    ("RECOVERY POINT", Align::Left),
    ("BODIES MISSING", Align::Right),
    ("COPIED", Align::Right),
    ("MAIL", Align::Right),
];

pub(super) fn show(
    snapshot: &ClusterSnapshot,
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let standby_site = snapshot.topology.sites.standby.as_ref();
    let at_risk = snapshot.groups_with_standby(|standby| standby_site.is_some() && !standby.is_current());
    if format == Format::Json {
        json::write_value(console.output, &value(snapshot))?;
    } else {
        write_tables(snapshot, &at_risk, console)?;
    }
    let switching = format_groups(&snapshot.topology.switching_groups());
    let switching = switching.map(|groups| format!("the switchover of {groups} has not finished"));
    let behind = standby_site.zip(format_groups(&at_risk));
    let behind = behind.map(|(site, groups)| format!("site {site} is not filled, or is behind, in {groups}"));
    let exit = Exit::TemporaryFailure;
    let lost: Vec<_> = snapshot.topology.sites.reconciliation.lost.iter().copied().collect();
    let lost = format_groups(&lost).map(|groups| format!("the restore of {groups} has not finished"));
    lost.or(switching).or(behind).map_or(Ok(()), |message| Err(CliError::Explained { message, exit }))
}

fn write_tables(
    snapshot: &ClusterSnapshot,
    at_risk: &[GroupId],
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let topology = &snapshot.topology;
    let primary = &snapshot.topology.sites.primary;
    let loss = snapshot
        .describe_loss()
        .unwrap_or_else(|| "everything that is not in the backup: there is no second site".to_owned());
    let is_swapping = topology.groups.values().any(|group| topology.is_switching(group));
    let lost = if is_swapping { "either site".to_owned() } else { format!("site {primary}") };
    writeln!(console.output, "A loss of {lost} would lose {loss}.\n")?;
    if let Some(salvage) = diagnosis::describe_salvage(topology) {
        writeln!(console.output, "{salvage}\n")?;
    }
    let mut table = TableWriter::begin(console.output, SITE_COLUMNS);
    for site in topology.site_names() {
        let [nodes, responding] = node_counts(snapshot, site).map(|count| count.to_string());
        table.push([site.to_owned(), topology.sites.role(site).to_owned(), nodes, responding])?;
    }
    table.finish()?;
    if topology.sites.standby.is_none() {
        return Ok(());
    }
    let groups = topology.groups.len();
    let switching = topology.switching_groups().len();
    let mut fields = vec![
        ("Recovery point", point_cell(snapshot.recovery_point())),
        ("Current standbys", format!("{} of {groups}", groups - at_risk.len())),
        ("Bodies missing", count_cell(bodies_in_transit(snapshot))),
    ];
    if switching == 0 {
        let mut short = snapshot.groups_short_of_standbys();
        short.retain(|group| !at_risk.contains(group));
        fields.extend(format_groups(&short).map(|groups| ("Too few standbys", groups)));
    }
    if switching > 0 {
        fields.push((
            "Switchover",
            if topology.sites.is_preparing {
                format!("to {}, filling its standbys", topology.sites.destination())
            } else {
                format!("to {primary}, {} of {groups} groups done", groups - switching)
            },
        ));
    }
    if switching > 0 || !at_risk.is_empty() {
        fields.extend(snapshot.obstacle_to_sites().map(|cause| ("Obstacle", cause)));
    }
    writeln!(console.output)?;
    write_fields(console.output, &fields)?;
    write_groups(snapshot, at_risk, console)
}

fn write_groups(
    snapshot: &ClusterSnapshot,
    at_risk: &[GroupId],
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    // A group has no standbys during its swap, although both sites have its mail.
    let at_risk: Vec<_> =
        at_risk.iter().filter(|id| !snapshot.group(**id).is_ok_and(topology::Group::is_swapping)).collect();
    if at_risk.is_empty() {
        return Ok(());
    }
    writeln!(console.output)?;
    let mut table = TableWriter::begin(console.output, GROUP_COLUMNS);
    for id in at_risk {
        let standby = snapshot.standby(*id);
        table.push([
            id.0.to_string(),
            standby_nodes(snapshot, *id).join(", "),
            standby.as_str().to_owned(),
            point_cell(standby.recovery_point()),
            count_cell(snapshot.bodies_in_transit(*id).or((id.0 == 0).then_some(0))),
            human(snapshot.standby_bytes(*id)),
            snapshot.size_cell(*id),
        ])?;
    }
    Ok(table.finish()?)
}

fn value(snapshot: &ClusterSnapshot) -> Value {
    let topology = &snapshot.topology;
    let site = |site: &str| {
        let [nodes, responding] = node_counts(snapshot, site);
        json!({ "site": site, "role": topology.sites.role(site), "nodes": nodes, "responding": responding })
    };
    let group = |id: &GroupId| {
        let standby = snapshot.standby(*id);
        json!({
            "group": id.0,
            "standbys": standby_nodes(snapshot, *id),
            "state": standby.as_str(),
            "recovery_point": standby.recovery_point().map(|point| time(point.time)),
            "recovery_point_age_seconds": standby.recovery_point().map(|point| point.age().as_secs_f64()),
            "missing_blobs": snapshot.bodies_in_transit(*id),
        })
    };
    let numbers = |groups: Vec<GroupId>| groups.into_iter().map(|group| group.0).collect::<Vec<_>>();
    let has_standbys = topology.sites.standby.is_some();
    let is_unfilled = |standby: Standby| has_standbys && standby.recovery_point().is_none();
    let groups = if has_standbys { topology.groups.keys().map(group).collect() } else { Vec::new() };
    json!({
        "primary": topology.sites.primary,
        "standby": topology.sites.standby,
        "standbys_per_group": has_standbys.then_some(topology.sites.standbys),
        "salvage_since": topology.sites.salvage_since.map(time),
        "lost_groups": numbers(topology.sites.reconciliation.lost.iter().copied().collect()),
        "sites": topology.site_names().into_iter().map(site).collect::<Vec<_>>(),
        "recovery_point": snapshot.recovery_point().map(|point| time(point.time)),
        "recovery_point_age_seconds": snapshot.recovery_point().map(|point| point.age().as_secs_f64()),
        "missing_blobs": bodies_in_transit(snapshot),
        "unfilled_groups": numbers(snapshot.groups_with_standby(is_unfilled)),
        "switching_groups": numbers(topology.switching_groups()),
        "groups": groups,
    })
}

/// Returns the number of a site's nodes, and of those that respond.
fn node_counts(snapshot: &ClusterSnapshot, site: &str) -> [usize; 2] {
    let nodes = || snapshot.topology.nodes_in(site);
    [nodes().count(), nodes().filter(|node| snapshot.is_reachable(*node)).count()]
}

fn standby_nodes(snapshot: &ClusterSnapshot, id: GroupId) -> Vec<String> {
    snapshot
        .topology
        .groups
        .get(&id)
        .into_iter()
        .flat_map(|group| group.standbys.values())
        .map(|node| snapshot.name(*node))
        .collect()
}

/// Returns the total of all mail groups, if all their standbys report.
fn bodies_in_transit(snapshot: &ClusterSnapshot) -> Option<u64> {
    snapshot.topology.groups.keys().filter(|id| id.0 != 0).map(|id| snapshot.bodies_in_transit(*id)).sum()
}

fn point_cell(point: Option<RecoveryPoint>) -> String {
    point.map_or_else(|| "none".to_owned(), |point| time(point.time))
}

fn count_cell(count: Option<u64>) -> String {
    count.map_or_else(|| "unknown".to_owned(), |count| count.to_string())
}
