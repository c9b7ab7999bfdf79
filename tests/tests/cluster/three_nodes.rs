//! Three storage nodes behind one proxy: any of them may fail.

use cluster_tests::chaos::CheckedLoad;
use cluster_tests::cluster::Cluster;
use cluster_tests::imap::Status;
use cluster_tests::{Imap, ServerOptions, mail, wait};

/// Starts three nodes for a loaded machine, with fewer groups and longer election timeouts. The tests of `consensus`
/// cover the default timing.
fn three_nodes(adjust: impl Fn(ServerOptions) -> ServerOptions) -> Cluster {
    Cluster::start_with(3, |options| adjust(options.slow_elections().set("storage", "groups", "4")))
}

#[test]
fn nothing_is_acknowledged_without_quorum() {
    let mut cluster = three_nodes(|options| options.set("cluster", "leaderless_timeout", "\"3s\""));
    let mut client = Imap::login(cluster.access());
    let message = mail::message("Kept", "by all three");
    client.append_to_inbox(&message);
    for node in cluster.nodes.iter_mut().take(2) {
        node.kill();
    }
    let response = client.append("INBOX", "", &mail::message("Refused", "by the one that is left"));
    let acknowledged = response.is_ok_and(|response| response.status == Status::Ok);
    assert!(!acknowledged, "one of three is not a quorum");
    for node in cluster.nodes.iter_mut().take(2) {
        node.restart();
    }
    // Restarted nodes vote only once any lease that they may have granted has expired.
    let access = cluster.access();
    let mut client = wait::until("a quorum", || Imap::try_login(access, &access.user).ok());
    let stored = client.dump("INBOX");
    assert!(stored.iter().any(|stored| stored.body == message), "a fully replicated message was lost");
}

/// Sessions survive throughout, and their commands succeed while a node is down.
#[test]
fn nothing_acknowledged_is_lost_when_nodes_die_under_load() {
    let mut cluster = three_nodes(|options| options);
    let access = cluster.access().clone();
    let mut load = CheckedLoad::begin(std::slice::from_ref(&access), 4);
    let mut client = Imap::login_as(&access, &access.other_user);
    client.ok("CREATE Aside");
    for node in &mut cluster.nodes {
        let changes = load.choose(20..60);
        load.during(changes, || {
            node.kill();
            for number in 0..10 {
                let message = mail::message(&format!("Aside-{number}"), "with two of three");
                let response = client.append("Aside", "", &message).expect("the session survives");
                assert_eq!(response.status, Status::Ok, "{}", response.text);
            }
        });
        node.restart();
        load.check();
    }
    assert_eq!(client.count("Aside"), 30);
}

#[test]
fn nothing_acknowledged_is_lost_when_all_nodes_die_at_once() {
    let mut cluster = three_nodes(|options| options);
    let access = cluster.access().clone();
    let mut load = CheckedLoad::begin(std::slice::from_ref(&access), 4);
    for _ in 0..2 {
        let changes = load.choose(20..60);
        load.during(changes, || cluster.restart_nodes());
        load.check();
    }
}
