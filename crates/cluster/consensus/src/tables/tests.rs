use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering};

use kv::{
    Ciphers, EncryptedEngine, Engine, KEY_TEXT_OVERHEAD_BYTES, MemoryEngine, RowCipher, ShardCount, TableId,
};
use mailstore::AccountId;
use proptest::prelude::*;

use super::*;
use crate::mail::{mail_subject, text_in_key};

fn tables() -> GroupTables {
    let engine = MemoryEngine::new(ShardCount::new(1).expect("one shard"));
    GroupTables::new(engine.table(TableId::new(1)))
}

fn subject(name: &'static str) -> Subject {
    Subject::new(name).expect("a short name")
}

fn put(tables: &GroupTables, subject: &Subject, rows: &[(&str, &str)], index: u64) {
    let mut batch = Batch::new();
    for (key, value) in rows {
        put_row(&mut batch, subject, key.as_bytes(), Bytes::from((*value).to_owned()));
    }
    put_subject_index(&mut batch, subject, index);
    tables.commit(&batch).expect("committed");
}

fn scan(rows: &SubjectRows<'_>) -> Vec<(Vec<u8>, Bytes)> {
    let mut found = Vec::new();
    rows.scan(Bound::Unbounded, Bound::Unbounded, &mut |key, value| {
        found.push((key.to_vec(), value.clone()));
        true
    })
    .expect("scanned");
    found
}

#[test]
fn changes_are_known_from_when_a_subject_is_followed_until_the_notes_are_dropped() {
    let (tables, followed, other) = (tables(), subject("a"), subject("ab"));
    put(&tables, &followed, &[("old", "1")], 3);
    tables.follow_changes(1, &followed).expect("read");
    put(&tables, &followed, &[("x", "1"), ("y", "1")], 4);
    put(&tables, &other, &[("z", "1")], 5);
    put(&tables, &followed, &[("x", "2")], 6);
    assert_eq!(tables.changed_keys(&other, 5), None);
    assert_eq!(tables.changed_keys(&followed, 2), None);
    assert_eq!(tables.changed_keys(&followed, 3).expect("known"), ["x", "y"]);
    assert_eq!(tables.changed_keys(&followed, 4).expect("known"), ["x"]);
    assert_eq!(tables.changed_keys(&followed, 3), None, "forgotten");
    tables.follow_changes(2, &followed).expect("read");
    assert_eq!(tables.changed_keys(&followed, 4), None, "noted for another reader");
    assert_eq!(tables.changed_keys(&followed, 6), Some(Vec::new()));
    tables.reset().expect("reset");
    assert_eq!(tables.changed_keys(&followed, 6), None);
}

#[test]
fn applied_state_round_trips_and_is_cleared_by_reset() {
    let tables = tables();
    assert_eq!(tables.applied().expect("read"), AppliedState::default());
    let state = AppliedState { last: Some(crate::types::log_id(2, 9)), ..AppliedState::default() };
    let mut batch = Batch::new();
    put_applied(&mut batch, &state);
    tables.commit(&batch).expect("committed");
    assert_eq!(tables.applied().expect("read"), state);
    tables.reset().expect("reset");
    assert_eq!(tables.applied().expect("read"), AppliedState::default());
}

#[test]
fn subjects_are_listed_without_the_header_and_do_not_mix() {
    let tables = tables();
    put(&tables, &Subject::header(), &[("h", "0")], 1);
    put(&tables, &subject("a"), &[("b1", "x")], 2);
    put(&tables, &subject("ab"), &[("1", "y")], 3);
    assert_eq!(tables.subjects(None).expect("listed"), [(subject("a"), 2), (subject("ab"), 3)]);
    let (_, index, rows) = tables.capture_header().expect("captured");
    assert_eq!((index, rows.len()), (Some(1), 1));
    let nothing = Batch::new();
    let rows = SubjectRows::writing(tables.table(), &nothing, &subject("a"));
    assert_eq!(scan(&rows), [(b"b1".to_vec(), Bytes::from("x"))]);
}

#[test]
fn subjects_between_lists_an_inclusive_range() {
    let tables = tables();
    for name in ["a1", "a2", "a22", "a3", "b1", "a"] {
        put(&tables, &subject(name), &[("k", "v")], 1);
    }
    let find = |first, last, count_max| {
        tables.subjects_between(&subject(first), &subject(last), count_max).expect("listed")
    };
    assert_eq!(find("a0", "a9", 9), ["a1", "a2", "a3"].map(subject));
    assert_eq!(find("a0", "a9", 2), ["a1", "a2"].map(subject));
    assert_eq!(find("a2", "b1", 9), ["a2", "a3", "b1"].map(subject));
    assert_eq!(find("a4", "a9", 9), []);
    assert_eq!(find("b1", "a1", 9), []);
}

/// Counts the rows that it decrypts. Like a real cipher, it changes the order of texts.
#[derive(Clone, Default)]
struct CountingCipher(Arc<AtomicUsize>);

impl Ciphers for CountingCipher {
    fn cipher(&self, _: TableId) -> Arc<dyn RowCipher> {
        Arc::new(self.clone())
    }
}

impl RowCipher for CountingCipher {
    fn seal(&self, _: &[u8], value: &[u8]) -> Bytes {
        Bytes::copy_from_slice(value)
    }

    fn open(&self, _: &[u8], sealed: &[u8]) -> Option<Bytes> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Some(Bytes::copy_from_slice(sealed))
    }

    fn encrypt_key_text(&self, text: &[u8]) -> Vec<u8> {
        text.iter().rev().copied().chain([0; KEY_TEXT_OVERHEAD_BYTES]).collect()
    }

    fn decrypt_key_text(&self, hidden: &[u8]) -> Option<Vec<u8>> {
        Some(hidden.iter().rev().skip(KEY_TEXT_OVERHEAD_BYTES).copied().collect())
    }
}

#[test]
fn paging_through_encrypted_subjects_decrypts_each_once() {
    for accounts in [100_u128, 1_000] {
        let cipher = CountingCipher::default();
        let below = Arc::new(MemoryEngine::new(ShardCount::new(1).expect("one shard")));
        let engine = EncryptedEngine::new(below, Arc::new(cipher.clone()), text_in_key);
        let tables = GroupTables::new(engine.table(TableId::new(1)));
        // The names of these addresses are shorter than those of accounts, as long, and longer.
        let addresses = ["x.org", "example.org", "mail.example.org"].into_iter();
        let addresses =
            addresses.flat_map(|domain| (0..accounts).map(move |at| format!("@{at:04}@{domain}")));
        let account =
            |at: u128| mail_subject(&mailstore::command::Subject::Account(AccountId(at.to_be_bytes())));
        let addresses = addresses.map(|name| Subject::new(name).expect("a short name"));
        let mut all: Vec<_> = addresses.chain((0..accounts).map(account)).collect();
        all.iter().for_each(|subject| put(&tables, subject, &[], 1));
        let (mut found, mut next, mut pages) = (Vec::new(), Some(Subject::header()), 0);
        while let Some(after) = next {
            let (page, last) = tables.subjects_after(&after, 10, &|_| true).expect("listed");
            found.extend(page);
            (next, pages) = (last, pages + 1);
        }
        all.sort_by_key(keys::subject);
        assert_eq!(found, all);
        assert_eq!(cipher.0.load(Ordering::Relaxed), all.len());
        assert!(pages >= accounts / 10, "{pages}");
    }
}

#[test]
fn text_in_key_finds_addresses_and_names() {
    let address = mailstore::address::Address::parse("demo@example.org").expect("an address");
    let address = mail_subject(&mailstore::command::Subject::Address(address));
    let account = mail_subject(&mailstore::command::Subject::Account(AccountId([b'@'; 16])));
    let text_in = |key: &[u8]| text_in_key(key).map(|text| text.start..text.end.min(key.len()));
    let check = |key: Vec<u8>, expected: Option<&[u8]>| {
        let text = text_in(&key).and_then(|text| key.get(text));
        assert_eq!(text, expected, "{key:?}");
    };
    check(keys::subject(&address), Some(b"demo@example.org"));
    check([&keys::rows(&address)[..], &[12]].concat(), Some(b"demo@example.org"));
    check(keys::subject(&account), None);
    // The name of a mailbox, and its counters.
    check([&keys::rows(&account)[..], b"\x03Private/Old"].concat(), Some(b"Private/Old"));
    check(
        [&keys::rows(&account)[..], &[37], &[7; 20], b"/private/comment"].concat(),
        Some(b"/private/comment"),
    );
    check([&keys::rows(&account)[..], b"\x04\0\0\0\x01"].concat(), None);
    check([&keys::rows(&Subject::header())[..], b"@a"].concat(), None);
    check(keys::APPLIED.to_vec(), None);
}

#[test]
fn an_entry_sees_the_writes_of_the_entries_before_it() {
    let tables = tables();
    let account = subject("a");
    put(&tables, &account, &[("1", "old"), ("2", "old"), ("3", "old")], 1);
    let mut pending = Batch::new();
    put_row(&mut pending, &account, b"2", Bytes::from("pending"));
    let mut rows = SubjectRows::writing(tables.table(), &pending, &account);
    rows.delete(b"1");
    rows.put(b"4", Bytes::from("own"));
    assert_eq!(rows.get(b"1").expect("get"), None);
    assert_eq!(rows.get(b"2").expect("get"), Some(Bytes::from("pending")));
    let values: Vec<_> = scan(&rows).into_iter().map(|(_, value)| value).collect();
    assert_eq!(values, ["pending", "old", "own"]);
    rows.delete_all();
    rows.put(b"5", Bytes::from("after"));
    let values: Vec<_> = scan(&rows).into_iter().map(|(_, value)| value).collect();
    assert_eq!(values, ["after"]);
}

#[derive(Debug, Clone)]
enum Step {
    Put(u8, u8),
    Delete(u8),
    Clear,
    Advance,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..20_u8, any::<u8>()).prop_map(|(key, value)| Step::Put(key, value)),
        2 => (0..20_u8).prop_map(Step::Delete),
        1 => Just(Step::Clear),
        3 => Just(Step::Advance),
    ]
}

proptest! {
    /// However batches and reads interleave, a capture returns the rows as of its start.
    #[test]
    fn capture_is_isolated_from_later_writes(
        before in proptest::collection::btree_map(0..20_u8, any::<u8>(), 0..15),
        steps in proptest::collection::vec(step(), 0..40),
    ) {
        let tables = tables();
        let account = subject("a");
        let mut batch = Batch::new();
        put_subject_index(&mut batch, &account, 1);
        for (key, value) in &before {
            put_row(&mut batch, &account, &[*key], Bytes::from(vec![*value; 4]));
        }
        tables.commit(&batch).expect("committed");
        tables.begin_capture(&account).expect("began");
        let mut captured = BTreeMap::new();
        let mut ended = false;
        for step in steps.iter().chain(std::iter::repeat_n(&Step::Advance, 30)) {
            let mut batch = Batch::new();
            match step {
                Step::Put(key, value) => put_row(&mut batch, &account, &[*key], Bytes::from(vec![*value; 4])),
                Step::Delete(key) => batch.delete([&keys::rows(&account)[..], &[*key]].concat()),
                Step::Clear => batch.delete_prefix(keys::rows(&account)),
                Step::Advance if ended => {}
                Step::Advance => {
                    let piece = tables.captured_rows(10).expect("advanced").expect("running");
                    ended = piece.is_last;
                    captured.extend(piece.rows.into_iter().map(|row| (row.key.to_vec(), row.value.to_vec())));
                }
            }
            tables.commit(&batch).expect("committed");
        }
        prop_assert!(ended);
        let expected = before.into_iter().map(|(key, value)| (vec![key], vec![value; 4])).collect();
        prop_assert_eq!(captured, expected);
    }
}
