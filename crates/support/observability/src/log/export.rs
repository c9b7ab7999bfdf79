//! Passes the lines of the general log to the SDK, with the same fields withheld.

use opentelemetry::logs::{AnyValue, LogRecord, Logger, Severity};
use opentelemetry::trace::TraceFlags;
use opentelemetry_sdk::logs::SdkLogger;
use trace_context::TraceContext;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::LookupSpan;

use super::fields::{Fields, Value};
use super::level::LevelControl;
use crate::layers::is_from_exporter;
use crate::otlp::wall_clock;

/// Turns events into log records.
pub struct LogExport {
    pub logger: SdkLogger,
    pub level: LevelControl,
    pub mail_addresses: bool,
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for LogExport {
    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let metadata = event.metadata();
        if !self.level.wants(metadata) || is_from_exporter(metadata) {
            return;
        }
        let mut record = self.logger.create_log_record();
        let fields = Fields::of(event, self.mail_addresses);
        record.set_timestamp(wall_clock());
        record.set_target(metadata.target());
        record.set_severity_text(metadata.level().as_str());
        record.set_severity_number(match *metadata.level() {
            Level::ERROR => Severity::Error,
            Level::WARN => Severity::Warn,
            Level::INFO => Severity::Info,
            Level::DEBUG => Severity::Debug,
            Level::TRACE => Severity::Trace,
        });
        record.set_body(fields.message.into());
        record.add_attributes(fields.others.into_iter().map(|(name, value)| (name, typed(value))));
        if let Some(trace) = context.event_span(event).and_then(|span| TraceContext::in_scope(&span)) {
            let flags = TraceFlags::default().with_sampled(trace.is_sampled);
            record.set_trace_context(trace.trace_id.into(), trace.span_id.into(), Some(flags));
        }
        self.logger.emit(record);
    }
}

fn typed(value: Value) -> AnyValue {
    match value {
        Value::Text(text) => text.into(),
        Value::Number(text) => match (text.parse(), text.parse()) {
            (Ok(number), _) => AnyValue::Int(number),
            (_, Ok(boolean)) => AnyValue::Boolean(boolean),
            _ => text.into(),
        },
    }
}
