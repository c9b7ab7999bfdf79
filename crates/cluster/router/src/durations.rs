//! Request latency per storage node, for spotting a slow node.

use std::sync::Arc;

use opentelemetry::metrics::{Histogram, Meter};
use opentelemetry::{KeyValue, StringValue};
use tokio::time::Instant;

/// The histogram of storage request latency.
#[derive(Clone)]
pub(crate) struct Durations(Histogram<f64>);

/// Records the latency of one storage node. The label is built once because this is on the hot path of every command.
pub(crate) struct NodeDurations {
    durations: Durations,
    node: [KeyValue; 1],
}

/// Times a request in flight and records it on drop, whether it completed or was cancelled.
pub(crate) struct RequestTimer {
    node: Arc<NodeDurations>,
    begun: Instant,
}

impl Durations {
    pub(crate) fn new(meter: &Meter) -> Self {
        let histogram = meter.f64_histogram("facteur_storage_request_duration").with_unit("s");
        Self(histogram.build())
    }

    /// Returns the recorder for the named node.
    pub(crate) fn of(&self, node: &str) -> Arc<NodeDurations> {
        Arc::new(NodeDurations {
            durations: self.clone(),
            node: [KeyValue::new("node", StringValue::from(Arc::from(node)))],
        })
    }
}

impl NodeDurations {
    /// Starts timing a request.
    pub(crate) fn begin(self: &Arc<Self>) -> RequestTimer {
        RequestTimer { node: Arc::clone(self), begun: Instant::now() }
    }
}

impl Drop for RequestTimer {
    fn drop(&mut self) {
        let elapsed = self.begun.elapsed().as_secs_f64();
        self.node.durations.0.record(elapsed, &self.node.node);
    }
}
