//! Bodies that have to reach another group, in a cluster whose nodes do not all share groups.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use mailstore::GroupId;
use mailstore::ports::{Delivery, DeliveryOutcome, store_content};
use mailstore::slots::SlotSet;
use replicas::{Content, Replication};
use simulation::{Cut, RunningNode, World, WorldOptions};
use storage_node::DeliveryFilter;
use topology::Command;

use crate::cluster_fixture::ClusterFixture;
use crate::delivery::{envelope, resolve};
use crate::filtering::{activate, filter};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, mail, uids_in};

const GROUPS: u32 = 4;

fn six_nodes(has_topology: bool) -> World {
    World::new(&WorldOptions { machines: 6, groups: GROUPS, has_topology, ..WorldOptions::single(1) })
}

async fn leader(world: &World, group: GroupId) -> &RunningNode {
    until("the group has a leader", async || {
        for running in world.names().iter().filter_map(|name| world.running(name)) {
            if running.replicas.read_barrier(group).await.is_ok() {
                return Some(running);
            }
        }
        None
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_body_is_copied_between_any_groups_while_any_node_is_away() {
    for (victim, cut) in (0..6).flat_map(|victim| [(victim, Cut::Refused), (victim, Cut::Silent)]) {
        let mut world = six_nodes(false);
        world.boot_all().await.expect("the nodes boot");
        for group in (1..=GROUPS).map(GroupId) {
            leader(&world, group).await;
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
        let away = world.names()[victim].clone();
        world.kill(&away).await;
        for other in world.names() {
            world.network.cut_with(other, &away, cut);
            world.network.cut_with(&away, other, cut);
        }
        tokio::time::sleep(Duration::from_secs(20)).await;
        for from in (1..=GROUPS).map(GroupId) {
            let body = mail(&format!("of {}", from.0), "text");
            let upload = leader(&world, from).await.content.begin(from, body.len() as u64).await;
            let blob = store_content(upload.expect("begun"), body.into()).await.expect("stored").blob;
            for to in (1..=GROUPS).map(GroupId) {
                let adopted = leader(&world, to).await.content.adopt(to, blob, from);
                let adopted = tokio::time::timeout(Duration::from_secs(3), adopted).await;
                assert_eq!(adopted, Ok(Ok(())), "from {from:?} to {to:?} without {away}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_script_reads_a_message_that_was_uploaded_before_its_account_moved() {
    let mut world = six_nodes(true);
    world.filter_deliveries(&(filter(&[]) as Arc<dyn DeliveryFilter>));
    world.boot_all().await.expect("the nodes boot");
    let account = world.add_account(DEMO, PASSWORD).await.expect("an account");
    let written = Vec::new();
    let cluster = ClusterFixture { world, written };
    cluster.at_rest().await;
    let (world, message) = (&cluster.world, mail("large", &"A line of text\r\n".repeat(20_000)));
    let script =
        r#"require ["fileinto", "mailbox"]; if header :is "Subject" "large" { fileinto :create "Large"; }"#;
    activate(&mut world.session(DEMO, PASSWORD).await.expect("a login"), script).await;

    let router = world.router();
    let recipients = [resolve(&router, DEMO).await.expect("known")];
    let mut upload = Delivery::upload(&router, &recipients, message.len() as u64).await.expect("begun");
    upload.push(message.into()).await.expect("pushed");
    let group = || cluster.topology().slots.group_of(account.slot());
    let (slots, to) = (SlotSet::from_iter([account.slot()]), GroupId(group().0 % GROUPS + 1));
    cluster.impose(&Command::BeginSlotMove { slots, to }).await;
    until("the account has moved", async || (group() == to).then_some(())).await;

    let outcomes = upload.deliver(envelope(world, 1)).await.expect("delivered");
    assert_eq!(outcomes.collect::<Vec<_>>().await, [(0, DeliveryOutcome::Done)]);
    let session = world.session(DEMO, PASSWORD).await.expect("a login");
    assert_eq!(uids_in(&session, "Large").await, [1]);
}
