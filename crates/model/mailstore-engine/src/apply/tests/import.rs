//! Untracked imports.

mod tracked;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;
use mailstore::flags::KEYWORDS_MAX;
use mailstore::ids::UidValidity;
use mailstore::import::{ImportCommand, ImportReply, ImportedMailbox, ImportedMessage, Uidl};
use mailstore::limits::IMPORT_UIDS_RESERVED;
use mailstore::mailbox::Mailbox;
use mailstore::script::{Script, ScriptName};

const VALIDITY: u32 = 77;

fn uid(number: u32) -> Uid {
    Uid::new(number).expect("nonzero")
}

/// A mailbox at the source.
fn source_mailbox(text: &str, uid_next: u32) -> ImportedMailbox {
    ImportedMailbox {
        name: name(text),
        special_use: SpecialUse::NONE,
        subscribed: true,
        uid_validity: UidValidity::new(VALIDITY),
        uid_next: Uid::new(uid_next),
        highest_modseq: ModSeq::ZERO,
    }
}

/// A message whose attributes all derive from its number.
fn numbered(number: u32) -> ImportedMessage {
    let flag = SystemFlag::ALL[number as usize % SystemFlag::ALL.len()];
    ImportedMessage {
        message: NewMessage {
            blob: BlobId::of(&number.to_be_bytes()),
            ..message(number, flags(&[flag], &[]))
        },
        uid: Uid::new(number),
        saved: Some(Timestamp(u64::from(number))),
        uidl: Uidl::parse(&format!("{VALIDITY}.{number}")).map(|uidl| uidl.at(number)),
        joined_thread: None,
    }
}

impl Fixture {
    fn without_limits() -> Self {
        let mut fixture = Self::new();
        fixture.limit_mailboxes(None);
        fixture
    }

    fn import(&mut self, command: ImportCommand) -> Result<ImportReply, Rejection> {
        match self.run(Command::Import(command))? {
            Reply::Imported(reply) => Ok(reply),
            other => panic!("{other:?}"),
        }
    }

    fn import_mailbox(&mut self, mailbox: ImportedMailbox) -> ImportReply {
        self.import(ImportCommand::Mailbox(mailbox)).expect("accepted")
    }

    fn import_messages(&mut self, text: &str, numbers: &[u32]) -> ImportReply {
        let messages = numbers.iter().map(|number| numbered(*number)).collect();
        let mailbox = self.id(text);
        let imported = self.import(ImportCommand::Messages { mailbox, messages });
        imported.expect("accepted")
    }

    fn import_changes(&mut self, text: &str, flags: Vec<(Uid, NamedFlags)>, gone: UidSet) {
        let mailbox = self.id(text);
        let changes = ImportCommand::Changes { mailbox, flags, gone };
        assert_eq!(self.run(Command::Import(changes)), Ok(Reply::Done));
    }

    fn mailbox(&self, text: &str) -> Mailbox {
        self.find(text).expect("a mailbox")
    }

    /// The UIDs and flags of messages that changed after a modification sequence.
    fn changed_since(&self, text: &str, since: u64) -> Vec<(u32, FlagBits)> {
        let changes = read::changes(&self.rows, &MailboxRef::Name(name(text)), ModSeq(since));
        let changed = changes.expect("intact rows").expect("a mailbox").changed;
        changed.iter().map(|state| (state.uid.get(), state.flags)).collect()
    }

    fn uids_in(&self, text: &str) -> Vec<u32> {
        self.changed_since(text, 0).into_iter().map(|(uid, _)| uid).collect()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn any_batching_gives_same_mailbox(
        numbers in btree_set(1_u32..5_000, 1..80),
        batches in vec((any::<Index>(), any::<Index>(), any::<bool>()), 0..12),
    ) {
        let numbers: Vec<u32> = numbers.into_iter().collect();
        let mut fixture = Fixture::without_limits();
        fixture.import_mailbox(source_mailbox("INBOX", 5_000));
        let (mut arrived, mut modseq) = (BTreeSet::new(), ModSeq::ZERO);
        for (one, other, arrives) in batches {
            let (one, other) = (one.index(numbers.len()), other.index(numbers.len()));
            let batch = &numbers[one.min(other)..=one.max(other)];
            prop_assert_eq!(fixture.import_messages("INBOX", batch).imported, uids(batch));
            if arrives {
                arrived.extend(fixture.fill("INBOX", 1).uids.iter().map(Uid::get));
            }
            let now = fixture.mailbox("INBOX").highest_modseq;
            prop_assert!(now >= modseq);
            modseq = now;
        }
        let reply = fixture.import_messages("INBOX", &numbers);
        prop_assert!(reply.preserves_uids && reply.uid_validity.get() == VALIDITY);
        let id = reply.mailbox;
        let all: Vec<u32> = numbers.iter().chain(&arrived).copied().collect();
        prop_assert_eq!(fixture.uids_in("INBOX"), all.clone());
        let records = read::messages(&fixture.rows, id, &uids(&numbers), usize::MAX).expect("intact rows");
        for (record, number) in records.iter().zip(&numbers) {
            let expected = numbered(*number);
            prop_assert_eq!((record.blob, record.size), (expected.message.blob, *number));
            prop_assert_eq!(Some(record.saved), expected.saved);
        }
        let uidls = read::uidls(&fixture.rows, id, &uids(&all)).expect("intact rows");
        let named = numbers.iter().filter_map(|number| Some((uid(*number), numbered(*number).uidl?)));
        prop_assert_eq!(uidls, named.collect::<BTreeMap<_, _>>());
        let mailbox = fixture.mailbox("INBOX");
        prop_assert_eq!(mailbox.messages as usize, all.len());
        prop_assert_eq!(mailbox.recent as usize, arrived.len());
        // Repeating the import is a no-op.
        prop_assert_eq!(fixture.import_messages("INBOX", &numbers), reply);
        prop_assert_eq!(fixture.mailbox("INBOX"), mailbox);
    }
}

/// RFC 7162 §3.1.2.1, RFC 9051 §2.3.1.1: a client that knows the mailbox from the source sees no change.
#[test]
fn mailbox_keeps_source_identifiers() {
    let mut fixture = Fixture::new();
    let before = fixture.import_mailbox(source_mailbox("Work/2025", 1_000));
    assert_eq!(before.imported, UidSet::new());
    fixture.import_messages("Work/2025", &[5, 900]);
    let whole = ImportedMailbox { highest_modseq: ModSeq(4_321), ..source_mailbox("Work/2025", 1_001) };
    let reply = fixture.import_mailbox(whole.clone());
    assert_eq!((reply.imported, reply.preserves_uids), (uids(&[5, 900]), true));
    let mailbox = fixture.mailbox("Work/2025");
    assert_eq!(mailbox.uid_validity.get(), VALIDITY);
    assert_eq!((mailbox.uid_next, mailbox.highest_modseq), (Uid::new(1_001), ModSeq(4_321)));
    assert!(fixture.changed_since("Work/2025", 4_321).is_empty());
    assert_eq!(fixture.changed_since("Work/2025", 4_320).len(), 2);
    fixture.import_mailbox(whole);
    assert_eq!(fixture.mailbox("Work/2025"), mailbox);
    // A mailbox created later has a greater UIDVALIDITY than any that clients may have seen here.
    fixture.create("new").expect("accepted");
    assert!(fixture.mailbox("new").uid_validity > mailbox.uid_validity);
    let arrived = fixture.fill("Work/2025", 1);
    assert!(arrived.uids.first() > mailbox.uid_next && arrived.modseq > mailbox.highest_modseq);
    assert_eq!(fixture.mailbox("Work/2025").recent, 1);
}

/// Local changes must reach clients that know the mailbox from the source.
#[test]
fn locally_changed_mailbox_exceeds_source_modseq() {
    let mut fixture = Fixture::new();
    fixture.import_mailbox(source_mailbox("INBOX", 10));
    fixture.import_messages("INBOX", &[1, 2]);
    fixture.store("INBOX", &[2], FlagOperation::Replace, flags(&[SystemFlag::Draft], &[]));
    fixture.import_mailbox(ImportedMailbox { highest_modseq: ModSeq(500), ..source_mailbox("INBOX", 10) });
    assert!(fixture.mailbox("INBOX").highest_modseq > ModSeq(500));
    assert_eq!(fixture.changed_since("INBOX", 500).len(), 2);
}

#[test]
fn uid_is_never_reused_for_another_message() {
    let mut fixture = Fixture::new();
    fixture.import_mailbox(source_mailbox("INBOX", 10));
    let arrived = fixture.fill("INBOX", 1).uids.first().expect("one").get();
    assert_eq!(arrived, 11 + IMPORT_UIDS_RESERVED);
    // Mail keeps arriving at the source during the import.
    assert!(fixture.import_messages("INBOX", &[9, 10, arrived - 1]).preserves_uids);
    let reply = fixture.import_messages("INBOX", &[arrived - 1, arrived, arrived + 1]);
    assert!(!reply.preserves_uids && reply.uid_validity.get() > VALIDITY);
    assert_eq!(reply.imported, uids(&[arrived - 1, arrived + 1, arrived + 2]));
    let all = [9, 10, arrived - 1, arrived, arrived + 1, arrived + 2];
    assert_eq!(fixture.uids_in("INBOX"), all);
    let again = fixture.import_messages("INBOX", &[arrived, arrived + 1]);
    assert_eq!(again.imported, uids(&[arrived + 1, arrived + 2]));
    assert_eq!(again.uid_validity, reply.uid_validity);
    assert_eq!(fixture.uids_in("INBOX"), all);
}

#[test]
fn mailbox_in_use_keeps_its_uids() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 3);
    let before = fixture.mailbox("INBOX");
    let reply = fixture.import_mailbox(source_mailbox("INBOX", 10));
    assert!(!reply.preserves_uids);
    assert_eq!(reply.uid_validity, before.uid_validity);
    assert_eq!(fixture.import_messages("INBOX", &[2, 4]).imported, uids(&[5, 7]));
    assert_eq!(fixture.uids_in("INBOX"), [1, 2, 3, 5, 7]);
    // Another source, and the first one again.
    let other =
        ImportedMailbox { uid_validity: UidValidity::new(VALIDITY + 1), ..source_mailbox("INBOX", 3) };
    fixture.import_mailbox(other);
    assert_eq!(fixture.import_messages("INBOX", &[2]).imported.len(), 1);
    assert_eq!(fixture.import_mailbox(source_mailbox("INBOX", 10)).imported, uids(&[2, 4]));
    fixture.import_messages("INBOX", &[2, 4]);
    assert_eq!(fixture.mailbox("INBOX").messages, 6);
}

#[test]
fn messages_without_uids_get_next_uids() {
    let mut fixture = Fixture::new();
    let plain = ImportedMailbox { uid_validity: None, uid_next: None, ..source_mailbox("mbox", 1) };
    let reply = fixture.import_mailbox(plain);
    let messages = [7, 3].map(|number| ImportedMessage { uid: None, ..numbered(number) });
    let command = ImportCommand::Messages { mailbox: reply.mailbox, messages: messages.to_vec() };
    let reply = fixture.import(command).expect("accepted");
    assert_eq!((reply.imported, reply.uid_next), (uids(&[1, 2]), Uid::new(3)));
    assert!(reply.preserves_uids);
    let records = read::messages(&fixture.rows, reply.mailbox, &uids(&[1, 2]), 2).expect("intact rows");
    assert_eq!(records.iter().map(|record| record.size).collect::<Vec<_>>(), [7, 3]);
    assert_eq!(fixture.mailbox("mbox").recent, 0);
}

#[test]
fn source_changes_affect_only_imported_messages() {
    let mut fixture = Fixture::new();
    fixture.import_mailbox(source_mailbox("INBOX", 10));
    fixture.import_messages("INBOX", &[1, 2, 3, 4]);
    let arrived = fixture.fill("INBOX", 1).uids.first().expect("one").get();
    let flagged = flags(&[SystemFlag::Flagged], &["$Work"]);
    fixture.import_changes(
        "INBOX",
        vec![(uid(2), flagged.clone()), (uid(arrived), flagged)],
        UidSet::range(uid(3), Uid::MAX),
    );
    assert_eq!(fixture.uids_in("INBOX"), [1, 2, arrived]);
    let states = fixture.changed_since("INBOX", 0);
    let expected = FlagBits::system(SystemFlag::Flagged).with(FlagBits::keyword(0));
    assert_eq!((states[1].1, states[2].1), (expected, FlagBits::EMPTY));
    // Expunged messages are not imported again, on whichever side they were removed.
    fixture.store("INBOX", &[1], FlagOperation::Add, flags(&[SystemFlag::Deleted], &[]));
    fixture.expunge("INBOX");
    fixture.import_messages("INBOX", &[1, 2, 3, 4]);
    assert_eq!(fixture.uids_in("INBOX"), [2, arrived]);
}

#[test]
fn excess_keywords_are_dropped_and_message_is_kept() {
    let mut fixture = Fixture::new();
    fixture.import_mailbox(source_mailbox("INBOX", 10));
    let names: Vec<String> = (0..KEYWORDS_MAX + 3).map(|number| format!("k{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut message = numbered(1);
    message.message.flags = flags(&[SystemFlag::Seen], &names);
    let command = ImportCommand::Messages { mailbox: fixture.id("INBOX"), messages: vec![message] };
    assert_eq!(fixture.import(command).expect("accepted").keywords_dropped, 3);
    let mailbox = fixture.mailbox("INBOX");
    assert_eq!((mailbox.messages, mailbox.keywords.len()), (1, KEYWORDS_MAX));
}

/// RFC 6154 §3.
#[test]
fn special_use_moves_to_imported_mailbox() {
    let mut fixture = Fixture::new();
    let sent = |text| ImportedMailbox { special_use: SpecialUse::SENT, ..source_mailbox(text, 10) };
    fixture.import_mailbox(sent("Sent Items"));
    let uses = |fixture: &Fixture| ["Sent", "Sent Items"].map(|text| fixture.mailbox(text).special_use);
    assert_eq!(uses(&fixture), [SpecialUse::NONE, SpecialUse::SENT]);
    let tree = read::mailbox_tree(&fixture.rows).expect("intact rows").entries;
    let subscribed = tree.iter().filter(|entry| entry.subscribed);
    let subscribed: Vec<_> = subscribed.map(|entry| entry.name.as_str()).collect();
    assert_eq!(subscribed, ["INBOX", "Sent Items"]);
    fixture.fill("Sent Items", 1);
    fixture.import_mailbox(sent("Sent"));
    assert_eq!(uses(&fixture), [SpecialUse::NONE, SpecialUse::SENT]);
}

#[test]
fn imported_script_does_not_overwrite_existing_one() {
    let mut fixture = Fixture::new();
    let script = |text| ScriptName::parse(text).expect("a name");
    let mut import = |content: &'static str| {
        let new = Script { name: script("main"), content: Bytes::from_static(content.as_bytes()) };
        fixture.run(Command::Import(ImportCommand::Script(new)))
    };
    for content in ["keep;", "stop;", "stop;"] {
        assert_eq!(import(content), Ok(Reply::Done));
    }
    let content = |text| read::script(&fixture.rows, &script(text)).expect("intact rows");
    assert_eq!(content("main").as_deref(), Some(b"stop;".as_slice()));
    assert_eq!(content("main (1)").as_deref(), Some(b"keep;".as_slice()));
    assert_eq!(content("main (2)"), None);
}

/// The account must remain usable after an import.
#[test]
fn import_leaves_uid_and_modseq_headroom() {
    let mut fixture = Fixture::new();
    let mailbox = ImportedMailbox {
        uid_validity: UidValidity::new(u32::MAX),
        highest_modseq: ModSeq(u64::MAX),
        ..source_mailbox("INBOX", 10)
    };
    assert!(!fixture.import_mailbox(mailbox).preserves_uids);
    fixture.create("new").expect("UIDVALIDITY values remain");
    fixture.fill("INBOX", 1);
    let refused = fixture.import(ImportCommand::Mailbox(source_mailbox("new", u32::MAX)));
    assert_eq!(refused, Err(Rejection::UidsExhausted));
}
