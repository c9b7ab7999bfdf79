//! The selected mailbox as reported to a session, and the updates to send next.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use mailstore::flags::{KEYWORDS_MAX, Keyword};
use mailstore::mailbox::Mailbox;
use mailstore::message::MessageState;
use mailstore::name::MailboxName;
use mailstore::query::{MailboxChanges, Vanished};
use mailstore::reply::Stored;
use mailstore::rights::Rights;
use mailstore::{MailboxId, ModSeq, Uid, UidSet, UidValidity};
use smallvec::SmallVec;

use super::contexts::Contexts;
use super::decode_position::{LastSize, LastSlice};
use super::notify::MessageEvents;
use super::resume_point::ResumePoint;
use super::sequence_map::SequenceMap;
use crate::cache::snapshot::Snapshot;

/// Whether a mailbox was opened by SELECT or by EXAMINE.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Access {
    ReadWrite,
    ReadOnly,
    /// Opened by SELECT in another user's account, limited to these rights.
    Granted(Rights),
}

/// Whether expunges may be sent now. They may not during FETCH, STORE and SEARCH, because the client may have pipelined
/// a command that uses sequence numbers (RFC 9051 §7.5.1).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Expunges {
    Sent,
    /// The command requested them, so they are sent regardless of NOTIFY.
    Requested,
    Held,
}

/// The selected mailbox as the client knows it: UID ranges and one MODSEQ. Flags are not stored.
#[derive(Clone, Debug)]
pub(crate) struct Selected {
    pub(crate) mailbox: MailboxId,
    pub(crate) name: MailboxName,
    pub(crate) uid_validity: UidValidity,
    pub(crate) access: Access,
    reported: Arc<SequenceMap>,
    /// Expunged messages that have not been reported yet.
    gone: UidSet,
    /// Flag changes are reported up to this MODSEQ.
    modseq: ModSeq,
    pub(crate) resume_point: ResumePoint,
    /// The messages whose flags were reported as updates since the last tagged response.
    pub(crate) just_reported: UidSet,
    /// The [`fingerprint`] of the keywords that FLAGS has listed.
    keywords_reported: (usize, u64),
    /// NOTIFY suppressed flag changes. They start after the resume point.
    flags_suppressed: bool,
    /// New or expunged messages were reported with other commands' responses since SELECT or the last IDLE.
    reported_outside_idle: bool,
    recent: UidSet,
    /// This session's own changes, already reported by the commands that made them.
    own: SmallVec<ModSeq, 2>,
    /// The most recently decoded slice of a part (RFC 3516).
    pub(crate) last_slice: Option<LastSlice>,
    /// The most recently measured part (RFC 3516).
    pub(crate) last_size: Option<LastSize>,
    /// The session's search contexts.
    pub(crate) contexts: Contexts,
}

/// The mailbox's changes since the last report to the session.
#[derive(Clone, Debug)]
pub(crate) struct MailboxUpdate {
    pub(crate) mailbox: Arc<Mailbox>,
    modseq: ModSeq,
    /// Messages whose flags changed, and possibly others.
    changed: Vec<MessageState>,
    gone: UidSet,
    added: UidSet,
    /// The current messages, if available.
    present: Option<Arc<SequenceMap>>,
}

/// The updates to send, in field order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Report {
    /// Expunged messages, with their former sequence numbers.
    pub(crate) gone: Vec<ExpungedRun>,
    /// EXISTS.
    pub(crate) exists: Option<u32>,
    /// RECENT, if the count decreased. Increases are reported after the new messages.
    pub(crate) recent: Option<u32>,
    /// Whether the list of keywords changed.
    pub(crate) keywords: bool,
    /// Messages whose flags changed, by number, ascending.
    pub(crate) flags: Vec<(u32, MessageState)>,
}

/// A range of consecutive expunged messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ExpungedRun {
    pub(crate) first: Uid,
    pub(crate) last: Uid,
    /// Sequence number of `first` before any message of the range was removed.
    pub(crate) number: u32,
}

impl ExpungedRun {
    pub(crate) fn count(&self) -> u32 {
        self.last.get() - self.first.get() + 1
    }
}

impl Selected {
    /// Opens a mailbox whose snapshot is about to be reported.
    pub(crate) fn open(name: MailboxName, snapshot: &Snapshot, access: Access, recent: UidSet) -> Self {
        let reported = Arc::clone(snapshot.sequence());
        Self::new(name, snapshot.mailbox(), reported, access, recent)
    }

    /// Opens a mailbox that was, or is about to be, reported with these messages.
    pub(super) fn new(
        name: MailboxName,
        mailbox: &Mailbox,
        reported: Arc<SequenceMap>,
        access: Access,
        recent: UidSet,
    ) -> Self {
        Self {
            mailbox: mailbox.id,
            name,
            uid_validity: mailbox.uid_validity,
            access,
            reported,
            gone: UidSet::new(),
            modseq: mailbox.highest_modseq,
            resume_point: ResumePoint::at(mailbox.highest_modseq),
            just_reported: UidSet::new(),
            keywords_reported: fingerprint(&mailbox.keywords),
            flags_suppressed: false,
            reported_outside_idle: false,
            recent,
            own: SmallVec::new(),
            last_slice: None,
            last_size: None,
            contexts: Contexts::default(),
        }
    }

    pub(crate) fn is_read_write(&self) -> bool {
        self.access != Access::ReadOnly
    }

    /// Returns whether the session may make changes that need this right.
    pub(crate) fn may(&self, right: Rights) -> bool {
        match self.access {
            Access::ReadWrite => true,
            Access::ReadOnly => false,
            Access::Granted(rights) => rights.contains(right),
        }
    }

    /// Returns the numbering that the client uses.
    pub(crate) fn sequence(&self) -> &Arc<SequenceMap> {
        &self.reported
    }

    /// Returns the MODSEQ from which to fetch changes.
    pub(crate) fn modseq(&self) -> ModSeq {
        self.modseq
    }

    /// Skips updates that the client does not want. The next sync finds them again.
    pub(crate) fn skip_updates(&mut self) {
        self.own.clear();
    }

    /// Returns whether any expunges are unreported.
    pub(crate) fn holds_expunges(&self) -> bool {
        !self.gone.is_empty()
    }

    /// Returns whether any of these messages has an unreported expunge.
    pub(crate) fn holds_expunges_among(&self, uids: &UidSet) -> bool {
        !self.gone.intersection(uids).is_empty()
    }

    /// Rewinds so that the next update includes suppressed changes, because the client now wants more events
    /// (RFC 5465 §3.1).
    pub(crate) fn resume(&mut self) {
        if std::mem::take(&mut self.flags_suppressed) {
            self.modseq = self.resume_point.complete();
        }
    }

    /// Returns and resets whether new or expunged messages were reported since SELECT or the last IDLE.
    pub(crate) fn take_reported_outside_idle(&mut self) -> bool {
        std::mem::take(&mut self.reported_outside_idle)
    }

    pub(crate) fn recent(&self) -> &UidSet {
        &self.recent
    }

    /// Marks messages as `\Recent` for this session.
    pub(crate) fn add_recent(&mut self, recent: &UidSet) {
        self.recent = merged(&self.recent, recent);
    }

    pub(crate) fn recent_count(&self) -> u32 {
        if self.recent.is_empty() {
            return 0;
        }
        let recent = self.reported.among(&self.recent).len();
        u32::try_from(recent).unwrap_or(u32::MAX)
    }

    /// Records a change that its own command has reported (or silenced), so that it is not reported again. A command that
    /// changed nothing carries the MODSEQ of the mailbox's last change, which may be another session's.
    pub(crate) fn record_own_change(&mut self, stored: &Stored) {
        if !stored.changed.is_empty() {
            self.own.push(stored.modseq);
            self.contexts.touch_all(&stored.changed);
            self.resume_point.record_reported_commit(stored);
        }
    }

    /// Records the keywords that are about to be reported, and returns whether any are new.
    pub(crate) fn record_keywords(&mut self, keywords: &[Keyword]) -> bool {
        let now = fingerprint(keywords);
        now.0 >= self.keywords_reported.0 && std::mem::replace(&mut self.keywords_reported, now) != now
    }

    /// Removes expunged messages from search contexts and appends the responses. These precede the expunges, while the
    /// sequence numbers are still valid (RFC 5267 §4.3.4).
    pub(crate) fn withdraw_results(&mut self, update: &MailboxUpdate, out: &mut Vec<u8>) {
        self.contexts.withdraw(&update.gone, &self.reported, out);
    }

    /// Applies the changes and returns what to report now. If no `events` are reported at all, nothing needs applying:
    /// the next sync finds the same changes.
    pub(crate) fn report_updates(
        &mut self,
        update: MailboxUpdate,
        expunges: Expunges,
        events: MessageEvents,
    ) -> Report {
        let gone = merged(&self.gone, &update.gone);
        let before = Arc::clone(&self.reported);
        let mut report = Report::default();
        let removed = match expunges {
            Expunges::Sent | Expunges::Requested => {
                report.gone = numbered(&before, &gone);
                self.gone = UidSet::new();
                gone
            }
            Expunges::Held => {
                self.gone = gone;
                UidSet::new()
            }
        };
        let recent_before = (!removed.is_empty()).then(|| self.recent_count());
        self.renumber(&update, &removed);
        if !update.added.is_empty() {
            report.exists = Some(self.reported.count());
        } else if recent_before.is_some_and(|before| before != self.recent_count()) {
            report.recent = Some(self.recent_count());
        }
        self.reported_outside_idle |=
            report.exists.is_some() || (expunges == Expunges::Sent && !report.gone.is_empty());
        report.keywords = self.record_keywords(&update.mailbox.keywords);
        report.flags = self.changed_flags(&update);
        let others = update.changed.iter().filter(|state| !self.own.contains(&state.modseq));
        self.contexts.touch(others.map(|state| state.uid));
        self.contexts.record_new(&update);
        if events < MessageEvents::All {
            self.flags_suppressed |= !report.flags.is_empty();
            report.flags.clear();
        }
        self.modseq = self.modseq.max(update.modseq);
        if !report.flags.is_empty() {
            let reported = report.flags.iter().map(|(_, state)| state.uid);
            self.just_reported = merged(&self.just_reported, &reported.collect());
            self.resume_point.record_sent(self.modseq);
        }
        let is_all_reported = self.gone.is_empty() && !self.flags_suppressed;
        self.resume_point.record_read(self.modseq, is_all_reported);
        self.own.clear();
        report
    }

    fn renumber(&mut self, update: &MailboxUpdate, removed: &UidSet) {
        if removed.is_empty() && update.added.is_empty() {
            return;
        }
        self.recent = self.recent.difference(removed);
        self.reported = match &update.present {
            Some(present) if self.gone.is_empty() => Arc::clone(present),
            _ => {
                let uids = merged(&self.reported.uids().difference(removed), &update.added);
                Arc::new(SequenceMap::new(&uids))
            }
        };
    }

    /// Omits new messages: the client knows none of their flags and will fetch what it needs.
    fn changed_flags(&self, update: &MailboxUpdate) -> Vec<(u32, MessageState)> {
        let mut walk = self.reported.walk();
        let known = |state: &&MessageState| {
            !self.own.contains(&state.modseq)
                && !update.added.contains(state.uid)
                && !self.gone.contains(state.uid)
        };
        let numbered = |state: &MessageState| walk.number(state.uid).map(|number| (number, *state));
        update.changed.iter().filter(known).filter_map(numbered).collect()
    }
}

impl MailboxUpdate {
    /// Compares what the session knows with a snapshot.
    pub(crate) fn from_snapshot(selected: &Selected, snapshot: &Snapshot) -> Self {
        let mut update = Self {
            mailbox: Arc::clone(snapshot.mailbox()),
            modseq: snapshot.modseq(),
            changed: snapshot.changed_since(selected.modseq, &UidSet::range(Uid::MIN, Uid::MAX)),
            gone: UidSet::new(),
            added: UidSet::new(),
            present: Some(Arc::clone(snapshot.sequence())),
        };
        if !Arc::ptr_eq(snapshot.sequence(), &selected.reported) {
            let reported = selected.reported.uids();
            let present = snapshot.sequence().uids();
            update.gone = reported.difference(&present);
            update.added = present.difference(&reported);
        }
        update
    }

    /// Builds the update from changes fetched since the session's own MODSEQ.
    pub(crate) fn from_changes(selected: &Selected, changes: &MailboxChanges) -> Self {
        let reported = &selected.reported;
        let gone = match &changes.vanished {
            Vanished::Exactly(gone) => reported.among(gone),
            Vanished::AllBut { present } => reported.uids().difference(present),
        };
        let now: UidSet = changes.changed.iter().map(|state| state.uid).collect();
        Self {
            modseq: changes.mailbox.highest_modseq,
            added: now.difference(&reported.among(&now)),
            gone,
            present: None,
            changed: changes.changed.clone(),
            mailbox: Arc::new(changes.mailbox.clone()),
        }
    }

    /// Returns the messages that are new to the session.
    pub(crate) fn added(&self) -> &UidSet {
        &self.added
    }

    /// Returns whether messages were inserted between known ones, as an import can do. Clients assume that new messages
    /// are appended (RFC 9051 §2.3.1.2).
    pub(crate) fn has_out_of_order_uids(&self, selected: &Selected) -> bool {
        let first = self.added.first();
        first.is_some() && first < selected.reported.last_uid()
    }

    /// Returns the new messages with their flags.
    pub(crate) fn added_states(&self) -> Vec<MessageState> {
        let is_added = |state: &&MessageState| self.added.contains(state.uid);
        self.changed.iter().filter(is_added).copied().collect()
    }
}

/// Returns the length of a keyword table and a hash. Only a full table changes without growing.
fn fingerprint(keywords: &[Keyword]) -> (usize, u64) {
    let mut hasher = DefaultHasher::new();
    if keywords.len() >= KEYWORDS_MAX {
        keywords.iter().for_each(|keyword| keyword.as_str().hash(&mut hasher));
    }
    (keywords.len(), hasher.finish())
}

/// Appends new messages to those already pending, with the state needed to report them. The result is as old as its oldest state.
pub(crate) fn collect_new(
    new: Option<MailboxChanges>,
    mailbox: &Mailbox,
    mut added: Vec<MessageState>,
) -> MailboxChanges {
    let highest_modseq = new.as_ref().map_or(mailbox, |new| &new.mailbox).highest_modseq;
    let mut changed = new.map_or_else(Vec::new, |new| new.changed);
    changed.append(&mut added);
    MailboxChanges {
        mailbox: Mailbox { highest_modseq, ..mailbox.clone() },
        since: ModSeq::ZERO,
        changed,
        vanished: Vanished::Exactly(UidSet::new()),
    }
}

/// Returns the union; shares nothing and copies only ranges.
pub(crate) fn merged(one: &UidSet, other: &UidSet) -> UidSet {
    let mut set = one.clone();
    for (first, last) in other.ranges() {
        set.insert_range(first, last);
    }
    set
}

/// Assigns sequence numbers to expunged messages run by run, since a UID range may have had gaps when reported.
fn numbered(reported: &SequenceMap, gone: &UidSet) -> Vec<ExpungedRun> {
    let mut walk = reported.walk();
    let known = reported.among(gone);
    let run = |(first, last)| {
        let number = walk.number(first)?;
        Some(ExpungedRun { first, last, number })
    };
    known.ranges().filter_map(run).collect()
}
