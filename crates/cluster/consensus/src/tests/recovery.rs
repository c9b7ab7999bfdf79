//! Starts after a kill that leaves the tables or the snapshot ahead of the log.

use std::sync::Arc;
use std::time::Duration;

use crate::testing::{Cluster, GROUP, TestStorage};
use crate::types::{Entry, EntryPayload, log_id};
use crate::{Error, GapPolicy, GroupOptions, LogGap, ReplicaId, Role};

async fn snapshot(cluster: &Cluster, node: u64) {
    let group = cluster.group(node);
    let applied = group.status().applied;
    group.trigger_snapshot().await.expect("asked");
    group.watch().wait_for(|status| status.snapshot >= applied).await.expect("written");
}

async fn set(cluster: &Cluster, node: u64, key: &str) {
    cluster.node(node).set("a", key, "v").await.expect("committed");
}

/// Returns which of the keys 1 to 3 a node has.
async fn keys(cluster: &Cluster, node: u64) -> String {
    let mut found = String::new();
    for key in ["1", "2", "3"] {
        found.extend(cluster.node(node).peek("a", key).await.expect("read").map(|_| key));
    }
    found
}

/// Returns a cluster and its former leader, which was killed with keys 2 and 3 not in its log, and is now isolated. Its
/// snapshot ends with the given key.
async fn killed_in_a_stall(in_snapshot: &str) -> (Cluster, u64) {
    let mut cluster = Cluster::with_slow_disks(3, GroupOptions::default(), Duration::from_millis(1)).await;
    let leader = cluster.leader().await;
    let mut stall = None;
    for key in ["1", "2", "3"] {
        set(&cluster, leader, key).await;
        if key == in_snapshot {
            snapshot(&cluster, leader).await;
        }
        if stall.is_none() {
            stall = Some(Arc::clone(&cluster.node(leader).stall).lock_owned().await);
        }
    }
    cluster.kill(leader).await;
    cluster.network.cut(leader, true);
    (cluster, leader)
}

#[tokio::test(start_paused = true)]
async fn entries_that_only_the_tables_hold_survive_a_later_power_cut() {
    for in_snapshot in ["none", "1", "2", "3"] {
        let (mut cluster, node) = killed_in_a_stall(in_snapshot).await;
        cluster.node(node).start().await.expect("started after the kill");
        cluster.crash(node).await;
        cluster.node(node).start().await.expect("started after the power cut");
        assert_eq!(keys(&cluster, node).await, "123", "{in_snapshot}");
    }
}

#[tokio::test(start_paused = true)]
async fn last_replica_continues_alone_with_a_log_that_is_behind() {
    for in_snapshot in ["1", "3"] {
        let (cluster, number) = killed_in_a_stall(in_snapshot).await;
        let (node, replica) = (cluster.node(number), ReplicaId(number));
        let skipped = node.groups.recover(GROUP, replica, Arc::default(), GapPolicy::Refuse).await;
        assert_eq!(skipped.expect("recovered"), None);
        node.groups.force_single_voter(replica, 0).await.expect("durable");
        assert_eq!(node.start().await.expect("started").status().role, Role::Leader);
        assert_eq!(keys(&cluster, number).await, "123");
    }
}

/// Returns a stopped node as released versions could leave it: key 1 is in the snapshot, 3 in the log, and 2 only in the
/// tables.
async fn purged_beyond_snapshot() -> (Cluster, LogGap) {
    let mut cluster = Cluster::started(1, GroupOptions::default()).await;
    set(&cluster, 1, "1").await;
    snapshot(&cluster, 1).await;
    set(&cluster, 1, "2").await;
    let lost = cluster.node(1).log.group(wal::GroupId(1)).state().expect("read").last.expect("an entry");
    let gap = LogGap { first: lost.index.0, last: lost.index.0 };
    set(&cluster, 1, "3").await;
    cluster.restart(1).await;
    cluster.node(1).log.group(wal::GroupId(1)).purge_upto(lost, Box::new(drop)).expect("purged");
    (cluster, gap)
}

#[tokio::test(start_paused = true)]
async fn start_closes_an_existing_gap() {
    let (mut cluster, _) = purged_beyond_snapshot().await;
    cluster.node(1).start().await.expect("started");
    cluster.crash(1).await;
    cluster.node(1).start().await.expect("started without tables");
    assert_eq!(keys(&cluster, 1).await, "123");
}

#[tokio::test(start_paused = true)]
async fn gap_without_tables_is_refused_unless_it_is_skipped() {
    let (mut cluster, gap) = purged_beyond_snapshot().await;
    cluster.crash(1).await;
    let node = cluster.node(1);
    let refused = node.start().await.err();
    assert!(matches!(refused, Some(Error::LogGap(found)) if found == gap), "{refused:?}");
    let skipped = node.groups.recover(GROUP, ReplicaId(1), Arc::default(), GapPolicy::Skip).await;
    assert_eq!(skipped.expect("recovered"), Some(gap));
    node.start().await.expect("started");
    assert_eq!(keys(&cluster, 1).await, "13");
}

#[tokio::test(start_paused = true)]
async fn gap_is_neither_applied_across_nor_created() {
    use openraft::storage::RaftStateMachine;
    let mut storage = TestStorage::in_memory();
    let blank = |index| {
        futures::stream::iter([Ok((Entry { log_id: log_id(1, index), payload: EntryPayload::Blank }, None))])
    };
    storage.machine.apply(blank(0)).await.expect("the first entry");
    storage.machine.prepare_purge(log_id(1, 0)).expect_err("no snapshot");
    storage.machine.apply(blank(2)).await.expect_err("a gap");
    assert_eq!(storage.machine.applier.state().last, Some(log_id(1, 0)));
}
