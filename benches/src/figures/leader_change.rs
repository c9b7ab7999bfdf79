//! Client latency while a leader is killed or transfers leadership.

use cluster_tests::Server;
use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::probe::Probe;

use super::{BenchmarkResult, percentile};

/// Number of acknowledged writes before and after each leader change.
const WRITES: u64 = 20;

/// How the leader changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// `kill -9`.
    Kill,
    /// `facteur group transfer-leader`.
    Transfer,
}

/// Changes the leader `times` times under load, and returns percentiles of the slowest command during each change.
///
/// # Panics
/// If a command fails, a connection is lost, or an acknowledged message is missing.
#[must_use]
pub fn measure(change: Change, times: usize) -> Vec<BenchmarkResult> {
    let plan = Plan { proxies: 2, ..Plan::default() };
    let mut cluster = Cluster::build(plan, |_, options| options.set("storage", "groups", "1"));
    let [writer, reader] = [0, 1].map(|index| cluster.proxies[index].access().clone());
    let probe = Probe::begin(&writer);
    let mut longest = Vec::new();
    for _ in 0..times {
        cluster.settle();
        let leader = cluster.leader();
        probe.during(&writer, &reader, || {
            probe.wait_for_writes(WRITES);
            match change {
                Change::Kill => cluster.nodes[leader].kill(),
                Change::Transfer => transfer_leadership(&cluster.nodes[leader], leader),
            }
            probe.wait_for_writes(WRITES);
        });
        let report = probe.conclude(&writer);
        assert!(report.violations.is_empty() && report.lost == 0 && report.unknown == 0, "{report:?}");
        longest.push(report.longest);
        cluster.revive_nodes();
    }
    longest.sort_unstable();
    let (name, aim) = match change {
        Change::Kill => ("longest wait after kill -9 of a leader", "p99 at most 2 s"),
        Change::Transfer => ("longest wait during a leadership transfer", "p99 at most 100 ms"),
    };
    let result = |share: usize| BenchmarkResult {
        name: format!("{name}, {times} times, p{share}"),
        value: format!("{} ms", percentile(&longest, share).as_millis()),
        aim: if share == 99 { aim } else { "" },
    };
    vec![result(50), result(99)]
}

fn transfer_leadership(node: &Server, leader: usize) {
    let successor = format!("node-{}", (leader + 1) % 3 + 1);
    let ended = node.administer(&["group", "transfer-leader", "1", "--to", &successor], "");
    assert!(ended.status.success(), "{ended}");
}
