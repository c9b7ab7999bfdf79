//! The resource use of idle groups.

use std::time::Duration;

use cluster_tests::cluster::{Cluster, Plan, timed};
use cluster_tests::{Server, usage, wait, watch};

use super::BenchmarkResult;

/// Number of groups in the measured cluster.
const GROUPS: u32 = 256;
/// Duration of the CPU measurement; long enough that an occasional heartbeat does not dominate.
const WATCHED: Duration = Duration::from_secs(30);
/// Delay after all groups are quiesced, to exclude leftover startup work.
const SETTLED_WITHIN: Duration = Duration::from_secs(20);
/// Timeout for all groups to elect a leader and quiesce.
const QUIESCED_WITHIN: Duration = Duration::from_secs(300);

/// Measures the CPU time and memory of three storage nodes.
///
/// # Panics
/// If the cluster does not come up or does not quiesce.
#[must_use]
pub fn measure() -> Vec<BenchmarkResult> {
    let (few, _) = cost_of(1);
    let (many, processors) = cost_of(GROUPS);
    let replicas = u64::from(GROUPS - 1) * 3;
    let kibibytes = many.saturating_sub(few) / replicas / 1024;
    vec![
        BenchmarkResult {
            name: format!("CPU, 3 storage nodes, {GROUPS} idle groups"),
            value: format!("{:.2} %", processors * 100.0),
            aim: "below 3 % of one core",
        },
        BenchmarkResult {
            name: "memory per replica".to_owned(),
            value: format!("{kibibytes} KiB"),
            aim: "below 1 MB",
        },
    ]
}

/// Returns the memory of all storage nodes in bytes, and their CPU use as a fraction of one core.
fn cost_of(groups: u32) -> (u64, f64) {
    let plan = Plan { proxies: 0, ..Plan::default() };
    let cluster = Cluster::build(plan, |_, options| options.set("storage", "groups", &groups.to_string()));
    let all = f64::from(groups);
    let at_rest = wait::within(QUIESCED_WITHIN, || {
        // The topology has its own group.
        let quiesced =
            |node: &Server| watch::metric(node, "facteur_groups_parked").is_some_and(|count| count >= all);
        cluster.nodes.iter().all(quiesced).then_some(())
    });
    assert!(at_rest.is_some(), "groups are not quiesced after {QUIESCED_WITHIN:?}");
    wait::pass(SETTLED_WITHIN);
    let used = || -> Duration { cluster.nodes.iter().map(|node| usage::cpu_time(node.pid())).sum() };
    let before = used();
    let ((), watched) = timed(|| wait::pass(WATCHED));
    let busy = used().saturating_sub(before);
    let memory = cluster.nodes.iter().map(|node| usage::memory_bytes(node.pid())).sum();
    (memory, busy.as_secs_f64() / watched.as_secs_f64())
}
