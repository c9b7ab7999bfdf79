//! IMAP and LMTP in one process, storage in another, gRPC with mutual TLS between them.

use cluster_tests::cluster::Cluster;
use cluster_tests::{Imap, Program, mail};

#[test]
fn stored_mail_can_be_fetched() {
    let cluster = Cluster::start(1);
    let access = cluster.access();
    let mut client = Imap::login(access);
    let message = mail::large_message("Through", 300_000);
    let uid = client.append_to_inbox(&message);
    Program::new("swaks")
        .arguments(["--protocol", "LMTP", "--server", &access.lmtp.to_string()])
        .arguments(["--from", "ada@example.net", "--to", &access.user])
        .succeed();
    let dump = client.dump("INBOX");
    assert_eq!(dump.len(), 2);
    assert!(dump.iter().any(|stored| stored.uid == uid && stored.body == message));
}

#[test]
fn session_survives_storage_restart() {
    let mut cluster = Cluster::start(1);
    let mut client = Imap::login(cluster.access());
    let uid = client.append_to_inbox(&mail::message("Before", "the restart"));
    client.ok("SELECT INBOX");
    for node in &mut cluster.nodes {
        node.kill();
        node.restart();
    }
    client.ok(format!("UID STORE {uid} +FLAGS (\\Seen)"));
    assert_eq!(client.dump("INBOX").len(), 1);
}

#[test]
fn changes_are_notified_across_processes() {
    let cluster = Cluster::start(1);
    let mut watcher = Imap::login(cluster.access());
    watcher.ok("SELECT INBOX");
    let mut idle = watcher.idle();
    Imap::login(cluster.access()).append_to_inbox(&mail::message("News", "for the other session"));
    assert_eq!(idle.wait_for(" EXISTS"), "* 1 EXISTS");
    idle.done();
}

/// An administrator can start over after a mistake, and the new account inherits nothing from the old one.
#[test]
fn purged_account_can_be_added_again() {
    let cluster = Cluster::start(1);
    let access = cluster.access();
    Imap::login(access).append_to_inbox(&mail::message("Old", "of the first account"));
    let node = cluster.nodes.first().expect("invariant: one node was started");
    let remove = ["account", "remove", &access.user, "--keep", "0s", "--yes"];
    let removed = node.administer(&remove, "");
    assert!(removed.status.success(), "{removed}");
    node.add_account(&access.user, &access.password, &[]);
    assert_eq!(Imap::login(access).count("INBOX"), 0);
}
