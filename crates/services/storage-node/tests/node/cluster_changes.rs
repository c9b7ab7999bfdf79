//! The server's own checks of a change, and the healing of what earlier versions left.

use std::time::Duration;

use consensus::NodeId;
use replicas::Replication;
use rpc::GroupControl;
use tokio::time::sleep;
use topology::{ChangeReason, Command, NodeState};

use crate::cluster_fixture::{ClusterFixture, GROUP};
use crate::slots_fixture::until;

fn replace(node: u64) -> Command {
    Command::SetNodeState(NodeId(node), NodeState::Lost)
}

/// Returns the command that moves the group's replica from the first node to the fourth.
fn first_to_fourth(fixture: &ClusterFixture) -> Command {
    Command::BeginChange {
        group: GROUP,
        add_on: Some(NodeId(4)),
        remove: fixture.topology().groups[&GROUP].on(NodeId(1)),
        reason: ChangeReason::Balance,
    }
}

#[tokio::test(start_paused = true)]
async fn change_that_risks_the_quorum_needs_force() {
    for state in [NodeState::Drained, NodeState::Leaving, NodeState::Lost] {
        let mut fixture = ClusterFixture::new(1, 3).await;
        fixture.world.cut_power("node-3").await;
        let command = Command::SetNodeState(NodeId(2), state);
        let refusal = fixture.submit(&command, false).await.expect_err("refused");
        assert!(refusal.contains("no quorum") && refusal.contains("node-3"), "{refusal}");
        assert_eq!(fixture.topology().nodes[&NodeId(2)].state, NodeState::Active);
        assert_eq!(fixture.submit(&command, true).await, Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn only_one_of_two_concurrent_replacements_is_accepted() {
    let fixture = ClusterFixture::new(2, 5).await;
    let (first, second) = (replace(1), replace(2));
    let (first, second) = tokio::join!(fixture.submit(&first, false), fixture.submit(&second, false));
    assert_ne!(first.is_ok(), second.is_ok(), "{first:?} {second:?}");
    fixture.assert_nothing_lost().await;
}

#[tokio::test(start_paused = true)]
async fn steps_of_the_controller_are_refused_from_outside() {
    let fixture = ClusterFixture::new(3, 4).await;
    for command in [Command::FinishChange(GROUP), Command::AbandonChange(GROUP)] {
        let refusal = fixture.submit(&command, true).await.expect_err("refused");
        assert!(refusal.contains("only the cluster itself"), "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn voter_that_the_topology_drops_too_early_stays_until_it_is_replaced() {
    let mut fixture = ClusterFixture::new(4, 4).await;
    for node in ["node-1", "node-2", "node-3"] {
        fixture.world.network.cut(node, "node-4");
    }
    fixture.impose(&first_to_fourth(&fixture)).await;
    fixture.impose(&Command::FinishChange(GROUP)).await;
    sleep(Duration::from_secs(60)).await;
    assert_eq!(fixture.topology().groups[&GROUP].on(NodeId(1)), None);
    assert_eq!(fixture.replicas(1).groups(), [GROUP]);
    fixture.world.cut_power("node-2").await;
    fixture.write("with the dropped voter", 2).await;

    fixture.world.boot("node-2").await.expect("the node boots");
    fixture.world.network.heal();
    fixture.at_rest().await;
    assert_eq!(fixture.replicas(1).groups(), []);
    fixture.assert_nothing_lost().await;
}

/// An earlier version could erase a new replica that had become a voter, and keep an old one that no longer was.
#[tokio::test(start_paused = true)]
async fn group_with_an_erased_voter_is_healed() {
    let mut fixture = ClusterFixture::new(5, 3).await;
    let placed = fixture.topology().groups[&GROUP].clone();
    let leader = fixture.leader().await;
    let demoted = placed.on(NodeId(leader.placement().this.0 % 3 + 1));
    let voters = placed.replicas.keys().filter(|voter| Some(**voter) != demoted);
    let voters: Vec<u64> = voters.map(|voter| voter.0).collect();
    until("the voters are changed", async || leader.change_voters(GROUP, voters.clone(), None).await.ok())
        .await;
    leader.add_learner(GROUP, 999, 9, None).await.expect("added");
    fixture.write("without a voter", 2).await;
    fixture.at_rest().await;
    assert_eq!(fixture.topology().groups[&GROUP], placed);
    fixture.assert_nothing_lost().await;
}
