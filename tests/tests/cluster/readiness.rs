//! Cluster health and readiness with real processes: zones, a replaced node, a dead node.

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::jmap::Jmap;
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::watch::get;
use cluster_tests::{Server, wait};
use serde_json::Value;

use super::administration::patient;

fn json(node: &Server, command: [&str; 2]) -> Value {
    let printed = node.admin_ok(&[command[0], command[1], "--output", "json"]);
    serde_json::from_str(&printed).expect("JSON")
}

fn await_all_is_well(node: &Server) {
    wait::until("a healthy cluster at rest", || {
        let status = json(node, ["cluster", "status"]);
        let is_well = status["problems"].as_array().is_some_and(Vec::is_empty);
        (is_well && status["balancing"] == false && status["changes"] == 0).then_some(())
    });
}

#[test]
fn new_cluster_spreads_voters_over_zones_and_a_later_violation_is_reported_and_repaired() {
    let plan = Plan { nodes: 4, ..Plan::default() };
    let cluster = Cluster::build(plan, |party, options| {
        let Party::Node(index) = party else { return options };
        let zone = format!("{:?}", ["a", "a", "b", "c"][index]);
        patient(options).set("storage", "groups", "1").set("cluster", "zone", &zone).set(
            "cluster",
            "rebalance",
            "false",
        )
    });
    let node = &cluster.nodes[2];
    await_all_is_well(node);
    // Group 0 takes no share of a disk, so either node of the first zone may hold it.
    let replicas_by_zone = || {
        let members = json(node, ["cluster", "members"]);
        let on = |index: usize| members[index]["replicas"].as_u64().expect("a count");
        [on(0) + on(1), on(2), on(3)]
    };
    assert_eq!(replicas_by_zone(), [2, 2, 2], "two groups, each with one voter in every zone");

    let has_first = node.admin_ok(&["group", "show", "1"]).contains("node-1");
    let to = if has_first { "node-2" } else { "node-1" };
    node.admin_ok(&["group", "move", "1", "--from", "node-4", "--to", to]);
    wait::until("the violation to be reported", || {
        (json(node, ["cluster", "status"])["zone_violations"] == serde_json::json!([1])).then_some(())
    });
    let status = node.admin_ok(&["cluster", "status"]);
    assert!(status.contains("PROBLEM: group 1: voters share a zone"), "{status}");
    wait::until("the metric", || {
        let mut metrics = cluster.nodes.iter().map(|node| get(node, "/metrics").body);
        metrics.find(|text| text.contains("facteur_groups_zone_violations 1\n"))
    });
    node.admin_ok(&["layout", "apply", "--yes"]);
    await_all_is_well(node);
    assert_eq!(replicas_by_zone(), [2, 2, 2]);
}

#[test]
fn dead_node_is_named_and_its_replacement_is_ready_only_when_it_votes_everywhere() {
    let mut cluster = Cluster::start_with(3, patient);
    await_all_is_well(&cluster.nodes[0]);
    cluster.nodes[2].kill();
    let status = cluster.nodes[0].administer(&["status"], "");
    assert_eq!(status.status.code(), Some(75), "{status}");
    assert!(status.errors.contains("no status from node-3"), "{status}");

    wait::until("the node to be replaced", || {
        let replaced = cluster.nodes[0].administer(&["node", "replace", "node-3", "--yes"], "");
        replaced.status.success().then_some(())
    });
    std::fs::remove_dir_all(cluster.nodes[2].data()).expect("removed");
    cluster.nodes[2].restart();
    wait::until("the replacement to be ready", || {
        (get(&cluster.nodes[2], "/readyz").status == 200).then_some(())
    });
    // Stop another node, as a rolling drain would next.
    cluster.nodes[1].kill();
    wait::until("a leader in every group", || {
        let groups = json(&cluster.nodes[0], ["group", "list"]);
        let is_led = |group: &Value| group["leader"] == "node-1" || group["leader"] == "node-3";
        groups.as_array()?.iter().all(is_led).then_some(())
    });
}

#[test]
fn proxy_without_storage_does_not_ask_for_an_upgrade_to_be_finalized() {
    let (mut cluster, address) = (Cluster::start(1), free_address());
    cluster.nodes[0].kill();
    cluster.proxies[0].kill();
    cluster.proxies[0].reconfigure(|options| options.set("jmap", "http", &format!("[\"{address}\"]")));
    cluster.proxies[0].restart();
    let refusal = Jmap::connect(address, &cluster.access().user).err().expect("no session");
    assert!(refusal.to_string().contains("no storage node reached yet"), "{refusal}");
}
