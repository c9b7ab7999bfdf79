//! Backups that fail or are too old, and unfinished restores.

use std::collections::BTreeMap;

use mailstore::ids::NodeId;

use crate::ClusterState;
use crate::fix::Fix;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// A problem that storage nodes report about their backups.
struct Reported<'a> {
    cause: &'a str,
    is_restoring: bool,
    /// The first node that has it, and the names of all.
    first: NodeId,
    names: String,
}

impl Reported<'_> {
    fn line(&self) -> String {
        format!("{}: {}", self.names, self.cause)
    }
}

fn distinct(state: &ClusterState) -> impl Iterator<Item = Reported<'_>> {
    let mut found: BTreeMap<&str, Reported<'_>> = BTreeMap::new();
    for (node, report) in &state.reports {
        let Some(backup) = &report.backup else { continue };
        let Some(cause) = &backup.problem else { continue };
        let name = state.name(*node);
        found
            .entry(cause)
            .and_modify(|known| known.names += &format!(", {name}"))
            .or_insert(Reported {
                cause,
                is_restoring: backup.is_restoring,
                first: *node,
                names: name,
            });
    }
    found.into_values()
}

/// Returns one line for each distinct problem that the nodes report, with the nodes that have it.
#[must_use]
pub fn reported(state: &ClusterState) -> Vec<String> {
    distinct(state).map(|found| found.line()).collect()
}

pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let failing = distinct(&cluster.state).map(|found| {
        let (summary, fix) = match found.is_restoring {
            true => {
                let advice =
                    "Wait for the restore. If it was interrupted, repeat it with the same arguments.";
                (
                    "a restore is unfinished",
                    Fix::new(advice, "facteur restore --help"),
                )
            }
            false => ("backups do not work", test_destination(cluster, found.first)),
        };
        Problem::new(Check::Backups, &format!("{}: {summary}", found.names), fix).in_detail(&found.line())
    });
    let overdue = cluster.processes.iter().filter_map(|process| {
        process.last_backup.filter(|last| last.is_overdue)?;
        let text = format!("the backup of the groups that {} leads is overdue", process.name);
        let advice =
            "Back up now, which shows any error. If runs take too long, raise `backup.bytes_per_second_max`.";
        Some(Problem::new(
            Check::Backups,
            &text,
            Fix::new(advice, "facteur backup"),
        ))
    });
    failing.chain(overdue).collect()
}

fn test_destination(cluster: &Diagnosis, node: NodeId) -> Fix {
    let advice = super::services::advice(Check::Backups);
    cluster.node_process(node).run(advice, "config check --connect")
}
