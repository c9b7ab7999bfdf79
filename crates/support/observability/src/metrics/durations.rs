//! Histograms of span durations, so that the lower layers need no instruments of their own.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use opentelemetry::KeyValue;
use opentelemetry::metrics::{Histogram, Meter};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id};
use tracing::{Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::LookupSpan;

use crate::traces::Command;

/// The spans that are measured.
const MEASURED: &[&str] = &["consensus.propose", "wal.sync", "rpc.serve"];

/// The gRPC service names and their label values.
const SERVICES: &[(&str, &str)] = &[
    ("facteur.admin.v1.Admin", "admin"),
    ("facteur.node.v1.Delivery", "delivery"),
    ("facteur.node.v1.Login", "login"),
    ("facteur.node.v1.Mail", "mail"),
    ("facteur.node.v1.NodeAdmin", "node-admin"),
    ("facteur.raft.v1.Content", "content"),
    ("facteur.raft.v1.Raft", "raft"),
];

/// Records span durations once a meter has been set.
#[derive(Clone, Default)]
pub struct SpanDurations {
    instruments: Arc<OnceLock<Instruments>>,
}

struct Instruments {
    commit: Histogram<f64>,
    sync: Histogram<f64>,
    serve: Histogram<f64>,
}

/// The start of a measured span.
struct SpanStart {
    at: Instant,
    service: Option<&'static str>,
}

impl SpanDurations {
    /// Returns whether this layer measures a span.
    fn measures(metadata: &Metadata<'_>) -> bool {
        metadata.is_span() && MEASURED.contains(&metadata.name())
    }

    /// Starts recording to this meter. Later calls have no effect.
    pub fn record_into(&self, meter: &Meter) {
        let histogram = |name: &'static str| meter.f64_histogram(name).build();
        self.instruments.get_or_init(|| Instruments {
            commit: histogram("facteur_commit_duration"),
            sync: histogram("facteur_wal_sync_duration"),
            serve: histogram("facteur_rpc_serve_duration"),
        });
    }
}

impl<S> Layer<S> for SpanDurations
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        if !Self::measures(attributes.metadata()) {
            return;
        }
        let Some(span) = context.span(id) else {
            return;
        };
        let mut service = Service(None);
        attributes.record(&mut service);
        span.extensions_mut().insert(SpanStart { at: Instant::now(), service: service.0 });
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        let Some((span, instruments)) = context.span(&id).zip(self.instruments.get()) else {
            return;
        };
        let extensions = span.extensions();
        let Some(start) = extensions.get::<SpanStart>() else {
            return;
        };
        // An upload lasts as long as the mail client takes to send it.
        let waited = extensions.get::<Arc<Command>>().map(|call| call.client_time());
        let elapsed = start.at.elapsed().saturating_sub(waited.unwrap_or_default()).as_secs_f64();
        match (span.name(), start.service) {
            ("consensus.propose", _) => instruments.commit.record(elapsed, &[]),
            ("wal.sync", _) => instruments.sync.record(elapsed, &[]),
            ("rpc.serve", Some(service)) => {
                instruments.serve.record(elapsed, &[KeyValue::new("service", service)]);
            }
            // An unknown service path.
            _ => {}
        }
    }
}

/// Extracts the service from a gRPC method path.
struct Service(Option<&'static str>);

impl Visit for Service {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() != "method" {
            return;
        }
        let path = value.trim_start_matches('/');
        let named = SERVICES.iter().find(|(name, _)| path.split('/').next() == Some(name));
        self.0 = named.map(|(_, label)| *label);
    }

    fn record_debug(&mut self, _: &Field, _: &dyn std::fmt::Debug) {}
}
