//! The trace that a span belongs to, for the crates that start a trace or pass it on.
//!
//! `observability` gives each span its [`TraceContext`], whether or not the trace is exported. Without that subscriber, as
//! in a simulation, there are no traces.
#![deny(missing_docs)]

use std::fmt;

use tracing::Span;
use tracing_subscriber::registry::{LookupSpan, Registry, SpanRef};

/// The name of the header, and of the span field, that continues the trace of another process.
pub const TRACEPARENT: &str = "traceparent";

/// The name of the span in which a command waits for its client.
pub const CLIENT_WAIT: &str = "client.wait";

/// Starts the trace of a client's command. It ends when its `outcome` is recorded, even if a task still holds the span.
#[macro_export]
macro_rules! command_span {
    ($name:expr, $($fields:tt)*) => {
        tracing::info_span!(
            parent: None,
            $name,
            $($fields)*,
            account = tracing::field::Empty,
            outcome = tracing::field::Empty,
            user.name = tracing::field::Empty,
            "error.type" = tracing::field::Empty
        )
    };
}

/// Identifies a span and its trace. It is displayed as a `traceparent` of W3C Trace Context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceContext {
    /// The trace.
    pub trace_id: u128,
    /// The span.
    pub span_id: u64,
    /// Whether the trace is exported.
    pub is_sampled: bool,
}

impl TraceContext {
    /// Returns the context of a span, or of its nearest ancestor that has one.
    pub fn of(span: &Span) -> Option<Self> {
        span.with_subscriber(|(id, dispatch)| {
            Self::in_scope(&dispatch.downcast_ref::<Registry>()?.span(id)?)
        })?
    }

    /// As [`of`](Self::of), for a layer of the subscriber.
    pub fn in_scope<'a, R: LookupSpan<'a>>(span: &SpanRef<'a, R>) -> Option<Self> {
        span.scope().find_map(|span| span.extensions().get::<Self>().copied())
    }

    /// Parses a `traceparent` of version 0.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.strip_prefix("00-")?.splitn(3, '-');
        let mut number = |digits: usize| {
            let is_valid =
                |part: &&str| part.len() == digits && part.bytes().all(|digit| digit.is_ascii_hexdigit());
            u128::from_str_radix(parts.next().filter(is_valid)?, 16).ok()
        };
        let context = Self {
            trace_id: number(32)?,
            span_id: number(16)?.try_into().ok()?,
            is_sampled: number(2)? & 1 == 1,
        };
        (context.trace_id != 0 && context.span_id != 0).then_some(context)
    }

    /// Returns the trace ID as logs and collectors show it.
    pub fn trace_id_text(self) -> String {
        format!("{:032x}", self.trace_id)
    }
}

impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{:032x}-{:016x}-{:02x}", self.trace_id, self.span_id, u8::from(self.is_sampled))
    }
}

/// Returns a span whose time is the client's, not the server's. Outside a command, it costs no memory.
#[must_use]
pub fn client_wait() -> Span {
    match TraceContext::of(&Span::current()) {
        Some(_) => tracing::debug_span!(CLIENT_WAIT),
        None => Span::none(),
    }
}

/// Opens the span of a call to storage, or with `wait:`, of a wait for the stream that a call has opened. The router records the node
/// and the group.
#[macro_export]
macro_rules! storage_span {
    (wait: $call:expr) => {
        $crate::storage_span!(@ "storage.wait", $call)
    };
    (@ $name:literal, $call:expr) => {
        tracing::debug_span!(
            $name,
            call = $call,
            node = tracing::field::Empty,
            group = tracing::field::Empty,
            outcome = tracing::field::Empty,
            "error.type" = tracing::field::Empty
        )
    };
    ($call:expr) => {
        $crate::storage_span!(@ "storage.call", $call)
    };
}

/// Ends such a span, although a stream or an upload may still hold it.
pub fn end_call(span: &Span, error_type: Option<&str>) {
    if let Some(error_type) = error_type {
        span.record("error.type", error_type);
    }
    span.record("outcome", if error_type.is_some() { "failed" } else { "ok" });
}

/// Marks a command that the server failed to carry out, so that it is logged. Returns what to append to the text of the
/// response: the trace ID, by which support finds the log lines.
pub fn mark_failed(command: &Span, error_type: &str) -> String {
    command.record("error.type", error_type);
    let context = TraceContext::of(command);
    context.map_or_else(String::new, |context| format!(" (support code {})", context.trace_id_text()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "00-000000000000000000000000000000ab-00000000000000cd-01";

    #[test]
    fn traceparent_round_trips() {
        let context = TraceContext::parse(VALID).expect("valid");
        assert_eq!((context.trace_id, context.span_id, context.is_sampled), (0xab, 0xcd, true));
        assert_eq!(context.to_string(), VALID);
    }

    #[test]
    fn damaged_traceparent_is_refused() {
        for at in 0..VALID.len() {
            let (before, after) = (&VALID[..at], &VALID[at + 1..]);
            for replacement in ["", "+", "g", "é", "00"] {
                let text = format!("{before}{replacement}{after}");
                assert_eq!(TraceContext::parse(&text), None, "{text}");
            }
        }
        for zeroed in ["ab", "cd"] {
            assert_eq!(TraceContext::parse(&VALID.replace(zeroed, "00")), None);
        }
    }
}
