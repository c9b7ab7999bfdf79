//! Which of the listed messages an export has written, by their identity, and where it has missed others.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::message::EmailId;
use mailstore::outgoing::OutgoingNumber;
use mailstore::{Rejection, StoreError, Uid, UidSet};

use crate::error::ImportError;
use crate::report::{Finding, FindingKind};
use crate::uids;

const FOUND: &str = "a pass could not read it there; the export has it from another pass or place";
const GONE: &str = "moved or removed before the last pass could read it";
const LEFT: &str = "left the account before it was read: sent, purged or moved to another account";

/// Identifies a message wherever it goes in its account.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Identity {
    Email(EmailId),
    /// Outgoing mail has no EMAILID, and never moves.
    Outgoing(OutgoingNumber),
}

/// A listed message that a pass has not written.
struct Miss {
    /// The message's mailbox, or its entry in the queue.
    place: String,
    uid: Option<Uid>,
    identity: Identity,
    /// The error; `None` if the message was no longer there.
    error: Option<String>,
}

/// The outcome of all passes so far.
#[derive(Default)]
pub(super) struct Ledger {
    written: BTreeSet<Identity>,
    /// The misses of the current pass.
    missed: Vec<Miss>,
    missed_earlier: Vec<Miss>,
    /// The failures of the current pass that concern no single message.
    failures: Vec<Finding>,
}

impl Ledger {
    pub(super) fn begin_pass(&mut self) {
        self.missed_earlier.append(&mut self.missed);
        self.failures.clear();
    }

    /// Drops the misses of earlier passes, so that only the current listing must be written.
    pub(super) fn forget_earlier_passes(&mut self) {
        self.missed_earlier.clear();
    }

    pub(super) fn add(&mut self, identity: Identity) {
        self.written.insert(identity);
    }

    pub(super) fn miss(&mut self, place: &str, uid: Option<Uid>, identity: Identity, error: &ImportError) {
        let is_gone = matches!(
            error,
            ImportError::Store(StoreError::Rejected(Rejection::NoSuchMailbox | Rejection::NoSuchMessage))
        );
        self.missed.push(Miss {
            place: place.to_owned(),
            uid,
            identity,
            error: (!is_gone).then(|| log_lines::with_causes(error)),
        });
    }

    pub(super) fn miss_all(&mut self, place: &str, messages: &[(Uid, EmailId)], error: &ImportError) {
        for &(uid, id) in messages {
            self.miss(place, Some(uid), Identity::Email(id), error);
        }
    }

    pub(super) fn fail(&mut self, subject: &str, error: &ImportError) {
        self.failures.push(Finding::failed(subject, error));
    }

    /// Returns whether the current pass has had no error, and every message that it has listed is written somewhere.
    pub(super) fn is_final(&self) -> bool {
        let is_written = |miss: &Miss| miss.error.is_none() && self.written.contains(&miss.identity);
        self.failures.is_empty() && self.missed.iter().all(is_written)
    }

    /// Names every message that a pass has missed. It is a failure unless the export has the message after all.
    pub(super) fn findings(&self) -> Vec<Finding> {
        let mut named: BTreeSet<_> = self.missed.iter().map(|miss| miss.identity).collect();
        let verdict = |miss: &Miss, loss: &'static str| {
            if self.written.contains(&miss.identity) {
                (FindingKind::Notice, FOUND)
            } else {
                (FindingKind::Failed, loss)
            }
        };
        let last = self.missed.iter().map(|miss| match &miss.error {
            Some(error) => (miss, (FindingKind::Failed, error.as_str())),
            None => (miss, verdict(miss, GONE)),
        });
        // The last pass has not missed these. Unless it has written them, they were no longer in its listing.
        let earlier = self.missed_earlier.iter();
        let earlier =
            earlier.filter(|miss| named.insert(miss.identity)).map(|miss| (miss, verdict(miss, LEFT)));

        let mut groups: BTreeMap<_, Vec<Option<Uid>>> = BTreeMap::new();
        for (miss, (kind, reason)) in last.chain(earlier) {
            let group = groups.entry((kind, miss.place.as_str(), reason));
            group.or_default().push(miss.uid);
        }
        let findings =
            groups.into_iter().map(|((kind, place, reason), members)| finding(kind, place, &members, reason));
        findings.chain(self.failures.iter().cloned()).collect()
    }
}

/// Returns one finding for messages of one place. Queued ones have no UID.
fn finding(kind: FindingKind, place: &str, members: &[Option<Uid>], reason: &str) -> Finding {
    let uids: UidSet = members.iter().copied().flatten().collect();
    let subject =
        if uids.is_empty() { place.to_owned() } else { format!("{place} UID {}", uids::written(&uids)) };
    let missing = if kind.is_loss() { members.len() } else { 0 };
    Finding::new(kind, subject, reason).with_messages(missing as u64)
}
