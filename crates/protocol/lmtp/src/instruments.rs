//! LMTP metrics (docs/reference/metrics.md).

use std::time::Duration;

use listener::ConnectionMetrics;
use lmtp_wire::Reply;
use opentelemetry::KeyValue;
use opentelemetry::metrics::{Counter, Histogram, Meter};

/// The role's instruments.
#[derive(Clone, Debug)]
pub(crate) struct Instruments {
    recipients: Counter<u64>,
    delivery: Histogram<f64>,
    /// The protocol-independent connection metrics.
    pub(crate) connections: ConnectionMetrics,
}

impl Instruments {
    pub(crate) fn new(meter: &Meter) -> Self {
        Self {
            recipients: meter.u64_counter("facteur_lmtp_recipients").build(),
            delivery: meter.f64_histogram("facteur_lmtp_delivery_duration").build(),
            connections: ConnectionMetrics::new(meter),
        }
    }

    /// Counts the reply for one recipient of a message.
    pub(crate) fn answered(&self, reply: &Reply) {
        self.recipients.add(1, &[KeyValue::new("outcome", outcome(reply))]);
    }

    /// Records the time from the end of a message to its last reply.
    pub(crate) fn delivered(&self, elapsed: Duration) {
        self.delivery.record(elapsed.as_secs_f64(), &[]);
    }
}

/// Returns the outcome label for a recipient's reply.
pub(crate) fn outcome(reply: &Reply) -> &'static str {
    if reply.code().is_transient() {
        "deferred"
    } else if reply.code().number() / 100 == 2 {
        "delivered"
    } else {
        "rejected"
    }
}
