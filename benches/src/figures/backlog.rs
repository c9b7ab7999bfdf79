//! Mail checks at a quarter of the rate that a few clients reach, beside MTAs that work off a backlog. CPU quotas make the storage nodes the bottleneck.

use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cluster_tests::cluster::timed;
use cluster_tests::{Access, lmtp, mail, wait};

use super::cgroup::Cgroup;
use super::checks::client::TIMEOUT;
use super::checks::{self, Report};
use super::percentile;
use crate::comparison::variant::account;

const CONNECTIONS: usize = 200;
/// Too few clients to form a long queue.
const FEW_CLIENTS: usize = 6;
/// Accounts that only receive mail, so that the checks stay the same.
const RECIPIENTS: usize = 50;

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures backlog",
    about = "Measure mail checks beside 200 busy LMTP connections; needs root"
)]
pub struct Options {
    /// Measure this server binary first.
    #[arg(long, value_name = "BINARY")]
    pub baseline: Option<PathBuf>,
    /// Duration of the backlog alone, and of the backlog with checks, in seconds.
    #[arg(long, default_value_t = 30)]
    pub seconds: u64,
    /// CPU quota of each storage node, in thousandths of a core.
    #[arg(long, default_value_t = 100)]
    pub millicores: u32,
    /// The numbers of LMTP processes to measure.
    #[arg(long, value_delimiter = ',', default_value = "1,3,8")]
    pub processes: Vec<NonZeroUsize>,
    /// Size of a message, in kB.
    #[arg(long, default_value_t = 150)]
    pub kilobytes: usize,
}

/// Measures a new cluster for each server.
///
/// # Errors
/// Fails if a cgroup cannot be created, or the capacity cannot be measured.
pub fn measure(options: &Options, report: &dyn Fn(&str)) -> Result<(), String> {
    checks::programs(options.baseline.as_ref())
        .try_for_each(|program| measure_one(options, program, Report(report)))
}

fn measure_one(options: &Options, program: &Path, report: Report<'_>) -> Result<(), String> {
    report.text(&format!("\n{}", program.display()));
    // Declared before the cluster, so that they outlive its processes.
    let cgroups: Vec<_> =
        (0..3).map(|number| Cgroup::with_cpu(number, options.millicores)).collect::<Result<_, _>>()?;
    let most = options.processes.iter().max().map_or(1, |most| most.get());
    let cluster = checks::start_proxies(program, RECIPIENTS, 1 + most, Duration::ZERO, |options| {
        options.set("storage", "groups", "6")
    });
    let access = cluster.access();
    (0..checks::ACCOUNTS).try_for_each(|number| checks::check(access, number, Instant::now() + TIMEOUT))?;
    checks::await_idle(&cluster);
    for (cgroup, node) in cgroups.iter().zip(&cluster.nodes) {
        std::fs::write(cgroup.processes(), node.pid().to_string())
            .map_err(|error| format!("failed to move a server into its cgroup: {error}"))?;
    }
    let phase = Duration::from_secs(options.seconds);
    let rate = rate_of_few_clients(access, Instant::now() + phase / 3)? / 4.0;
    // A node remembers its users for five seconds.
    wait::pass(Duration::from_secs(6));
    let receivers = Vec::from_iter(cluster.proxies[1..].iter().map(|proxy| proxy.access().lmtp));
    let alone = deliveries(&receivers, options);
    report.figure("deliveries alone", format!("{alone:.1}/s"), "");
    for processes in &options.processes {
        let beside = std::thread::scope(|scope| {
            let beside = scope.spawn(|| deliveries(&receivers[..processes.get()], options));
            report.text(&format!("{processes} LMTP processes"));
            measure_checks(access, rate, phase, report);
            beside.join().expect("the deliveries")
        });
        report.figure(
            "deliveries beside the checks",
            format!("{:.0} %", beside / alone * 100.0),
            "at least 50 %",
        );
    }
    Ok(())
}

fn measure_checks(access: &Access, rate: f64, phase: Duration, report: Report<'_>) {
    let arrivals = checks::arrivals(rate, Instant::now(), Instant::now() + phase);
    let visits = checks::open_loop(&arrivals, |number, _| {
        timed(|| checks::check(access, number, Instant::now() + TIMEOUT))
    });
    report.failures(
        &format!("failed checks, at {rate:.1}/s"),
        visits.iter().map(|(outcome, _)| outcome),
        "at most 5 %",
    );
    let mut times =
        Vec::from_iter(visits.iter().filter(|(outcome, _)| outcome.is_ok()).map(|(_, time)| *time));
    times.sort_unstable();
    if !times.is_empty() {
        report.figure("median time of a served check", format!("{:.1?}", percentile(&times, 50)), "");
    }
}

/// Returns the deliveries per second that connections without pauses complete.
fn deliveries(receivers: &[SocketAddr], options: &Options) -> f64 {
    let time = Duration::from_secs(options.seconds);
    let message = mail::incompressible_message("Backlog", options.kilobytes * 1000);
    let start = Instant::now();
    let counts = checks::open_loop(&[start; CONNECTIONS], |number, _| {
        let recipient = account(checks::ACCOUNTS + number % RECIPIENTS);
        let mut delivered = 0_u32;
        while start.elapsed() < time
            && let Ok(mut session) = lmtp::Session::connect(receivers[number % receivers.len()])
        {
            while session
                .deliver(
                    &recipient,
                    &[format!("Message-ID: <{number}.{delivered}@example.net>\r\n").as_bytes(), &message]
                        .concat(),
                )
                .is_ok()
                && start.elapsed() < time
            {
                delivered += 1;
            }
        }
        delivered
    });
    f64::from(counts.iter().sum::<u32>()) / time.as_secs_f64()
}

/// Returns the checks per second that a few clients without pauses complete.
fn rate_of_few_clients(access: &Access, end: Instant) -> Result<f64, String> {
    let start = Instant::now();
    let served = checks::open_loop(&[start; FEW_CLIENTS], |first, _| {
        let numbers = (first..).step_by(FEW_CLIENTS).take_while(|_| Instant::now() < end);
        numbers.filter(|number| checks::check(access, *number, end).is_ok()).count()
    });
    match served.iter().sum::<usize>() {
        0 => Err("no check succeeded; raise --millicores".to_owned()),
        served => Ok(served as f64 / (end - start).as_secs_f64()),
    }
}
