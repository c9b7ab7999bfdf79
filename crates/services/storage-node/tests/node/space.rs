//! Behaviour when a disk fills up.

use disk::Disk;
use mailstore::account::QuotaUsage;
use mailstore::command::{Command, MailboxCommand, MessageCommand, Subject};
use mailstore::flags::SystemFlag;
use mailstore::ports::{Mail, NodeAdmin, NodeDelivery};
use mailstore::{BlobId, GroupId, Reply, StoreError};
use replicas::Replication;
use simulation::{World, WorldOptions};

use crate::content::MACHINES;
use crate::support::{
    DEMO, PASSWORD, flagged, inbox, mail, mailbox_id, name, no_flags, uid, uids, uids_in, world,
};

#[tokio::test(start_paused = true)]
async fn full_disk_is_read_only_until_space_is_freed() {
    let (world, mut session) = world().await;
    let bytes = mail("one", "text");
    session.append(&inbox(), &bytes, no_flags()).await.expect("appended");
    let mailbox = mailbox_id(&session, "INBOX").await;
    world.first().disk.set_capacity_bytes(0);
    let check = session.router.check_append(&session.caller, &inbox(), 10, None).await;
    assert_eq!(check, Err(StoreError::NoSpace));
    assert_eq!(session.upload(&bytes).await, Err(StoreError::NoSpace));
    let create = MailboxCommand::Create { name: name("new"), special_use: Default::default() };
    assert_eq!(session.mailbox(create.clone()).await, Err(StoreError::NoSpace));
    let read = session.content(mailbox, uid(1)).await.expect("content");
    assert_eq!(read, Some(bytes.clone()));
    let status = mailstore::ports::Administration::status(&session.router).await;
    assert!(status.is_ok());

    world.first().disk.set_capacity_bytes(1 << 30);
    assert!(matches!(session.mailbox(create).await, Ok(Reply::Created { .. })));
    session.append(&inbox(), &bytes, no_flags()).await.expect("appended");
    let delete = MessageCommand::Store {
        mailbox,
        uids: uids(&[1]),
        operation: mailstore::flags::FlagOperation::Add,
        flags: flagged(SystemFlag::Deleted),
        unchanged_since: None,
    };
    session.change(delete).await.expect("stored");
    assert_eq!(uids_in(&session, "INBOX").await, [1, 2]);
}

/// docs/internals/reliability.md, fault 7: the reserve is for changes that add no mail.
#[tokio::test(start_paused = true)]
async fn below_the_reserve_mail_can_be_marked_moved_and_removed_but_not_added() {
    let (world, mut session) = world().await;
    for number in 0..3 {
        let bytes = mail("one", &format!("text {number}"));
        session.append(&inbox(), &bytes, no_flags()).await.expect("appended");
    }
    let mailbox = mailbox_id(&session, "INBOX").await;
    leave_free(&world, world.first().options.blobs.reserve_bytes - 1);

    let copy = MessageCommand::Copy {
        mailbox,
        uids: uids(&[1]),
        target: name("Sent"),
        trash_allowance: QuotaUsage::default(),
        requires_all: false,
    };
    assert_eq!(session.change(copy).await, Err(StoreError::NoSpace));
    assert_eq!(session.upload(&mail("two", "text")).await, Err(StoreError::NoSpace));
    let claim = MessageCommand::ClaimRecent { mailbox, below: None };
    session.change(claim).await.expect("a mailbox can be selected");
    let delete = MessageCommand::Store {
        mailbox,
        uids: uids(&[1, 2]),
        operation: mailstore::flags::FlagOperation::Add,
        flags: flagged(SystemFlag::Deleted),
        unchanged_since: None,
    };
    session.change(delete).await.expect("flags can be set");
    let expunge = MessageCommand::Expunge { mailbox, uids: Some(uids(&[1])) };
    session.change(expunge).await.expect("mail can be removed");
    let away = MessageCommand::Move { mailbox, uids: uids(&[2]), target: name("Trash") };
    session.change(away).await.expect("mail can be moved");
    assert_eq!(uids_in(&session, "INBOX").await, [3]);
    assert_eq!(uids_in(&session, "Trash").await, [1]);

    // The last part of the reserve is for votes and for the node itself.
    leave_free(&world, world.first().options.space_reserve_bytes - 1);
    let delete = MessageCommand::Store {
        mailbox,
        uids: uids(&[3]),
        operation: mailstore::flags::FlagOperation::Add,
        flags: flagged(SystemFlag::Deleted),
        unchanged_since: None,
    };
    assert_eq!(session.change(delete).await, Err(StoreError::NoSpace));
}

/// A router may ask any replica first, for example the former leader after a drain.
#[tokio::test(start_paused = true)]
async fn full_follower_redirects_to_the_leader() {
    let mut world = World::new(&WorldOptions { machines: 3, groups: 1, ..WorldOptions::single(5) });
    world.boot_all().await.expect("the nodes boot");
    let account = world.add_account(DEMO, PASSWORD).await.expect("an account");
    let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
    let group = world.layout().slots().group_of(account.slot());
    let running = |name: &str| world.running(name).expect("the node is running");
    let find = |leads| MACHINES.into_iter().find(|name| running(name).replicas.leads(group) == leads);
    let (leader, follower) = (find(true).expect("a leader"), find(false).expect("a follower"));
    world.machine(follower).disk.set_capacity_bytes(0);

    let (node, caller) = (&running(follower).node, &session.caller);
    let propose = |command| node.propose(Subject::Account(account), None, Command::Mailbox(command));
    let create = MailboxCommand::Create { name: name("new"), special_use: Default::default() };
    let subscribe = MailboxCommand::Subscribe { name: inbox(), subscribed: true };
    let errors = [
        node.check_append(caller, &inbox(), 10, None).await.err(),
        node.check_delivery(account, 10).await.err(),
        node.upload(caller, 10).await.err(),
        node.upload_to_group(group, 10, None).await.err(),
        node.copy_content_from_group(account, BlobId([0; 32]), GroupId(9)).await.err(),
        propose(create).await.err(),
        // This one adds nothing, so only the log checks the free space.
        propose(subscribe).await.err(),
    ];
    let hint = Some(leader.to_owned());
    assert_eq!(errors.to_vec(), vec![Some(StoreError::NotLeader { hint }); errors.len()]);
    let bytes = mail("one", "text");
    let appended = session.append(&inbox(), &bytes, no_flags()).await;
    appended.expect("two of three nodes have free space");
}

/// Fills the disk until this much is free.
pub(crate) fn leave_free(world: &World, bytes: u64) {
    let disk = &world.first().disk;
    disk.set_capacity_bytes(u64::MAX / 2);
    let used = u64::MAX / 2 - disk.free_bytes(&disk::DiskPath::root()).expect("the disk works");
    disk.set_capacity_bytes(used + bytes);
}

/// A commit that fails because of the disk is not an internal server error.
#[tokio::test(start_paused = true)]
async fn failed_disk_is_reported_as_unavailable() {
    let (world, mut session) = world().await;
    let mailbox = mailbox_id(&session, "INBOX").await;
    world.first_running().plug.pull();
    let store = MessageCommand::Store {
        mailbox,
        uids: uids(&[1]),
        operation: mailstore::flags::FlagOperation::Add,
        flags: flagged(SystemFlag::Seen),
        unchanged_since: None,
    };
    for _ in 0..2 {
        let failed = session.change(store.clone()).await;
        assert!(matches!(failed, Err(StoreError::Unavailable(_) | StoreError::OutcomeUnknown)), "{failed:?}");
    }
    let failed = session.upload(&mail("one", "text")).await;
    assert!(matches!(failed, Err(StoreError::Unavailable(_) | StoreError::NoSpace)), "{failed:?}");
}
