//! Background work that keeps failing or hangs is reported.

use std::sync::Arc;
use std::time::Duration;

use jobs::{FAILING_AFTER, JobName};
use mailstore::ports::Administration;
use mailstore::ports::offload::OffloadTask;
use mailstore::{GroupId, NodeId};
use parking_lot::Mutex;
use replicas::Replication;
use sim_kv::{Effect, Fault, Operation};
use simulation::{History, NodeLog, SimBucket, World, WorldOptions};
use tokio::time::sleep;
use topology::{ChangeReason, Command};

use crate::cluster_fixture::{ClusterFixture, GROUP};
use crate::filtering::deliver_to;
use crate::offload;
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, by_address, mail};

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

/// Regression: the check of dates failed for ever at an account that had moved to another group.
#[tokio::test(start_paused = true)]
async fn no_job_fails_after_accounts_have_moved_or_were_purged() {
    const PURGED: &str = "purged@example.org";
    let mut world = World::new(&WorldOptions { groups: 2, has_topology: true, ..WorldOptions::single(1) });
    offload::enable(&mut world.machine_mut("node-1").options, &SimBucket::new(1));
    world.boot_all().await.expect("the node boots");
    let slot = world.add_account(DEMO, PASSWORD).await.expect("an account").slot();
    world.add_account(PURGED, PASSWORD).await.expect("an account");
    for (number, user) in (1..).zip([DEMO, PURGED]) {
        deliver_to(&world, user, number, &mail("News", "text")).await;
    }
    let group =
        || world.topology().filter(|known| known.moves.is_empty()).map(|known| known.slots.group_of(slot));
    let to = GroupId(3 - until("a topology", async || group()).await.0);
    let begin = Command::BeginSlotMove { slots: [slot].into_iter().collect(), to };
    until("the move begins", async || world.administrator().submit(&begin).await.ok()?.ok()).await;
    until("the move ends", async || group().filter(|group| *group == to)).await;
    world.router().account_remove(&by_address(PURGED), Some(Duration::ZERO)).await.expect("purged");
    world.stop("node-1").await.expect("the node stops");
    world.boot_all().await.expect("the node boots");

    let running = world.first_running();
    // The last jobs begin after 15 minutes.
    for minute in 1..=20 {
        sleep(MINUTE).await;
        let mut failing = running.replicas.jobs().statuses();
        failing.retain(|status| status.error.is_some());
        assert_eq!(failing, [], "minute {minute}");
    }
    // These jobs give the second group its turn only hours later.
    for group in running.node.groups() {
        running.node.fill_pages(group).await.expect("filled");
    }
    running.node.purge_due_accounts(&world.router(), &running.node.groups()).await.expect("scanned");
    running.node.offloader().expect("enabled").run(OffloadTask::Run).await.expect("a run");
}
