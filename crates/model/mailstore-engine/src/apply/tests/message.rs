//! Messages.

use super::*;
use mailstore::command::BatchedStore;

fn batched(values: &[u32], operation: FlagOperation, flags: NamedFlags) -> BatchedStore {
    BatchedStore { uids: uids(values), operation, flags, unchanged_since: None }
}

/// Returns all rows but the counters, which hold the index of the last entry.
fn rows_without_counters(fixture: &Fixture) -> Vec<(Vec<u8>, bytes::Bytes)> {
    let mut rows = Vec::new();
    let scanned = ReadRows::scan(&fixture.rows, &[], &[u8::MAX; 2], &mut |key, value| {
        if key != crate::layout::key::COUNTERS {
            rows.push((key.to_vec(), value.clone()));
        }
        true
    });
    scanned.expect("intact rows");
    rows
}

#[test]
fn batch_has_the_results_and_rows_of_single_stores() {
    let deleted = || flags(&[SystemFlag::Deleted], &[]);
    let stores = vec![
        batched(&[1, 2], FlagOperation::Add, flags(&[SystemFlag::Seen], &["new"])),
        batched(&[2], FlagOperation::Add, deleted()),
        batched(&[2], FlagOperation::Add, deleted()),
        batched(&[1, 3, 9], FlagOperation::Replace, deleted()),
        batched(&[2], FlagOperation::Remove, deleted()),
        BatchedStore { unchanged_since: Some(ModSeq(1)), ..batched(&[3], FlagOperation::Remove, deleted()) },
    ];
    let [mut together, mut apart] = [(); 2].map(|()| {
        let mut fixture = Fixture::new();
        let history = Some(std::time::Duration::from_hours(24));
        fixture.policy = Some(EntryPolicy { history, ..EntryPolicy::default() });
        fixture.fill("INBOX", 3);
        fixture
    });
    let mailbox = apart.id("INBOX");
    let singly =
        stores.iter().map(|store| match apart.run(Command::Message(store.clone().in_mailbox(mailbox))) {
            Ok(Reply::Stored(stored)) => stored,
            other => panic!("{other:?}"),
        });
    let expected = Reply::StoredBatch(singly.collect());
    assert_eq!(together.run(Command::Message(MessageCommand::StoreBatch { mailbox, stores })), Ok(expected));
    assert_eq!(rows_without_counters(&together), rows_without_counters(&apart));
}

#[test]
fn batch_ends_at_a_rejection_and_its_retry_changes_nothing() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 2);
    let mailbox = fixture.id("INBOX");
    let seen = |uid: u32| batched(&[uid], FlagOperation::Add, flags(&[SystemFlag::Seen], &[]));
    let words: Vec<String> =
        (0..=mailstore::flags::KEYWORDS_MAX).map(|number| format!("k{number}")).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let too_many = batched(&[1], FlagOperation::Add, flags(&[], &words));
    let batch = |stores| Command::Message(MessageCommand::StoreBatch { mailbox, stores });
    assert_eq!(fixture.run(batch(vec![too_many.clone(), seen(2)])), Err(Rejection::TooManyKeywords));
    assert_eq!(fixture.run(batch(vec![seen(2); 65])), Err(Rejection::TooManyMessages));

    let mut entry = fixture.entry(batch(vec![seen(1), too_many, seen(2)]));
    entry.request = Some(RequestId { session: SessionId([1; 16]), sequence: 1, created: START });
    let first = fixture.apply(&entry).reply;
    assert!(matches!(&first, Ok(Reply::StoredBatch(results)) if results.len() == 1), "{first:?}");
    let inbox = fixture.find("INBOX").expect("INBOX");
    assert_eq!((inbox.unseen, inbox.keywords.len()), (1, 0));
    fixture.store("INBOX", &[1], FlagOperation::Remove, flags(&[SystemFlag::Seen], &[]));
    assert_eq!(fixture.apply(&entry).reply, first);
    assert_eq!(fixture.find("INBOX").expect("INBOX").unseen, 2);
}

#[test]
fn uids_are_never_reused() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.fill("INBOX", 3).uids, uids(&[1, 2, 3]));
    fixture.store("INBOX", &[2, 3], FlagOperation::Add, flags(&[SystemFlag::Deleted], &[]));
    assert_eq!(fixture.expunge("INBOX").uids, uids(&[2, 3]));
    assert_eq!(fixture.fill("INBOX", 1).uids, uids(&[4]));
}

#[test]
fn store_compares_per_message_and_raises_modseq_only_on_change() {
    let mut fixture = Fixture::new();
    let appended = fixture.fill("INBOX", 3);
    let seen = || flags(&[SystemFlag::Seen], &[]);
    let first = fixture.store("INBOX", &[2], FlagOperation::Add, seen());
    assert_eq!(first.modseq, ModSeq(appended.modseq.0 + 1));
    let since = ("INBOX", Some(appended.modseq));
    let second = fixture.store_since(since, &[1, 2, 3, 9], FlagOperation::Add, seen()).expect("accepted");
    assert_eq!(second.changed, uids(&[1, 3]));
    assert_eq!(second.modified, uids(&[2]));
    assert_eq!(second.missing, UidSet::new());
    let third = fixture.store("INBOX", &[1, 2, 3], FlagOperation::Add, seen());
    assert_eq!(third.changed, UidSet::new());
    assert_eq!(third.modseq, second.modseq);
    assert_eq!(fixture.find("INBOX").expect("INBOX").unseen, 0);
}

#[test]
fn keywords_are_mapped_by_name() {
    let mut fixture = Fixture::new();
    fixture.append("Sent", vec![message(1, flags(&[], &["x", "y"]))]).expect("within limits");
    fixture.append("INBOX", vec![message(1, flags(&[], &["Y"]))]).expect("within limits");
    fixture.copy("INBOX", &[1], "Sent").expect("within limits");
    let sent = fixture.find("Sent").expect("Sent");
    assert_eq!(sent.keywords, ["x", "y"].map(|text| Keyword::new(text).expect("an atom")));
    let states = read::states(&fixture.rows, sent.id, &uids(&[2])).expect("intact rows");
    assert_eq!(states[0].flags, FlagBits::keyword(1));
}

#[test]
fn copy_is_all_or_nothing() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 30);
    let before = read::state_hash(&fixture.rows);
    let all: Vec<u32> = (1..=30).collect();
    assert_eq!(fixture.copy("INBOX", &all, "Sent"), Err(Rejection::OverQuota));
    assert_ne!(read::state_hash(&fixture.rows), before, "the applied index still advances");
    assert_eq!(fixture.find("Sent").expect("Sent").messages, 0);
    let copied = fixture.copy("INBOX", &all[..20], "Sent").expect("within limits");
    assert_eq!((copied.source.len(), copied.uids.len()), (20, 20));
    assert_eq!(fixture.copy("INBOX", &[1], "none"), Err(Rejection::NoSuchMailbox));
}

/// RFC 8508 §3.4: atomic, and only the net usage counts.
#[test]
fn replace_charges_only_size_difference() {
    let mut fixture = Fixture::new();
    let sized = |size| message(size, flags(&[], &[]));
    fixture.append("INBOX", vec![sized(9_000)]).expect("within limits");
    let mailbox = fixture.id("INBOX");
    let mut replace = |uid, target: &str, size| {
        fixture.run(Command::Message(MessageCommand::Replace {
            mailbox,
            uid: Uid::new(uid).expect("a UID"),
            target: name(target),
            message: sized(size),
        }))
    };
    assert_eq!(replace(1, "none", 1), Err(Rejection::NoSuchMailbox));
    assert_eq!(replace(2, "INBOX", 1), Err(Rejection::NoSuchMessage));
    assert_eq!(replace(1, "INBOX", 10_001), Err(Rejection::OverQuota));
    let replaced = replace(1, "INBOX", 10_000);
    assert!(matches!(&replaced, Ok(Reply::Appended(appended)) if appended.uids == uids(&[2])));
    assert!(replace(2, "Sent", 10).is_ok());
    assert_eq!(replace(2, "Sent", 10), Err(Rejection::NoSuchMessage));
    let messages = |text: &str| fixture.find(text).map_or(0, |mailbox| mailbox.messages);
    assert_eq!((messages("INBOX"), messages("Sent")), (0, 1));
    fixture.append("INBOX", vec![sized(9_990)]).expect("the replaced messages' quota was freed");
}

/// RFC 9208 §4.3.1. Less than one unit of STORAGE may remain, which clients cannot see.
#[test]
fn reaching_quota_is_reported() {
    let mut fixture = Fixture::new();
    assert!(!fixture.fill("INBOX", 49).quota_reached);
    assert!(fixture.fill("INBOX", 1).quota_reached, "the last of 50 messages");
    assert!(fixture.r#move("INBOX", &[1], "Sent").quota_reached);
    let mut fixture = Fixture::new();
    let mut append = |size| {
        let appended = fixture.append("INBOX", vec![message(size, flags(&[], &[]))]);
        appended.expect("within limits").quota_reached
    };
    assert!(!append(10_000 - 1024));
    assert!(append(1));
}

#[test]
fn a_delivery_reaches_all_mailboxes_or_none() {
    let mut fixture = Fixture::new();
    let copy = |mailbox: &str, create| DeliveredCopy {
        mailbox: name(mailbox),
        message: message(100, flags(&[], &[])),
        create,
    };
    let mut deliver = |copies: Vec<DeliveredCopy>| {
        let delivery = MessageCommand::Deliver(NewDelivery { copies, ..NewDelivery::default() });
        let delivered = fixture.run(Command::Message(delivery));
        let messages = |text: &str| fixture.find(text).map_or(0, |mailbox| mailbox.messages);
        (delivered, [messages("INBOX"), messages("Sent"), messages("new")])
    };
    let refused = deliver(vec![copy("INBOX", true), copy("new", true), copy("none", false)]);
    assert_eq!(refused, (Err(Rejection::NoSuchMailbox), [0, 0, 0]));
    let delivered = deliver(vec![copy("INBOX", true), copy("Sent", false), copy("new", true)]);
    assert_eq!(delivered, (Ok(Reply::Done), [1, 1, 1]));
}

#[test]
fn move_within_a_mailbox_gives_new_uids() {
    let mut fixture = Fixture::new();
    let appended = fixture.fill("INBOX", 3);
    let moved = fixture.r#move("INBOX", &[1, 3], "INBOX");
    assert_eq!((moved.source, moved.uids), (uids(&[1, 3]), uids(&[4, 5])));
    let inbox = fixture.find("INBOX").expect("INBOX");
    assert_eq!((inbox.messages, inbox.recent, inbox.size_bytes), (3, 3, 30));
    let changes = read::changes(&fixture.rows, &MailboxRef::Id(inbox.id), appended.modseq);
    let changes = changes.expect("intact rows").expect("INBOX");
    assert_eq!(changes.vanished, Vanished::Exactly(uids(&[1, 3])));
    assert_eq!(changes.changed.len(), 2);
}

#[test]
fn expunged_messages_stay_readable_for_a_while() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 2);
    fixture.store("INBOX", &[1], FlagOperation::Add, flags(&[SystemFlag::Deleted], &[]));
    fixture.expunge("INBOX");
    let id = fixture.id("INBOX");
    let readable = |fixture: &Fixture| {
        let records = read::messages(&fixture.rows, id, &uids(&[1, 2, 3]), 10).expect("intact rows");
        let mut blobs = 0;
        read::live_blobs(&fixture.rows, &mut |_| blobs += 1).expect("intact rows");
        (records.len(), blobs)
    };
    assert_eq!(readable(&fixture), (2, 2));
    fixture.time.0 += 14 * 60_000;
    fixture.fill("INBOX", 0);
    assert_eq!(readable(&fixture), (2, 2));
    fixture.time.0 += 2 * 60_000;
    fixture.fill("INBOX", 0);
    assert_eq!(readable(&fixture), (1, 1));
}

/// A scan of a mailbox continues with the messages that existed when it started.
#[test]
fn records_include_messages_expunged_during_scan() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 6);
    let id = fixture.id("INBOX");
    let began = read::changes(&fixture.rows, &MailboxRef::Id(id), ModSeq::ZERO);
    let mut messages = began.expect("intact rows").expect("INBOX").changed;
    messages.retain(|message| message.uid.get() != 4);
    let deleted = flags(&[SystemFlag::Deleted], &[]);
    fixture.store("INBOX", &[1, 3, 6], FlagOperation::Add, deleted);
    fixture.expunge("INBOX");
    fixture.fill("INBOX", 1);
    let found = |fixture: &Fixture| {
        let mut found = Vec::new();
        let visited = read::with_records(&fixture.rows, id, &messages, &mut |message, record| {
            assert_eq!((message.uid, message.flags), (record.uid, FlagBits::EMPTY));
            found.push(record.uid.get());
        });
        visited.expect("intact rows");
        found
    };
    assert_eq!(found(&fixture), [2, 5, 1, 3, 6]);
    fixture.time.0 += 16 * 60_000;
    fixture.fill("INBOX", 0);
    assert_eq!(found(&fixture), [2, 5], "the other records are pruned");
}

#[test]
fn recent_is_claimed_once() {
    // RFC 3501 §2.3.2.
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 5);
    let mailbox = fixture.id("INBOX");
    let claim = |below: Option<u32>| {
        let below = below.and_then(Uid::new);
        Command::Message(MessageCommand::ClaimRecent { mailbox, below })
    };
    let first = |uid: u32| Ok(Reply::RecentClaimed { first: Uid::new(uid) });
    assert_eq!(fixture.run(claim(Some(3))), first(1));
    assert_eq!(fixture.find("INBOX").expect("INBOX").recent, 3);
    assert_eq!(fixture.run(claim(Some(3))), first(0));
    assert_eq!(fixture.run(claim(None)), first(3));
    assert_eq!(fixture.run(claim(None)), first(0));
    fixture.fill("INBOX", 1);
    assert_eq!(fixture.run(claim(None)), first(6));
}
