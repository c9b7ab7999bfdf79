//! A mailbox at one MODSEQ, shared by the sessions of this process.

use std::sync::Arc;

use mailstore::flags::{FlagBits, KEYWORDS_MAX, SystemFlag};
use mailstore::mailbox::Mailbox;
use mailstore::message::MessageState;
use mailstore::numbering::LOST_CHANGES;
use mailstore::query::{MailboxChanges, Vanished};
use mailstore::reply::Stored;
use mailstore::view::MailboxView;
use mailstore::{ModSeq, Uid, UidSet};
use tokio::time::{Duration, Instant};

use crate::session::selected::merged;
use crate::session::sequence_map::SequenceMap;

/// Bounds how long a snapshot can show changes that a rollback of all nodes has removed unnoticed.
const AGE_MAX: Duration = Duration::from_hours(2);

/// Number of last changed messages above which a snapshot forgets them. A session that is further behind examines all messages.
const TOUCHED_MAX: u64 = 256;

/// A mailbox's messages and their flags, as of one storage response.
#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    mailbox: Arc<Mailbox>,
    view: MailboxView,
    sequence: Arc<SequenceMap>,
    first_unseen: Option<Uid>,
    /// Includes every message that has changed after `touched_since`.
    touched: UidSet,
    touched_since: ModSeq,
    /// When all of the mailbox's messages were last read.
    loaded: Instant,
}

impl Snapshot {
    /// Builds a snapshot from a response that lists every message; returns `None` for an incremental one.
    pub(crate) fn new(changes: &MailboxChanges) -> Option<Self> {
        let mut view = MailboxView::default();
        let complete = changes.since == ModSeq::ZERO && view.update(changes);
        complete.then(|| Self {
            mailbox: Arc::new(changes.mailbox.clone()),
            sequence: Arc::new(SequenceMap::new(&view.uids())),
            first_unseen: first_unseen(&view, Uid::MIN),
            touched: UidSet::new(),
            touched_since: view.modseq(),
            loaded: Instant::now(),
            view,
        })
    }

    pub(crate) fn mailbox(&self) -> &Arc<Mailbox> {
        &self.mailbox
    }

    pub(crate) fn view(&self) -> &MailboxView {
        &self.view
    }

    /// Returns the existing UIDs with their sequence numbers.
    pub(crate) fn sequence(&self) -> &Arc<SequenceMap> {
        &self.sequence
    }

    /// Returns the snapshot's MODSEQ.
    pub(crate) fn modseq(&self) -> ModSeq {
        self.view.modseq()
    }

    /// Returns the first message without `\Seen`, for SELECT (RFC 3501 §6.3.1).
    pub(crate) fn first_unseen(&self) -> Option<Uid> {
        self.first_unseen
    }

    /// Returns the messages among `uids` that have changed after `since`, ascending by UID.
    pub(crate) fn changed_since(&self, since: ModSeq, uids: &UidSet) -> Vec<MessageState> {
        let candidates = self.candidates(since, uids);
        let states = candidates.ranges().flat_map(|(first, last)| self.view.range(first, last));
        states.filter(|state| state.modseq > since).copied().collect()
    }

    /// Returns those of `uids` that may have changed after `since`.
    fn candidates(&self, since: ModSeq, uids: &UidSet) -> UidSet {
        if since >= self.modseq() {
            UidSet::new()
        } else if since >= self.touched_since {
            self.touched.intersection(uids)
        } else {
            uids.clone()
        }
    }

    /// Returns whether every place in the keyword table is in use.
    pub(crate) fn is_at_keyword_limit(&self) -> bool {
        let flags = self.view.messages().iter().map(|message| message.flags);
        self.mailbox.keywords.len() >= KEYWORDS_MAX
            && flags.fold(FlagBits::EMPTY, FlagBits::with).first_unset_keyword().is_none()
    }

    /// Returns whether `changes` can be applied to this snapshot. After a recovery, it may show changes that were lost; the
    /// mailbox's MODSEQ has then gone back, or has leapt ahead.
    pub(crate) fn fits(&self, changes: &MailboxChanges) -> bool {
        let continued = changes.since..ModSeq(self.modseq().0.saturating_add(LOST_CHANGES));
        continued.contains(&changes.mailbox.highest_modseq)
            && self.loaded.elapsed() < AGE_MAX
            && self.mailbox.id == changes.mailbox.id
            && self.mailbox.uid_validity == changes.mailbox.uid_validity
            && self.mailbox.created == changes.mailbox.created
            && changes.since <= self.modseq()
    }

    /// Returns whether the snapshot's messages agree with the counters of its mailbox.
    pub(crate) fn matches_counts(&self) -> bool {
        self.view.messages().len() == self.mailbox.messages as usize
            && self.view.unseen() == self.mailbox.unseen as usize
            && self.view.deleted() == self.mailbox.deleted as usize
    }

    /// Updates a shared snapshot with a response that [`fits`](Self::fits). A response older than the snapshot is
    /// ignored: another session's request overtook it, and its result is just as good.
    pub(crate) fn update(shared: &mut Arc<Self>, changes: &MailboxChanges) {
        let newest = changes.mailbox.highest_modseq;
        if newest < shared.modseq() || (newest == shared.modseq() && *shared.mailbox == changes.mailbox) {
            return;
        }
        let snapshot = Arc::make_mut(shared);
        if snapshot.touched.len() > TOUCHED_MAX {
            snapshot.touched = UidSet::new();
            snapshot.touched_since = snapshot.modseq();
        }
        let changed: UidSet = changes.changed.iter().map(|state| state.uid).collect();
        snapshot.touched = merged(&snapshot.touched, &changed);
        snapshot.view.update(changes);
        snapshot.mailbox = Arc::new(changes.mailbox.clone());
        snapshot.renumber(&changed, &changes.vanished);
        let unseen = changes.changed.iter().find(|state| !state.flags.has(SystemFlag::Seen));
        let from = unseen.map(|state| state.uid).into_iter().chain(snapshot.first_unseen).min();
        snapshot.first_unseen = from.and_then(|from| first_unseen(&snapshot.view, from));
    }

    /// Keeps the map that sessions share, unless messages have come or gone.
    fn renumber(&mut self, changed: &UidSet, vanished: &Vanished) {
        let gone = match vanished {
            Vanished::Exactly(gone) => self.sequence.among(gone),
            Vanished::AllBut { present } => self.sequence.uids().difference(present),
        };
        if !gone.is_empty() || self.sequence.among(changed) != *changed {
            let uids = merged(&self.sequence.uids().difference(&gone), changed);
            self.sequence = Arc::new(SequenceMap::new(&uids));
        }
        debug_assert_eq!(self.sequence.count() as usize, self.view.messages().len());
    }

    /// Applies the result of a STORE to a shared snapshot without querying the storage, provided nothing else can have
    /// happened in between. Each change to the account raises its MODSEQ by one.
    pub(crate) fn apply_stored(shared: &mut Arc<Self>, stored: &Stored) {
        let since = shared.modseq();
        // A command that changed nothing reports the MODSEQ of an earlier, unrelated change.
        let is_next = !stored.changed.is_empty() && stored.modseq.0 == since.0 + 1;
        // The response to a retried request shows the messages' current state.
        if !is_next || stored.states.iter().any(|state| state.modseq > stored.modseq) {
            return;
        }
        let changed: Vec<MessageState> =
            stored.states.iter().filter(|state| state.modseq == stored.modseq).copied().collect();
        if let Some(mailbox) = shared.mailbox_after(&changed, stored.modseq) {
            let vanished = Vanished::Exactly(UidSet::new());
            Self::update(shared, &MailboxChanges { since, mailbox, changed, vanished });
        }
    }

    /// Returns the mailbox after a flag change, or `None` if a message or keyword is unknown.
    fn mailbox_after(&self, changed: &[MessageState], modseq: ModSeq) -> Option<Mailbox> {
        let mut mailbox = Mailbox::clone(&self.mailbox);
        mailbox.highest_modseq = modseq;
        let unseen = |flags: FlagBits| u32::from(!flags.has(SystemFlag::Seen));
        let deleted = |flags: FlagBits| u32::from(flags.has(SystemFlag::Deleted));
        for state in changed {
            let old = self.view.get(state.uid)?.flags;
            let new = state.flags;
            if new.keyword_indexes().any(|index| index >= mailbox.keywords.len()) {
                return None;
            }
            mailbox.unseen = (mailbox.unseen + unseen(new)).checked_sub(unseen(old))?;
            mailbox.deleted = (mailbox.deleted + deleted(new)).checked_sub(deleted(old))?;
        }
        Some(mailbox)
    }
}

/// Returns the first message without `\Seen`, provided that none is before `from`.
fn first_unseen(view: &MailboxView, from: Uid) -> Option<Uid> {
    if view.unseen() == 0 {
        return None;
    }
    let messages = view.range(from, Uid::MAX);
    messages.iter().find(|message| !message.flags.has(SystemFlag::Seen)).map(|message| message.uid)
}

#[cfg(test)]
mod tests {
    use mailstore::account::{Credentials, NewAccount, QuotaLimits};
    use mailstore::address::Address;
    use mailstore::command::{AccountCommand, Command, Entry, MessageCommand, Subject};
    use mailstore::flags::{FlagOperation, Keyword, NamedFlags};
    use mailstore::message::{EmailId, NewMessage};
    use mailstore::name::MailboxName;
    use mailstore::query::MailboxRef;
    use mailstore::time::{InternalDate, Timestamp};
    use mailstore::{AccountId, BlobId, Reply};
    use mailstore_engine::rows::MemoryRows;
    use proptest::prelude::*;

    use super::*;

    /// One account and its last applied log index.
    struct Store {
        rows: MemoryRows,
        index: u64,
    }

    impl Store {
        fn new() -> Self {
            let (rows, index) = (MemoryRows::new(), 0);
            let mut store = Self { rows, index };
            store.apply(Command::Account(AccountCommand::Create(NewAccount {
                address: Address::parse("demo@example.org").expect("an address"),
                credentials: Credentials::default(),
                limits: QuotaLimits::default(),
                mailboxes: Vec::new(),
            })));
            store
        }

        fn apply(&mut self, command: Command) -> Reply {
            self.index += 1;
            let entry = Entry {
                subject: Subject::Account(AccountId([1; 16])),
                request: None,
                time: Timestamp(self.index),
                command,
                inline_blobs: Vec::new(),
                policy: None,
            };
            let applied =
                mailstore_engine::apply(&mut self.rows, self.index, &entry).expect("rows are intact");
            applied.reply.expect("the command is accepted")
        }

        fn append(&mut self) {
            let message = NewMessage {
                blob: BlobId([1; 32]),
                size: 1,
                flags: NamedFlags::default(),
                internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
                email_id: EmailId([1; 12]),
            };
            self.apply(Command::Message(MessageCommand::Append {
                mailbox: MailboxName::inbox(),
                messages: vec![message],
                create: false,
            }));
        }

        fn snapshot(&self) -> Arc<Snapshot> {
            let inbox = MailboxRef::Name(MailboxName::inbox());
            let changes =
                mailstore_engine::read::changes(&self.rows, &inbox, ModSeq::ZERO).expect("rows are intact");
            let snapshot = Snapshot::new(&changes.expect("there is an INBOX"));
            Arc::new(snapshot.expect("a full response yields a snapshot"))
        }

        fn refresh(&self, snapshot: &mut Arc<Snapshot>) {
            let inbox = MailboxRef::Id(snapshot.mailbox().id);
            let changes = mailstore_engine::read::changes(&self.rows, &inbox, snapshot.modseq());
            Snapshot::update(snapshot, &changes.expect("rows are intact").expect("there is an INBOX"));
        }

        fn store(&mut self, flags: NamedFlags, operation: FlagOperation, uids: UidSet) -> Stored {
            let mailbox = self.snapshot().mailbox().id;
            let reply = self.apply(Command::Message(MessageCommand::Store {
                mailbox,
                uids,
                operation,
                flags,
                unchanged_since: None,
            }));
            match reply {
                Reply::Stored(stored) => stored,
                other => panic!("unexpected reply to STORE: {other:?}"),
            }
        }
    }

    fn assert_same(one: &Snapshot, other: &Snapshot) {
        assert_eq!(one.mailbox, other.mailbox);
        assert_eq!(one.view, other.view);
        assert_eq!(one.sequence, other.sequence);
        assert_eq!(one.first_unseen, other.first_unseen);
    }

    fn seen() -> NamedFlags {
        NamedFlags { system: FlagBits::system(SystemFlag::Seen), keywords: Vec::new() }
    }

    #[tokio::test(start_paused = true)]
    async fn snapshot_of_lost_changes_is_not_continued() {
        let (mut lost, mut recovered) = (Store::new(), Store::new());
        lost.append();
        recovered.append();
        lost.store(seen(), FlagOperation::Add, UidSet::range(uid(1), uid(1)));
        let mut snapshot = lost.snapshot();
        let (inbox, since) = (MailboxRef::Name(MailboxName::inbox()), snapshot.modseq());
        let changes_of = |store: &Store| {
            let changes = mailstore_engine::read::changes(&store.rows, &inbox, since);
            changes.expect("rows are intact").expect("there is an INBOX")
        };
        assert!(snapshot.fits(&changes_of(&lost)) && snapshot.matches_counts());
        assert!(!snapshot.fits(&changes_of(&recovered)), "its MODSEQ has gone back");

        recovered.append();
        recovered.append();
        let mut continued = Arc::clone(&snapshot);
        Snapshot::update(&mut continued, &changes_of(&recovered));
        assert!(!continued.matches_counts(), "its MODSEQ has caught up");

        let skip = mailstore::numbering::NumberingCommand::SkipAhead;
        recovered.apply(Command::Account(AccountCommand::Numbering(skip)));
        assert!(!snapshot.fits(&changes_of(&recovered)), "its MODSEQ has leapt");

        tokio::time::advance(AGE_MAX).await;
        assert!(!snapshot.fits(&changes_of(&lost)));
        snapshot = lost.snapshot();
        assert!(snapshot.fits(&changes_of(&lost)));
    }

    fn uid(number: u32) -> Uid {
        Uid::new(number).expect("not zero")
    }

    #[test]
    fn current_session_examines_only_the_changed_messages() {
        for count in [30, 300] {
            let mut store = Store::new();
            (0..count).for_each(|_| store.append());
            let mut view = store.snapshot();
            let since = view.modseq();
            store.store(seen(), FlagOperation::Add, UidSet::range(uid(7), uid(7)));
            store.append();
            store.refresh(&mut view);
            assert_eq!(view.candidates(since, &UidSet::range(Uid::MIN, Uid::MAX)).len(), 2);
        }
    }

    #[test]
    fn session_behind_the_remembered_changes_gets_all_of_them() {
        let mut store = Store::new();
        let mut view = store.snapshot();
        let since = view.modseq();
        for _ in 0..TOUCHED_MAX + 10 {
            store.append();
            store.refresh(&mut view);
        }
        assert!(view.touched.len() < 10);
        assert_eq!(view.changed_since(since, &UidSet::range(Uid::MIN, Uid::MAX)), view.view().messages());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn updated_snapshot_equals_a_fresh_one(
            steps in proptest::collection::vec((0_u8..6, 1_u32..16, 0_u32..3, any::<bool>()), 1..20),
        ) {
            let mut store = Store::new();
            (0..12).for_each(|_| store.append());
            let mut view = store.snapshot();
            let mailbox = view.mailbox().id;
            let mut modseqs = vec![view.modseq()];
            for (kind, first, more, is_refreshed) in steps {
                let uids = UidSet::range(uid(first), uid(first + more));
                let deleted = NamedFlags { system: FlagBits::system(SystemFlag::Deleted), keywords: Vec::new() };
                match kind {
                    0 => store.append(),
                    1 => _ = store.apply(Command::Message(MessageCommand::Expunge { mailbox, uids: None })),
                    2 | 3 => _ = store.store(deleted, FlagOperation::Replace, uids),
                    _ => _ = store.store(seen(), FlagOperation::Add, uids),
                }
                if !is_refreshed {
                    continue;
                }
                store.refresh(&mut view);
                assert_same(&view, &store.snapshot());
                prop_assert!(view.matches_counts());
                for since in &modseqs {
                    let mut expected = view.view().messages().to_vec();
                    expected.retain(|state| state.modseq > *since);
                    prop_assert_eq!(view.changed_since(*since, &UidSet::range(Uid::MIN, Uid::MAX)), expected);
                }
                modseqs.push(view.modseq());
            }
        }
    }

    proptest! {
        /// The result equals a snapshot freshly read from the storage.
        #[test]
        fn store_result_updates_snapshot(
            stores in proptest::collection::vec((0_usize..3, 0_usize..5, 1_u32..6, 1_u32..6), 1..12),
        ) {
            let mut store = Store::new();
            (0..5).for_each(|_| store.append());
            let mut view = store.snapshot();
            for (operation, flag, first, last) in stores {
                let operation = [FlagOperation::Replace, FlagOperation::Add, FlagOperation::Remove][operation];
                let system = FlagBits::system(SystemFlag::ALL[flag]);
                let flags = NamedFlags { system, keywords: Vec::new() };
                let stored = store.store(flags, operation, UidSet::range(uid(first), uid(last)));
                Snapshot::apply_stored(&mut view, &stored);
                assert_same(&view, &store.snapshot());
            }
        }
    }

    /// Otherwise the intervening change would never be seen.
    #[test]
    fn store_result_is_ignored_after_missed_change() {
        let mut store = Store::new();
        store.append();
        let before = store.snapshot();
        let mut view = Arc::clone(&before);
        store.append();
        let stored = store.store(seen(), FlagOperation::Add, UidSet::range(uid(1), uid(1)));
        Snapshot::apply_stored(&mut view, &stored);
        assert_same(&view, &before);
    }

    /// The result of a STORE that changed nothing carries the MODSEQ of the other change.
    #[test]
    fn no_op_store_result_is_ignored() {
        let mut store = Store::new();
        (0..2).for_each(|_| store.append());
        let before = store.snapshot();
        let mut view = Arc::clone(&before);
        store.store(seen(), FlagOperation::Add, UidSet::range(uid(1), uid(2)));
        let stored = store.store(seen(), FlagOperation::Add, UidSet::range(uid(1), uid(1)));
        Snapshot::apply_stored(&mut view, &stored);
        assert_same(&view, &before);
    }

    /// The result identifies a keyword only by index.
    #[test]
    fn store_result_with_unknown_keyword_is_ignored() {
        let mut store = Store::new();
        store.append();
        let before = store.snapshot();
        let mut view = Arc::clone(&before);
        let new = NamedFlags {
            system: FlagBits::EMPTY,
            keywords: vec![Keyword::new("$Label1").expect("a keyword")],
        };
        let stored = store.store(new, FlagOperation::Add, UidSet::range(uid(1), uid(1)));
        Snapshot::apply_stored(&mut view, &stored);
        assert_same(&view, &before);
    }
}
