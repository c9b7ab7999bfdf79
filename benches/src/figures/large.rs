//! Takes a cluster of many storage nodes through the loss of a node and of a zone, and a rolling restart, under load, and then compares all
//! acknowledged mail. Two runs of different sizes show what grows faster than the number of nodes.

use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use cluster_tests::cluster::{Cluster, Plan, timed};
use cluster_tests::leaders::Leaders;
use cluster_tests::ledger::{Ledger, Load, add_accounts, address};
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::server::lift_limits;
use cluster_tests::{Scratch, Server, lmtp, log, mail, usage, wait, watch};

use super::BenchmarkResult;
use super::portal::{Page, time_page};

const ZONES: usize = 3;
/// A step that takes longer counts as a hang.
const STEP_TIME_MAX: Duration = Duration::from_secs(300);
/// Longer than a leader waits before it hands its group to the preferred replica.
const QUIET_TIME: Duration = Duration::from_secs(10);
const BACKUP_TIME_MAX: Duration = Duration::from_hours(1);
/// The LMTP connections of the first deliveries.
const FILLING_CONNECTIONS: usize = 32;
/// The console's home page, the list of domains, and the first page of one.
const CONSOLE_PAGES: &Page = &[
    ("site", None),
    ("domains?largest=true&limit=10", Some(10)),
    ("domains/domain1.example", None),
    ("domains/domain1.example/accounts?order=address&limit=1", Some(1)),
];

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
    /// Drain each node for its restart, as in an upgrade.
    #[arg(long)]
    pub drain: bool,
    /// Also back the cluster up, before the load begins and beside it.
    #[arg(long)]
    pub backup: bool,
    /// First deliver a message to one in this many accounts.
    #[arg(long, value_name = "N")]
    pub mail_every: Option<NonZeroUsize>,
}

/// Runs the trial and reports its figures.
///
/// # Errors
/// Fails if acknowledged mail is missing or differs, or if the cluster does not recover.
///
/// # Panics
/// If a server does not come up, or rejects a command.
pub fn measure(options: &Options, report: &dyn Fn(BenchmarkResult)) -> Result<(), String> {
    let report =
        |name: &str, value: String| report(BenchmarkResult { name: name.to_owned(), value, aim: "" });
    let period = Duration::from_secs(options.seconds);
    let backups = Scratch::new();
    let api = free_address();
    let mut cluster = log::timed("starting", || start(options, &backups, api));
    await_rest(&cluster.nodes[0])?;
    fill(&cluster, options, &report)?;
    await_rest(&cluster.nodes[0])?;
    report("CPU of an idle node, in cores", format!("{:.4}", idle_cores(&cluster)));
    report("drain of one node", drain_one(&cluster.nodes[0])?);

    let load = Load { accounts: options.accounts, clients: 8, message };
    let ledger = Ledger::begin(&cluster.proxies, load);
    wait::pass(period);
    report("without a fault", ledger.take_figures());
    report("highest memory use of a node", peak_memory(&cluster));
    cluster.nodes[1].kill();
    wait::pass(period);
    report("without a node", ledger.take_figures());
    cluster.revive_nodes();
    await_rest(&cluster.nodes[0])?;
    report("return of the node", ledger.take_figures());
    cluster.nodes.iter_mut().skip(1).step_by(ZONES).for_each(Server::kill);
    wait::pass(period);
    report("without a zone", ledger.take_figures());
    let began = Instant::now();
    cluster.revive_nodes();
    await_rest(&cluster.nodes[0])?;
    report(&format!("return of the zone, {} s", began.elapsed().as_secs()), ledger.take_figures());
    let before = quiet_leaders(&cluster.nodes[0])?;
    let began = Instant::now();
    restart_each(&mut cluster, options.drain)?;
    report(&format!("rolling restart, {} s", began.elapsed().as_secs()), ledger.take_figures());
    let moves = quiet_leaders(&cluster.nodes[0])?.moves_since(&before);
    let most = moves.values().max().unwrap_or(&0);
    let all: u64 = moves.values().sum();
    report("moves of leaders", format!("{all}; at most {most} of one"));

    report("highest memory use of a node since its restart", peak_memory(&cluster));
    await_rest(&cluster.nodes[0])?;
    time_operator(&cluster.nodes[0], api, &report)?;
    report("beside those", ledger.take_figures());
    report("acknowledged messages, all found unchanged", ledger.end().compare(cluster.access())?.to_string());
    Ok(())
}

/// Adds the accounts and their first mail, and makes the first backup.
fn fill(cluster: &Cluster, options: &Options, report: &dyn Fn(&str, String)) -> Result<(), String> {
    let seconds = |time: Duration| format!("{} s", time.as_secs());
    let ((), time) = timed(|| add_accounts(cluster, options.accounts));
    report("adding the accounts", seconds(time));
    if let Some(every) = options.mail_every {
        let deliver = |first: usize| {
            let mut session = lmtp::Session::connect(cluster.access().lmtp)?;
            let numbers = (0..options.accounts).step_by(every.get()).skip(first);
            numbers.step_by(FILLING_CONNECTIONS).try_for_each(|number| {
                session.deliver(&address(number), &mail::large_message("First", 4_000))
            })
        };
        let (delivered, time) = timed(|| {
            let starts = [Instant::now(); FILLING_CONNECTIONS];
            super::checks::open_loop(&starts, |first, _| deliver(first))
        });
        let delivered: std::io::Result<()> = delivered.into_iter().collect();
        delivered.map_err(|error| format!("failed to deliver a message: {error}"))?;
        report("their first mail", seconds(time));
    }
    if options.backup {
        let backup = cluster.nodes[0].admin_command(&["backup"]);
        let (_, time) = timed(|| backup.within(BACKUP_TIME_MAX).succeed());
        report("backup", seconds(time));
    }
    Ok(())
}

/// Times what an operator does first.
fn time_operator(node: &Server, api: SocketAddr, report: &dyn Fn(&str, String)) -> Result<(), String> {
    let (ended, time) = timed(|| node.administer(&["doctor"], ""));
    report("facteur doctor", format!("{time:.1?}, {}", ended.status));
    if !ended.status.success() {
        log::info(&ended.text());
    }
    let token = node.admin_ok(&["token", "add", "console", "--role", "read-only"]);
    let time = time_page(node, api, token.trim(), CONSOLE_PAGES);
    let time = time.map_err(|error| format!("failed to read the console's pages: {error}"))?;
    report("the console's first pages", format!("{time:.1?}"));
    Ok(())
}

fn peak_memory(cluster: &Cluster) -> String {
    let peaks = cluster.nodes.iter().map(|node| usage::peak_memory_bytes(node.pid()));
    format!("{} MiB", peaks.max().unwrap_or(0) >> 20)
}

fn start(options: &Options, backups: &Scratch, api: SocketAddr) -> Cluster {
    let plan = Plan { nodes: options.nodes, proxies: 2, ..Plan::default() };
    // All processes share the CPUs, which must not cause elections.
    Cluster::build(plan, |party, server| {
        let server = lift_limits(server)
            .slow_elections()
            .set("server", "memory_budget_bytes", "\"768MiB\"")
            .set("storage", "groups", &options.groups.to_string());
        let Party::Node(index) = party else {
            return server;
        };
        let mut server = server.set("storage", "engine", "\"fjall\"").set(
            "cluster",
            "zone",
            &format!("\"zone-{}\"", index % ZONES),
        );
        if options.backup {
            server = server.set("backup", "destination", &format!("{:?}", backups.path()));
        }
        if index == 0 {
            server = server.set("listen", "api", &format!("[\"{api}\"]"));
        }
        server
    })
}

/// Every tenth message is too large for a log entry.
fn message(subject: &str, number: u64) -> Vec<u8> {
    mail::large_message(subject, if number % 20 < 2 { 200_000 } else { 4_000 })
}

/// Drains and uncordons a node, and describes how many leaders moved.
fn drain_one(node: &Server) -> Result<String, String> {
    let before = quiet_leaders(node)?;
    node.admin_ok(&["node", "drain", "node-2"]);
    let drained = quiet_leaders(node)?;
    node.admin_ok(&["node", "uncordon", "node-2"]);
    Ok(format!(
        "it led {} groups; {} leaders moved, and {} after uncordon",
        before.led_by("node-2").len(),
        drained.moves_since(&before).len(),
        quiet_leaders(node)?.moves_since(&drained).len()
    ))
}

fn restart_each(cluster: &mut Cluster, drains: bool) -> Result<(), String> {
    for (node, number) in cluster.nodes.iter_mut().zip(1..) {
        let name = format!("node-{number}");
        if drains {
            // It is refused while the previous node is catching up.
            let drain = || node.administer(&["node", "drain", &name], "").status.success().then_some(());
            wait::within(STEP_TIME_MAX, drain).ok_or("a node could not be drained")?;
        }
        node.stop();
        node.restart();
        let metrics = watch::address(node);
        let is_ready = || watch::get_from(metrics, "/readyz").ok().filter(|response| response.status == 200);
        wait::within(STEP_TIME_MAX, is_ready).ok_or("a restarted node did not become ready")?;
        if drains {
            node.admin_ok(&["node", "uncordon", &name]);
        }
    }
    Ok(())
}

/// Returns the leaders once they have stopped moving.
fn quiet_leaders(node: &Server) -> Result<Leaders, &'static str> {
    let quiet = wait::within(STEP_TIME_MAX, || {
        let before = Leaders::read(node);
        wait::pass(QUIET_TIME);
        (Leaders::read(node) == before).then_some(before)
    });
    quiet.ok_or("the leaders kept moving")
}

/// Waits until the cluster has no problem, and no replica is being moved.
fn await_rest(node: &Server) -> Result<(), String> {
    let mut shown = String::new();
    let rested = wait::within(STEP_TIME_MAX, || {
        shown = node.administer(&["cluster", "status", "--output", "json"], "").text();
        let status: serde_json::Value = serde_json::from_str(&shown).ok()?;
        let is_at_rest = status["balancing"] == false && status["changes"] == 0;
        (is_at_rest && status["problems"].as_array()?.is_empty()).then_some(())
    });
    rested.ok_or_else(|| format!("the cluster did not come to rest: {shown}"))
}

/// Returns the mean over all nodes, once their groups have quiesced.
fn idle_cores(cluster: &Cluster) -> f64 {
    const TIME: Duration = Duration::from_secs(15);
    let used = || cluster.nodes.iter().map(|node| usage::cpu_time(node.pid())).sum::<Duration>();
    wait::pass(TIME);
    let before = used();
    wait::pass(TIME);
    used().saturating_sub(before).div_duration_f64(TIME) / cluster.nodes.len() as f64
}
