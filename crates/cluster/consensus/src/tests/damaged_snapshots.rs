//! Snapshots that are damaged while the tables are intact.

use std::sync::Arc;
use std::time::Duration;

use disk::{Disk, DiskPath};
use sim_kv::{Effect, Fault, Operation};

use crate::testing::{Cluster, path};
use crate::{CheckStep, Formats, GroupOptions, NodeId, ReplicaId, Result, verify_snapshot};

const SUBJECTS: u32 = 50;

/// A way to damage the snapshot of the first node.
type Damage = fn(&Cluster);

const DAMAGES: [Damage; 6] = [
    |cluster| flip(cluster, "pack-", 500),
    |cluster| flip(cluster, "manifest", 500),
    |cluster| flip(cluster, "manifest", 0),
    |cluster| flip(cluster, "manifest", 13),
    |cluster| remove(cluster, "pack-"),
    |cluster| remove(cluster, "manifest"),
];

fn file(cluster: &Cluster, prefix: &str) -> DiskPath {
    let directory = path("snapshots/replica-1");
    let names = cluster.node(1).disk.list(&directory).expect("listed");
    let name = names.iter().find(|name| name.starts_with(prefix));
    directory.join(name.expect("such a file")).expect("a name")
}

fn flip(cluster: &Cluster, prefix: &str, offset: u64) {
    assert!(cluster.node(1).disk.flip_bits(&file(cluster, prefix), offset, 0x10));
}

fn remove(cluster: &Cluster, prefix: &str) {
    cluster.node(1).disk.remove(&file(cluster, prefix)).expect("removed");
}

/// Returns two nodes. The first leads alone, and has purged its log up to its only snapshot. The second is not started.
async fn with_snapshot() -> Cluster {
    let options = GroupOptions { kept_entries: 5, ..GroupOptions::default() };
    let cluster = Cluster::new(2, options);
    let group = cluster.node(1).start().await.expect("started");
    let voters = [(ReplicaId(1), NodeId(1))];
    group.initialize(voters.into()).await.expect("begins");
    cluster.leader().await;
    for number in 0..SUBJECTS {
        let subject = format!("s{number}");
        cluster.node(1).set(&subject, "key", "value").await.expect("committed");
    }
    group.trigger_snapshot().await.expect("asked");
    let mut watch = group.watch();
    watch.wait_for(|status| status.purged.is_some()).await.expect("purged");
    cluster
}

fn scrub(cluster: &Cluster) -> CheckStep {
    let mut check = cluster.group(1).snapshot().check();
    loop {
        match check.step(1).expect("read") {
            CheckStep::Read(_) => {}
            last => return last,
        }
    }
}

/// Verifies a copy of the disk, because the replica runs.
fn verify(cluster: &Cluster) -> Result<()> {
    let node = cluster.node(1);
    let disk = Arc::new(node.disk.snapshot());
    verify_snapshot(disk, &node.log, Formats::default(), ReplicaId(1))
}

async fn assert_has_all_rows(cluster: &Cluster, node: u64) {
    for number in 0..SUBJECTS {
        let value = cluster.node(node).peek(&format!("s{number}"), "key").await;
        assert_eq!(value.expect("read").as_deref(), Some("value"));
    }
}

async fn assert_is_rewritten(mut cluster: Cluster) {
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(!cluster.group(1).snapshot().is_damaged());
    verify(&cluster).expect("intact");
    cluster.crash(1).await;
    cluster.node(1).start().await.expect("started without tables");
    assert_has_all_rows(&cluster, 1).await;
}

#[tokio::test(start_paused = true)]
async fn scrub_has_the_snapshot_of_an_idle_group_rewritten() {
    for damage in DAMAGES {
        let cluster = with_snapshot().await;
        assert!(matches!(scrub(&cluster), CheckStep::Finished(_)));
        verify(&cluster).expect("intact");
        damage(&cluster);
        verify(&cluster).expect_err("damaged");
        assert_eq!(scrub(&cluster), CheckStep::Damaged);
        assert_is_rewritten(cluster).await;
    }
}

#[tokio::test(start_paused = true)]
async fn start_with_intact_tables_replaces_a_damaged_manifest() {
    for offset in [0, 13, 500] {
        let mut cluster = with_snapshot().await;
        cluster.restart(1).await;
        flip(&cluster, "manifest", offset);
        cluster.node(1).start().await.expect("started");
        assert_is_rewritten(cluster).await;
    }
}

#[tokio::test(start_paused = true)]
async fn leader_rewrites_the_damaged_snapshot_that_a_new_replica_needs() {
    let cluster = with_snapshot().await;
    flip(&cluster, "pack-", 500);
    cluster.node(2).start().await.expect("started");
    let leader = cluster.group(1);
    let filled = tokio::time::timeout(Duration::from_secs(60), leader.add_learner(ReplicaId(2), NodeId(2)));
    filled.await.expect("in time").expect("caught up");
    assert_has_all_rows(&cluster, 2).await;
}

#[tokio::test(start_paused = true)]
async fn failed_tables_are_kept_unless_they_can_be_rebuilt() {
    for damage in DAMAGES {
        let cluster = with_snapshot().await;
        damage(&cluster);
        let node = cluster.node(1);
        let shard = cluster.group(1).shard();
        node.groups.rebuild(crate::testing::GROUP).await.expect_err("the snapshot is damaged");
        node.start().await.expect("started with its tables");
        assert_has_all_rows(&cluster, 1).await;

        let cluster = with_snapshot().await;
        damage(&cluster);
        let node = cluster.node(1);
        node.tables.faults.push(Fault {
            skip: 0,
            operation: Some(Operation::Get),
            shard: None,
            effect: Effect::Panic,
        });
        node.peek("s0", "key").await.expect_err("the shard is lost");
        node.groups.rebuild_shard(shard).await.expect_err("the snapshot is damaged");
        assert!(node.groups.is_lost(shard).expect("a report"), "the shard was wiped");
    }
}

#[tokio::test(start_paused = true)]
async fn files_of_an_erased_replica_do_not_count_as_damaged() {
    let cluster = with_snapshot().await;
    let mut check = cluster.group(1).snapshot().check();
    assert!(matches!(check.step(1), Ok(CheckStep::Read(_))));
    let groups = &cluster.node(1).groups;
    groups.erase(crate::testing::GROUP, ReplicaId(1)).await.expect("erased");
    assert_eq!(check.step(u64::MAX).expect("ended"), CheckStep::Finished(0));
}
