//! An fsync that fails once and then succeeds again (fault 5). Linux drops the pages that it failed to write, so a
//! successful retry proves nothing.

use std::time::Duration;

use cluster_tests::imap::Status;
use cluster_tests::sync_faults::SyncFaults;
use cluster_tests::{Imap, mail};

use super::ScenarioRunner;

#[test]
fn node_exits_on_fsync_failure_and_peers_take_over() {
    let flush = SyncFaults::build();
    let mut trial =
        ScenarioRunner::begin_with("fsync fails once", |party, options| flush.configure(party, options));
    for part in ["log", "blobs"] {
        trial.inject(|cluster, probe| {
            let leader = cluster.leader();
            let access = cluster.access();
            let mut client = Imap::login_as(access, &access.other_user);
            let mailbox = format!("Flushed-{part}");
            client.ok(format!("CREATE {mailbox}"));
            flush.fail_next(leader, part);
            // Use a large message: small ones are flushed with the log.
            let stored = client.append(&mailbox, "", &mail::large_message("Flushed", 300_000));
            assert_eq!(stored.expect("the connection survives").status, Status::Ok);
            let node = cluster.nodes.get_mut(leader).expect("invariant: one of three");
            let ended = node.ended();
            assert!(flush.has_failed(leader, part), "the node exited before the fsync failed");
            // Exit code 70 would tell systemd not to restart it.
            assert_eq!(ended.and_then(|status| status.code()), Some(74), "{ended:?}");
            probe.wait_for_writes(5);
            node.restart();
            probe.wait_for_writes(3);
        });
    }
    trial.conclude(Duration::from_secs(20));
}
