//! Login metrics common to all protocols. Label values come from fixed sets and never include account names.

use listener::Limit;
use opentelemetry::KeyValue;
use opentelemetry::metrics::{Counter, Meter, UpDownCounter};

use crate::outcome::LoginOutcome;

/// The instruments for logins and connection states.
pub struct LoginMetrics {
    stages: UpDownCounter<i64>,
    logins: Counter<u64>,
    limits: Counter<u64>,
}

/// The state of a connection, as reported in metrics.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// Not logged in.
    NotAuthenticated,
    /// Logged in.
    Authenticated,
    /// A mailbox is selected.
    Selected,
    /// The client is in IDLE.
    Idle,
}

impl LoginMetrics {
    /// Creates the instruments.
    #[must_use]
    pub fn new(meter: &Meter) -> Self {
        Self {
            stages: meter.i64_up_down_counter("facteur_connections").build(),
            logins: meter.u64_counter("facteur_logins").build(),
            limits: meter.u64_counter("facteur_limits_reached").build(),
        }
    }

    /// Records a connection's state change. `None` means that it is being opened or closed.
    pub fn stage(&self, protocol: &'static str, from: Option<Stage>, to: Option<Stage>) {
        if from == to {
            return;
        }
        for (stage, change) in [(from, -1), (to, 1)] {
            if let Some(stage) = stage {
                let labels = [KeyValue::new("protocol", protocol), KeyValue::new("state", stage.label())];
                self.stages.add(change, &labels);
            }
        }
    }

    pub(crate) fn login(&self, protocol: &'static str, mechanism: &str, outcome: LoginOutcome) {
        let mut labels = [
            KeyValue::new("protocol", protocol),
            KeyValue::new("mechanism", mechanism.to_ascii_lowercase()),
            KeyValue::new("outcome", outcome.label()),
        ];
        self.logins.add(1, &labels);
        // Prometheus sees no increase in the first sample of a series, so that of failures must exist before an outage.
        labels[2] = KeyValue::new("outcome", LoginOutcome::Unavailable.label());
        self.logins.add(0, &labels);
    }

    pub(crate) fn limit(&self, limit: Limit) {
        self.limits.add(1, &[KeyValue::new("limit", limit.label())]);
    }
}

impl Stage {
    fn label(self) -> &'static str {
        match self {
            Self::NotAuthenticated => "not-authenticated",
            Self::Authenticated => "authenticated",
            Self::Selected => "selected",
            Self::Idle => "idle",
        }
    }
}
