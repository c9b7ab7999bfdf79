//! The longest sign-up to a domain while its slot moves, over the simulated network.

use std::time::Duration;

use cluster_tests::log;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::GroupId;
use mailstore::domain::DomainName;
use simulation::{World, WorldOptions};
use tokio::time::{Instant, sleep};
use topology::Command;

use crate::domain_scan::add;
use crate::{MACHINE, Row, TIMES, run};

/// The base size.
const ACCOUNTS: usize = 3_000;
const GROUPS: u32 = 16;
const SIGN_UP_INTERVAL: Duration = Duration::from_millis(100);

pub fn measure() -> Vec<Row> {
    vec![Row {
        event: format!("longest sign-up while its domain moves, {ACCOUNTS} accounts"),
        took: TIMES.map(|times| run(longest_sign_up(ACCOUNTS * times))),
    }]
}

async fn longest_sign_up(accounts: usize) -> Duration {
    let mut world =
        World::new(&WorldOptions { groups: GROUPS, has_topology: true, ..WorldOptions::single(1) });
    world.machine_mut(MACHINE).options.groups = consensus::GroupOptions::default();
    world.boot_all().await.expect("the node starts");
    let (router, began) = (world.router(), Instant::now());
    let added = stream::iter(0..accounts).map(|number| add(&router, number));
    added.buffer_unordered(256).try_collect::<()>().await.expect("the accounts");
    log::info(&format!("added {accounts} accounts in {:.0?}", began.elapsed()));

    let slot = DomainName::parse("example.org").expect("a name").id().slot();
    let topology = || world.topology().expect("a topology");
    let to = GroupId(topology().slots.group_of(slot).0 % GROUPS + 1);
    let slots = [slot].into_iter().collect();
    let replicas = &world.first_running().replicas;
    let begun = replicas.change_topology(&Command::BeginSlotMove { slots, to }).await;
    let epoch = begun.expect("a leader").expect("a valid move").epoch;
    let (moving_since, mut longest) = (Instant::now(), Duration::ZERO);
    for number in accounts.. {
        let began = Instant::now();
        add(&router, number).await.expect("an account");
        longest = longest.max(began.elapsed());
        if topology().epoch >= epoch && topology().moves.is_empty() {
            break;
        }
        sleep(SIGN_UP_INTERVAL.saturating_sub(began.elapsed())).await;
    }
    assert_eq!(topology().slots.group_of(slot), to, "the move was aborted");
    log::info(&format!(
        "moved their domain in {:.1?}, with a longest sign-up of {longest:.0?}",
        moving_since.elapsed()
    ));
    longest
}
