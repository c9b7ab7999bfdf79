//! The rows that a command reads do not grow with its mailbox or account, and the hints that spare them change no answer.

use std::cell::Cell;

use bytes::Bytes;
use mailstore::emails::index::{IndexUpdate, IndexedMailbox};
use mailstore::undelete::SelfServicePolicy;
use proptest::prelude::*;

use super::*;
use crate::layout::key::{INDEXED_MAILBOXES, RECENT_INDEXED_MAILBOXES};
use crate::read::CountedFlag;

/// Counts the rows that are read.
struct CountingRows<'a> {
    rows: &'a mut MemoryRows,
    reads: Cell<usize>,
}

impl ReadRows for CountingRows<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        self.reads.set(self.reads.get() + 1);
        self.rows.get(key)
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<(), RowsError> {
        self.rows.scan(start, end, &mut |key, value| {
            self.reads.set(self.reads.get() + 1);
            visit(key, value)
        })
    }
}

impl Rows for CountingRows<'_> {
    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.rows.put(key, value);
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.rows.delete(key);
    }
}

impl Fixture {
    /// An account without limits, with this many seen messages in INBOX.
    pub(super) fn with_seen(count: usize, keeps_scan_hints: bool) -> Self {
        let mut fixture = Self::new();
        fixture.policy = Some(EntryPolicy { keeps_scan_hints, ..EntryPolicy::default() });
        fixture.limit_mailboxes(None);
        for _ in 0..count / 640 {
            fixture
                .append("INBOX", vec![message(10, flags(&[SystemFlag::Seen], &[])); 640])
                .expect("accepted");
        }
        fixture
    }

    pub(super) fn reads_of_query(&mut self, query: impl FnOnce(&dyn ReadRows)) -> usize {
        let rows = CountingRows { rows: &mut self.rows, reads: Cell::new(0) };
        query(&rows);
        rows.reads.get()
    }

    fn reads_of_command(&mut self, command: Command) -> usize {
        let entry = self.entry(command);
        self.index += 1;
        let mut rows = CountingRows { rows: &mut self.rows, reads: Cell::new(0) };
        apply(&mut rows, self.index, &entry).expect("intact rows").reply.expect("accepted");
        rows.reads.get()
    }
}

fn all_uids() -> UidSet {
    UidSet::range(Uid::MIN, Uid::MAX)
}

#[test]
fn changes_and_expunge_read_as_many_rows_in_a_large_mailbox() {
    let reads = |count: u32, keeps_scan_hints| {
        let mut fixture = Fixture::with_seen(count as usize, keeps_scan_hints);
        let inbox = fixture.find("INBOX").expect("INBOX");
        fixture.fill("INBOX", 1);
        fixture.r#move("INBOX", &[1], "Sent");
        fixture.store("INBOX", &[count - 100], FlagOperation::Add, flags(&[SystemFlag::Deleted], &[]));
        let changes = fixture.reads_of_query(|rows| {
            let changes = read::changes(rows, &MailboxRef::Id(inbox.id), inbox.highest_modseq);
            assert_eq!(changes.expect("intact rows").expect("INBOX").changed.len(), 2);
        });
        let changed = fixture.reads_of_query(|rows| {
            let changed = read::changed_states(rows, inbox.id, inbox.highest_modseq, &all_uids());
            assert_eq!(changed.expect("intact rows").len(), 2);
        });
        let unseen = fixture.reads_of_query(|rows| {
            let unseen = read::counted_states(rows, inbox.id, CountedFlag::Unseen, &all_uids());
            assert_eq!(unseen.expect("intact rows").len(), 1);
        });
        let expunge = Command::Message(MessageCommand::Expunge { mailbox: inbox.id, uids: None });
        let expunge = fixture.reads_of_command(expunge.with_undelete(&SelfServicePolicy::default()));
        assert_eq!(fixture.find("INBOX").expect("INBOX").messages, count - 1);
        [changes, changed, unseen, expunge]
    };
    assert_eq!(reads(640, true), reads(6_400, true));
    assert!(reads(6_400, false).iter().all(|rows| *rows > 90));
}

#[test]
fn delete_reads_as_many_rows_after_many_others() {
    let mut fixture = Fixture::with_seen(0, true);
    let mut reads = Vec::new();
    for _ in 0..50 {
        fixture.create("Old").expect("accepted");
        let delete = Command::Mailbox(MailboxCommand::Delete { name: name("Old") });
        reads.push(fixture.reads_of_command(delete.with_undelete(&SelfServicePolicy::default())));
    }
    assert_eq!(reads[5], reads[49]);
}

#[test]
fn entry_without_hints_writes_the_rows_of_a_version_without_them() {
    let mut hinted = Fixture::with_seen(640, true);
    let mut plain = Fixture::with_seen(640, false);
    for fixture in [&mut hinted, &mut plain] {
        fixture.create("Old").expect("accepted");
        let delete = Command::Mailbox(MailboxCommand::Delete { name: name("Old") });
        fixture.run(delete.with_undelete(&SelfServicePolicy::default())).expect("accepted");
    }
    assert!(!hinted.rows.iter().eq(plain.rows.iter()));
    hinted.policy.clone_from(&plain.policy);
    hinted.fill("INBOX", 1);
    plain.fill("INBOX", 1);
    assert!(hinted.rows.iter().eq(plain.rows.iter()));
}

#[test]
fn changed_mailboxes_are_known_until_the_tree_changes() {
    let mut fixture = Fixture::with_seen(0, true);
    for number in 0..40 {
        fixture.create(&format!("F{number}")).expect("accepted");
    }
    let changed =
        |fixture: &Fixture, since| read::changed_mailboxes(&fixture.rows, since).expect("intact rows");
    let since = fixture.fill("INBOX", 2).modseq;
    assert_eq!(changed(&fixture, since), Some(Vec::new()));
    fixture.r#move("INBOX", &[1], "F7");
    assert_eq!(changed(&fixture, since), Some(vec![fixture.id("INBOX"), fixture.id("F7")]));
    fixture.rename("F8", "G8").expect("accepted");
    assert_eq!(changed(&fixture, since), None);
    let later = fixture.fill("F0", 1).modseq;
    assert_eq!(changed(&fixture, since), None);
    for number in 10..30 {
        fixture.fill(&format!("F{number}"), 1);
    }
    assert_eq!(changed(&fixture, later), None, "the list has overflowed");
}

fn update_index(fixture: &mut Fixture, update: IndexUpdate) {
    let version = read::email_index(&fixture.rows).expect("intact rows").version;
    let update = IndexUpdate { version, upload_key: Some([7; 32]), ..update };
    fixture.run(Command::Account(AccountCommand::UpdateIndex(Box::new(update)))).expect("accepted");
}

#[test]
fn changed_mailboxes_rarely_rewrite_the_digests_of_all() {
    let row = |fixture: &Fixture, key: &[u8]| ReadRows::get(&fixture.rows, key).expect("intact rows");
    let mut fixture = Fixture::new();
    let mut all: Vec<_> =
        (1..=2_000).map(|id| IndexedMailbox { id: MailboxId(id), digest: 1, counts_digest: 1 }).collect();
    update_index(&mut fixture, IndexUpdate { mailboxes: all.clone(), ..IndexUpdate::default() });
    let mut rewrites = 0;
    for step in 0..200 {
        let before = row(&fixture, INDEXED_MAILBOXES);
        // Each mailbox changes twice.
        all[step / 2].counts_digest += 1;
        let changed_mailboxes = vec![all[step / 2]];
        update_index(&mut fixture, IndexUpdate { changed_mailboxes, ..IndexUpdate::default() });
        rewrites += usize::from(row(&fixture, INDEXED_MAILBOXES) != before);
        assert!(row(&fixture, RECENT_INDEXED_MAILBOXES).map_or(0, |recent| recent.len()) < 1_500);
        assert_eq!(read::indexed_mailboxes(&fixture.rows).expect("intact rows"), all);
    }
    assert_eq!(rewrites, 1);

    all.truncate(5);
    update_index(&mut fixture, IndexUpdate { mailboxes: all.clone(), ..IndexUpdate::default() });
    assert_eq!(read::indexed_mailboxes(&fixture.rows).expect("intact rows"), all);
}

#[test]
fn only_changed_mailboxes_need_level_17() {
    let level = |update| AccountCommand::UpdateIndex(Box::new(update)).properties().feature_level;
    let one = vec![IndexedMailbox { id: MailboxId(1), digest: 1, counts_digest: 1 }];
    assert_eq!(level(IndexUpdate { mailboxes: one.clone(), ..IndexUpdate::default() }), 0);
    assert_eq!(level(IndexUpdate { changed_mailboxes: one, ..IndexUpdate::default() }), 17);
}

fn command_of(kind: u8, mailbox: MailboxId, uids: UidSet) -> MessageCommand {
    let store = |operation, flag, uids| MessageCommand::Store {
        mailbox,
        uids,
        operation,
        flags: flags(&[flag], &[]),
        unchanged_since: None,
    };
    match kind {
        0 | 1 => store(FlagOperation::Add, SystemFlag::Deleted, uids),
        2 => store(FlagOperation::Remove, SystemFlag::Seen, uids),
        3 => store(FlagOperation::Replace, SystemFlag::Seen, uids),
        4 => MessageCommand::Expunge { mailbox, uids: None },
        5 => MessageCommand::Expunge { mailbox, uids: Some(uids) },
        6 => MessageCommand::Move { mailbox, uids, target: name("INBOX") },
        _ => MessageCommand::Move { mailbox, uids, target: name("Sent") },
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn scan_hints_change_no_answer(
        steps in proptest::collection::vec(
            (0_u8..8, 1_u32..1_300, prop_oneof![9 => 0_u32..3, 1 => 0_u32..700], proptest::bool::weighted(0.95)),
            10..30,
        ),
    ) {
        let mut hinted = Fixture::with_seen(1_280, true);
        let mut plain = Fixture::with_seen(1_280, false);
        let id = plain.id("INBOX");
        let inbox = MailboxRef::Id(id);
        let mut modseqs = vec![plain.find("INBOX").expect("INBOX").highest_modseq];
        for (kind, first, more, keeps_scan_hints) in steps {
            let named: UidSet = (first..=first + more).filter_map(Uid::new).collect();
            let command = Command::Message(command_of(kind, id, named));
            hinted.policy = Some(EntryPolicy { keeps_scan_hints, ..EntryPolicy::default() });
            prop_assert_eq!(hinted.run(command.clone()), plain.run(command));
            for since in modseqs.iter().rev().step_by(2).take(7) {
                let changes = |fixture: &Fixture| read::changes(&fixture.rows, &inbox, *since).expect("intact rows");
                prop_assert_eq!(changes(&hinted), changes(&plain));
            }
            let all = read::present_states(&plain.rows, id, &all_uids()).expect("intact rows");
            let some = UidSet::range(Uid::MIN, Uid::new(1_000).expect("nonzero"));
            for since in modseqs.iter().rev().step_by(2).take(7) {
                let expected: Vec<_> =
                    all.iter().filter(|state| state.modseq > *since && some.contains(state.uid)).copied().collect();
                let found = read::changed_states(&hinted.rows, id, *since, &some).expect("intact rows");
                prop_assert_eq!(found, expected);
            }
            for (counted, flag, is_set) in
                [(CountedFlag::Deleted, SystemFlag::Deleted, true), (CountedFlag::Unseen, SystemFlag::Seen, false)]
            {
                let expected: Vec<_> = all.iter().filter(|state| state.flags.has(flag) == is_set).copied().collect();
                let found = read::counted_states(&hinted.rows, id, counted, &all_uids()).expect("intact rows");
                prop_assert_eq!(found, expected);
            }
            modseqs.push(plain.find("INBOX").expect("INBOX").highest_modseq);
        }
    }
}

#[test]
fn tree_with_prefix_reads_only_the_names_that_it_covers() {
    let mut fixture = Fixture::new();
    fixture.limit_mailboxes(None);
    for number in 0..300 {
        fixture.create(&format!("F{number}")).expect("accepted");
    }
    fixture.create("F1/a").expect("accepted");
    let whole = read::mailbox_tree(&fixture.rows).expect("intact rows");
    let mut expected = whole.clone();
    expected.entries.retain(|entry| matches!(entry.name.as_str(), "F1" | "F1/a"));
    let reads = fixture.reads_of_query(|rows| {
        assert_eq!(read::mailbox_tree_with_prefix(rows, "F1/").expect("intact rows"), expected);
    });
    assert_eq!(reads, 4, "two names and their mailboxes");
    for prefix in ["", "F", "x".repeat(70_000).as_str()] {
        assert_eq!(read::mailbox_tree_with_prefix(&fixture.rows, prefix).expect("intact rows"), whole);
    }
}
