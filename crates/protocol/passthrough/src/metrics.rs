//! Metrics and throttled warnings for backends.

use std::time::Duration;

use log_lines::{LogRate, LogThrottle};
use mailstore::backend::BackendServer;
use opentelemetry::KeyValue;
use opentelemetry::metrics::{Counter, Meter};

/// Maximum number of backends tracked by the log throttle.
const SERVERS_MAX: usize = 1000;

/// A backend's response to a login or a delivery.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    Taken,
    Refused,
    Unanswered,
}

impl Outcome {
    fn label(self) -> &'static str {
        match self {
            Self::Taken => "taken",
            Self::Refused => "refused",
            Self::Unanswered => "unanswered",
        }
    }
}

/// Counts passthrough outcomes and logs failures.
pub(crate) struct BackendMetrics {
    forwarded: Counter<u64>,
    log_throttle: LogThrottle<(BackendServer, &'static str)>,
}

impl BackendMetrics {
    /// Creates the counter and initializes it to zero for these protocols, so that the first increase is visible.
    pub(crate) fn new(meter: &Meter, protocols: &[&'static str]) -> Self {
        let metrics = Self {
            forwarded: meter.u64_counter("facteur_forwarded").build(),
            log_throttle: LogThrottle::new(SERVERS_MAX),
        };
        for protocol in protocols {
            metrics.add(protocol, Outcome::Unanswered, 0);
        }
        metrics
    }

    pub(crate) fn count(&self, protocol: &'static str, outcome: Outcome) {
        self.add(protocol, outcome, 1);
    }

    fn add(&self, protocol: &'static str, outcome: Outcome, count: u64) {
        let labels = [KeyValue::new("protocol", protocol), KeyValue::new("outcome", outcome.label())];
        self.forwarded.add(count, &labels);
    }

    /// Logs a backend failure, rate-limited per backend and protocol.
    pub(crate) fn log_failure(&self, backend: &BackendServer, protocol: &'static str, reason: &str) {
        let pace = LogRate::once_per(Duration::from_secs(600));
        if let Some(line) = self.log_throttle.record((backend.clone(), protocol), pace) {
            let suppressed = line.suppressed;
            tracing::warn!(server = %backend, protocol, reason, suppressed, "request to backend failed");
        }
    }
}
