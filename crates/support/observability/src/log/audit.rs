//! The audit log: one line of JSON for each event of the `audit` crate, whatever the format of the general log.

use std::fmt::{self, Write};

use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

use super::line::timestamp;
use super::sink::Sink;

/// Maximum length of a field, in characters; longer ones are truncated.
const FIELD_CHARS_MAX: usize = 2048;

/// Writes the audit log.
pub struct AuditLog(pub Sink);

impl<S: Subscriber> Layer<S> for AuditLog {
    fn on_event(&self, event: &Event<'_>, _context: Context<'_, S>) {
        if event.metadata().target() != audit::TARGET {
            return;
        }
        // The spaces keep a client's text out of the first words, where fail2ban filters look for a failed login.
        let mut line = Fields(format!(r#"{{"log": "audit", "time": "{}""#, timestamp()));
        event.record(&mut line);
        line.0.push_str("}\n");
        self.0.write_line(&audit::escape_controls(&line.0));
    }
}

struct Fields(String);

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        let text: String = value.chars().take(FIELD_CHARS_MAX).collect();
        // Writing to a string cannot fail.
        let _ = write!(self.0, r#", "{}": {}"#, field.name(), Value::from(text));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}
