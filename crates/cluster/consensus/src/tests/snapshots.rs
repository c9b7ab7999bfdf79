//! Building and transferring snapshots, and purging the log.

use std::num::NonZeroU64;
use std::time::Duration;

use disk::Disk;

use crate::testing::{Cluster, path};
use crate::{GroupOptions, NodeId, ReplicaId};

fn options() -> GroupOptions {
    GroupOptions { snapshot_log_bytes: 4096, kept_entries: 5, ..GroupOptions::default() }
}

/// Returns two nodes, of which the first leads alone and the second is not started.
async fn first_of_two(options: GroupOptions) -> Cluster {
    let cluster = Cluster::new(2, options);
    let group = cluster.node(1).start().await.expect("started");
    group.initialize([(ReplicaId(1), NodeId(1))].into()).await.expect("begins");
    cluster.leader().await;
    cluster
}

async fn write(cluster: &Cluster, node: u64, entries: u32) {
    for at in 0..entries {
        let (subject, key) = (format!("s{}", at % 50), format!("k{at}"));
        cluster.node(node).set(&subject, &key, "some value").await.expect("committed");
    }
}

#[tokio::test(start_paused = true)]
async fn log_is_purged_after_snapshot() {
    let cluster = Cluster::started(1, options()).await;
    write(&cluster, 1, 500).await;
    let mut watch = cluster.group(1).watch();
    let status = watch.wait_for(|status| status.purged.is_some()).await.expect("purged");
    assert!(status.purged <= status.snapshot, "{status:?}");
    assert!(status.snapshot <= status.applied, "{status:?}");
    assert!(status.purged.is_some_and(|purged| purged.index > 100), "{status:?}");
}

#[tokio::test(start_paused = true)]
async fn a_new_replica_is_filled_by_a_snapshot() {
    let mut cluster = first_of_two(options()).await;
    let group = cluster.group(1);
    write(&cluster, 1, 500).await;
    // One value larger than a snapshot chunk.
    let large = "x".repeat(500_000);
    cluster.node(1).set("large", "k", &large).await.expect("committed");
    group.trigger_snapshot().await.expect("asked");
    let position = group.status().applied;
    group
        .watch()
        .wait_for(|status| status.purged.is_some() && status.snapshot >= position)
        .await
        .expect("written");
    cluster.node(2).start().await.expect("started");
    group.add_learner(ReplicaId(2), NodeId(2)).await.expect("caught up");
    assert!(cluster.group(2).status().snapshot.is_some(), "it caught up without a snapshot");
    assert_eq!(cluster.node(2).peek("large", "k").await.expect("read"), Some(large.clone()));
    // The received snapshot is on the replica's own disk and survives a crash.
    cluster.crash(2).await;
    cluster.node(2).start().await.expect("started");
    assert_eq!(cluster.node(2).peek("large", "k").await.expect("read"), Some(large));
    assert_eq!(cluster.node(2).peek("s3", "k3").await.expect("read"), Some("some value".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn small_subjects_are_sent_in_batches() {
    let cluster = first_of_two(options()).await;
    let group = cluster.group(1);
    let value = |number: usize| "x".repeat(if number == 250 { 100_000 } else { 1000 + number });
    for number in 0..500 {
        let written = cluster.node(1).set(&format!("s{number}"), "k", &value(number)).await;
        written.expect("committed");
    }
    cluster.node(2).start().await.expect("started");
    let before = cluster.network.calls();
    group.add_learner(ReplicaId(2), NodeId(2)).await.expect("caught up");
    let calls = cluster.network.calls() - before;
    let snapshot = cluster.group(2).status().snapshot.expect("a snapshot");
    assert!(snapshot.index > 400 && calls < 40, "{snapshot:?} in {calls} calls");
    for number in 0..400 {
        let read = cluster.node(2).peek(&format!("s{number}"), "k").await;
        assert_eq!(read.expect("read"), Some(value(number)));
    }
}

/// Clients share the same disk and network.
#[tokio::test(start_paused = true)]
async fn snapshot_transfer_is_rate_limited() {
    let options =
        GroupOptions { snapshot_bytes_per_second: NonZeroU64::new(50_000).expect("not zero"), ..options() };
    let cluster = first_of_two(options).await;
    let group = cluster.group(1);
    let large = "x".repeat(500_000);
    cluster.node(1).set("large", "k", &large).await.expect("committed");
    write(&cluster, 1, 100).await;
    group.trigger_snapshot().await.expect("asked");
    group.watch().wait_for(|status| status.purged.is_some()).await.expect("written");
    cluster.node(2).start().await.expect("started");
    let begun = tokio::time::Instant::now();
    group.add_learner(ReplicaId(2), NodeId(2)).await.expect("caught up");
    let elapsed = begun.elapsed().as_secs_f64();
    assert!((8.0..20.0).contains(&elapsed), "{elapsed} s");
}

#[tokio::test(start_paused = true)]
async fn follower_catches_up_after_long_partition() {
    let cluster = Cluster::started(3, options()).await;
    let leader = cluster.leader().await;
    let isolated = (1..=3).find(|number| *number != leader).expect("a follower");
    cluster.network.cut(isolated, true);
    write(&cluster, leader, 500).await;
    cluster.network.cut(isolated, false);
    let applied = cluster.group(leader).status().applied;
    let mut watch = cluster.group(isolated).watch();
    let caught_up = watch.wait_for(|status| status.applied >= applied);
    tokio::time::timeout(Duration::from_secs(30), caught_up).await.expect("in time").expect("running");
    assert_eq!(
        cluster.node(isolated).peek("s49", "k499").await.expect("read"),
        Some("some value".to_owned())
    );
}

/// Unchanged subjects are not rewritten, and packs that are mostly garbage are removed.
#[tokio::test(start_paused = true)]
async fn snapshots_are_incremental_and_old_packs_are_removed() {
    let cluster = Cluster::started(1, options()).await;
    let large = "y".repeat(200_000);
    cluster.node(1).set("still", "k", &large).await.expect("committed");
    let used = || {
        let directory = path("snapshots/replica-1");
        let names = cluster.node(1).disk.list(&directory).expect("a directory");
        let length = |name: &String| {
            let file = cluster.node(1).disk.open(&directory.join(name).expect("a name")).expect("opens");
            file.len().expect("a length")
        };
        (names.len(), names.iter().map(length).sum::<u64>())
    };
    for _ in 0..20 {
        write(&cluster, 1, 60).await;
    }
    let (files, bytes) = used();
    assert!(files < 12, "{files} files");
    assert!((200_000..700_000).contains(&bytes), "{bytes} bytes");
}

fn files(cluster: &Cluster, node: u64) -> Vec<String> {
    cluster.node(node).disk.list(&path(&format!("snapshots/replica-{node}"))).expect("listed")
}

#[tokio::test(start_paused = true)]
async fn snapshot_that_does_not_fit_is_deferred_and_frees_its_space() {
    let cluster = Cluster::started(1, GroupOptions::default()).await;
    let (node, group) = (cluster.node(1), cluster.group(1));
    for subject in 0..8 {
        node.set(&subject.to_string(), "k", &"x".repeat(500_000)).await.expect("committed");
    }
    let used = u64::MAX / 2 - node.disk.free_bytes(&disk::DiskPath::root()).expect("known");
    node.disk.set_capacity_bytes(used + 2_000_000);
    group.trigger_snapshot().await.expect("asked");
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!((group.status().snapshot, files(&cluster, 1)), (None, vec![]));
    write(&cluster, 1, 1).await;
    node.disk.set_capacity_bytes(u64::MAX / 2);
    group.watch().wait_for(|status| status.snapshot.is_some()).await.expect("written");
}

#[tokio::test(start_paused = true)]
async fn transient_table_error_defers_a_snapshot() {
    check_deferred(sim_kv::Operation::Range).await;
}

/// Otherwise a power loss could leave the tables behind the snapshot, and behind a purge.
#[tokio::test(start_paused = true)]
async fn snapshot_waits_until_the_tables_are_synced() {
    check_deferred(sim_kv::Operation::Checkpoint).await;
}

/// Checks that a snapshot needs an operation on the tables, and is retried if that fails once.
async fn check_deferred(operation: sim_kv::Operation) {
    let cluster = Cluster::started(1, GroupOptions::default()).await;
    write(&cluster, 1, 3).await;
    let faults = &cluster.node(1).tables.faults;
    faults.push(sim_kv::Fault {
        skip: 0,
        operation: Some(operation),
        shard: None,
        effect: sim_kv::Effect::Fail,
    });
    cluster.group(1).trigger_snapshot().await.expect("asked");
    cluster.group(1).watch().wait_for(|status| status.snapshot.is_some()).await.expect("written");
    assert_eq!(faults.remaining(), 0);
}

/// The syncs are those of the pack, of the manifest, and of the directory before and after the rename.
#[tokio::test(start_paused = true)]
async fn failed_sync_of_a_snapshot_is_fatal_and_loses_nothing() {
    for nth in 1..=4 {
        let mut cluster = Cluster::started(1, GroupOptions::default()).await;
        write(&cluster, 1, 3).await;
        cluster.node(1).disk.fail_sync_after(nth);
        cluster.group(1).trigger_snapshot().await.expect("asked");
        let failure = cluster.node(1).groups.next_failure().await;
        assert_eq!(failure.recovery_action(), crate::RecoveryAction::StopProcess);
        cluster.crash(1).await;
        cluster.node(1).start().await.expect("started");
        assert!(cluster.node(1).get("s2", "k2").await.expect("read").is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn ignored_snapshot_is_removed() {
    let cluster = Cluster::started(2, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    write(&cluster, leader, 3).await;
    let (sender, receiver) = (cluster.group(leader), cluster.group(3 - leader));
    let stored = sender.machine.write_snapshot(0).await.expect("written");
    let snapshot = crate::snapshot::SnapshotHandle::published(sender.machine.snapshots.clone(), stored);
    cluster.quiesced().await;
    let snapshot = snapshot.copy_to(&receiver.machine.snapshots).expect("complete");
    assert_eq!(files(&cluster, 3 - leader).len(), 2);
    let vote = crate::types::Vote::new_committed(sender.status().term, ReplicaId(leader));
    receiver.install(vote, snapshot).await.expect("answered");
    assert_eq!(files(&cluster, 3 - leader), [""; 0]);
}
