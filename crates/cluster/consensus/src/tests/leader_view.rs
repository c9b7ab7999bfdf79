//! The leader's view of replication lag and risk while other nodes are unreachable.

use std::time::Duration;

use tokio::time::sleep;

use crate::testing::Cluster;
use crate::{GroupOptions, LeaderView, NodeId};

/// Longer than the failure detection time.
const SILENCE: Duration = Duration::from_secs(3);

async fn started(count: u64) -> (Cluster, u64) {
    let cluster = Cluster::started(count, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    (cluster, leader)
}

fn leader_view(cluster: &Cluster, leader: u64) -> LeaderView {
    cluster.group(leader).leader_view().expect("it leads")
}

fn lag(cluster: &Cluster, leader: u64, number: u64) -> u64 {
    let leader_view = leader_view(cluster, leader);
    let mut lags = leader_view.lags();
    let found = lags.find(|(node, _)| *node == NodeId(number));
    found.expect("a member").1
}

fn is_at_risk(cluster: &Cluster, leader: u64) -> bool {
    let dead = cluster.node(leader).groups.dead_nodes();
    leader_view(cluster, leader).is_at_risk(&dead)
}

#[tokio::test(start_paused = true)]
async fn a_silent_replica_falls_behind_and_catches_up() {
    let (cluster, leader) = started(3).await;
    let silent = leader % 3 + 1;
    sleep(SILENCE).await;
    assert_eq!(lag(&cluster, leader, silent), 0);
    cluster.network.cut(silent, true);
    for value in 0..10 {
        let written = cluster.node(leader).set("a", "k", &value.to_string()).await;
        written.expect("two are a majority");
    }
    let other = 6 - leader - silent;
    assert_eq!((lag(&cluster, leader, silent), lag(&cluster, leader, other)), (10, 0));
    assert_eq!(leader_view(&cluster, leader).lags().count(), 2, "not the leader itself");
    cluster.network.cut(silent, false);
    sleep(SILENCE).await;
    // The returning replica may have campaigned meanwhile.
    let leader = cluster.leader().await;
    sleep(SILENCE).await;
    assert!(leader_view(&cluster, leader).lags().all(|(_, lag)| lag == 0));
}

/// A leader elected while a replica is unreachable does not know that replica's match position.
#[tokio::test(start_paused = true)]
async fn new_leader_counts_lag_from_its_election() {
    let (cluster, former) = started(3).await;
    for value in 0..50 {
        let written = cluster.node(former).set("a", "k", &value.to_string()).await;
        written.expect("committed");
    }
    cluster.network.cut(former, true);
    sleep(SILENCE).await;
    let leader = cluster.leader().await;
    assert_ne!(leader, former);
    let before = lag(&cluster, leader, former);
    assert!((1..10).contains(&before), "{before} instead of the whole log");
    for value in 0..10 {
        let written = cluster.node(leader).set("a", "k", &value.to_string()).await;
        written.expect("two are a majority");
    }
    assert_eq!(lag(&cluster, leader, former), before + 10);
    assert!(
        cluster.group(former).leader_view().is_none(),
        "it is no longer the leader, even if it does not know that"
    );
}

#[tokio::test(start_paused = true)]
async fn group_is_at_risk_when_one_more_failure_loses_quorum() {
    // Voters, how many are silent, and whether that puts the group at risk.
    let cases = [(1, 0, false), (2, 0, false), (3, 0, false), (3, 1, true), (5, 1, false), (5, 2, true)];
    for (count, silent, expected) in cases {
        let (cluster, leader) = started(count).await;
        let others = (1..=count).filter(|number| *number != leader);
        let silent: Vec<u64> = others.take(silent).collect();
        silent.iter().for_each(|number| cluster.network.cut(*number, true));
        sleep(SILENCE).await;
        assert_eq!(is_at_risk(&cluster, leader), expected, "{count}, {silent:?}");
        assert_eq!(leader_view(&cluster, leader).voters().count() as u64, count);
        silent.iter().for_each(|number| cluster.network.cut(*number, false));
        sleep(SILENCE).await;
        let leader = cluster.leader().await;
        assert!(!is_at_risk(&cluster, leader));
    }
}
