//! The latency of JMAP on one large account, and what its use costs IMAP.

mod edits;
mod webmail;

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use cluster_tests::cluster::timed;
use cluster_tests::jmap::Jmap;
use cluster_tests::ports::free_address;
use cluster_tests::server::lift_limits;
use cluster_tests::{Imap, Server, ServerOptions, log, mail, wait};
use serde_json::{Value, json};

use super::{BenchmarkResult, percentile};

const BATCH_MESSAGES: usize = 500;
const THREAD_MESSAGES: usize = 3;
const SAMPLES: usize = 21;
/// Longer than the server waits between two events.
const EVENT_PAUSE: Duration = Duration::from_millis(300);
const LIST_PROPERTIES: [&str; 9] = [
    "threadId",
    "mailboxIds",
    "keywords",
    "from",
    "subject",
    "receivedAt",
    "size",
    "preview",
    "hasAttachment",
];

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "figures jmap", about = "Measure JMAP on a large account")]
pub struct Options {
    /// Number of messages in INBOX.
    #[arg(long, default_value_t = 100_000)]
    pub messages: usize,
    /// Number of further accounts with an idle tab each.
    #[arg(long, default_value_t = 200)]
    pub tabs: usize,
    /// Number of messages in each of those.
    #[arg(long, default_value_t = 10_000)]
    pub tab_messages: usize,
}

/// Fills an account, and measures it.
///
/// # Errors
/// Fails if a request does.
///
/// # Panics
/// If the server does not come up, or rejects a command.
pub fn measure(options: &Options, report: &dyn Fn(BenchmarkResult)) -> Result<(), String> {
    let report_time = |name: &str, time: Duration, aim| {
        let (name, value) = (name.to_owned(), format!("{:.1} ms", time.as_secs_f64() * 1e3));
        report(BenchmarkResult { name, value, aim });
    };
    let address = free_address();
    let mut server = Server::start_with(lift_limits(ServerOptions::default()).set(
        "jmap",
        "http",
        &format!("[\"{address}\"]"),
    ));
    log::timed("storing mail", || fill(&server, &server.access().user, options.messages));
    let measured = run(&mut server, address, &report_time)
        .and_then(|()| webmail::sorted_pages(&server, address, report))
        .and_then(|()| edits::measure(server.access(), address, report))
        .and_then(|()| webmail::idle_tabs(options, report));
    measured.map_err(|error| error.to_string())
}

fn run(
    server: &mut Server,
    address: SocketAddr,
    report: &dyn Fn(&str, Duration, &'static str),
) -> io::Result<()> {
    let connect = |server: &Server| Jmap::connect(address, &server.access().user);
    let (mut imap, mut client) = (Imap::login(server.access()), connect(server)?);
    imap.ok("SELECT INBOX");
    report("STORE of all messages, before JMAP", store_all(&mut imap, "\\Seen"), "");
    let first_use = || wait::until("the index", || client.call("Mailbox/get", json!({})).ok());
    report("first use", timed(first_use).1, "10 s");
    report(
        "STORE of all messages, after JMAP",
        store_all(&mut imap, "\\Flagged"),
        "at most twice that before",
    );
    let (mailboxes, time) = timed(|| client.call("Mailbox/get", json!({})));
    report("the next JMAP call", time, "");

    let mailboxes = mailboxes?;
    let inbox = mailboxes["list"].as_array().into_iter().flatten().find(|mailbox| mailbox["role"] == "inbox");
    let query = json!({
        "filter": { "inMailbox": inbox.map(|inbox| &inbox["id"]) }, "collapseThreads": true, "limit": 50,
        "sort": [{ "property": "receivedAt", "isAscending": false }],
    });
    let get = json!({ "#ids": { "resultOf": "0", "name": "Email/query", "path": "/ids" }, "properties": LIST_PROPERTIES });
    let mut list = || client.calls(vec![("Email/query", query.clone()), ("Email/get", get.clone())]);
    let state = list()?["state"].take();
    report("collapsed query and get of 50, median", median(list)?, "25 ms");
    imap.ok("STORE 1:10 +FLAGS.SILENT (\\Answered)");
    report(
        "Email/changes of 10, median",
        median(|| client.call("Email/changes", json!({ "sinceState": state })))?,
        "3 ms",
    );

    let mut events = connect(server)?.into_events()?;
    events.find(|line| line.starts_with("id:"));
    let mut delays = Vec::from_iter((0..SAMPLES).map(|_| {
        std::thread::sleep(EVENT_PAUSE);
        imap.append_to_inbox(&mail::message("New", "text"));
        let stored = Instant::now();
        events.find(|line| line.starts_with("data:"));
        stored.elapsed()
    }));
    delays.sort();
    report("from a stored message to its event, median", percentile(&delays, 50), "20 ms");

    drop((imap, client, events));
    server.stop();
    server.restart();
    let mut client = connect(server)?;
    let (loaded, time) = timed(|| client.call("Mailbox/get", json!({})));
    report("first call after a restart, which loads the view", time, "200 ms");
    loaded.map(drop)
}

fn fill(server: &Server, user: &str, count: usize) {
    let mut imap = Imap::login_as(server.access(), user);
    let message = |number: usize| {
        let thread = format!("References: <{}@example.net>\r\n", number / THREAD_MESSAGES);
        [thread.into_bytes(), mail::message(&format!("Message {number}"), "Some text.")].concat()
    };
    for first in (0..count).step_by(BATCH_MESSAGES) {
        imap.append_all("INBOX", &Vec::from_iter((first..count.min(first + BATCH_MESSAGES)).map(message)));
    }
}

fn store_all(imap: &mut Imap, flag: &str) -> Duration {
    timed(|| imap.ok(format!("STORE 1:* +FLAGS.SILENT ({flag})"))).1
}

fn median(mut request: impl FnMut() -> io::Result<Value>) -> io::Result<Duration> {
    let mut times = Vec::new();
    for _ in 0..SAMPLES {
        let (response, time) = timed(&mut request);
        times.push(response.map(|_| time)?);
    }
    times.sort();
    Ok(percentile(&times, 50))
}
