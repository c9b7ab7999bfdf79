//! `facteur group show-text-index` and `rebuild-text-index`.

use mailstore::GroupId;
use mailstore::ports::TextIndexStatus;
use serde_json::{Value, json};
use topology::{Group, Topology};

use crate::arguments::size::human;
use crate::cluster_service::Services;
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::{check_complete, write_array};
use crate::output::table::{Align, Column, TableWriter};
use crate::output::views::time;
use crate::output::{Format, confirm};
use crate::snapshot::{known, name_of, named};

const COLUMNS: [Column; 8] = [
    ("GROUP", Align::Right),
    ("NODE", Align::Left),
    ("STATE", Align::Left),
    ("MESSAGES", Align::Right),
    ("WAITING", Align::Right),
    ("SIZE", Align::Right),
    ("WRITTEN", Align::Left),
    ("DAMAGED", Align::Left),
];

/// The topology group, which stores no mail.
const TOPOLOGY_GROUP: GroupId = GroupId(0);

/// The index status of one replica; `None` if its node does not respond.
struct Row<'a> {
    group: GroupId,
    node: String,
    status: Option<&'a TextIndexStatus>,
}

impl Row<'_> {
    fn state(&self) -> &'static str {
        match self.status {
            None => "silent",
            Some(status) if !status.is_enabled => "off",
            Some(status) if status.is_complete => "whole",
            Some(status) if status.waiting == 0 => "incomplete",
            Some(_) => "growing",
        }
    }

    /// Returns the status if the index is enabled.
    fn index(&self) -> Option<&TextIndexStatus> {
        self.status.filter(|status| status.is_enabled)
    }
}

pub(crate) async fn show(
    group: Option<GroupId>,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let topology = known(services.cluster).await?;
    if let Some(group) = group {
        check(&topology, group)?;
    }
    let statuses = services.administration.text_index_list(group).await?;
    let groups = topology.groups.iter();
    let groups = groups.filter(|(id, _)| **id != TOPOLOGY_GROUP && group.is_none_or(|group| group == **id));
    let rows: Vec<Row<'_>> = groups.flat_map(|(id, known)| rows(&topology, *id, known, &statuses)).collect();
    if format == Format::Json {
        write_array(rows.iter().map(value), console)?;
    } else {
        let mut table = TableWriter::begin(console.output, COLUMNS);
        for row in &rows {
            table.push(cells(row))?;
        }
        table.finish()?;
    }
    let silent = rows.into_iter().filter(|row| row.status.is_none());
    check_complete(silent.map(|row| row.node), console)
}

/// Looks up a group, rejecting the topology group.
fn check(topology: &Topology, id: GroupId) -> Result<&Group, CliError> {
    if id == TOPOLOGY_GROUP {
        return Err(CliError::InvalidState("group 0 is the topology group and stores no mail"));
    }
    topology.groups.get(&id).ok_or(CliError::NoSuchGroup(id.0))
}

fn rows<'a>(
    topology: &Topology,
    id: GroupId,
    group: &Group,
    statuses: &'a [TextIndexStatus],
) -> Vec<Row<'a>> {
    let nodes = group.replicas.values().map(|node| name_of(topology, *node));
    let row = |node: String| Row {
        group: id,
        status: statuses.iter().find(|status| status.group == id && status.node == node),
        node,
    };
    nodes.map(row).collect()
}

fn cells(row: &Row<'_>) -> [String; 8] {
    let cell = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let index = row.index();
    [
        row.group.0.to_string(),
        row.node.clone(),
        row.state().to_owned(),
        cell(index.map(|index| index.messages.to_string())),
        cell(index.map(|index| index.waiting.to_string())),
        cell(index.map(|index| human(index.bytes))),
        cell(index.and_then(|index| index.written).map(time)),
        cell(index.and_then(|index| index.damaged).map(time)),
    ]
}

fn value(row: &Row<'_>) -> Value {
    let index = row.index();
    json!({
        "group": row.group.0,
        "node": row.node,
        "state": row.state(),
        "messages": index.map(|index| index.messages),
        "waiting": index.map(|index| index.waiting),
        "bytes": index.map(|index| index.bytes),
        "written": index.and_then(|index| index.written).map(time),
        "damaged": index.and_then(|index| index.damaged).map(time),
    })
}

pub(crate) async fn rebuild(
    group: GroupId,
    on: Option<&str>,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let topology = known(services.cluster).await?;
    let replicas = check(&topology, group)?;
    if let Some(name) = on {
        let node = named(&topology, name)?;
        let replica = replicas.on(node);
        replica.ok_or(CliError::Refused(topology::Rejection::NoSuchReplica))?;
    }
    let begun = services.administration.text_index_rebuild(group, on).await?;
    if begun.is_empty() {
        return Err(CliError::InvalidState(
            "the full-text index is disabled there (`storage.full_text_index`)",
        ));
    }
    let sentence = format!(
        "Rebuilding the full-text index of group {} on {}; check progress with `facteur group \
         show-text-index {0}`.",
        group.0,
        begun.join(", ")
    );
    confirm(format, console, &sentence)
}

#[cfg(test)]
mod tests {
    use mailstore::time::Timestamp;

    use super::*;

    #[test]
    fn index_that_is_rebuilt_after_damage_shows_its_progress() {
        let status = TextIndexStatus {
            node: "node-1".into(),
            group: GroupId(2),
            is_enabled: true,
            is_complete: false,
            messages: 90_000,
            waiting: 10_000,
            bytes: 300 << 20,
            written: None,
            damaged: Some(Timestamp(1_700_000_000_000)),
        };
        let row = Row { group: status.group, node: status.node.clone(), status: Some(&status) };
        assert_eq!(cells(&row).join("|"), "2|node-1|growing|90000|10000|300.0 MiB|-|2023-11-14T22:13:20Z");
        let expected = json!({
            "group": 2, "node": "node-1", "state": "growing", "messages": 90_000, "waiting": 10_000,
            "bytes": 300 << 20, "written": null, "damaged": "2023-11-14T22:13:20Z",
        });
        assert_eq!(value(&row), expected);
    }
}
