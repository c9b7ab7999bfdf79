//! A new leader's scan for queued work.

use std::time::Duration;

use jobs::JobName;
use replicas::Replication;
use sim_kv::{Effect, Fault, Operation};
use simulation::add_account;
use tokio::time::sleep;

use crate::outgoing::{Site, short};
use crate::support::PASSWORD;

const NODE: &str = "node-1";
/// Enough for the node to notice that it leads, and shorter than the delay of every other scan.
const TAKEOVER: Duration = Duration::from_secs(5);

/// Returns a restarted node whose background jobs have not run yet. One account has outgoing mail, and the others are idle. Neither
/// webhooks nor backups are enabled, so two kinds of queues have no consumer.
async fn restarted(idle: u64) -> Site {
    let mut site = Site::new(1).await;
    let router = site.world.router();
    for number in 0..idle {
        // A large domain would be read once more, for its first list of accounts.
        let address = format!("idle{number}@{}.example.org", number % 10);
        let added = add_account(&router, &address, PASSWORD).await;
        added.expect("an account");
    }
    site.enqueue_one(short(&["bob"])).await;
    site.world.stop(NODE).await.expect("stopped");
    site.world.boot(NODE).await.expect("started");
    sleep(TAKEOVER).await;
    site
}

/// Returns the views, the listed rows and the single rows that a new leader reads until it has sent the mail.
async fn reads_after_a_restart(idle: u64) -> [u64; 3] {
    let site = restarted(idle).await;
    let tables = &site.world.first_running().tables;
    let operations = [Operation::View, Operation::Range, Operation::Get];
    let before = operations.map(|operation| tables.calls(operation));
    site.world.with_maintenance(sleep(TAKEOVER)).await;
    assert_eq!(site.smarthost.recipients(), ["bob@example.net"]);
    std::array::from_fn(|index| tables.calls(operations[index]) - before[index])
}

#[tokio::test(start_paused = true)]
async fn new_leader_reads_each_account_once_for_all_queues() {
    let few = reads_after_a_restart(0).await;
    // More than two pages.
    let many = reads_after_a_restart(600).await;
    let each: [u64; 3] = std::array::from_fn(|index| (many[index] - few[index]) / 600);
    // The single rows are the state of the slot and what the eight kinds look at, which is the counters for five of them.
    assert_eq!(each, [1, 1, 13]);
}

#[tokio::test(start_paused = true)]
async fn failed_reads_of_the_scan_are_reported_and_repeated() {
    for operation in [Operation::Range, Operation::View] {
        let site = restarted(3).await;
        let running = site.world.first_running();
        let fault = Fault { skip: 0, operation: Some(operation), shard: None, effect: Effect::Fail };
        for _ in 0..100 {
            running.tables.push(fault.clone());
        }
        let has_error = || {
            let mut statuses = running.replicas.jobs().statuses().into_iter();
            statuses.any(|status| status.name == JobName::QueueScan && status.error.is_some())
        };
        let scenario = async {
            sleep(TAKEOVER).await;
            assert!(has_error() && site.smarthost.recipients().is_empty(), "{operation:?}");
            sleep(Duration::from_mins(20)).await;
            assert!(!has_error(), "{operation:?}");
        };
        site.world.with_maintenance(scenario).await;
        assert_eq!(site.smarthost.recipients(), ["bob@example.net"], "{operation:?}");
    }
}
