//! Time from a restart after a crash until the first group serves, and until all do.

use std::net::SocketAddr;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use cluster_tests::server::PASSWORD;
use cluster_tests::{Imap, Server, ServerOptions, mail, ports, wait, watch};
use serde_json::Value;

use crate::{Row, TIMES, median};

const GROUPS: usize = 8;
/// Enough for every group to have some.
const ACCOUNTS: usize = 64;
/// The base size.
const MESSAGES_PER_ACCOUNT: usize = 32;
const MESSAGE_BYTES: usize = 2048;
const CRASHES: usize = 3;

pub fn measure() -> Vec<Row> {
    let metrics = ports::free_address();
    let mut server = Server::start_with(options(metrics));
    let accounts: Vec<String> = (0..ACCOUNTS).map(|number| format!("user{number}@example.org")).collect();
    for account in &accounts {
        server.add_account(account, PASSWORD, &[]);
    }
    let mut stored = 0;
    let served = TIMES.map(|times| {
        let numbers = stored..MESSAGES_PER_ACCOUNT * times;
        stored = numbers.end;
        fill(&server, &accounts, &numbers);
        let starts: Vec<_> = (0..CRASHES).map(|_| crash(&mut server, metrics)).collect();
        [0, 1].map(|which| median(starts.iter().map(|served| served[which]).collect()))
    });
    let usual = ACCOUNTS * MESSAGES_PER_ACCOUNT;
    let row = |which: usize, until: &str| Row {
        event: format!("start after a crash until {until}, {usual} messages"),
        took: served.map(|served| served[which]),
    };
    vec![row(0, "the first group serves"), row(1, "all groups serve")]
}

/// Uses small segments and snapshots, so that even the base size has several and the amount read from the newest ones
/// is the same at every size.
fn options(metrics: SocketAddr) -> ServerOptions {
    ServerOptions::default()
        .set("listen", "metrics", &format!("[\"{metrics}\"]"))
        .set("storage", "groups", &GROUPS.to_string())
        .set("storage", "blob_segment_bytes", "\"1MiB\"")
        .set("storage", "wal_segment_bytes", "\"1MiB\"")
        .set("storage", "snapshot_log_bytes", "\"256KiB\"")
}

/// Appends the messages with these numbers to all accounts concurrently.
fn fill(server: &Server, accounts: &[String], numbers: &Range<usize>) {
    thread::scope(|scope| {
        for account in accounts {
            scope.spawn(move || {
                let mut client = Imap::login_as(server.access(), account);
                for number in numbers.clone() {
                    let subject = format!("{account} {number}");
                    client.append_to_inbox(&mail::incompressible_message(&subject, MESSAGE_BYTES));
                }
            });
        }
    });
}

/// Kills and restarts the server. Returns the time until the first group serves and until all do.
fn crash(server: &mut Server, metrics: SocketAddr) -> [Duration; 2] {
    server.kill();
    let begun = Instant::now();
    thread::scope(|scope| {
        let served = scope.spawn(move || {
            [1, GROUPS].map(|count| {
                wait::until("groups to serve", || (serving(metrics) >= count).then_some(()));
                begun.elapsed()
            })
        });
        server.restart();
        served.join().expect("all groups serve")
    })
}

/// Returns the number of writable groups.
fn serving(metrics: SocketAddr) -> usize {
    // The request fails until the process listens.
    let response = watch::get_from(metrics, "/groupz").ok();
    let groups = response.and_then(|response| serde_json::from_str(&response.body).ok());
    let Some(Value::Array(groups)) = groups else {
        return 0;
    };
    groups.iter().filter(|group| group["writable"] == true).count()
}
