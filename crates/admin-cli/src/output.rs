//! What commands print with: tables, JSON, lists and progress.

pub(crate) mod description;
pub(crate) mod json;
pub(crate) mod list;
pub(crate) mod progress;
pub(crate) mod status_line;
pub(crate) mod table;
pub(crate) mod views;

use clap::ValueEnum;
use serde_json::{Map, Value};

use crate::console::Console;
use crate::error::CliError;

/// Maximum length, in characters, of untrusted text in a table cell.
const CELL_CHARS_MAX: usize = 50;

/// An output format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Format {
    /// Human-readable text
    Table,
    /// Machine-readable JSON, with sizes in bytes and RFC 3339 timestamps
    Json,
}

/// Truncates untrusted text and strips control characters, which a terminal would interpret.
pub(crate) fn cell(text: &str) -> String {
    let harmless = text.chars().filter(|character| !character.is_control());
    harmless.take(CELL_CHARS_MAX).collect()
}

/// Reports a successful change: a sentence in table format, an empty object in JSON.
pub(crate) fn confirm(format: Format, console: &mut Console<'_>, sentence: &str) -> Result<(), CliError> {
    match format {
        Format::Table => writeln!(console.output, "{sentence}")?,
        Format::Json => json::write_value(console.output, &Value::Object(Map::new()))?,
    }
    Ok(())
}
