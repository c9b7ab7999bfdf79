//! An outage of any path of a user raises a counter. `facteur.rules.paths.test.yaml` shows that each such series pages.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use cluster_tests::cluster::Cluster;
use cluster_tests::jmap::Jmap;
use cluster_tests::mta_listeners::MtaListeners;
use cluster_tests::ports::free_address;
use cluster_tests::watch::get;
use cluster_tests::{Imap, lmtp, mail, wait};
use serde_json::json;

const USER: &str = "alice@example.org";

fn ask(address: SocketAddr, request: &str) {
    let mut stream = TcpStream::connect(address).expect("connected");
    stream.write_all(request.as_bytes()).expect("sent");
    stream.read_exact(&mut [0]).expect("an answer");
}

/// An outage shows in the metrics of every path, also in one that has never failed before.
#[test]
fn each_failing_path_is_counted() {
    let listeners = MtaListeners::choose();
    let address = free_address();
    let mut cluster = Cluster::start_with(1, |options| {
        listeners.enable(options).set("jmap", "http", &format!("[\"{address}\"]")).set(
            "cluster",
            "leaderless_timeout",
            "\"4s\"",
        )
    });
    let mut imap = Imap::login(cluster.access());
    imap.ok("SELECT INBOX");
    let jmap = ["Mailbox/get", "EmailSubmission/set"]
        .map(|method| (method, Jmap::connect(address, USER).expect("a session")));
    // Prometheus would miss the failures in the first sample of a series.
    let awaits_failures = |line: &str| {
        line.starts_with("facteur_logins_total") && line.contains("\"unavailable\"") && line.ends_with(" 0")
    };
    assert!(get(&cluster.proxies[0], "/metrics").body.lines().any(awaits_failures));
    cluster.nodes[0].kill();
    let delivery = cluster.access().lmtp;
    std::thread::scope(|scope| {
        scope.spawn(|| drop(imap.run("CREATE Archive2")));
        scope.spawn(|| lmtp::deliver(delivery, &[USER.to_owned()], &mail::message("deferred", "text")));
        for (method, mut client) in jmap {
            scope.spawn(move || client.call(method, json!({})));
        }
        for request in ["domains example.org", "recipients alice@example.org", "senders alice@example.org"] {
            scope.spawn(move || ask(listeners.lookup, &format!("{}:{request},", request.len())));
        }
        ask(
            listeners.lookup,
            "policy_context=message\nsasl_username=alice@example.org\nclient_address=::1\n\n",
        );
    });
    let rules = include_str!("../../../deploy/prometheus/facteur.rules.paths.test.yaml");
    for request in ["imap", "jmap", "submission", "lmtp", "recipients", "domains", "senders", "policy"] {
        let label = format!("request=\"{request}\"");
        wait::until(&format!("a failure of {request}"), || {
            let has_failed =
                |line: &str| line.contains(&label) && line.contains("\"failed\"") && line.ends_with(" 1");
            get(&cluster.proxies[0], "/metrics").body.lines().any(has_failed).then_some(())
        });
        assert!(rules.contains(&label), "no rule is tested with {request}");
    }
}
