//! The state of the webhook, for the log, the metrics and the doctor.

use std::sync::Arc;
use std::time::Duration;

use log_lines::{LogRate, LogThrottle};
use mailstore::time::Timestamp;
use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use parking_lot::Mutex;
use webhook::WebhookError;

use super::{SENDERS, Webhooks};

/// The backlog of the groups that a node leads.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WebhookHealth {
    /// The number of events that the receiver has not confirmed.
    pub waiting: u64,
    /// The age of the oldest.
    pub age: Duration,
    /// Why the last failed attempt failed.
    pub last_error: Option<String>,
    /// How long ago events were last dropped.
    pub since_dropped: Option<Duration>,
}

/// The results of all attempts of this process.
pub(super) struct Attempts {
    counts: Mutex<Counts>,
    logged: LogThrottle<()>,
}

#[derive(Default)]
struct Counts {
    accepted: u64,
    last_accepted: Option<Timestamp>,
    failed: u64,
    failed_in_a_row: u32,
    last_error: Option<String>,
    dropped: u64,
    last_dropped: Option<Timestamp>,
}

impl Default for Attempts {
    fn default() -> Self {
        Self { counts: Mutex::default(), logged: LogThrottle::new(1) }
    }
}

impl Attempts {
    pub(super) fn record(&self, error: Option<&WebhookError>, is_retry: bool, now: Timestamp) {
        let mut counts = self.counts.lock();
        let Some(error) = error.map(WebhookError::detail) else {
            counts.accepted += 1;
            counts.failed_in_a_row = 0;
            counts.last_accepted = Some(now);
            return;
        };
        if let Some(line) = self.logged.record((), LogRate::once_per(Duration::from_mins(1))) {
            tracing::warn!(
                error,
                suppressed = line.suppressed,
                "failed to send a webhook event; it stays queued"
            );
        }
        counts.failed += 1;
        // The retries of accounts that the receiver rejects do not show that it is down.
        if !is_retry || counts.failed_in_a_row >= SENDERS {
            counts.failed_in_a_row = counts.failed_in_a_row.saturating_add(1);
        }
        counts.last_error = Some(error);
    }

    pub(super) fn has_accepted_since(&self, time: Timestamp) -> bool {
        self.counts.lock().last_accepted > Some(time)
    }

    /// Returns the failures since the receiver is considered down: since every sender could have failed on a new account.
    pub(super) fn failures_while_down(&self) -> Option<u32> {
        self.counts.lock().failed_in_a_row.checked_sub(SENDERS)
    }

    pub(super) fn count_dropped(&self, events: u64, now: Timestamp) {
        if events > 0 {
            let mut counts = self.counts.lock();
            counts.dropped += events;
            counts.last_dropped = Some(now);
        }
    }
}

impl Webhooks {
    /// Returns the state of the backlog; `None` without a receiver.
    #[must_use]
    pub fn health(&self) -> Option<WebhookHealth> {
        self.options.get().map(|_| self.backlog())
    }

    fn backlog(&self) -> WebhookHealth {
        let (waiting, oldest) = self.schedule.waiting(|group| self.store.replication().leads(group));
        let now = self.store.steady_now();
        let counts = self.attempts.counts.lock();
        let since = |time: Timestamp| Duration::from_millis(now.0.saturating_sub(time.0));
        WebhookHealth {
            waiting,
            age: oldest.map(since).unwrap_or_default(),
            last_error: counts.last_error.clone(),
            since_dropped: counts.last_dropped.map(since),
        }
    }

    /// Registers the metrics.
    pub fn measure(self: &Arc<Self>, meter: &Meter) {
        let webhooks = Arc::clone(self);
        meter
            .u64_observable_counter("facteur_webhook_requests")
            .with_callback(move |observer| {
                let counts = webhooks.attempts.counts.lock();
                observer.observe(counts.accepted, &[KeyValue::new("outcome", "accepted")]);
                observer.observe(counts.failed, &[KeyValue::new("outcome", "failed")]);
            })
            .build();
        let webhooks = Arc::clone(self);
        meter
            .u64_observable_counter("facteur_webhook_dropped")
            .with_callback(move |observer| observer.observe(webhooks.attempts.counts.lock().dropped, &[]))
            .build();
        let webhooks = Arc::clone(self);
        meter
            .u64_observable_gauge("facteur_webhook_waiting")
            .with_callback(move |observer| observer.observe(webhooks.backlog().waiting, &[]))
            .build();
        let webhooks = Arc::clone(self);
        meter
            .f64_observable_gauge("facteur_webhook_age")
            .with_callback(move |observer| observer.observe(webhooks.backlog().age.as_secs_f64(), &[]))
            .build();
    }
}
