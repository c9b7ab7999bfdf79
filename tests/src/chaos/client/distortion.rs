//! Defects injected between a client and the server, to prove that the checker finds them.
//!
//! The server is the real one. Its commands and responses are altered here, so that the client and its history see what
//! a server with that defect would produce.
//!
//! Disk and replication defects never show between one client and one server. They are injected into the nodes and
//! proxies of the simulation (`simulation::Mutation`), whose tests find each of them with random seeds or, where those
//! rarely produce the necessary faults, with a script (`simulation::Script`).
//!
//! | Defect | here | in the simulation |
//! |---|---|---|
//! | fsync of log or blobs skipped | | `SkipLogSync`, `SkipContentSync` |
//! | acknowledged before a quorum has it | | `AcknowledgeEarly`, `ContentOnLeaderOnly` |
//! | UID reused | [`ReuseUid`](Distortion::ReuseUid) | `ReuseUid`, `ReuseUidAfterCrash` |
//! | non-idempotent retry | [`BlindRetry`](Distortion::BlindRetry) | `RetryBlindly`, `RetryUnderNewId` by `LostAnswers` |
//! | stale read | [`StaleAnswer`](Distortion::StaleAnswer) | `ServeFollowerReads` |
//! | voter votes immediately after a restart | | `VoteAtOnce` by `BrokenLeases` |
//! | expunge not reported | [`DropRemoval`](Distortion::DropRemoval) | `SwallowExpunge` |
//! | expunge reported during FETCH by sequence number | [`RemovalDuringFetch`](Distortion::RemovalDuringFetch) | |
//! | last writer of flags wins | [`LastWriteWins`](Distortion::LastWriteWins) | `LastWriteByClock` by `WrongClocks` |
//! | MOVE in two steps | [`MoveInSteps`](Distortion::MoveInSteps) | `MoveInTwoSteps` |
//! | HIGHESTMODSEQ ahead of reported changes | [`HighestAhead`](Distortion::HighestAhead) | |

use std::time::Duration;

use history_checker::{Command, FlagChange, Messages, Outcome, Record, Response};

use super::{Client, Reply};

/// A defect that is visible in the protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Distortion {
    /// Some expunge responses are dropped.
    DropRemoval,
    /// Expunges are announced during FETCH by sequence number.
    RemovalDuringFetch,
    /// MOVE copies first and expunges later.
    MoveInSteps,
    /// HIGHESTMODSEQ is announced ahead of expunges that the session has not received.
    HighestAhead,
    /// APPEND is retried without deduplication, as after a late response.
    BlindRetry,
    /// Some messages are acknowledged under a UID that was already assigned.
    ReuseUid,
    /// STORE writes all flags as the session last saw them, so that the last writer wins.
    LastWriteWins,
    /// Some full fetches are answered from stale state.
    StaleAnswer,
}

impl Distortion {
    /// All defects.
    pub const ALL: [Self; 8] = [
        Self::DropRemoval,
        Self::RemovalDuringFetch,
        Self::MoveInSteps,
        Self::HighestAhead,
        Self::BlindRetry,
        Self::ReuseUid,
        Self::LastWriteWins,
        Self::StaleAnswer,
    ];

    /// Returns the invariants that it violates; the checker must report at least one.
    #[must_use]
    pub fn breaks(self) -> &'static [u8] {
        match self {
            // The session keeps an expunged message, or its sequence numbers shift unannounced.
            Self::DropRemoval => &[25, 23],
            Self::RemovalDuringFetch => &[24],
            Self::MoveInSteps => &[12],
            Self::HighestAhead => &[22],
            Self::BlindRetry => &[8],
            Self::ReuseUid => &[3, 1],
            Self::LastWriteWins | Self::StaleAnswer => &[16],
        }
    }

    /// Returns whether it affects only the client that observes another's changes; the other client must then run
    /// undistorted.
    #[must_use]
    pub(in crate::chaos) fn affects_observer_only(self) -> bool {
        matches!(self, Self::DropRemoval | Self::RemovalDuringFetch | Self::HighestAhead | Self::StaleAnswer)
    }
}

/// One in this many expunge responses is dropped, or UIDs reused.
const ONE_OF: u64 = 2;
/// Time between the steps of a MOVE.
const STEP: Duration = Duration::from_millis(300);

impl Client {
    /// Sends a command with the defect applied.
    pub(super) fn distorted(
        &mut self,
        distortion: Distortion,
        command: Command,
        wire: &[u8],
    ) -> Option<Reply> {
        let mut record = self.record(command.clone());
        match (distortion, &command) {
            (Distortion::BlindRetry, Command::Append { .. }) if self.every(ONE_OF) => {
                let unheard = self.connection.as_mut()?.run(wire);
                if unheard.is_err() {
                    return self.close(record, None);
                }
                self.send_recorded(&mut record, wire)
            }
            (Distortion::RemovalDuringFetch, Command::Fetch { messages: Messages::Numbers(_), .. }) => {
                self.pass(&mut record, "NOOP")?;
                // Sequence numbers have shifted, so skip the FETCH; the relevant responses have been recorded.
                self.close(record, Some((Outcome::Ok, String::new())))
            }
            (Distortion::MoveInSteps, Command::Move { uids, to }) => {
                let uid = history_checker::Numbers::text(uids);
                let (outcome, code) = self.pass(&mut record, &format!("UID COPY {uid} {to}"))?;
                std::thread::sleep(STEP);
                self.pass(&mut record, &format!("UID STORE {uid} +FLAGS.SILENT (\\Deleted)"))?;
                std::thread::sleep(STEP);
                self.pass(&mut record, &format!("UID EXPUNGE {uid}"))?;
                self.close(record, Some((outcome, code)))
            }
            (
                Distortion::LastWriteWins,
                Command::Store { messages: Messages::Uids(uids), change, flags, .. },
            ) => {
                let known = uids.first().and_then(|uid| self.view.as_ref()?.known(*uid)?.state.clone());
                let Some((mut all, _)) = known.filter(|_| *change != FlagChange::Replace) else {
                    return self.send_recorded(&mut record, wire);
                };
                match change {
                    FlagChange::Add => all.extend(flags.iter().cloned()),
                    FlagChange::Remove | FlagChange::Replace => all.retain(|flag| !flags.contains(flag)),
                }
                let uid = history_checker::Numbers::text(uids);
                let all: Vec<String> = all.into_iter().collect();
                let wire = format!("UID STORE {uid} FLAGS ({})", all.join(" "));
                self.send_recorded(&mut record, wire.as_bytes())
            }
            (Distortion::HighestAhead, Command::Store { .. }) => self.ahead(record, wire),
            (Distortion::StaleAnswer, Command::Fetch { messages: Messages::All, .. }) => {
                self.behind(record, wire)
            }
            _ => self.send_recorded(&mut record, wire),
        }
    }

    fn send_recorded(&mut self, record: &mut Record, wire: &[u8]) -> Option<Reply> {
        let tag = self.connection.as_mut()?.begin(wire);
        self.read_to_tagged(record, tag)
    }

    /// Sends the query, or replays the response to the previous one.
    fn behind(&mut self, mut record: Record, wire: &[u8]) -> Option<Reply> {
        let Some(lines) = self.last_response.take() else {
            let reply = self.send_recorded(&mut record, wire)?;
            self.last_response = Some(reply.lines.clone());
            return Some(reply);
        };
        for line in lines {
            self.take(&mut record, "no tag", format!("* {line}").as_bytes());
        }
        self.close(record, Some((Outcome::Ok, String::new())))
    }

    /// Runs a command, then announces a HIGHESTMODSEQ that covers unreported expunges. If there are any, the client
    /// trusts it and disconnects before they are reported.
    fn ahead(&mut self, mut record: Record, wire: &[u8]) -> Option<Reply> {
        let name = self.view.as_ref()?.name.clone();
        self.pass(&mut record, std::str::from_utf8(wire).ok()?)?;
        // The expunges in this response are withheld.
        let response = self.connection.as_mut()?.run(format!("STATUS {name} (HIGHESTMODSEQ)")).ok()?;
        let withheld = response.lines();
        let highest = withheld.iter().find_map(|line| match Response::parse(line) {
            Response::Status { items, .. } => items.get("HIGHESTMODSEQ").copied(),
            _ => None,
        })?;
        let removed = |line: &String| line.starts_with("VANISHED") || line.ends_with(" EXPUNGE");
        if !withheld.iter().any(removed) {
            for line in withheld.iter().filter(|line| !line.starts_with("STATUS")) {
                self.take(&mut record, "no tag", format!("* {line}").as_bytes());
            }
            return self.close(record, Some((Outcome::Ok, String::new())));
        }
        let reply = self.close(record, Some((Outcome::Ok, format!("HIGHESTMODSEQ {highest}"))));
        self.cache_highest_modseq();
        self.disconnect();
        reply
    }

    /// Caches the announced HIGHESTMODSEQ.
    fn cache_highest_modseq(&mut self) {
        let Some(view) = &self.view else { return };
        let known = history_checker::Resync { uid_validity: view.validity, modseq: view.resume.modseq() };
        self.memory.insert(view.name.clone(), known);
    }

    /// Sends a command, records its untagged responses, and returns the tagged one.
    fn pass(&mut self, record: &mut Record, wire: &str) -> Option<(Outcome, String)> {
        let tag = self.connection.as_mut()?.begin(wire).ok()?;
        loop {
            let line = self.read_response(crate::wait::LIMIT).ok()?;
            if let Some(response) = self.take(record, &tag, &line) {
                return Some(response);
            }
        }
    }

    /// Returns whether the defect drops this line.
    pub(super) fn swallows(&mut self, line: &[u8]) -> bool {
        let earlier = line.starts_with(b"* VANISHED (EARLIER)");
        let removal = line.starts_with(b"* VANISHED") || line.ends_with(b" EXPUNGE");
        self.distortion == Some(Distortion::DropRemoval) && removal && !earlier && self.every(ONE_OF)
    }

    /// Returns the response code with the defect applied.
    pub(super) fn distort_code(&mut self, code: String) -> String {
        if self.distortion != Some(Distortion::ReuseUid) || !code.starts_with("APPENDUID ") {
            return code;
        }
        let before = std::mem::replace(&mut self.last_code, code.clone());
        if !before.is_empty() && self.every(ONE_OF) { before } else { code }
    }

    fn every(&mut self, count: u64) -> bool {
        self.chances += 1;
        self.chances.is_multiple_of(count)
    }
}
