//! A cluster whose leader is killed: its successor has served no reader, and has only the pages that it has filled itself.

use std::io;
use std::path::Path;
use std::time::Duration;

use cluster_tests::Imap;
use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::server::{PASSWORD, lift_limits};

use super::living::{self, reads};
use super::site::{await_night, evict_when_quiet, make_disk};
use super::visits;
use crate::comparison::variant::account;
use crate::figures::checks::Report;

/// With two, no two messages of an account are neighbours.
const ACCOUNTS: usize = 2;

/// Counts the reads of all three nodes, which share one file system.
pub(super) fn measure(program: &Path, engine: &str, messages: usize, report: Report<'_>) -> io::Result<()> {
    let disk = make_disk();
    let mut cluster = Cluster::build(Plan::default(), |party, options| {
        let options = lift_limits(options).program(program).slow_elections();
        let Party::Node(index) = party else {
            return options;
        };
        options
            .data(&disk.path().join(format!("node-{index}")))
            .set("storage", "engine", &format!("{engine:?}"))
            .set("storage", "groups", "1")
    });
    for number in 0..ACCOUNTS {
        cluster.nodes[0].add_account(&account(number), PASSWORD, &[]);
        // Only accounts in use get pages.
        Imap::try_login(cluster.access(), &account(number))?;
    }
    living::deliver(cluster.access(), 0..ACCOUNTS * messages, |number| number % ACCOUNTS)?;

    restart(&mut cluster, Duration::from_hours(25));
    evict_when_quiet(&disk)?;
    let ((), night) = disk.count(|| await_night(&disk));
    let name = format!("three replicas of {ACCOUNTS} folders, the first night: reads");
    report.figure(name, reads(&night), "");

    restart(&mut cluster, Duration::from_hours(26));
    let killed = cluster.with_leader(cluster_tests::Server::kill);
    cluster_tests::wait::until("a new leader", || (cluster.leader() != killed).then_some(()));
    evict_when_quiet(&disk)?;
    let (searched, counts) = disk.count(|| {
        let mut client = Imap::try_login(cluster.access(), &account(0))?;
        client.ok("SELECT INBOX");
        client.ok(visits::HEADER_SEARCH);
        io::Result::Ok(())
    });
    searched?;
    report.figure("a first header search under a new leader: reads", reads(&counts), "at most 30");
    Ok(())
}

/// Restarts every process, which empties its caches, and moves the clocks of the storage nodes ahead of the real one.
fn restart(cluster: &mut Cluster, ahead: Duration) {
    for server in cluster.proxies.iter_mut().chain(&mut cluster.nodes) {
        server.stop();
    }
    for node in &cluster.nodes {
        node.set_clock_ahead(ahead);
    }
    cluster.revive_nodes();
    cluster.settle();
    for proxy in &mut cluster.proxies {
        proxy.restart();
    }
}
