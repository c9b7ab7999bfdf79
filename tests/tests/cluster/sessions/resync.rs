//! Failover during SELECT with QRESYNC (RFC 7162 §3.2.5).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster_tests::cluster::timed;
use cluster_tests::imap::{ImapResponse, Status};
use cluster_tests::{Imap, mail};

use super::{Failover, SHUTDOWNS, cluster, login_via_other_proxy};

const MESSAGES: u64 = 300;
/// Number of pipelined commands.
const SELECTS: usize = 40;

/// A client's cache of a mailbox: flags by UID.
type ClientCache = BTreeMap<u64, Vec<String>>;

/// Expands a sequence set such as `1:3,7`.
fn numbers(set: &str) -> BTreeSet<u64> {
    let number = |text: &str| text.parse::<u64>().expect("a number of a set");
    let ranges = set.split(',').filter(|range| !range.is_empty());
    ranges
        .flat_map(|range| {
            let (first, last) = range.split_once(':').unwrap_or((range, range));
            number(first)..=number(last)
        })
        .collect()
}

/// Applies a SELECT response to the cache.
fn apply_response(cache: &mut ClientCache, response: &ImapResponse) {
    for line in response.lines() {
        if let Some(gone) = line.strip_prefix("VANISHED (EARLIER) ") {
            let gone = numbers(gone);
            cache.retain(|uid, _| !gone.contains(uid));
        }
    }
    for fetched in response.fetched() {
        cache.insert(fetched.uid, fetched.flags);
    }
}

/// Fetches the mailbox's full state.
fn truth(client: &mut Imap) -> ClientCache {
    client.ok("SELECT INBOX");
    let fetched = client.ok("UID FETCH 1:* (UID FLAGS)").fetched();
    client.ok("CLOSE");
    fetched.into_iter().map(|fetched| (fetched.uid, fetched.flags)).collect()
}

/// Changes flags, removes and adds messages.
fn change(client: &mut Imap, first: u64) {
    client.ok("SELECT INBOX");
    client.ok(format!("UID STORE {first}:{} +FLAGS.SILENT (\\Seen $Work)", first + 60));
    client.ok(format!("UID STORE {}:{} +FLAGS.SILENT (\\Deleted)", first + 50, first + 80));
    client.ok("EXPUNGE");
    for number in 0..5 {
        client.append_to_inbox(&mail::message(&format!("Later-{first}-{number}"), "after the client left"));
    }
}

#[test]
fn qresync_brings_client_up_to_date() {
    let mut cluster = cluster(|options| options);
    let mut client = Imap::login(cluster.access());
    let mut other = login_via_other_proxy(&cluster);
    let messages = (0..MESSAGES).map(|number| mail::message(&format!("M-{number}"), "one of many"));
    other.append_all("INBOX", &messages.collect::<Vec<_>>());
    let mut cache = truth(&mut client);
    client.ok("ENABLE QRESYNC");
    for (shutdown, first) in SHUTDOWNS.into_iter().zip([1, 150]) {
        let before = client.ok("SELECT INBOX");
        let since = |name: &str| before.code_numbers(name).first().copied().expect("a SELECT response code");
        let (validity, modseq) = (since("UIDVALIDITY"), since("HIGHESTMODSEQ"));
        client.ok("CLOSE");
        change(&mut other, first);
        let failover = Failover::prepare(&mut cluster, shutdown);
        let select = format!("SELECT INBOX (QRESYNC ({validity} {modseq}))");
        // The leader stops while they run.
        let tags: Vec<String> = (0..SELECTS).map(|at| format!("{shutdown:?}{at}")).collect();
        let lines = tags.iter().map(|tag| format!("{tag} {select}\r\n"));
        client.send(lines.collect::<String>().as_bytes()).expect("sent");
        failover.begin(&mut cluster);
        let mut responses = Vec::new();
        let mut longest = Duration::ZERO;
        for tag in &tags {
            let (response, took) = timed(|| client.end(tag));
            responses.push(response.expect("the session survives"));
            longest = longest.max(took);
        }
        failover.log_duration("longest of 40 SELECT with QRESYNC", longest);
        let truth = truth(&mut other);
        for response in &responses {
            assert_eq!(response.status, Status::Ok, "{}", response.text);
            let mut updated = cache.clone();
            apply_response(&mut updated, response);
            assert_eq!(updated, truth, "the cache differs from the mailbox");
        }
        cache = truth;
        client.ok("CLOSE");
        failover.recover(&mut cluster);
    }
}
