//! A server with sled starts in the memory in which it served, after a kill and after a power cut.

use std::fs;

use cluster_tests::{Imap, Server, ServerOptions, mail};

/// Returns the most memory that the process has had, in KiB.
fn peak_memory(server: &Server) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", server.pid())).expect("a running server");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    peak.expect("a peak").trim().parse().expect("a number")
}

/// COPY writes many rows for little log, so there is no snapshot, and a rebuild replays all of it.
#[test]
fn sled_starts_in_the_memory_in_which_it_served() {
    let options = ServerOptions::default()
        .set("server", "memory_budget_bytes", "\"288MiB\"")
        .set("storage", "engine", "\"sled\"")
        .set("storage", "full_text_index", "false")
        .set("storage", "groups", "1");
    let mut server = Server::start_with(options);
    let mut client = Imap::login(server.access());
    let messages: Vec<_> = (0..64).map(|at| mail::message(&format!("Original {at}"), "text")).collect();
    client.append_all("INBOX", &messages);
    client.ok("SELECT INBOX");
    for _ in 0..8 {
        client.ok("COPY 1:* INBOX");
        client.ok("NOOP");
    }
    for folder in 0..150 {
        client.ok(format!("CREATE Copy{folder}"));
        client.ok(format!("COPY 1:* Copy{folder}"));
    }
    let served = peak_memory(&server);
    // The tables are as untrusted after a power cut as if they were gone.
    for keeps_tables in [true, false] {
        server.kill();
        if !keeps_tables {
            fs::remove_dir_all(server.data().join("tables")).expect("tables to delete");
        }
        server.restart();
        assert_eq!(Imap::login(server.access()).count("Copy149"), 16_384);
        let started = peak_memory(&server);
        // The allocator's share varies between runs.
        assert!(
            started < served * 5 / 4,
            "tables kept: {keeps_tables}; {started} KiB after serving in {served}"
        );
    }
}
