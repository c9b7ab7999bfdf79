//! Growing and shrinking a cluster under load, with an operator who changes their mind.

use cluster_tests::cluster::Cluster;
use cluster_tests::process::Process;
use cluster_tests::steady::SteadyLoad;
use cluster_tests::{Scratch, Server, binary, wait};
use serde_json::Value;

use super::administration::patient;
use super::disaster::small;
use super::older_copies::await_problem;

fn status(node: &Server) -> Value {
    let shown = node.administer(&["cluster", "status", "--output", "json"], "");
    serde_json::from_str(&shown.text()).unwrap_or_default()
}

/// Waits until replicas are moving, or `is_over`.
fn await_change(node: &Server, is_over: impl Fn(&Value) -> bool) {
    wait::until("a replica change", || {
        let status = status(node);
        (status["changes"].as_u64() > Some(0) || is_over(&status)).then_some(())
    });
}

#[test]
fn cluster_grows_to_five_and_shrinks_to_three_under_load() {
    // Otherwise `layout apply` might find nothing left to move.
    let unbalanced = |options| patient(options).set("cluster", "rebalance", "false");
    let mut cluster = Cluster::start_with(3, unbalanced);
    let load = SteadyLoad::begin(&cluster.proxies);
    load.wait_for_rounds(10);
    for name in ["node-4", "node-5"] {
        let options = unbalanced(cluster.joining_node_options());
        cluster.nodes.push(Server::start_process(options));
        cluster.nodes[0].admin_ok(&["node", "add", "--wait", name]);
    }
    let node = &cluster.nodes[0];
    let decommission = |name| ["node", "decommission", name, "--yes"];
    node.admin_ok(&["layout", "apply", "--yes", "--no-wait"]);
    await_change(node, |status| status["balancing"] == false);
    node.admin_ok(&decommission("node-5"));
    load.wait_for_rounds(10);
    node.admin_ok(&["node", "decommission", "node-4", "--yes", "--no-wait"]);
    await_change(node, |_| !node.admin_ok(&["group", "list"]).contains("node-4"));
    node.admin_ok(&["node", "uncordon", "node-4"]);
    load.wait_for_rounds(10);
    node.admin_ok(&decommission("node-2"));
    cluster.await_health();
    let groups = node.admin_ok(&["group", "list", "--output", "json"]);
    let groups: Vec<Value> = serde_json::from_str(&groups).expect("JSON");
    for group in groups {
        let mut voters: Vec<String> = serde_json::from_value(group["voters"].clone()).expect("names");
        voters.sort();
        assert_eq!(voters, ["node-1", "node-3", "node-4"], "{group}");
    }
    // The new node is now part of every quorum.
    for index in [1, 4, 0] {
        cluster.nodes[index].stop();
    }
    load.wait_for_rounds(10);
    load.end();
}

#[test]
fn a_decommission_names_what_it_waits_for_and_a_proxy_names_its_outdated_seeds() {
    let unbalanced = |options| small(options).set("cluster", "rebalance", "false");
    let mut cluster = Cluster::start_with(3, unbalanced);
    let (only, options) = (format!("[\"1={}\"]", cluster.addresses[0]), cluster.joining_node_options());
    cluster.proxies[0].reconfigure(|options| options.set("cluster", "nodes", &only));
    cluster.proxies[0].restart();
    cluster.nodes.push(Server::start_process(unbalanced(options)));
    let node = &cluster.nodes[1];
    node.admin_ok(&["node", "add", "--wait", "node-4"]);
    node.admin_ok(&["node", "drain", "node-4"]);
    node.admin_ok(&["node", "decommission", "node-1", "--yes", "--no-wait"]);
    let cause = "because node-4 is drained and accepts no replicas";
    await_problem(node, &format!("the decommission of node-1 waits, {cause}"));
    let (scratch, mut command) = (Scratch::new(), std::process::Command::new(binary::path()));
    command.args(["node", "decommission", "node-1", "--yes", "--config"]).arg(node.config_path());
    let mut waiting = Process::start(&mut command, &scratch.join("log"));
    wait::until("the cause", || waiting.output().contains(cause).then_some(()));
    node.admin_ok(&["node", "uncordon", "node-4"]);
    assert!(waiting.wait().success(), "{}", waiting.output());

    cluster.nodes[0].stop();
    await_problem(&cluster.nodes[1], "proxy-1 would not work after a restart");
    await_problem(&cluster.nodes[1], "neither `cluster.nodes` nor `cluster.seeds`");
    let seeds = format!("[\"{}\"]", cluster.addresses[1]);
    cluster.proxies[0]
        .reconfigure(|options| options.set("cluster", "nodes", "[]").set("cluster", "seeds", &seeds));
    cluster.proxies[0].restart();
    cluster.nodes.remove(0);
    cluster.await_health();
}
