//! Filters spans and events, globally and for the log.
//!
//! Each layer selects by metadata alone. The per-layer filters of `tracing` instead store their decision with every
//! span and look it up whenever a task is polled, which costs a tenth of a busy process's CPU time.

use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::fmt;
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::LookupSpan;

use crate::log::auth::AUTH_TARGET;
use crate::log::fields::SpanFields;
use crate::log::level::LevelControl;
use crate::log::line::LineFormat;
use crate::log::sink::Sink;
use crate::traces::kind_of;

/// The targets under which an export itself logs, by prefix. Exporting those events would create a feedback loop.
const EXPORTER_TARGETS: &[&str] =
    &["h2", "hyper", "reqwest", "tonic", "tower", "opentelemetry", "rustls", "observability::otlp"];

/// Returns whether an event may have been caused by an export.
pub fn is_from_exporter(metadata: &Metadata<'_>) -> bool {
    EXPORTER_TARGETS.iter().any(|prefix| metadata.target().starts_with(prefix))
}

/// Returns whether an event is attached to its span, if that is sampled. Those of openraft are too numerous.
pub fn is_traced(metadata: &Metadata<'_>) -> bool {
    let is_excluded = [AUTH_TARGET, audit::TARGET].contains(&metadata.target())
        || metadata.target().starts_with("openraft");
    metadata.is_event() && *metadata.level() <= Level::DEBUG && !is_excluded && !is_from_exporter(metadata)
}

/// Disables the spans and events that no layer wants.
pub struct GlobalFilter {
    pub log: LevelControl,
    pub auth_log: bool,
    pub audit_log: bool,
    pub traces: bool,
}

impl GlobalFilter {
    fn wants(&self, metadata: &Metadata<'_>) -> bool {
        match metadata.target() {
            AUTH_TARGET => self.auth_log,
            audit::TARGET => self.audit_log,
            _ => {
                self.log.wants(metadata)
                    || kind_of(metadata).is_some()
                    || (self.traces && is_traced(metadata))
            }
        }
    }
}

impl<S: Subscriber> Layer<S> for GlobalFilter {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if self.wants(metadata) { Interest::always() } else { Interest::never() }
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        self.wants(metadata)
    }
}

/// Writes the general log.
pub struct LogLayer<S> {
    level: LevelControl,
    lines: fmt::Layer<S, SpanFields, LineFormat, Sink>,
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> LogLayer<S> {
    pub fn new(level: LevelControl, format: LineFormat, sink: Sink) -> Self {
        let lines =
            fmt::layer().fmt_fields(SpanFields).event_format(format).with_writer(sink).with_ansi(false);
        Self { level, lines }
    }
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for LogLayer<S> {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        if self.level.wants(attributes.metadata()) {
            self.lines.on_new_span(attributes, id, context);
        }
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        if context.metadata(id).is_some_and(|metadata| self.level.wants(metadata)) {
            self.lines.on_record(id, values, context);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        if self.level.wants(event.metadata()) {
            self.lines.on_event(event, context);
        }
    }
}
