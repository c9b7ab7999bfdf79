//! Tracks the outcome of each message of one mailbox across all attempts.

use std::collections::BTreeMap;

use mailstore::name::MailboxName;
use mailstore::{Uid, UidSet};

use crate::error::ImportError;
use crate::mover::removal::Pending;
use crate::report::{Balance, Finding, FindingKind, Report};
use crate::source::Alteration;
use crate::target::Outcome;
use crate::uids;

/// Attempts that must fail at the same message before it is skipped.
const STALLS_MAX: u32 = 3;
/// Maximum number of messages per mailbox that are skipped this way. Beyond that, the server is more likely at fault.
const UNREADABLE_MAX: usize = 20;

/// The outcome of each message of one mailbox. Every listed message ends up in exactly one counter of the totals.
#[derive(Default)]
pub(super) struct MailboxStats {
    /// The number of messages that the source announced. It counts until there is a listing.
    pub(super) announced: u64,
    pub(super) listed: Option<UidSet>,
    pub(super) present: UidSet,
    pub(super) stored: UidSet,
    pub(super) bytes: u64,
    /// Findings of the current attempt.
    pub(super) findings: Vec<Finding>,
    pub(super) is_deferred: bool,
    pub(super) pending: Pending,
    removed: u64,
    failed: BTreeMap<Uid, String>,
    /// The message at which the last attempts lost their connection, and how many did.
    stall: Option<(Uid, u32)>,
    /// Messages that are not requested again in this run, with the reason.
    unreadable: BTreeMap<Uid, String>,
    altered: BTreeMap<String, (Alteration, UidSet)>,
}

impl MailboxStats {
    /// Clears the results that the next attempt will find again.
    pub(super) fn retry(&mut self) {
        self.findings.clear();
        self.failed.clone_from(&self.unreadable);
    }

    /// Returns the messages that are still to be read.
    pub(super) fn wanted(&self) -> UidSet {
        let listed = self.listed.clone().unwrap_or_default();
        listed.difference(&self.present).difference(&self.unreadable.keys().copied().collect())
    }

    /// Counts the messages that no further attempt has to read.
    pub(super) fn settled(&self) -> u64 {
        self.stored.len() + self.unreadable.len() as u64
    }

    /// Records that the source ended the connection during a read. Dovecot does so at every message that it cannot read.
    pub(super) fn record_stall(&mut self, error: &ImportError) {
        // Unreadable messages are among the failed ones.
        let Some(uid) = self.missing().iter().find(|uid| !self.failed.contains_key(uid)) else {
            return;
        };
        let stalls = 1 + self.stall.filter(|(last, _)| *last == uid).map_or(0, |(_, stalls)| stalls);
        self.stall = Some((uid, stalls));
        if stalls >= STALLS_MAX && self.unreadable.len() < UNREADABLE_MAX {
            self.unreadable.insert(uid, log_lines::with_causes(error));
        }
    }

    pub(super) fn fail(&mut self, messages: Vec<(Uid, ImportError)>) {
        let reasons = messages.iter().map(|(uid, error)| (*uid, log_lines::with_causes(error)));
        self.failed.extend(reasons);
    }

    pub(super) fn alter(&mut self, messages: Vec<(Uid, Alteration)>) {
        for (uid, alteration) in messages {
            let entry = self.altered.entry(alteration.reason.clone());
            entry.or_insert_with(|| (alteration, UidSet::new())).1.insert(uid);
        }
    }

    pub(super) fn record(&mut self, outcome: Outcome) {
        self.removed += outcome.removed;
        self.findings.extend(outcome.findings);
        self.is_deferred |= outcome.is_deferred;
    }

    /// Returns whether the source could not be listed completely.
    pub(super) fn has_failure(&self) -> bool {
        let mut findings = self.findings.iter();
        findings.any(|finding| finding.kind == FindingKind::Failed)
    }

    /// Returns whether the target has every message of the source that the operator wants.
    pub(super) fn is_complete(&self) -> bool {
        let is_missing = |finding: &Finding| finding.kind == FindingKind::Skipped && finding.messages > 0;
        self.missing().is_empty() && !self.has_failure() && !self.findings.iter().any(is_missing)
    }

    fn missing(&self) -> UidSet {
        let listed = self.listed.clone().unwrap_or_default();
        listed.difference(&self.present).difference(&self.stored)
    }

    /// Returns the report of the mailbox. `error` is what ended its last attempt.
    pub(super) fn close(self, name: &MailboxName, error: Option<&ImportError>) -> Report {
        let subject = |uids: &UidSet| format!("{name} UID {}", uids::written(uids));
        let listed = self.listed.clone().unwrap_or_default();
        let present = listed.intersection(&self.present).difference(&self.stored).len();
        let stored = self.stored.len();
        let mut report = Report {
            mailboxes: 1,
            balance: Balance {
                found: stored + present,
                stored,
                present,
                removed: self.removed,
                ..Balance::default()
            },
            bytes: self.bytes,
            findings: Vec::new(),
        };
        let mut by_reason = BTreeMap::<&str, UidSet>::new();
        let mut rest = UidSet::new();
        for uid in self.missing().iter() {
            match self.failed.get(&uid) {
                Some(reason) => by_reason.entry(reason).or_default().insert(uid),
                None => rest.insert(uid),
            }
        }
        let mut by_reason: Vec<_> = by_reason.into_iter().collect();
        by_reason.sort_by_key(|(_, uids)| uids.first());
        report.record(by_reason.iter().map(|(reason, uids)| {
            Finding::new(FindingKind::Failed, subject(uids), reason).with_messages(uids.len())
        }));
        let unread = self.listed.as_ref().map_or(self.announced, |_| rest.len());
        let ending = match error {
            Some(error) => Some(Finding::failed(name, error)),
            None => (unread > 0)
                .then(|| Finding::skipped(subject(&rest), "disappeared from the source during the run")),
        };
        report.record(ending.map(|finding| finding.with_messages(unread)));
        report.record(self.altered.into_values().filter_map(|(alteration, uids)| {
            let uids = uids.intersection(&listed);
            (!uids.is_empty()).then(|| Finding {
                part: alteration.part,
                ..Finding::changed(subject(&uids), alteration.reason)
            })
        }));
        report.record(self.findings);
        report
    }
}
