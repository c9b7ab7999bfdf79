//! Benchmark results, as a table and as JSON.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;

use anyhow::Context;
use comfy_table::{CellAlignment, Table, presets};
use serde::Serialize;

use crate::statistics::Summary;

/// The unit of a measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Unit {
    #[serde(rename = "ms")]
    Milliseconds,
    #[serde(rename = "/s")]
    PerSecond,
    #[serde(rename = "KiB")]
    Kibibytes,
}

impl Unit {
    fn name(self) -> &'static str {
        match self {
            Self::Milliseconds => "ms",
            Self::PerSecond => "/s",
            Self::Kibibytes => "KiB",
        }
    }
}

/// One run of a row.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    pub value: f64,
    /// Number of operations in the run; the divisor of its CPU time.
    pub operations: usize,
    /// The p50 and p99 latency in ms, for runs with many operations.
    pub latency: Option<(f64, f64)>,
}

#[derive(Debug, Clone, Serialize)]
pub struct RowResult {
    pub row: String,
    pub unit: Unit,
    #[serde(flatten)]
    pub summary: Summary,
    pub values: Vec<f64>,
    /// Server CPU time per operation, in ms; requires --pid.
    pub processor_ms: Option<f64>,
    /// The same for each --pid, in their order.
    pub processor_ms_by_pid: Vec<f64>,
    /// The same for each serial thread of one Facteur node.
    pub processor_ms_by_thread: BTreeMap<&'static str, f64>,
    /// Cores that the server used, and that were idle on this machine, as the median over the runs of a throughput row.
    pub server_cores: Option<f64>,
    pub idle_cores: Option<f64>,
    /// Per-operation latency in ms, as the median over all runs.
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
}

#[derive(Debug, Serialize)]
pub struct Report {
    pub label: String,
    /// Load average at the start and at the end, as an indicator of noise.
    pub load_before: String,
    pub load_after: String,
    #[serde(rename = "figures")]
    pub results: Vec<RowResult>,
}

impl Report {
    pub fn print(&self) -> anyhow::Result<()> {
        let mut table = Table::new();
        table.load_style(presets::ASCII_MARKDOWN);
        table.set_header(["row", "median", "min", "max", "unit", "p50 ms", "p99 ms", "server CPU ms"]);
        for result in &self.results {
            let Summary { median, min, max } = result.summary;
            let optional = |value: Option<f64>| value.map(format_value).unwrap_or_default();
            table.add_row([
                result.row.clone(),
                format_value(median),
                format_value(min),
                format_value(max),
                result.unit.name().to_owned(),
                optional(result.p50_ms),
                optional(result.p99_ms),
                optional(result.processor_ms),
            ]);
        }
        for column in [1, 2, 3, 5, 6, 7] {
            if let Some(column) = table.column_mut(column) {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
        let (label, before, after) = (&self.label, &self.load_before, &self.load_after);
        writeln!(std::io::stdout(), "{label}: load average {before} before, {after} after\n{table}")?;
        Ok(())
    }

    pub fn write(&self, path: &Path) -> anyhow::Result<()> {
        let text = serde_json::to_string_pretty(self)?;
        std::fs::write(path, text + "\n").with_context(|| format!("writing {}", path.display()))
    }
}

/// Formats a value with three significant digits.
fn format_value(value: f64) -> String {
    let decimals = match value.abs() {
        0.0 | 100.0.. => 0,
        10.0.. => 1,
        1.0.. => 2,
        _ => 3,
    };
    format!("{value:.decimals$}")
}

pub fn load_average() -> String {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().unwrap_or_default().to_owned()
}
