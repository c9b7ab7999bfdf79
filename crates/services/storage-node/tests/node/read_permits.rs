//! Read permits: signed by the leader, accepted by any replica for a minute, and usable only by their holder.

use std::time::Duration;

use futures::TryStreamExt;
use mailstore::ports::{BoxStream, Caller, Mail};
use mailstore::query::{ContentChunk, ContentRange, MessageParts, ReadPermit};
use mailstore::{MailboxId, StoreError};
use simulation::Session;
use storage_node::Node;

use crate::content::{MACHINES, lose_content, three_nodes};
use crate::support::{PASSWORD, inbox, mail, mailbox_id, no_flags, uid, uids, world};

const PARTS: MessageParts = MessageParts { summary: false, permit: true, uidl: false, accepts_slim: false };

/// Returns the leader's permit for the first message of INBOX.
async fn permit(session: &Session, node: &dyn Mail) -> ReadPermit {
    let mailbox = mailbox_id(session, "INBOX").await;
    let batches = node.messages(&session.caller, mailbox, uids(&[1]), PARTS).await;
    let batches: Vec<_> = batches.expect("a stream").try_collect().await.expect("read");
    ReadPermit::of(&batches.concat()).expect("a permit")
}

fn whole(number: u32) -> Vec<ContentRange> {
    vec![ContentRange { uid: uid(number), offset: 0, length: u32::MAX }]
}

async fn collect_content(
    stream: Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError>,
) -> Result<Vec<u8>, StoreError> {
    let chunks: Vec<_> = stream?.try_collect().await?;
    Ok(chunks.iter().flat_map(|chunk| chunk.bytes.to_vec()).collect())
}

async fn read(node: &Node, caller: &Caller, permit: &ReadPermit, number: u32) -> Result<Vec<u8>, StoreError> {
    collect_content(node.content_by_permit(caller, MailboxId(0), permit.clone(), whole(number)).await).await
}

#[tokio::test(start_paused = true)]
async fn every_replica_serves_permit_or_reports_missing_content() {
    let (world, mut session) = three_nodes().await;
    let message = mail("one", &"text ".repeat(50_000));
    session.append(&inbox(), &message, no_flags()).await.expect("appended");
    // Wait for the follower that was not part of the quorum.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let router = world.router();
    let permit = permit(&session, &*router).await;
    let node = |name: &str| world.running(name).expect("the node is running").node.clone();
    for name in MACHINES {
        let read = read(&node(name), &session.caller, &permit, 1).await;
        assert_eq!(read.as_ref(), Ok(&message), "{name}");
    }
    for (lacking, name) in MACHINES.into_iter().enumerate() {
        let mailbox = mailbox_id(&session, "INBOX").await;
        let by_router = router.content_by_permit(&session.caller, mailbox, permit.clone(), whole(1));
        assert_eq!(collect_content(by_router.await).await.as_ref(), Ok(&message), "{lacking} lack it");
        lose_content(world.running(name).expect("the node is running"));
        let lost = read(&node(name), &session.caller, &permit, 1).await;
        assert_eq!(lost, Err(StoreError::ContentUnavailable));
    }
}

#[tokio::test(start_paused = true)]
async fn whole_chunks_travel_packed_and_every_range_reads_the_same() {
    const CHUNK: u32 = 64 * 1024;
    let (world, mut session) = three_nodes().await;
    let lines = (0..2700).map(|line| format!("{line:076}\r\n"));
    let message = mail("one", &lines.collect::<String>());
    session.append(&inbox(), &message, no_flags()).await.expect("appended");
    // Wait for the follower that was not part of the quorum.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let (router, mailbox) = (world.router(), mailbox_id(&session, "INBOX").await);
    let permit = permit(&session, &*router).await;
    for name in MACHINES {
        let packed = ReadPermit { accepts_packed: true, ..permit.clone() };
        let node = &world.running(name).expect("the node is running").node;
        let chunks = node.content_by_permit(&session.caller, mailbox, packed, whole(1)).await;
        let chunks: Vec<_> = chunks.expect("a stream").try_collect().await.expect("read");
        let sizes: Vec<_> = chunks.iter().map(|chunk| chunk.unpacked_size).collect();
        assert_eq!(sizes, [Some(CHUNK), Some(CHUNK), Some(CHUNK), None], "{name}");
    }
    for (offset, length) in [(0, u32::MAX), (0, CHUNK - 1), (1, 2 * CHUNK), (CHUNK, CHUNK), (CHUNK, 20_000)] {
        let range = vec![ContentRange { uid: uid(1), offset, length }];
        let read = router.content_by_permit(&session.caller, mailbox, permit.clone(), range);
        let expected = message.iter().copied().skip(offset as usize).take(length as usize);
        assert!(collect_content(read.await).await == Ok(expected.collect()), "{offset}, {length}");
    }
}

#[tokio::test(start_paused = true)]
async fn permit_grants_only_its_signed_messages() {
    let (world, mut session) = world().await;
    world.add_account("other@example.org", PASSWORD).await.expect("an account");
    let mut other = world.session("other@example.org", PASSWORD).await.expect("a login");
    let (own, foreign) = (mail("own", "text"), mail("foreign", "secret"));
    session.append(&inbox(), &own, no_flags()).await.expect("appended");
    other.append(&inbox(), &foreign, no_flags()).await.expect("appended");
    let node = world.first_running().node.clone();
    let (mine, theirs) = (permit(&session, &node).await, permit(&other, &node).await);
    let refused = Err(StoreError::Unauthorized);
    assert_eq!(read(&node, &session.caller, &mine, 1).await, Ok(own));
    // Another user's permit, and one's own permit for another user's content.
    assert_eq!(read(&node, &session.caller, &theirs, 1).await, refused);
    assert_eq!(read(&node, &other.caller, &mine, 1).await, refused);
    let swapped = ReadPermit { messages: theirs.messages.clone(), ..mine.clone() };
    assert_eq!(read(&node, &session.caller, &swapped, 1).await, refused);
    let mut longer = mine.clone();
    longer.messages.extend(theirs.messages);
    assert_eq!(read(&node, &session.caller, &longer, 1).await, refused);
    // A message that the permit does not name.
    assert_eq!(read(&node, &session.caller, &mine, 2).await, refused);
    // Another process, and a session's token in place of a permit.
    let stolen = Caller { presenter: "proxy-2".into(), ..session.caller.clone() };
    assert_eq!(read(&node, &stolen, &mine, 1).await, refused);
    let token = ReadPermit { signed: session.caller.token.clone(), ..mine.clone() };
    assert_eq!(read(&node, &session.caller, &token, 1).await, refused);
}

#[tokio::test(start_paused = true)]
async fn permit_expires_after_a_minute() {
    let (world, mut session) = world().await;
    let message = mail("one", "text");
    session.append(&inbox(), &message, no_flags()).await.expect("appended");
    let node = world.first_running().node.clone();
    let permit = permit(&session, &node).await;
    tokio::time::advance(Duration::from_secs(59)).await;
    assert_eq!(read(&node, &session.caller, &permit, 1).await, Ok(message.clone()));
    tokio::time::advance(Duration::from_secs(1)).await;
    let late = read(&node, &session.caller, &permit, 1).await;
    assert_eq!(late, Err(StoreError::Unauthorized));
    // The router then falls back to the leader.
    let mailbox = mailbox_id(&session, "INBOX").await;
    let router = world.router();
    let late = router.content_by_permit(&session.caller, mailbox, permit, whole(1));
    assert_eq!(collect_content(late.await).await, Ok(message));
}
