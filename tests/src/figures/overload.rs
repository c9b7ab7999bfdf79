//! Goodput at three times the capacity, and the time to recover. A CPU quota makes one process the bottleneck, and leaves the
//! clients enough CPU time to overload it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::cgroup::Cgroup;
use super::checks::client::{Client, TIMED_OUT, TIMEOUT};
use super::checks::{self, Report};
use super::percentile;
use crate::cluster::timed;
use crate::comparison::variant::account;
use crate::{Access, Server, lmtp, log, mail, usage, wait};

/// The offered load in the second phase, as a multiple of the capacity.
const LOW_LOAD: f64 = 0.5;
const ATTEMPTS: u8 = 3;
/// The range of a client's pause before it retries, in seconds.
const RETRY_PAUSE: std::ops::Range<f64> = 1.0..3.0;
/// Service is normal while every new check succeeds at its first attempt within this time.
const NORMAL: Duration = Duration::from_secs(2);
/// The last phase must end with this much normal service to count as a recovery.
const NORMAL_PERIOD_MIN: Duration = Duration::from_secs(5);
/// Number of clients that measure the capacity: enough to use up the quota, and too few to form a long queue.
const CAPACITY_CLIENTS: usize = 6;
/// Maximum number of concurrent clients, each of which is a thread.
const CLIENTS_MAX: f64 = 12_000.0;
const SESSIONS: usize = 10;
const SESSION_PAUSE: Duration = Duration::from_secs(2);
const SESSION_COMMANDS: [&str; 5] = [
    "NOOP",
    "FETCH 1 BODY.PEEK[]",
    "STORE 1 +FLAGS (\\Flagged)",
    "FETCH 2 BODY.PEEK[]",
    "STORE 1 -FLAGS (\\Flagged)",
];
const DELIVERIES_PER_SECOND: f64 = 1.0;
const TIMELINE_STEP: Duration = Duration::from_secs(10);

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures overload",
    about = "Measure goodput at three times the capacity, and the recovery; needs root"
)]
pub struct Options {
    /// Measure this server binary first.
    #[arg(long, value_name = "BINARY")]
    pub baseline: Option<PathBuf>,
    /// Duration of the overload, and of the low load after it, in seconds. The capacity is measured for a third of it.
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
    /// The offered load, as a multiple of what a few clients reach. A busy node batches its work, and can serve twice that.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    pub load: u8,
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

/// One client's attempts to check its mail, until one succeeds. The end of the benchmark may leave none.
struct Visit {
    arrival: Instant,
    attempts: Vec<Attempt>,
}

struct Attempt {
    ended: Instant,
    duration: Duration,
    outcome: Result<(), String>,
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

fn start_cluster(options: &Options, bottleneck: Bottleneck, program: &Path) -> crate::cluster::Cluster {
    let groups = if bottleneck == Bottleneck::Storage {
        "1"
    } else {
        "6"
    };
    checks::start_apart(program, 0, Duration::from_millis(options.distance), |options| {
        options.set("storage", "groups", groups)
    })
}

fn throttle((cgroup, pid): (&Cgroup, u32)) -> Result<(), String> {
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
    let pid = leader
        .map_or(cluster.front(), |leader| &cluster.nodes[leader])
        .pid();
    let unthrottled = &cluster.nodes[leader.map_or(0, |leader| (leader + 1) % cluster.nodes.len())];
    let access = cluster.access();
    // The first checks fill the caches.
    (0..checks::ACCOUNTS).try_for_each(|number| checks::check(access, number, Instant::now() + TIMEOUT))?;
    checks::await_idle(&cluster);
    let nodes = node_cgroups.iter().zip(cluster.nodes.iter().map(Server::pid));
    nodes.chain([(&cgroup, pid)]).try_for_each(throttle)?;

    let (now, phase) = (Instant::now(), Duration::from_secs(options.seconds));
    let start = now + phase / 3;
    let (fall, end) = (start + phase, start + phase * 2);
    let phases = Phases { start, fall, end };
    std::thread::scope(|scope| {
        let sessions =
            scope.spawn(|| checks::open_loop(&[now; SESSIONS], |number, _| session(access, number, end)));
        let deliveries = scope.spawn(|| deliveries(access, now, end));
        let doctor = scope.spawn(|| {
            checks::pass_until(start + phase * 3 / 4);
            checks::doctor(program, unthrottled)
        });
        let cpu_before = usage::cpu_time(pid);
        let capacity = capacity(access, options.distance, start)?;
        let millicores = (usage::cpu_time(pid) - cpu_before).div_duration_f64(now.elapsed()) * 1e3;
        report.figure(
            format!(
                "capacity, with {millicores:.0} of {} millicores used",
                options.millicores
            ),
            format!("{capacity:.1}/s"),
            "",
        );
        if capacity * f64::from(options.load) * phase.min(TIMEOUT * u32::from(ATTEMPTS)).as_secs_f64()
            > CLIENTS_MAX
        {
            return Err("the overload needs too many clients; lower --millicores".to_owned());
        }
        let mut times = checks::arrivals(capacity * f64::from(options.load), start, fall);
        times.extend(checks::arrivals(capacity * LOW_LOAD, fall, end));
        let visits = log::timed("overload, then low load", || {
            checks::open_loop(&times, |number, arrival| {
                visit(access, number, arrival, end + NORMAL)
            })
        });
        report_service(&visits, capacity, phases, report);
        report_refusals(&visits, report);
        report_others(
            "established sessions",
            &sessions.join().expect("the sessions"),
            report,
        );
        report_others("deliveries", &deliveries.join().expect("the deliveries"), report);
        report.text(&doctor.join().expect("the doctor"));
        Ok(())
    })?;
    if leader.is_some_and(|leader| leader != cluster.leader()) {
        report.text("The throttled node is no longer the leader, so it was not the bottleneck throughout.");
    }
    Ok(())
}

/// Returns the checks per second that a few clients without pauses complete. A longer distance, in milliseconds, needs more of them.
pub(super) fn capacity(access: &Access, distance: u64, end: Instant) -> Result<f64, String> {
    let start = Instant::now();
    let clients = CAPACITY_CLIENTS + usize::try_from(distance / 2).unwrap_or(0);
    let served = checks::open_loop(&vec![start; clients], |first, _| {
        let numbers = (first..).step_by(clients).take_while(|_| Instant::now() < end);
        numbers
            .filter(|number| checks::check(access, *number, end).is_ok())
            .count()
    });
    match served.iter().sum::<usize>() {
        0 => Err("no check succeeded; raise --millicores".to_owned()),
        served => Ok(served as f64 / (end - start).as_secs_f64()),
    }
}

fn visit(access: &Access, number: usize, arrival: Instant, end: Instant) -> Visit {
    let mut attempts = Vec::new();
    for _ in 0..ATTEMPTS {
        let deadline = end.min(Instant::now() + TIMEOUT);
        let (outcome, duration) = timed(|| checks::check(access, number, deadline));
        if deadline == end && outcome.as_ref().is_err_and(|failure| failure == TIMED_OUT) {
            break;
        }
        let (ended, is_served) = (Instant::now(), outcome.is_ok());
        attempts.push(Attempt {
            ended,
            duration,
            outcome,
        });
        if is_served {
            break;
        }
        wait::pass(Duration::from_secs_f64(rand::random_range(RETRY_PAUSE)));
    }
    Visit { arrival, attempts }
}

/// Keeps a session busy until its first failure. Returns the time of its slowest command, and the outcome.
fn session(access: &Access, number: usize, end: Instant) -> (Duration, Result<(), String>) {
    let mut slowest = Duration::ZERO;
    let mut run = || {
        wait::pass(SESSION_PAUSE.mul_f64(number as f64 / SESSIONS as f64));
        let mut client = Client::login(access, &account(number), Instant::now() + TIMEOUT)?;
        client.run("SELECT INBOX")?;
        let commands = SESSION_COMMANDS.iter().cycle().skip(number);
        commands
            .take_while(|_| Instant::now() < end)
            .try_for_each(|command| {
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
    checks::open_loop(
        &checks::arrivals(DELIVERIES_PER_SECOND, start, end),
        |number, arrival| {
            let message = mail::large_message(&format!("Delivery {number}"), 8 << 10);
            let session = lmtp::Session::connect(access.lmtp);
            let outcome = session.and_then(|mut session| session.deliver(&access.user, &message));
            // A reply is counted by its basic and enhanced status codes.
            let outcome = outcome.map_err(|error| match error.get_ref() {
                Some(reply) => reply.to_string().chars().take("451 4.3.0".len()).collect(),
                None => format!("connection: {}", error.kind()),
            });
            (arrival.elapsed(), outcome)
        },
    )
}

fn report_service(visits: &[Visit], capacity: f64, phases: Phases, report: Report<'_>) {
    let Phases { start, fall, end } = phases;
    let percent = |from: Instant, to: Instant| {
        let attempts = visits.iter().flat_map(|visit| &visit.attempts);
        let served =
            attempts.filter(|attempt| attempt.outcome.is_ok() && (from..to).contains(&attempt.ended));
        format!(
            "{:.0}",
            served.count() as f64 / (to - from).as_secs_f64() / capacity * 100.0
        )
    };
    // In the first half, queues are still filling and few clients have retried.
    report.figure(
        "goodput in the second half of the overload, share of capacity",
        percent(start + (fall - start) / 2, fall) + " %",
        "at least 70 %",
    );
    for (name, from, to) in [("overload", start, fall), ("low load", fall, end)] {
        let steps = (0..)
            .map(|step| from + TIMELINE_STEP * step)
            .take_while(|time| *time < to);
        let shares: Vec<_> = steps
            .map(|time| percent(time, to.min(time + TIMELINE_STEP)))
            .collect();
        report.text(&format!(
            "  {name}, in steps of {TIMELINE_STEP:?}: {} %",
            shares.join(" ")
        ));
    }
    let value = recovery(visits, phases).map_or_else(
        || format!("over {:.0?}", end - fall - NORMAL_PERIOD_MIN),
        |time| format!("{:.1} s", time.as_secs_f64()),
    );
    let name = format!("time until every new check succeeds within {NORMAL:?}");
    report.figure(name, value, "at most 15 s");
}

/// Returns the time from the fall of the load to the last arrival that was not served normally, if service recovered.
fn recovery(visits: &[Visit], phases: Phases) -> Option<Duration> {
    let is_normal = |visit: &Visit| {
        let first = visit.attempts.first();
        first.is_some_and(|first| first.outcome.is_ok() && first.ended <= visit.arrival + NORMAL)
    };
    let abnormal = visits.iter().filter(|visit| !is_normal(visit));
    let last = abnormal.map(|visit| visit.arrival).max().unwrap_or(phases.fall);
    (last + NORMAL_PERIOD_MIN <= phases.end).then(|| last.saturating_duration_since(phases.fall))
}

fn report_refusals(visits: &[Visit], report: Report<'_>) {
    let attempts = || visits.iter().flat_map(|visit| &visit.attempts);
    report.failures("failed attempts", attempts().map(|attempt| &attempt.outcome), "");
    let times_of = |is_wanted: fn(&str) -> bool| {
        let failed =
            attempts().filter(|attempt| attempt.outcome.as_ref().is_err_and(|failure| is_wanted(failure)));
        let mut times: Vec<_> = failed.map(|attempt| attempt.duration).collect();
        times.sort_unstable();
        times
    };
    let rejected = times_of(|failure| failure.contains("AUTHENTICATIONFAILED")).len();
    report.figure(
        "refusals that look like a wrong password",
        rejected.to_string(),
        "none",
    );
    let refusals = times_of(|failure| failure != TIMED_OUT);
    if !refusals.is_empty() {
        let [median, p99] = [50, 99].map(|share| percentile(&refusals, share));
        report.figure(
            format!("time of a refusal, p99; median {median:.1?}"),
            format!("{p99:.1?}"),
            "",
        );
    }
}

fn report_others(name: &str, results: &[(Duration, Result<(), String>)], report: Report<'_>) {
    let slowest = results.iter().map(|(time, _)| *time).max().unwrap_or_default();
    let name = format!("failed {name}; longest wait {slowest:.1?}");
    report.failures(&name, results.iter().map(|(_, outcome)| outcome), "none");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_recovers_after_the_last_slow_or_refused_check() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let (fall, end) = (at(60), at(120));
        let recovery_after = |arrival, seconds, outcome| {
            let attempts = vec![Attempt {
                ended: at(arrival + seconds),
                duration: Duration::from_secs(seconds),
                outcome,
            }];
            let visit = Visit {
                arrival: at(arrival),
                attempts,
            };
            recovery(&[visit], Phases { start, fall, end }).map(|time| time.as_secs())
        };
        assert_eq!(recovery_after(70, 1, Ok(())), Some(0));
        assert_eq!(recovery_after(50, 30, Ok(())), Some(0));
        assert_eq!(recovery_after(70, 3, Ok(())), Some(10));
        assert_eq!(recovery_after(70, 0, Err("refused".to_owned())), Some(10));
        assert_eq!(recovery_after(118, 3, Ok(())), None);
    }
}
