//! Durability across restarts.

use std::time::Duration;

use mailstore::BlobId;
use mailstore::command::MailboxCommand;
use mailstore::query::MailboxChanges;
use replicas::{Content, Replication};
use simulation::{Session, World, WorldOptions};
use tokio_util::sync::CancellationToken;

use crate::content::MACHINES;
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, everything, inbox, mail, mailbox_id, name, no_flags, uid, world};

async fn fill(session: &mut Session) {
    let create = MailboxCommand::Create { name: name("new"), special_use: Default::default() };
    session.mailbox(create).await.expect("created");
    for number in 0..30 {
        let content = mail(&format!("s{number}"), &"text ".repeat(number * 50));
        session.append(&inbox(), &content, no_flags()).await.expect("appended");
    }
}

async fn check(world: &World, before: &MailboxChanges) {
    let session = world.session(DEMO, PASSWORD).await.expect("a login");
    assert_eq!(everything(&session, "INBOX").await, *before);
    everything(&session, "new").await;
    for number in 0..30_u32 {
        let content = mail(&format!("s{number}"), &"text ".repeat(number as usize * 50));
        let read = session.content(before.mailbox.id, uid(number + 1)).await;
        assert_eq!(read, Ok(Some(content)), "message {number}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_clean_restart_keeps_everything() {
    let (mut world, mut session) = world().await;
    fill(&mut session).await;
    let before = everything(&session, "INBOX").await;
    world.stop("node-1").await.expect("shuts down gracefully");
    world.boot("node-1").await.expect("the node restarts");
    check(&world, &before).await;
}

/// With hundreds of groups, starting them sequentially would make restarts slow.
#[tokio::test(start_paused = true)]
async fn groups_start_concurrently() {
    let (mut world, _session) = world().await;
    world.stop("node-1").await.expect("shuts down gracefully");
    let disk_time = Duration::from_secs(1);
    world.machine("node-1").slow_disk.set(disk_time);
    let begun = tokio::time::Instant::now();
    world.boot("node-1").await.expect("the node restarts");
    // Each of the 16 groups has to persist its vote for itself.
    let took = begun.elapsed();
    assert!((disk_time..disk_time * 16).contains(&took), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn power_loss_keeps_acknowledged_writes() {
    let (mut world, mut session) = world().await;
    fill(&mut session).await;
    let before = everything(&session, "INBOX").await;
    for _ in 0..5 {
        world.cut_power("node-1").await;
        world.boot("node-1").await.expect("the node restarts");
        check(&world, &before).await;
    }
}

/// The entries are not applied again, so their small bodies must be restored from the log.
#[tokio::test(start_paused = true)]
async fn tables_that_survive_a_power_loss_may_be_ahead_of_the_bodies() {
    let (mut world, mut session) = world().await;
    fill(&mut session).await;
    let before = everything(&session, "INBOX").await;
    world.cut_power_with_synced_tables("node-1").await;
    world.boot("node-1").await.expect("the node restarts");
    check(&world, &before).await;
}

/// The body is then in neither the log nor the blob store, and must be fetched from another replica.
#[tokio::test(start_paused = true)]
async fn tables_that_survive_a_power_loss_may_be_ahead_of_the_log() {
    let mut world = World::new(&WorldOptions { machines: 3, groups: 1, ..WorldOptions::single(5) });
    world.boot_all().await.expect("the nodes boot");
    let account = world.add_account(DEMO, PASSWORD).await.expect("an account");
    let group = world.layout().slots().group_of(account.slot());
    let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
    let leads = |name: &&str| world.running(name).is_some_and(|node| node.replicas.leads(group));
    let leader = MACHINES.into_iter().find(leads).expect("a leader");
    world.machine(leader).slow_disk.stall(true);
    let message = mail("small", "committed by the two followers");
    session.append(&inbox(), &message, no_flags()).await.expect("appended");
    world.cut_power_with_synced_tables(leader).await;
    // An unsynced write may survive, so the segment is cut back to its header.
    let path = disk::DiskPath::new("blobs").and_then(|blobs| blobs.join("0000000000000001.blobs"));
    let segment = disk::Disk::open(&world.machine(leader).disk, &path.expect("a path")).expect("a segment");
    segment.set_len(disk::SECTOR_BYTES as u64).expect("truncated");
    world.boot(leader).await.expect("the node restarts");
    let node = world.running(leader).expect("it runs").clone();
    let has_body = || node.content.has(group, BlobId::of(&message));
    assert!(!has_body(), "the power loss spared the body");
    tokio::select! {
        _ = node.replicas.fill_voters(CancellationToken::new()) => {}
        () = until("the body is fetched", async || has_body().then_some(())) => {}
    }
    assert!(has_body());
    // Without its tables, the replica finds the entry in the snapshot that it has written.
    world.cut_power(leader).await;
    world.boot(leader).await.expect("the node restarts");
}

/// A replica that starts from a snapshot does not replay the entries it covers, even if the log still has them.
#[tokio::test(start_paused = true)]
async fn snapshot_is_durable_only_with_its_content() {
    let (mut world, mut session) = world().await;
    let digits = |seed: u32| -> String { (0..1500).map(|at| format!("{:08x}", hash(seed, at))).collect() };
    let written: Vec<_> = (0..4).map(|number| mail(&format!("s{number}"), &digits(number))).collect();
    for content in &written {
        session.append(&inbox(), content, no_flags()).await.expect("appended");
    }
    // Enough to trigger a snapshot, but fewer entries than the log retains after one.
    tokio::time::sleep(Duration::from_secs(1)).await;
    world.cut_power("node-1").await;
    world.boot("node-1").await.expect("the node restarts");
    let session = world.session(DEMO, PASSWORD).await.expect("a login");
    let mailbox = mailbox_id(&session, "INBOX").await;
    for (content, number) in written.into_iter().zip(1..) {
        let read = session.content(mailbox, uid(number)).await;
        assert_eq!(read, Ok(Some(content)), "message {number}");
    }
}

/// Returns pseudorandom numbers, which compress poorly.
fn hash(seed: u32, at: u32) -> u32 {
    let mixed = (seed * 1500 + at + 1).wrapping_mul(0x9e37_79b1);
    (mixed ^ (mixed >> 15)).wrapping_mul(0x85eb_ca77)
}
