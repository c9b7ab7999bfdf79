//! The latency of mail checks beside stalled and slow downloads, and the speed of a fast client's downloads.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use cluster_tests::cluster::{Cluster, timed};
use cluster_tests::{Access, Imap, log, mail, usage, wait};

use super::checks::client::{Client, TIMED_OUT, TIMEOUT};
use super::checks::{self, ACCOUNTS, Report};
use super::percentile;
use crate::comparison::variant::account;

/// Number of accounts with a large message, enough for every node to lead some of them.
const DOWNLOAD_ACCOUNTS: usize = 12;
const LARGE_BYTES: usize = 12_000_000;
const SLOW_BYTES_PER_SECOND: f64 = 60_000.0;
const DOWNLOAD: &str = "FETCH 1:* BODY.PEEK[]";
/// The mailbox of ordinary messages has each of these sizes equally often.
const ORDINARY_BYTES: [usize; 10] =
    [2_000, 3_000, 4_000, 6_000, 8_000, 12_000, 20_000, 40_000, 80_000, 300_000];
const ORDINARY_MESSAGES: usize = 500;
const FAST_RUNS: usize = 21;
/// Number of stalled downloads that are resumed at the end.
const RESUMED: usize = 10;
/// Time between the starts of two slow downloads.
const STAGGER: Duration = Duration::from_millis(170);
/// Time in which the slow downloads start and fill their buffers, before the checks start.
const SETTLE: Duration = Duration::from_secs(22);

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "figures stalls", about = "Measure mail checks beside stalled and slow downloads")]
pub struct Options {
    /// Measure this server binary first.
    #[arg(long, value_name = "BINARY")]
    pub baseline: Option<PathBuf>,
    /// Duration of the checks alone, and again beside the downloads, in seconds.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=240))]
    pub seconds: u64,
    /// Number of mail checks per second.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=200))]
    pub rate: u32,
    /// Number of downloads that read nothing.
    #[arg(long, default_value_t = 1000)]
    pub stalled: usize,
    /// Number of downloads that read 60 kB/s.
    #[arg(long, default_value_t = 100)]
    pub slow: usize,
    /// Memory budget of each process.
    #[arg(long, default_value_t = 1024)]
    pub memory_mib: u64,
}

/// The duration and the outcome of each check.
type Checks = Vec<(Duration, Result<(), String>)>;

/// Measures a new cluster of each server.
///
/// # Errors
/// Fails if a session is refused before any download stalls.
///
/// # Panics
/// If a server does not come up, or exits.
pub fn measure(options: &Options, report: &dyn Fn(&str)) -> Result<(), String> {
    let report = Report(report);
    for program in checks::programs(options.baseline.as_ref()) {
        report.text(&format!("\n{}", program.display()));
        let cluster = start(program, options.memory_mib);
        fast_download(&cluster, ("a 12 MB message", "INBOX"), report)?;
        let mailbox = format!("{ORDINARY_MESSAGES} messages");
        fast_download(&cluster, (&mailbox, "Archive"), report)?;
        let alone = log::timed("checks alone", || run_checks(cluster.access(), options));
        let beside = beside_downloads(&cluster, program, options, report)?;
        for (share, aim) in [(50, ""), (99, "at most 2")] {
            let [alone, beside] = [&alone, &beside].map(|checks| latency(checks, share));
            report.figure(
                format!("p{share} of checks, {beside:.1?} against {alone:.1?} alone"),
                format!("{:.2} times", beside.div_duration_f64(alone)),
                aim,
            );
        }
        for (name, checks) in [("failed checks alone", &alone), ("failed checks beside downloads", &beside)] {
            report.failures(name, checks.iter().map(|(_, outcome)| outcome), "none");
        }
        for (name, servers) in [("the proxy", &cluster.proxies), ("a storage node", &cluster.nodes)] {
            let peak = servers.iter().map(|server| usage::peak_memory_bytes(server.pid())).max();
            report.figure(
                format!("peak RSS of {name}, with a budget of {} MiB", options.memory_mib),
                format!("{} MiB", peak.unwrap_or_default() >> 20),
                "within the budget",
            );
        }
    }
    Ok(())
}

fn start(program: &Path, memory_mib: u64) -> Cluster {
    let cluster = checks::start(program, DOWNLOAD_ACCOUNTS, |options| {
        let options = options.set("storage", "groups", "6");
        options.set("server", "memory_budget_bytes", &format!("\"{memory_mib}MiB\""))
    });
    // Unlike copies of the message, different headers keep the server from storing it only once.
    let distinct =
        |number: usize, message: &[u8]| [format!("X-Number: {number}\r\n").as_bytes(), message].concat();
    log::timed("adding the mail to download", || {
        let large = mail::incompressible_message("Large", LARGE_BYTES);
        for number in 0..DOWNLOAD_ACCOUNTS {
            Imap::login_as(cluster.access(), &downloader(number)).append_to_inbox(&distinct(number, &large));
        }
        let ordinary = ORDINARY_BYTES.map(|bytes| mail::incompressible_message("Ordinary", bytes));
        let messages = ordinary.iter().cycle().take(ORDINARY_MESSAGES).enumerate();
        let messages: Vec<_> = messages.map(|(number, message)| distinct(number, message)).collect();
        let mut client = Imap::login_as(cluster.access(), &downloader(0));
        messages.chunks(50).for_each(|batch| client.append_all("Archive", batch));
        checks::await_idle(&cluster);
    });
    cluster
}

fn downloader(number: usize) -> String {
    account(ACCOUNTS + number % DOWNLOAD_ACCOUNTS)
}

/// Reports the speed of one FETCH of a whole mailbox, and the servers' CPU time, which depends less on the machine's load.
fn fast_download(cluster: &Cluster, (name, mailbox): (&str, &str), report: Report<'_>) -> Result<(), String> {
    let mut client = Client::login(cluster.access(), &downloader(0), Instant::now() + TIMEOUT)?;
    client.run(&format!("SELECT {mailbox}"))?;
    client.run(DOWNLOAD)?;
    let megabytes = client.literal_bytes as f64 / 1e6;
    let servers = || cluster.nodes.iter().chain(&cluster.proxies);
    let cpu_time = || -> Duration { servers().map(|server| usage::cpu_time(server.pid())).sum() };
    let (cpu_before, mut times) = (cpu_time(), Vec::new());
    for _ in 0..FAST_RUNS {
        client.deadline = Instant::now() + TIMEOUT;
        let (outcome, time) = timed(|| client.run(DOWNLOAD));
        times.push(outcome.map(|()| time)?);
    }
    let cpu_ms = (cpu_time() - cpu_before).as_secs_f64() * 1e3 / FAST_RUNS as f64;
    times.sort_unstable();
    let [best, median] = [0, 50].map(|share| megabytes / percentile(&times, share).as_secs_f64());
    report.figure(
        format!("download of {name}, median; best {best:.0} MB/s"),
        format!("{median:.0} MB/s"),
        "at least the baseline's",
    );
    report.figure("  CPU time of the servers", format!("{:.2} ms/MB", cpu_ms / megabytes), "");
    Ok(())
}

fn run_checks(access: &Access, options: &Options) -> Checks {
    let start = Instant::now();
    let times = checks::arrivals(options.rate.into(), start, start + Duration::from_secs(options.seconds));
    checks::open_loop(&times, |number, arrival| {
        let outcome = checks::check(access, number, arrival + TIMEOUT);
        (arrival.elapsed(), outcome)
    })
}

/// Returns a percentile in which a failed check counts as a timeout, so that quick refusals do not improve it.
fn latency(checks: &Checks, share: usize) -> Duration {
    let times = checks.iter().map(|(time, outcome)| if outcome.is_ok() { *time } else { TIMEOUT });
    let mut times: Vec<_> = times.collect();
    times.sort_unstable();
    percentile(&times, share)
}

/// Runs the checks beside the downloads, and reports how the downloads fared and what the doctor said.
fn beside_downloads(
    cluster: &Cluster,
    program: &Path,
    options: &Options,
    report: Report<'_>,
) -> Result<Checks, String> {
    let access = cluster.access();
    let mut slow = log::timed("opening sessions", || {
        let open = |number| {
            let mut client = Client::login_from_phone(access, &downloader(number), Instant::now() + TIMEOUT)?;
            client.run("SELECT INBOX").map(|()| client)
        };
        (0..options.slow + options.stalled).map(open).collect::<Result<Vec<_>, String>>()
    })?;
    let mut stalled = slow.split_off(options.slow);
    for server in cluster.nodes.iter().chain(&cluster.proxies) {
        // Resets the peak RSS (proc_pid_clear_refs(5)).
        std::fs::write(format!("/proc/{}/clear_refs", server.pid()), "5")
            .map_err(|error| format!("failed to reset the peak memory of a server: {error}"))?;
    }
    stalled.iter_mut().try_for_each(|client| client.begin(DOWNLOAD))?;
    log::timed("filling the buffers of the stalled downloads", || checks::await_idle(cluster));
    let duration = SETTLE + Duration::from_secs(options.seconds);
    let end = Instant::now() + duration;
    let started = AtomicU32::new(0);
    let (checks, doctor, slow_outcomes) = std::thread::scope(|scope| {
        let slow = scope.spawn(|| each(&mut slow, |client| download_slowly(client, end, &started)));
        let doctor = scope.spawn(|| {
            // Its own CPU time must not delay the checks.
            checks::pass_until(end);
            checks::doctor(program, &cluster.nodes[0])
        });
        wait::pass(SETTLE);
        let checks = log::timed("checks beside downloads", || run_checks(access, options));
        (checks, doctor.join().expect("the doctor"), slow.join().expect("the downloads"))
    });
    let bytes: usize = slow.iter().map(|client| client.literal_bytes).sum();
    let rate =
        bytes as f64 / options.slow.max(1) as f64 / duration.saturating_sub(STAGGER * 50).as_secs_f64();
    report.figure("mean speed of the slow downloads", format!("{:.0} kB/s", rate / 1e3), "60 kB/s");
    report.failures("failed slow downloads", slow_outcomes.iter(), "none");
    drop(slow);
    stalled.truncate(RESUMED);
    let resumed = each(&mut stalled, |client| {
        client.deadline = Instant::now() + TIMEOUT;
        client.end(DOWNLOAD)
    });
    report.failures("stalled downloads that fail when resumed", resumed.iter(), "none");
    report.text(&doctor);
    Ok(checks)
}

fn download_slowly(client: &mut Client, end: Instant, started: &AtomicU32) -> Result<(), String> {
    // Clients that start together at one speed would all need their next piece at the same moment.
    wait::pass(STAGGER * (started.fetch_add(1, Ordering::Relaxed) % 100));
    client.bytes_per_second = Some(SLOW_BYTES_PER_SECOND);
    client.deadline = end;
    let expected = (end - Instant::now()).as_secs_f64() * SLOW_BYTES_PER_SECOND;
    loop {
        match client.run(DOWNLOAD) {
            Ok(()) => {}
            Err(failure) if failure != TIMED_OUT => return Err(failure),
            Err(_) if (client.literal_bytes as f64) < expected / 2.0 => {
                return Err("below half speed".to_owned());
            }
            Err(_) => return Ok(()),
        }
    }
}

/// Runs all clients at the same time.
fn each<T: Send>(clients: &mut [Client], act: impl Fn(&mut Client) -> T + Sync) -> Vec<T> {
    std::thread::scope(|scope| {
        let act = &act;
        let threads: Vec<_> = clients.iter_mut().map(|client| scope.spawn(move || act(client))).collect();
        threads.into_iter().map(|thread| thread.join().expect("a client")).collect()
    })
}
