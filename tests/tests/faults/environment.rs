//! Changes to a running server's environment: its data directory, listen addresses and log files.

use std::fs;

use cluster_tests::network::{Network, Party};
use cluster_tests::server::Access;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, wait};
use rustix::process::Signal;

/// As after an administrator's mistake or an unmounted disk.
#[test]
fn server_exits_with_reason_when_data_directory_vanishes() {
    for is_terminated in [false, true] {
        let mut server = Server::start();
        let data = server.data();
        fs::rename(&data, data.with_extension("aside")).expect("moved away");
        if is_terminated {
            server.signal(Signal::TERM);
        }
        let ended = server.ended().expect("a server that was started");
        let output = server.output();
        assert!(
            is_terminated || ended.code() == Some(72) && output.contains("data directory is gone"),
            "{ended}: {output}"
        );
    }
}

/// A network may come up after the server, and an address may move between machines.
#[test]
fn late_address_is_bound_once_available() {
    let network = Network::create(1, 0);
    let host = network.host(Party::Node(0));
    let both = "[\"192.0.2.1:143\", \"127.0.0.1:143\"]";
    let server = Server::start_with(ServerOptions::default().host(host).set("listen", "imap", both));
    let greets = |address: &str| {
        let access = Access { imap: address.parse().expect("an address"), ..server.access().clone() };
        host.within(|| Imap::connect_plain(&access).is_ok())
    };
    assert!(greets("127.0.0.1:143"));
    let output = server.output();
    let awaited =
        |line: &str| line.contains("failed to bind address") && line.contains("place=192.0.2.1:143");
    assert!(output.lines().any(awaited), "{output}");
    let add_address = Program::new("ip").arguments(["address", "add", "192.0.2.1/32", "dev", "lo"]);
    host.within(|| add_address.succeed());
    wait::until("a greeting at the new address", || greets("192.0.2.1:143").then_some(()));
}

/// As logrotate does it.
#[test]
fn moved_log_file_is_reopened() {
    let scratch = Scratch::new();
    let (log, moved) = (scratch.join("logins.log"), scratch.join("logins.log.1"));
    let path = format!("{:?}", log.to_string_lossy());
    let mut server = Server::start_with(ServerOptions::default().set("log", "auth_log_file", &path));
    let access = server.access().clone();
    let log_in = || {
        drop(Imap::login(&access));
        wait::until("a login in the log", || {
            let text = fs::read_to_string(&log).unwrap_or_default();
            (text.lines().count() == 1).then_some(())
        });
    };
    log_in();
    fs::rename(&log, &moved).expect("moved away");
    server.signal(Signal::HUP);
    wait::until("a new log file", || log.exists().then_some(()));
    log_in();
    let old = fs::read_to_string(&moved).expect("the old file");
    assert_eq!(old.lines().count(), 1, "{old}");
}
