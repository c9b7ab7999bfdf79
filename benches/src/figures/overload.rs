//! Goodput at several times the capacity, and the time to recover. A CPU quota makes one process the bottleneck, and leaves the
//! clients enough CPU time to overload it.

mod crowd;
mod results;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cluster_tests::cluster::{Cluster, timed};
use cluster_tests::{Access, Server, lmtp, log, mail, usage, wait, watch};
use tokio::runtime::Runtime;

use super::cgroup::Cgroup;
use super::checks::client::{Client, TIMEOUT};
use super::checks::{self, Report};
use crate::comparison::variant::account;
use crowd::Crowd;

/// The offered load in the second phase, as a multiple of the capacity.
const LOW_LOAD: f64 = 0.5;
/// The time for which each number of clients measures the capacity.
const CAPACITY_STEP: Duration = Duration::from_secs(8);
const SESSIONS: usize = 10;
const SESSION_PAUSE: Duration = Duration::from_secs(2);
/// The time in which the sessions log in, before the crowd arrives.
const HEAD_START: Duration = Duration::from_secs(6);
const SESSION_COMMANDS: [&str; 5] = [
    "NOOP",
    "FETCH 1 BODY.PEEK[]",
    "STORE 1 +FLAGS (\\Flagged)",
    "FETCH 2 BODY.PEEK[]",
    "STORE 1 -FLAGS (\\Flagged)",
];
const DELIVERIES_PER_SECOND: f64 = 1.0;
const PROBES_PER_SECOND: f64 = 1.0;

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures overload",
    about = "Measure goodput at three and ten times the capacity, and the recovery; needs root"
)]
pub struct Options {
    /// Measure this server binary first.
    #[arg(long, value_name = "BINARY")]
    pub baseline: Option<PathBuf>,
    /// Duration of the overload, and of the low load after it, in seconds.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(10..))]
    pub seconds: u64,
    /// The processes to throttle, in turn.
    #[arg(long, value_delimiter = ',', default_value = "proxy,storage,both")]
    pub bottleneck: Vec<Bottleneck>,
    /// CPU quota of the bottleneck, in thousandths of a core.
    #[arg(long, default_value_t = 150)]
    pub millicores: u32,
    /// Round-trip time between the proxy and the nodes, in milliseconds.
    #[arg(long, default_value_t = 0)]
    pub distance: u64,
    /// The offered loads, in turn, as multiples of the rate at which more clients gain nothing.
    #[arg(long, value_delimiter = ',', default_value = "3,10", value_parser = clap::value_parser!(u8).range(1..))]
    pub load: Vec<u8>,
    /// How the clients connect, in turn. With `--distance`, only `tls` can log in.
    #[arg(long, value_delimiter = ',', default_value = "plain,tls")]
    pub transport: Vec<Transport>,
}

/// How the clients of the overload connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Transport {
    /// Without TLS, as behind a balancer that terminates it.
    Plain,
    /// With implicit TLS.
    Tls,
}

/// The process that has the CPU quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Bottleneck {
    /// The proxy.
    Proxy,
    /// The storage node that leads the only group, so that every check needs it.
    Storage,
    /// The proxy, and each storage node with half of its quota, so that storage sheds load while the proxy has little time for refusals.
    Both,
}

/// When the overload starts, when the load falls, and when the benchmark ends.
#[derive(Clone, Copy)]
struct Phases {
    start: Instant,
    fall: Instant,
    end: Instant,
}

/// Measures a new cluster for each bottleneck and server.
///
/// # Errors
/// Fails if a cgroup cannot be created, or the capacity cannot be measured.
///
/// # Panics
/// If a server does not come up, or exits.
pub fn measure(options: &Options, report: &dyn Fn(&str)) -> Result<(), String> {
    let report = Report(report);
    for &bottleneck in &options.bottleneck {
        for program in checks::programs(options.baseline.as_ref()) {
            report.text(&format!("\n{}, bottleneck: {bottleneck:?}", program.display()));
            measure_one(options, bottleneck, program, report)?;
        }
    }
    Ok(())
}

fn start_cluster(options: &Options, bottleneck: Bottleneck, program: &Path) -> Cluster {
    let groups = if bottleneck == Bottleneck::Storage { "1" } else { "6" };
    checks::start_apart(program, 0, Duration::from_millis(options.distance), |options| {
        options.set("storage", "groups", groups)
    })
}

fn throttle(cgroup: &Cgroup, pid: u32) -> Result<(), String> {
    std::fs::write(cgroup.processes(), pid.to_string())
        .map_err(|error| format!("failed to move a server into its cgroup: {error}"))
}

fn measure_one(
    options: &Options,
    bottleneck: Bottleneck,
    program: &Path,
    report: Report<'_>,
) -> Result<(), String> {
    // Declared before the cluster, so that it outlives its process.
    let cgroup = Cgroup::with_cpu(0, options.millicores)?;
    let node_cgroups = (1..=3).filter(|_| bottleneck == Bottleneck::Both);
    let node_cgroups = node_cgroups.map(|number| Cgroup::with_cpu(number, options.millicores / 2));
    let node_cgroups = node_cgroups.collect::<Result<Vec<_>, _>>()?;
    let mut cluster = start_cluster(options, bottleneck, program);
    let leader = (bottleneck == Bottleneck::Storage).then(|| cluster.leader());
    let pid = leader.map_or(cluster.front(), |leader| &cluster.nodes[leader]).pid();
    let access = cluster.access();
    // The first checks fill the caches.
    (0..checks::ACCOUNTS).try_for_each(|number| checks::check(access, number, Instant::now() + TIMEOUT))?;
    checks::await_idle(&cluster);
    for (cgroup, node) in node_cgroups.iter().zip(&cluster.nodes) {
        throttle(cgroup, node.pid())?;
    }
    throttle(&cgroup, pid)?;

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let stage = Stage {
        runtime: runtime.map_err(|error| format!("failed to start a runtime: {error}"))?,
        front: cluster.front(),
        program,
        unthrottled: &cluster.nodes[leader.map_or(0, |leader| (leader + 1) % cluster.nodes.len())],
        phase: Duration::from_secs(options.seconds),
        report,
    };
    for &transport in &options.transport {
        let crowd = Crowd::new(access, transport);
        let clients = stage.runtime.block_on(crowd.saturating_clients(CAPACITY_STEP))?;
        let cpu_before = usage::cpu_time(pid);
        let (capacity, time) = timed(|| stage.capacity(&crowd, clients));
        let millicores = (usage::cpu_time(pid) - cpu_before).div_duration_f64(time) * 1e3;
        let name = format!(
            "{transport:?}: capacity, with {clients} clients and {millicores:.0} of {} millicores",
            options.millicores
        );
        report.figure(name, format!("{capacity:.1}/s"), "");
        for &load in &options.load {
            report.text(&format!("\n{transport:?}, {load} times the capacity"));
            stage.overload(&crowd, capacity, f64::from(load));
        }
    }
    if leader.is_some_and(|leader| leader != cluster.leader()) {
        report.text("The throttled node is no longer the leader, so it was not the bottleneck throughout.");
    }
    Ok(())
}

/// A throttled cluster, and what all its overloads share.
struct Stage<'a> {
    runtime: Runtime,
    front: &'a Server,
    program: &'a Path,
    /// The node that the doctor asks.
    unthrottled: &'a Server,
    phase: Duration,
    report: Report<'a>,
}

/// The times and outcomes of each kind of the other users' work.
type Others = [(&'static str, Vec<(Duration, Result<(), String>)>); 3];

impl Stage<'_> {
    /// Returns the checks per second of so many clients without pauses. The other users work as they do during an overload, because
    /// they take a large part of a small quota.
    fn capacity(&self, crowd: &Crowd, clients: usize) -> f64 {
        let start = Instant::now() + HEAD_START;
        let end = start + CAPACITY_STEP * 3;
        let (capacity, _) = self.beside_others(end, || {
            checks::pass_until(start);
            self.runtime.block_on(crowd.rate(clients, start + CAPACITY_STEP, end))
        });
        capacity
    }

    /// Runs `work` beside sessions, deliveries and health checks, which go on until `end`.
    fn beside_others<T>(&self, end: Instant, work: impl FnOnce() -> T) -> (T, Others) {
        let access = self.front.access();
        let health = watch::address(self.front);
        let now = Instant::now();
        std::thread::scope(|scope| {
            let sessions =
                scope.spawn(|| checks::open_loop(&[now; SESSIONS], |number, _| session(access, number, end)));
            let others = [
                ("established sessions", sessions),
                ("deliveries", scope.spawn(|| deliveries(access, now, end))),
                ("health checks", scope.spawn(|| probes(health, now, end))),
            ];
            let result = work();
            (result, others.map(|(name, thread)| (name, thread.join().expect("no panic"))))
        })
    }

    /// Offers `load` times the capacity and then a low load, beside sessions, deliveries and health checks.
    fn overload(&self, crowd: &Crowd, capacity: f64, load: f64) {
        let Self { program, unthrottled, phase, report, .. } = *self;
        let start = Instant::now() + HEAD_START;
        let phases = Phases { start, fall: start + phase, end: start + phase * 2 };
        let Phases { fall, end, .. } = phases;
        let mut times = checks::arrivals(capacity * load, start, fall);
        times.extend(checks::arrivals(capacity * LOW_LOAD, fall, end));
        std::thread::scope(|scope| {
            let doctor = scope.spawn(|| {
                checks::pass_until(start + phase * 3 / 4);
                checks::doctor(program, unthrottled)
            });
            let (visits, others) = self.beside_others(end, || {
                log::timed("overload, then low load", || {
                    self.runtime.block_on(crowd.arrive(&times, end + results::NORMAL))
                })
            });
            results::generator(&visits, report);
            results::service(&visits, capacity, phases, report);
            results::refusals(&visits, report);
            for (name, outcomes) in others {
                results::others(name, &outcomes, report);
            }
            report.text(&doctor.join().expect("the doctor"));
        });
    }
}

/// Keeps a session busy until its first failure. Returns the time of its slowest command, and the outcome.
fn session(access: &Access, number: usize, end: Instant) -> (Duration, Result<(), String>) {
    let mut slowest = Duration::ZERO;
    let mut run = || {
        wait::pass(SESSION_PAUSE.mul_f64(number as f64 / SESSIONS as f64));
        let mut client = Client::login(access, &account(number), Instant::now() + TIMEOUT)?;
        client.run("SELECT INBOX")?;
        let commands = SESSION_COMMANDS.iter().cycle().skip(number);
        commands.take_while(|_| Instant::now() < end).try_for_each(|command| {
            wait::pass(SESSION_PAUSE);
            client.deadline = Instant::now() + TIMEOUT;
            let (outcome, time) = timed(|| client.run(command));
            slowest = slowest.max(time);
            outcome
        })
    };
    let outcome = run();
    (slowest, outcome)
}

/// Delivers each message over a new connection. Returns their times and outcomes.
fn deliveries(access: &Access, start: Instant, end: Instant) -> Vec<(Duration, Result<(), String>)> {
    checks::open_loop(&checks::arrivals(DELIVERIES_PER_SECOND, start, end), |number, arrival| {
        let message = mail::large_message(&format!("Delivery {number}"), 8 << 10);
        let session = lmtp::Session::connect(access.lmtp);
        let outcome = session.and_then(|mut session| session.deliver(&access.user, &message));
        // A reply is counted by its basic and enhanced status codes.
        let outcome = outcome.map_err(|error| match error.get_ref() {
            Some(reply) => reply.to_string().chars().take("451 4.3.0".len()).collect(),
            None => format!("connection: {}", error.kind()),
        });
        (arrival.elapsed(), outcome)
    })
}

/// Asks for the proxy's readiness as a load balancer does. Returns the times and outcomes.
fn probes(health: SocketAddr, start: Instant, end: Instant) -> Vec<(Duration, Result<(), String>)> {
    checks::open_loop(&checks::arrivals(PROBES_PER_SECOND, start, end), |_, arrival| {
        let outcome = match watch::get_from(health, "/readyz") {
            Ok(response) if response.status == 200 => Ok(()),
            Ok(response) => Err(format!("status {}", response.status)),
            Err(error) => Err(format!("connection: {}", error.kind())),
        };
        (arrival.elapsed(), outcome)
    })
}
