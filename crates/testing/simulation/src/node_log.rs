//! Copies what the nodes log about their replicas into the trace.

use std::fmt::Write;
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::history::{Check, History};

/// Records the events of the `replicas` crate, of saving to the backup and about failing jobs. No simulated fault loses a blob, so a
/// report of that is a violation.
pub struct NodeLog(pub Arc<Mutex<History>>);

impl Subscriber for NodeLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let target = metadata.target();
        let is_recorded = target.starts_with("replicas") || matches!(target, "backup::save" | "jobs::health");
        metadata.is_event() && *metadata.level() <= Level::INFO && is_recorded
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::INFO)
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = event.metadata().level().to_string();
        event.record(&mut |field: &Field, value: &dyn std::fmt::Debug| {
            // Writing to a string cannot fail.
            let _ = write!(line, " {field}={value:?}");
        });
        if line.contains("blob is lost") {
            self.0.lock().violation(Check::Content, line);
        } else {
            self.0.lock().log(line);
        }
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
