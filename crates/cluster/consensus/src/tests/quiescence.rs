//! Idle groups: what they cost and how they wake.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::testing::{Cluster, GROUP};
use crate::{Error, GroupOptions, NodeId, PeerCall, PeerCallKind, ReplicaId, Role};

const MINUTE: Duration = Duration::from_secs(60);

async fn quiesced(count: u64) -> (Cluster, u64) {
    let cluster = Cluster::started(count, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    cluster.quiesced().await;
    (cluster, leader)
}

#[tokio::test(start_paused = true)]
async fn idle_group_sends_nothing_and_keeps_its_leader() {
    let (cluster, leader) = quiesced(3).await;
    let term = cluster.group(leader).status().term;
    let calls = cluster.network.calls();
    sleep(10 * MINUTE).await;
    assert_eq!(cluster.network.calls(), calls);
    for number in 1..=3 {
        let status = cluster.group(number).status();
        assert_eq!((status.term, status.role == Role::Leader), (term, number == leader));
        assert!(cluster.group(number).is_quiesced());
        assert!(number == leader || cluster.group(number).has_leader_contact());
    }
    assert!(cluster.group(leader).has_quorum_contact());
}

/// No leader can be elected, so the dead leader remains the last known one.
#[tokio::test(start_paused = true)]
async fn isolated_follower_loses_leader_contact() {
    let (cluster, leader) = quiesced(3).await;
    let alone = leader % 3 + 1;
    let others = (1..=3).filter(|number| *number != alone);
    others.for_each(|number| cluster.network.cut(number, true));
    sleep(MINUTE).await;
    assert!(!cluster.group(alone).has_leader_contact());
}

#[tokio::test(start_paused = true)]
async fn single_voter_quiesces_and_responds_immediately() {
    let (cluster, leader) = quiesced(1).await;
    let group = cluster.group(leader);
    assert_eq!(cluster.node(leader).get("a", "k").await.expect("read"), Some("1".to_owned()));
    cluster.quiesced().await;
    cluster.node(leader).set("a", "k", "2").await.expect("committed");
    assert!(!group.is_quiesced());
}

/// One round trip to wake and one to commit, with no change of leader.
#[tokio::test(start_paused = true)]
async fn write_wakes_group_immediately() {
    let (cluster, leader) = quiesced(3).await;
    let term = cluster.group(leader).status().term;
    let asked = tokio::time::Instant::now();
    let writes = ["2", "3", "4"].map(|value| cluster.node(leader).set("a", value, value));
    for written in futures::future::join_all(writes).await {
        written.expect("committed");
    }
    assert!(asked.elapsed() < Duration::from_millis(10), "{:?}", asked.elapsed());
    for _ in 0..100 {
        sleep(Duration::from_millis(50)).await;
        assert_eq!(cluster.group(leader).status().term, term);
    }
    cluster.quiesced().await;
    assert_eq!(cluster.presumed_leader(), Some(leader));
}

#[tokio::test(start_paused = true)]
async fn read_wakes_group_and_confirms_with_quorum() {
    let (cluster, leader) = quiesced(3).await;
    let calls = cluster.network.calls();
    assert_eq!(cluster.node(leader).get("a", "k").await.expect("read"), Some("1".to_owned()));
    assert!(cluster.network.calls() > calls, "it must not serve a lease read");
    assert!(!cluster.group(leader).is_quiesced());
    // From now on it has a lease again.
    let calls = cluster.network.calls();
    cluster.group(leader).read_barrier().await.expect("it leads");
    assert_eq!(cluster.network.calls(), calls);
}

#[tokio::test(start_paused = true)]
async fn read_at_quiesced_follower_returns_hint_without_waking() {
    let (cluster, leader) = quiesced(3).await;
    let follower = (1..=3).find(|number| *number != leader).expect("a follower");
    let Err(Error::NotLeader { hint: Some(hint) }) = cluster.group(follower).read_barrier().await else {
        panic!("a follower must not serve reads");
    };
    assert_eq!(hint.replica, ReplicaId(leader));
    assert!((1..=3).all(|number| cluster.group(number).is_quiesced()));
}

/// The hazard of quiescence: a leader gets a request after a long idle time, when another has been elected.
#[tokio::test(start_paused = true)]
async fn isolated_quiesced_leader_serves_nothing_after_failover() {
    for delay in [0, 400, 1100, 1250, 5000_u64] {
        let (cluster, old) = quiesced(3).await;
        cluster.network.cut(old, true);
        sleep(Duration::from_millis(delay)).await;
        let new = cluster.leader().await;
        cluster.node(new).set("a", "k", "2").await.expect("committed");
        let read = timeout(MINUTE, cluster.node(old).get("a", "k")).await.expect("a response");
        assert!(
            matches!(read, Err(Error::NoQuorum | Error::NotLeader { .. })),
            "{delay} ms after the partition: {read:?}"
        );
        let written = timeout(MINUTE, cluster.node(old).set("a", "k", "3")).await.expect("a response");
        assert!(written.is_err(), "{delay} ms after the partition");
        cluster.network.cut(old, false);
        cluster.quiesced().await;
        let now = cluster.leader().await;
        assert_eq!(cluster.node(now).get("a", "k").await.expect("read"), Some("2".to_owned()));
    }
}

/// The same right after the partition: while the old leader serves reads, no other has committed.
#[tokio::test(start_paused = true)]
async fn quiesced_leader_and_successor_never_both_serve_reads() {
    for delay in (0..2000).step_by(170) {
        let (cluster, old) = quiesced(3).await;
        // Use it first, so that its lease is valid when it is isolated.
        cluster.node(old).get("a", "k").await.expect("read");
        sleep(Duration::from_secs(4) + Duration::from_millis(delay)).await;
        cluster.network.cut(old, true);
        let new = loop {
            let answered = timeout(Duration::from_millis(5), cluster.group(old).read_barrier()).await;
            let leads = |number: &u64| *number != old && cluster.group(*number).status().role == Role::Leader;
            if let Some(new) = (1..=3).find(leads) {
                assert!(!matches!(answered, Ok(Ok(_))), "two leaders serve reads");
                break new;
            }
            sleep(Duration::from_millis(5)).await;
        };
        assert!(cluster.group(old).read_barrier().await.is_err());
        assert_ne!(new, old);
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_restarts_joins_a_quiesced_group_without_an_election() {
    let (mut cluster, leader) = quiesced(3).await;
    let term = cluster.group(leader).status().term;
    let follower = (1..=3).find(|number| *number != leader).expect("a follower");
    for _ in 0..3 {
        cluster.crash(follower).await;
        cluster.node(follower).start().await.expect("started");
        cluster.quiesced().await;
        sleep(MINUTE).await;
        assert_eq!(cluster.presumed_leader(), Some(leader));
        assert_eq!(cluster.group(follower).status().term, term);
    }
}

/// A replica without leader contact requests votes. The others know that the leader is alive, and the leader reasserts
/// itself.
#[tokio::test(start_paused = true)]
async fn vote_request_wakes_group_without_deposing_leader() {
    let (cluster, leader) = quiesced(3).await;
    let term = cluster.group(leader).status().term;
    let [asking, asked] = [1, 2].map(|nth| 1 + (leader - 1 + nth) % 3);
    for target in [leader, asked] {
        cluster.quiesced().await;
        let call = PeerCall {
            group: GROUP,
            target: ReplicaId(target),
            node: NodeId(target),
            kind: PeerCallKind::Vote,
            payload: crate::network::vote_for_tests(term + 1, asking),
        };
        let answer = cluster.node(target).groups.serve(call).await;
        assert!(matches!(answer, Err(Error::LeaderAlive)), "{answer:?}");
        assert!(!cluster.group(target).is_quiesced());
        for _ in 0..40 {
            sleep(Duration::from_millis(100)).await;
            assert_eq!(cluster.presumed_leader(), Some(leader));
            assert_eq!(cluster.group(target).status().term, term);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn group_quiesces_only_while_all_members_are_reachable() {
    let (cluster, leader) = quiesced(3).await;
    let isolated = (1..=3).find(|number| *number != leader).expect("a follower");
    cluster.network.cut(isolated, true);
    sleep(MINUTE).await;
    assert!(!cluster.group(leader).is_quiesced());
    cluster.node(leader).set("a", "k", "2").await.expect("committed");
    cluster.network.cut(isolated, false);
    cluster.quiesced().await;
    assert_eq!(cluster.node(isolated).peek("a", "k").await.expect("read"), Some("2".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn leadership_of_a_quiesced_group_is_transferred_quickly() {
    let (cluster, old) = quiesced(3).await;
    let new = (1..=3).find(|number| *number != old).expect("a follower");
    let took = cluster.transfer_leader(old, new).await;
    assert!(took < Duration::from_millis(100), "{took:?}");
    cluster.quiesced().await;
    assert_eq!(cluster.presumed_leader(), Some(new));
}

/// openraft transfers only to a replica whose log has advanced since it started, and accepts no entries meanwhile.
#[tokio::test(start_paused = true)]
async fn restarted_replica_takes_over_immediately() {
    let (mut cluster, old) = quiesced(3).await;
    let new = (1..=3).find(|number| *number != old).expect("a follower");
    cluster.crash(new).await;
    cluster.node(new).start().await.expect("started");
    cluster.quiesced().await;
    let took = cluster.transfer_leader(old, new).await;
    assert!(took < Duration::from_millis(100), "{took:?}");
    // No transfer is requested to an unreachable replica, so the leader stays available.
    assert_eq!(cluster.leader().await, new);
    cluster.network.cut(old, true);
    let refused = cluster.group(new).transfer_leader(ReplicaId(old)).await;
    assert!(matches!(refused, Err(Error::Timeout)), "{refused:?}");
    cluster.node(new).set("a", "k", "3").await.expect("it still leads");
}
