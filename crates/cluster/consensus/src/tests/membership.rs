//! Changes of membership that are delayed, or that take the only vote away.

use std::time::Duration;

use crate::testing::Cluster;
use crate::{GroupOptions, NodeId, ReplicaId};

/// Returns a group with the voter 1 and the learner 2.
async fn voter_and_learner() -> Cluster {
    let cluster = Cluster::new(2, GroupOptions::default());
    for node in cluster.nodes.values() {
        node.start().await.expect("started");
    }
    let (group, voters) = (cluster.group(1), [(ReplicaId(1), NodeId(1))].into());
    group.initialize(voters).await.expect("initialized");
    cluster.leader().await;
    group.add_learner(ReplicaId(2), NodeId(2)).await.expect("added");
    cluster
}

#[tokio::test(start_paused = true)]
async fn change_planned_for_an_earlier_membership_is_refused() {
    let cluster = voter_and_learner().await;
    let group = cluster.group(1);
    let planned_for = group.status().membership;
    group.change_voters([ReplicaId(1)], planned_for).await.expect("the voters are confirmed");
    let delayed = group.change_voters([1, 2].map(ReplicaId), planned_for).await;
    assert!(delayed.is_err());
    assert_eq!(group.status().voters.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn sole_voter_serves_no_stale_read_after_handing_over() {
    let mut handed_over = 0;
    for delay in 0..12 {
        let cluster = voter_and_learner().await;
        cluster.node(1).set("a", "k", "1").await.expect("committed");
        let group = cluster.group(1);
        let cut = async {
            tokio::time::sleep(Duration::from_millis(delay)).await;
            cluster.network.cut(1, true);
            for _ in 0..500 {
                if cluster.node(2).set("a", "k", "2").await.is_ok() {
                    handed_over += 1;
                    assert!(cluster.node(1).get("a", "k").await.is_err(), "cut after {delay} ms");
                    return;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let _ = tokio::join!(group.change_voters([ReplicaId(2)], None), cut);
    }
    assert!(handed_over > 0);
}

/// The old voter may be the only one with the entry that removes it.
#[tokio::test(start_paused = true)]
async fn interrupted_handover_leaves_a_group_that_can_elect() {
    for delay in 0..12 {
        let mut cluster = voter_and_learner().await;
        cluster.node(1).set("a", "k", "1").await.expect("committed");
        let group = cluster.group(1);
        let cut = async {
            tokio::time::sleep(Duration::from_millis(delay)).await;
            cluster.network.cut(1, true);
        };
        let _ = tokio::join!(group.change_voters([ReplicaId(2)], None), cut);
        for node in [1, 2] {
            cluster.crash(node).await;
            cluster.node(node).start().await.expect("started");
        }
        tokio::time::sleep(Duration::from_secs(10)).await;
        cluster.network.cut(1, false);
        let leader = tokio::time::timeout(Duration::from_secs(60), cluster.leader()).await;
        let leader = leader.unwrap_or_else(|_| panic!("no leader after a cut at {delay} ms"));
        let value = cluster.node(leader).get("a", "k").await.expect("read");
        assert_eq!(value.as_deref(), Some("1"));
    }
}
