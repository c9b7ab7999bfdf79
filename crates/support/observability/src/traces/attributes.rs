//! Collects the fields of a span or an event as attributes, without the private ones.

use std::fmt;

use opentelemetry::{KeyValue, Value};
use trace_context::{TRACEPARENT, TraceContext};
use tracing::field::{Field, Visit};

use super::conventions::ADDRESS_FIELDS;
use crate::privacy::is_private;

/// The recorded fields.
#[derive(Default)]
pub struct Attributes {
    mail_addresses: bool,
    /// Whether nothing is exported, so that only the counters and the line about a slow or failed command need attributes.
    is_for_log: bool,
    pub message: String,
    pub remote_parent: Option<TraceContext>,
    pub pairs: Vec<KeyValue>,
}

impl Attributes {
    pub fn new(mail_addresses: bool) -> Self {
        Self { mail_addresses, ..Self::default() }
    }

    pub fn for_log() -> Self {
        Self { is_for_log: true, ..Self::default() }
    }

    /// Returns an attribute that is text.
    pub fn get(&self, name: &str) -> Option<&str> {
        match &self.pairs.iter().find(|pair| pair.key.as_str() == name)?.value {
            Value::String(text) => Some(text.as_str()),
            _ => None,
        }
    }

    fn set(&mut self, field: &Field, value: impl FnOnce() -> Value) {
        let name = field.name();
        let is_kept = if self.is_for_log {
            matches!(name, "command" | "method" | "account" | "error.type" | "outcome")
        } else {
            !is_private(name) || self.mail_addresses && ADDRESS_FIELDS.contains(&name)
        };
        if is_kept {
            self.pairs.retain(|pair| pair.key.as_str() != name);
            self.pairs.push(KeyValue::new(name, value()));
        }
    }
}

impl Visit for Attributes {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        match field.name() {
            "message" => self.message = format!("{value:?}"),
            _ => self.set(field, || format!("{value:?}").into()),
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            TRACEPARENT => self.remote_parent = TraceContext::parse(value),
            _ => self.set(field, || value.to_owned().into()),
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.set(field, || value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.set(field, || i64::try_from(value).map_or_else(|_| value.to_string().into(), Value::I64));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.set(field, || value.into());
    }
}
