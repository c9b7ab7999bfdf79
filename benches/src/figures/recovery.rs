//! The peak memory of a node that rebuilds the tables of one large group.

use cluster_tests::server::PASSWORD;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, usage};

use super::BenchmarkResult;
use crate::comparison::variant::account;

const ACCOUNTS: usize = 20_000;
/// Accounts per command, so that none reaches the harness's time limit.
const BATCH: usize = 2_000;

/// Measures a start without tables, as after a power cut: from a snapshot, and from the log alone.
///
/// # Panics
/// If an account is missing afterwards.
#[must_use]
pub fn measure() -> Vec<BenchmarkResult> {
    let results = [("a snapshot", "\"256KiB\""), ("the log", "\"1GiB\"")].map(|(source, log_bytes)| {
        let options = ServerOptions::default().set("storage", "groups", "1");
        let mut server = Server::start_with(options.set("storage", "snapshot_log_bytes", log_bytes));
        add_accounts(&server, ACCOUNTS);
        server.kill();
        std::fs::remove_dir_all(server.data().join("tables")).expect("the tables");
        server.restart();
        drop(Imap::login_as(server.access(), &account(ACCOUNTS - 1)));
        // The last flush may still be running.
        cluster_tests::wait::pass(std::time::Duration::from_secs(10));
        BenchmarkResult {
            name: format!("peak memory, 20,000 accounts from {source}"),
            value: format!("{} MiB", usage::peak_memory_bytes(server.pid()) >> 20),
            aim: "under 400",
        }
    });
    results.into()
}

/// Adds accounts with the names that the load generator uses.
pub(super) fn add_accounts(server: &Server, count: usize) {
    let hash =
        Program::new("doveadm").arguments(["-O", "pw", "-s", "SHA512-CRYPT", "-p", PASSWORD]).succeed();
    let lines: Vec<_> = (0..count).map(|number| format!("{}:{hash}", account(number))).collect();
    let scratch = Scratch::new();
    for batch in lines.chunks(BATCH) {
        server.admin_ok(&[
            "account",
            "add",
            "--file",
            &scratch.file("users", batch.concat()).to_string_lossy(),
        ]);
    }
}
