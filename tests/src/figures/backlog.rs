//! Mail checks at a quarter of the capacity, beside an MTA that works off a backlog. A CPU quota makes the only leader the bottleneck.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::cgroup::Cgroup;
use super::checks::client::TIMEOUT;
use super::checks::{self, Report};
use super::overload::capacity;
use super::percentile;
use crate::cluster::timed;
use crate::comparison::variant::account;
use crate::{Access, lmtp, mail};

const CONNECTIONS: usize = 200;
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
    /// CPU quota of the leader, in thousandths of a core.
    #[arg(long, default_value_t = 150)]
    pub millicores: u32,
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
    // Declared before the cluster, so that it outlives its process.
    let cgroup = Cgroup::with_cpu(0, options.millicores)?;
    let mut cluster = checks::start(program, RECIPIENTS, |options| {
        options.set("storage", "groups", "1")
    });
    let leader = cluster.leader();
    let access = cluster.access();
    let check = |number| checks::check(access, number, Instant::now() + TIMEOUT);
    (0..checks::ACCOUNTS).try_for_each(check)?;
    checks::await_idle(&cluster);
    std::fs::write(cgroup.processes(), cluster.nodes[leader].pid().to_string())
        .map_err(|error| format!("failed to move a server into its cgroup: {error}"))?;

    let phase = Duration::from_secs(options.seconds);
    let rate = capacity(access, 0, Instant::now() + phase / 3)? / 4.0;
    let alone = deliveries(access, phase);
    report.figure("deliveries alone", format!("{alone:.1}/s"), "");
    let (beside, visits) = std::thread::scope(|scope| {
        let beside = scope.spawn(|| deliveries(access, phase));
        let arrivals = checks::arrivals(rate, Instant::now(), Instant::now() + phase);
        let visits = checks::open_loop(&arrivals, |number, _| timed(|| check(number)));
        (beside.join().expect("the deliveries"), visits)
    });
    report.figure(
        "deliveries beside the checks",
        format!("{:.0} %", beside / alone * 100.0),
        "at least 50 %",
    );
    report.failures(
        &format!("failed checks, at {rate:.1}/s"),
        visits.iter().map(|(outcome, _)| outcome),
        "at most 5 %",
    );
    let mut times = Vec::from_iter(
        visits
            .iter()
            .filter(|(outcome, _)| outcome.is_ok())
            .map(|(_, time)| *time),
    );
    times.sort_unstable();
    if !times.is_empty() {
        report.figure(
            "median time of a served check",
            format!("{:.1?}", percentile(&times, 50)),
            "",
        );
    }
    Ok(())
}

/// Returns the deliveries per second that connections without pauses complete.
fn deliveries(access: &Access, time: Duration) -> f64 {
    let start = Instant::now();
    let counts = checks::open_loop(&[start; CONNECTIONS], |number, _| {
        let recipient = account(checks::ACCOUNTS + number % RECIPIENTS);
        let mut delivered = 0_u32;
        while start.elapsed() < time
            && let Ok(mut session) = lmtp::Session::connect(access.lmtp)
        {
            while session
                .deliver(
                    &recipient,
                    &mail::large_message(&format!("{number}-{delivered}"), 8 << 10),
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
