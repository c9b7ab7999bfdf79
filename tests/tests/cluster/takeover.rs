//! An empty, rolled-back or superseded cluster does not take itself for the real one.

use std::collections::BTreeSet;

use cluster_tests::cluster::Cluster;
use cluster_tests::watch::get;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, damage, lmtp, mail, wait};
use rustix::process::Signal;

use super::disaster::small;
use super::older_copies::{append, login, restore, stored, take_snapshot};

const SUPERSEDED: &str = "this data directory is superseded";
pub(super) const ROLLED_BACK: &str = "the cluster was rolled back";

pub(super) fn saving_to(options: ServerOptions, scratch: &Scratch) -> ServerOptions {
    small(options).set("backup", "destination", &format!("{:?}", scratch.join("backups"))).set(
        "backup",
        "log_interval",
        "\"1s\"",
    )
}

pub(super) fn back_up(node: &Server) {
    wait::until("a backup", || node.administer(&["backup"], "").status.success().then_some(()));
}

/// Starts nodes together, and waits until each has exited with 78 for this reason.
pub(super) fn assert_refused(nodes: &mut [Server], reason: &str) {
    nodes.iter_mut().for_each(Server::restart_without_waiting);
    assert_stopped(nodes, reason);
}

fn assert_stopped(nodes: &mut [Server], reason: &str) {
    for node in nodes {
        wait::until(reason, || (!node.runs()).then_some(()));
        let output = node.output();
        assert!(output.contains(reason) && !output.contains("panicked"), "{output}");
        assert_eq!(node.ended().and_then(|status| status.code()), Some(78), "{output}");
    }
}

fn mailbox_id(client: &mut Imap, mailbox: &str) -> String {
    let status = client.ok(format!("STATUS {mailbox} (MAILBOXID)")).lines().concat();
    let (_, id) = status.split_once("MAILBOXID (").expect("an ID");
    id.split(')').next().unwrap_or_default().to_owned()
}

/// Restores everything into a new server of the newer version, and returns that with the command's output.
pub(super) fn restored(cluster_id: &str, scratch: &Scratch) -> (Server, String) {
    let server = Server::start_process(saving_to(ServerOptions::default(), scratch).program(binary::next()));
    let ended = wait::until("the restore", || {
        let ended = server.administer(&["restore", "--all", "--from", cluster_id], "");
        ended.status.success().then_some(ended)
    });
    (server, ended.to_string())
}

pub(super) fn id_of(node: &Server) -> String {
    let status: serde_json::Value =
        serde_json::from_str(&node.admin_ok(&["cluster", "status", "-o", "json"])).expect("JSON");
    status["cluster"].as_str().expect("an ID").to_owned()
}

pub(super) fn inbox_of(server: &Server) -> Vec<Vec<u8>> {
    Imap::login(server.access()).dump("INBOX").into_iter().map(|stored| stored.body).collect()
}

#[test]
fn a_peer_and_the_backup_each_stop_old_nodes_that_return() {
    let scratch = Scratch::new();
    let mut cluster = Cluster::start_with(3, |options| saving_to(options, &scratch));
    let (mut messages, id) = (append(&cluster, "before", 2), id_of(&cluster.nodes[0]));
    back_up(&cluster.nodes[0]);
    cluster.settle();
    cluster.nodes.iter_mut().for_each(Server::kill);
    cluster.nodes[2].admin_ok(&["recover", "--yes"]);
    cluster.nodes[2].restart();
    messages.extend(append(&cluster, "after", 2));
    back_up(&cluster.nodes[2]);
    cluster.proxies[0].stop();

    let elsewhere = Scratch::new();
    cluster.nodes[0].reconfigure(|options| saving_to(options, &elsewhere));
    assert_refused(&mut cluster.nodes[..1], SUPERSEDED);
    cluster.nodes[2].stop();
    let files = damage::files(&scratch.join("backups"));
    assert_refused(&mut cluster.nodes[1..2], SUPERSEDED);
    assert_eq!(damage::files(&scratch.join("backups")), files);
    // It remembers that without a witness, and keeps its mail.
    assert_refused(&mut cluster.nodes[..1], SUPERSEDED);
    let salvaged = cluster.nodes[0].admin_ok(&["salvage", "--to", &elsewhere.join("mail").to_string_lossy()]);
    assert!(salvaged.contains("alice@example.org: 2 messages"), "{salvaged}");
    assert_eq!(inbox_of(&restored(&id, &scratch).0), messages);
}

#[test]
fn a_proxy_stops_old_nodes_that_return() {
    let mut cluster = Cluster::start_with(3, small);
    cluster.nodes.iter_mut().for_each(Server::kill);
    cluster.nodes[2].admin_ok(&["recover", "--yes"]);
    cluster.nodes[2].restart();
    let messages = append(&cluster, "after", 1);
    // A proxy that has seen the recovered cluster's topology looks for it at all configured addresses.
    cluster.nodes[2].kill();
    assert_refused(&mut cluster.nodes[..2], SUPERSEDED);
    cluster.nodes[2].restart();
    assert_eq!(stored(&cluster), messages);
}

/// With `cargo xtask upgrade`, the old nodes run a released version, which no witness stops.
#[test]
fn a_restore_takes_the_recovered_history_although_old_nodes_wrote_later() {
    let scratch = Scratch::new();
    let mut cluster = Cluster::start_with(3, |options| saving_to(options, &scratch));
    let (mut messages, id) = (append(&cluster, "before", 2), id_of(&cluster.nodes[0]));
    back_up(&cluster.nodes[0]);
    cluster.settle();
    cluster.nodes.iter_mut().for_each(Server::kill);
    let config = cluster.nodes[2].config_path();
    let recover = Program::new(binary::next()).arguments(["recover", "--yes", "--force", "--config"]);
    recover.arguments([config]).succeed();
    cluster.nodes[2].reconfigure(|options| options.program(binary::next()));
    cluster.nodes[2].restart();
    messages.extend(append(&cluster, "after", 2));
    back_up(&cluster.nodes[2]);
    cluster.nodes[2].stop();
    cluster.proxies[0].stop();

    // The old nodes see a destination as it was before, and their files reach the real one later.
    let (real, aside) = (scratch.join("backups"), scratch.join("aside"));
    std::fs::rename(&real, &aside).expect("moved");
    drop((scratch.folder("backups"), scratch.file("backups/facteur-backup", "")));
    let mut recovered = cluster.nodes.remove(2);
    cluster.revive_nodes();
    back_up(&cluster.nodes[0]);
    cluster.nodes.iter_mut().for_each(Server::kill);
    Program::new("cp").arguments(["-a"]).arguments([aside.join("."), real]).succeed();

    let (server, output) = restored(&id, &scratch);
    assert!(output.contains("the history of the recovered cluster is used"), "{output}");
    assert_eq!(inbox_of(&server), messages);
    recovered.restart();
    back_up(&recovered);
}

#[test]
fn nodes_that_are_all_rolled_back_stop_and_reuse_no_number_after_a_recovery() {
    let scratch = Scratch::new();
    let mut cluster = Cluster::start_with(3, |options| saving_to(options, &scratch));
    let (kept, id) = (append(&cluster, "kept", 2), id_of(&cluster.nodes[0]));
    login(&cluster).ok("CREATE Gone");
    login(&cluster).ok("DELETE Gone");
    cluster.settle();
    cluster.nodes.iter_mut().for_each(Server::kill);
    let snapshots = Vec::from_iter(cluster.nodes.iter().map(copy_of));
    cluster.revive_nodes();
    let (lost, mut client) = (append(&cluster, "lost", 3), login(&cluster));
    client.ok("CREATE Lost");
    let (lost_id, inbox_id) = (mailbox_id(&mut client, "Lost"), mailbox_id(&mut client, "INBOX"));
    back_up(&cluster.nodes[0]);
    cluster.nodes.iter_mut().for_each(Server::kill);
    cluster.nodes.iter_mut().zip(&snapshots).for_each(|(node, snapshot)| restore(node, snapshot));
    assert_refused(&mut cluster.nodes, ROLLED_BACK);

    // Both ways forward that the message names.
    let (server, _) = restored(&id, &scratch);
    assert_eq!(inbox_of(&server), [&kept[..], &lost].concat());
    let mut client = Imap::login(server.access());
    client.ok("CREATE New");
    assert_eq!([mailbox_id(&mut client, "Lost"), mailbox_id(&mut client, "INBOX")], [&*lost_id, &inbox_id]);
    assert_ne!(mailbox_id(&mut client, "New"), lost_id);

    cluster.nodes[2].admin_ok(&["recover", "--yes", "--force", "--no-catch-up"]);
    cluster.nodes[2].restart();
    assert_eq!(stored(&cluster), kept);
    let mut client = login(&cluster);
    client.ok("CREATE New");
    assert_ne!(mailbox_id(&mut client, "New"), lost_id);
    assert!(client.append_to_inbox(&mail::message("new", "text")) > 5);
    back_up(&cluster.nodes[2]);
    cluster.nodes[2].restart();
    assert_eq!(stored(&cluster).len(), 3);
}

pub(super) fn copy_of(node: &Server) -> Scratch {
    let snapshot = Scratch::new();
    Program::new("cp").arguments(["-a"]).arguments([node.data(), snapshot.join("data")]).succeed();
    snapshot
}

#[test]
fn a_rehearsal_on_a_copy_is_refused_while_the_original_answers_or_uses_the_backup() {
    let scratch = Scratch::new();
    let mut cluster = Cluster::start_with(3, |options| saving_to(options, &scratch));
    let mut standalone = Server::start_with(saving_to(ServerOptions::default(), &scratch));
    let messages = append(&cluster, "kept", 1);
    for (node, sign) in
        [(&mut cluster.nodes[2], "node-1 still answers"), (&mut standalone, "still writes to the backup")]
    {
        back_up(node);
        let copy = take_snapshot(node);
        let data = format!("server.data_dir={}", copy.join("data").display());
        let refused = node.administer(&["--set", &data, "recover", "--yes"], "");
        assert!(refused.status.code() == Some(75) && refused.errors.contains(sign), "{refused}");
        back_up(node);
        if sign.contains("backup") {
            node.admin_ok(&["--set", &data, "recover", "--yes", "--force"]);
            assert_stopped(std::slice::from_mut(node), SUPERSEDED);
        }
    }
    assert_eq!(stored(&cluster), messages);
}

#[test]
fn empty_nodes_beside_a_running_proxy_wait_for_cluster_init() {
    let mut cluster = Cluster::start_with(3, small);
    cluster.proxies[0].reconfigure(|options| options.set("cluster", "leaderless_timeout", "\"5s\""));
    cluster.proxies[0].restart();
    login(&cluster);
    for node in &mut cluster.nodes {
        node.kill();
        std::fs::remove_dir_all(node.data()).expect("removed");
    }
    cluster.nodes.iter_mut().for_each(Server::restart_without_waiting);
    let (access, message) = (cluster.access(), mail::message("deferred", "text"));
    let replies =
        lmtp::deliver(access.lmtp, std::slice::from_ref(&access.user), &message).expect("a dialogue");
    assert!(replies.len() == 1 && replies[0].starts_with('4'), "{replies:?}");
    for node in &cluster.nodes {
        wait::until("the node to wait", || node.output().contains("`facteur cluster init`").then_some(()));
        assert!(!node.data().join("disk").exists(), "{}", node.output());
    }
    cluster.nodes[1].admin_ok(&["cluster", "init"]);
    wait::until("the proxy to be unready", || {
        let ready = get(&cluster.proxies[0], "/readyz");
        (ready.status == 503 && ready.body.contains("another cluster")).then_some(())
    });
    cluster.proxies[0].restart();
    cluster.await_health();
}

#[test]
fn a_listed_pod_stops_its_server_and_releases_its_volume() {
    let scratch = Scratch::new();
    let list = scratch.join("stopped");
    let mut server =
        Server::start_with(small(ServerOptions::default()).variable("FACTEUR_STOPPED_NODES_FILE", &list));
    std::fs::write(&list, "12, 1\n").expect("written");
    wait::until("the exit", || (!server.runs()).then_some(()));
    assert!(server.ended().is_some_and(|status| status.success()));
    server.restart_without_waiting();
    wait::until("the process to wait", || server.output().contains("storage.stopped").then_some(()));
    server.admin_ok(&["repair"]);
    std::fs::write(&list, "12").expect("written");
    wait::until("a login", || Imap::try_login(server.access(), &server.access().user).ok());
}

#[test]
fn a_listed_pod_stops_while_it_waits_for_its_cluster() {
    let scratch = Scratch::new();
    let list = scratch.join("stopped");
    let mut cluster =
        Cluster::start_with(3, |options| small(options).variable("FACTEUR_STOPPED_NODES_FILE", &list));
    cluster.nodes[..2].iter_mut().for_each(Server::kill);
    std::fs::remove_dir_all(cluster.nodes[0].data()).expect("removed");
    cluster.nodes[0].restart_without_waiting();
    super::older_copies::await_problem(&cluster.nodes[2], "run `facteur recover` on node-3, and");
    let node = &mut cluster.nodes[0];
    wait::until("the node to wait", || node.has_logged(&["looking for an existing cluster"]).then_some(()));
    std::fs::write(&list, "1").expect("written");
    wait::until("the node to stop", || {
        // Regression: a write to a closed connection killed the process while it replaced itself.
        node.signal(Signal::PIPE);
        assert!(node.runs(), "the process has exited");
        node.has_logged(&["stopped, because"]).then_some(())
    });
}

#[test]
fn recoveries_from_one_copy_reuse_no_number_and_supersede_the_groups_that_it_lacks() {
    let scratch = Scratch::new();
    let mut server = Server::start_with(saving_to(ServerOptions::default(), &scratch));
    let (snapshot, id) = (take_snapshot(&mut server), id_of(&server));
    let (mut numbers, mut ids, mut last) = (Vec::new(), Vec::new(), Vec::new());
    for round in 0..3 {
        if round > 0 {
            restore(&mut server, &snapshot);
            if round == 2 {
                let refused = server.administer(&["recover", "--yes"], "");
                assert!(refused.errors.contains("has been recovered since"), "{refused}");
            }
            server.admin_ok(&["recover", "--yes", "--force", "--no-catch-up"]);
            server.restart();
        }
        let mut client =
            wait::until("a login", || Imap::try_login(server.access(), &server.access().user).ok());
        if round == 0 {
            server.admin_ok(&["group", "add"]);
        }
        if round != 1 {
            server.admin_ok(&["group", "move-slots", "3", "--account", &server.access().user, "--yes"]);
        }
        last = mail::message(&format!("round-{round}"), "text");
        client.append_to_inbox(&last);
        client.ok("CREATE New");
        ids.push(mailbox_id(&mut client, "New"));
        numbers.push(client.ok("SELECT INBOX").code_numbers("UIDVALIDITY"));
        back_up(&server);
        if round == 1 {
            assert_eq!(inbox_of(&restored(&id, &scratch).0), [last.clone()]);
        }
    }
    assert_eq!(inbox_of(&restored(&id, &scratch).0), [last]);
    assert_eq!((BTreeSet::from_iter(ids).len(), BTreeSet::from_iter(numbers).len()), (3, 3));
}
