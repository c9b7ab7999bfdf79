//! Mail sent by Sieve scripts while the smarthost is down and the sending leader is killed.

use cluster_tests::cluster::BalancedCluster;
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::postfix::Postfix;
use cluster_tests::server::PASSWORD;
use cluster_tests::{Access, Imap, Program, Scratch, Server, wait};

const CAROL: &str = "carol@example.org";

/// Redirects Alice's mail to an alias of Carol, with a vacation reply.
const VACATION_SCRIPT: &str = "require [\"envelope\", \"vacation\"];\n\
    if envelope \"to\" \"alice@example.org\" { vacation \"I am away.\"; redirect \"deputy@example.org\"; }\n";

/// Delivers a message from Bob to Alice.
fn deliver(access: &Access, subject: &str) {
    Program::new("swaks")
        .arguments(["--protocol", "LMTP", "--server", &access.lmtp.to_string()])
        .arguments(["--from", &access.other_user, "--to", &access.user])
        .arguments(["--header", &format!("Subject: {subject}")])
        .succeed();
}

/// RFC 5321 §4.5.3.2.6: a message may be sent twice only if its final reply was lost.
#[test]
fn script_mail_is_sent_once_after_smarthost_and_leader_outage() {
    let scratch = Scratch::new();
    let before = scratch.folder("before");
    std::fs::write(before.join("away.sieve"), VACATION_SCRIPT).expect("a file");
    let smtp = free_address();
    let mut server = BalancedCluster::start(|party, options| match party {
        Party::Node(_) => options
            .set("sieve", "scripts_dir", &format!("{:?}", scratch.path()))
            .set("submission", "smarthost", &format!("\"{smtp}\""))
            .set("submission", "tls", "\"none\""),
        Party::Proxy(_) | Party::Clients => options,
    });
    let access = server.access.clone();
    let node = server.administrator();
    node.add_account(CAROL, PASSWORD, &[]);
    // Adding an alias waits for a new cluster to reach its feature level, which also enables scripts.
    let added = node.administer(&["alias", "add", CAROL, "deputy@example.org"], "");
    assert!(added.status.success(), "{added}");
    let mut postfix = Postfix::start_with(smtp, &access, server.services.mta_listeners, "");

    postfix.stop();
    deliver(&access, "With three nodes");
    let waiting = node.administer(&["queue", "list", &access.user], "");
    assert!(waiting.text().contains("deputy@example.org"), "{waiting}");
    let cluster = &mut server.cluster;
    let dead = cluster.with_leader(Server::kill);
    deliver(&access, "With two nodes");
    postfix.restart();

    let counts = || {
        let users = [CAROL, &access.other_user, &access.user];
        users.map(|user| Imap::login_as(&access, user).count("INBOX"))
    };
    // Bob gets a single vacation reply.
    let expected = [2, 1, 0];
    wait::until("all sent mail to arrive", || (counts() == expected).then_some(()));
    let listed = waiting.text();
    for row in listed.lines().skip(1) {
        let number = format!("number={} ", row.split_whitespace().nth(1).expect("a number"));
        let line = ["mail of a script account=", &number, "result=sent"];
        wait::until("the queue entry to be logged as sent", || {
            cluster.nodes.iter().find(|node| node.has_logged(&line))
        });
    }
    cluster.nodes.get_mut(dead).expect("one of three").restart();
    cluster.settle();
    wait::until("an empty queue", || postfix.is_idle().then_some(()));
    assert_eq!(counts(), expected, "mail was sent twice");
}
