//! `facteur status`.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::arguments::size::human;
use crate::cluster_service::Services;
use crate::console::Console;
use crate::error::CliError;
use crate::output::Format;
use crate::output::list::write_array;
use crate::output::table::{Align, Column, TableWriter};
use crate::output::views::{GroupView, NodeView};

const NODE_COLUMNS: [Column; 6] = [
    ("NODE", Align::Left),
    ("VERSION", Align::Left),
    ("STARTED", Align::Left),
    ("SESSIONS", Align::Right),
    ("MAIL", Align::Right),
    ("DISK FREE", Align::Right),
];

const GROUP_COLUMNS: [Column; 8] = [
    ("NODE", Align::Left),
    ("GROUP", Align::Right),
    ("LEADER", Align::Left),
    ("TERM", Align::Right),
    ("LOGGED", Align::Right),
    ("APPLIED", Align::Right),
    ("SNAPSHOT", Align::Right),
    ("VOTERS", Align::Left),
];

/// A node in the JSON output.
#[derive(Serialize)]
#[serde(untagged)]
enum Row<'a> {
    Reachable {
        #[serde(flatten)]
        view: &'a NodeView,
        reachable: bool,
    },
    Unreachable {
        node: &'a str,
        groups: [GroupView; 0],
        reachable: bool,
    },
}

pub(crate) async fn run(
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let topology = services.cluster.topology().await?;
    let nodes = services.administration.status().await?;
    let views: Vec<NodeView> = nodes.iter().map(NodeView::from).collect();
    let members = topology.iter().flat_map(|topology| topology.nodes.values());
    let mut unreachable: BTreeSet<&str> = members.map(|node| node.name.as_str()).collect();
    unreachable.retain(|name| views.iter().all(|view| view.node != *name));
    match format {
        Format::Table => tables(&views, &unreachable, console)?,
        Format::Json => {
            let up = views.iter().map(|view| Row::Reachable { view, reachable: true });
            let down = unreachable.iter().map(|node| Row::Unreachable { node, groups: [], reachable: false });
            write_array(up.chain(down), console)?;
        }
    }
    console.output.flush()?;
    match topology {
        // Without the list of members, a missing one would go unnoticed.
        None => Err(CliError::NoCluster),
        Some(_) if unreachable.is_empty() => Ok(()),
        Some(_) => Err(CliError::NodesUnreachable(unreachable.into_iter().map(str::to_owned).collect())),
    }
}

fn tables(
    nodes: &[NodeView],
    unreachable: &BTreeSet<&str>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut table = TableWriter::begin(console.output, NODE_COLUMNS);
    for node in nodes {
        table.push([
            node.node.clone(),
            node.version.clone(),
            node.started.clone(),
            node.sessions.to_string(),
            human(node.blob_bytes),
            human(node.disk_free_bytes),
        ])?;
    }
    for node in unreachable {
        table.push([node, "-", "unreachable", "-", "-", "-"].map(str::to_owned))?;
    }
    table.finish()?;
    writeln!(console.output)?;
    let mut table = TableWriter::begin(console.output, GROUP_COLUMNS);
    for node in nodes {
        for group in &node.groups {
            table.push(group_row(node, group))?;
        }
    }
    Ok(table.finish()?)
}

fn group_row(node: &NodeView, group: &GroupView) -> [String; 8] {
    [
        node.node.clone(),
        group.group.to_string(),
        group.leader.clone().unwrap_or_else(|| "none".to_owned()),
        group.term.to_string(),
        group.last_log_index.to_string(),
        group.applied_index.to_string(),
        group.snapshot_index.to_string(),
        group.voters.join(", "),
    ]
}
