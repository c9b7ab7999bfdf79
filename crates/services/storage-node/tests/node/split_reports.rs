//! What the leader of a group tells `layout plan` about its split.

use mailstore::ids::NodeId;
use mailstore::slots::SlotSet;
use mailstore::{GroupId, Slot};
use replicas::Replicas;
use rpc::{GroupControl, StuckAccount, UsageReport};
use topology::{Command, LayoutStep, NewSplit, Split};

use crate::cluster_fixture::{ClusterFixture, GROUP};
use crate::slots_fixture::{name, until};
use crate::support::{DEMO, PASSWORD};

const NEW: GroupId = GroupId(2);

/// Begins a split of the account's slot and another one to the last three of five nodes, and pauses it. Returns the account's slot.
async fn paused_split() -> (ClusterFixture, Slot) {
    let cluster = ClusterFixture::new(1, 5).await;
    let session = cluster.world.session(DEMO, PASSWORD).await.expect("a login");
    let slot = session.caller.owner.slot();
    let split = NewSplit {
        to: NEW,
        nodes: [3, 4, 5].map(NodeId).to_vec(),
        split: Split { from: GROUP, slots: SlotSet::from_iter([slot, Slot(slot.0 ^ 1)]) },
    };
    for step in [LayoutStep::BeginSplit(split), LayoutStep::SetPaused(true)] {
        cluster.impose(&Command::Layout(step)).await;
    }
    (cluster, slot)
}

/// Begins a batch of one slot, and returns the command that aborts it.
async fn begin_batch(cluster: &ClusterFixture, slot: Slot) -> Command {
    let slots = SlotSet::from_iter([slot]);
    cluster.impose(&Command::BeginSlotMove { slots, to: NEW }).await;
    let moving = until("the batch is known", async || cluster.topology().moves.keys().next().copied()).await;
    Command::AbandonSlotMove(moving)
}

async fn usage(replicas: &Replicas) -> Option<UsageReport> {
    let report = replicas.disk_space(false).await.ok()?.layout?;
    report.usage.into_iter().find(|usage| usage.group == GROUP)
}

#[tokio::test(start_paused = true)]
async fn new_leader_measures_its_group_during_a_batch() {
    let (mut cluster, slot) = paused_split().await;
    // Without a quorum of the new group, the batch stays open.
    for node in [4, 5] {
        cluster.world.cut_power(&name(node)).await;
    }
    begin_batch(&cluster, slot).await;
    let old = cluster.leader().await;
    let node = if old.placement().this == NodeId(1) { 2 } else { 1 };
    let replica = cluster.topology().groups[&GROUP].on(NodeId(node)).expect("a replica");
    let new = cluster.replicas(node);
    let measured = until("the new leader reports its group", async || {
        old.transfer_leader(GROUP, replica.0).await.ok();
        usage(&new).await
    })
    .await;
    assert_eq!(measured.slots.len(), 1);
    assert!(cluster.topology().open_batch(NEW).is_some());
}

#[tokio::test(start_paused = true)]
async fn leader_names_an_account_of_a_stuck_slot() {
    let (cluster, slot) = paused_split().await;
    for _ in 0..3 {
        cluster.impose(&begin_batch(&cluster, slot).await).await;
        until("the batch is closed", async || cluster.topology().moves.is_empty().then_some(())).await;
    }
    let named =
        until("the slot is reported", async || usage(&cluster.leader().await).await?.stuck_accounts.pop())
            .await;
    let expected = StuckAccount { slot: slot.0.into(), account: DEMO.to_owned() };
    assert_eq!(named, expected);
}
