//! Undelete.

use std::time::Duration;

use super::*;
use mailstore::annotation::Annotate;
use mailstore::reply::Restored;
use mailstore::undelete::{FoundDeleted, SelfServicePolicy, UndeleteCommand};

const DELETED_MAILBOX: MailboxId = MailboxId::DELETED;

fn no_self_service() -> SelfServicePolicy {
    SelfServicePolicy::default()
}

fn owner(purge: bool) -> SelfServicePolicy {
    let mailbox = Some(name("Recover"));
    SelfServicePolicy { mailbox, purge }
}

impl Fixture {
    /// Expunges messages and retains them.
    fn discard(&mut self, text: &str, values: &[u32], self_service: &SelfServicePolicy) {
        let deleted = flags(&[SystemFlag::Deleted], &[]);
        self.store(text, values, FlagOperation::Add, deleted);
        let (mailbox, uids) = (self.id(text), Some(uids(values)));
        let expunge = Command::Message(MessageCommand::Expunge { mailbox, uids });
        let reply = self.run(expunge.with_undelete(self_service));
        assert!(matches!(reply, Ok(Reply::Expunged(gone)) if gone.uids == super::uids(values)));
    }

    /// Deletes a mailbox and retains its messages.
    fn discard_mailbox(&mut self, text: &str) {
        let delete = Command::Mailbox(MailboxCommand::Delete { name: name(text) });
        assert_eq!(self.run(delete.with_undelete(&no_self_service())), Ok(Reply::Done));
    }

    fn deleted(&self, mailbox: Option<&str>) -> FoundDeleted {
        let mailbox = mailbox.map(name);
        read::deleted(&self.rows, mailbox.as_ref(), Timestamp(0), Timestamp(u64::MAX)).expect("intact rows")
    }

    /// Restores the deleted mail of one mailbox, or of all.
    fn restore(&mut self, mailbox: Option<&str>) -> Result<Restored, Rejection> {
        let found = self.deleted(mailbox);
        let restore = UndeleteCommand::Restore {
            messages: found.messages,
            mailboxes: found.mailboxes.iter().map(|mailbox| mailbox.id).collect(),
        };
        match self.run(Command::Undelete(restore))? {
            Reply::Restored(restored) => Ok(restored),
            other => panic!("{other:?}"),
        }
    }

    fn count(&self, id: MailboxId) -> u32 {
        let mailbox = read::mailbox(&self.rows, &MailboxRef::Id(id)).expect("intact rows");
        mailbox.map_or(0, |mailbox| mailbox.messages)
    }
}

#[test]
fn expunged_message_is_restored_under_new_uid() {
    let mut fixture = Fixture::new();
    let marked = flags(&[SystemFlag::Flagged], &["$Work"]);
    fixture.append("Sent", vec![message(7, marked)]).expect("within limits");
    fixture.fill("Sent", 2);
    fixture.discard("Sent", &[1, 2], &no_self_service());
    assert_eq!((fixture.usage(), fixture.count(DELETED_MAILBOX)), ((1, 10), 2));
    assert_eq!(fixture.names(), ["INBOX", "Sent"]);
    assert_eq!(fixture.deleted(Some("Sent")).messages, uids(&[1, 2]));
    assert_eq!(fixture.deleted(Some("INBOX")).messages, uids(&[]));
    let restored = fixture.restore(None).expect("within limits");
    assert_eq!((restored.messages, restored.mailboxes), (2, Vec::new()));
    assert_eq!((fixture.usage(), fixture.count(DELETED_MAILBOX)), ((3, 27), 0));
    let sent = fixture.find("Sent").expect("Sent");
    assert_eq!((sent.messages, sent.deleted), (3, 0));
    let states = read::states(&fixture.rows, sent.id, &uids(&[4])).expect("intact rows");
    let expected = FlagBits::system(SystemFlag::Flagged).with(FlagBits::keyword(0));
    assert_eq!(states[0].flags, expected);
}

#[test]
fn only_deletions_are_retained() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 4);
    fixture.r#move("INBOX", &[1], "Sent");
    let mailbox = fixture.id("INBOX");
    let replace = Command::Message(MessageCommand::Replace {
        mailbox,
        uid: Uid::new(2).expect("nonzero"),
        target: name("INBOX"),
        message: message(1, flags(&[], &[])),
    });
    assert!(fixture.run(replace.with_undelete(&no_self_service())).is_ok());
    let deleted = flags(&[SystemFlag::Deleted], &[]);
    fixture.store("INBOX", &[3], FlagOperation::Add, deleted);
    fixture.expunge("INBOX");
    assert_eq!(fixture.deleted(None), FoundDeleted::default());
}

#[test]
fn deleted_mailbox_is_restored_with_its_properties() {
    let mut fixture = Fixture::new();
    fixture.fill("Sent", 3);
    fixture.discard("Sent", &[1], &no_self_service());
    let before = fixture.find("Sent").expect("Sent");
    fixture.discard_mailbox("Sent");
    assert_eq!(fixture.usage(), (0, 0));
    let subscribe = MailboxCommand::Subscribe { name: name("Sent"), subscribed: false };
    assert_eq!(fixture.mailbox_command(subscribe), Ok(Reply::Done));
    let found = fixture.deleted(Some("Sent"));
    assert_eq!((found.mailboxes[0].messages, found.messages), (2, uids(&[2, 3])));
    let restored = fixture.restore(Some("Sent")).expect("within limits");
    assert_eq!((restored.messages, restored.mailboxes), (2, vec![name("Sent")]));
    let after = fixture.find("Sent").expect("Sent");
    assert!(after.uid_validity > before.uid_validity);
    assert_eq!((after.special_use, after.messages), (SpecialUse::SENT, 2));
    let tree = read::mailbox_tree(&fixture.rows).expect("intact rows");
    assert!(tree.entries.iter().all(|entry| entry.subscribed));
    // Messages expunged before the deletion are restored to it too.
    assert_eq!(fixture.restore(Some("Sent")).expect("within limits").messages, 1);
    assert_eq!(fixture.count(after.id), 3);
}

#[test]
fn mailbox_is_restored_under_numbered_name_if_taken() {
    let mut fixture = Fixture::new();
    assert!(fixture.create("a/b").is_ok());
    fixture.fill("a/b", 1);
    for deleted in ["a/b", "a"] {
        fixture.discard_mailbox(deleted);
    }
    assert!(fixture.create("a").is_ok());
    let restored = fixture.restore(None).expect("within limits");
    assert_eq!(restored.mailboxes, [name("a 2"), name("a/b")]);
    assert_eq!(fixture.count(fixture.id("a/b")), 1);
}

/// A mailbox that was deleted, restored and deleted again is found through its first id.
#[test]
fn message_is_restored_to_successor_of_its_mailbox() {
    let mut fixture = Fixture::new();
    assert!(fixture.create("a").is_ok());
    fixture.fill("a", 2);
    fixture.discard("a", &[1], &no_self_service());
    fixture.discard_mailbox("a");
    let empty =
        |id| Command::Undelete(UndeleteCommand::Restore { messages: UidSet::new(), mailboxes: vec![id] });
    let id = fixture.deleted(None).mailboxes[0].id;
    assert!(fixture.run(empty(id)).is_ok());
    assert!(fixture.rename("a", "b").is_ok());
    fixture.discard_mailbox("b");
    let restored = fixture.restore(None).expect("within limits");
    assert_eq!((restored.messages, restored.mailboxes), (2, vec![name("b")]));
    assert_eq!(fixture.count(fixture.id("b")), 2);
}

#[test]
fn deleted_mail_is_bounded_by_quota() {
    let mut fixture = Fixture::new();
    let mut discard = |size| {
        let large = vec![message(size, flags(&[], &[]))];
        let uid = fixture.append("INBOX", large).expect("within limits").uids.first();
        fixture.discard("INBOX", &[uid.expect("a UID").get()], &no_self_service());
        fixture.count(DELETED_MAILBOX)
    };
    assert_eq!([4_000, 6_000, 1, 10_000].map(&mut discard), [1, 2, 2, 1]);
    fixture.fill("INBOX", 1);
    assert_eq!(fixture.restore(None), Err(Rejection::OverQuota));
    assert_eq!(fixture.usage(), (1, 10));
}

#[test]
fn drafts_never_evict_other_deleted_mail() {
    // The mailbox of the drafts, their flags, and how many of the other messages remain.
    let cases = [
        (true, "Drafts", &[][..], 3),
        (true, "Sent", &[SystemFlag::Draft], 3),
        (true, "Sent", &[], 0),
        (false, "Drafts", &[], 0),
    ];
    for (has_wide_limits, mailbox, draft_flags, kept) in cases {
        let mut fixture = Fixture::new();
        fixture.policy = Some(EntryPolicy { has_wide_limits, ..EntryPolicy::default() });
        let create = MailboxCommand::Create { name: name("Drafts"), special_use: SpecialUse::DRAFTS };
        fixture.run(Command::Mailbox(create)).expect("created");
        let discard = |fixture: &mut Fixture, mailbox, size, system: &[SystemFlag]| {
            let appended = fixture.append(mailbox, vec![message(size, flags(system, &[]))]);
            let uid = appended.expect("within limits").uids.first().expect("a UID");
            fixture.discard(mailbox, &[uid.get()], &no_self_service());
        };
        (0..3).for_each(|_| discard(&mut fixture, "INBOX", 3_000, &[]));
        (0..20).for_each(|_| discard(&mut fixture, mailbox, 4_000, draft_flags));
        assert_eq!(fixture.deleted(Some("INBOX")).messages.len(), kept);
        if kept > 0 {
            assert_eq!(fixture.count(DELETED_MAILBOX), 4, "the newest draft is kept too");
            discard(&mut fixture, "INBOX", 1_000, &[]);
            assert_eq!(fixture.deleted(Some("INBOX")).messages.len(), 4);
            assert_eq!(fixture.count(DELETED_MAILBOX), 4);
        }
    }
}

#[test]
fn owner_can_list_and_restore_deleted_mail() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 4);
    fixture.discard("INBOX", &[1, 2, 3, 4], &owner(false));
    assert_eq!(fixture.names(), ["INBOX", "Recover", "Sent"]);
    let quota = read::quota(&fixture.rows).expect("intact rows").expect("an account");
    assert_eq!(quota.mailboxes, 2);
    assert_eq!(fixture.r#move("Recover", &[1], "INBOX").uids, uids(&[5]));
    assert!(fixture.copy("Recover", &[2], "Sent").is_ok());
    assert_eq!((fixture.usage(), fixture.count(DELETED_MAILBOX)), ((2, 20), 3));
    let limits = QuotaLimits { messages: Some(2), ..QuotaLimits::default() };
    let limited = fixture.run(Command::Account(AccountCommand::SetLimits(limits)));
    assert_eq!(limited, Ok(Reply::Done));
    let (mailbox, uids) = (DELETED_MAILBOX, uids(&[2, 3]));
    let target = name("INBOX");
    let moved = fixture.transfer(MessageCommand::Move { mailbox, uids, target });
    assert_eq!(moved, Err(Rejection::OverQuota));
}

#[test]
fn deleted_mailbox_rejects_appends_and_changes() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 2);
    fixture.discard("INBOX", &[1], &owner(false));
    let refused = Err(Rejection::VirtualMailbox);
    assert_eq!(fixture.delete("Recover"), refused);
    assert_eq!(fixture.rename("Recover", "x"), refused);
    assert!(fixture.copy("INBOX", &[2], "Recover").is_err());
    assert!(fixture.append("Recover", Vec::new()).is_err());
    assert_eq!(read::check_append(&fixture.rows, &name("Recover"), 1), Ok(Err(Rejection::VirtualMailbox)));
    let replace = Command::Message(MessageCommand::Replace {
        mailbox: DELETED_MAILBOX,
        uid: Uid::MIN,
        target: name("INBOX"),
        message: message(1, flags(&[], &[])),
    });
    assert_eq!(fixture.run(replace), refused);
    let annotate = MailboxCommand::Annotate(Annotate {
        mailbox: Some(name("Recover")),
        user: ID,
        changes: Vec::new(),
        special_use: Some(SpecialUse::TRASH),
        search: None,
    });
    assert_eq!(fixture.mailbox_command(annotate), refused);
}

#[test]
fn owner_can_purge_only_if_allowed() {
    let mut fixture = Fixture::new();
    fixture.fill("INBOX", 2);
    fixture.discard("INBOX", &[1, 2], &owner(true));
    let deleted = flags(&[SystemFlag::Deleted], &[]);
    fixture.store("Recover", &[1], FlagOperation::Add, deleted);
    let mut expunge = |self_service: &SelfServicePolicy| {
        let (mailbox, uids) = (DELETED_MAILBOX, None);
        let expunge = Command::Message(MessageCommand::Expunge { mailbox, uids });
        fixture.run(expunge.with_undelete(self_service))
    };
    assert_eq!(expunge(&owner(false)), Err(Rejection::VirtualMailbox));
    assert!(matches!(expunge(&owner(true)), Ok(Reply::Expunged(gone)) if gone.uids == uids(&[1])));
    assert_eq!((fixture.usage(), fixture.count(DELETED_MAILBOX)), ((0, 0), 1));
}

/// A user's own mailbox with that name takes precedence, and hides deleted mail until it is removed.
#[test]
fn deleted_mailbox_has_configured_name() {
    let mut fixture = Fixture::new();
    assert!(fixture.create("Recover").is_ok());
    fixture.fill("INBOX", 1);
    fixture.discard("INBOX", &[1], &owner(false));
    assert_ne!(fixture.id("Recover"), DELETED_MAILBOX);
    let maintain = |fixture: &mut Fixture, text: Option<&str>| {
        let (deleted_before, mailbox) = (START, text.map(name));
        let due = read::deleted_maintenance_status(&fixture.rows, deleted_before, mailbox.as_ref());
        let expire = UndeleteCommand::Expire { deleted_before, mailbox };
        assert!(fixture.run(Command::Undelete(expire)).is_ok());
        (due.expect("intact rows").1, fixture.names())
    };
    assert!(!maintain(&mut fixture, Some("Recover")).0);
    let expected = |names: [&str; 3]| (true, names.map(str::to_owned).to_vec());
    assert!(fixture.delete("Recover").is_ok());
    assert_eq!(maintain(&mut fixture, Some("Recover")), expected(["INBOX", "Recover", "Sent"]));
    assert_eq!(maintain(&mut fixture, Some("Zurück")), expected(["INBOX", "Sent", "Zurück"]));
    let hidden = vec!["INBOX".to_owned(), "Sent".to_owned()];
    assert_eq!(maintain(&mut fixture, None), (true, hidden.clone()));
    assert_eq!(maintain(&mut fixture, None), (false, hidden));
}

#[test]
fn deleted_mail_is_removed_by_expiry_or_purge() {
    let mut fixture = Fixture::new();
    assert!(fixture.create("a").is_ok());
    fixture.fill("INBOX", 3);
    fixture.discard("INBOX", &[1], &no_self_service());
    fixture.discard_mailbox("a");
    let later = START.after(Duration::from_secs(3600));
    fixture.time = later;
    fixture.discard("INBOX", &[2], &no_self_service());
    let expire = UndeleteCommand::Expire { deleted_before: later, mailbox: None };
    let gone = fixture.run(Command::Undelete(expire));
    assert!(matches!(gone, Ok(Reply::Expunged(gone)) if gone.uids == uids(&[1])));
    let left = fixture.deleted(None);
    assert_eq!((left.messages, left.mailboxes), (uids(&[2]), Vec::new()));
    let blobs = |fixture: &Fixture| {
        let mut count = 0;
        read::live_blobs(&fixture.rows, &mut |_| count += 1).expect("intact rows");
        count
    };
    assert!(blobs(&fixture) > 1);
    let purged = fixture.run(Command::Undelete(UndeleteCommand::Purge));
    assert!(matches!(purged, Ok(Reply::Expunged(gone)) if gone.uids == uids(&[2])));
    assert_eq!(blobs(&fixture), 1, "only the undeleted message's blob remains");
    assert_eq!(fixture.deleted(None), FoundDeleted::default());
}
