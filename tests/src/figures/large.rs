//! Takes a cluster of many storage nodes through the loss of a zone and a rolling restart, under load, and then compares all
//! acknowledged mail. Two runs of different sizes show what grows faster than the number of nodes.

mod ledger;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::BenchmarkResult;
use crate::cluster::{Cluster, Plan};
use crate::comparison::variant::lift_limits;
use crate::network::Party;
use crate::server::PASSWORD;
use crate::{Program, Scratch, Server, log, usage, wait, watch};
use ledger::{Ledger, address};

const ZONES: usize = 3;
/// Accounts per command, so that none reaches the harness's time limit, and the number of concurrent commands.
const ACCOUNT_BATCH: usize = 1_000;
const ACCOUNT_COMMANDS: usize = 4;
/// A step that takes longer counts as a hang.
const STEP_TIME_MAX: Duration = Duration::from_secs(300);

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures large",
    about = "Run a large cluster through the loss of a zone and a rolling restart"
)]
pub struct Options {
    /// Number of storage nodes, in three zones.
    #[arg(long, default_value_t = 24)]
    pub nodes: usize,
    /// Number of groups.
    #[arg(long, default_value_t = 256)]
    pub groups: u32,
    /// Number of accounts.
    #[arg(long, default_value_t = 100_000)]
    pub accounts: usize,
    /// Duration of the load without a fault, and of the zone's absence, in seconds.
    #[arg(long, default_value_t = 30)]
    pub seconds: u64,
}

/// Runs the trial and reports its figures.
///
/// # Errors
/// Fails if acknowledged mail is missing or differs, or if the cluster does not recover.
///
/// # Panics
/// If a server does not come up, or rejects a command.
pub fn measure(options: &Options, report: &dyn Fn(BenchmarkResult)) -> Result<(), String> {
    let report = |name: &str, value| {
        report(BenchmarkResult {
            name: name.to_owned(),
            value,
            aim: "",
        })
    };
    let (mut cluster, period) = (
        log::timed("starting", || start(options)),
        Duration::from_secs(options.seconds),
    );
    await_rest(&cluster.nodes[0])?;
    log::timed("adding accounts", || add_accounts(&cluster, options.accounts));
    await_rest(&cluster.nodes[0])?;
    report(
        "CPU of an idle node, in cores",
        format!("{:.4}", idle_cores(&cluster)),
    );

    let ledger = Ledger::begin(&cluster.proxies, options.accounts);
    wait::pass(period);
    report("without a fault", ledger.take_figures());
    cluster
        .nodes
        .iter_mut()
        .skip(1)
        .step_by(ZONES)
        .for_each(Server::kill);
    wait::pass(period);
    report("without a zone", ledger.take_figures());
    let began = Instant::now();
    cluster.revive_nodes();
    await_rest(&cluster.nodes[0])?;
    report(
        &format!("return of the zone, {} s", began.elapsed().as_secs()),
        ledger.take_figures(),
    );
    let began = Instant::now();
    for node in &mut cluster.nodes {
        node.stop();
        node.restart();
        let metrics = watch::address(node);
        let is_ready = || {
            watch::get_from(metrics, "/readyz")
                .ok()
                .filter(|response| response.status == 200)
        };
        wait::within(STEP_TIME_MAX, is_ready).ok_or("a restarted node did not become ready")?;
    }
    report(
        &format!("rolling restart, {} s", began.elapsed().as_secs()),
        ledger.take_figures(),
    );

    let peak = cluster
        .nodes
        .iter()
        .map(|node| usage::peak_memory_bytes(node.pid()))
        .max();
    report(
        "highest memory use of a node since its restart",
        format!("{} MiB", peak.unwrap_or(0) >> 20),
    );
    report(
        "acknowledged messages, all found unchanged",
        ledger.end_and_compare()?.to_string(),
    );
    await_rest(&cluster.nodes[0])?;
    let (_, took) = crate::cluster::timed(|| cluster.nodes[0].administer(&["doctor"], ""));
    report("facteur doctor", format!("{:.1} s", took.as_secs_f64()));
    Ok(())
}

fn start(options: &Options) -> Cluster {
    let plan = Plan {
        nodes: options.nodes,
        proxies: 2,
        ..Plan::default()
    };
    // All processes share the CPUs, which must not cause elections.
    Cluster::build(plan, |party, server| {
        let server = lift_limits(server)
            .slow_elections()
            .set("server", "memory_budget_bytes", "\"768MiB\"")
            .set("storage", "groups", &options.groups.to_string());
        match party {
            Party::Node(index) => server.set("storage", "engine", "\"fjall\"").set(
                "cluster",
                "zone",
                &format!("\"zone-{}\"", index % ZONES),
            ),
            Party::Proxy(_) | Party::Clients => server,
        }
    })
}

/// Waits until the cluster has no problem, and no replica is being moved.
fn await_rest(node: &Server) -> Result<(), String> {
    let mut shown = String::new();
    let rested = wait::within(STEP_TIME_MAX, || {
        shown = node
            .administer(&["cluster", "status", "--output", "json"], "")
            .text();
        let status: serde_json::Value = serde_json::from_str(&shown).ok()?;
        let is_at_rest = status["balancing"] == false && status["changes"] == 0;
        (is_at_rest && status["problems"].as_array()?.is_empty()).then_some(())
    });
    rested.ok_or_else(|| format!("the cluster did not come to rest: {shown}"))
}

fn add_accounts(cluster: &Cluster, count: usize) {
    let hash = Program::new("doveadm")
        .arguments(["-O", "pw", "-s", "SHA512-CRYPT", "-r", "1000", "-p", PASSWORD])
        .succeed();
    let (scratch, next) = (Scratch::new(), AtomicUsize::new(0));
    let add = |node: &Server| {
        let starts = std::iter::repeat_with(|| next.fetch_add(ACCOUNT_BATCH, Ordering::Relaxed));
        for first in starts.take_while(|first| *first < count) {
            let numbers = first..count.min(first + ACCOUNT_BATCH);
            let lines: String = numbers.map(|number| address(number) + ":" + &hash).collect();
            let file = scratch.file(&first.to_string(), lines);
            node.admin_ok(&["account", "add", "--file", &file.to_string_lossy()]);
        }
    };
    std::thread::scope(|scope| {
        for node in cluster.nodes.iter().take(ACCOUNT_COMMANDS) {
            scope.spawn(|| add(node));
        }
    });
}

/// Returns the mean over all nodes, once their groups have quiesced.
fn idle_cores(cluster: &Cluster) -> f64 {
    const TIME: Duration = Duration::from_secs(15);
    let used = || {
        cluster
            .nodes
            .iter()
            .map(|node| usage::cpu_time(node.pid()))
            .sum::<Duration>()
    };
    wait::pass(TIME);
    let before = used();
    wait::pass(TIME);
    used().saturating_sub(before).div_duration_f64(TIME) / cluster.nodes.len() as f64
}
