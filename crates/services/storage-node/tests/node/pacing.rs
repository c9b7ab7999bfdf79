//! The pace and the safety of the background jobs that read whole groups.

use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::ports::{AccountSelector, Administration};
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId};
use replicas::{Content, Replication};
use simulation::{World, WorldOptions};

use crate::support::{PASSWORD, inbox, mail, no_flags};

const NODE: &str = "node-1";
const GROUPS: u64 = 4;
/// Messages in each group.
const MESSAGES: u64 = 10;
const HOUR: Duration = Duration::from_secs(3600);
/// Long enough for all jobs that are due after a start.
const RUN: Duration = Duration::from_secs(6 * 60);

/// An account that is alone in its group, with mail, and with uploads that no row references.
struct Owner {
    group: GroupId,
    account: AccountId,
    live: Vec<BlobId>,
    abandoned: Vec<BlobId>,
}

async fn populated(grace: Duration) -> (World, Vec<Owner>) {
    let mut world =
        World::new(&WorldOptions { groups: GROUPS.try_into().expect("small"), ..WorldOptions::single(2) });
    world.machine_mut(NODE).options.node.blob_grace = grace;
    world.boot_all().await.expect("the node boots");
    let (mut owners, mut groups) = (Vec::new(), BTreeSet::new());
    for address in (0..).map(|number| format!("user{number}@example.org")) {
        let account = world.add_account(&address, PASSWORD).await.expect("an account");
        let group = world.layout().slots().group_of(account.slot());
        if !groups.insert(group) {
            continue;
        }
        let mut session = world.session(&address, PASSWORD).await.expect("a login");
        let (mut live, mut abandoned) = (Vec::new(), Vec::new());
        for subject in (0..MESSAGES).map(|number| number.to_string()) {
            let message = mail(&subject, "kept");
            let appended = session.append(&inbox(), &message, no_flags()).await;
            appended.expect("appended");
            live.push(BlobId::of(&message));
            let uploaded = session.upload(&mail(&subject, "abandoned")).await;
            abandoned.push(uploaded.expect("stored").blob);
        }
        owners.push(Owner { group, account, live, abandoned });
        if groups.len() as u64 == GROUPS {
            break;
        }
    }
    owners.sort_by_key(|owner| owner.group);
    world.first().environment.skip(grace + HOUR);
    world.clock().skip(grace + HOUR);
    (world, owners)
}

/// Runs the background jobs of a fresh process, and returns how many bodies they looked up.
async fn restart_and_maintain(world: &mut World) -> u64 {
    world.cut_power(NODE).await;
    world.first().disk.restart();
    world.boot(NODE).await.expect("the node boots");
    world.with_maintenance(tokio::time::sleep(RUN)).await;
    world.first_running().content.lookups()
}

fn stored(world: &World, group: GroupId, blobs: &[BlobId]) -> u64 {
    let content = &world.first_running().content;
    blobs.iter().filter(|blob| content.has(group, **blob)).count() as u64
}

/// Returns which groups have been swept, after checking that they still have their mail.
fn swept(world: &World, owners: &[Owner]) -> Vec<bool> {
    let is_swept = |owner: &Owner| {
        assert_eq!(stored(world, owner.group, &owner.live), MESSAGES);
        stored(world, owner.group, &owner.abandoned) == 0
    };
    owners.iter().map(is_swept).collect()
}

#[tokio::test(start_paused = true)]
async fn sweep_takes_one_group_at_a_time_and_resumes_after_a_restart() {
    let (mut world, owners) = populated(24 * HOUR).await;
    for turn in 1..=GROUPS + 1 {
        assert_eq!(restart_and_maintain(&mut world).await, MESSAGES, "{turn}");
        let expected = Vec::from_iter((1..=GROUPS).map(|group| group <= turn));
        assert_eq!(swept(&world, &owners), expected);
        world.first().environment.skip(4 * HOUR);
        assert_eq!(restart_and_maintain(&mut world).await, 0, "{turn}");
        world.first().environment.skip(2 * HOUR);
    }
    world.first().environment.skip(30 * 24 * HOUR);
    assert_eq!(restart_and_maintain(&mut world).await, MESSAGES, "no burst after a pause");
}

#[tokio::test(start_paused = true)]
async fn short_retention_shortens_the_round() {
    let (world, owners) = populated(HOUR).await;
    world.with_maintenance(tokio::time::sleep(HOUR - RUN)).await;
    assert_eq!(swept(&world, &owners), [true; 4]);
    assert_eq!(world.first_running().content.lookups(), GROUPS * MESSAGES);
}

#[tokio::test(start_paused = true)]
async fn shortage_of_space_sweeps_all_groups_once_and_promptly() {
    let (world, owners) = populated(24 * HOUR).await;
    let (disk, content) = (&world.first().disk, &world.first_running().content);
    let scenario = async {
        tokio::time::sleep(RUN).await;
        assert_eq!(swept(&world, &owners), [true, false, false, false]);
        let capacity = 1 << 30;
        disk.set_capacity_bytes(capacity);
        let usage = content.space();
        disk.set_capacity_bytes(capacity - usage.free_bytes + usage.reserve_bytes);
        tokio::time::sleep(Duration::from_secs(61)).await;
        assert_eq!(swept(&world, &owners), [true; 4]);
        tokio::time::sleep(RUN).await;
    };
    world.with_maintenance(scenario).await;
    assert_eq!(content.lookups(), (1 + GROUPS) * MESSAGES);
}

#[tokio::test(start_paused = true)]
async fn ranges_of_a_large_group_cover_all_blobs_and_spare_the_referenced_ones() {
    let (world, owners) = populated(24 * HOUR).await;
    let running = world.first_running();
    for (owner, count_max) in owners.iter().zip([1, 3, 9, 10]) {
        let (mut after, mut seen) = (None, Vec::new());
        loop {
            let named = running.replicas.referenced_blobs(owner.group, after, count_max);
            let named = named.await.expect("rows");
            assert!(named.iter().count() <= count_max);
            seen.extend(named.iter().copied());
            let found = running.content.reconcile(owner.group, &named, Timestamp(u64::MAX));
            assert_eq!(found.expect("the disk works").missing, []);
            assert_eq!(stored(&world, owner.group, &owner.live), MESSAGES);
            after = named.range_end();
            if after.is_none() {
                break;
            }
        }
        assert_eq!(seen, Vec::from_iter(BTreeSet::from_iter(owner.live.iter().copied())));
    }
    assert_eq!(swept(&world, &owners), [true; 4]);
}

/// A slot that returns to a group uses the bodies that are still there, without storing them again.
#[tokio::test(start_paused = true)]
async fn arriving_slot_stops_a_sweep_that_has_not_seen_its_rows() {
    let (world, owners) = populated(24 * HOUR).await;
    let (running, group) = (world.first_running(), owners[0].group);
    let named = running.replicas.referenced_blobs(group, None, usize::MAX).await;
    running.content.announce_arrival(group);
    let named = named.expect("rows");
    assert!(running.content.reconcile(group, &named, Timestamp(u64::MAX)).is_err());
    assert_eq!(stored(&world, group, &owners[0].abandoned), MESSAGES);
    running.node.reconcile_content().await;
    assert_eq!(swept(&world, &owners), [true; 4]);
}

#[tokio::test(start_paused = true)]
async fn account_scan_takes_one_group_at_a_time_and_resumes_after_a_restart() {
    let (mut world, owners) = populated(24 * HOUR).await;
    for owner in &owners {
        let (router, account) = (world.router(), AccountSelector::Id(owner.account));
        router.account_remove(&account, Some(HOUR)).await.expect("removed");
    }
    world.first().environment.skip(2 * HOUR);
    for turn in 1..=GROUPS {
        for _ in 0..2 {
            restart_and_maintain(&mut world).await;
            for (owner, group) in owners.iter().zip(1..) {
                let account = AccountSelector::Id(owner.account);
                let is_purged = world.router().account_show(&account).await.is_err();
                assert_eq!(is_purged, group <= turn, "group {group} in turn {turn}");
            }
        }
        world.first().environment.skip(6 * HOUR);
    }
}
