//! Syncs that take many seconds (fault 8).

use std::time::Duration;

use cluster_tests::sync_faults::{ALL_PARTS, SyncFaults};
use cluster_tests::watch::get;
use cluster_tests::{Imap, mail, wait};

use super::ScenarioRunner;

#[test]
fn leader_with_a_hung_disk_gives_way_and_is_named() {
    let syncs = SyncFaults::build();
    let mut trial = ScenarioRunner::begin_with("all syncs hang", |party, options| {
        // With one thread, any call that waits for the disk on it silences the node.
        syncs.configure(party, options.set("server", "worker_threads", "1"))
    });
    trial.inject(|cluster, probe| {
        let hung = cluster.leader();
        let mut client = Imap::login_as(cluster.access(), &cluster.access().other_user);
        client.ok("CREATE Large");
        syncs.stall(hung, ALL_PARTS);
        for bytes in [200_000, 2_000_000] {
            client.append_all("Large", &[mail::large_message("Large", bytes)]);
        }
        probe.wait_for_writes(5);
        assert_eq!(client.count("Large"), 2);
        assert_ne!(cluster.leader(), hung);
        let problem = format!("PROBLEM: the disk of node-{} is hung", hung + 1);
        for node in &cluster.nodes {
            wait::until(&problem, || {
                node.administer(&["cluster", "status"], "").text().contains(&problem).then_some(())
            });
        }
        let seconds = || {
            let metrics = get(&cluster.nodes[hung], "/metrics").body;
            let value = metrics.lines().find_map(|line| line.strip_prefix("facteur_disk_stall_seconds "));
            value.expect("the metric").parse::<u64>().expect("a number")
        };
        assert!(seconds() >= 8);
        syncs.stall(hung, &[]);
        wait::until("the disk to count as healthy", || (seconds() == 0).then_some(()));
    });
    trial.conclude(Duration::from_secs(30));
}

#[test]
fn node_that_was_killed_in_a_stall_survives_a_power_cut() {
    let syncs = SyncFaults::build();
    let mut trial =
        ScenarioRunner::begin_with("kill in a stall", |party, options| syncs.configure(party, options));
    // The first start after a stall has no snapshot, and the later ones have an old one.
    let victim = trial.cluster.leader();
    for _ in 0..2 {
        trial.inject(|cluster, probe| {
            if cluster.leader() != victim {
                cluster.nodes[victim].admin_ok(&[
                    "group",
                    "transfer-leader",
                    "1",
                    "--to",
                    &format!("node-{}", victim + 1),
                ]);
                wait::until("the transfer", || (cluster.leader() == victim).then_some(()));
            }
            syncs.stall(victim, &["log"]);
            probe.wait_for_writes(5);
            // The length of the stall: several flushes of the tables.
            wait::pass(Duration::from_secs(4));
            let node = &mut cluster.nodes[victim];
            node.kill();
            syncs.stall(victim, &[]);
            node.restart();
            node.kill();
            std::fs::remove_dir_all(node.data().join("tables")).expect("the tables");
            node.restart();
            probe.wait_for_writes(3);
        });
    }
    trial.conclude(Duration::from_secs(30));
}
