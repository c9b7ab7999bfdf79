//! Real processes shed newcomers, go on serving the others, and tell the doctor.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::{Imap, ServerOptions, mail, wait, watch};

use super::{await_health, await_problem};

fn node_and_proxy(adjust: impl Fn(ServerOptions) -> ServerOptions) -> Cluster {
    let plan = Plan { nodes: 1, ..Plan::default() };
    let cluster = Cluster::build(plan, |_, options| adjust(options));
    wait::until("every process to report its load", || {
        (await_health(&cluster.nodes[0])["checks"]["load"] == "ok").then_some(())
    });
    cluster
}

#[test]
fn logins_beyond_the_capacity_for_hashing_are_refused_temporarily() {
    let cluster = node_and_proxy(|options| {
        options
            .set("auth", "argon2_memory", "\"19MiB\"")
            .set("auth", "argon2_passes", "10")
            .set("auth", "hash_threads", "1")
            .set("auth", "hash_queue_max", "1")
            .set("auth", "login_cache", "false")
            .set("imap", "plaintext_on_loopback", "true")
    });
    let (access, node) = (cluster.access(), &cluster.nodes[0]);
    let mut established = Imap::login(access);
    let login = format!("LOGIN \"{}\" \"{}\"", access.user, access.password);
    let mut newcomers = Vec::from_iter((0..16).map(|_| Imap::connect(access).expect("a greeting")));
    for client in &mut newcomers {
        client.begin(&login).expect("sent");
    }
    established.append_to_inbox(&mail::message("Meanwhile", "text"));
    let responses = newcomers.iter_mut().map(|client| client.read_response(wait::LIMIT).expect("a response"));
    let texts = responses.map(|response| String::from_utf8_lossy(&response).into_owned());
    let refusals = Vec::from_iter(texts.filter(|text| !text.contains("Logged in")));
    assert!((1..16).contains(&refusals.len()), "{refusals:?}");
    assert!(refusals.iter().all(|text| text.contains("BYE [UNAVAILABLE]")), "{refusals:?}");

    await_problem(node, "load", "users of node-1 wait for password hashing");
    let metrics = watch::get(node, "/metrics").body;
    let labels = ["facteur_waits_total", "\"password-hashing\"", "\"shed\""];
    let shed = metrics.lines().find(|line| labels.iter().all(|label| line.contains(label)));
    assert!(shed.is_some_and(|line| line.ends_with(&format!(" {}", refusals.len()))), "{shed:?}");

    // A client that closes its sending side has not gone.
    let mut half_closed = TcpStream::connect(access.imap).expect("connected");
    write!(half_closed, "a {login}\r\nb LOGOUT\r\n").expect("sent");
    half_closed.shutdown(Shutdown::Write).expect("closed");
    let mut received = String::new();
    half_closed.read_to_string(&mut received).expect("text");
    assert!(received.contains("\r\na OK "), "{received}");
}

#[test]
fn stalled_clients_that_fill_the_buffers_give_way_to_newcomers() {
    let cluster = node_and_proxy(|options| {
        options.set("limits", "buffered_bytes_max", "\"16MiB\"").set(
            "limits",
            "output_bytes_max",
            "\"32MiB\"",
        )
    });
    let access = cluster.access();
    let message = mail::incompressible_message("Large", 100_000).repeat(90);
    Imap::login(access).append_to_inbox(&message);
    let mut stalled = Vec::from_iter((0..3).map(|_| Imap::login(access)));
    for client in &mut stalled {
        client.ok("SELECT INBOX");
        client.begin("FETCH 1 BODY.PEEK[]").expect("sent");
    }
    await_problem(&cluster.nodes[0], "load", "users of proxy-1 wait for its buffer memory");
    wait::until("a login beside the stalled clients", || Imap::try_login(access, &access.other_user).ok());
}
