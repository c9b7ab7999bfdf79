//! Cluster metrics while a node is down.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use replicas::Reporter;
use simulation::{RunningNode, World, WorldOptions};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::support::{DEMO, PASSWORD, inbox, mail, no_flags};

/// Longer than any node takes to detect that another is down.
const DETECTION_TIME: Duration = Duration::from_secs(10);

async fn cluster(machines: usize) -> World {
    let mut world =
        World::new(&WorldOptions { machines, groups: 4, has_topology: true, ..WorldOptions::single(11) });
    world.boot_all().await.expect("the nodes boot");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    tokio::time::sleep(DETECTION_TIME).await;
    world
}

fn running(world: &World) -> Vec<&RunningNode> {
    let names = world.names().iter();
    names.filter_map(|name| world.running(name)).collect()
}

/// Returns how many groups lack voters and how many have their quorum at risk, across all leaders.
fn degraded_groups(world: &World) -> (u64, u64) {
    let stats = running(world).into_iter().map(|node| node.replicas.leader_stats());
    stats.fold((0, 0), |(missing, at_risk), node| {
        (missing + node.missing_voters, at_risk + node.quorum_at_risk)
    })
}

/// Returns a node's maximum replication lag over all groups.
fn lag(world: &World, of: &str) -> u64 {
    let stats = running(world).into_iter().map(|node| node.replicas.leader_stats());
    let lags = stats.filter_map(|node| node.lags.get(of).copied());
    lags.max().expect("a leader tracks the node")
}

#[tokio::test(start_paused = true)]
async fn node_failure_puts_quorums_at_risk_and_causes_lag() {
    let mut world = cluster(3).await;
    assert_eq!(degraded_groups(&world), (0, 0));
    assert_eq!(lag(&world, "node-3"), 0);
    let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
    world.cut_power("node-3").await;
    tokio::time::sleep(DETECTION_TIME).await;
    for number in 0..20 {
        let content = mail(&format!("m{number}"), "text");
        let appended = session.append(&inbox(), &content, no_flags()).await;
        appended.expect("two nodes are a majority");
    }
    // The follower's last responses are still in flight.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(degraded_groups(&world), (0, 5), "four mail groups and the topology group");
    assert!(lag(&world, "node-3") >= 20);
    assert_eq!((lag(&world, "node-1"), lag(&world, "node-2")), (0, 0));
    world.boot("node-3").await.expect("the node restarts");
    tokio::time::sleep(DETECTION_TIME).await;
    assert_eq!(degraded_groups(&world), (0, 0));
    assert_eq!(lag(&world, "node-3"), 0);
    let missing = running(&world).into_iter().map(|node| node.replicas.missing_blobs_here());
    assert_eq!(missing.sum::<u64>(), 0);
}

/// `cluster.voters` is three everywhere. Having fewer voters is not reported when there are too few nodes for more.
#[tokio::test(start_paused = true)]
async fn one_or_two_node_cluster_reports_no_missing_voters() {
    for machines in [1, 2] {
        let world = cluster(machines).await;
        assert_eq!(degraded_groups(&world), (0, 0), "{machines}");
        let changes = running(&world).into_iter().map(|node| node.replicas.layout_changes());
        assert_eq!(changes.sum::<u64>(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn unresponsive_peer_is_reported_until_it_responds() {
    let mut world = cluster(3).await;
    let reporter = Arc::new(Reporter::new(running(&world)[0].replicas.clone()));
    let listening = Arc::clone(&reporter);
    let mut tasks = JoinSet::new();
    tasks.spawn(async move { listening.probe_loop(CancellationToken::new()).await });
    tokio::time::sleep(DETECTION_TIME).await;
    let answering = [("node-2", Duration::ZERO), ("node-3", Duration::ZERO)];
    let answering = BTreeMap::from(answering.map(|(name, silence)| (name.to_owned(), silence)));
    assert_eq!(reporter.unreachable_durations(), answering, "not the node itself");
    world.cut_power("node-3").await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    let silences = reporter.unreachable_durations();
    let silence = silences["node-3"].as_secs();
    assert!((55..=66).contains(&silence), "{silence}");
    assert_eq!(silences["node-2"], Duration::ZERO);
    world.boot("node-3").await.expect("the node restarts");
    tokio::time::sleep(DETECTION_TIME).await;
    assert_eq!(reporter.unreachable_durations(), answering);
}
