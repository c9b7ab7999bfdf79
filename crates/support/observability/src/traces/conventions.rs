//! The spans that make up traces, and their attributes by OpenTelemetry's semantic conventions.

use std::borrow::Cow;

use opentelemetry::KeyValue;
use opentelemetry::trace::SpanKind;
use trace_context::{CLIENT_WAIT, TRACEPARENT};
use tracing::Metadata;

use super::attributes::Attributes;

/// The span of a call from another process.
pub const RPC: &str = "rpc.serve";
const STORAGE_CALL: &str = "storage.call";
/// A wait for the next part of a stream that such a call has opened.
const STORAGE_WAIT: &str = "storage.wait";

/// The fields that are exported only if the operator enables addresses.
pub const ADDRESS_FIELDS: &[&str] = &["user.name", "client.address"];

/// The fields of spans that log lines omit.
pub const TRACE_ONLY_FIELDS: &[&str] = &[
    "user.name",
    "client.address",
    "error.type",
    "rpc.status_code",
    "rpc.response.status_code",
    TRACEPARENT,
];

/// Returns the kind of a span that is part of traces. `docs/operate/monitoring.md` lists them.
pub fn kind_of(metadata: &Metadata<'_>) -> Option<SpanKind> {
    Some(match metadata.name() {
        "imap.command"
        | "pop3.command"
        | "jmap.command"
        | "managesieve.command"
        | "lmtp.command"
        | "lookup.command"
        | "lmtp.transaction"
        | RPC => SpanKind::Server,
        STORAGE_CALL | STORAGE_WAIT | "user.lookup" => SpanKind::Client,
        "consensus.propose" | "consensus.quorum" | "wal.sync" | "blob.store" | "sieve.run"
        | "password.check" | CLIENT_WAIT => SpanKind::Internal,
        _ => return None,
    })
}

/// Returns the stage of a command that a span's time counts for.
pub fn stage(name: &'static str) -> &'static str {
    if name == STORAGE_WAIT { STORAGE_CALL } else { name }
}

/// Returns whether a command may have such a span for each chunk of its data.
pub fn is_wait(name: &str) -> bool {
    [CLIENT_WAIT, STORAGE_WAIT].contains(&name)
}

/// Returns a name that says which command or call it was. Those values come from fixed lists.
pub fn exported_name(name: &'static str, attributes: &Attributes) -> Cow<'static, str> {
    let field = |field| attributes.get(field);
    match (field("method"), field("command"), field("call")) {
        (Some(method), ..) if name == RPC => method.trim_start_matches('/').to_owned().into(),
        (_, Some(command), _) => format!("{} {command}", protocol(name)).into(),
        (.., Some(call)) => format!("{name} {call}").into(),
        _ if name == "lmtp.transaction" => "lmtp data".into(),
        _ => name.into(),
    }
}

/// Returns the protocol that a server span is named after.
pub fn protocol(name: &str) -> &str {
    name.split_once('.').map_or(name, |(protocol, _)| protocol)
}

/// Adds the attributes that follow from a span's name and fields.
pub fn complete(name: &'static str, kind: &SpanKind, attributes: Attributes) -> Vec<KeyValue> {
    let mut added = Vec::new();
    if let Some(method) = attributes.get("method")
        && name == RPC
    {
        added.push(KeyValue::new("rpc.system.name", "grpc"));
        added.push(KeyValue::new("rpc.method", method.trim_start_matches('/').to_owned()));
    } else if *kind == SpanKind::Server {
        added.push(KeyValue::new("network.protocol.name", protocol(name)));
    }
    added.extend(attributes.get("account").map(|id| KeyValue::new("user.id", id.to_owned())));
    [attributes.pairs, added].concat()
}
