//! Metrics and health of running processes.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use cluster_tests::cluster::Cluster;
use cluster_tests::server::Access;
use cluster_tests::watch::get;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, mail, wait};

/// Longer than a leader may go without hearing from a quorum.
const IDLE: Duration = Duration::from_secs(4);

/// Delivers a message over LMTP and returns all replies.
pub fn deliver(access: &Access, message: &[u8]) -> String {
    let mut stream = TcpStream::connect_timeout(&access.lmtp, wait::LIMIT).expect("a connection");
    stream.set_read_timeout(Some(wait::LIMIT)).expect("a timeout");
    let head = format!(
        "LHLO mx.example.net\r\nMAIL FROM:<ada@example.net>\r\nRCPT TO:<{}>\r\nDATA\r\n",
        access.user
    );
    stream.write_all(head.as_bytes()).expect("sent");
    stream.write_all(message).expect("sent");
    stream.write_all(b"\r\n.\r\nQUIT\r\n").expect("sent");
    let mut replies = String::new();
    stream.read_to_string(&mut replies).expect("the replies");
    replies
}

/// Returns the transaction ID in the reply to a delivery.
pub fn transaction(replies: &str) -> String {
    let accepted = replies.lines().filter_map(|line| line.strip_prefix("250 2.0.0 "));
    let id = accepted.filter_map(|response| response.strip_suffix(" Delivered")).next();
    assert!(id.is_some(), "no delivery in {replies}");
    id.unwrap_or_default().to_owned()
}

/// Returns the metrics that the documentation promises.
fn documented() -> BTreeSet<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/metrics.md");
    let text = std::fs::read_to_string(path).expect("the documentation");
    let rows = text.lines().filter_map(|line| line.strip_prefix("| `facteur_"));
    let names = rows.filter_map(|row| row.split('`').next());
    names.map(|name| format!("facteur_{name}")).collect()
}

/// Returns the metrics that a process serves.
fn served(server: &Server) -> BTreeSet<String> {
    let response = get(server, "/metrics");
    assert_eq!(response.status, 200);
    let names = response.body.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    names.filter_map(|row| row.split(' ').next()).map(str::to_owned).collect()
}

/// Exercises everything that has a metric.
fn exercise(access: &Access) {
    let mut client = Imap::login(access);
    client.append_to_inbox(&mail::message("Counted", "and measured"));
    client.append_to_inbox(b"Content-Type: application/pdf\r\n\r\n%PDF-1.4\r\n");
    client.ok("SELECT INBOX");
    client.ok("SEARCH BODY measured");
    assert!(deliver(access, &mail::message("Delivered", "and counted")).contains("250 2.0.0"));
    let mut unauthenticated = Imap::connect(access).expect("a greeting");
    assert!(Imap::connect_plain(access).is_err(), "the limit is one pre-auth connection");
    while unauthenticated.run("NONSENSE").is_ok() {}
}

#[test]
fn every_documented_metric_is_exported() {
    let scratch = Scratch::new();
    let users = scratch.path().join("users");
    std::fs::write(&users, "").expect("a file");
    let keys = scratch.file("keys", Program::new(binary::path()).arguments(["encryption", "key"]).succeed());
    let collector = format!("\"http://{}\"", cluster_tests::ports::free_address());
    let jmap = cluster_tests::ports::free_address();
    // Three nodes, because some metrics describe peers.
    let cluster = Cluster::start_with(3, |options| {
        options
            .set("backup", "destination", &format!("{:?}", scratch.folder("backups")))
            .set("offload", "destination", &format!("{:?}", scratch.folder("old")))
            .set("storage", "attachment_search", "true")
            .set("telemetry", "otlp_endpoint", &collector)
            .set("encryption", "keys_file", &format!("{keys:?}"))
            .set("backup", "key_file", &format!("{keys:?}"))
            .set("identity", "sources", "[\"passwd-file\", \"accounts\"]")
            .set("identity", "passwd_file", &format!("{users:?}"))
            .set("passthrough", "servers", "[\"imap.old.example.org\"]")
            .set("jmap", "http", &format!("[\"{jmap}\"]"))
            .set("listen", "lookup", "[\"127.0.0.1:0\"]")
            .set("listen", "api", "[\"127.0.0.1:0\"]")
            .set("limits", "trusted_networks", "[]")
            .set("limits", "preauth_connections_per_ip_max", "1")
            .set("limits", "preauth_bad_commands_max", "1")
    });
    let mut client = cluster_tests::jmap::Jmap::connect(jmap, &cluster.access().user).expect("a session");
    client.call("Mailbox/get", serde_json::json!({})).expect("mailboxes");
    exercise(cluster.access());
    let scan = || cluster.nodes[0].administer(&["offload", "run"], "").status.success();
    cluster_tests::wait::until("a scan for old mail", || scan().then_some(()));
    let processes = cluster.proxies.iter().chain(&cluster.nodes);
    let all: BTreeSet<String> = processes.flat_map(served).collect();
    let mut missing: Vec<_> = documented().difference(&all).cloned().collect();
    // Only a cluster with a second site has these; its tests check them.
    missing.retain(|name| !name.starts_with("facteur_site_"));
    // Only an overloaded listener has this.
    missing.retain(|name| name != "facteur_syn_drop_time_seconds_total");
    assert!(missing.is_empty(), "not exported: {missing:?}");
    // A job whose name the catalog lacks has no series.
    let metrics = get(&cluster.nodes[0], "/metrics").body;
    for job in ["replica_changes", "sweep", "backup_log", "offload_runs"] {
        let series = format!("facteur_job_failing_seconds{{name=\"{job}\"}} ");
        assert!(metrics.contains(&series), "{series}");
    }
    assert!(!cluster.nodes[0].has_logged(&["is not in the catalog"]));
}

#[test]
fn server_is_ready_once_groups_have_leaders() {
    let server = Server::start_with(ServerOptions::default());
    wait::until("the server to be ready", || (get(&server, "/readyz").status == 200).then_some(()));
    assert_eq!(get(&server, "/livez").status, 200);
}

#[test]
fn node_without_quorum_is_live_but_not_ready() {
    // Few groups, so that a busy machine keeps up with their heartbeats.
    let mut cluster = Cluster::start_with(3, |options| options.set("storage", "groups", "2"));
    // An idle leader stays leader. There may be an election or two before the groups settle.
    wait::until("all nodes to stay ready", || {
        let not_ready = wait::within(IDLE, || {
            let mut nodes = cluster.nodes.iter();
            nodes.find_map(|node| (get(node, "/readyz").status != 200).then_some(()))
        });
        not_ready.is_none().then_some(())
    });
    for node in cluster.nodes.iter_mut().skip(1) {
        node.kill();
    }
    let left = cluster.nodes.first().expect("invariant: one of three");
    let reason = wait::until("the node not to be ready", || {
        let response = get(left, "/readyz");
        (response.status == 503).then_some(response.body)
    });
    assert!(reason.starts_with("no leader: group "), "{reason}");
    wait::until("both mail groups and group 0 to count as leaderless", || {
        (cluster_tests::watch::metric(left, "facteur_groups_without_leader") == Some(3.0)).then_some(())
    });
    assert_eq!(get(left, "/livez").status, 200, "quorum loss is no reason to restart");
}
