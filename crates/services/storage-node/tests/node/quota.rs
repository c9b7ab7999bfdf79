//! Quota warnings and the Trash allowance.

use mailstore::account::QuotaUsage;
use mailstore::command::{MailboxCommand, MessageCommand};
use mailstore::ports::Administration;
use simulation::{World, WorldOptions};
use storage_node::QuotaWarnings;

use crate::slots_fixture::until;
use crate::support::{
    DEMO, PASSWORD, by_address, inbox, mail, mailbox_id, messages_at_most, name, no_flags, uid, uids, uids_in,
};

#[tokio::test(start_paused = true)]
async fn an_owner_is_warned_once_at_each_level() {
    let mut world = World::new(&WorldOptions::single(1));
    let node = &mut world.machine_mut("node-1").options.node;
    node.quota.warnings = Some(QuotaWarnings {
        levels: vec![50, 90],
        subject: "{percent}%".into(),
        text: "There is room for some.".into(),
        feature_level: 0,
    });
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let router = world.router();
    let account = by_address(DEMO);
    let limited = router.account_set_limits(&account, messages_at_most(10).into());
    limited.await.expect("limits");
    let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
    let filling = async {
        for (appended, messages) in [(5, 6), (3, 10)] {
            for _ in 0..appended {
                let (mailbox, message) = (inbox(), mail("one", "text"));
                let appended = session.append(&mailbox, &message, no_flags());
                appended.await.expect("appended");
            }
            until("a warning", async || (uids_in(&session, "INBOX").await.len() == messages).then_some(()))
                .await;
        }
    };
    world.with_maintenance(filling).await;
    let mailbox = mailbox_id(&session, "INBOX").await;
    let warning = session.content(mailbox, uid(6)).await.expect("content");
    let warning = String::from_utf8(warning.expect("a message")).expect("ASCII");
    assert!(warning.contains("\r\nSubject: 50%\r\n"), "{warning}");
    assert!(warning.ends_with("\r\n\r\nThere is room for some.\r\n"), "{warning}");
}

#[tokio::test(start_paused = true)]
async fn copy_to_trash_may_exceed_the_quota_and_renamed_inbox_keeps_its_id() {
    let mut world = World::new(&WorldOptions::single(1));
    let options = &mut world.machine_mut("node-1").options;
    options.node.quota.trash_allowance.messages = 1;
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let (router, account) = (world.router(), by_address(DEMO));
    router.account_set_limits(&account, messages_at_most(1).into()).await.expect("limits");
    let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
    session.append(&inbox(), &mail("one", "text"), no_flags()).await.expect("appended");
    let mailbox = mailbox_id(&session, "INBOX").await;
    let copy = MessageCommand::Copy {
        mailbox,
        uids: uids(&[1]),
        target: name("Trash"),
        trash_allowance: QuotaUsage::default(),
        requires_all: false,
    };
    session.change(copy).await.expect("copied");
    let (from, to) = (inbox(), name("Old"));
    session.mailbox(MailboxCommand::Rename { from, to }).await.expect("renamed");
    assert_eq!(mailbox_id(&session, "INBOX").await, mailbox);
}
