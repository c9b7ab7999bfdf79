//! Storage nodes that start from older copies of their data directories (fault 17), or from empty ones.

use std::collections::BTreeSet;

use cluster_tests::cluster::Cluster;
use cluster_tests::{Imap, Program, Scratch, Server, lmtp, mail, wait};
use rustix::process::Signal;

use super::disaster::small;

/// Stops a node, copies its data directory, and starts it again.
pub(super) fn take_snapshot(node: &mut Server) -> Scratch {
    let snapshot = Scratch::new();
    node.stop();
    let copy = Program::new("cp").arguments(["-a"]);
    copy.arguments([node.data(), snapshot.join("data")]).succeed();
    node.restart();
    snapshot
}

pub(super) fn restore(node: &mut Server, snapshot: &Scratch) {
    node.kill();
    std::fs::remove_dir_all(node.data()).expect("removed");
    let copy = Program::new("cp").arguments(["-a"]);
    copy.arguments([snapshot.join("data"), node.data()]).succeed();
}

pub(super) fn login(cluster: &Cluster) -> Imap {
    let access = cluster.access();
    wait::until("a login", || Imap::try_login(access, &access.user).ok())
}

pub(super) fn append(cluster: &Cluster, subject: &str, count: usize) -> Vec<Vec<u8>> {
    let message = |number| mail::message(&format!("{subject}-{number}"), "text");
    let messages: Vec<_> = (0..count).map(message).collect();
    login(cluster).append_all("INBOX", &messages);
    messages
}

pub(super) fn stored(cluster: &Cluster) -> Vec<Vec<u8>> {
    let stored = login(cluster).dump("INBOX").into_iter();
    stored.map(|stored| stored.body).collect()
}

pub(super) fn await_problem(node: &Server, text: &str) {
    wait::until(text, || {
        let doctor = node.administer(&["doctor"], "");
        let words = doctor.text().split_whitespace().collect::<Vec<_>>().join(" ");
        (doctor.status.code() == Some(75) && words.contains(text)).then_some(())
    });
}

fn start_empty(node: &mut Server) {
    node.kill();
    std::fs::remove_dir_all(node.data()).expect("removed");
    node.restart();
}

#[test]
fn older_copy_is_refused_and_its_node_replaced() {
    let mut cluster = Cluster::start_with(3, small);
    let snapshot = take_snapshot(&mut cluster.nodes[2]);
    let messages = append(&cluster, "later", 3);
    cluster.settle();
    restore(&mut cluster.nodes[2], &snapshot);
    let refusal = cluster.nodes[2].try_restart().expect_err("refused");
    assert!(refusal.contains("this data directory is an older copy"), "{refusal}");
    await_problem(&cluster.nodes[0], "older copy");
    cluster.nodes[0].admin_ok(&["node", "replace", "node-3", "--yes"]);
    start_empty(&mut cluster.nodes[2]);
    cluster.await_health();
    assert_eq!(stored(&cluster), messages);
}

/// The only node that has seen the later data is down when the copy starts.
#[test]
fn replica_that_differs_stops_and_its_mail_is_salvaged() {
    let mut cluster = Cluster::start_with(3, small);
    let mut messages = append(&cluster, "common", 2);
    cluster.settle();
    cluster.nodes[1].stop();
    let snapshot = take_snapshot(&mut cluster.nodes[2]);
    let forgotten = append(&cluster, "forgotten", 5);
    cluster.settle();
    let mut witness = cluster.nodes.remove(0);
    witness.stop();
    restore(&mut cluster.nodes[1], &snapshot);
    cluster.revive_nodes();
    messages.extend(append(&cluster, "kept", 8));
    witness.restart();
    await_problem(&cluster.nodes[0], "node-1 has stopped in group");
    assert_eq!(stored(&cluster), messages);
    let refused = cluster.nodes[0].administer(&["node", "decommission", "node-1", "--yes"], "");
    assert!(refused.errors.contains("only copy of some mail"), "{refused}");

    // The steps of the runbook.
    witness.stop();
    let (scratch, node) = (Scratch::new(), &cluster.nodes[0]);
    let (target, state) = (scratch.join("mail"), scratch.join("state"));
    witness.admin_ok(&["salvage", "--to", &target.to_string_lossy()]);
    let (from, user) = (format!("maildir:{}/%u", target.display()), &cluster.access().user);
    node.admin_ok(&["import", user, "--from", &from, "--state", &state.to_string_lossy()]);
    node.admin_ok(&["node", "replace", "node-1", "--yes"]);
    start_empty(&mut witness);
    cluster.await_health();
    messages.extend(forgotten);
    let stored = stored(&cluster);
    assert_eq!(stored.len(), messages.len());
    assert_eq!(BTreeSet::from_iter(stored), BTreeSet::from_iter(messages));
}

#[test]
fn snapshots_of_all_volumes_are_recovered_from_the_newest() {
    let mut cluster = Cluster::start_with(3, small);
    let (mut messages, mut snapshots) = (Vec::new(), Vec::new());
    for node in 0..3 {
        messages.extend(append(&cluster, &format!("before-{node}"), 2));
        cluster.settle();
        snapshots.push(take_snapshot(&mut cluster.nodes[node]));
    }
    append(&cluster, "after", 2);
    let validity = |cluster: &Cluster| login(cluster).ok("SELECT INBOX").code_numbers("UIDVALIDITY").pop();
    let before = validity(&cluster);
    cluster.proxies[0].stop();
    cluster.nodes.iter_mut().for_each(Server::kill);
    for (node, snapshot) in cluster.nodes.iter_mut().zip(&snapshots) {
        restore(node, snapshot);
    }
    cluster.nodes[2].admin_ok(&["recover", "--yes"]);
    cluster.nodes[2].restart();
    cluster.nodes[..2].iter_mut().for_each(start_empty);
    cluster.proxies[0].restart();
    cluster.await_health();
    assert_eq!(stored(&cluster), messages);
    assert!(validity(&cluster) > before);
}

/// Two nodes lose their disks while the third is down, and bootstrap a second cluster at the same addresses.
#[test]
fn second_cluster_bounces_no_mail_and_leaves_the_first_intact() {
    let mut cluster = Cluster::start_with(3, small);
    let messages = append(&cluster, "first", 3);
    cluster.proxies[0].reconfigure(|options| options.set("cluster", "leaderless_timeout", "\"5s\""));
    cluster.proxies[0].restart();
    assert_eq!(stored(&cluster), messages);
    cluster.settle();
    cluster.nodes.iter_mut().for_each(Server::kill);
    let mut survivor = cluster.nodes.remove(2);
    for node in &cluster.nodes {
        std::fs::remove_dir_all(node.data()).expect("removed");
    }
    // A call from the proxy would keep them from bootstrapping.
    cluster.proxies[0].signal(Signal::STOP);
    cluster.revive_nodes();
    cluster.proxies[0].signal(Signal::CONT);
    let refusal = "refused a process of another cluster";
    let has_refused = |node: &Server| node.output().contains(refusal).then_some(());
    wait::until("the proxy to be refused", || cluster.nodes.iter().find_map(has_refused));
    let assert_deferred = |cluster: &Cluster| {
        let (access, message) = (cluster.access(), mail::message("deferred", "text"));
        let replies = lmtp::deliver(access.lmtp, std::slice::from_ref(&access.user), &message);
        let replies = replies.expect("a dialogue");
        assert!(replies.len() == 1 && replies[0].starts_with('4'), "{replies:?}");
    };
    assert_deferred(&cluster);

    // A restarted proxy knows no better than to follow the second cluster.
    survivor.restart_without_waiting();
    wait::until("the survivor to refuse the others", || has_refused(&survivor));
    await_problem(&cluster.nodes[0], "Replace or empty no node");
    await_problem(&survivor, "Keep this node's data");
    cluster.proxies[0].stop();
    survivor.stop();
    cluster.proxies[0].restart();
    assert_deferred(&cluster);
    let login = Imap::try_login(cluster.access(), &cluster.access().user).map(drop);
    assert!(format!("{login:?}").contains("UNAVAILABLE"), "{login:?}");
    cluster.nodes[0].admin_ok(&["node", "replace", "node-3", "--yes", "--force"]);
    cluster.proxies[0].restart();
    assert_deferred(&cluster);

    // The steps of the manual.
    cluster.proxies[0].stop();
    cluster.nodes.iter_mut().for_each(Server::kill);
    survivor.admin_ok(&["recover", "--yes"]);
    survivor.restart();
    cluster.nodes.iter_mut().for_each(start_empty);
    cluster.nodes.push(survivor);
    cluster.proxies[0].restart();
    cluster.await_health();
    assert_eq!(stored(&cluster), messages);
}

#[test]
fn empty_majority_does_not_bootstrap_while_a_proxy_knows_a_cluster() {
    let mut cluster = Cluster::start_with(3, small);
    cluster.nodes.iter_mut().for_each(Server::kill);
    for node in &mut cluster.nodes[..2] {
        std::fs::remove_dir_all(node.data()).expect("removed");
        node.restart_without_waiting();
    }
    for node in &cluster.nodes[..2] {
        wait::until("the node to wait", || node.output().contains("a cluster has existed").then_some(()));
    }
}

fn deliver_to(server: &Server, recipient: &str, subject: &str) -> String {
    let message = mail::message(subject, "text");
    lmtp::deliver(server.access().lmtp, &[recipient.to_owned()], &message).expect("a reply").concat()
}

#[test]
fn standalone_server_that_is_put_back_gives_new_mail_new_uids() {
    let mut server = Server::start();
    let deliver = |server: &Server, subject| {
        assert!(deliver_to(server, &server.access().user, subject).starts_with("250"))
    };
    deliver(&server, "Saved");
    let snapshot = take_snapshot(&mut server);
    deliver(&server, "Lost 1");
    deliver(&server, "Lost 2");
    let lost = Imap::login(server.access()).dump("INBOX");
    restore(&mut server, &snapshot);
    server.restart();
    deliver(&server, "New 1");
    deliver(&server, "New 2");
    let now = Imap::login(server.access()).dump("INBOX");
    assert_eq!((now.len(), now[0].uid), (3, lost[0].uid));
    assert!(now[1].uid > lost[2].uid, "{} after {}", now[1].uid, lost[2].uid);
}

#[test]
fn server_on_an_empty_volume_defers_mail_until_it_has_an_account() {
    let server = Server::start_process(cluster_tests::ServerOptions::default());
    let reply = deliver_to(&server, "nobody@example.org", "Early");
    assert!(reply.starts_with("451"), "{reply}");
    wait::until("the doctor's advice", || {
        server.administer(&["doctor"], "").text().contains("no account and no domain").then_some(())
    });
    let added =
        server.administer(&["account", "add", "anna@example.org", "--password-stdin"], "a long password");
    assert!(added.errors.contains("example.org is now a hosted domain"), "{added}");
    let reply = deliver_to(&server, "nobody@example.org", "Late");
    assert!(reply.starts_with("550"), "{reply}");
    assert!(!server.administer(&["doctor"], "").text().contains("ADVICE"));
}

#[test]
fn user_is_warned_at_ninety_percent_by_default() {
    let server = Server::start();
    server.admin_ok(&["quota", "set", &server.access().user, "--messages", "10"]);
    let mut client = Imap::login(server.access());
    client.append_all("INBOX", &vec![mail::message("Filler", "text"); 9]);
    let warning = wait::until("a warning", || client.dump("INBOX").into_iter().nth(9));
    assert_eq!(mail::header(&warning.body, "Subject").as_deref(), Some("Your mailbox is 90% full"));
}
