//! What the sweep and the fill job do to pages.

use std::collections::BTreeSet;
use std::time::Duration;

use disk::{Disk, DiskPath};
use mailstore::time::Timestamp;
use mailstore::{GroupId, Uid, UidSet};
use replicas::{Content, ReadKind, ReferencedBlobs};
use sim_kv::{Effect, Fault, Operation};
use simulation::{World, WorldOptions};

use super::{
    DAY, FirstPage, MESSAGES, NODE, append, blobs_of, in_inbox, numbered, reads, restart, session, world_with,
};
use crate::sharing_fixture::PROXY;
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, mailbox_id};

const GROUP: GroupId = GroupId(1);
const SORT: &str = "SORT (DATE) UTF-8 ALL";

/// Runs the job, and returns the entries that it has added and the pages that it has dropped.
async fn fill(world: &World) -> (usize, u64) {
    let report = world.first_running().node.fill_pages(GROUP).await;
    let report = report.expect("filled");
    (report.added, report.dropped)
}

/// Sweeps as if only these were referenced.
fn sweep(world: &World, kept: &ReferencedBlobs) {
    let content = &world.first_running().content;
    content.reconcile(GROUP, kept, Timestamp(u64::MAX)).expect("swept");
}

/// Leaves this many quarters of the reserve free.
fn shorten_disk(world: &World, quarters: u64) {
    let disk = &world.first().disk;
    disk.set_capacity_bytes(1 << 40);
    let used = (1 << 40) - disk.free_bytes(&DiskPath::root()).expect("the disk works");
    disk.set_capacity_bytes(used + world.first().options.blobs.reserve_bytes * quarters / 4);
}

#[tokio::test(start_paused = true)]
async fn sweep_durably_rewrites_a_page_without_the_removed_bodies() {
    let mut world = world_with(1, numbered(64)).await;
    assert_eq!(fill(&world).await, (64, 0));
    let kept = FirstPage::of(&world).await.blobs.into_iter().skip(3).collect();
    sweep(&world, &kept);
    world.cut_power(NODE).await;
    world.boot(NODE).await.expect("booted");
    assert_eq!(FirstPage::of(&world).await.entries(), 61);
}

#[tokio::test(start_paused = true)]
async fn short_disk_stops_new_pages_and_drops_only_those_that_cannot_be_rewritten() {
    let world = world_with(1, numbered(64)).await;
    let page = FirstPage::of(&world).await;
    shorten_disk(&world, 5);
    in_inbox(&world).await.ok(SORT).await;
    assert_eq!((fill(&world).await, page.entries()), ((0, 0), 0));

    shorten_disk(&world, 100);
    assert_eq!(fill(&world).await, (64, 0));
    for (quarters, removed, entries) in [(5, 0, 64), (5, 1, 63), (2, 1, 63), (2, 2, 0)] {
        shorten_disk(&world, quarters);
        sweep(&world, &page.blobs.iter().copied().skip(removed).collect());
        assert_eq!(page.entries(), entries, "{removed} removed with {quarters} quarters");
    }
}

#[tokio::test(start_paused = true)]
async fn mailbox_is_filled_once_it_lacks_eight_entries() {
    let mut world = world_with(1, numbered(MESSAGES)).await;
    assert_eq!(fill(&world).await, (320, 0));
    let bytes = world.first_running().content.page_bytes();
    assert!((32 * MESSAGES..1_000 * MESSAGES).contains(&bytes), "{bytes} bytes");
    let mut arrivals = numbered(400).skip(320);
    for (arrived, added) in [(7, 0), (1, 8), (0, 0)] {
        append(&world, arrivals.by_ref().take(arrived)).await;
        assert_eq!(fill(&world).await, (added, 0), "after {arrived} more");
    }
    restart(&mut world).await.ok("SEARCH FROM ada").await;
    assert_eq!([ReadKind::Summary, ReadKind::Page].map(|kind| reads(&world, kind)), [0, 2]);
}

#[tokio::test(start_paused = true)]
async fn pages_follow_moved_mail_and_end_with_their_mailbox() {
    let world = world_with(1, numbered(64)).await;
    let page = FirstPage::of(&world).await;
    fill(&world).await;
    let mut client = in_inbox(&world).await;
    client.ok("CREATE Other").await;
    client.ok("MOVE 1:40 Other").await;
    assert_eq!((fill(&world).await, page.entries()), ((40, 0), 24));

    client.ok("DELETE Other").await;
    world.skip(DAY);
    assert_eq!(fill(&world).await, (0, 1));
}

#[tokio::test(start_paused = true)]
async fn unreadable_account_keeps_its_pages_while_others_are_pruned() {
    let mut left_to_do = BTreeSet::new();
    // Each read of the job fails in turn.
    for skip in 0..32 {
        let world = world_with(1, numbered(64)).await;
        let added = world.add_account("idle@example.org", PASSWORD).await;
        added.expect("an account");
        let mut client = in_inbox(&world).await;
        client.ok("CREATE Other").await;
        client.ok("MOVE 1:40 Other").await;
        assert_eq!(fill(&world).await, (64, 0));
        client.ok("DELETE Other").await;
        world.skip(DAY);

        let running = world.first_running();
        running.tables.push(Fault {
            skip,
            operation: Some(Operation::View),
            shard: None,
            effect: Effect::Fail,
        });
        if running.node.fill_pages(GROUP).await.is_err() {
            left_to_do.insert(fill(&world).await);
        } else if running.tables.remaining() > 0 {
            break;
        }
    }
    // INBOX never loses its page. That of the deleted mailbox is dropped at once if the idle account has failed, and else by the next turn.
    assert_eq!(left_to_do, BTreeSet::from([(0, 0), (0, 1)]));
}

#[tokio::test(start_paused = true)]
async fn thinned_pages_are_joined_without_single_reads() {
    let mut world = world_with(1, numbered(600)).await;
    assert_eq!(fill(&world).await, (600, 0));
    let mut client = in_inbox(&world).await;
    let kept = Vec::from_iter((1..=600).step_by(8).map(|uid| uid.to_string())).join(",");
    client.ok("STORE 1:* +FLAGS.SILENT (\\Deleted)").await;
    client.ok(&format!("STORE {kept} -FLAGS.SILENT (\\Deleted)")).await;
    client.ok("EXPUNGE").await;
    world.skip(DAY);
    restart(&mut world).await;
    assert_eq!(fill(&world).await, (75, 3));
    assert_eq!(reads(&world, ReadKind::Summary), 0);

    restart(&mut world).await.ok(SORT).await;
    assert_eq!([ReadKind::Summary, ReadKind::Page].map(|kind| reads(&world, kind)), [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn pages_stay_while_their_account_is_used() {
    let world = world_with(1, numbered(64)).await;
    let page = FirstPage::of(&world).await;
    fill(&world).await;
    // It tells since when uses have been recorded.
    until("a topology", async || world.topology()).await;
    for (days, entries) in [(89, 64), (89, 64), (93, 0)] {
        in_inbox(&world).await.ok("LOGOUT").await;
        world.skip(days * DAY);
        fill(&world).await;
        assert_eq!(page.entries(), entries, "unused for {days} days");
    }
    in_inbox(&world).await;
    assert_eq!(fill(&world).await, (64, 0));
}

#[tokio::test(start_paused = true)]
async fn every_leader_has_pages_a_day_after_the_mail_has_arrived() {
    let mut world =
        World::new(&WorldOptions { machines: 3, groups: 1, has_topology: true, ..WorldOptions::single(3) });
    world.boot_all().await.expect("the nodes boot");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    world.start_proxy(PROXY);
    let rounds = || tokio::time::sleep(Duration::from_secs(90));
    // The first turn finds no mail.
    world.with_maintenance(rounds()).await;
    append(&world, numbered(100)).await;
    let owner = session(&world).await;
    let inbox = mailbox_id(&owner, "INBOX").await;
    let blobs = blobs_of(&owner, inbox, UidSet::range(Uid::MIN, Uid::MAX)).await;
    let names = world.names().to_vec();
    for name in &names {
        let content = &world.running(name).expect("running").content;
        until("the bodies", async || blobs.iter().all(|blob| content.has(GROUP, *blob)).then_some(())).await;
    }
    world.skip(DAY);
    world.with_maintenance(rounds()).await;

    let mut page_hits = 0;
    for stopped in &names {
        world.stop(stopped).await.expect("stopped");
        let counts = |name: &String| {
            let counts = world.running(name)?.content.read_counts();
            Some((counts.reads(ReadKind::Summary), counts.page_hits()))
        };
        let before: Vec<_> = names.iter().map(counts).collect();
        let found = in_inbox(&world).await.ok("SEARCH SUBJECT number-99").await;
        assert_eq!(found, ["* SEARCH 100"]);
        for (name, before) in names.iter().zip(before) {
            if let Some((before, after)) = before.zip(counts(name)) {
                assert_eq!(after.0, before.0, "single reads of {name}");
                page_hits += after.1 - before.1;
            }
        }
        world.boot(stopped).await.expect("booted");
    }
    assert!(page_hits >= 100, "{page_hits} summaries came from pages");
}
