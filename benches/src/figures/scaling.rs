//! How throughput grows with the number of storage nodes. Each has a small CPU quota, so that one machine can stand in
//! for many.

pub(super) mod plot;

use std::path::{Path, PathBuf};

use cluster_tests::cluster::Cluster;
use cluster_tests::log;
use cluster_tests::server::lift_limits;

use super::cgroup::Cgroup;
use super::recovery::add_accounts;
use crate::comparison::load::Load;
use crate::comparison::table::table;

/// The title of each operation, and its row in the load generator. Reads come first, while all clusters have the same mail.
const OPERATIONS: [(&str, &str); 3] = [("FETCH", "read"), ("APPEND", "append"), ("LMTP", "lmtp")];

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "figures scaling", about = "Measure throughput by number of storage nodes; needs root")]
pub struct Options {
    /// Numbers of storage nodes.
    #[arg(long, value_delimiter = ',', default_value = "3,6,9", value_parser = clap::value_parser!(u8).range(3..))]
    pub nodes: Vec<u8>,
    /// CPU quota of each storage node, in thousandths of a core.
    #[arg(long, default_value_t = 120)]
    pub millicores: u32,
    /// Number of groups.
    #[arg(long, default_value_t = 48)]
    pub groups: u32,
    /// Number of connections, each with its own account.
    #[arg(long, default_value_t = 96)]
    pub connections: usize,
    /// Number of runs of each operation.
    #[arg(long, default_value_t = 3)]
    pub runs: usize,
    /// Duration of each run, in seconds.
    #[arg(long, default_value_t = 4.0)]
    pub seconds: f64,
    /// Write a plot to this file.
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

/// The rate of one operation on one cluster, per second.
struct Point {
    nodes: f64,
    median: f64,
    min: f64,
    max: f64,
    storage_cores: f64,
    idle_cores: f64,
}

/// The title of an operation, and its point for each cluster.
type Series = (&'static str, Vec<Point>);

/// Measures a new cluster of each size, and reports a Markdown table. `load` is the load generator.
///
/// # Errors
/// Fails if a cgroup cannot be created, or the plot cannot be written.
///
/// # Panics
/// If a server does not come up, or rejects a command.
pub fn measure(options: &Options, load: &Path, report: &dyn Fn(&str)) -> Result<(), String> {
    let load = Load::new(load);
    let mut series = OPERATIONS.map(|(title, _)| (title, Vec::new()));
    for &nodes in &options.nodes {
        // Declared before the cluster, so that they outlive its processes.
        let cgroups = (0..nodes.into())
            .map(|number| Cgroup::with_cpu(number, options.millicores))
            .collect::<Result<Vec<_>, _>>()?;
        let cluster = log::timed(&format!("starting {nodes} nodes"), || start(options, &load, nodes));
        for (cgroup, node) in cgroups.iter().zip(&cluster.nodes) {
            std::fs::write(cgroup.processes(), node.pid().to_string())
                .map_err(|error| format!("failed to move a node into its cgroup: {error}"))?;
        }
        for (index, (title, row)) in OPERATIONS.into_iter().enumerate() {
            let arguments: [&str; _] = [
                &format!("--runs={}", options.runs),
                &format!("--seconds={}", options.seconds),
                // No message is sent twice; `start` uses seed 1.
                &format!("--seed={}", index + 2),
                &format!("{row}:{}", options.connections),
            ];
            let result = log::timed(title, || load.run_on_cluster(&cluster, options.connections, &arguments));
            let number = |name| result[name].as_f64().expect("a number in the report");
            series[index].1.push(Point {
                nodes: nodes.into(),
                median: number("median"),
                min: number("min"),
                max: number("max"),
                storage_cores: number("server_cores"),
                idle_cores: number("idle_cores"),
            });
        }
    }
    let cores = f64::from(options.millicores) / 1000.0;
    report(&format_table(&series, cores));
    let Some(path) = &options.svg else { return Ok(()) };
    std::fs::write(path, plot::draw(&series, cores))
        .map_err(|error| format!("failed to write {}: {error}", path.display()))
}

/// Starts a cluster with about a dozen messages in each account.
fn start(options: &Options, load: &Load, nodes: u8) -> Cluster {
    // A throttled node is paused most of the time, which must not cause elections.
    let cluster = Cluster::start_with(nodes.into(), |server| {
        lift_limits(server).slow_elections().set("storage", "groups", &options.groups.to_string())
    });
    add_accounts(&cluster.nodes[0], options.connections);
    let row = format!("populate:{}", options.connections.div_ceil(10));
    load.run_on_cluster(&cluster, options.connections, &[&row]);
    cluster.await_health();
    cluster
}

fn format_table(series: &[Series], cores: f64) -> String {
    let header = ["Operation", "Storage nodes", "Per second", "Speedup", "CPU quota used", "Idle cores"];
    let rows = series.iter().flat_map(|(title, points)| {
        points.iter().map(move |point| {
            let spread = (point.max - point.min) / point.median;
            vec![
                (*title).to_owned(),
                point.nodes.to_string(),
                format!("{:.0} ±{:.0} %", point.median, spread * 50.0),
                format!("{:.2}", point.median / points[0].median),
                format!("{:.0} %", point.storage_cores / (point.nodes * cores) * 100.0),
                format!("{:.2}", point.idle_cores),
            ]
        })
    });
    table(&header, rows)
}
