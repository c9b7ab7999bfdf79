//! What offloading saves and costs, against an S3 server behind a delay.

mod delay;

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use cluster_tests::cluster::Cluster;
use cluster_tests::s3::S3;
use cluster_tests::server::lift_limits;
use cluster_tests::{Imap, Program, Scratch, log, mail, wait, watch};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde_json::Value;

use super::BenchmarkResult;
use super::recovery::add_accounts;
use crate::comparison::load::Load;
use delay::Delay;

const ACCOUNTS: usize = 4;
/// Of each account's 200 MB.
const OLD_MEGABYTES: usize = 180;
const NEW_MEGABYTES: usize = 20;
/// More messages than a pack of the size mix holds, so that no read finds the cache filled.
const STRIDE: usize = 260;
/// The first sweep, and the compaction after it, come a minute apart.
const SWEEP_TIME_MAX: Duration = Duration::from_secs(400);

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "figures offload", about = "Measure disk use, cold reads and the cost of offloading")]
pub struct Options {
    /// Address of an S3 server without TLS that has an empty bucket `mail`, and accepts the key `tests` with the secret `any`.
    #[arg(long)]
    pub s3: SocketAddr,
    /// Added to each request, in milliseconds.
    #[arg(long, default_value_t = 30)]
    pub latency_ms: u64,
}

/// Measures one storage node behind a proxy. `load` is the load generator.
///
/// # Errors
/// Fails if the node keeps its copies.
///
/// # Panics
/// If a server does not come up, or rejects a command.
pub fn measure(options: &Options, load: &Path, report: &dyn Fn(BenchmarkResult)) -> Result<(), String> {
    let report = |name: &str, value, aim| report(BenchmarkResult { name: name.to_owned(), value, aim });
    let (delay, scratch) =
        (Delay::start(options.s3, Duration::from_millis(options.latency_ms)), Scratch::new());
    let mut cluster = Cluster::start_with(1, |server| {
        S3::configure_offload(lift_limits(server), &delay.url(), &scratch)
            // Groups are swept in turns over the retention.
            .set("storage", "groups", "1")
            .set("storage", "blob_retention", "\"1h\"")
            .set("offload", "after", "\"36500d\"")
    });
    let populate = |cluster: &Cluster, megabytes: usize| {
        let (seed, row) = (format!("--seed={megabytes}"), format!("populate:{}", megabytes * ACCOUNTS));
        Load::new(load).run_on_cluster(cluster, ACCOUNTS, &["--size-mix", &seed, &row]);
        cluster.nodes[0].admin_ok(&["backup"]);
    };
    add_accounts(&cluster.nodes[0], ACCOUNTS);
    populate(&cluster, OLD_MEGABYTES);
    let old = Vec::from_iter((0..ACCOUNTS).map(|account| client(&cluster, account).count("INBOX")));
    restart(&mut cluster, "0", Duration::ZERO);

    measure_offloading(&cluster, &delay, &report);
    restart(&mut cluster, "36500d", Duration::ZERO);
    populate(&cluster, NEW_MEGABYTES);
    let before = disk_use(&cluster);
    restart(&mut cluster, "36500d", Duration::from_hours(3));
    log::timed("waiting for the sweep", || await_sweep(&cluster, before[0]))?;
    for (name, (before, after)) in
        ["message files", "data directory"].into_iter().zip(before.into_iter().zip(disk_use(&cluster)))
    {
        report(
            &format!("{name}, {after:.0} MB of {before:.0} MB"),
            format!("{:.0} %", 100.0 * after / before),
            "20 %",
        );
    }

    measure_reads(&cluster, &delay, &old, &report);
    Ok(())
}

fn measure_offloading(cluster: &Cluster, delay: &Delay, report: &dyn Fn(&str, String, &'static str)) {
    let (quiet, ()) = append_p99(cluster, || wait::pass(Duration::from_secs(15)));
    let started = Instant::now();
    let (busy, done) =
        append_p99(cluster, || cluster.nodes[0].admin_ok(&["offload", "run", "--output", "json"]));
    let done: Value = serde_json::from_str(&done).expect("JSON");
    let number = |key: &str| done[key].as_f64().expect("a number");
    report("offloading", format!("{:.0} MB/s", number("bytes") / 1e6 / started.elapsed().as_secs_f64()), "");
    report(
        &format!("p99 of APPEND meanwhile, {busy:.1} ms against {quiet:.1} ms"),
        format!("{:.2}", busy / quiet),
        "at most 2",
    );
    report(
        "messages in an object",
        format!("{:.0}", number("offloaded_messages") / f64::from(delay.pack_writes())),
        "at least 100",
    );
}

/// Reads from accounts with this many cold messages each.
fn measure_reads(cluster: &Cluster, delay: &Delay, old: &[u64], report: &dyn Fn(&str, String, &'static str)) {
    let (requests, mut times) = (delay.pack_reads(), Vec::new());
    for (account, messages) in old.iter().enumerate().skip(1) {
        let mut client = client(cluster, account);
        times.extend(
            (1..=*messages).step_by(STRIDE).map(|number| fetch(&mut client, &number.to_string()).0 * 1e3),
        );
    }
    let each =
        f64::from(delay.pack_reads() - requests) / f64::from(u32::try_from(times.len()).unwrap_or(u32::MAX));
    report(
        &format!("median of {} cold messages, {each:.2} requests each", times.len()),
        format!("{:.0} ms", percentile(times, 50)),
        "under 100",
    );
    let before = delay.pack_bytes_read();
    let (seconds, bytes) = fetch(&mut client(cluster, 0), &format!("1:{}", old[0]));
    report("download of a cold mailbox", format!("{:.0} MB/s", bytes / 1e6 / seconds), "at least 50");
    let stored_share = f64::from(delay.pack_bytes_read() - before) / bytes;
    report("bytes from the bucket for each of its bytes", format!("{stored_share:.2}"), "at most 1.5");
    for (account, order) in [(1, "forwards"), (2, "backwards"), (3, "at random")] {
        let mut numbers = Vec::from_iter(1..=old[account]);
        match account {
            1 => {}
            2 => numbers.reverse(),
            _ => numbers.shuffle(&mut StdRng::seed_from_u64(1)),
        }
        let (mut client, before) = (client(cluster, account), delay.pack_bytes_read());
        let each = numbers.iter().map(|number| fetch(&mut client, &number.to_string()));
        let (seconds, bytes) = each.fold((0.0, 0.0), |all, one| (all.0 + one.0, all.1 + one.1));
        report(
            &format!("likewise, one message at a time {order}, at {:.1} MB/s", bytes / 1e6 / seconds),
            format!("{:.2}", f64::from(delay.pack_bytes_read() - before) / bytes),
            "at most 1.5",
        );
    }
}

fn client(cluster: &Cluster, account: usize) -> Imap {
    let mut client = Imap::login_as(cluster.access(), &format!("load{account}@example.org"));
    client.ok("EXAMINE INBOX");
    client
}

fn restart(cluster: &mut Cluster, after: &str, ahead: Duration) {
    let node = &mut cluster.nodes[0];
    node.stop();
    node.reconfigure(|options| options.set("offload", "after", &format!("{after:?}")));
    node.set_clock_ahead(ahead);
    node.restart();
    cluster.proxies[0].stop();
    cluster.proxies[0].restart();
    cluster.await_health();
}

/// Returns the p99, in milliseconds, of APPEND to a mailbox that is not offloaded, while `act` runs.
fn append_p99<R: Send>(cluster: &Cluster, act: impl FnOnce() -> R + Send) -> (f64, R) {
    let (mut client, mut times) = (Imap::login(cluster.access()), Vec::new());
    std::thread::scope(|scope| {
        let acting = scope.spawn(act);
        while !acting.is_finished() {
            let (message, started) =
                (mail::large_message(&format!("{:?}", Instant::now()), 8192), Instant::now());
            client.append_all("Junk", &[message]);
            times.push(started.elapsed().as_secs_f64() * 1e3);
            wait::pass(Duration::from_millis(10));
        }
        (percentile(times, 99), acting.join().expect("it succeeds"))
    })
}

/// Returns the seconds and bytes of a FETCH.
fn fetch(client: &mut Imap, set: &str) -> (f64, f64) {
    let started = Instant::now();
    let response = client.ok(format!("FETCH {set} BODY.PEEK[]"));
    let bytes = response.untagged.iter().map(|line| f64::from(u32::try_from(line.len()).unwrap_or(u32::MAX)));
    (started.elapsed().as_secs_f64(), bytes.sum())
}

/// Returns the megabytes of the blob store, and of the whole data directory.
fn disk_use(cluster: &Cluster) -> [f64; 2] {
    let data = cluster.nodes[0].data();
    [data.join("blobs"), data].map(|path| {
        let line =
            Program::new("du").arguments(["--summarize", "--block-size=1MB"]).arguments([path]).run().text();
        line.split_whitespace().next().and_then(|size| size.parse().ok()).expect("a size")
    })
}

/// Waits until the copies are gone, and then for the compaction.
fn await_sweep(cluster: &Cluster, megabytes: f64) -> Result<(), String> {
    let is_swept = || {
        watch::metric(&cluster.nodes[0], "facteur_blob_size_bytes").filter(|bytes| *bytes < megabytes * 3e5)
    };
    wait::within(SWEEP_TIME_MAX, is_swept).ok_or("the node has kept its copies")?;
    wait::pass(Duration::from_secs(75));
    Ok(())
}

fn percentile(mut values: Vec<f64>, percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() * percent / 100]
}
