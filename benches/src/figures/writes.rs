//! What a delivery writes in small and large accounts, and the start of a node with a full log.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cluster_tests::cluster::timed;
use cluster_tests::server::lift_limits;
use cluster_tests::{Imap, Server, ServerOptions, lmtp, mail, usage, wait};

use super::checks::{self, Report};
use super::recovery::add_accounts;
use crate::comparison::variant::account;

const MESSAGE_BYTES: usize = 55_000;
/// Each gets one message between two snapshots, as on a node with many accounts.
const ACCOUNTS: usize = 64;
const ROUNDS: usize = 4;
/// Longer than the log keeps recent entries, and than the engines wait before they write.
const FLUSH_TIME: Duration = Duration::from_secs(13);
const SENDERS: usize = 8;

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(
    name = "figures writes",
    about = "Measure the bytes that a delivery writes, by the size of its account"
)]
pub struct Options {
    /// Measure this server binary first.
    #[arg(long, value_name = "BINARY")]
    pub baseline: Option<PathBuf>,
    /// The numbers of messages in an account.
    #[arg(long, value_delimiter = ',', default_value = "10,10000,50000")]
    pub messages: Vec<u64>,
    /// The table engine.
    #[arg(long, default_value = "sled")]
    pub engine: String,
    /// Time the start after a kill with a log of 1 GiB instead.
    #[arg(long)]
    pub full_log: bool,
}

/// Measures a new server for each size.
///
/// # Errors
/// If a delivery fails.
pub fn measure(options: &Options, report: &dyn Fn(&str)) -> Result<(), String> {
    let measure = |program: &Path| -> std::io::Result<()> {
        report(&format!("\n{}", program.display()));
        let server = lift_limits(ServerOptions::default()).program(program).set(
            "storage",
            "engine",
            &format!("{:?}", options.engine),
        );
        if options.full_log {
            return start_with_full_log(server, Report(report));
        }
        for messages in &options.messages {
            let kilobytes = bytes_per_delivery(server.clone(), *messages)? / 1000;
            Report(report).figure(
                format!("a delivery of 55 kB beside {messages} messages"),
                format!("{kilobytes} kB"),
                "under twice the first",
            );
        }
        Ok(())
    };
    checks::programs(options.baseline.as_ref()).try_for_each(measure).map_err(|error| error.to_string())
}

fn bytes_per_delivery(options: ServerOptions, messages: u64) -> std::io::Result<u64> {
    // The bound of the log causes the snapshots, as on a real node. Large snapshots would postpone those of `snapshot_log_bytes`.
    let options = options.set("storage", "groups", "1").set("storage", "wal_bytes_max", "\"1MiB\"");
    let server = Server::start_with(options);
    add_accounts(&server, ACCOUNTS);
    for number in 0..ACCOUNTS {
        let mut session = Imap::login_as(server.access(), &account(number));
        session.append_all(
            "INBOX",
            &Vec::from_iter((0..messages.min(100)).map(|index| mail::message(&index.to_string(), "Old"))),
        );
        session.ok("SELECT INBOX");
        let mut count = session.count("INBOX");
        while count < messages {
            session.ok(format!("UID COPY 1:{} INBOX", count.min(messages - count)));
            count = session.count("INBOX");
        }
    }
    let message = mail::incompressible_message("New", MESSAGE_BYTES);
    let mut session = lmtp::Session::connect(server.access().lmtp)?;
    let mut written_after = |rounds| -> std::io::Result<u64> {
        for _ in 0..rounds {
            let snapshots = snapshot_files(&server)?;
            (0..ACCOUNTS).try_for_each(|number| session.deliver(&account(number), &message))?;
            wait::pass(FLUSH_TIME);
            if snapshot_files(&server)? == snapshots {
                return Err(std::io::Error::other("a round of deliveries has caused no snapshot"));
            }
        }
        Ok(usage::written_bytes(server.pid()))
    };
    let before = written_after(ROUNDS / 2)?;
    Ok((written_after(ROUNDS)? - before) / (ROUNDS * ACCOUNTS) as u64)
}

fn snapshot_files(server: &Server) -> std::io::Result<BTreeSet<PathBuf>> {
    let mut files = BTreeSet::new();
    for replica in std::fs::read_dir(server.data().join("snapshots"))? {
        for file in std::fs::read_dir(replica?.path())? {
            files.insert(file?.path());
        }
    }
    Ok(files)
}

fn start_with_full_log(options: ServerOptions, report: Report<'_>) -> std::io::Result<()> {
    let mut server = Server::start_with(options.set("storage", "snapshot_log_bytes", "\"1GiB\""));
    add_accounts(&server, 200);
    let message = mail::incompressible_message("New", MESSAGE_BYTES);
    let log = server.data().join("log");
    let address = server.access().lmtp;
    let sent = checks::open_loop(&[Instant::now(); SENDERS], |first, _| {
        let mut session = lmtp::Session::connect(address)?;
        while usage::disk_bytes(&log) < 1 << 30 {
            (first..200)
                .step_by(SENDERS)
                .try_for_each(|number| session.deliver(&account(number), &message))?;
        }
        Ok(())
    });
    sent.into_iter().collect::<std::io::Result<()>>()?;
    for (name, loses_tables, aim) in [("a kill", false, "under 10 s"), ("the loss of the tables", true, "")] {
        server.kill();
        if loses_tables {
            std::fs::remove_dir_all(server.data().join("tables"))?;
        }
        let (_, time) = timed(|| {
            server.restart();
            Imap::login(server.access()).append_to_inbox(&message)
        });
        report.figure(format!("first APPEND after {name}, with a log of 1 GiB"), format!("{time:.1?}"), aim);
    }
    Ok(())
}
