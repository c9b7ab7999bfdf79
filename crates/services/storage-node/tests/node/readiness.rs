//! Readiness of voters that lag or lack bodies, and of groups whose bootstrap node is down.

use std::time::Duration;

use mailstore::{BlobId, GroupId, Slot};
use replicas::{Content, Readiness, Replicas, Replication};
use rpc::GroupControl;
use simulation::{RunningNode, Session, World, WorldOptions};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use topology::Command;

use crate::content::{MACHINES, lose_content};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, inbox, mail, no_flags};

/// Returns three nodes, not yet started, with the topology group and three mail groups.
fn world() -> World {
    World::new(&WorldOptions { machines: 3, groups: 3, has_topology: true, ..WorldOptions::single(5) })
}

fn running(world: &World, name: &str) -> RunningNode {
    world.running(name).expect("the node is running").clone()
}

/// Spawns the tasks that count and fetch a node's missing bodies and track its readiness. Dropping the set stops them.
fn watch(replicas: &Replicas) -> JoinSet<()> {
    let (mut tasks, replicas) = (JoinSet::new(), replicas.clone());
    tasks.spawn(async move {
        tokio::join!(replicas.fill_voters(CancellationToken::new()), replicas.watch_readiness());
    });
    tasks
}

async fn ready(replicas: &Replicas) {
    let is_ready = async || (replicas.readiness() == Some(Readiness::default())).then_some(());
    until("the node is ready", is_ready).await;
}

/// A running cluster with one account, and a follower of the account's group.
struct Fixture {
    world: World,
    session: Session,
    slot: Slot,
    group: GroupId,
    follower: &'static str,
}

impl Fixture {
    async fn new() -> Self {
        let mut world = world();
        world.boot_all().await.expect("the nodes boot");
        let account = world.add_account(DEMO, PASSWORD).await.expect("an account");
        let session = world.session(DEMO, PASSWORD).await.expect("a login");
        let group = world.layout().slots().group_of(account.slot());
        let mut names = MACHINES.into_iter();
        let follower = names.rfind(|name| !running(&world, name).replicas.leads(group));
        Self { follower: follower.expect("two of three"), world, session, slot: account.slot(), group }
    }

    /// Appends messages that are too large to be inlined in the log.
    async fn append(&mut self, count: usize) -> Vec<BlobId> {
        let mut blobs = Vec::new();
        for number in 0..count {
            let message = mail(&format!("large {number}"), &"text ".repeat(20_000));
            let appended = self.session.append(&inbox(), &message, no_flags()).await;
            appended.expect("a majority stores it");
            blobs.push(BlobId::of(&message));
        }
        blobs
    }

    fn isolate_follower(&self) {
        for other in MACHINES.into_iter().filter(|name| *name != self.follower) {
            self.world.network.cut(other, self.follower);
            self.world.network.cut(self.follower, other);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn two_of_three_nodes_bootstrap_every_group() {
    for absent in MACHINES {
        let mut world = world();
        let present: Vec<&str> = MACHINES.into_iter().filter(|name| *name != absent).collect();
        for name in &present {
            world.boot(name).await.expect("the node boots");
        }
        let replicas = running(&world, present[0]).replicas;
        let _tasks = watch(&replicas);
        ready(&replicas).await;
        assert_eq!(replicas.groups().len(), 3);
        world.boot(absent).await.expect("the node boots");
        let late = running(&world, absent).replicas;
        let _late_tasks = watch(&late);
        ready(&late).await;
    }
}

#[tokio::test(start_paused = true)]
async fn voter_fetches_the_bodies_that_it_missed_before_it_is_ready_again() {
    let mut fixture = Fixture::new().await;
    let follower = running(&fixture.world, fixture.follower);
    let _tasks = watch(&follower.replicas);
    ready(&follower.replicas).await;
    fixture.isolate_follower();
    let blobs = fixture.append(4).await;
    until("the node detects the partition", async || {
        let readiness = follower.replicas.readiness()?;
        readiness.catching_up.contains(&fixture.group).then_some(())
    })
    .await;
    let view = follower.replicas.group_status(fixture.group).await;
    assert_eq!(view.expect("a replica").missing_blobs, None, "it cannot know yet");
    // Otherwise uploads still in flight would reach it.
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(!blobs.iter().any(|blob| follower.content.has(fixture.group, *blob)));
    fixture.world.network.heal();
    ready(&follower.replicas).await;
    assert!(blobs.iter().all(|blob| follower.content.has(fixture.group, *blob)));
    let view = follower.replicas.group_status(fixture.group).await;
    assert_eq!(view.expect("a replica").missing_blobs, Some(0));
}

#[tokio::test(start_paused = true)]
async fn damaged_bodies_are_counted_until_they_can_be_fetched() {
    let mut fixture = Fixture::new().await;
    let blobs = fixture.append(3).await;
    let follower = running(&fixture.world, fixture.follower);
    let _tasks = watch(&follower.replicas);
    ready(&follower.replicas).await;
    fixture.isolate_follower();
    lose_content(&follower);
    follower.content.report_missing(fixture.group, blobs[0]);
    let counts = async |count| (follower.replicas.missing_blobs_here() == count).then_some(());
    until("all three are counted", async || counts(3).await).await;
    fixture.world.network.heal();
    until("none is missing", async || counts(0).await).await;
    assert!(blobs.iter().all(|blob| follower.content.has(fixture.group, *blob)));
}

#[tokio::test(start_paused = true)]
async fn bodies_that_no_node_has_are_counted_and_do_not_block_readiness() {
    let mut fixture = Fixture::new().await;
    let blobs = fixture.append(2).await;
    let nodes = MACHINES.map(|name| running(&fixture.world, name));
    until("all replicas have both", async || {
        let has_all = |node: &RunningNode| blobs.iter().all(|blob| node.content.has(fixture.group, *blob));
        nodes.iter().all(has_all).then_some(())
    })
    .await;
    nodes.iter().for_each(lose_content);
    // The others cannot know that this one has lost them too.
    fixture.world.cut_power(MACHINES[2]).await;
    let _tasks = watch(&nodes[0].replicas);
    ready(&nodes[0].replicas).await;
    assert_eq!(nodes[0].replicas.missing_blobs_here(), 2);
}

/// The rows of a move arrive before the bodies, which must not count as missing meanwhile.
#[tokio::test(start_paused = true)]
async fn voter_that_missed_a_slot_move_fetches_its_bodies() {
    let mut fixture = Fixture::new().await;
    let blobs = fixture.append(2).await;
    let nodes = MACHINES.map(|name| running(&fixture.world, name));
    let _tasks = nodes.each_ref().map(|node| watch(&node.replicas));
    let follower = running(&fixture.world, fixture.follower);
    ready(&follower.replicas).await;
    fixture.isolate_follower();
    let (slot, to) = (fixture.slot, GroupId(fixture.group.0 % 3 + 1));
    let begin = Command::BeginSlotMove { slots: [slot].into_iter().collect(), to };
    until("the slot has moved", async || {
        for node in &nodes {
            assert_eq!(node.replicas.missing_blobs_here(), 0);
            let directory = node.replicas.topology_cache().get()?;
            match (directory.moves.is_empty(), directory.slots.group_of(slot) == to) {
                (true, true) => return Some(()),
                (true, false) => drop(node.replicas.change_topology(&begin).await),
                (false, _) => {}
            }
        }
        None
    })
    .await;
    fixture.world.network.heal();
    let has_all = async || blobs.iter().all(|blob| follower.content.has(to, *blob)).then_some(());
    until("the follower has the bodies in the new group", has_all).await;
}
