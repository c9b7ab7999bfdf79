//! The bound on the log of all groups of a node.

use std::sync::Arc;
use std::time::Duration;

use mailstore::GroupId;
use tokio::time::sleep;

use crate::testing::{Cluster, Registers};
use crate::{Group, GroupOptions, NodeId, ReplicaId, Role};

const MIB: u64 = 1024 * 1024;

/// Long enough for entries to stop being recent, and for several checks after that.
const SETTLED: Duration = Duration::from_secs(15);

fn options(log_bytes_max: u64, kept_entries: u64) -> GroupOptions {
    GroupOptions { log_bytes_max, kept_entries, snapshot_log_bytes: u64::MAX, ..GroupOptions::default() }
}

async fn start_groups(cluster: &Cluster, count: u32) -> Vec<Arc<Group<Registers>>> {
    let mut groups = Vec::new();
    for number in 1..=count {
        let replica = ReplicaId(number.into());
        let started = cluster.node(1).groups.start(GroupId(number), replica, Arc::default());
        let group = started.await.expect("started");
        let voters = [(replica, NodeId(1))].into();
        group.initialize_if_needed(voters).await.expect("initialized");
        group.watch().wait_for(|status| status.role == Role::Leader).await.expect("elected");
        groups.push(group);
    }
    groups
}

async fn write(group: &Group<Registers>, entries: usize, bytes: usize) {
    for _ in 0..entries {
        group.propose(Registers::set("s", "k", &"x".repeat(bytes))).await.expect("committed");
    }
}

#[tokio::test(start_paused = true)]
async fn log_of_48_groups_stays_bounded_and_survives_a_crash() {
    let mut cluster = Cluster::new(1, options(MIB, 1));
    let groups = start_groups(&cluster, 48).await;
    let mut bytes_most = 0;
    for round in 0..40 {
        for group in &groups {
            write(group, 1, 4000 + round).await;
        }
        sleep(Duration::from_millis(400)).await;
        bytes_most = bytes_most.max(cluster.node(1).log.entry_bytes());
    }
    // Of 7.5 MiB. The excess is the kept entries, and what arrives between two checks.
    assert!((MIB..MIB * 3 / 2).contains(&bytes_most), "{bytes_most}");
    drop(groups);
    cluster.crash(1).await;
    for group in start_groups(&cluster, 48).await {
        let old = group.propose(Registers::set("s", "k", "")).await.expect("committed");
        assert_eq!(old.reply.map(|value| value.len()), Some(4039));
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_group_with_the_most_log_is_snapshotted() {
    let cluster = Cluster::new(1, options(MIB, 1));
    let groups = start_groups(&cluster, 3).await;
    for (group, entries) in groups.iter().zip([30, 50, 40]) {
        write(group, entries, 10_000).await;
    }
    sleep(SETTLED).await;
    let snapshots: Vec<_> = groups.iter().map(|group| group.status().snapshot.is_some()).collect();
    assert_eq!(snapshots, [false, true, false]);
}

#[tokio::test(start_paused = true)]
async fn large_kept_entries_are_purged_once_they_are_neither_recent_nor_missing_on_a_follower() {
    let cluster = Cluster::started(3, options(MIB, 1000)).await;
    let leader = cluster.leader().await;
    let (follower, isolated) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let mebibytes = |node| cluster.node(node).log.entry_bytes() / MIB;
    cluster.network.cut(isolated, true);
    write(&cluster.group(leader), 100, 64 * 1024).await;
    sleep(Duration::from_secs(2)).await;
    assert_eq!([leader, follower].map(mebibytes), [6, 6]);
    sleep(SETTLED).await;
    assert_eq!([leader, follower].map(mebibytes), [6, 2]);
    cluster.network.cut(isolated, false);
    sleep(SETTLED * 2).await;
    assert_eq!([leader, follower, isolated].map(mebibytes), [2, 2, 2]);
    // What remains exceeds the bound, but another snapshot would free next to nothing.
    let snapshot = cluster.group(follower).status().snapshot;
    write(&cluster.group(cluster.leader().await), 1, 64 * 1024).await;
    sleep(SETTLED).await;
    assert_eq!(cluster.group(follower).status().snapshot, snapshot);
}
