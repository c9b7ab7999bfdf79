//! What the history adds to a delivery, and how a removal depends on the number of accounts, on one server.

use std::io;
use std::time::Duration;

use cluster_tests::cluster::timed;
use cluster_tests::{Server, ServerOptions, lmtp, mail, usage, watch};

use super::BenchmarkResult;
use super::recovery::add_accounts;
use super::webhooks::{CONNECTIONS, deliver_round};
use crate::comparison::variant::account;

const ROUND_MESSAGES: u32 = 50;
const REMOVAL_TIMEOUT: Duration = Duration::from_mins(30);

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures support",
    about = "Measure the cost of the history, and of a removal from all accounts"
)]
pub struct Options {
    /// Number of rounds of 800 deliveries, which alternate between a server with a history and one without.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    pub rounds: u32,
    /// Number of accounts of the larger removal. The smaller has a tenth.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(10..))]
    pub accounts: u32,
}

/// Measures both.
///
/// # Errors
/// Fails if a delivery does.
///
/// # Panics
/// If a server does not come up, or a removal is incomplete.
pub fn measure(options: &Options, report: &dyn Fn(BenchmarkResult)) -> Result<(), String> {
    let sizes = [options.accounts as usize / 10, options.accounts as usize];
    history(options.rounds, report)
        .and_then(|()| sizes.into_iter().try_for_each(|accounts| removal(accounts).map(report)))
        .map_err(|error| format!("failed to deliver a message: {error}"))
}

fn history(rounds: u32, report: &dyn Fn(BenchmarkResult)) -> io::Result<()> {
    let servers = ["\"0\"", "\"14d\""].map(|retention| {
        let server = Server::start_with(ServerOptions::default().set("history", "retention", retention));
        add_accounts(&server, CONNECTIONS);
        server
    });
    let used = |server: &Server| {
        let entries = watch::metric(server, "facteur_wal_sync_duration_seconds_count").expect("a metric");
        [usage::cpu_time(server.pid()).as_secs_f64(), entries]
    };
    let before = servers.each_ref().map(used);
    for round in 0..rounds {
        servers.iter().try_for_each(|server| deliver_round(server, round, ROUND_MESSAGES).map(drop))?;
    }
    let after = servers.each_ref().map(used);
    for (cost, (name, aim)) in [("CPU time", "under 105 %"), ("log entries", "100 %")].into_iter().enumerate()
    {
        let [without, with] = [0, 1].map(|server| after[server][cost] - before[server][cost]);
        let value = format!("{:.1} %", with / without * 100.0);
        report(BenchmarkResult { name: format!("{name} of deliveries with a history"), value, aim });
    }
    Ok(())
}

fn removal(accounts: usize) -> io::Result<BenchmarkResult> {
    let server = Server::start();
    add_accounts(&server, accounts);
    for recipients in Vec::from_iter((0..accounts).map(account)).chunks(100) {
        lmtp::deliver(server.access().lmtp, recipients, &mail::message("Verify", "text"))?;
    }
    let (expected, before) = (accounts.to_string(), usage::peak_memory_bytes(server.pid()));
    let command = server.admin_command(&[
        "mail",
        "remove",
        "--all",
        "--subject=Verify",
        "--since=1d",
        "--expect",
        &expected,
    ]);
    let (output, time) = timed(|| command.within(REMOVAL_TIMEOUT).succeed());
    assert!(output.replace(',', "").starts_with(&format!("Removed {accounts} ")), "{output}");
    let growth = usage::peak_memory_bytes(server.pid()).saturating_sub(before) >> 20;
    Ok(BenchmarkResult {
        name: format!("removal from {accounts} accounts"),
        value: format!("{time:.1?}, peak memory +{growth} MiB"),
        aim: "10,000 in a minute",
    })
}
