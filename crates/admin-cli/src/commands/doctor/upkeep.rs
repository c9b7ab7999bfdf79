//! Prints how far the slow background work is.

use diagnosis::Diagnosis;
use host::size::human;
use serde_json::{Value, json};

use crate::console::Console;
use crate::error::CliError;
use crate::output::table::{Align, TableWriter};

pub(super) fn write(diagnosis: &Diagnosis, console: &mut Console<'_>) -> Result<(), CliError> {
    let nodes = diagnosis.upkeep();
    if !nodes.is_empty() {
        let columns = [("NODE", Align::Left), ("GARBAGE", Align::Right), ("SCRUB", Align::Left)];
        let mut table = TableWriter::begin(console.output, columns);
        for node in nodes {
            let cells =
                [Some(diagnosis.state.name(node.node)), node.garbage_bytes.map(human), node.describe_scrub()];
            table.push(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())))?;
        }
        table.finish()?;
        writeln!(console.output)?;
    }
    if let Some(first) = diagnosis.first_backups() {
        writeln!(console.output, "Backup: {}.", first.describe())?;
    }
    Ok(())
}

pub(super) fn first_backups_json(diagnosis: &Diagnosis) -> Option<Value> {
    let first = diagnosis.first_backups()?;
    Some(json!({
        "groups": first.groups,
        "complete": first.complete,
        "pending": first.pending.len(),
    }))
}

pub(super) fn nodes_json(diagnosis: &Diagnosis) -> Vec<Value> {
    let nodes = diagnosis.upkeep().into_iter().map(|node| {
        let scrub = node.scrub.map(|scrub| {
            json!({
                "verified_bytes": scrub.verified_bytes,
                "remaining_bytes": scrub.remaining_bytes,
                "finished_seconds_ago": scrub.finished_seconds,
            })
        });
        json!({
            "name": diagnosis.state.name(node.node),
            "garbage_bytes": node.garbage_bytes,
            "scrub": scrub,
        })
    });
    nodes.collect()
}
