//! The mailbox tree.

use super::*;

#[test]
fn recreated_mailbox_has_greater_uid_validity() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("a new name");
    let first = fixture.find("a").expect("a").uid_validity;
    fixture.delete("a").expect("a deletion");
    fixture.create("a").expect("a free name");
    assert!(fixture.find("a").expect("a").uid_validity > first);
}

/// A mailbox created by a lost change had a UIDVALIDITY that is not recorded here.
#[test]
fn renewed_uid_validity_exceeds_any_lost_value() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 2);
    let before = fixture.find("INBOX").expect("INBOX");
    let lost = before.uid_validity.get() + 50;
    fixture.time = Timestamp(fixture.time.0 + 60_000);
    fixture.run(Command::Account(AccountCommand::RenewUidValidity)).expect("renewed");
    let after = ["INBOX", "Sent"].map(|name| fixture.find(name).expect("a mailbox"));
    assert!(after.iter().all(|mailbox| mailbox.uid_validity.get() > lost));
    assert_ne!(after[0].uid_validity, after[1].uid_validity);
    assert!(after[0].highest_modseq > before.highest_modseq);
    assert_eq!((after[0].messages, after[0].uid_next), (2, before.uid_next));
    fixture.create("a").expect("a new name");
    let newest = after.iter().map(|mailbox| mailbox.uid_validity).max();
    assert!(Some(fixture.find("a").expect("a").uid_validity) > newest);
}

#[test]
fn create_adds_parents_and_rejects_existing_name() {
    let mut fixture = Fixture::new();
    fixture.create("a/b/c").expect("a new name");
    assert_eq!(fixture.names(), ["INBOX", "Sent", "a", "a/b", "a/b/c"]);
    assert_eq!(fixture.create("a/b"), Err(Rejection::MailboxExists));
    assert_eq!(fixture.create("inbox"), Err(Rejection::MailboxExists));
}

#[test]
fn special_use_belongs_to_one_mailbox() {
    let mut fixture = Fixture::new();
    let create = |text: &str| MailboxCommand::Create { name: name(text), special_use: SpecialUse::SENT };
    assert_eq!(fixture.mailbox_command(create("x")), Err(Rejection::SpecialUseTaken));
    assert_eq!(fixture.names(), ["INBOX", "Sent"]);
    fixture.delete("Sent").expect("a deletion");
    assert!(fixture.mailbox_command(create("x")).is_ok());
}

#[test]
fn deleting_a_mailbox_with_children_leaves_a_level() {
    // RFC 3501 §6.3.4.
    let mut fixture = Fixture::new();
    fixture.create("a/b").expect("a new name");
    fixture.fill("a", 2);
    fixture.delete("a").expect("a deletion");
    assert_eq!(fixture.names(), ["INBOX", "Sent", "a/b"]);
    assert_eq!(fixture.delete("a"), Err(Rejection::MailboxHasChildren));
    assert_eq!(fixture.delete("none"), Err(Rejection::NoSuchMailbox));
    assert_eq!(fixture.delete("INBOX"), Err(Rejection::Inbox));
    let usage = read::quota(&fixture.rows).expect("intact rows").expect("an account").usage;
    assert_eq!((usage.messages, usage.storage_bytes), (0, 0));
}

#[test]
fn rename_moves_whole_subtree() {
    let mut fixture = Fixture::new();
    fixture.create("a/b/c").expect("a new name");
    fixture.create("ab").expect("a new name");
    let id = fixture.id("a/b/c");
    fixture.rename("a", "x/y").expect("a free name");
    assert_eq!(fixture.names(), ["INBOX", "Sent", "ab", "x", "x/y", "x/y/b", "x/y/b/c"]);
    assert_eq!(fixture.id("x/y/b/c"), id);
    assert_eq!(fixture.rename("x", "x/z"), Err(Rejection::RenameBelowItself));
    assert_eq!(fixture.rename("x", "ab"), Err(Rejection::MailboxExists));
    assert_eq!(fixture.rename("none", "z"), Err(Rejection::NoSuchMailbox));
    assert_eq!(fixture.rename("ab", "INBOX"), Err(Rejection::Inbox));
}

#[test]
fn rename_of_inbox_leaves_it_empty() {
    // RFC 3501 §6.3.5: inferiors of INBOX stay.
    let mut fixture = Fixture::new();
    fixture.create("INBOX/kept").expect("a new name");
    fixture.fill("INBOX", 3);
    let before = fixture.find("INBOX").expect("INBOX");
    fixture.rename("INBOX", "old").expect("a free name");
    let (inbox, old) = (fixture.find("INBOX").expect("INBOX"), fixture.find("old").expect("old"));
    assert_eq!((inbox.messages, old.messages), (0, 3));
    assert!(inbox.uid_validity > before.uid_validity);
    assert_eq!(old.uid_validity, before.uid_validity);
    assert!(fixture.find("INBOX/kept").is_some());
}

/// RFC 8474 §4.
#[test]
fn moving_inbox_keeps_its_identity() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 3);
    fixture.store("INBOX", &[2], FlagOperation::Add, flags(&[SystemFlag::Seen], &["Work"]));
    let (before, usage) = (fixture.find("INBOX").expect("INBOX"), fixture.usage());
    let moved = fixture.mailbox_command(MailboxCommand::MoveInbox { to: name("a/old") });
    assert_eq!(moved, Ok(Reply::Done));
    let (inbox, old) = (fixture.find("INBOX").expect("INBOX"), fixture.find("a/old").expect("created"));
    assert_eq!(
        (inbox.id, inbox.uid_validity, inbox.uid_next),
        (before.id, before.uid_validity, before.uid_next)
    );
    assert_eq!((inbox.messages, old.messages, old.unseen), (0, 3, 2));
    assert_eq!((old.keywords, fixture.usage()), (before.keywords, usage));
    assert_eq!(fixture.names(), ["INBOX", "Sent", "a", "a/old"]);
}

/// RFC 9208 §5.3: every way of creating a mailbox counts, and a rejected command leaves nothing behind.
#[test]
fn mailbox_quota_is_enforced() {
    let mut fixture = Fixture::new();
    fixture.limit_mailboxes(Some(4));
    let refused = Err(Rejection::OverQuota);
    assert_eq!(fixture.create("a/b/c"), refused, "two fit, three do not");
    assert_eq!(fixture.names(), ["INBOX", "Sent"]);
    fixture.create("a/b").expect("two fit");
    assert_eq!(fixture.create("c"), refused);
    assert_eq!(fixture.rename("INBOX", "old"), refused, "INBOX would be recreated");
    assert_eq!(fixture.rename("a/b", "c/b"), refused, "its parent is missing");
    fixture.rename("a/b", "c").expect("as many as before");
    let delivery = |create| MessageCommand::Append {
        mailbox: name("new"),
        messages: vec![message(1, flags(&[], &[]))],
        create,
    };
    assert_eq!(fixture.run(Command::Message(delivery(true))), refused);
    fixture.delete("a").expect("a deletion");
    fixture.run(Command::Message(delivery(true))).expect("one fits");
    assert_eq!(fixture.names(), ["INBOX", "Sent", "c", "new"]);
    let quota = read::quota(&fixture.rows).expect("intact rows").expect("an account");
    assert_eq!((quota.mailboxes, quota.limits.mailboxes), (4, Some(4)));
}

#[test]
fn lowered_limit_keeps_existing_mailboxes() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("no limit yet");
    fixture.limit_mailboxes(Some(1));
    fixture.rename("a", "b").expect("no more than before");
    fixture.delete("b").expect("a deletion");
    assert_eq!(fixture.create("b"), Err(Rejection::OverQuota), "still more than one");
    fixture.limit_mailboxes(None);
    fixture.create("b").expect("no limit any more");
}

/// The administrator chooses both, and a new account must have an INBOX.
#[test]
fn initial_mailboxes_bypass_mailbox_quota() {
    let mut rows = MemoryRows::new();
    let account = NewAccount {
        address: Address::parse("small@example.org").expect("an address"),
        credentials: Credentials::default(),
        limits: QuotaLimits { mailboxes: Some(0), ..QuotaLimits::default() },
        mailboxes: vec![(name("Sent"), SpecialUse::SENT)],
    };
    let mut run = |index, command| {
        let entry = Fixture::new().entry(command);
        apply(&mut rows, index, &entry).expect("intact rows").reply
    };
    let create = Command::Account(AccountCommand::Create(account));
    assert_eq!(run(1, create), Ok(Reply::Done));
    let third = Command::Mailbox(MailboxCommand::Create { name: name("a"), special_use: SpecialUse::NONE });
    assert_eq!(run(2, third), Err(Rejection::OverQuota));
}
