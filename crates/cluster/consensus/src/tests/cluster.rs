//! Three voters: elections, failover, transfer, membership.

use std::time::Duration;

use crate::testing::Cluster;
use crate::{Error, GroupOptions, NodeId, ReplicaId, Role};

#[tokio::test(start_paused = true)]
async fn committed_entry_is_applied_by_all_replicas() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    for number in [1, 2, 3] {
        let mut watch = cluster.group(number).watch();
        let applied = cluster.group(leader).status().applied;
        watch.wait_for(|status| status.applied >= applied).await.expect("applied");
        assert_eq!(cluster.node(number).peek("a", "k").await.expect("read"), Some("1".to_owned()));
    }
}

/// A message that times out is resent from the start, so one that always exceeds its deadline never arrives.
#[tokio::test(start_paused = true)]
async fn large_entry_arrives_over_slow_link() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    cluster.network.slow_down(Duration::from_millis(1));
    let value = "v".repeat(512 * 1024);
    let write = cluster.node(leader).set("a", "k", &value);
    let written = tokio::time::timeout(Duration::from_secs(10), write).await;
    written.expect("it arrives").expect("committed");
}

/// A slow write is awaited as long as the leader has quorum contact.
#[tokio::test(start_paused = true)]
async fn queued_write_does_not_time_out() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    cluster.network.slow_down(Duration::from_millis(1));
    let began = tokio::time::Instant::now();
    let value = "v".repeat(512 * 1024);
    let writes = (0..10).map(|_| cluster.node(leader).set("a", "k", &value));
    for written in futures::future::join_all(writes).await {
        written.expect("committed");
    }
    assert!(began.elapsed() > cluster.options.election_timeout_max * 3);
}

#[tokio::test(start_paused = true)]
async fn follower_returns_leader_hint() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    let follower = (1..=3).find(|number| *number != leader).expect("a follower");
    cluster
        .group(follower)
        .watch()
        .wait_for(|status| status.leader.is_some())
        .await
        .expect("a leader is known");
    let Err(Error::NotLeader { hint: Some(hint) }) = cluster.node(follower).set("a", "k", "1").await else {
        panic!("a follower must not propose");
    };
    assert_eq!((hint.replica, hint.node), (ReplicaId(leader), Some(NodeId(leader))));
    assert!(matches!(cluster.node(follower).get("a", "k").await, Err(Error::NotLeader { .. })));
}

#[tokio::test(start_paused = true)]
async fn group_survives_leader_loss_and_old_leader_follows() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let old = cluster.leader().await;
    cluster.node(old).set("a", "k", "1").await.expect("committed");
    cluster.network.cut(old, true);
    let lost_at = tokio::time::Instant::now();
    let new = cluster.leader().await;
    assert_ne!(new, old);
    assert!(lost_at.elapsed() < Duration::from_secs(5), "{:?}", lost_at.elapsed());
    assert_eq!(cluster.node(new).set("a", "k", "2").await.expect("committed"), Some("1".to_owned()));
    // The old leader may still consider itself the leader, but it cannot serve reads.
    assert!(cluster.node(old).get("a", "k").await.is_err());
    cluster.network.cut(old, false);
    let mut watch = cluster.group(old).watch();
    watch.wait_for(|status| status.role == Role::Follower).await.expect("it follows");
    let applied = cluster.group(new).status().applied;
    watch.wait_for(|status| status.applied >= applied).await.expect("applied");
    assert_eq!(cluster.node(old).peek("a", "k").await.expect("read"), Some("2".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn leadership_is_transferred_quickly() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let old = cluster.leader().await;
    let new = (1..=3).find(|number| *number != old).expect("a follower");
    cluster.node(old).set("a", "k", "1").await.expect("committed");
    let took = cluster.transfer_leader(old, new).await;
    assert!(took < Duration::from_millis(300), "{took:?}");
    assert_eq!(cluster.node(new).get("a", "k").await.expect("read"), Some("1".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_group_grows_from_one_voter_to_three_and_shrinks() {
    let cluster = Cluster::new(3, GroupOptions::default());
    for node in cluster.nodes.values() {
        node.start().await.expect("started");
    }
    let group = cluster.group(1);
    group.initialize([(ReplicaId(1), NodeId(1))].into()).await.expect("the group is initialized");
    cluster.leader().await;
    cluster.node(1).set("a", "k", "1").await.expect("committed");
    for number in [2, 3] {
        group.add_learner(ReplicaId(number), NodeId(number)).await.expect("it has caught up");
    }
    group.change_voters([1, 2, 3].map(ReplicaId), None).await.expect("three voters");
    assert_eq!(group.status().voters.len(), 3);
    group.change_voters([1, 2].map(ReplicaId), None).await.expect("two voters");
    assert_eq!((group.status().voters.len(), group.status().learners.len()), (2, 0));
    assert_eq!(cluster.node(2).peek("a", "k").await.expect("read"), Some("1".to_owned()));
    let again = group.initialize([(ReplicaId(1), NodeId(1))].into()).await;
    assert!(matches!(again, Err(Error::Membership { .. })));
}

/// The settings list the voters at every start, but only the first start initializes the group, even if only the log
/// records that.
#[tokio::test(start_paused = true)]
async fn group_is_initialized_only_once() {
    let mut cluster = Cluster::new(3, GroupOptions::default());
    let voters = || (1..=3).map(|number| (ReplicaId(number), NodeId(number))).collect();
    for node in cluster.nodes.values() {
        node.start().await.expect("started");
    }
    assert!(cluster.group(1).initialize_if_needed(voters()).await.expect("begun"));
    assert!(!cluster.group(1).initialize_if_needed(voters()).await.expect("already initialized"));
    cluster.leader().await;
    for number in 1..=3 {
        cluster.crash(number).await;
    }
    for node in cluster.nodes.values() {
        let started = node.start().await.expect("started");
        // Immediately, before the status reflects the log.
        assert!(!started.initialize_if_needed(voters()).await.expect("initialized before the crash"));
    }
    cluster.leader().await;
    assert!(matches!(
        Cluster::new(1, GroupOptions::default())
            .node(1)
            .start()
            .await
            .expect("started")
            .initialize_if_needed([(ReplicaId(2), NodeId(2))].into())
            .await,
        Err(Error::Membership { .. })
    ));
}

/// Each follower has one message in flight, and the next carries everything proposed meanwhile. Concurrent proposals
/// therefore cost a few round trips, not one each.
#[tokio::test(start_paused = true)]
async fn concurrent_proposals_are_batched() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    let began = tokio::time::Instant::now();
    let names: Vec<String> = (0..2000).map(|at| format!("s{at}")).collect();
    let proposals = names.iter().map(|name| cluster.node(leader).set(name, "k", "1"));
    for outcome in futures::future::join_all(proposals).await {
        outcome.expect("committed");
    }
    let round_trips = began.elapsed().as_millis() / (2 * crate::testing::LATENCY.as_millis());
    assert!(round_trips <= 10, "{round_trips} round trips");
}

#[tokio::test(start_paused = true)]
async fn a_minority_neither_writes_nor_reads() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    for number in (1..=3).filter(|number| *number != leader) {
        cluster.network.cut(number, true);
    }
    // The writer gets an error while there is still time to retry at the next leader.
    let write = cluster.node(leader).set("a", "k", "1");
    let write = tokio::time::timeout(Duration::from_secs(3), write).await;
    assert!(matches!(write, Ok(Err(Error::OutcomeUnknown))), "{write:?}");
    assert!(matches!(
        cluster.node(leader).get("a", "k").await,
        Err(Error::NoQuorum | Error::NotLeader { .. })
    ));
}

#[tokio::test(start_paused = true)]
async fn a_call_for_a_replaced_replica_is_refused() {
    let cluster = Cluster::started(1, GroupOptions::default()).await;
    let call = crate::PeerCall {
        group: crate::testing::GROUP,
        target: ReplicaId(9),
        node: NodeId(1),
        kind: crate::PeerCallKind::AppendEntries,
        payload: bytes::Bytes::new(),
    };
    let refused = cluster.node(1).groups.serve(call).await;
    assert!(matches!(refused, Err(Error::WrongReplica { target: ReplicaId(9) })));
}
