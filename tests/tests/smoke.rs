//! The one real cluster of `cargo xtask test`. It needs neither root nor another program.

use cluster_tests::cluster::Cluster;
use cluster_tests::{Imap, mail};

#[test]
fn mail_and_session_survive_killing_each_node() {
    let mut cluster =
        Cluster::start_with(3, |options| options.slow_elections().set("storage", "groups", "4"));
    let mut client = Imap::login(cluster.access());
    let mut sent = Vec::new();
    // One of the three leads the account's group.
    for index in 0..cluster.nodes.len() {
        let message = mail::message(&format!("Round-{index}"), "through one");
        client.append_to_inbox(&message);
        sent.push(message);
        let node = cluster.nodes.get_mut(index).expect("invariant: one of the nodes");
        node.kill();
        let stored: Vec<Vec<u8>> = client.dump("INBOX").into_iter().map(|stored| stored.body).collect();
        assert!(stored == sent, "{} of {} messages came back", stored.len(), sent.len());
        let message = mail::message(&format!("Without-{index}"), "with two of three");
        client.append_to_inbox(&message);
        sent.push(message);
        let node = cluster.nodes.get_mut(index).expect("invariant: one of the nodes");
        node.restart();
    }
    let uids: Vec<u64> = client.dump("INBOX").into_iter().map(|stored| stored.uid).collect();
    assert_eq!(uids, [1, 2, 3, 4, 5, 6]);
}
