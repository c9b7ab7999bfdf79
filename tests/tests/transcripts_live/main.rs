//! Plays the transcripts of `tests/transcripts` against the real binary, as one process and as two.

mod connector;
mod player;
mod searches;

use cluster_tests::cluster::Cluster;
use cluster_tests::{Imap, Server, ServerOptions};
use player::{Processes, failures, transcripts};

/// A warning would arrive at an unpredictable point of the transcripts that fill a quota.
fn without_quota_warnings(options: ServerOptions) -> ServerOptions {
    options.set("quota", "warnings", "[]")
}

#[test]
fn pass_in_one_process() {
    let options = ServerOptions::default().set("imap", "idle_keepalive", "\"2s\"");
    let server = Server::start_with(without_quota_warnings(options));
    let found = failures(&Processes::one(&server), &transcripts());
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn pass_in_two_processes() {
    let cluster = Cluster::start_with(1, without_quota_warnings);
    let node = cluster.nodes.first().expect("invariant: one node was started");
    let processes = Processes { front: cluster.front(), administered: node };
    let found = failures(&processes, &transcripts());
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn oversized_message_is_rejected_before_upload() {
    let server = Server::start_with(ServerOptions::default().set("limits", "append_bytes_max", "\"64KiB\""));
    let mut client = Imap::login(server.access());
    let refusal = client.refused("APPEND INBOX {65537}");
    assert!(refusal.text.starts_with("[TOOBIG]"), "{}", refusal.text);
    assert_eq!(client.count("INBOX"), 0);
}
