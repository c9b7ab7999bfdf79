//! Backups that fail or are too old, and unfinished restores.

use std::collections::BTreeMap;

use mailstore::ids::NodeId;

use crate::ClusterState;
use crate::fix::Fix;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

const CLAIM_ADVICE: &str = "If this cluster is the copy, stop it, or leave it as it is: the command would take the backup and the bucket from the \
    original, and stop that if this one was recovered from it. If it was reverted to a snapshot, stop it and run `facteur recover`, which gets \
    the later mail back. Only if it is the original, make it the writer.";
const DEFERRED: &str = "mail to unknown addresses is deferred";
const GIVE_UP: &str = "`facteur backup catch-up --give-up` does without what is missing.";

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
            false if cluster.state.topology.backup.has_yielded => (
                "backups have stopped, because a copy of this cluster uses them",
                Fix::new(CLAIM_ADVICE, "facteur backup claim"),
            ),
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

pub(super) fn missing_accounts(cluster: &Diagnosis) -> Vec<Problem> {
    let state = &cluster.state.topology.backup;
    let restores = state.restores.iter().map(|from| {
        let advice =
            format!("Wait for the restore. If it has ended, repeat it with the same arguments. {GIVE_UP}");
        let fix = Fix::new(advice, format!("facteur restore --all --from {from}"));
        Problem::new(
            Check::Backups,
            &format!("{DEFERRED} until all accounts are restored"),
            fix,
        )
    });
    let catch_up = (!state.forks.is_empty()).then(|| {
        let is_behind = state
            .forks
            .values()
            .flat_map(|forks| forks.values())
            .any(|fork| fork.point().is_some());
        let text = format!(
            "{DEFERRED}, because the backup {} changes that this cluster lacks",
            if is_behind { "has" } else { "may have" }
        );
        let advice = format!("Get them back once the backup destination works. {GIVE_UP}");
        Problem::new(Check::Backups, &text, Fix::new(advice, "facteur backup catch-up"))
    });
    restores.chain(catch_up).collect()
}

fn test_destination(cluster: &Diagnosis, node: NodeId) -> Fix {
    let advice = super::services::advice(Check::Backups);
    cluster.node_process(node).run(advice, "config check --connect")
}
