//! The leader's lease across restarts of the voters that granted it.

use std::time::Duration;

use crate::testing::Cluster;
use crate::{Error, GroupOptions, Role};

/// If a voter that has granted a lease voted immediately after a restart, a new leader could
/// commit a write while the isolated old one still serves lease reads. docs/internals/invariants.md, "Leaders".
#[tokio::test(start_paused = true)]
async fn restarted_follower_honours_granted_lease() {
    for seed in [0, 7, 13, 19_u64] {
        let mut cluster = Cluster::started(3, GroupOptions::default()).await;
        let old = cluster.leader().await;
        cluster.node(old).set("a", "k", "old").await.expect("committed");
        // Vary the phase of the heartbeat.
        tokio::time::sleep(Duration::from_millis(500 + seed * 13)).await;
        cluster.network.cut(old, true);
        for follower in (1..=3).filter(|number| *number != old) {
            cluster.crash(follower).await;
            cluster.node(follower).start().await.expect("started");
        }
        let mut rounds = 0;
        let new = loop {
            // While the old leader serves reads, no other leader may have committed.
            let deposed = cluster.group(old);
            let answered = tokio::time::timeout(Duration::from_millis(5), deposed.read_barrier()).await;
            let leads = |number: &u64| *number != old && cluster.group(*number).status().role == Role::Leader;
            let new = (1..=3).find(leads);
            if let Some(new) = new {
                assert!(!matches!(answered, Ok(Ok(_))), "two leaders serve reads, seed {seed}");
                break new;
            }
            rounds += u32::from(matches!(answered, Ok(Ok(_))));
            tokio::time::sleep(Duration::from_millis(5)).await;
        };
        assert!(rounds > 0, "the old leader must serve reads for a while, or the test is vacuous");
        while cluster.node(new).set("a", "k", "new").await.is_err() {
            // The election may still be in progress.
            tokio::time::sleep(Duration::from_millis(50)).await;
            assert!(cluster.group(old).read_barrier().await.is_err());
        }
        assert!(cluster.node(old).get("a", "k").await.is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn votes_are_withheld_until_every_lease_has_expired() {
    let options = GroupOptions::default();
    let withholding = options.vote_withholding();
    assert!(withholding > options.election_timeout_max);
    let mut cluster = Cluster::started(3, options).await;
    let old = cluster.leader().await;
    cluster.node(old).set("a", "k", "1").await.expect("committed");
    for number in 1..=3 {
        cluster.crash(number).await;
    }
    let started = tokio::time::Instant::now();
    for node in cluster.nodes.values() {
        node.start().await.expect("started");
    }
    assert!((1..=3).all(|number| cluster.group(number).withholds_votes()));
    cluster.leader().await;
    assert!(started.elapsed() >= withholding, "{:?}", started.elapsed());
    assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn neither_a_single_voter_nor_a_new_replica_withholds() {
    let mut cluster = Cluster::started(1, GroupOptions::default()).await;
    cluster.node(1).set("a", "k", "1").await.expect("committed");
    cluster.crash(1).await;
    cluster.node(1).start().await.expect("started");
    assert!(!cluster.group(1).withholds_votes());
    let cluster = Cluster::new(3, GroupOptions::default());
    assert!(!cluster.node(2).start().await.expect("started").withholds_votes());
}

#[tokio::test(start_paused = true)]
async fn withholding_rejects_vote_but_allows_transfer() {
    let mut cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    let restarted = (1..=3).find(|number| *number != leader).expect("a follower");
    cluster.crash(restarted).await;
    cluster.node(restarted).start().await.expect("started");
    let call = crate::PeerCall {
        group: crate::testing::GROUP,
        target: crate::ReplicaId(restarted),
        node: crate::NodeId(restarted),
        kind: crate::PeerCallKind::Vote,
        payload: crate::network::vote_for_tests(99, leader),
    };
    assert!(matches!(cluster.node(restarted).groups.serve(call).await, Err(Error::VoteWithheld)));
    // openraft transfers only to a replica whose log has advanced since it started.
    cluster.node(leader).set("a", "k", "2").await.expect("committed");
    let applied = cluster.group(leader).status().applied;
    let mut watch = cluster.group(restarted).watch();
    watch.wait_for(|status| status.applied >= applied).await.expect("applied");
    assert!(cluster.group(restarted).withholds_votes());
    cluster.group(leader).transfer_leader(crate::ReplicaId(restarted)).await.expect("asked");
    watch.wait_for(|status| status.role == Role::Leader).await.expect("it leads");
    assert!(cluster.group(restarted).withholds_votes(), "the transfer did not wait");
}

/// Lease reads bypass openraft's task, so they must be correct from its published metrics alone.
#[tokio::test(start_paused = true)]
async fn leader_has_read_lease_until_it_expires() {
    let options = GroupOptions::default();
    let lease = options.election_timeout_max;
    let cluster = Cluster::started(3, options).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    let has_lease = |number| cluster.group(number).has_read_lease();
    assert_eq!((1..=3).filter(|number| has_lease(*number)).collect::<Vec<_>>(), [leader]);
    cluster.network.cut(leader, true);
    tokio::time::sleep(lease + crate::testing::LATENCY).await;
    assert!(!has_lease(leader), "the lease was not renewed");
}

#[tokio::test(start_paused = true)]
async fn read_index_policy_ignores_lease() {
    let options = GroupOptions { read_policy: crate::ReadPolicy::ReadIndex, ..GroupOptions::default() };
    let cluster = Cluster::started(3, options).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    assert!(!cluster.group(leader).has_read_lease());
}

/// Voters ignore the lease of a leader that transfers leadership, so the leader must not rely on it either.
#[tokio::test(start_paused = true)]
async fn leadership_transfer_revokes_read_lease() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    let successor = (1..=3).find(|number| *number != leader).expect("another");
    let group = cluster.group(leader);
    group.transfer_leader(crate::ReplicaId(successor)).await.expect("asked");
    assert_eq!(group.status().role, Role::Leader, "it has not heard from its successor yet");
    assert!(!group.has_read_lease());
}

#[tokio::test(start_paused = true)]
async fn sole_voter_has_read_lease_until_voters_change() {
    let cluster = Cluster::started(1, GroupOptions::default()).await;
    cluster.node(1).set("a", "k", "1").await.expect("committed");
    let group = cluster.group(1);
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(group.has_read_lease(), "no other replica can be elected");
    // It has quiesced meanwhile, and a membership change would first wait for it to wake.
    group.read_barrier().await.expect("it leads");
    // The change is requested, but openraft has not seen it yet.
    let sharing = group.change_voters([1, 2].map(crate::ReplicaId), None);
    assert!(futures::FutureExt::now_or_never(sharing).is_none());
    assert!(!group.has_read_lease());
}

/// Suspends the leader's machine while the others elect a new leader and write, and returns what the old leader reads
/// as it resumes.
async fn read_on_waking(clock_pauses: bool) -> Option<String> {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let old = cluster.leader().await;
    cluster.node(old).set("a", "k", "old").await.expect("committed");
    tokio::time::sleep(Duration::from_millis(400)).await;
    cluster.network.cut(old, true);
    if clock_pauses {
        cluster.clocks.stop(old);
    }
    tokio::time::sleep(Duration::from_secs(20)).await;
    let new = cluster.leader().await;
    cluster.node(new).set("a", "k", "new").await.expect("committed");
    if clock_pauses {
        cluster.clocks.resume(old);
    }
    cluster.network.cut(old, false);
    let asked = cluster.node(old).get("a", "k");
    let answer = tokio::time::timeout(Duration::from_secs(5), asked).await;
    answer.ok()?.ok()?
}

#[tokio::test(start_paused = true)]
async fn resumed_leader_serves_no_stale_read() {
    assert_eq!(read_on_waking(true).await.as_deref(), Some("old"), "the control case must read stale data");
    let answer = read_on_waking(false).await;
    assert!(answer.is_none() || answer.as_deref() == Some("new"), "{answer:?}");
}
