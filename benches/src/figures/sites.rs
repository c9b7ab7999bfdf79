//! The lag of a second site that is 30 ms away, the traffic on its link, and APPEND while that link is stalled. Requires root.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cluster_tests::cluster::{Cluster, Plan, SECOND_SITE};
use cluster_tests::network::Party;
use cluster_tests::{Imap, Server, ServerOptions, damage, mail, usage, wait};

use super::recovery::add_accounts;
use super::{BenchmarkResult, percentile};
use crate::comparison::variant::account;

const MAIN: [Party; 4] = [Party::Node(0), Party::Node(1), Party::Node(2), Party::Proxy(0)];
const SECOND: [Party; 3] = [Party::Node(3), Party::Node(4), Party::Node(5)];
const ROUND_TRIP: Duration = Duration::from_millis(30);
/// Number of concurrent clients, each with its own account.
const CONNECTIONS: usize = 16;
/// The sizes of successive messages: most travel in the log, and most bytes beside it.
const MESSAGE_BYTES: [usize; 8] = [4000, 8000, 4000, 20_000, 4000, 8000, 4000, 300_000];
const SAMPLE_INTERVAL: Duration = Duration::from_millis(700);
/// Number of accounts that must be served after a takeover, which is enough to reach every group.
const SAMPLED_ACCOUNTS: usize = 30;
const SITE_COMMAND_MAX: Duration = Duration::from_secs(900);
const MIB: f64 = 1024.0 * 1024.0;

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures sites",
    about = "Measure the lag of a second site, and APPEND while its link is stalled"
)]
pub struct Options {
    /// Duration of each round in seconds.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(2..))]
    pub seconds: u64,
    /// Measure only the takeover, with this many accounts.
    #[arg(long, value_name = "ACCOUNTS")]
    pub takeover: Option<usize>,
}

/// The sorted results of a round.
struct Appends {
    appends: Vec<Duration>,
    bytes: usize,
}

/// Measures the capacity, and then rounds at half of it with a working and a stalled link.
///
/// # Errors
/// Fails if `site status` shows no recovery point.
///
/// # Panics
/// If a server does not come up, or a command fails.
pub fn measure(options: &Options, report: &dyn Fn(BenchmarkResult)) -> Result<(), String> {
    let report = |name: &str, value, aim| report(BenchmarkResult { name: name.to_owned(), value, aim });
    if let Some(accounts) = options.takeover {
        show_takeover(accounts, &report);
        return Ok(());
    }
    let plan = Plan { namespaced: true, spare_hosts: 3, ..Plan::default() };
    let mut cluster = Cluster::build(plan, |_, options| adjust(options));
    let link = cluster.network().separate(&MAIN, &SECOND, ROUND_TRIP);
    cluster.start_second_site(adjust);
    let (node, time) = (&cluster.nodes[0], Duration::from_secs(options.seconds));
    node.admin_ok(&["site", "add", SECOND_SITE, "--standbys", "1"]);
    add_accounts(node, CONNECTIONS);

    let rate = append(&cluster, time, Duration::ZERO).appends.len() as f64 / time.as_secs_f64();
    report("capacity with both sites on this machine", format!("{rate:.0} APPEND/s"), "");
    let pause = Duration::from_secs_f64(2.0 * CONNECTIONS as f64 / rate);
    await_standbys(node);
    let sent = link.load(Ordering::Relaxed);
    let (working, ages) = std::thread::scope(|scope| {
        let ages = scope.spawn(|| sample_ages(node, time));
        (append(&cluster, time, pause), ages.join().expect("the samples"))
    });
    let ages = ages.ok_or("`site status` shows no recovery point")?;
    for (name, share, aim) in [("median", 50, ""), ("oldest", 100, "under 3 s")] {
        let age = percentile(&ages, share).as_secs_f64();
        report(&format!("recovery point at half the capacity, {name}"), format!("{age:.1} s"), aim);
    }
    await_standbys(node);
    let crossed = (link.load(Ordering::Relaxed) - sent) as f64 / working.bytes as f64;
    report("bytes on the link for each byte of mail", format!("{crossed:.2}"), "about 1");

    let show = |state: &str, round: &Appends| show_round(&cluster, state, round, &report);
    show("working link", &working);
    show("working link, again", &append(&cluster, time, pause));
    cluster.network().partition(&MAIN, &SECOND);
    show("stalled link", &append(&cluster, time, pause));
    show("stalled, later", &append(&cluster, 3 * time, pause));
    cluster.network().heal();
    let healed = Instant::now();
    await_standbys(node);
    report("catching up", format!("{:.1} s", healed.elapsed().as_secs_f64()), "");
    Ok(())
}

fn adjust(options: ServerOptions) -> ServerOptions {
    options.set("storage", "groups", "6")
}

fn show_takeover(accounts: usize, report: &dyn Fn(&str, String, &'static str)) {
    let [served, ended] = take_over(accounts).map(|time| format!("{:.1} s", time.as_secs_f64()));
    report(&format!("takeover with {accounts} accounts: mail is served"), served, "under 60 s");
    report("the command ends, with all addresses checked", ended, "");
}

/// Kills the primary site. Returns how long the other takes to serve a proxy that has kept running, and how long the command takes.
fn take_over(accounts: usize) -> [Duration; 2] {
    let patiently =
        |node: &Server, arguments: &[&str]| node.admin_command(arguments).within(SITE_COMMAND_MAX).succeed();
    let mut cluster = Cluster::start_with(3, adjust);
    add_accounts(&cluster.nodes[0], accounts);
    cluster.start_second_site(adjust);
    patiently(&cluster.nodes[0], &["site", "add", SECOND_SITE, "--standbys", "1"]);
    cluster.nodes[..3].iter_mut().for_each(Server::kill);
    let node = &cluster.nodes[3];
    wait::until("a plan", || {
        node.administer(&["site", "takeover", SECOND_SITE, "--dry-run"], "").status.success().then_some(())
    });
    let began = Instant::now();
    std::thread::scope(|scope| {
        let command = scope.spawn(|| {
            patiently(node, &["site", "takeover", SECOND_SITE, "--yes"]);
            began.elapsed()
        });
        for number in (0..accounts).rev().take(SAMPLED_ACCOUNTS) {
            let login = || Imap::try_login(cluster.access(), &account(number)).ok();
            let mut client = wait::within(SITE_COMMAND_MAX, login).expect("a login");
            client.append_to_inbox(&mail::message("After", "the takeover"));
        }
        [began.elapsed(), command.join().expect("the command")]
    })
}

fn show_round(cluster: &Cluster, state: &str, round: &Appends, report: &dyn Fn(&str, String, &'static str)) {
    let primary = &cluster.nodes[..3];
    let p99 = percentile(&round.appends, 99).as_secs_f64() * 1e3;
    report(&format!("{state}: APPEND, p99"), format!("{p99:.1} ms"), "");
    let most = |size: fn(&Server) -> u64| {
        format!("{:.0} MiB", primary.iter().map(size).max().unwrap_or(0) as f64 / MIB)
    };
    report(&format!("{state}: memory of a primary node"), most(|node| usage::memory_bytes(node.pid())), "");
    report(&format!("{state}: its log"), most(log_bytes), "");
}

/// Appends distinct messages for some time. Each client starts one in every `interval`, or as soon as it can.
fn append(cluster: &Cluster, time: Duration, interval: Duration) -> Appends {
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    let (access, began) = (cluster.access(), Instant::now());
    let bodies = &MESSAGE_BYTES.map(|bytes| mail::incompressible_message("Sites", bytes));
    let client = move |number: usize| {
        let (mut client, mut appends) = (Imap::login_as(access, &account(number)), Vec::new());
        let mut due = Instant::now() + interval.mul_f64(number as f64 / CONNECTIONS as f64);
        for body in bodies.iter().cycle().skip(number).take_while(|_| began.elapsed() < time) {
            let header = format!("X-Number: {}\r\n", NUMBER.fetch_add(1, Ordering::Relaxed));
            let message = [header.as_bytes(), body].concat();
            wait::pass(due.saturating_duration_since(Instant::now()));
            let sent = Instant::now();
            client.append_to_inbox(&message);
            appends.push((sent.elapsed(), message.len()));
            due += interval;
        }
        appends
    };
    let all: Vec<_> = std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..CONNECTIONS).map(|number| scope.spawn(move || client(number))));
        threads.into_iter().flat_map(|thread| thread.join().expect("a client")).collect()
    });
    let mut appends = Vec::from_iter(all.iter().map(|(took, _)| *took));
    appends.sort_unstable();
    Appends { appends, bytes: all.iter().map(|(_, bytes)| bytes).sum() }
}

fn age(node: &Server) -> Option<Duration> {
    let shown = node.administer(&["site", "status", "--output", "json"], "");
    let status: serde_json::Value = serde_json::from_str(&shown.text()).ok()?;
    status["recovery_point_age_seconds"].as_f64().map(Duration::from_secs_f64)
}

/// Returns the sorted ages of the recovery point during some time.
fn sample_ages(node: &Server, time: Duration) -> Option<Vec<Duration>> {
    let (began, mut ages) = (Instant::now(), Vec::new());
    while began.elapsed() < time {
        wait::pass(SAMPLE_INTERVAL);
        ages.push(age(node)?);
    }
    ages.sort_unstable();
    Some(ages)
}

/// Waits until the second site has everything that has been acknowledged.
fn await_standbys(node: &Server) {
    let began = Instant::now();
    wait::until("the second site", || {
        let waited = began.elapsed();
        (age(node)? < waited).then_some(())
    });
}

fn log_bytes(node: &Server) -> u64 {
    let mut files = damage::files(&node.data());
    files.retain(|file| file.extension().is_some_and(|end| end == "wal"));
    files.iter().filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
}
