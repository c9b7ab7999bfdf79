//! The time to refill a storage node that was replaced with an empty one.

use std::path::Path;
use std::time::{Duration, Instant};

use cluster_tests::cluster::Cluster;
use cluster_tests::server::lift_limits;
use cluster_tests::{log, wait, watch};

use super::BenchmarkResult;
use super::recovery::add_accounts;
use crate::comparison::load::Load;

/// A refill that takes longer counts as a hang.
const REFILL_TIME_MAX: Duration = Duration::from_secs(1800);
/// Size of a blob store without mail.
const HEADER_BYTES_MAX: u64 = 4096;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "figures repair", about = "Measure how fast a replaced storage node is refilled")]
pub struct Options {
    /// Amount of mail in the size mix, in MB; 0 skips this measurement.
    #[arg(long, default_value_t = 1000)]
    pub megabytes: u32,
    /// Number of accounts that the mail is spread over.
    #[arg(long, default_value_t = 200)]
    pub accounts: usize,
    /// Number of accounts in the group that is refilled by snapshot; 0 skips this measurement.
    #[arg(long, default_value_t = 20_000)]
    pub empty_accounts: usize,
    /// The value of `storage.repair_bytes_per_second_max`, in MiB.
    #[arg(long, default_value_t = 128)]
    pub rate_mib: u32,
}

/// Measures a node with mail and a node with empty accounts, each in a new cluster. `load` is the load generator.
///
/// # Errors
/// Fails if the node is not refilled.
///
/// # Panics
/// If a server does not come up, or rejects a command.
pub fn measure(options: &Options, load: &Path, report: &dyn Fn(BenchmarkResult)) -> Result<(), String> {
    let Options { megabytes, accounts, empty_accounts, rate_mib } = *options;
    let report = |name, value| report(BenchmarkResult { name, value, aim: "" });
    if megabytes > 0 {
        let cluster = Cluster::start_with(3, |server| {
            lift_limits(server).set("storage", "repair_bytes_per_second_max", &format!("\"{rate_mib}MiB\""))
        });
        log::timed("adding mail", || {
            add_accounts(&cluster.nodes[0], accounts);
            Load::new(load).run_on_cluster(
                &cluster,
                accounts,
                &["--size-mix", &format!("populate:{megabytes}")],
            )
        });
        let seconds = refill(cluster)?.as_secs_f64();
        report(
            format!("refill of {megabytes} MB in {accounts} accounts, {seconds:.1} s"),
            format!("{:.1} MB/s", f64::from(megabytes) / seconds),
        );
    }
    if empty_accounts > 0 {
        // The log is compacted early, so that the new replica needs a snapshot.
        let cluster = Cluster::start_with(3, |server| {
            server.set("storage", "groups", "1").set("storage", "snapshot_log_bytes", "\"256KiB\"")
        });
        log::timed("adding accounts", || add_accounts(&cluster.nodes[0], empty_accounts));
        report(
            format!("refill of {empty_accounts} empty accounts in one group"),
            format!("{:.1} s", refill(cluster)?.as_secs_f64()),
        );
    }
    Ok(())
}

/// Replaces the third node, and returns the time from its start until it is ready. It is ready once it votes in every
/// group, and a replica is promoted only when it has all bodies.
fn refill(mut cluster: Cluster) -> Result<Duration, String> {
    cluster.settle();
    cluster.await_health();
    cluster.nodes[2].stop();
    wait::until("the node to be replaced", || {
        let replaced = cluster.nodes[0].administer(&["node", "replace", "node-3", "--yes"], "");
        replaced.status.success().then_some(())
    });
    let node = &mut cluster.nodes[2];
    // Deleting the files would keep the disk busy during the measurement.
    std::fs::rename(node.data(), node.data().with_extension("old")).expect("a data directory");
    let started = Instant::now();
    node.restart();
    let address = watch::address(node);
    while !watch::get_from(address, "/readyz").is_ok_and(|response| response.status == 200) {
        if !node.runs() || started.elapsed() > REFILL_TIME_MAX {
            return Err(format!("the new node did not become ready:\n{}", node.output()));
        }
        wait::pass(POLL_INTERVAL);
    }
    let time = started.elapsed();
    // Guards against a change in what readiness means.
    let status = node.admin_ok(&["status", "--output", "json"]);
    let nodes: Vec<serde_json::Value> = serde_json::from_str(&status).expect("a list of nodes");
    let mut sizes: Vec<_> = nodes.iter().filter_map(|node| node["blob_bytes"].as_u64()).collect();
    sizes.sort_unstable();
    match sizes[..] {
        [least, middle, _] if middle - least <= middle / 20 + HEADER_BYTES_MAX => Ok(time),
        _ => Err(format!("the new node was ready without all bodies; the nodes have {sizes:?} bytes")),
    }
}
