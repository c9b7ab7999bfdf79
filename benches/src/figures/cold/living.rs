//! Folders that live: mail arrives, moves and is purged between the visits, and the nights bring background work.

use std::io;
use std::time::Instant;

use cluster_tests::disk::Counts;
use cluster_tests::server::Access;
use cluster_tests::{lmtp, log};
use rand::distr::{Alphanumeric, SampleString};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::site::Site;
use super::visits::{self, Visit};
use super::{MIX, Options, SENDERS};
use crate::comparison::variant::account;
use crate::figures::checks::{self, Report};

/// The accounts, by what their users do.
const SEARCHES: usize = 0;
const LISTS: usize = 1;
const HAS_LARGE_HEADERS: usize = 2;
const KEEPS_LITTLE: usize = 3;
const MOVES: usize = 4;
const VISITS_DAILY: usize = 5;
const ACCOUNTS: usize = 6;

/// The user who keeps little keeps one message of this many.
const KEPT_GAP: usize = 33;
const DAILY_ARRIVALS: usize = 20;
const DAILY_DELETIONS: usize = 12;
/// How often a user has the sessions of the mix in a day.
const DAILY_MIXES: usize = 2;

pub(super) fn measure(site: &mut Site, options: &Options, report: Report<'_>) -> io::Result<()> {
    log::timed("delivering", || fill(site, options.messages))?;
    log::timed("thinning a folder", || thin(site, options.messages))?;
    let mut mover = visits::in_inbox(site, MOVES)?;
    for folder in ["Today", "Yesterday"] {
        mover.ok(format!("CREATE {folder}"));
        mover.ok(format!("MOVE 1:{} {folder}", options.messages / 2));
    }
    drop(mover);
    row(site, "half a folder, moved and sorted at once", report, |site| sort_moved(site, "Today"))?;

    let night = site.pass_night(1)?;
    report.figure("the first night's background work: reads", reads(&night), "");
    if let Some(bytes) = site.page_bytes() {
        let each = bytes / (ACCOUNTS * options.messages) as f64;
        report.figure("live pages, for each message", format!("{each:.0} B"), "under 1 kB");
    }
    // No client has listed this mail.
    for (name, visit, account) in [
        ("a first header search", Visit::Search, SEARCHES),
        ("webmail's first visit", Visit::FirstPage, LISTS),
        ("webmail's second visit", Visit::FirstPage, LISTS),
        ("a first header search with headers of 20 kB", Visit::Search, HAS_LARGE_HEADERS),
        ("webmail's first visit of a user who keeps 3 %", Visit::FirstPage, KEEPS_LITTLE),
    ] {
        row(site, name, report, |site| visit.run(site, account))?;
    }
    row(site, "half a folder, moved and sorted a day later", report, |site| sort_moved(site, "Yesterday"))?;

    let mut background = 0;
    for day in 1..=options.days {
        background = live_day(site, day, options.messages, report)?;
    }
    measure_mix(site, background / ACCOUNTS as u64, report)
}

/// Delivers to all accounts in turn. Their users have been here before, from which Dovecot has learnt what to cache.
fn fill(site: &Site, messages: usize) -> io::Result<()> {
    deliver(site.access(), 0..ACCOUNTS, |number| number)?;
    for account in 0..ACCOUNTS {
        Visit::FirstPage.run(site, account)?;
        Visit::Search.run(site, account)?;
    }
    deliver(site.access(), ACCOUNTS..ACCOUNTS * messages, |number| number % ACCOUNTS)
}

pub(super) fn deliver(
    access: &Access,
    numbers: std::ops::Range<usize>,
    recipient: impl Fn(usize) -> usize + Sync,
) -> io::Result<()> {
    let sent = checks::open_loop(&[Instant::now(); SENDERS], |sender, _| {
        let mut session = lmtp::Session::connect(access.lmtp)?;
        let mut own = numbers.clone().skip(sender).step_by(SENDERS);
        own.try_for_each(|number| {
            let recipient = recipient(number);
            session.deliver(&account(recipient), &message(number as u64, recipient))
        })
    });
    sent.into_iter().collect()
}

/// Returns a message with 300 random bytes in the fields that clients list, as a reply on a mailing list has.
fn message(seed: u64, recipient: usize) -> Vec<u8> {
    let mut random = StdRng::seed_from_u64(!seed);
    let list = random.random_range(0..40);
    let padding_lines = if recipient == HAS_LARGE_HEADERS { 200 } else { 0 };
    let mut word = |length| Alphanumeric.sample_string(&mut random, length);
    let mut fields = vec![
        format!("Cc: {} <{}@{}.example>\r\n", word(14), word(10), word(8)),
        format!("References: <{}@example.net>\r\n <{}@example.net>\r\n", word(44), word(44)),
        format!("List-Id: <list-{list}.example.net>\r\n"),
        format!("List-Unsubscribe: <https://example.net/leave/{}>\r\n", word(180)),
    ];
    fields.extend((0..padding_lines).map(|_| format!("X-Antispam: {}\r\n", word(62))));
    [fields.concat().into_bytes(), visits::message(seed)].concat()
}

/// Leaves a folder with as many messages as before, whose UIDs are far apart.
fn thin(site: &Site, messages: usize) -> io::Result<()> {
    let mut client = visits::in_inbox(site, KEEPS_LITTLE)?;
    for _ in 1..KEPT_GAP {
        client.ok(format!("COPY 1:{messages} INBOX"));
    }
    client.ok("NOOP");
    client.ok("STORE 1:* +FLAGS.SILENT (\\Deleted)");
    let kept = Vec::from_iter((0..messages).map(|number| (1 + number * KEPT_GAP).to_string()));
    for numbers in kept.chunks(500) {
        client.ok(format!("STORE {} -FLAGS.SILENT (\\Deleted)", numbers.join(",")));
    }
    client.ok("CLOSE");
    Ok(())
}

fn sort_moved(site: &Site, folder: &str) -> io::Result<()> {
    let mut client = cluster_tests::Imap::try_login(site.access(), &account(MOVES))?;
    client.ok(format!("SELECT {folder}"));
    client.ok(visits::SORT);
    Ok(())
}

/// Lets mail arrive, the user visit and delete new and old mail, and the night pass. Returns the night's reads.
fn live_day(site: &mut Site, day: u32, messages: usize, report: Report<'_>) -> io::Result<u64> {
    let first = ACCOUNTS * messages + day as usize * DAILY_ARRIVALS;
    deliver(site.access(), first..first + DAILY_ARRIVALS, |_| VISITS_DAILY)?;
    let name = format!("day {day}: webmail after {DAILY_ARRIVALS} arrivals");
    row(site, &name, report, |site| Visit::FirstPage.run(site, VISITS_DAILY))?;
    let mut client = visits::in_inbox(site, VISITS_DAILY)?;
    let newest = client.count("INBOX");
    let first_deleted = newest + 2 - DAILY_DELETIONS as u64;
    client.ok(format!("STORE {},{first_deleted}:* +FLAGS.SILENT (\\Deleted)", newest / 2));
    client.ok("CLOSE");
    drop(client);

    let stored = site.used_bytes();
    let night = site.pass_night(day + 1)?;
    report.figure(format!("day {day}: reads of the night's background work"), reads(&night), "");
    if site.page_bytes().is_some() {
        let written = format!("{} KiB", site.used_bytes().saturating_sub(stored) / 1024);
        report.figure(format!("day {day}: the segments' growth by rewritten pages"), written, "");
    }
    Ok(night.reads)
}

/// Adds up a user's day: each session finds the account cold. A follower has only the deliveries and the background work.
fn measure_mix(site: &mut Site, background: u64, report: Report<'_>) -> io::Result<()> {
    let mut day = background;
    for (visit, count) in MIX {
        let counts = row(site, visit.name(), report, |site| visit.run(site, VISITS_DAILY))?;
        day += counts.reads * (count * DAILY_MIXES) as u64;
    }
    report.figure(
        "a user's day of 40 sessions, with the background work: reads",
        day.to_string(),
        "fewer than Dovecot",
    );
    Ok(())
}

fn row(
    site: &mut Site,
    name: &str,
    report: Report<'_>,
    visit: impl FnOnce(&Site) -> io::Result<()>,
) -> io::Result<Counts> {
    site.cool(None)?;
    let (done, counts) = site.count(visit);
    done?;
    report.figure(format!("{name}: reads"), reads(&counts), "");
    Ok(counts)
}

pub(super) fn reads(counts: &Counts) -> String {
    format!("{} ({} KiB)", counts.reads, counts.read_bytes / 1024)
}
