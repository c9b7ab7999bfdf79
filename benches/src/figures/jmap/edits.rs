//! JMAP's edits beside an IMAP client that uploads to the same account without pause.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster_tests::cluster::timed;
use cluster_tests::jmap::Jmap;
use cluster_tests::{Access, Imap, mail};
use serde_json::{Map, Value, json};

use super::SAMPLES;
use crate::figures::{BenchmarkResult, percentile};

const EDITS: usize = 1_000;
const MOVED_EMAILS: usize = 500;

/// A user with both kinds of client.
struct User {
    imap: Imap,
    jmap: Jmap,
    /// The IDs of Drafts and Sent.
    mailboxes: [String; 2],
}

pub(super) fn measure(
    access: &Access,
    address: SocketAddr,
    report: &dyn Fn(BenchmarkResult),
) -> io::Result<()> {
    let mut jmap = Jmap::connect(address, &access.user)?;
    let mut user =
        User { imap: Imap::login(access), mailboxes: [jmap.mailbox("drafts")?, jmap.mailbox("sent")?], jmap };
    let messages =
        Vec::from_iter((0..MOVED_EMAILS).map(|number| mail::message(&format!("Moved {number}"), "text")));
    user.imap.append_all("Drafts", &messages);
    user.imap.ok("CREATE Uploads");
    let is_over = AtomicBool::new(false);
    let (failures, [by_imap, by_jmap]) = std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut uploader = Imap::login(access);
            while !is_over.load(Ordering::Relaxed) {
                uploader.append_all("Uploads", &messages[..1]);
            }
        });
        let measured = user.time_moves().map(|times| (user.count_failures(), times));
        is_over.store(true, Ordering::Relaxed);
        measured
    })?;
    report(BenchmarkResult {
        name: "failed edits beside an upload".to_owned(),
        value: format!("{failures} of {EDITS}"),
        aim: "0",
    });
    report(BenchmarkResult {
        name: format!("moving {MOVED_EMAILS} Emails beside it, against IMAP's MOVE, medians"),
        value: format!("{by_jmap:.1?} / {by_imap:.1?} = {:.1}", by_jmap.div_duration_f64(by_imap)),
        aim: "at most 2",
    });
    Ok(())
}

impl User {
    /// Moves all drafts away by JMAP and back by IMAP. Returns the median times, that of IMAP first.
    fn time_moves(&mut self) -> io::Result<[Duration; 2]> {
        let [drafts, sent] = &self.mailboxes;
        let found = self.jmap.call("Email/query", json!({ "filter": { "inMailbox": drafts } }))?;
        let ids = found["ids"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let update = Map::from_iter(ids.map(|id| (id.to_owned(), json!({ "mailboxIds": { sent: true } }))));
        let mut times = [Vec::new(), Vec::new()];
        for _ in 0..SAMPLES {
            // The index catches up with IMAP's move before the clock starts.
            self.jmap.call("Email/get", json!({ "ids": [] }))?;
            let arguments = json!({ "update": update });
            let (response, time) = timed(|| self.jmap.call("Email/set", arguments));
            if response?["updated"].as_object().map(Map::len) != Some(MOVED_EMAILS) {
                return Err(io::Error::other("not all Emails were moved"));
            }
            times[1].push(time);
            self.imap.ok("SELECT Sent");
            times[0].push(timed(|| self.imap.ok("MOVE 1:* Drafts")).1);
        }
        Ok(times.map(|mut times| {
            times.sort();
            percentile(&times, 50)
        }))
    }

    /// Saves, moves, flags and destroys drafts, and repeats nothing.
    fn count_failures(&mut self) -> usize {
        let [drafts, sent] = &self.mailboxes;
        let mut successes = 0;
        for _ in 0..EDITS / 4 {
            let mut set = |arguments: Value, result: &str| {
                let outcome = self.jmap.call("Email/set", arguments).unwrap_or_default()[result].take();
                successes += usize::from(!outcome.is_null());
                outcome
            };
            let created = set(json!({ "create": { "d": { "mailboxIds": { drafts: true } } } }), "created");
            let id = created["d"]["id"].as_str().unwrap_or_default();
            set(json!({ "update": { id: { "mailboxIds": { sent: true } } } }), "updated");
            set(json!({ "update": { id: { "keywords/$seen": true } } }), "updated");
            set(json!({ "destroy": [id] }), "destroyed");
        }
        EDITS - successes
    }
}
