//! A leader whose disk hangs gives way, but only to voters whose disks respond.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{sleep, timeout};

use crate::testing::Cluster;
use crate::{Error, GroupOptions, ReplicaId};

const SECOND: Duration = Duration::from_secs(1);

async fn started(nodes: u64) -> (Cluster, u64) {
    let cluster = Cluster::with_slow_disks(nodes, GroupOptions::default(), Duration::from_millis(1)).await;
    let leader = cluster.leader().await;
    (cluster, leader)
}

/// Stalls a node's log for a number of seconds.
async fn stall(cluster: &Cluster, node: u64, seconds: u32) {
    let node = cluster.node(node);
    let _stalled = Arc::clone(&node.stall).lock_owned().await;
    let began = tokio::time::Instant::now();
    node.disk.report_stall(move || began.elapsed());
    sleep(SECOND * seconds).await;
    node.disk.report_stall(Duration::default);
}

#[tokio::test(start_paused = true)]
async fn another_node_leads_within_15_seconds_and_for_a_minute_afterwards() {
    for is_idle in [false, true] {
        let (cluster, old) = started(3).await;
        (1..=3).for_each(|node| cluster.group(node).prefer_leader(Some(ReplicaId(old))));
        cluster.quiesced().await;
        let clients = async {
            for _ in 0..15 {
                if !is_idle {
                    let _ = cluster.node(old).set("a", "k", "early").await;
                }
                sleep(SECOND).await;
            }
            let new = cluster.presumed_leader().filter(|new| *new != old).expect("another leader");
            cluster.node(new).set("a", "k", "late").await.expect("committed");
            assert!(matches!(cluster.node(old).get("a", "k").await, Err(Error::DiskHung)));
            assert!(cluster.node(old).groups.disk_hang() > Some(SECOND * 14));
            new
        };
        let ((), new) = tokio::join!(stall(&cluster, old, 30), clients);
        sleep(SECOND * 55).await;
        assert_eq!(cluster.node(old).groups.disk_hang(), None);
        assert_eq!(cluster.node(old).peek("a", "k").await.expect("read").as_deref(), Some("late"));
        assert_eq!(cluster.presumed_leader(), Some(new));
        sleep(SECOND * 30).await;
        assert_eq!(cluster.presumed_leader(), Some(old));
    }
}

#[tokio::test(start_paused = true)]
async fn leadership_stays_while_all_disks_are_slow() {
    for seconds in [2, 5, 12, 40] {
        let (cluster, leader) = &started(3).await;
        let term = cluster.group(*leader).status().term;
        let disks = join_all((1..=3).map(|node| async move {
            sleep(Duration::from_millis(700 * node)).await;
            for _ in 0..80 / seconds {
                stall(cluster, node, seconds).await;
            }
        }));
        let writes = timeout(SECOND * 90, async {
            loop {
                let _ = cluster.node(*leader).set("a", "k", "v").await;
                sleep(SECOND / 4).await;
            }
        });
        let _ = tokio::join!(disks, writes);
        assert_eq!([1, 2, 3].map(|node| cluster.group(node).status().term), [term; 3], "{seconds} s");
        cluster.node(*leader).set("a", "k", "v").await.expect("committed");
    }
}

#[tokio::test(start_paused = true)]
async fn leader_that_a_quorum_needs_keeps_serving_reads() {
    for nodes in [1, 3] {
        let (cluster, leader) = started(nodes).await;
        cluster.network.cut(leader % 3 + 1, true);
        let read = async {
            sleep(SECOND * 20).await;
            assert!(cluster.node(leader).groups.disk_hang().is_some());
            cluster.node(leader).get("a", "k").await.expect("served");
        };
        tokio::join!(stall(&cluster, leader, 30), read);
    }
}
