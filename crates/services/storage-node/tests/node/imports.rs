//! Importing mail from other servers.

use bytes::Bytes;
use mailstore::account::Restoration;
use mailstore::annotation::EntryName;
use mailstore::command::{AccountCommand, Command};
use mailstore::flags::SystemFlag;
use mailstore::import::{ImportedMailbox, Uidl};
use mailstore::mailbox::SpecialUse;
use mailstore::ports::{
    AccountExtras, Administration, Delivery, Export, ExportQuery, Import, ImportedAnnotation, ImportedGrant,
    Mail, MessageWithContent, RecipientRefusal, Scripts,
};
use mailstore::query::MessageParts;
use mailstore::rights::Rights;
use mailstore::script::ScriptName;
use mailstore::time::{InternalDate, Timestamp};
use mailstore::{ModSeq, Rejection, UidSet, UidValidity};
use simulation::{World, WorldOptions};

use crate::support::{
    DEMO, PASSWORD, address, by_address, everything, flagged, inbox, mail, name, no_flags, uid, uids,
    uids_in, world,
};

fn source_mailbox(mailbox: &str, uid_next: u32) -> ImportedMailbox {
    ImportedMailbox {
        name: name(mailbox),
        special_use: SpecialUse::NONE,
        subscribed: true,
        uid_validity: UidValidity::new(7),
        uid_next: Some(uid(uid_next)),
        highest_modseq: ModSeq::ZERO,
    }
}

fn message(number: u32) -> MessageWithContent {
    MessageWithContent {
        content: mail(&format!("s{number}"), &"text ".repeat(200)).into(),
        flags: flagged(SystemFlag::Seen),
        internal_date: InternalDate { seconds: i64::from(number), zone_minutes: 60 },
        saved: Some(Timestamp(u64::from(number))),
        uid: Some(uid(2 * number)),
        uidl: Uidl::parse(&format!("7.{number}")),
    }
}

#[tokio::test(start_paused = true)]
async fn import_preserves_metadata_and_is_idempotent() {
    let (world, session) = world().await;
    let (router, account) = (world.router(), by_address(DEMO));
    let made = router.import_mailbox(&account, source_mailbox("Work", 1_000)).await;
    let mailbox = made.expect("created").mailbox;
    let messages: Vec<MessageWithContent> = (1..=400).map(message).collect();
    // Two concurrent, overlapping calls, then everything again.
    let (first, second) = tokio::join!(
        router.import_messages(&account, mailbox, messages[150..].to_vec()),
        router.import_messages(&account, mailbox, messages[..250].to_vec()),
    );
    assert_eq!(first.expect("imported").imported.len(), 250);
    assert_eq!(second.expect("imported").imported.len(), 250);
    let before = everything(&session, "Work").await;
    let again = router.import_messages(&account, mailbox, messages.clone()).await;
    let again = again.expect("imported");
    assert!(again.preserves_uids && again.imported.len() == 400);
    assert_eq!(everything(&session, "Work").await, before);
    let parts = MessageParts { uidl: true, ..MessageParts::default() };
    let all = UidSet::range(uid(1), uid(1_000));
    let answers = session.messages(mailbox, all, parts).await.expect("messages");
    assert_eq!(answers.len(), messages.len());
    for (answer, message) in answers.iter().zip(&messages) {
        let record = &answer.record;
        assert_eq!((Some(record.uid), Some(record.saved)), (message.uid, message.saved));
        assert_eq!(record.internal_date, message.internal_date);
        assert_eq!(answer.uidl, message.uidl);
    }
    for message in messages.iter().step_by(40) {
        let read = session.content(mailbox, message.uid.expect("a UID")).await;
        assert_eq!(read, Ok(Some(message.content.to_vec())));
    }
}

#[tokio::test(start_paused = true)]
async fn administrators_export_imported_mail() {
    let (world, _session) = world().await;
    let (router, account) = (world.router(), by_address(DEMO));
    let made = router.import_mailbox(&account, source_mailbox("Work", 1_000)).await;
    let mailbox = made.expect("created").mailbox;
    let messages: Vec<MessageWithContent> = (1..=5).map(message).collect();
    let imported = router.import_messages(&account, mailbox, messages.clone()).await;
    imported.expect("imported");
    let read = async |uids: UidSet, octets_from| {
        let question = ExportQuery { mailbox, uids, content_offset: octets_from };
        router.export_messages(&account, question).await.expect("messages")
    };
    let all = UidSet::range(uid(1), uid(u32::MAX));
    let whole: Vec<_> = read(all.clone(), Some(0)).await.into_iter().map(|read| read.message).collect();
    assert_eq!(whole, messages);
    for (read, message) in read(all, None).await.iter().zip(&messages) {
        assert_eq!((read.message.uid, read.size as usize), (message.uid, message.content.len()));
        assert!(read.message.content.is_empty());
    }
    let rest = read(uids(&[4]), Some(10)).await;
    assert_eq!(rest[0].message.content, messages[1].content.slice(10..));
}

#[tokio::test(start_paused = true)]
async fn mail_delivered_during_import_is_untouched() {
    let (world, mut session) = world().await;
    let (router, account) = (world.router(), by_address(DEMO));
    let made = router.import_mailbox(&account, source_mailbox("INBOX", 9)).await;
    let mailbox = made.expect("created").mailbox;
    let appended = session.append(&inbox(), &mail("new", "text"), no_flags()).await;
    appended.expect("appended");
    let arrived = uids_in(&session, "INBOX").await[0];
    let imported = router.import_messages(&account, mailbox, vec![message(4), message(2)]);
    assert_eq!(imported.await.expect("imported").imported, uids(&[4, 8]));
    assert_eq!(uids_in(&session, "INBOX").await, [4, 8, arrived]);
    let gone = UidSet::range(uid(5), uid(u32::MAX));
    let flags = vec![(uid(4), no_flags())];
    let changed = router.import_changes(&account, mailbox, flags, gone).await;
    assert_eq!(changed, Ok(()));
    let changes = everything(&session, "INBOX").await;
    assert_eq!(changes.mailbox.unseen, 2);
    assert_eq!(uids_in(&session, "INBOX").await, [4, arrived]);
}

/// It is too large to be inlined in the command.
#[tokio::test(start_paused = true)]
async fn large_message_is_uploaded_first() {
    let mut world = World::new(&WorldOptions::single(1));
    let node = &mut world.machine_mut("node-1").options.node;
    node.message_bytes_max = 2 * 1024 * 1024;
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let (router, account) = (world.router(), by_address(DEMO));
    let made = router.import_mailbox(&account, source_mailbox("INBOX", 9)).await;
    let mailbox = made.expect("created").mailbox;
    let large = MessageWithContent {
        content: mail("large", &"0123456789abcdef\r\n".repeat(70_000)).into(),
        ..message(1)
    };
    let messages = vec![large.clone(), message(2)];
    let imported = router.import_messages(&account, mailbox, messages).await;
    assert_eq!(imported.expect("imported").imported, uids(&[2, 4]));
    let session = world.session(DEMO, PASSWORD).await.expect("a login");
    let read = session.content(mailbox, uid(2)).await;
    assert!(read == Ok(Some(large.content.to_vec())), "the message content differs");
}

#[tokio::test(start_paused = true)]
async fn extras_are_imported_despite_missing_grantee() {
    let (world, session) = world().await;
    let (router, account) = (world.router(), by_address(DEMO));
    world.add_account("ada@example.org", PASSWORD).await.expect("an account");
    let script = ScriptName::parse("main").expect("a name");
    let grant = |to: &str| ImportedGrant {
        mailbox: inbox(),
        to: Some(address(to)),
        rights: Rights::READ.with(Rights::LOOKUP),
        denied: Rights::NONE,
    };
    let extras = AccountExtras {
        subscriptions: vec![name("gone")],
        scripts: vec![(script.clone(), Bytes::from_static(b"keep;"))],
        active_script: Some(script.clone()),
        annotations: vec![ImportedAnnotation {
            mailbox: Some(inbox()),
            entry: EntryName::parse("/private/comment").expect("an entry"),
            value: Bytes::from_static(b"mine"),
        }],
        // Bob's account has not been migrated yet.
        rights: vec![grant("bob@example.org"), grant("ada@example.org")],
    };
    for _ in 0..2 {
        let imported = router.import_extras(&account, extras.clone()).await;
        assert_eq!(imported, Err(Rejection::NoSuchAccount.into()));
    }
    let scripts = router.scripts(&session.caller).await.expect("a list");
    assert_eq!((scripts.sizes.len(), scripts.active), (1, Some(script)));
    let access = router.access(&session.caller, Some(&inbox())).await;
    let access = access.expect("a response");
    assert_eq!(access.mailboxes.first().map(|mailbox| mailbox.grants.len()), Some(1));
}

#[tokio::test(start_paused = true)]
async fn account_is_unusable_until_restore_completes() {
    let (world, _) = world().await;
    let router = world.router();
    let account = router.account_show(&by_address(DEMO)).await.expect("exists").account.id;
    for is_complete in [false, true] {
        let noted = AccountCommand::SetRestoration(Restoration { of: None, is_complete, partial_at: None });
        router.restore_part(account, Command::Account(noted)).await.expect("noted");
        assert_eq!(world.session(DEMO, PASSWORD).await.is_ok(), is_complete);
        let refusal = router.resolve(&address(DEMO).into(), 100).await.err();
        assert_eq!(refusal, (!is_complete).then_some(RecipientRefusal::Temporary));
    }
}
