//! What further pages and idle tabs cost, against the same work without JMAP.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use cluster_tests::jmap::Jmap;
use cluster_tests::ports::free_address;
use cluster_tests::server::{PASSWORD, lift_limits};
use cluster_tests::{Imap, Server, ServerOptions, lmtp, mail, usage, wait};
use serde_json::{Value, json};

use super::{EVENT_PAUSE, Options, fill, median};
use crate::figures::BenchmarkResult;

const DELIVERIES: usize = 400;

fn ratio(name: &str, own: Duration, other: Duration) -> BenchmarkResult {
    BenchmarkResult {
        name: name.to_owned(),
        value: format!("{:.2} ({own:.1?} against {other:.1?})", own.div_duration_f64(other)),
        aim: "at most 2",
    }
}

pub(super) fn sorted_pages(
    server: &Server,
    address: SocketAddr,
    report: &dyn Fn(BenchmarkResult),
) -> io::Result<()> {
    let mut client = Jmap::connect(address, &server.access().user)?;
    let query = json!({ "filter": { "inMailbox": client.mailbox("inbox")? }, "sort": [{ "property": "sentAt" }], "position": 50, "limit": 50 });
    let page = median(|| client.call("Email/query", query.clone()))?;
    let mut imap = Imap::login(server.access());
    imap.ok("SELECT INBOX");
    let sort = median(|| {
        imap.ok("SORT (DATE) UTF-8 ALL");
        Ok(Value::Null)
    })?;
    report(ratio("a further page by sentAt, against a repeated SORT", page, sort));
    Ok(())
}

pub(super) fn idle_tabs(options: &Options, report: &dyn Fn(BenchmarkResult)) -> io::Result<()> {
    let address = free_address();
    let settings = lift_limits(ServerOptions::default()).set("jmap", "http", &format!("[\"{address}\"]"));
    let mut server = Server::start_with(settings.set("server", "memory_budget_bytes", "\"1GiB\""));
    let users = Vec::from_iter((0..options.tabs).map(|number| format!("tab-{number}@example.org")));
    for user in &users {
        server.add_account(user, PASSWORD, &[]);
        fill(&server, user, options.tab_messages);
    }
    for name in ["whose views fill the cache", "without views, after a restart"] {
        for user in users.iter().filter(|_| name.starts_with("whose")) {
            wait::until("the index", || Jmap::connect(address, user).ok()?.mailbox("inbox").ok());
        }
        delivery_cost(&server, &users)?;
        let alone = delivery_cost(&server, &users)?;
        let tabs = users
            .iter()
            .map(|user| Jmap::connect(address, user)?.into_events())
            .collect::<io::Result<Vec<_>>>()?;
        delivery_cost(&server, &users)?;
        report(ratio(
            &format!("CPU of a delivery beside idle tabs {name}"),
            delivery_cost(&server, &users)?,
            alone,
        ));
        drop(tabs);
        server.stop();
        server.restart();
    }
    Ok(())
}

/// Returns the server's CPU time for one delivery. Each causes an event of its own.
fn delivery_cost(server: &Server, users: &[String]) -> io::Result<Duration> {
    let mut session = lmtp::Session::connect(server.access().lmtp)?;
    let before = usage::cpu_time(server.pid());
    let mut count = 0;
    for _ in 0..DELIVERIES.div_ceil(users.len().max(1)) {
        for user in users {
            count += 1;
            session.deliver(user, &mail::large_message(&format!("{before:?} {count}"), 8 << 10))?;
        }
        wait::pass(EVENT_PAUSE);
    }
    Ok((usage::cpu_time(server.pid()) - before) / count.max(1))
}
