//! Trace propagation between processes (W3C Trace Context).

use std::collections::HashMap;

use futures::{Stream, StreamExt};
use mailstore::{ErrorKind, StoreError};
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use trace_context::{TRACEPARENT, TraceContext};
use tracing::Span;
use tracing::field::Empty;

use crate::generated::{node, raft};
use crate::status::store_error;

/// Long-lived streams that multiplex many calls.
const LONG_LIVED: [&str; 5] = [
    raft::raft::EXCHANGE.path,
    raft::content::STORE.path,
    node::calls::EXCHANGE.path,
    node::mail::EXCHANGE.path,
    node::mail::SUBSCRIBE.path,
];

/// Adds the current span to an outgoing call.
pub(super) fn add_trace_context(headers: &mut MetadataMap) {
    if let Some(value) = traceparent().and_then(|text| text.try_into().ok()) {
        headers.insert(TRACEPARENT, value);
    }
}

/// Returns the current span's trace context, for a multiplexed call.
pub(crate) fn current_trace_context() -> HashMap<String, String> {
    traceparent().map(|text| (TRACEPARENT.to_owned(), text)).into_iter().collect()
}

/// Returns the span of an incoming call, as a child of the caller's span.
pub(crate) fn incoming_span(request: &http::Request<()>) -> Span {
    // A long-lived stream would otherwise look like a very slow call.
    if LONG_LIVED.contains(&request.uri().path()) {
        return Span::none();
    }
    let sent = request.headers().get(TRACEPARENT);
    serving_span(request.uri().path(), sent.and_then(|value| value.to_str().ok()))
}

/// Returns the span of a multiplexed call, as a child of the caller's span.
pub(crate) fn multiplexed_span(method: &'static str, sent: &HashMap<String, String>) -> Span {
    serving_span(method, sent.get(TRACEPARENT).map(String::as_str))
}

/// Records in the span of the incoming call that its handler has succeeded.
pub(crate) fn record_success() {
    Span::current().record("rpc.status_code", code_name(Code::Ok));
}

/// Records a refusal in the span of the incoming call. Neither a redirect nor the client's mistake is an error.
pub(crate) fn record_refusal(status: &Status) {
    let span = Span::current();
    span.record("rpc.status_code", code_name(status.code()));
    span.record("rpc.response.status_code", tracing::field::debug(status.code()));
    let error = store_error(status);
    let error_type = match error.kind() {
        _ if matches!(error, StoreError::NotLeader { .. } | StoreError::WrongGroup { .. }) => {
            return;
        }
        ErrorKind::Client => return,
        ErrorKind::Transient => "unavailable",
        ErrorKind::Internal => "internal",
    };
    span.record("error.type", error_type);
}

/// Counts the waits for the messages of a request as the caller's time: a proxy forwards an upload as its client sends it.
pub(crate) fn awaiting_caller<S: Stream + Unpin>(mut frames: S) -> impl Stream<Item = S::Item> {
    let mut wait = None;
    futures::stream::poll_fn(move |context| {
        let polled = frames.poll_next_unpin(context);
        wait = polled.is_pending().then(|| wait.take().unwrap_or_else(trace_context::client_wait));
        polled
    })
}

fn serving_span(method: &str, traceparent: Option<&str>) -> Span {
    // The path is one of our methods, so its cardinality is bounded.
    tracing::debug_span!(parent: None, "rpc.serve", method, traceparent, rpc.status_code = Empty, rpc.response.status_code = Empty, "error.type" = Empty)
}

/// Returns the name that gRPC's specification gives a code.
fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}

fn traceparent() -> Option<String> {
    TraceContext::of(&Span::current()).map(|context| context.to_string())
}
