//! Nodes that start from an older copy of their disk.

use std::time::Duration;

use consensus::{LogPosition, NodeId};
use mailstore::GroupId;
use replicas::{Replication, StartError};
use sim_disk::SimDisk;
use simulation::{BootError, World, WorldOptions};
use tokio::task::JoinSet;
use tokio::time::sleep;
use topology::{ChangeReason, Command, NodeState};

use crate::cluster_fixture::{ClusterFixture, GROUP};
use crate::slots_fixture::until;

/// Long enough for the nodes to exchange their generations, and to save them.
const SAVED: Duration = Duration::from_secs(7);

async fn restore(fixture: &mut ClusterFixture, name: &str, copy: &SimDisk) -> Result<(), BootError> {
    fixture.world.cut_power(name).await;
    fixture.world.machine_mut(name).disk = copy.snapshot();
    fixture.world.boot(name).await
}

fn assert_outdated(booted: Result<(), BootError>) {
    let is_outdated = matches!(booted, Err(BootError::Replica(StartError::Outdated)));
    assert!(is_outdated, "{booted:?}");
}

#[tokio::test(start_paused = true)]
async fn older_copy_is_refused_and_the_current_disk_is_not() {
    let mut fixture = ClusterFixture::new(1, 3).await;
    let current = fixture.world.machine("node-3").disk.clone();
    let copy = current.snapshot();
    fixture.write("later", 1).await;
    sleep(Duration::from_secs(1)).await;
    assert_outdated(restore(&mut fixture, "node-3", &copy).await);
    fixture.write("without the node", 1).await;
    restore(&mut fixture, "node-3", &current).await.expect("the node boots");
    fixture.at_rest().await;
    fixture.assert_nothing_lost().await;
}

#[tokio::test(start_paused = true)]
async fn peers_remember_across_a_power_cut_and_the_refusal_outlasts_them() {
    let mut fixture = ClusterFixture::new(2, 3).await;
    let copy = fixture.world.machine("node-3").disk.snapshot();
    fixture.write("later", 1).await;
    sleep(SAVED).await;
    for name in ["node-1", "node-2", "node-3"] {
        fixture.world.cut_power(name).await;
    }
    fixture.world.boot("node-1").await.expect("the node boots");
    assert_outdated(restore(&mut fixture, "node-3", &copy).await);
    fixture.world.cut_power("node-1").await;
    fixture.world.cut_power("node-3").await;
    assert_outdated(fixture.world.boot("node-3").await);
}

#[tokio::test(start_paused = true)]
async fn older_copy_that_starts_first_never_votes() {
    let mut fixture = ClusterFixture::new(3, 3).await;
    let copy = fixture.world.machine("node-3").disk.snapshot();
    fixture.world.cut_power("node-2").await;
    fixture.write("on the first and the third", 2).await;
    sleep(SAVED).await;
    fixture.world.cut_power("node-1").await;
    restore(&mut fixture, "node-3", &copy).await.expect("nobody can object yet");
    fixture.world.boot("node-1").await.expect("the node boots");
    sleep(Duration::from_secs(30)).await;
    for replicas in fixture.running() {
        assert!(replicas.read_barrier(GROUP).await.is_err());
    }
    fixture.world.boot("node-2").await.expect("the node boots");
    fixture.assert_nothing_lost().await;
}

/// Lets the group fork, because the first node, which alone has seen the later data, is down when a copy starts.
async fn forked(machines: usize) -> ClusterFixture {
    let mut fixture = ClusterFixture::new(4, machines).await;
    let spares = &fixture.world.names().to_vec()[3..];
    for spare in spares {
        fixture.world.cut_power(spare).await;
    }
    let copy = fixture.world.machine("node-3").disk.snapshot();
    fixture.world.cut_power("node-2").await;
    fixture.write("only the first keeps this", 5).await;
    fixture.written.truncate(fixture.written.len() - 5);
    fixture.world.cut_power("node-1").await;
    restore(&mut fixture, "node-3", &copy).await.expect("nobody can object");
    for name in spares.iter().map(String::as_str).chain(["node-2"]) {
        fixture.world.boot(name).await.expect("the node boots");
    }
    fixture.write("the quorum keeps this", 8).await;
    fixture
}

/// Restarts the first node, and checks that its replica stays stopped.
async fn assert_first_diverges(fixture: &mut ClusterFixture) {
    fixture.world.cut_power("node-1").await;
    fixture.world.boot("node-1").await.expect("the node boots");
    let (replicas, mut repairs) = (fixture.replicas(1), JoinSet::new());
    repairs.spawn(async move { while replicas.repair_next_failure().await.is_ok() {} });
    sleep(Duration::from_secs(40)).await;
    let first = fixture.replicas(1);
    assert!(first.diverged_groups().contains(&GROUP));
    assert!(first.placement().replica_here(GROUP).is_some());
    assert_eq!(first.groups(), []);
    fixture.assert_nothing_lost().await;
}

#[tokio::test(start_paused = true)]
async fn replica_with_another_history_stays_stopped_until_its_node_is_replaced() {
    let mut fixture = forked(3).await;
    for _ in 0..2 {
        assert_first_diverges(&mut fixture).await;
        fixture.write("afterwards", 1).await;
    }
    fixture.world.cut_power("node-1").await;
    let set = |state| Command::SetNodeState(NodeId(1), state);
    let refusal = fixture.submit(&set(NodeState::Leaving), false).await;
    assert!(refusal.expect_err("refused").contains("only copy of some mail"));
    assert_eq!(fixture.submit(&set(NodeState::Lost), false).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn replica_with_another_history_is_kept_although_it_was_rebuilt_elsewhere() {
    let mut fixture = forked(4).await;
    let repair = Command::BeginChange {
        group: GROUP,
        add_on: Some(NodeId(4)),
        remove: fixture.topology().groups[&GROUP].on(NodeId(1)),
        reason: ChangeReason::Repair,
    };
    fixture.impose(&repair).await;
    until("the repair ends", async || {
        fixture.topology().groups[&GROUP].on(NodeId(1)).is_none().then_some(())
    })
    .await;
    assert_first_diverges(&mut fixture).await;
}

/// A follower cannot prove that its group lacks an entry.
#[tokio::test(start_paused = true)]
async fn doubt_about_one_group_holds_back_the_others_once_for_ten_seconds() {
    let mut world = World::new(&WorldOptions { machines: 3, groups: 2, ..WorldOptions::single(1) });
    world.boot_all().await.expect("the nodes boot");
    let [led, followed] = [1, 2].map(GroupId);
    let replicas = until("a leader of only one group", async || {
        let mut all = world.names().iter().filter_map(|name| Some(&world.running(name)?.replicas));
        all.find(|replicas| replicas.leads(led) && !replicas.leads(followed))
    })
    .await;
    replicas.expect_history(followed, LogPosition { term: 9, index: 999 });
    for seconds in [10, 0] {
        let began = tokio::time::Instant::now();
        assert_eq!(replicas.read_barrier(led).await, Ok(()));
        assert_eq!(began.elapsed().as_secs(), seconds);
    }
    assert_eq!(replicas.contradiction(), None);
}
