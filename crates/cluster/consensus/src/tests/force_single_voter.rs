//! Recovery from the last surviving replica of a group.

use std::time::Duration;

use crate::testing::{Cluster, GROUP};
use crate::{GroupOptions, ReplicaId, Role};

#[tokio::test(start_paused = true)]
async fn last_replica_continues_alone_with_its_data() {
    let mut cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    let last = if leader == 1 { 2 } else { 1 };
    while cluster.node(last).peek("a", "k").await.expect("read").is_none() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    for lost in (1..=3).filter(|number| *number != last) {
        cluster.network.cut(lost, true);
    }
    cluster.crash(last).await;
    let node = cluster.node(last);
    let forced = node.groups.force_single_voter(ReplicaId(last), 100).await;
    assert!(forced.expect("durable"));
    let group = node.start().await.expect("started");
    assert_eq!((group.status().role, group.status().voters.len()), (Role::Leader, 1));
    assert_eq!(node.get("a", "k").await.expect("read"), Some("1".to_owned()));
    node.set("a", "k", "2").await.expect("committed by the sole voter");
}

#[tokio::test(start_paused = true)]
async fn uninitialized_replica_has_nothing_to_recover() {
    let cluster = Cluster::new(1, GroupOptions::default());
    let forced = cluster.node(1).groups.force_single_voter(ReplicaId(1), 100).await;
    assert!(!forced.expect("read"));
    assert!(cluster.node(1).groups.get(GROUP).is_err());
}

/// A backup may hold entries that the survivor lacks, and recognises a new timeline by the term.
#[tokio::test(start_paused = true)]
async fn recovery_never_reuses_the_position_of_a_lost_entry() {
    for term_min in [0, 100] {
        let mut cluster = Cluster::started(3, GroupOptions::default()).await;
        let leader = cluster.leader().await;
        let last = leader % 3 + 1;
        tokio::time::sleep(Duration::from_millis(100)).await;
        cluster.network.cut(last, true);
        cluster.node(leader).set("a", "k", "1").await.expect("committed");
        let lost = cluster.group(leader).status().applied.expect("applied");
        cluster.crash(last).await;
        let node = cluster.node(last);
        let forced = node.groups.force_single_voter(ReplicaId(last), term_min).await;
        assert!(forced.expect("durable"));
        let membership = node.start().await.expect("started").status().membership;
        let membership = membership.expect("the forced entry");
        assert_eq!(membership.index, lost.index);
        assert!(membership.term > lost.term && membership.term >= term_min);
    }
}
