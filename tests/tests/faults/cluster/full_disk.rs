//! Full disks, on one of three nodes and on all (fault 7).

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::disk::{Disk, FileSystem};
use cluster_tests::imap::Status;
use cluster_tests::network::Party;
use cluster_tests::watch::get;
use cluster_tests::{Imap, log, mail, wait};

const MIB: u64 = 1 << 20;
/// Number of messages to try; free space is checked periodically, not per message.
const TRIES: usize = 30;

fn cluster(disks: &[Disk; 3]) -> Cluster {
    let plan = Plan { nodes: 3, proxies: 1, namespaced: false, ..Plan::default() };
    Cluster::build(plan, |party, options| {
        let options = options.set("storage", "groups", "1");
        let Party::Node(index) = party else {
            return options;
        };
        options
            .data(&disks[index].path().join("data"))
            .set("storage", "reserve_bytes", "\"32MiB\"")
            .set("storage", "wal_segment_bytes", "\"1MiB\"")
            .set("storage", "blob_segment_bytes", "\"4MiB\"")
    })
}

/// Appends messages until one is rejected, and returns how many were accepted.
fn accepted(client: &mut Imap) -> usize {
    let message = mail::incompressible_message("More", 100_000);
    (0..TRIES)
        .take_while(|_| {
            let response = client.append("INBOX", "", &message).expect("the session survives");
            let is_transient =
                response.text.starts_with("[UNAVAILABLE]") || response.text.starts_with("[LIMIT]");
            assert!(response.status == Status::Ok || is_transient, "{}", response.text);
            response.status == Status::Ok
        })
        .count()
}

/// Checks that status, health, metrics and log all report the full disk.
fn assert_named(cluster: &Cluster, full: usize) {
    let disk = format!("the disk of node-{} has reached its reserve", full + 1);
    for node in &cluster.nodes {
        let status = node.administer(&["cluster", "status"], "").text();
        assert!(status.contains(&disk), "{status}");
    }
    let node = &cluster.nodes[full];
    let ready = get(node, "/readyz");
    assert!(ready.status == 200 && ready.body.contains(&disk), "{}", ready.body);
    let groups = get(node, "/groupz").body;
    assert!(groups.contains("\"has_room\":false"), "{groups}");
    let metrics = get(node, "/metrics").body;
    assert!(metrics.contains("facteur_disk_at_reserve 1"), "{metrics}");
    assert!(node.output().contains("the disk has reached its reserve"));
}

/// Another program may use all free space, including the reserve for votes.
#[test]
fn node_with_no_free_space_can_be_drained() {
    let disks = [0, 1, 2].map(|_| Disk::make(FileSystem::Ext4, 256));
    let mut cluster = cluster(&disks);
    let mut client = Imap::login(cluster.access());
    client.append_to_inbox(&mail::message("First", "there was space"));
    let leader = cluster.leader();
    let filler = disks[leader].fill_up_to(0);
    let drained = cluster.nodes[leader].administer(&["node", "drain", &format!("node-{}", leader + 1)], "");
    assert!(drained.status.success(), "{drained}");
    assert_ne!(cluster.leader(), leader);
    assert_eq!(accepted(&mut client), TRIES);
    assert!(cluster.nodes.iter_mut().all(|node| node.runs()), "a node has exited");
    drop(filler);
    cluster.settle();
}

#[test]
fn mail_is_accepted_with_one_full_disk_and_deferred_with_all() {
    let disks = [0, 1, 2].map(|_| Disk::make(FileSystem::Ext4, 256));
    let mut cluster = cluster(&disks);
    let mut client = Imap::login(cluster.access());
    let first = mail::message("First", "there was space");
    client.append_to_inbox(&first);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let filler = disks[follower].fill_up_to(8 * MIB);
    let count = accepted(&mut client);
    log::info(&format!("{count} of {TRIES} messages accepted with a follower's disk full"));
    assert_eq!(count, TRIES, "one full disk of three stops mail");
    drop(filler);
    wait::until("space to be noticed", || {
        get(&cluster.nodes[follower], "/groupz").body.contains("\"has_room\":true").then_some(())
    });
    let filler = disks[leader].fill_up_to(8 * MIB);
    wait::until("a leader with free space", || (cluster.leader() != leader).then_some(()));
    wait::until("mail to be accepted again", || (accepted(&mut client) == TRIES).then_some(()));
    assert_named(&cluster, leader);
    client.ok("SELECT INBOX");
    client.ok("UID STORE 1 +FLAGS.SILENT (\\Seen)");
    assert!(client.ok("UID FETCH 1 (BODY.PEEK[])").fetched().iter().all(|seen| seen.body == first));
    drop(filler);
    let fillers: Vec<_> = disks.iter().map(|disk| disk.fill_up_to(8 * MIB)).collect();
    assert!(accepted(&mut client) < TRIES, "mail was accepted without free space");
    wait::until("the status to report it", || {
        let status = cluster.nodes[0].administer(&["cluster", "status"], "").text();
        status.contains("group 1 takes no new mail").then_some(())
    });
    client.ok("UID STORE 1 +FLAGS.SILENT (\\Answered)");
    client.ok("UID STORE 2:* +FLAGS.SILENT (\\Deleted)");
    client.ok("EXPUNGE");
    drop(fillers);
    wait::until("space to be noticed", || (accepted(&mut client) > 0).then_some(()));
    assert!(cluster.nodes.iter_mut().all(|node| node.runs()), "a node has exited");
}
