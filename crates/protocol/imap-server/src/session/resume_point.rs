//! The MODSEQ from which a client may resume after its connection has ended (RFC 7162 §3.2, §6).
//!
//! A client resumes from the highest MODSEQ that it was sent, unless a HIGHESTMODSEQ says otherwise. Responses can be ahead of what
//! it knows: an expunge may be held back, NOTIFY may suppress flags, and its own commit may follow another session's.

use mailstore::ModSeq;
use mailstore::reply::Stored;

/// How far a session has been informed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResumePoint {
    /// All changes up to here have been reported (docs/internals/invariants.md, 22).
    complete: ModSeq,
    /// The newest state of the mailbox that the session has read or made.
    known: ModSeq,
    /// An upper bound of the MODSEQs sent since the last correction.
    sent: ModSeq,
    /// Another session has committed between this one's last read and its own commit.
    is_overtaken: bool,
}

impl ResumePoint {
    pub(super) fn at(modseq: ModSeq) -> Self {
        Self { complete: modseq, known: modseq, sent: modseq, is_overtaken: false }
    }

    /// Returns the HIGHESTMODSEQ that may be reported.
    pub(crate) fn complete(&self) -> ModSeq {
        self.complete
    }

    /// Returns whether a state of the mailbox is older than one that the client may have been told.
    pub(crate) fn is_past(&self, modseq: ModSeq) -> bool {
        modseq < self.known
    }

    /// Returns whether there are changes to report that are older than the session's own last one.
    pub(crate) fn is_overtaken(&self) -> bool {
        self.is_overtaken
    }

    /// Records that responses are about to carry MODSEQs up to this one.
    pub(crate) fn record_sent(&mut self, modseq: ModSeq) {
        self.sent = self.sent.max(modseq);
    }

    /// Records the session's own commit, before anything of it is sent.
    pub(crate) fn record_commit(&mut self, stored: &Stored) {
        let newest = stored.states.iter().map(|state| state.modseq);
        let newest = newest.fold(stored.modseq, ModSeq::max);
        self.is_overtaken |= stored.previous != self.known || newest > stored.modseq;
        self.known = self.known.max(stored.modseq);
        self.record_sent(newest);
    }

    /// Records that the client knows all that its own commit has changed.
    pub(super) fn record_reported_commit(&mut self, stored: &Stored) {
        if stored.previous == self.complete {
            self.complete = stored.modseq;
        }
    }

    /// Records that the changes up to a MODSEQ were read, and whether all of them were reported.
    pub(super) fn record_read(&mut self, modseq: ModSeq, is_all_reported: bool) {
        self.is_overtaken &= self.is_past(modseq);
        self.known = self.known.max(modseq);
        if is_all_reported {
            self.complete = self.complete.max(modseq);
        }
    }

    /// Returns whether the client needs a HIGHESTMODSEQ that takes it back, which the caller then sends.
    pub(crate) fn take_correction(&mut self) -> bool {
        std::mem::replace(&mut self.sent, self.complete) > self.complete
    }
}
