//! Adding and removing nodes while mail is being stored.

use cluster_tests::cluster::Cluster;
use cluster_tests::{Imap, Server, ServerOptions, mail, wait};

/// Relaxes timeouts for a heavily loaded machine.
pub(super) fn patient(options: ServerOptions) -> ServerOptions {
    options.slow_elections().set("storage", "groups", "4")
}

/// Returns each node's replica count, ordered by node ID.
fn replicas(node: &Server) -> Vec<String> {
    let members = node.administer(&["cluster", "members", "--output", "json"], "").text();
    let counts = members.split("\"replicas\":").skip(1);
    counts.filter_map(|rest| rest.split([',', '}']).next()).map(str::to_owned).collect()
}

#[test]
fn fourth_node_takes_replicas_and_first_is_decommissioned() {
    let mut cluster = Cluster::start_with(3, patient);
    let mut client = Imap::login(cluster.access());
    let mut sent = Vec::new();
    let mut append_to_inbox = |subject: &str| {
        let message = mail::message(subject, "while nodes come and go");
        client.append_to_inbox(&message);
        sent.push(message);
    };
    append_to_inbox("with three");
    let _fourth = Server::start_process(patient(cluster.joining_node_options()));
    let node = cluster.nodes.get(1).expect("a node");
    wait::until("the fourth node", || (replicas(node).len() == 4).then_some(()));
    append_to_inbox("with four");
    // Four mail groups and the topology group, with three replicas each.
    wait::until("balancing without a command or a setting", || {
        let mut counts = replicas(node);
        counts.sort();
        (counts == ["3", "4", "4", "4"]).then_some(())
    });
    cluster.await_health();
    assert!(node.admin_json(&["cluster", "status"])["split_limit_bytes"].is_u64(), "splits are on too");
    append_to_inbox("spread");
    // As with numbered machines: the next node of this name may join without being admitted.
    let gone = node.administer(&["node", "decommission", "node-1", "--reuse-name"], "");
    assert!(gone.text().contains("no longer part of the cluster"), "{gone}");
    assert_eq!(replicas(node), ["5", "5", "5"]);
    append_to_inbox("without the first");
    let stored = client.dump("INBOX").into_iter().map(|stored| stored.body);
    assert!(stored.eq(sent), "messages were lost or changed");
    // The removed node's data is obsolete, and must not rejoin under another node ID.
    let left = cluster.nodes.first_mut().expect("a node");
    left.stop();
    let output = match left.try_restart() {
        Ok(()) => {
            left.ended();
            left.output()
        }
        Err(output) => output,
    };
    assert!(output.contains("removed from the cluster"), "{output}");
    assert_eq!(replicas(cluster.nodes.get(1).expect("a node")), ["5", "5", "5"]);
    // Following the advice in the error works.
    let left = cluster.nodes.first_mut().expect("a node");
    std::fs::remove_dir_all(left.data()).expect("emptied");
    left.restart();
    let node = cluster.nodes.get(1).expect("a node");
    wait::until("the first node again", || (replicas(node).len() == 4).then_some(()));
}

#[test]
fn mail_host_says_that_commands_and_settings_belong_on_a_storage_node() {
    let cluster = Cluster::start_with(1, patient);
    let refused = cluster.proxies[0].administer(&["account", "list"], "");
    assert_eq!(refused.status.code(), Some(69), "{refused}");
    assert!(refused.errors.contains("run the command on a storage node"), "{refused}");
    let check = ["config", "check", "--set", "submission.retry_min=2m"];
    let warning = "`submission.retry_min`";
    assert!(cluster.proxies[0].admin_ok(&check).contains(warning));
    assert!(!cluster.nodes[0].admin_ok(&check).contains(warning));
    let status = cluster.nodes[0].admin_json(&["cluster", "status"]);
    assert!(status["split_limit_bytes"].is_null(), "a single node does not split: {status}");
}
