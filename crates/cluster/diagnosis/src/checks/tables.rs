//! The tables of storage nodes: those that are not in the configured format, and those that have outgrown their engine.

use rpc::ProcessReport;

use crate::fix::Process;
use crate::kubernetes::Workstation;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// With larger tables, sled makes a start slow. It reads all of them, and rebuilds them after a power loss.
const SLED_BYTES_MAX: u64 = 1 << 30;
/// Rebuilding sled's tables was measured to take up to 394 MiB with a budget of 288, which is 90 more than serving them. From this
/// budget on, the memory that is left for sessions covers that.
const SLED_REBUILD_BUDGET_BYTES_MIN: u64 = 512 << 20;
/// Smaller tables do not fill sled's caches and buffers, so their rebuild fits in any budget.
const SLED_SMALL_BYTES_MAX: u64 = 128 << 20;

impl Diagnosis {
    /// Returns the changes that are advisable although nothing is wrong. They do not affect the verdict.
    #[must_use]
    pub fn advice(&self) -> Vec<Problem> {
        let engines = self.running().filter_map(|report| {
            let (text, remedy) = sled_drawback(report)?;
            Some(Problem::new(Check::Restart, &text, Process::from(report).restart(remedy)))
        });
        let mut advice: Vec<_> = super::domains::empty_cluster(self).into_iter().chain(engines).collect();
        if let Some(workstation) = Workstation::of(self) {
            advice.iter_mut().for_each(|advice| workstation.adapt(&mut advice.fix));
        }
        advice
    }
}

/// Returns what sled's tables would cost at the node's next start, and the remedy, if that is worth a change.
fn sled_drawback(report: &ProcessReport) -> Option<(String, &'static str)> {
    let bytes = report.sled_table_bytes?;
    let tables = format!("{} has {} MiB of tables in sled", report.name, bytes >> 20);
    if bytes > SLED_SMALL_BYTES_MAX && report.memory_budget_bytes < SLED_REBUILD_BUDGET_BYTES_MIN {
        let budget = report.memory_budget_bytes >> 20;
        Some((
            format!("{tables}, whose rebuild after a power loss may not fit in its {budget} MiB of memory"),
            "Give it 512 MiB. Also set `storage.engine` to `fjall`, on one node at a time: its next start rebuilds the tables once.",
        ))
    } else if bytes > SLED_BYTES_MAX {
        Some((
            format!("{tables}, which reads all of them at each start, and rebuilds them after a power loss"),
            "Set `storage.engine` to `fjall`, on one node at a time. Its next start rebuilds the tables once.",
        ))
    } else {
        None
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
