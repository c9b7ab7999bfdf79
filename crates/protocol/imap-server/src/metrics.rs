//! The IMAP role's metrics. Label values come from closed sets, never from account or mailbox names.

use std::time::Duration;

use imap_wire::command::{Addressing, CommandKind};
use imap_wire::response::Condition;
use listener::ConnectionMetrics;
use opentelemetry::KeyValue;
use opentelemetry::metrics::{Counter, Histogram, Meter, UpDownCounter};

/// The role's instruments.
pub(crate) struct Metrics {
    /// The metrics common to all protocols.
    pub(crate) connections: ConnectionMetrics,
    commands: Counter<u64>,
    durations: Histogram<f64>,
    waiting: UpDownCounter<i64>,
    leniencies: Counter<u64>,
}

/// Counts a received command until it completes or is abandoned.
pub(crate) struct Waiting(UpDownCounter<i64>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.add(-1, &[]);
    }
}

impl Metrics {
    pub(crate) fn new(meter: &Meter) -> Self {
        let metrics = Self {
            connections: ConnectionMetrics::new(meter),
            commands: meter.u64_counter("facteur_imap_commands").build(),
            durations: meter.f64_histogram("facteur_imap_command_duration").with_unit("s").build(),
            waiting: meter.i64_up_down_counter("facteur_imap_commands_waiting").build(),
            leniencies: meter.u64_counter("facteur_imap_leniencies").build(),
        };
        // Exported from the start, so that the first increase is visible.
        metrics.leniencies.add(0, &[]);
        metrics.waiting.add(0, &[]);
        metrics
    }

    /// Starts counting a command as pending, unless it is IDLE.
    pub(crate) fn wait(&self, kind: CommandKind) -> Option<Waiting> {
        (kind != CommandKind::Idle).then(|| {
            self.waiting.add(1, &[]);
            Waiting(self.waiting.clone())
        })
    }

    pub(crate) fn command(&self, command: &str, condition: Condition, duration: Duration) {
        let command = KeyValue::new("command", command.to_owned());
        self.durations.record(duration.as_secs_f64(), std::slice::from_ref(&command));
        self.commands.add(1, &[command, KeyValue::new("outcome", outcome(condition))]);
    }

    /// Counts a command that was accepted despite violating the grammar (docs/internals/client-expectations.md, 12).
    pub(crate) fn leniency(&self) {
        self.leniencies.add(1, &[]);
    }
}

/// Returns a command's outcome label for metrics and spans.
pub(crate) fn outcome(condition: Condition) -> &'static str {
    match condition {
        Condition::Ok | Condition::PreAuth => "ok",
        Condition::No | Condition::Bye => "no",
        Condition::Bad => "bad",
    }
}

/// Returns a command's name label for metrics and spans: `fetch`, `uid fetch`.
pub(crate) fn command_name(kind: CommandKind, addressing: Addressing) -> String {
    let name = kind.spec().name.to_ascii_lowercase();
    match addressing {
        Addressing::Sequence => name,
        Addressing::Uid => format!("uid {name}"),
    }
}
