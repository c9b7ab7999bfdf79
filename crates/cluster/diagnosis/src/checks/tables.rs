//! The tables of storage nodes: those that are not in the configured format, and those that have outgrown their engine.

use crate::fix::Process;
use crate::kubernetes::Workstation;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// With larger tables, sled makes a start slow. It reads all of them, and rebuilds them after a power loss.
const SLED_BYTES_MAX: u64 = 1 << 30;

impl Diagnosis {
    /// Returns the changes that are advisable although nothing is wrong. They do not affect the verdict.
    #[must_use]
    pub fn advice(&self) -> Vec<Problem> {
        let advice = self.running().filter_map(|report| {
            let bytes = report.sled_table_bytes.filter(|bytes| *bytes > SLED_BYTES_MAX)?;
            let text = format!(
                "{} has {} MiB of tables in sled, which reads all of them at each start, and rebuilds them after a power loss",
                report.name,
                bytes >> 20
            );
            let mut fix = Process::from(report).restart(
                "Set `storage.engine` to `fjall`, on one node at a time. Its next start rebuilds the tables once.",
            );
            if let Some(workstation) = Workstation::of(self) {
                workstation.adapt(&mut fix);
            }
            Some(Problem::new(Check::Restart, &text, fix))
        });
        advice.collect()
    }
}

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
