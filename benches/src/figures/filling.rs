//! Fills a cluster of unequal disks, and measures how much of their space is used when it first defers mail.

use std::time::{Duration, Instant};

use cluster_tests::ledger::{add_accounts, address};
use cluster_tests::placement::{cluster_on, is_done, shares, spare_bytes, unequal_disks};
use cluster_tests::{lmtp, log, mail, wait};

const ACCOUNTS: usize = 320;
const MESSAGE_BYTES: usize = 250_000;

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "figures filling", about = "Fill unequal disks until mail is deferred")]
pub struct Options {
    /// Number of groups.
    #[arg(long, default_value_t = 32)]
    pub groups: u32,
    /// Engine for the tables. Those of sled take most of a small disk.
    #[arg(long, default_value = "fjall")]
    pub engine: String,
    /// Maximum number of deliveries a second, of 250 kB each.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    pub rate: u32,
}

/// Runs the trial and reports its figures.
///
/// # Errors
/// Fails if the empty cluster does not come to rest, or the proxy refuses the connection.
///
/// # Panics
/// Without root, or if a server does not come up.
pub fn measure(options: &Options, say: &dyn Fn(&str)) -> Result<(), String> {
    let disks = unequal_disks();
    let empty = disks.each_ref().map(spare_bytes);
    let cluster = cluster_on(&disks, |server| {
        server
            .set("storage", "groups", &options.groups.to_string())
            .set("storage", "engine", &format!("{:?}", options.engine))
            .set("cluster", "rebalance", "true")
    });
    let plan = || cluster.nodes[2].admin_json(&["layout", "plan"]);
    log::timed("adding accounts", || add_accounts(&cluster, ACCOUNTS));
    log::timed("balancing", || wait::within(5 * wait::LIMIT, || is_done(&plan()).then_some(())))
        .ok_or("the empty cluster did not come to rest")?;

    let mut session = lmtp::Session::connect(cluster.access().lmtp).map_err(|error| error.to_string())?;
    let began = Instant::now();
    let mut accepted = 0;
    let refusal = loop {
        let next = Instant::now() + Duration::from_secs(1) / options.rate;
        let message = mail::incompressible_message(&accepted.to_string(), MESSAGE_BYTES);
        if let Err(refusal) = session.deliver(&address(accepted % ACCOUNTS), &message) {
            break refusal.to_string();
        }
        accepted += 1;
        wait::pass(next.saturating_duration_since(Instant::now()));
    };

    let left = disks.each_ref().map(spare_bytes);
    let used = |left: u64, empty: u64| 100 * (empty - left) / empty;
    let all = used(left.iter().sum(), empty.iter().sum());
    let each = Vec::from_iter(left.into_iter().zip(empty).map(|(left, empty)| used(left, empty)));
    say(&format!("{accepted} messages in {:.0?}, then: {}", began.elapsed(), refusal.trim_end()));
    say(&format!("used space above the reserves: {all} % (target: 85 %); of each disk: {each:?}"));
    say(&format!("shares without garbage: {:?}", shares(&plan())));
    Ok(())
}
