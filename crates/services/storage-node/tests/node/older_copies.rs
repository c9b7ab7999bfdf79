//! Nodes that start from an older copy of their disk.

use std::time::Duration;

use consensus::NodeId;
use replicas::{Replication, StartError};
use sim_disk::SimDisk;
use simulation::BootError;
use tokio::task::JoinSet;
use tokio::time::sleep;
use topology::{Command, NodeState};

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
    restore(&mut fixture, "node-3", &current)
        .await
        .expect("the node boots");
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
    restore(&mut fixture, "node-3", &copy)
        .await
        .expect("nobody can object yet");
    fixture.world.boot("node-1").await.expect("the node boots");
    sleep(Duration::from_secs(30)).await;
    for replicas in fixture.running() {
        assert!(replicas.read_barrier(GROUP).await.is_err());
    }
    fixture.world.boot("node-2").await.expect("the node boots");
    fixture.assert_nothing_lost().await;
}

/// The only node that has seen the later data is down when the copy starts.
#[tokio::test(start_paused = true)]
async fn replica_with_another_history_stays_stopped_until_its_node_is_replaced() {
    let mut fixture = ClusterFixture::new(4, 3).await;
    let copy = fixture.world.machine("node-3").disk.snapshot();
    fixture.world.cut_power("node-2").await;
    fixture.write("only the first keeps this", 5).await;
    fixture.written.truncate(fixture.written.len() - 5);
    fixture.world.cut_power("node-1").await;
    restore(&mut fixture, "node-3", &copy)
        .await
        .expect("nobody can object");
    fixture.world.boot("node-2").await.expect("the node boots");
    fixture.write("the quorum keeps this", 8).await;
    for _ in 0..2 {
        fixture.world.cut_power("node-1").await;
        fixture.world.boot("node-1").await.expect("the node boots");
        let (replicas, mut repairs) = (fixture.replicas(1), JoinSet::new());
        repairs.spawn(async move { while replicas.repair_next_failure().await.is_ok() {} });
        until("the replica stops", async || {
            fixture
                .replicas(1)
                .diverged_groups()
                .contains(&GROUP)
                .then_some(())
        })
        .await;
        sleep(Duration::from_secs(30)).await;
        assert_eq!(fixture.replicas(1).groups(), []);
        fixture.assert_nothing_lost().await;
        fixture.write("afterwards", 1).await;
    }
    let replace = Command::SetNodeState(NodeId(1), NodeState::Lost);
    assert_eq!(fixture.submit(&replace, false).await, Ok(()));
}
