//! The commands of every protocol are traced, and logged with their trace ID if they fail or are slow.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::services::Services;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, mail, managesieve, wait, watch};
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use rustix::process::Signal;

use crate::metrics::deliver;
use crate::receiver::Receiver;

const ALICE: &str = ACCOUNTS[0];

/// Starts one storage node behind a proxy that serves every protocol.
fn start(adjust: impl Fn(ServerOptions) -> ServerOptions) -> (Cluster, Services) {
    let services = Services::choose();
    let cluster = Cluster::build(Plan { nodes: 1, ..Plan::default() }, |party, options| match party {
        Party::Proxy(0) => adjust(services.enable(options)).set("imap", "plaintext_on_loopback", "true"),
        _ => adjust(options),
    });
    (cluster, services)
}

fn pop3(address: SocketAddr) -> String {
    let mut stream = TcpStream::connect(address).expect("a connection");
    stream.set_read_timeout(Some(wait::LIMIT)).expect("a timeout");
    let commands = format!("USER {ALICE}\r\nPASS {PASSWORD}\r\nhunter2\r\nDELE 1\r\nQUIT\r\n");
    stream.write_all(commands.as_bytes()).expect("sent");
    let mut replies = String::new();
    stream.read_to_string(&mut replies).expect("the replies");
    replies
}

fn log_line(server: &Server, parts: &[&str]) -> String {
    let is_it = |line: &&str| parts.iter().all(|part| line.contains(part));
    wait::until(&parts.join(" "), || server.output().lines().find(is_it).map(str::to_owned))
}

fn trace_id_after<'a>(text: &'a str, label: &str) -> &'a str {
    &text.split_once(label).expect(text).1[..32]
}

#[test]
fn each_protocol_is_traced_through_the_storage_node() {
    let (receiver, scratch) = (Receiver::start(), Scratch::new());
    let users = scratch.file("users", "carol@example.org:{PLAIN}secret\n");
    let (mut cluster, services) = start(|options| {
        receiver
            .configure(options)
            .set("log", "mail_addresses", "true")
            .set("identity", "sources", r#"["passwd-file", "accounts"]"#)
            .set("identity", "passwd_file", &format!("{users:?}"))
    });
    let large = |subject| mail::message(subject, &"too large for the log\n".repeat(20_000));
    managesieve::activate(services.managesieve, ALICE, "keep;").expect("a script");
    deliver(cluster.access(), &large("Delivered"));
    Imap::connect(cluster.access()).expect("a greeting").ok("LOGIN carol@example.org secret");
    Imap::login(cluster.access()).append_to_inbox(&large("Appended"));
    pop3(services.pop3);
    for process in cluster.proxies.iter_mut().chain(&mut cluster.nodes) {
        process.stop();
    }
    let spans = receiver.spans();
    for (protocol, command, stages) in [
        ("imap", Some("login"), "user.lookup password.check"),
        ("imap", Some("append"), "blob.store consensus.quorum wal.sync"),
        ("lmtp", Some("rcpt"), "facteur.node.v1."),
        ("lmtp", None, "blob.store sieve.run consensus.quorum wal.sync"),
        ("pop3", Some("quit"), "wal.sync"),
        ("managesieve", Some("putscript"), "wal.sync"),
    ] {
        for stage in stages.split(' ') {
            let found =
                spans.spans.iter().filter(|span| span.name.starts_with(stage) && span.process == "node-1");
            let mut roots = found.filter_map(|span| spans.ancestry(span).pop());
            let root = roots.find(|root| {
                root.attribute("network.protocol.name").as_deref() == Some(protocol)
                    && root.attribute("command").as_deref() == command
            });
            let root = root.unwrap_or_else(|| panic!("no {stage} in {protocol} {command:?}"));
            assert_eq!(
                (root.kind, root.is_error, root.process.as_str()),
                (SpanKind::Server, false, "proxy-1")
            );
            assert!(root.attribute("user.id").is_some(), "{protocol} {command:?}");
            assert_eq!(root.attribute("user.name").is_some(), protocol != "lmtp");
        }
    }
    let mut roots = spans.spans.iter().filter(|span| span.parent.is_empty());
    assert!(!roots.any(|span| span.name.ends_with("/Ping")), "housekeeping begins no trace");
    assert!(!spans.all.contains("hunter2"));
}

#[test]
fn failure_gives_the_client_the_trace_id_of_its_log_line() {
    let receiver = Receiver::start();
    let (mut cluster, services) = start(|options| {
        receiver.configure(options).set("telemetry", "trace_ratio", "0.0").set(
            "cluster",
            "leaderless_timeout",
            "\"2s\"",
        )
    });
    let mut client = Imap::login(cluster.access());
    assert!(!client.refused("SELECT Nothing").text.contains("support code"));
    cluster.nodes[0].kill();
    let replies = [
        ("imap", client.refused("SELECT INBOX").text),
        ("lmtp", deliver(cluster.access(), b"NOOP")),
        ("pop3", pop3(services.pop3)),
        (
            "managesieve",
            managesieve::activate(services.managesieve, ALICE, "keep;").expect_err("no storage").to_string(),
        ),
    ];
    for (protocol, reply) in &replies {
        let line = log_line(cluster.front(), &["failed command", trace_id_after(reply, "(support code ")]);
        assert!(
            line.contains(&format!("protocol={protocol} ")) && line.contains("stages=storage.call:"),
            "{line}"
        );
    }
    log_line(cluster.front(), &["deferring mail", trace_id_after(&replies[1].1, "(support code ")]);
    cluster.proxies[0].stop();
    let spans = receiver.spans().spans;
    let failed = spans.iter().filter(|span| span.is_error && span.parent.is_empty());
    assert_eq!(failed.count(), replies.len());
    for (protocol, reply) in &replies {
        let trace = u128::from_str_radix(trace_id_after(reply, "(support code "), 16).expect("an ID");
        let mut own = spans.iter().filter(|span| span.trace == trace.to_be_bytes());
        let call = own.find(|span| span.name.starts_with("storage.call ") && span.is_error);
        assert_eq!(call.and_then(|call| call.attribute("node")).as_deref(), Some("node-1"), "{protocol}");
    }
    assert!(!spans.iter().any(|span| span.name == "imap login"), "it was not sampled");
}

#[test]
fn a_slow_client_is_not_the_servers_time_but_paused_storage_is() {
    const PAUSE: Duration = Duration::from_secs(4);
    let receiver = Receiver::start();
    let (mut cluster, _) = start(|options| receiver.configure(options).set("log", "slow_command", "\"3s\""));
    // More than the sockets between the node and the client hold.
    let message = mail::incompressible_message("Large", 30_000_000);
    let (mut client, small) = (Imap::login(cluster.access()), &message[..400_000]);
    let tag = client.begin(format!("APPEND INBOX {{{}}}", small.len())).expect("sent");
    client.read_continuation();
    client.send(&small[..200_000]).expect("sent");
    wait::pass(PAUSE);
    client.send(&[&small[200_000..], b"\r\n"].concat()).expect("sent");
    client.end(&tag).expect("a response");
    let seconds = |server, name| watch::metric(server, name).expect(name);
    let of_server = seconds(cluster.front(), "facteur_imap_command_duration_seconds_sum{command=\"append\"}");
    let of_node = seconds(&cluster.nodes[0], "facteur_rpc_serve_duration_seconds_sum{service=\"mail\"}");
    assert!(of_server.max(of_node) < PAUSE.as_secs_f64(), "{of_server} {of_node}");
    assert!(!cluster.front().output().contains("command=append"));

    client.append_all("Drafts", std::slice::from_ref(&message));
    client.ok("SELECT Drafts");
    let tag = client.begin("FETCH 1 BODY.PEEK[]").expect("sent");
    client.collect(1).expect("the beginning");
    cluster.nodes[0].signal(Signal::STOP);
    std::thread::scope(|scope| {
        scope.spawn(|| client.end(&tag).expect("a response"));
        wait::pass(2 * PAUSE);
        cluster.nodes[0].signal(Signal::CONT);
    });
    let line = log_line(cluster.front(), &["slow command", "command=fetch"]);
    let of_storage =
        line.split_once("storage.call:").and_then(|(_, rest)| rest.split_once("ms")?.0.parse().ok());
    assert!(of_storage.is_some_and(|time| Duration::from_millis(time) > PAUSE), "{line}");

    cluster.proxies[0].stop();
    let spans = receiver.spans().spans;
    let longest = |name: &str| spans.iter().filter(|span| span.name == name).map(|span| span.duration).max();
    assert!(longest("storage.call upload") < Some(PAUSE) && longest("storage.wait content") > Some(PAUSE));
    assert!(longest("client.wait") > Some(PAUSE / 2));
}

#[test]
fn slow_command_is_logged_by_both_processes_without_a_collector() {
    let (cluster, _) = start(|options| options.set("log", "slow_command", "\"0\""));
    Imap::login(cluster.access()).append_to_inbox(&mail::message("Slow", "by this standard"));
    let line = log_line(cluster.front(), &["slow command", "command=append", "stages=storage.call:"]);
    let line = log_line(&cluster.nodes[0], &["slow call", trace_id_after(&line, "trace_id="), "wal.sync:"]);
    assert!(line.contains("consensus.quorum:"), "{line}");
}
