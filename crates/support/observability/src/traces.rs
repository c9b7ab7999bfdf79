//! Turns spans into traces, and logs the commands that fail or are slow.
//!
//! Every command has a trace ID and the times of its stages, even if nothing is exported. Only the spans of a sampled, slow
//! or failed command reach the SDK; `tracing-opentelemetry` would also do its work for the others, and whenever their tasks are polled.

mod answers;
mod attributes;
mod conventions;
mod stages;
mod tail;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use opentelemetry::trace::{self, SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_sdk::trace::{
    BatchSpanProcessor, IdGenerator, RandomIdGenerator, Sampler, SamplingDecision, ShouldSample, SpanData,
    SpanEvents, SpanLinks, SpanProcessor,
};
use trace_context::TraceContext;
use tracing::field::Field;
use tracing::span::{self, Id, Record};
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::{LookupSpan, SpanRef};

use crate::layers::is_traced;
use crate::otlp::wall_clock;
pub use answers::Answers;
use attributes::Attributes;
pub use conventions::{TRACE_ONLY_FIELDS, kind_of};
use stages::Stages;
pub use tail::Budget;
use tail::Tail;

/// The target of the lines about slow and failed commands.
const COMMAND_TARGET: &str = "facteur::commands";
/// Further events of a span are only counted.
const EVENTS_MAX: usize = 128;
/// A command may wait thousands of times, so shorter waits are counted but not exported.
const WAIT_MIN: Duration = Duration::from_millis(10);

/// Follows the spans of commands.
pub struct TraceLayer {
    /// Receives the exported spans.
    pub processor: Option<Arc<BatchSpanProcessor>>,
    pub ratio: f64,
    pub slow_command: Duration,
    /// Whether spans name users and clients.
    pub mail_addresses: bool,
    /// Limits the traces that are exported without being sampled.
    pub budget: Budget,
    pub answers: Arc<Answers>,
}

/// What a local root shares with its descendants.
pub struct Command {
    stages: Stages,
    tail: Tail<(SpanRecord, Instant)>,
}

impl Command {
    /// Returns the time that it has waited for its client.
    pub fn client_time(&self) -> Duration {
        self.stages.client_time(Instant::now())
    }
}

/// A span that has not ended.
struct OpenSpan {
    command: Arc<Command>,
    context: TraceContext,
    /// `None` for a stage of a command while nothing is exported. Only its time counts then.
    record: Option<Box<SpanRecord>>,
}

/// What is exported of a span.
struct SpanRecord {
    name: &'static str,
    kind: SpanKind,
    context: TraceContext,
    parent: Option<TraceContext>,
    started: Instant,
    attributes: Attributes,
    events: SpanEvents,
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for TraceLayer {
    fn on_new_span(&self, fields: &span::Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let Some((kind, span)) = kind_of(fields.metadata()).zip(context.span(id)) else {
            return;
        };
        let started = Instant::now();
        let is_local_root = kind == SpanKind::Server;
        let mut attributes = match self.processor {
            Some(_) => Attributes::new(self.mail_addresses),
            None => Attributes::for_log(),
        };
        let (parent, command) = if is_local_root {
            fields.record(&mut attributes);
            let command = Command { stages: Stages::default(), tail: Tail::new() };
            (attributes.remote_parent, Arc::new(command))
        } else {
            let enclosing = span.scope().find_map(|span| {
                let extensions = span.extensions();
                extensions.get::<OpenSpan>().map(|open| (open.context, Arc::clone(&open.command)))
            });
            // Background work starts no trace.
            let Some((parent, command)) = enclosing else {
                return;
            };
            command.stages.enter(conventions::stage(span.name()), started);
            if self.processor.is_none() {
                return span.extensions_mut().insert(OpenSpan { command, context: parent, record: None });
            }
            fields.record(&mut attributes);
            (Some(parent), command)
        };
        let name = span.name();
        let context = self.new_context(name, parent);
        let events = SpanEvents::default();
        let mut extensions = span.extensions_mut();
        extensions.insert(context);
        if name == conventions::RPC {
            extensions.insert(Arc::clone(&command));
        }
        let record = SpanRecord { name, kind, context, parent, started, attributes, events };
        extensions.insert(OpenSpan { command, context, record: Some(Box::new(record)) });
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        let needs_attributes = self.processor.is_some() || kind_of(span.metadata()) == Some(SpanKind::Server);
        if needs_attributes
            && let Some(OpenSpan { record: Some(record), .. }) = span.extensions_mut().get_mut()
        {
            values.record(&mut record.attributes);
        }
        let mut has_outcome = false;
        values.record(&mut |field: &Field, _: &dyn fmt::Debug| has_outcome |= field.name() == "outcome");
        if has_outcome {
            self.end(&span);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        if self.processor.is_none() || !is_traced(event.metadata()) {
            return;
        }
        let Some(span) = context.event_span(event) else {
            return;
        };
        let mut extensions = span.extensions_mut();
        let Some(OpenSpan { record: Some(open), .. }) = extensions.get_mut::<OpenSpan>() else {
            return;
        };
        if open.events.events.len() == EVENTS_MAX {
            open.events.dropped_count = open.events.dropped_count.saturating_add(1);
            return;
        }
        let mut attributes = Attributes::new(false);
        let level = event.metadata().level();
        event.record(&mut attributes);
        attributes.pairs.push(KeyValue::new("level", level.as_str()));
        let event = trace::Event::new(attributes.message, wall_clock(), attributes.pairs, 0);
        open.events.events.push(event);
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        if let Some(span) = context.span(&id) {
            self.end(&span);
        }
    }
}

impl TraceLayer {
    /// Returns the context of a new span. The process that starts a trace decides whether it is sampled.
    fn new_context(&self, name: &str, parent: Option<TraceContext>) -> TraceContext {
        let ids = RandomIdGenerator::default();
        let span_id = u64::from_be_bytes(ids.new_span_id().to_bytes());
        if let Some(parent) = parent {
            return TraceContext { span_id, ..parent };
        }
        let trace_id = ids.new_trace_id();
        let sampled = Sampler::TraceIdRatioBased(self.ratio).should_sample(
            None,
            trace_id,
            "",
            &SpanKind::Server,
            &[],
            &[],
        );
        TraceContext {
            trace_id: u128::from_be_bytes(trace_id.to_bytes()),
            span_id,
            // A call that no user's command has caused is housekeeping.
            is_sampled: self.processor.is_some()
                && name != conventions::RPC
                && sampled.decision == SamplingDecision::RecordAndSample,
        }
    }

    fn end<S: for<'a> LookupSpan<'a>>(&self, span: &SpanRef<'_, S>) {
        // Logging reads the extensions, so they must be unlocked by then.
        let open = span.extensions_mut().remove::<OpenSpan>();
        let Some(OpenSpan { command, record, .. }) = open else {
            return;
        };
        let Some(mut record) = record.map(|record| *record) else {
            return command.stages.leave(conventions::stage(span.name()), Instant::now());
        };
        let now = Instant::now();
        let is_sampled = record.context.is_sampled;
        if record.kind != SpanKind::Server {
            command.stages.leave(conventions::stage(record.name), now);
            let is_trivial = conventions::is_wait(record.name)
                && now - record.started < WAIT_MIN
                && record.error().is_none();
            if !is_trivial {
                let ended = if is_sampled { Some((record, now)) } else { command.tail.add((record, now)) };
                self.export(ended);
            }
            return;
        }
        if record.name != conventions::RPC {
            self.answers.count(
                conventions::protocol(record.name),
                record.attributes.get("command").unwrap_or_default(),
                record.outcome(),
            );
        }
        let is_notable = self.log_if_notable(&record, &command.stages, span.id(), now);
        let is_exported = is_sampled || is_notable && self.processor.is_some() && self.budget.take(now);
        self.export(command.tail.decide(is_exported));
        if is_exported {
            let waited = i64::try_from(command.stages.client_time(now).as_millis()).unwrap_or(i64::MAX);
            record.attributes.pairs.push(KeyValue::new("facteur.client_wait_ms", waited));
            self.export([(record, now)]);
        }
    }

    fn export(&self, spans: impl IntoIterator<Item = (SpanRecord, Instant)>) {
        if let Some(processor) = &self.processor {
            spans.into_iter().for_each(|(span, ended)| processor.on_end(span.into_data(ended)));
        }
    }

    /// Returns whether a command, or a call on behalf of one, has failed or was slow.
    fn log_if_notable(&self, root: &SpanRecord, stages: &Stages, id: Id, now: Instant) -> bool {
        let attributes = &root.attributes;
        let elapsed = now - root.started;
        let of_client = stages.client_time(now);
        let is_call = root.name == conventions::RPC;
        let command = attributes.get("command");
        // IDLE and streams last as long as the client wants.
        let waited = if is_call || command == Some("idle") {
            stages.longest_visit(now)
        } else {
            elapsed.saturating_sub(of_client)
        };
        let message = match root.error() {
            Some(_) if !is_call => "failed command",
            // The caller logs a failed call, unless a retry succeeds.
            error if waited < self.slow_command => return error.is_some() && root.parent.is_some(),
            _ if is_call => "slow call",
            _ => "slow command",
        };
        let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        tracing::info!(
            target: COMMAND_TARGET,
            parent: id,
            protocol = conventions::protocol(root.name),
            command = command.or(attributes.get("method")),
            account = attributes.get("account"),
            error = root.error(),
            elapsed_ms = milliseconds(elapsed),
            socket_wait_ms = Some(milliseconds(of_client)).filter(|waited| *waited > 0),
            stages = stages.summary(now),
            "{message}"
        );
        true
    }
}

impl SpanRecord {
    fn error(&self) -> Option<&str> {
        self.attributes.get("error.type")
    }

    fn outcome(&self) -> &'static str {
        match (self.error(), self.attributes.get("outcome")) {
            (Some(_), _) => "failed",
            (None, Some("ok")) => "ok",
            (None, _) => "refused",
        }
    }

    fn into_data(self, ended: Instant) -> SpanData {
        let trace_id = TraceId::from(self.context.trace_id);
        let span_id = SpanId::from(self.context.span_id);
        let end_time = wall_clock() - ended.elapsed();
        SpanData {
            span_context: SpanContext::new(
                trace_id,
                span_id,
                TraceFlags::SAMPLED,
                false,
                TraceState::default(),
            ),
            parent_span_id: self.parent.map_or(SpanId::INVALID, |parent| SpanId::from(parent.span_id)),
            parent_span_is_remote: self.kind == SpanKind::Server && self.parent.is_some(),
            name: conventions::exported_name(self.name, &self.attributes),
            start_time: end_time - (ended - self.started),
            end_time,
            status: self.error().map_or(Status::Unset, |error| Status::error(error.to_owned())),
            attributes: conventions::complete(self.name, &self.kind, self.attributes),
            span_kind: self.kind,
            dropped_attributes_count: 0,
            events: self.events,
            links: SpanLinks::default(),
            instrumentation_scope: InstrumentationScope::builder("facteur").build(),
        }
    }
}
