//! Identity source metrics.

use std::sync::OnceLock;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::metrics::{Counter, Gauge, Histogram, Meter};

/// The metrics of one source. Records nothing until it is given a meter.
#[derive(Default)]
pub(crate) struct Instruments {
    registered: OnceLock<Registered>,
}

struct Registered {
    answers: Counter<u64>,
    duration: Histogram<f64>,
    up: Gauge<u64>,
}

impl Instruments {
    /// Registers the instruments with this meter. Only the first call's meter is used.
    pub(crate) fn record_into(&self, meter: &Meter, source: &'static str) {
        let registered = self.registered.get_or_init(|| Registered {
            answers: meter.u64_counter("facteur_identity_answers").build(),
            duration: meter.f64_histogram("facteur_identity_duration").with_unit("s").build(),
            up: meter.u64_gauge("facteur_identity_source_up").build(),
        });
        // Initialize the series to zero, so that the first change is visible.
        for outcome in ["known", "unknown", "failed"] {
            registered.answers.add(0, &labels(source, outcome));
        }
        registered.up.record(1, &[KeyValue::new("source", source)]);
    }

    /// Records the outcome and duration of a request.
    pub(crate) fn record_request(&self, source: &'static str, outcome: &'static str, took: Duration) {
        let Some(registered) = self.registered.get() else {
            return;
        };
        let source_label = [KeyValue::new("source", source)];
        registered.answers.add(1, &labels(source, outcome));
        registered.duration.record(took.as_secs_f64(), &source_label);
        registered.up.record(u64::from(outcome != "failed"), &source_label);
    }
}

fn labels(source: &'static str, outcome: &'static str) -> [KeyValue; 2] {
    [KeyValue::new("source", source), KeyValue::new("outcome", outcome)]
}
