//! Listing and restoring deleted mail.

use std::time::Duration;

use mailstore::command::{Command, MailboxCommand, MessageCommand};
use mailstore::flags::{FlagOperation, SystemFlag};
use mailstore::ports::Administration;
use mailstore::reply::Restored;
use mailstore::undelete::{DeletedMail, DeletedQuery, PointInTime, UndeleteCommand};
use mailstore::{Reply, StoreError};
use simulation::{Session, World, WorldOptions};
use storage_node::UndeleteOptions;

use crate::support::{
    DEMO, PASSWORD, by_address, flagged, mail, mailbox_id, name, no_flags, uid, uids, uids_in,
};

const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// Returns a single node that keeps deleted mail for two weeks. A bill and an invitation were deleted hours ago, and a
/// mailbox with a letter just now.
async fn world() -> (World, Session) {
    let mut world = World::new(&WorldOptions::single(1));
    world.machine_mut("node-1").options.node.undelete =
        UndeleteOptions { retention: Some(14 * DAY), ..UndeleteOptions::default() };
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
    for (mailbox, subject) in [("INBOX", "bill"), ("INBOX", "invitation"), ("Sent", "letter")] {
        let (mailbox, message) = (name(mailbox), mail(subject, "text"));
        let appended = session.append(&mailbox, &message, no_flags()).await;
        appended.expect("appended");
    }
    let mailbox = mailbox_id(&session, "INBOX").await;
    let mark = MessageCommand::Store {
        mailbox,
        uids: uids(&[1, 2]),
        operation: FlagOperation::Add,
        flags: flagged(SystemFlag::Deleted),
        unchanged_since: None,
    };
    session.change(mark).await.expect("stored");
    let expunge = MessageCommand::Expunge { mailbox, uids: None };
    let expunged = session.change(expunge).await;
    assert!(matches!(expunged, Ok(Reply::Expunged(gone)) if gone.uids == uids(&[1, 2])));
    tokio::time::advance(3 * HOUR).await;
    let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
    let delete = MailboxCommand::Delete { name: name("Sent") };
    assert_eq!(session.mailbox(delete).await, Ok(Reply::Done));
    (world, session)
}

async fn find(world: &World, query: &DeletedQuery) -> DeletedMail {
    let found = world.router().deleted_list(&by_address(DEMO), query).await;
    found.expect("a list")
}

/// Returns the subjects of what a query finds.
async fn subjects(world: &World, query: DeletedQuery) -> Vec<String> {
    let found = find(world, &query).await;
    assert_eq!(found.messages, found.last.len() as u64);
    found.last.into_iter().map(|message| message.subject).collect()
}

async fn restore(world: &World, query: &DeletedQuery) -> Restored {
    let restored = world.router().deleted_restore(&by_address(DEMO), query).await;
    restored.expect("free space")
}

fn with_subject(text: &str) -> DeletedQuery {
    DeletedQuery { subject: Some(text.to_owned()), ..DeletedQuery::default() }
}

fn since(time: Duration) -> DeletedQuery {
    DeletedQuery { since: Some(PointInTime::Ago(time)), ..DeletedQuery::default() }
}

#[tokio::test(start_paused = true)]
async fn deleted_mail_is_searchable_by_metadata() {
    let (world, _) = world().await;
    let all = find(&world, &DeletedQuery::default()).await;
    assert_eq!((all.mailboxes.len(), all.messages), (1, 3));
    assert_eq!(all.last[0].mailbox, Some(name("INBOX")));
    assert_eq!(all.last[2].mailbox, Some(name("Sent")));
    assert!(all.last[0].sender.contains("ada@example.org"));
    let page = find(&world, &DeletedQuery { listed_below: all.last[2].uid, ..DeletedQuery::default() }).await;
    assert_eq!((page.messages, &page.last[..]), (3, &all.last[..2]));
    assert_eq!(subjects(&world, with_subject("BILL")).await, ["bill"]);
    assert_eq!(subjects(&world, since(HOUR)).await, ["letter"]);
    let mailbox = Some(name("INBOX"));
    let (sender, before) = (Some("Ada".to_owned()), Some(PointInTime::Ago(HOUR)));
    let query = DeletedQuery { mailbox, sender, before, ..DeletedQuery::default() };
    assert_eq!(subjects(&world, query).await, ["bill", "invitation"]);
    let query = DeletedQuery { sender: Some("eve".to_owned()), ..DeletedQuery::default() };
    assert_eq!(find(&world, &query).await, DeletedMail::default());
}

#[tokio::test(start_paused = true)]
async fn matching_mail_is_restored_once() {
    let (world, session) = world().await;
    let restored = restore(&world, &with_subject("bill")).await;
    assert_eq!((restored.messages, restored.mailboxes), (1, Vec::new()));
    assert_eq!(uids_in(&session, "INBOX").await, [3]);
    let restored = restore(&world, &since(4 * HOUR)).await;
    assert_eq!((restored.messages, restored.mailboxes), (2, vec![name("Sent")]));
    assert_eq!(uids_in(&session, "INBOX").await, [3, 4]);
    let sent = mailbox_id(&session, "Sent").await;
    let content = session.content(sent, uid(1)).await;
    assert_eq!(content, Ok(Some(mail("letter", "text"))));
    assert_eq!(restore(&world, &since(4 * HOUR)).await, Restored::default());
}

#[tokio::test(start_paused = true)]
async fn deleted_mail_is_removed_on_expiry_or_purge() {
    let (world, mut session) = world().await;
    let refused = session.submit(Command::Undelete(UndeleteCommand::Purge)).await;
    assert_eq!(refused, Err(StoreError::Unauthorized));
    let node = &world.first_running().node;
    // The most recently deleted message has not expired yet.
    tokio::time::advance(14 * DAY - HOUR).await;
    node.expire_messages().await.expect("a scan");
    assert_eq!(subjects(&world, DeletedQuery::default()).await, ["letter"]);
    let admin = world.router();
    assert_eq!(admin.deleted_purge(&by_address(DEMO)).await, Ok(1));
    assert_eq!(admin.deleted_purge(&by_address(DEMO)).await, Ok(0));
    assert_eq!(find(&world, &DeletedQuery::default()).await, DeletedMail::default());
}
