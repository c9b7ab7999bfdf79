//! Trace propagation between processes (W3C Trace Context).

use std::collections::HashMap;

use tonic::service::Interceptor;
use tonic::{Request, Status};
use trace_context::{TRACEPARENT, TraceContext};
use tracing::Span;

use crate::generated::{node, raft};

/// Long-lived streams that multiplex many calls.
const LONG_LIVED: [&str; 5] = [
    raft::raft::EXCHANGE.path,
    raft::content::STORE.path,
    node::calls::EXCHANGE.path,
    node::mail::EXCHANGE.path,
    node::mail::SUBSCRIBE.path,
];

/// Adds the current span to every call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InjectTrace;

impl Interceptor for InjectTrace {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(value) = traceparent().and_then(|text| text.try_into().ok()) {
            request.metadata_mut().insert(TRACEPARENT, value);
        }
        Ok(request)
    }
}

/// Returns the current span's trace context, for a multiplexed call.
pub(crate) fn current_trace_context() -> HashMap<String, String> {
    HashMap::from_iter(traceparent().map(|text| (TRACEPARENT.to_owned(), text)))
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

fn serving_span(method: &str, traceparent: Option<&str>) -> Span {
    // The path is one of our methods, so its cardinality is bounded.
    tracing::debug_span!(parent: None, "rpc.serve", method, traceparent)
}

fn traceparent() -> Option<String> {
    TraceContext::of(&Span::current()).map(|context| context.to_string())
}
