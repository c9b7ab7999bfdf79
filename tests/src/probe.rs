//! A continuous writer and reader that run during faults, to measure latency and check read-after-write consistency
//! (docs/internals/invariants.md, 7, 8, 27 and 36).
//!
//! The writer appends to a mailbox of the second account. The reader, in another session, polls that mailbox's UIDNEXT.
//! Every write acknowledged before a poll must be reflected in its response, whichever node served it.

use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::cluster::timed;
use crate::imap::Status;
use crate::server::Access;
use crate::{Imap, mail, wait};

const MAILBOX: &str = "Probe";

/// The observations of a probe.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Report {
    /// Commands that were answered with OK.
    pub operations: u64,
    /// Commands with an unknown outcome, or that were rejected because the storage was unavailable.
    pub unknown: u64,
    /// Connections that were lost.
    pub lost: u64,
    /// The highest latency of a command.
    pub longest: Duration,
    /// Descriptions of the violations.
    pub violations: Vec<String>,
}

impl Report {
    /// Merges another report into this one.
    pub fn add(&mut self, other: Self) {
        self.operations += other.operations;
        self.unknown += other.unknown;
        self.lost += other.lost;
        self.longest = self.longest.max(other.longest);
        self.violations.extend(other.violations);
    }

    fn record(&mut self, took: Duration, ended: CommandOutcome) {
        self.longest = self.longest.max(took);
        match ended {
            CommandOutcome::Done => self.operations += 1,
            CommandOutcome::Unknown => self.unknown += 1,
            CommandOutcome::Lost => self.lost += 1,
        }
    }
}

#[derive(Clone, Copy)]
enum CommandOutcome {
    Done,
    Unknown,
    Lost,
}

/// The state shared by a probe's writer and reader.
#[derive(Debug, Default)]
pub struct Probe {
    /// The highest UID acknowledged to the writer.
    highest_uid: AtomicU64,
    /// The number of acknowledged messages, and of additional ones that may exist.
    certain: AtomicU64,
    possible: AtomicU64,
    over: AtomicBool,
    report: Mutex<Report>,
}

impl Probe {
    /// Creates the probe's mailbox.
    ///
    /// # Panics
    /// If that fails.
    #[must_use]
    pub fn begin(access: &Access) -> Self {
        Imap::login_as(access, &access.other_user).ok(format!("CREATE {MAILBOX}"));
        Self::default()
    }

    /// Writes through one proxy and reads through another while `act` runs.
    ///
    /// # Panics
    /// If `act` does.
    pub fn during<R>(&self, writer: &Access, reader: &Access, act: impl FnOnce() -> R) -> R {
        self.over.store(false, Ordering::SeqCst);
        std::thread::scope(|scope| {
            scope.spawn(|| self.repeat(writer, |client, report| self.write(client, report)));
            scope.spawn(|| self.repeat(reader, |client, report| self.read(client, report)));
            let over = StopGuard(&self.over);
            let result = act();
            drop(over);
            result
        })
    }

    /// Waits until `count` more writes are acknowledged.
    ///
    /// # Panics
    /// On timeout.
    pub fn wait_for_writes(&self, count: u64) {
        let enough = self.certain.load(Ordering::SeqCst) + count;
        wait::until("acknowledged writes", || (self.certain.load(Ordering::SeqCst) >= enough).then_some(()));
    }

    /// Returns the highest UID acknowledged so far.
    #[must_use]
    pub fn highest_uid(&self) -> u64 {
        self.highest_uid.load(Ordering::SeqCst)
    }

    /// Compares the mailbox with the acknowledged writes, and returns the report since the last call.
    ///
    /// # Panics
    /// If the mailbox cannot be read.
    pub fn conclude(&self, access: &Access) -> Report {
        let found = Imap::login_as(access, &access.other_user).count(MAILBOX);
        let certain = self.certain.load(Ordering::SeqCst);
        let possible = certain + self.possible.load(Ordering::SeqCst);
        let mut report = std::mem::take(&mut *self.report.lock().expect("invariant: no holder panics"));
        if !(certain..=possible).contains(&found) {
            let words = format!("found {found} messages, expected {certain} to {possible}");
            report.violations.push(words);
        }
        report
    }

    /// Repeats a command until the probe stops, reconnecting when the connection is lost.
    fn repeat(&self, access: &Access, mut step: impl FnMut(&mut Imap, &mut Report) -> io::Result<()>) {
        let mut report = Report::default();
        let mut connection = None;
        while !self.over.load(Ordering::SeqCst) {
            let Some(client) = &mut connection else {
                // A dead proxy refuses connections immediately.
                connection = wait::within(Duration::from_millis(100), || {
                    Imap::try_login(access, &access.other_user).ok()
                });
                continue;
            };
            if step(client, &mut report).is_err() {
                connection = None;
            }
        }
        let mut all = self.report.lock().expect("invariant: no holder panics");
        all.add(report);
    }

    fn write(&self, client: &mut Imap, report: &mut Report) -> io::Result<()> {
        self.possible.fetch_add(1, Ordering::SeqCst);
        let (response, took) = timed(|| client.append(MAILBOX, "", &mail::message("Probe", "a little")));
        let response = response.inspect_err(|_| report.record(took, CommandOutcome::Lost))?;
        if response.status != Status::Ok {
            report.record(took, CommandOutcome::Unknown);
            if !response.text.starts_with("[UNAVAILABLE]") {
                report.violations.push(format!("APPEND was rejected: {}", response.text));
            }
            return Ok(());
        }
        report.record(took, CommandOutcome::Done);
        let uid = response.code_numbers("APPENDUID").last().copied().unwrap_or_default();
        let before = self.highest_uid.fetch_max(uid, Ordering::SeqCst);
        if uid <= before {
            report.violations.push(format!("UID {uid} was assigned after {before}"));
        }
        self.certain.fetch_add(1, Ordering::SeqCst);
        self.possible.fetch_sub(1, Ordering::SeqCst);
        Ok(())
    }

    fn read(&self, client: &mut Imap, report: &mut Report) -> io::Result<()> {
        let highest_uid = self.highest_uid();
        let (response, took) = timed(|| next_uid(client));
        let Some(next) = response.inspect_err(|_| report.record(took, CommandOutcome::Lost))? else {
            report.record(took, CommandOutcome::Unknown);
            return Ok(());
        };
        report.record(took, CommandOutcome::Done);
        if next <= highest_uid {
            let words = format!("UIDNEXT is {next} after UID {highest_uid} was acknowledged elsewhere");
            report.violations.push(words);
        }
        Ok(())
    }
}

/// Returns the UIDNEXT of the probe's mailbox, or `None` if the storage is unavailable.
///
/// # Errors
/// Fails if the connection closes.
pub fn next_uid(client: &mut Imap) -> io::Result<Option<u64>> {
    let tag = begin_next_uid(client)?;
    end_next_uid(client, &tag)
}

/// Sends the query without waiting for the response.
///
/// # Errors
/// Fails if the connection is closed.
pub fn begin_next_uid(client: &mut Imap) -> io::Result<String> {
    client.begin(format!("STATUS {MAILBOX} (UIDNEXT)"))
}

/// Waits for the response.
///
/// # Errors
/// Fails if the connection closes.
pub fn end_next_uid(client: &mut Imap, tag: &str) -> io::Result<Option<u64>> {
    let lines = client.end(tag)?.lines();
    let number = |line: &String| {
        let (_, rest) = line.split_once("(UIDNEXT ")?;
        rest.split(')').next()?.parse().ok()
    };
    Ok(lines.iter().find_map(number))
}

/// Stops the probe on drop, even if the test panics.
struct StopGuard<'a>(&'a AtomicBool);

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}
