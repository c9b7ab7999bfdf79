//! Mail checks that arrive at random, and the cluster that serves them, for [`super::stalls`] and [`super::overload`].

pub mod client;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use cluster_tests::cluster::Cluster;
use cluster_tests::cluster::Plan;
use cluster_tests::network::Party;
use cluster_tests::server::lift_limits;
use cluster_tests::{Access, Imap, Program, Server, ServerOptions, binary, log, mail, usage, wait};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustix::process::{Resource, getrlimit, setrlimit};

use super::recovery::add_accounts;
use crate::comparison::variant::account;
use client::Client;

/// Number of accounts whose mail is checked.
pub const ACCOUNTS: usize = 24;
/// Number of messages in the INBOX of each.
pub const MESSAGES: usize = 320;

/// Returns the servers to measure: the baseline, if any, and then the one under test.
pub fn programs(baseline: Option<&PathBuf>) -> impl Iterator<Item = &Path> {
    baseline.map(PathBuf::as_path).into_iter().chain([binary::path()])
}

/// Starts three storage nodes and a proxy with [`ACCOUNTS`] filled accounts, followed by `empty_accounts` others.
pub fn start(
    program: &Path,
    empty_accounts: usize,
    adjust: impl Fn(ServerOptions) -> ServerOptions,
) -> Cluster {
    start_apart(program, empty_accounts, Duration::ZERO, adjust)
}

/// As [`start`], with this round-trip time between the proxy and the nodes.
///
/// # Panics
/// Likewise.
pub fn start_apart(
    program: &Path,
    empty_accounts: usize,
    distance: Duration,
    adjust: impl Fn(ServerOptions) -> ServerOptions,
) -> Cluster {
    start_proxies(program, empty_accounts, 1, distance, adjust)
}

/// Lets this process open as many files as it may.
pub fn raise_file_limit() {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).expect("a soft limit up to the hard one");
}

/// As [`start_apart`], with this many proxies, of which the first is apart.
pub fn start_proxies(
    program: &Path,
    empty_accounts: usize,
    proxies: usize,
    distance: Duration,
    adjust: impl Fn(ServerOptions) -> ServerOptions,
) -> Cluster {
    raise_file_limit();
    log::timed("starting and filling a cluster", || {
        let plan = Plan { nodes: 3, proxies, namespaced: !distance.is_zero(), ..Plan::default() };
        let mut cluster = Cluster::build(plan, |_, options| {
            // A throttled node is paused most of the time, which must not cause elections.
            let options = lift_limits(options).slow_elections().program(program);
            let options = options.set("limits", "trusted_preauth_connections_per_ip_max", "20000");
            adjust(options.set("storage", "engine", "\"fjall\""))
        });
        add_accounts(&cluster.nodes[0], ACCOUNTS + empty_accounts);
        for number in 0..ACCOUNTS {
            let message = |index| mail::message(&format!("{number}-{index}"), "Hello");
            let messages: Vec<_> = (0..MESSAGES).map(message).collect();
            Imap::login_as(cluster.access(), &account(number)).append_all("INBOX", &messages);
        }
        if !distance.is_zero() {
            drop(cluster.network().separate(&[Party::Proxy(0)], &[0, 1, 2].map(Party::Node), distance));
            cluster.proxies[0].restart();
        }
        cluster.await_health();
        cluster
    })
}

/// Waits until the storage nodes have finished their work: no node uses more than 5 % of a core for a while.
pub fn await_idle(cluster: &Cluster) {
    const PERIOD: Duration = Duration::from_secs(4);
    let cpu_times = || -> Vec<_> { cluster.nodes.iter().map(|node| usage::cpu_time(node.pid())).collect() };
    let idle = wait::within(wait::LIMIT, || {
        let before = cpu_times();
        wait::pass(PERIOD);
        let mut used = cpu_times().into_iter().zip(before).map(|(after, before)| after - before);
        used.all(|time| time <= PERIOD / 20).then_some(())
    });
    if idle.is_none() {
        log::info("the storage nodes are still busy, which distorts the next figures");
    }
}

/// Checks the mail of one of the accounts, as a polling client does.
pub fn check(access: &Access, number: usize, deadline: Instant) -> Result<(), String> {
    let mut client = Client::login(access, &account(number % ACCOUNTS), deadline)?;
    commands().iter().try_for_each(|command| client.run(command))
}

/// Returns the commands of a check, after its login.
pub fn commands() -> [String; 5] {
    [
        "LIST \"\" *".to_owned(),
        "SELECT INBOX".to_owned(),
        "FETCH 1:* (UID FLAGS)".to_owned(),
        format!("FETCH {}:* BODY.PEEK[HEADER]", MESSAGES - 4),
        "LOGOUT".to_owned(),
    ]
}

/// Returns the times of Poisson arrivals between two instants, at a rate per second.
pub fn arrivals(rate: f64, start: Instant, end: Instant) -> Vec<Instant> {
    let mut random = StdRng::seed_from_u64(1);
    let next =
        |last: &Instant| Some(*last + Duration::from_secs_f64(-(1.0 - random.random::<f64>()).ln() / rate));
    let times = std::iter::successors(Some(start), next).skip(1);
    times.take_while(|time| *time < end).collect()
}

/// Starts a client at each of these times, however many are still running, and returns their results in any order.
pub fn open_loop<T: Send>(times: &[Instant], client: impl Fn(usize, Instant) -> T + Sync) -> Vec<T> {
    let results = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for (number, &time) in times.iter().enumerate() {
            pass_until(time);
            let (client, results) = (&client, &results);
            // Without a handle, the thread's stack is freed as soon as it ends.
            scope.spawn(move || {
                let result = client(number, time);
                results.lock().expect("no panic").push(result);
            });
        }
    });
    results.into_inner().expect("no panic")
}

/// Sleeps until an instant.
pub fn pass_until(time: Instant) {
    wait::pass(time.saturating_duration_since(Instant::now()));
}

/// Returns what `facteur doctor` prints on a node, indented and without the checks that pass.
pub fn doctor(program: &Path, node: &Server) -> String {
    let ended = Program::new(program)
        .arguments(["--config".as_ref(), node.config_path().as_os_str()])
        .arguments(["doctor"])
        .run();
    let text = ended.text() + &ended.errors;
    let is_news =
        |line: &&str| !matches!(line.split_whitespace().last(), None | Some("ok" | "unused" | "STATE"));
    let lines: Vec<_> = text.lines().filter(is_news).collect();
    format!("facteur doctor, {}:\n  {}", ended.status, lines.join("\n  "))
}

/// Prints the lines of a benchmark as they are measured.
#[derive(Clone, Copy)]
pub struct Report<'a>(pub &'a dyn Fn(&str));

impl Report<'_> {
    /// Prints text as it is.
    pub fn text(self, text: &str) {
        self.0(text);
    }

    /// Prints a figure with its target, which may be empty.
    pub fn figure(self, name: impl Into<String>, value: String, aim: &'static str) {
        let name = name.into();
        self.text(super::BenchmarkResult { name, value, aim }.to_string().trim_end());
    }

    /// Prints how many of the outcomes are failures, and then each kind of failure.
    pub fn failures<'a>(
        self,
        name: &str,
        outcomes: impl Iterator<Item = &'a Result<(), String>>,
        aim: &'static str,
    ) {
        let outcomes: Vec<_> = outcomes.collect();
        let mut counts = BTreeMap::<_, usize>::new();
        for failure in outcomes.iter().filter_map(|outcome| outcome.as_ref().err()) {
            *counts.entry(failure).or_default() += 1;
        }
        let failed: usize = counts.values().sum();
        self.figure(name, format!("{failed} of {}", outcomes.len()), aim);
        for (failure, count) in counts {
            self.figure(format!("  {failure}"), count.to_string(), "");
        }
    }
}
