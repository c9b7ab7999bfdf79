//! Background work that keeps failing or hangs is reported.

use std::sync::Arc;
use std::time::Duration;

use jobs::{FAILING_AFTER, JobName};
use mailstore::NodeId;
use parking_lot::Mutex;
use replicas::Replication;
use sim_kv::{Effect, Fault, Operation};
use simulation::{History, NodeLog, World, WorldOptions};
use tokio::time::sleep;
use topology::{ChangeReason, Command};

use crate::cluster_fixture::{ClusterFixture, GROUP};
use crate::support::{DEMO, PASSWORD};

const MINUTE: Duration = Duration::from_mins(1);

/// Returns the error that the doctor gets from a node about a job.
fn reported(world: &World, node: &str, job: JobName) -> Option<String> {
    let statuses = world.running(node)?.replicas.jobs().statuses();
    let status = statuses.into_iter().find(|status| status.name == job)?;
    let error = status.error.filter(|_| status.failing_for >= FAILING_AFTER)?;
    Some(error.to_string())
}

fn fail_tables(world: &World, node: &str, operation: Operation, count: usize) {
    let fault = Fault { skip: 0, operation: Some(operation), shard: None, effect: Effect::Fail };
    for _ in 0..count {
        world.running(node).expect("the node is running").tables.push(fault.clone());
    }
}

fn logged(history: &Mutex<History>, text: &str) -> usize {
    let (lines, _) = std::mem::replace(&mut *history.lock(), History::new()).into_parts();
    lines.iter().filter(|line| line.contains(text)).count()
}

#[tokio::test(start_paused = true)]
async fn single_failure_of_expiry_is_reported_after_a_minute() {
    let history = Arc::new(Mutex::new(History::new()));
    let _logging = tracing::subscriber::set_default(NodeLog(Arc::clone(&history)));
    let world = World::single(1).await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let scenario = async {
        sleep(15 * MINUTE - Duration::from_millis(1)).await;
        // The check of the dates lists the accounts at the same moment.
        fail_tables(&world, "node-1", Operation::Range, 2);
        sleep(MINUTE - Duration::from_secs(5)).await;
        assert_eq!(reported(&world, "node-1", JobName::Expiry), None);
        sleep(MINUTE / 2).await;
        assert!(reported(&world, "node-1", JobName::Expiry).is_some());
        assert_eq!(logged(&history, "a background job keeps failing"), 1);
        sleep(MINUTE).await;
        assert_eq!(reported(&world, "node-1", JobName::Expiry), None);
        assert_eq!(logged(&history, "a background job works again"), 1);
    };
    world.with_maintenance(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn hung_round_is_logged_once_in_ten_minutes() {
    let history = Arc::new(Mutex::new(History::new()));
    let _logging = tracing::subscriber::set_default(NodeLog(Arc::clone(&history)));
    let world = World::single(1).await.expect("the node boots");
    let round = world.first_running().replicas.jobs().watch(JobName::Scrub, sleep(25 * MINUTE));
    world.with_maintenance(round).await;
    assert_eq!(logged(&history, "a background job hangs"), 2);
}

#[tokio::test(start_paused = true)]
async fn departed_replica_that_cannot_be_erased_is_reported() {
    let cluster = ClusterFixture::new(1, 4).await;
    fail_tables(&cluster.world, "node-3", Operation::Wipe, 300);
    let change = Command::BeginChange {
        group: GROUP,
        add_on: Some(NodeId(4)),
        remove: cluster.topology().groups[&GROUP].on(NodeId(3)),
        reason: ChangeReason::Order,
    };
    cluster.impose(&change).await;
    sleep(2 * MINUTE).await;
    assert!(reported(&cluster.world, "node-3", JobName::ReplicaErasure).is_some());
    sleep(5 * MINUTE).await;
    assert_eq!(reported(&cluster.world, "node-3", JobName::ReplicaErasure), None);
    assert!(!cluster.replicas(3).groups().contains(&GROUP));
}

#[tokio::test(start_paused = true)]
async fn node_that_cannot_announce_itself_is_reported() {
    let mut world = ClusterFixture::new(1, 3).await.world;
    for node in ["node-1", "node-2", "node-3"] {
        world.stop(node).await.expect("the node stops");
    }
    world.boot("node-1").await.expect("the node boots");
    sleep(2 * MINUTE).await;
    assert!(reported(&world, "node-1", JobName::Announcement).is_some());
    world.boot("node-2").await.expect("the node boots");
    sleep(MINUTE).await;
    assert_eq!(reported(&world, "node-1", JobName::Announcement), None);
}

#[tokio::test(start_paused = true)]
async fn domain_index_that_cannot_be_built_is_reported() {
    let mut world =
        World::new(&WorldOptions { machines: 5, groups: 5, has_topology: true, ..WorldOptions::single(1) });
    // These have group 0, but no quorum of every mail group.
    let first = ["node-1", "node-2", "node-3"];
    for node in first {
        world.boot(node).await.expect("the node boots");
    }
    let count =
        |world: &World| first.iter().filter_map(|node| reported(world, node, JobName::DomainIndex)).count();
    sleep(5 * MINUTE).await;
    assert_eq!(count(&world), 1);
    for node in ["node-4", "node-5"] {
        world.boot(node).await.expect("the node boots");
    }
    sleep(2 * MINUTE).await;
    assert_eq!(count(&world), 0);
    assert!(world.topology().expect("a topology").has_domain_links);
}
