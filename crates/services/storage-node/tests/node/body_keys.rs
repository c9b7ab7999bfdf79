//! Encryption of message bodies with per-account keys.

use std::time::Duration;

use bytes::Bytes;
use mailstore::command::{Command, MessageCommand};
use mailstore::ports::{Administration, DeliveryOutcome, StoredBlob, TransferRequest};
use mailstore::query::MessageParts;
use mailstore::transfer::TransferKind;
use mailstore::{AccountId, BlobId, StoreError, Uid, UidSet};
use replicas::Content;
use simulation::{Session, World, WorldOptions};

use crate::filtering::deliver_to;
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, by_address, inbox, mail, mailbox_id, no_flags, uid};

const OTHER: &str = "other@example.org";
const LIFETIME: Duration = Duration::from_mins(10);
const MARKER: &str = "Unmistakable";

/// Returns a cluster with two accounts.
async fn world(machines: usize, groups: u32) -> (World, [AccountId; 2]) {
    let mut world = World::new(&WorldOptions { machines, groups, ..WorldOptions::single(1) });
    for name in world.names().to_vec() {
        world.machine_mut(&name).options.node.body_key_lifetime = Some(LIFETIME);
    }
    world.boot_all().await.expect("the nodes boot");
    let demo = world.add_account(DEMO, PASSWORD).await.expect("an account");
    let other = world.add_account(OTHER, PASSWORD).await.expect("an account");
    (world, [demo, other])
}

async fn session(world: &World, user: &str) -> Session {
    world.session(user, PASSWORD).await.expect("a login")
}

/// Returns messages of one chunk, of several chunks that fit in the log, and of more than a single read.
fn messages() -> [Vec<u8>; 3] {
    [1, 3_000, 25_000].map(|lines| mail(MARKER, &format!("{MARKER}\r\n").repeat(lines)))
}

/// Appends a message inline with the command, as proxies do for small ones.
async fn append_inline(session: &mut Session, content: &[u8]) -> Result<(), StoreError> {
    let size = u32::try_from(content.len()).expect("small");
    let stored = StoredBlob { blob: BlobId::of(content), size };
    append(session, stored, vec![Bytes::copy_from_slice(content)]).await
}

/// Adds a message that is uploaded first.
async fn append_uploaded(session: &mut Session, content: &[u8]) -> Result<(), StoreError> {
    let stored = session.upload(content).await?;
    append(session, stored, Vec::new()).await
}

async fn append(session: &mut Session, stored: StoredBlob, along: Vec<Bytes>) -> Result<(), StoreError> {
    let append = Command::Message(MessageCommand::Append {
        mailbox: inbox(),
        messages: vec![session.message(stored, no_flags())],
        create: false,
    });
    session.submit_with(append, along).await.map(drop)
}

/// Adds each of the messages in both ways.
async fn fill(session: &mut Session) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    for content in messages() {
        append_uploaded(session, &content).await.expect("appended");
        append_inline(session, &content).await.expect("appended");
        all.extend([content.clone(), content]);
    }
    all
}

/// Checks that INBOX has these messages, and returns their blob IDs.
async fn check(session: &Session, expected: &[Vec<u8>]) -> Vec<BlobId> {
    let mailbox = mailbox_id(session, "INBOX").await;
    for (content, number) in expected.iter().zip(1..) {
        let read = session.content(mailbox, uid(number)).await;
        assert!(read == Ok(Some(content.clone())), "message {number}");
    }
    let all = UidSet::range(Uid::MIN, Uid::MAX);
    let parts = MessageParts { summary: true, ..MessageParts::default() };
    let answers = session.messages(mailbox, all, parts).await.expect("records");
    assert_eq!(answers.len(), expected.len());
    for answer in &answers {
        assert!(shows(answer.summary.as_deref().unwrap_or_default()), "the summary is that of the message");
    }
    answers.iter().map(|answer| answer.record.blob).collect()
}

fn shows(content: &[u8]) -> bool {
    content.windows(MARKER.len()).any(|part| part == MARKER.as_bytes())
}

/// Checks that every stored copy of these bodies is encrypted.
fn check_encrypted(world: &World, account: AccountId, blobs: &[BlobId]) {
    let group = world.layout().slots().group_of(account.slot());
    for blob in blobs {
        let running = world.names().iter().filter_map(|name| world.running(name));
        let copies = running.filter_map(|running| running.content.read_as_stored(group, *blob).ok());
        let copies: Vec<Bytes> = copies.collect();
        assert!(!copies.is_empty() && !copies.iter().any(|stored| shows(stored)), "{blob}");
    }
}

#[tokio::test(start_paused = true)]
async fn bodies_are_deduplicated_only_within_an_account() {
    let (world, accounts) = world(1, 1).await;
    let mut names = Vec::new();
    for (user, account) in [DEMO, OTHER].into_iter().zip(accounts) {
        let mut session = session(&world, user).await;
        let expected = fill(&mut session).await;
        let blobs = check(&session, &expected).await;
        check_encrypted(&world, account, &blobs);
        assert!(blobs.chunks(2).all(|twins| twins[0] == twins[1]), "{blobs:?}");
        names.push(blobs);
    }
    assert!(names[0].iter().all(|blob| !names[1].contains(blob)));
}

#[tokio::test(start_paused = true)]
async fn keys_rotate_and_unencrypted_uploads_are_collected() {
    let (world, [demo, _]) = world(1, 1).await;
    let mut expected = fill(&mut session(&world, DEMO).await).await;
    world.first().environment.skip(LIFETIME + Duration::from_secs(2));
    expected.extend(fill(&mut session(&world, DEMO).await).await);
    world.first().environment.skip(Duration::from_hours(25));
    let running = world.first_running();
    assert_eq!(running.node.reconcile_content().await.removed, 1);
    let group = world.layout().slots().group_of(demo.slot());
    assert!(messages().iter().all(|content| !running.content.has(group, BlobId::of(content))));
    let blobs = check(&session(&world, DEMO).await, &expected).await;
    let (old, new) = blobs.split_at(blobs.len() / 2);
    assert!(old.iter().all(|blob| !new.contains(blob)));
}

#[tokio::test(start_paused = true)]
async fn plaintext_for_one_account_is_not_replicated() {
    let (world, [demo, _]) = world(3, 1).await;
    let group = world.layout().slots().group_of(demo.slot());
    let holders = |content: &[u8]| {
        let running = world.names().iter().filter_map(|name| world.running(name));
        running.filter(|running| running.content.has(group, BlobId::of(content))).count()
    };
    let (mut owner, mut expected) = (session(&world, DEMO).await, Vec::new());
    for (number, (lines, copies)) in (0..).zip([(9_000, 0), (25_000, 1)]) {
        let content = mail(MARKER, &format!("{MARKER}\r\n").repeat(lines));
        append_uploaded(&mut owner, &content).await.expect("appended");
        assert_eq!(deliver_to(&world, DEMO, number, &content).await, DeliveryOutcome::Done);
        assert_eq!(holders(&content), copies, "{lines} lines");
        expected.extend([content.clone(), content]);
    }
    check_encrypted(&world, demo, &check(&owner, &expected).await);
}

#[tokio::test(start_paused = true)]
async fn every_replica_can_decrypt_after_failover() {
    let (mut world, [demo, _]) = world(3, 1).await;
    let expected = fill(&mut session(&world, DEMO).await).await;
    for name in world.names().to_vec() {
        world.cut_power(&name).await;
        check_encrypted(&world, demo, &check(&session(&world, DEMO).await, &expected).await);
        world.boot(&name).await.expect("started");
    }
}

#[tokio::test(start_paused = true)]
async fn transferred_messages_are_reencrypted_with_target_key() {
    for groups in [1, 16] {
        let (world, [demo, other]) = world(1, groups).await;
        let slots = world.layout().slots();
        assert_eq!(slots.group_of(demo.slot()) == slots.group_of(other.slot()), groups == 1);
        let mut from = session(&world, DEMO).await;
        let expected = fill(&mut from).await;
        let own = check(&from, &expected).await;
        let order = TransferRequest {
            kind: TransferKind::Move,
            mailbox: inbox(),
            first: Uid::MIN,
            last: Uid::MAX,
            to: by_address(OTHER),
            target: inbox(),
        };
        let (router, account) = (world.router(), by_address(DEMO));
        let number = router.transfer_begin(&account, order).await.expect("started").number;
        let has_arrived =
            async || (router.transfer_arrived(&account, number).await == Ok(true)).then_some(());
        world.with_maintenance(until("the messages arrive", has_arrived)).await;
        let theirs = check(&session(&world, OTHER).await, &expected).await;
        check_encrypted(&world, other, &theirs);
        assert!(theirs.iter().all(|blob| !own.contains(blob)));
    }
}

#[tokio::test(start_paused = true)]
async fn encrypted_body_is_rejected_as_message() {
    let (world, [demo, _]) = world(1, 1).await;
    let mut owner = session(&world, DEMO).await;
    let expected = fill(&mut owner).await;
    let blob = check(&owner, &expected).await[0];
    let group = world.layout().slots().group_of(demo.slot());
    let stored = world.first_running().content.read_as_stored(group, blob).expect("exists");
    let mut other = session(&world, OTHER).await;
    let uploaded = append_uploaded(&mut other, &stored).await;
    for refused in [uploaded, append_inline(&mut other, &stored).await] {
        assert!(matches!(refused, Err(StoreError::Refused(_))), "{refused:?}");
    }
}

/// A summary that had to be computed would be written to the disk.
#[tokio::test(start_paused = true)]
async fn encrypted_messages_are_summarised_when_they_arrive() {
    let (world, [demo, _]) = world(1, 1).await;
    let mut session = session(&world, DEMO).await;
    for content in messages() {
        append_uploaded(&mut session, &content).await.expect("appended");
    }
    let (content, group) = (&world.first_running().content, world.layout().slots().group_of(demo.slot()));
    let stored = content.stored_bytes();
    for blob in check(&session, &messages()).await {
        content.summary(group, blob).expect("a summary");
    }
    assert_eq!(content.stored_bytes(), stored);
}
