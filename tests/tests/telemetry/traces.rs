//! Each command is one trace, from its command line to the fsync that made it durable.

use cluster_tests::cluster::Cluster;
use cluster_tests::{Imap, Server, ServerOptions, mail};

use crate::metrics::{deliver, transaction};
use crate::receiver::{Receiver, Span, Spans};

/// Returns the ancestry of the fsync span whose root satisfies `from`. Other fsyncs may belong to other operations.
fn fsync_ancestry(spans: &Spans, from: impl Fn(&Span) -> bool) -> Vec<&Span> {
    let flushes = spans.spans.iter().filter(|span| span.name == "wal.sync");
    let mut paths = flushes.map(|flush| spans.ancestry(flush));
    let found = paths.find(|path| from(path.last().expect("invariant: the flush is among them")));
    assert!(found.is_some(), "no such flush among {}", spans.names());
    found.expect("invariant: asserted above")
}

fn is_append(span: &Span) -> bool {
    let attribute = |key| span.attribute(key);
    span.name == "imap append"
        && attribute("command").as_deref() == Some("append")
        && attribute("outcome").as_deref() == Some("ok")
}

fn check(path: &[&Span], expected: &[(&str, &str)]) {
    let seen: Vec<_> = path.iter().rev().map(|span| (span.name.as_str(), span.process.as_str())).collect();
    assert_eq!(seen, expected);
    let command = path.last().expect("invariant: not empty");
    assert!(path.iter().all(|span| span.trace == command.trace), "one trace");
    assert!(command.parent.is_empty(), "a command is a root span");
}

#[test]
fn append_is_one_trace_down_to_fsync() {
    let receiver = Receiver::start();
    let mut server = Server::start_with(receiver.configure(ServerOptions::default()));
    let mut client = Imap::login(server.access());
    client.append_to_inbox(&mail::message("Traced", "through one process"));
    server.stop();
    check(
        &fsync_ancestry(&receiver.spans(), is_append),
        &[
            ("imap append", "node-1"),
            ("storage.call submit", "node-1"),
            ("consensus.propose", "node-1"),
            ("wal.sync", "node-1"),
        ],
    );
}

#[test]
fn delivery_is_one_trace_down_to_fsync() {
    let receiver = Receiver::start();
    let mut server = Server::start_with(receiver.configure(ServerOptions::default()));
    let replies = deliver(server.access(), &mail::message("Traced", "as it came in"));
    assert!(replies.contains("250 2.0.0"), "{replies}");
    server.stop();
    let (spans, id) = (receiver.spans(), transaction(&replies));
    let is_found = |span: &Span| span.attribute("transaction").as_deref() == Some(id.as_str());
    check(
        &fsync_ancestry(&spans, |span| span.name == "lmtp data" && is_found(span)),
        &[
            ("lmtp data", "node-1"),
            ("storage.call deliver", "node-1"),
            ("consensus.propose", "node-1"),
            ("wal.sync", "node-1"),
        ],
    );
}

/// Every call between processes carries the W3C Trace Context.
#[test]
fn trace_continues_in_storage_process() {
    let receiver = Receiver::start();
    let mut cluster = Cluster::start_with(1, |options| receiver.configure(options));
    let mut client = Imap::login(cluster.access());
    client.append_to_inbox(&mail::message("Traced", "through two processes"));
    for process in cluster.proxies.iter_mut().chain(&mut cluster.nodes) {
        process.stop();
    }
    let spans = receiver.spans();
    // A call that precedes the election is refused.
    let mut calls = spans.spans.iter().filter(|span| span.name == "facteur.node.v1.Mail/Exchange");
    assert!(calls.any(|call| call.attribute("rpc.status_code").as_deref() == Some("OK")));
    check(
        &fsync_ancestry(&spans, is_append),
        &[
            ("imap append", "proxy-1"),
            ("storage.call submit", "proxy-1"),
            ("facteur.node.v1.Mail/Exchange", "node-1"),
            ("consensus.propose", "node-1"),
            ("wal.sync", "node-1"),
        ],
    );
}
