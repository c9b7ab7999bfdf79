//! Garbage collection and repair of message content.

use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use mailstore::command::{Command, Entry, InlineBlob, MessageCommand, Subject};
use mailstore::flags::SystemFlag;
use mailstore::name::MailboxName;
use mailstore::ports::{Administration, Mail, StoredBlob};
use mailstore::query::MessageParts;
use mailstore::time::Timestamp;
use mailstore::{BlobId, StoreError, UidSet};
use replicas::{Content, ReferencedBlobs, Replication};
use simulation::{RunningNode, Session, World, WorldOptions};
use storage_node::ContentReport;

use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, flagged, inbox, mail, mailbox_id, no_flags, uid, uids, world};

const GRACE: Duration = Duration::from_secs(24 * 3600);

/// Advances the clock without waiting.
fn later(world: &World, by: Duration) {
    world.first().environment.skip(by);
}

fn report(removed: u64, fetched: u64, missing: u64) -> ContentReport {
    ContentReport { removed, fetched, missing }
}

#[tokio::test(start_paused = true)]
async fn unreferenced_content_is_collected_after_a_day() {
    let (world, mut session) = world().await;
    let node = world.first_running().node.clone();
    let kept = mail("kept", "text");
    session.append(&inbox(), &kept, no_flags()).await.expect("appended");
    let on_abandoned = session.upload(&mail("given up", "text")).await.expect("stored");
    assert_eq!(node.reconcile_content().await, report(0, 0, 0), "too young");
    later(&world, GRACE);
    // Storing it again restarts the grace period. The old token has expired by now.
    let session = world.session(DEMO, PASSWORD).await.expect("a login");
    session.upload(&mail("given up", "text")).await.expect("stored again");
    assert_eq!(node.reconcile_content().await, report(0, 0, 0), "touched");
    later(&world, GRACE + Duration::from_secs(2));
    assert_eq!(node.reconcile_content().await, report(1, 0, 0));
    let session = world.session(DEMO, PASSWORD).await.expect("a login");
    let mailbox = mailbox_id(&session, "INBOX").await;
    assert_eq!(session.content(mailbox, uid(1)).await, Ok(Some(kept)));
    assert_ne!(on_abandoned.size, 0);
}

#[tokio::test(start_paused = true)]
async fn expunged_content_is_kept_while_sessions_may_read_it() {
    let (world, mut session) = world().await;
    let content = mail("gone", "text");
    session.append(&inbox(), &content, flagged(SystemFlag::Deleted)).await.expect("appended");
    tokio::time::advance(GRACE + Duration::from_secs(2)).await;
    let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
    let mailbox = mailbox_id(&session, "INBOX").await;
    let expunge = MessageCommand::Expunge { mailbox, uids: Some(uids(&[1])) };
    session.change(expunge).await.expect("expunged");
    let node = world.first_running().node.clone();
    assert_eq!(node.reconcile_content().await, report(0, 0, 0));
    assert_eq!(session.content(mailbox, uid(1)).await, Ok(Some(content)));
}

#[tokio::test(start_paused = true)]
async fn content_lost_on_all_replicas_is_unavailable() {
    let (world, mut session) = world().await;
    session.append(&inbox(), &mail("one", "text"), no_flags()).await.expect("appended");
    lose_content(world.first_running());
    let mailbox = mailbox_id(&session, "INBOX").await;
    assert_eq!(session.content(mailbox, uid(1)).await, Err(StoreError::ContentUnavailable));
    let node = world.first_running().node.clone();
    assert_eq!(node.reconcile_content().await, report(0, 0, 1));
}

/// In a rolling upgrade, entries carry the summaries of older and of newer leaders.
#[tokio::test(start_paused = true)]
async fn summary_of_another_parser_version_is_rebuilt() {
    let (world, session) = world().await;
    let running = world.first_running();
    let group = world.layout().slots().group_of(session.caller.owner.slot());
    let foreign = running.content.inline_blob(&mail("misread", "text").into()).expect("packed");
    let current = foreign.summary_version;
    for version in [1, 0x101, current + 0x100, current] {
        let message = mail(&format!("version-{version}"), "text");
        let own = running.content.inline_blob(&message.into()).expect("packed");
        let (blob, size) = (own.blob, own.size);
        let append = MessageCommand::Append {
            mailbox: inbox(),
            messages: vec![session.message(StoredBlob { blob, size }, no_flags())],
            create: false,
        };
        let entry = Entry {
            subject: Subject::Account(session.caller.owner),
            request: None,
            time: Timestamp(0),
            command: Command::Message(append),
            inline_blobs: vec![InlineBlob {
                summary_version: version,
                summary: foreign.summary.clone(),
                ..own.clone()
            }],
            policy: None,
        };
        running.replicas.propose(group, entry).await.expect("committed");
        // This summary's keys match its header, so a search need not wait for a summary of an earlier release to be
        // rebuilt.
        let searched = if version <= current { &foreign } else { &own };
        assert_eq!(
            running.content.summary_for_search(group, blob).as_ref(),
            Ok(&searched.summary),
            "{version}"
        );
        let expected = if version == current { &foreign } else { &own };
        assert_eq!(running.content.summary(group, blob).as_ref(), Ok(&expected.summary), "{version}");
    }
}

/// Returns the UID of each message in INBOX, and whether it has a summary.
async fn described(session: &Session) -> Vec<(u32, bool)> {
    let mailbox = mailbox_id(session, "INBOX").await;
    let (all, parts) =
        (UidSet::range(uid(1), uid(u32::MAX)), MessageParts { summary: true, ..MessageParts::default() });
    let batches = session.router.messages(&session.caller, mailbox, all, parts);
    let batches: Vec<_> = batches.await.expect("a stream").try_collect().await.expect("read");
    let answers = batches.into_iter().flatten();
    answers.map(|answer| (answer.record.uid.get(), answer.summary.is_some())).collect()
}

#[tokio::test(start_paused = true)]
async fn lost_content_does_not_hide_other_messages() {
    let (world, mut session) = world().await;
    for subject in ["one", "two", "three"] {
        let content = mail(subject, "text");
        session.append(&inbox(), &content, no_flags()).await.expect("appended");
    }
    let lost = session.upload(&mail("two", "text")).await.expect("known").blob;
    let running = world.first_running();
    for group in running.replicas.groups() {
        let named = running.replicas.referenced_blobs(group, None, usize::MAX).await.expect("rows");
        let kept: ReferencedBlobs = named.iter().copied().filter(|blob| *blob != lost).collect();
        let removed = running.content.reconcile(group, &kept, Timestamp(u64::MAX));
        removed.expect("the disk works");
    }
    assert_eq!(described(&session).await, [(1, true), (2, false), (3, true)]);
}

#[tokio::test(start_paused = true)]
async fn message_with_many_parts_is_stored_and_summarized() {
    let (_world, mut session) = world().await;
    let parts = "--b\r\n\r\n\r\n".repeat(9_000);
    let content = format!("Content-Type: multipart/mixed; boundary=b\r\n\r\n{parts}--b--\r\n");
    session.append(&inbox(), content.as_bytes(), no_flags()).await.expect("appended");
    assert_eq!(described(&session).await, [(1, true)]);
}

/// Content that does not fit in a log entry is stored before the command that carries it.
#[tokio::test(start_paused = true)]
async fn one_append_carries_many_messages() {
    let (_world, mut session) = three_nodes().await;
    let text = "text ".repeat(200);
    let contents: Vec<Bytes> = (0..300).map(|number| mail(&number.to_string(), &text).into()).collect();
    let message = |content: &Bytes| {
        let stored =
            StoredBlob { blob: BlobId::of(content), size: u32::try_from(content.len()).expect("small") };
        session.message(stored, no_flags())
    };
    let append = MessageCommand::Append {
        mailbox: inbox(),
        messages: contents.iter().map(message).collect(),
        create: false,
    };
    session.submit_with(Command::Message(append), contents.clone()).await.expect("appended");
    let mailbox = mailbox_id(&session, "INBOX").await;
    for (number, content) in (1..).zip(&contents) {
        let read = session.content(mailbox, uid(number)).await;
        assert_eq!(read, Ok(Some(content.to_vec())), "{number}");
    }
}

/// Returns a three-node cluster with an account and a session.
pub(crate) async fn three_nodes() -> (World, Session) {
    let mut world = World::new(&WorldOptions { machines: 3, groups: 2, ..WorldOptions::single(1) });
    world.boot_all().await.expect("the nodes boot");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let session = world.session(DEMO, PASSWORD).await.expect("a login");
    (world, session)
}

pub(crate) const MACHINES: [&str; 3] = ["node-1", "node-2", "node-3"];

/// Deletes all content on a node.
pub(crate) fn lose_content(running: &RunningNode) {
    for group in running.replicas.groups() {
        let nothing = ReferencedBlobs::default();
        let lost = running.content.reconcile(group, &nothing, Timestamp(u64::MAX));
        lost.expect("the disk works");
    }
}

#[tokio::test(start_paused = true)]
async fn leader_fetches_missing_content_from_follower() {
    let (world, mut session) = three_nodes().await;
    let content = mail("one", "text");
    session.append(&inbox(), &content, no_flags()).await.expect("appended");
    // Wait for the follower that was not part of the quorum.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let mailbox = mailbox_id(&session, "INBOX").await;
    let lose_where_led = || {
        for name in MACHINES {
            let running = world.running(name).expect("the node is running");
            if running.replicas.groups().into_iter().any(|group| running.replicas.leads(group)) {
                lose_content(running);
            }
        }
    };
    let led_by_all = MACHINES.iter().all(|name| {
        let running = world.running(name).expect("the node is running");
        running
            .replicas
            .status()
            .iter()
            .any(|status| matches!(status.leader, mailstore::ports::LeaderStatus::Local))
    });
    assert!(!led_by_all, "two groups have two leaders");
    lose_where_led();
    assert_eq!(session.content(mailbox, uid(1)).await, Ok(Some(content.clone())));
    lose_where_led();
    let all = mailstore::query::MessageParts { summary: true, ..Default::default() };
    let answers = session.messages(mailbox, uids(&[1]), all).await.expect("a summary");
    assert_eq!(answers.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn follower_refetches_lost_content() {
    let (world, mut session) = three_nodes().await;
    for number in 0..3 {
        let content = mail("one", &format!("text {number}"));
        let name: MailboxName = inbox();
        session.append(&name, &content, no_flags()).await.expect("appended");
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    for name in MACHINES {
        let running = world.running(name).expect("the node is running");
        assert_eq!(running.node.reconcile_content().await, report(0, 0, 0), "{name}");
        lose_content(running);
        assert_eq!(running.node.reconcile_content().await, report(0, 3, 0), "{name}");
    }
    assert!(world.router().status().await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn every_replica_summarises_a_long_message_when_it_arrives() {
    // The second is too long to stay in memory.
    for lines in [900, 22_000] {
        check_summarised_on_arrival(lines).await;
    }
}

/// A summary that had to be computed would be written to the disk.
async fn check_summarised_on_arrival(lines: usize) {
    let mut world = World::new(&WorldOptions { machines: 3, ..WorldOptions::single(1) });
    for name in world.names().to_vec() {
        world.machine_mut(&name).options.node.message_bytes_max = 32 << 20;
    }
    world.boot_all().await.expect("the nodes boot");
    let account = world.add_account(DEMO, PASSWORD).await.expect("an account");
    let group = world.layout().slots().group_of(account.slot());
    let part = format!("--b\r\nContent-Type: text/plain\r\n\r\n{}", "A line of text\r\n".repeat(lines));
    let message =
        format!("Content-Type: multipart/mixed; boundary=b\r\n\r\n{}--b--\r\n", part.repeat(50)).into_bytes();
    let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
    session.append(&inbox(), &message, no_flags()).await.expect("appended");
    let expected = world.first_running().content.inline_blob(&message.into()).expect("packed");
    for name in world.names().to_vec() {
        let content = world.running(&name).expect("running").content.clone();
        until("the replica has it", async || content.has(group, expected.blob).then_some(())).await;
        let stored = content.stored_bytes();
        assert_eq!(content.summary(group, expected.blob).as_ref(), Ok(&expected.summary));
        assert_eq!(content.stored_bytes(), stored, "{name}");
    }
}
