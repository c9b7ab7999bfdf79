//! Collects the fields of spans and events, redacting private ones.

use std::fmt::{self, Write as _};

use tracing::Event;
use tracing::field::{Field, Visit};
use tracing::span::Record;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FormatFields, FormattedFields};

use crate::privacy::{MAIL_ADDRESSES, MAIL_TARGET, WITHHELD, is_private};
use crate::traces::TRACE_ONLY_FIELDS;

/// Enough for the fields of a command.
const SPAN_FIELDS_BYTES: usize = 128;

/// The message and, in order, the other fields.
#[derive(Default)]
pub struct Fields {
    /// Whether sender and recipient addresses are logged.
    pub mail_addresses: bool,
    pub message: String,
    pub others: Vec<(&'static str, Value)>,
}

/// A field's value. JSON output leaves numbers and booleans unquoted.
pub enum Value {
    Text(String),
    Number(String),
}

impl Fields {
    /// Collects the fields of an event. `mail_addresses` applies only to the mail log.
    pub fn of(event: &Event<'_>, mail_addresses: bool) -> Self {
        let mut fields = Self {
            mail_addresses: mail_addresses && event.metadata().target() == MAIL_TARGET,
            ..Self::default()
        };
        event.record(&mut fields);
        fields
    }

    fn push(&mut self, field: &Field, value: Value) {
        if field.name() == "message" {
            let (Value::Text(text) | Value::Number(text)) = value;
            self.message = text;
        } else if is_private(field.name()) && !(self.mail_addresses && MAIL_ADDRESSES.contains(&field.name()))
        {
            self.others.push((field.name(), Value::Text(WITHHELD.to_owned())));
        } else {
            self.others.push((field.name(), value));
        }
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.push(field, Value::Text(format!("{value:?}")));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.push(field, Value::Text(value.to_owned()));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.push(field, Value::Number(value.to_string()));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.push(field, Value::Number(value.to_string()));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.push(field, Value::Number(value.to_string()));
    }
}

/// Writes `name=value` pairs on one line, quoting values where necessary.
pub fn write_pairs(writer: &mut dyn fmt::Write, pairs: &[(&'static str, Value)]) -> fmt::Result {
    for (at, (name, value)) in pairs.iter().enumerate() {
        let gap = if at == 0 { "" } else { " " };
        match value {
            Value::Text(text) if is_plain(text) => write!(writer, "{gap}{name}={text}")?,
            Value::Text(text) => write!(writer, "{gap}{name}={text:?}")?,
            Value::Number(number) => write!(writer, "{gap}{name}={number}")?,
        }
    }
    Ok(())
}

fn is_plain(text: &str) -> bool {
    !text.is_empty() && !text.contains(|c: char| c.is_whitespace() || c.is_control() || c == '"' || c == '=')
}

/// Formats a span's fields once, when it is created, for reuse by its events.
pub struct SpanFields;

impl<'w> FormatFields<'w> for SpanFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'w>, record: R) -> fmt::Result {
        let mut text = String::with_capacity(SPAN_FIELDS_BYTES);
        record.record(&mut SpanText(&mut text));
        writer.write_str(&text)
    }

    fn add_fields(&self, current: &'w mut FormattedFields<Self>, record: &Record<'_>) -> fmt::Result {
        current.fields.reserve(SPAN_FIELDS_BYTES.saturating_sub(current.fields.len()));
        record.record(&mut SpanText(&mut current.fields));
        Ok(())
    }
}

/// Appends the fields of a span to a text. Every command has spans, and few have an event, so this allocates nothing.
struct SpanText<'a>(&'a mut String);

impl Visit for SpanText<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let Self(text) = self;
        let name = field.name();
        if TRACE_ONLY_FIELDS.contains(&name) || name == "message" {
            return;
        }
        let gap = if text.is_empty() { "" } else { " " };
        text.extend([gap, name, "="]);
        if is_private(name) {
            return text.push_str(WITHHELD);
        }
        let start = text.len();
        // Writing to a string does not fail.
        let _ = write!(text, "{value:?}");
        if !text.get(start..).is_some_and(is_plain) {
            let value = text.split_off(start);
            let _ = write!(text, "{value:?}");
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }
}
