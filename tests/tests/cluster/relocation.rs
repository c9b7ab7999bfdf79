//! Storage nodes that restart at another address, or after being removed from the cluster.

use std::net::SocketAddr;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::relay::Relay;
use cluster_tests::{Imap, Server, mail, wait};

use super::administration::patient;

/// Returns a node's `cluster members` output.
fn members(node: &Server) -> String {
    node.administer(&["cluster", "members"], "").text()
}

/// Returns the storage node with this 1-based number.
fn node(cluster: &mut Cluster, number: usize) -> &mut Server {
    cluster.nodes.get_mut(number - 1).expect("one of three")
}

/// Waits until the first account can log in and store a message.
fn append_to_inbox(cluster: &Cluster, subject: &str) {
    let access = cluster.access();
    let message = mail::message(subject, "wherever the nodes are");
    wait::until("a message to be stored", || {
        let mut client = Imap::try_login(access, &access.user).ok()?;
        let response = client.append("INBOX", "", &message).ok()?;
        (response.status == cluster_tests::imap::Status::Ok).then_some(())
    });
}

/// Waits until every running node has received its placement from the topology.
fn settled(cluster: &mut Cluster) {
    cluster.settle();
    for node in &cluster.nodes {
        let placed = node.data().join("placement/current");
        wait::until("the node's placement", || placed.exists().then_some(()));
    }
}

/// Starts a stopped or replaced node, and returns its output once it exits.
fn refusal(node: &mut Server) -> String {
    match node.try_restart() {
        Ok(()) => {
            node.ended();
            node.output()
        }
        Err(output) => output,
    }
}

/// The topology has the old addresses, and has no leader until the nodes have found each other.
#[test]
fn moved_nodes_find_each_other_through_one_seed_and_proxies_follow() {
    let relay = Relay::begin();
    let seeds = format!("[\"{}\"]", relay.address());
    let mut cluster = Cluster::build(Plan::default(), |party, options| match party {
        Party::Node(_) => patient(options),
        Party::Proxy(_) | Party::Clients => options.set("cluster", "seeds", &seeds),
    });
    append_to_inbox(&cluster, "before");
    settled(&mut cluster);
    let addresses: Vec<SocketAddr> = cluster.nodes.iter().map(|_| free_address()).collect();
    for (node, address) in cluster.nodes.iter_mut().zip(&addresses) {
        node.kill();
        node.reconfigure(|options| {
            options
                .set("cluster", "nodes", "[]")
                .set("cluster", "seeds", &format!("[\"{}\"]", addresses[0]))
                .set("listen", "rpc", &format!("[\"{address}\"]"))
        });
    }
    relay.set_backends([addresses[1]]);
    cluster.restart_nodes();
    append_to_inbox(&cluster, "after");
    wait::until("the new addresses in the topology", || {
        let known = members(node(&mut cluster, 3));
        addresses.iter().all(|address| known.contains(&address.to_string())).then_some(())
    });
    let dump = Imap::login(cluster.access()).dump("INBOX");
    assert!(dump.len() >= 2, "{} messages", dump.len());
}

#[test]
fn node_is_reachable_at_new_address_after_restart() {
    let mut cluster = Cluster::start_with(3, patient);
    settled(&mut cluster);
    let address = free_address();
    let moved = node(&mut cluster, 2);
    moved.stop();
    moved.reconfigure(|options| {
        options.set("listen", "rpc", &format!("[\"{address}\"]")).set(
            "cluster",
            "advertise",
            &format!("\"{address}\""),
        )
    });
    moved.restart();
    cluster.settle();
    // Drain the others, so that the moved node serves all requests.
    for other in ["node-1", "node-3"] {
        let drained = node(&mut cluster, 1).administer(&["node", "drain", other], "");
        assert!(drained.status.success(), "{drained}");
    }
    let known = members(node(&mut cluster, 1));
    assert!(known.contains(&address.to_string()), "{known}");
    append_to_inbox(&cluster, "there");
}

/// The advice given to a removed node must work, and nothing may change until it is followed.
#[test]
fn replaced_node_is_rejected_with_old_data_and_joins_when_empty() {
    let mut cluster = Cluster::start_with(3, patient);
    settled(&mut cluster);
    node(&mut cluster, 3).stop();
    let gone = node(&mut cluster, 1).administer(&["node", "replace", "node-3", "--yes"], "");
    assert!(gone.status.success(), "{gone}");
    let output = refusal(node(&mut cluster, 3));
    assert!(output.contains("start it with an empty data directory"), "{output}");
    let data = node(&mut cluster, 3).data();
    std::fs::rename(&data, data.with_extension("old")).expect("moved away");
    node(&mut cluster, 3).restart();
    let joined = |known: &str| {
        let lines = known.lines().filter(|line| line.starts_with("node-3 "));
        let active: Vec<&str> = lines.filter(|line| line.contains(" active ")).collect();
        active.len() == 1 && active.iter().all(|line| line.contains(" yes "))
    };
    wait::until("the node to be back", || joined(&members(node(&mut cluster, 1))).then_some(()));
    wait::until("all replicas to be rebuilt", || {
        let status = node(&mut cluster, 1).administer(&["cluster", "status"], "").text();
        status.starts_with("All is well").then_some(())
    });
    append_to_inbox(&cluster, "with the new one");
    // The old disk is put back, but another node has taken its name.
    let known = members(node(&mut cluster, 1));
    node(&mut cluster, 3).stop();
    std::fs::rename(&data, data.with_extension("new")).expect("moved away");
    std::fs::rename(data.with_extension("old"), &data).expect("put back");
    let output = refusal(node(&mut cluster, 3));
    // At the first rejection it may have persisted its removal, in which case it contacts no peer.
    let reasons = ["another machine is now node-3", "this node was removed from the cluster"];
    assert!(reasons.iter().any(|reason| output.contains(reason)), "{output}");
    let after = members(node(&mut cluster, 1));
    let names =
        |known: &str| known.lines().map(|line| line.split(' ').next().map(str::to_owned)).collect::<Vec<_>>();
    assert_eq!(names(&known), names(&after));
}
