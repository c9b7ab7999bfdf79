//! The tables of storage nodes: those that are not in the configured format, and those that have outgrown their engine.

use crate::fix::Process;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// Reports the nodes whose start has left a new engine, data key or shard count without effect.
pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let outdated = cluster.running().filter(|report| report.keeps_old_tables);
    let problems = outdated.map(|report| {
        let text = format!(
            "{} found a damaged snapshot at its start, and keeps its tables with their old engine, data key or number of shards",
            report.name
        );
        let advice = "Check the disk. Once the node has logged `replaced a damaged snapshot`, a restart rebuilds the tables.";
        Problem::new(Check::Disks, &text, Process::from(report).restart(advice))
    });
    problems.collect()
}
