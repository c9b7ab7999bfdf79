//! A stopped replica leaks no tasks.

use std::time::Duration;

use sim_kv::{Effect, Fault, Operation};

use crate::GroupOptions;
use crate::testing::Cluster;

/// Returns the number of live tasks after all runnable ones have run.
async fn alive() -> usize {
    tokio::time::sleep(Duration::from_millis(1)).await;
    tokio::runtime::Handle::current().metrics().num_alive_tasks()
}

async fn write(cluster: &Cluster, count: u32) {
    let leader = cluster.leader().await;
    for at in 0..count {
        let (subject, value) = (format!("s{}", at % 50), at.to_string());
        let set = cluster.node(leader).set(&subject, "k", &value);
        // A crash may be under way.
        drop(tokio::time::timeout(Duration::from_secs(1), set).await);
    }
}

#[tokio::test(start_paused = true)]
async fn tasks_do_not_leak_across_restarts_and_shutdown() {
    let mut cluster = Cluster::started(3, GroupOptions::default()).await;
    write(&cluster, 20).await;
    let few = alive().await;
    for round in 0..4_u64 {
        for number in 1..=3 {
            if round % 2 == 0 {
                cluster.restart(number).await;
            } else {
                cluster.node(number).disk.cut_power_after(round);
                write(&cluster, 10).await;
                cluster.crash(number).await;
            }
            cluster.node(number).start().await.expect("started");
        }
        write(&cluster, 20).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let now = alive().await;
        assert!(now <= few, "{now} tasks after round {round}, {few} at first");
    }
    for node in cluster.nodes.values() {
        node.groups.shutdown().await.expect("the node stops");
    }
    assert_eq!(alive().await, 0);
}

#[tokio::test(start_paused = true)]
async fn dropping_last_handle_stops_node() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    write(&cluster, 20).await;
    drop(cluster);
    // openraft's in-flight operations take at most one election timeout.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(alive().await, 0);
}

#[tokio::test(start_paused = true)]
async fn cancelled_shutdown_leaks_no_tasks() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    write(&cluster, 20).await;
    for node in cluster.nodes.values() {
        let shutdown = node.groups.shutdown();
        assert!(
            futures::FutureExt::now_or_never(shutdown).is_none(),
            "shutdown does not complete immediately"
        );
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(alive().await, 0);
}

/// A snapshot is built by a separate task, which openraft does not wait for.
#[tokio::test(start_paused = true)]
async fn shutdown_waits_for_running_snapshot_build() {
    let cluster = Cluster::started(1, GroupOptions::default()).await;
    write(&cluster, 500).await;
    let group = cluster.group(1);
    group.trigger_snapshot().await.expect("asked");
    // Let the build take its first steps.
    for _ in 0..20 {
        tokio::task::yield_now().await;
    }
    group.shutdown().await.expect("stopped");
    let then = cluster.node(1).disk.step_count();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(cluster.node(1).disk.step_count(), then, "a task wrote after shutdown");
    assert_eq!(group.status().snapshot, None, "the snapshot finished before shutdown");
}

/// Failure reports are never consumed, and their queue is full.
#[tokio::test(start_paused = true)]
async fn unconsumed_failures_do_not_block_shutdown() {
    let cluster = Cluster::started(1, GroupOptions::default()).await;
    let effect = Effect::LoseBefore;
    for _ in 0..70 {
        // The replica applies its existing log before it serves as leader.
        cluster.leader().await;
        cluster.node(1).tables.faults.push(Fault {
            skip: 0,
            operation: Some(Operation::ApplyBatch),
            shard: None,
            effect,
        });
        let lost = cluster.node(1).set("a", "k", "1").await;
        assert!(lost.is_err(), "{lost:?}");
        let group = cluster.group(1);
        group.watch().wait_for(|status| !status.is_running).await.expect("it fails");
        let shard = group.shard();
        let groups = &cluster.node(1).groups;
        groups.rebuild_shard(shard).await.expect("rebuilt");
    }
    cluster.node(1).groups.shutdown().await.expect("the node stops");
    // Tasks that poll a failed core notice by then that it is gone.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(alive().await, 0);
}
