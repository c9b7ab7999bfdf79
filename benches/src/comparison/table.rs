//! Formats the results as tables and as JSON.

use std::collections::BTreeMap;
use std::fmt;

use comfy_table::{CellAlignment, ColumnConstraint, Table, presets};
use serde_json::{Value, json};

use super::measurement::{Measurement, Unit};
use super::rows::Row;
use super::variant::ServerVariant;

/// A lower ratio to the baseline build is reported as a regression.
const BASELINE_RATIO_MIN: f64 = 0.95;

/// The results of all servers in one row.
#[derive(Clone, Debug)]
pub struct RowResult {
    /// The row.
    pub row: Row,
    /// The results of the servers that were measured.
    pub measurements: BTreeMap<ServerVariant, Measurement>,
    /// How the other servers' responses differ from Facteur's.
    pub differences: BTreeMap<ServerVariant, String>,
}

impl RowResult {
    fn median(&self, variant: ServerVariant) -> Option<f64> {
        self.measurements.get(&variant)?.median()
    }

    fn unit(&self) -> Unit {
        let mut units = self.measurements.values().filter_map(Measurement::unit);
        units.next().unwrap_or(Unit::Milliseconds)
    }

    /// Returns how many times better `one` is than `other`, or `None` if their responses differ.
    #[must_use]
    pub fn ratio(&self, one: ServerVariant, other: ServerVariant) -> Option<f64> {
        if [one, other].iter().any(|variant| self.differences.contains_key(variant)) {
            return None;
        }
        let (one, other) = (self.median(one)?, self.median(other)?);
        Some(match self.unit() {
            Unit::PerSecond => one / other,
            Unit::Milliseconds | Unit::Kibibytes => other / one,
        })
    }

    /// Returns Facteur's speedup over the Dovecot of the first column, and over the one with `mail_fsync=optimized`.
    #[must_use]
    pub fn ratios(&self) -> [Option<f64>; 2] {
        let (dovecot, facteur) = self.row.sides();
        let optimized = self.optimized().and_then(|variant| self.ratio(facteur, variant));
        [dovecot.and_then(|variant| self.ratio(facteur, variant)), optimized]
    }

    /// Returns the Dovecot of the second column, or `None` if it is already in the first.
    fn optimized(&self) -> Option<ServerVariant> {
        let (dovecot, _) = self.row.sides();
        (dovecot? != ServerVariant::DovecotOptimized).then_some(ServerVariant::DovecotOptimized)
    }

    fn json(&self) -> Value {
        let name = |variant: &ServerVariant| variant.name().to_owned();
        let measurements =
            self.measurements.iter().map(|(variant, measurement)| (name(variant), measurement.json()));
        let differences = self.differences.iter().map(|(variant, text)| (name(variant), text.clone()));
        json!({
            "name": self.row.name(),
            "text": self.row.text,
            "unit": self.unit().name(),
            "figures": measurements.collect::<BTreeMap<_, _>>(),
            "ratios": self.ratios(),
            "differences": differences.collect::<BTreeMap<_, _>>(),
        })
    }
}

impl fmt::Display for RowResult {
    /// Formats a one-line progress report.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:", self.row.name())?;
        for (variant, measurement) in &self.measurements {
            write!(formatter, " {} {},", variant.name(), cell(measurement))?;
        }
        write!(formatter, " ratio {}", times(self.ratios()[0]))
    }
}

/// Returns all lines as JSON.
#[must_use]
pub fn json(lines: &[RowResult]) -> Value {
    lines.iter().map(RowResult::json).collect()
}

/// Returns the results table, the CPU time table, and any notes.
#[must_use]
pub fn text(lines: &[RowResult]) -> String {
    let notes: Vec<String> = lines.iter().flat_map(notes).collect();
    format!("{}\n\n{}\n\n{}\n", speeds(lines), cpu_times(lines), notes.join("\n"))
}

fn speeds(lines: &[RowResult]) -> String {
    let header = [
        "",
        reference_name(lines),
        "Dovecot, default",
        "Dovecot, zstd",
        "Facteur",
        ServerVariant::DovecotReplicated.name(),
        "Cluster",
        "Unit",
        "Ratio",
        "Ratio, default",
        "Ratio, zstd",
    ];
    let rows = lines.iter().map(|line| {
        let (dovecot, facteur) = line.row.sides();
        let measurement = |variant| line.measurements.get(&variant).map(cell).unwrap_or_default();
        let optimized = line.optimized().map(measurement).unwrap_or_default();
        let [ratio, ratio_optimized] = line.ratios();
        vec![
            line.row.title(),
            dovecot.map(measurement).unwrap_or_default(),
            optimized,
            measurement(ServerVariant::DovecotZstd),
            measurement(facteur),
            measurement(ServerVariant::DovecotReplicated),
            measurement(ServerVariant::Cluster),
            line.unit().name().to_owned(),
            times(ratio),
            times(ratio_optimized),
            times(line.ratio(facteur, ServerVariant::DovecotZstd)),
        ]
    });
    table(&header, rows)
}

/// Returns the table of CPU time per operation.
fn cpu_times(lines: &[RowResult]) -> String {
    let timed = lines.iter().filter(|line| {
        let mut measurements = line.measurements.values();
        measurements.any(|measurement| measurement.processor_ms().is_some())
    });
    let rows = timed.map(|line| {
        let (dovecot, facteur) = line.row.sides();
        let variants = [
            dovecot,
            line.optimized(),
            Some(ServerVariant::DovecotZstd),
            Some(facteur),
            Some(ServerVariant::DovecotReplicated),
            Some(ServerVariant::Cluster),
        ];
        let time = |variant: Option<ServerVariant>| line.measurements.get(&variant?)?.processor_ms();
        let times = variants.map(|variant| time(variant).map(digits).unwrap_or_default());
        std::iter::once(line.row.title()).chain(times).collect()
    });
    let header = [
        "CPU time per operation, ms",
        reference_name(lines),
        "Dovecot, default",
        "Dovecot, zstd",
        "Facteur",
        ServerVariant::DovecotReplicated.name(),
        "Cluster",
    ];
    table(&header, rows)
}

/// Returns one line for each row and server, with its rate, its CPU time and any notes.
#[must_use]
pub fn by_process(lines: &[RowResult]) -> String {
    let micros = |ms: f64| format!("{:.0}", ms * 1e3);
    let rows = lines.iter().flat_map(|line| {
        line.measurements.iter().map(move |(variant, measurement)| {
            let parts = measurement.processor_ms_by_process();
            let parts: Vec<_> = parts.iter().filter(|_| parts.len() > 1).copied().map(micros).collect();
            let threads = measurement
                .processor_ms_by_thread()
                .into_iter()
                .map(|(name, ms)| format!("{name} {}", micros(ms)));
            vec![
                line.row.name(),
                variant.name().to_owned(),
                cell(measurement),
                times(line.ratio(*variant, ServerVariant::DovecotAlways)),
                measurement.processor_ms().map(micros).unwrap_or_default(),
                parts.join(" + "),
                Vec::from_iter(threads).join(", "),
            ]
        })
    });
    let header = [
        "",
        "Server",
        "Per second",
        "Ratio",
        "CPU time, µs",
        "Storage nodes or backends, then proxies",
        "Serial threads of a node",
    ];
    let notes: Vec<String> = lines.iter().flat_map(notes).collect();
    format!("{}\n\n{}\n", table(&header, rows), notes.join("\n"))
}

/// Returns the heading of the first column.
fn reference_name(lines: &[RowResult]) -> &'static str {
    match lines.first().and_then(|line| line.row.sides().0) {
        Some(baseline @ ServerVariant::Baseline(_)) => baseline.name(),
        _ => "Dovecot",
    }
}

/// Formats a Markdown table, without its empty columns. All but the first are right-aligned.
pub(crate) fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let rows: Vec<_> = rows.collect();
    let mut table = Table::new();
    table.load_style(presets::ASCII_MARKDOWN);
    table.set_header(header);
    table.add_rows(&rows);
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
        if rows.iter().all(|row| row[column.index].is_empty()) {
            column.set_constraint(ColumnConstraint::Hidden);
        }
    }
    table.to_string().replace("-|", ":|").replacen(":|", "-|", 1)
}

fn notes(line: &RowResult) -> Vec<String> {
    let name = line.row.name();
    let failures = line.measurements.iter().filter_map(|(variant, measurement)| {
        let failure = measurement.failure.as_ref()?;
        Some(format!("{name}: {} failed: {failure}", variant.name()))
    });
    let differences = line.differences.values();
    let differences = differences.map(|text| format!("{name}: the responses differ\n{text}"));
    let noisy = line
        .measurements
        .iter()
        .filter(|(_, measurement)| measurement.spread() >= Some(1.0))
        .map(|(variant, _)| format!("{name}: {}: the range exceeds the median", variant.name()));
    let is_regression = matches!(line.row.sides().0, Some(ServerVariant::Baseline(_)))
        && line.ratios()[0].is_some_and(|ratio| ratio < BASELINE_RATIO_MIN);
    let regression = is_regression.then(|| format!("{name}: more than 5 % worse than the baseline"));
    failures.chain(differences).chain(noisy).chain(regression).collect()
}

/// Formats the median and the spread.
fn cell(measurement: &Measurement) -> String {
    let spread = measurement.spread().map(|spread| format!(" ±{:.0} %", spread * 50.0));
    match measurement.median() {
        Some(median) => digits(median) + &spread.unwrap_or_default(),
        None => "failed".to_owned(),
    }
}

fn times(ratio: Option<f64>) -> String {
    ratio.map(digits).unwrap_or_default()
}

/// Formats a value with three significant digits.
fn digits(value: f64) -> String {
    let decimals = match value.abs() {
        100.0.. => 0,
        10.0.. => 1,
        0.1.. | 0.0 => 2,
        _ => 3,
    };
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::super::measurement::Sample;
    use super::super::rows;
    use super::*;

    fn line(name: &str, unit: Unit, dovecot: f64, facteur: f64) -> RowResult {
        let group = rows::chosen(&[name.to_owned()])[0];
        let row = group.iter().find(|row| row.name() == name).expect("a row of that name");
        let measurement = |value| {
            let mut measurement = Measurement::default();
            measurement.add(Ok(vec![Sample {
                thread_ms: BTreeMap::new(),
                value,
                unit,
                processor_ms: Vec::new(),
            }]));
            measurement
        };
        RowResult {
            row: row.clone(),
            measurements: BTreeMap::from([
                (ServerVariant::DovecotAlways, measurement(dovecot)),
                (ServerVariant::DovecotOptimized, measurement(dovecot * 2.0)),
                (ServerVariant::Facteur, measurement(facteur)),
            ]),
            differences: BTreeMap::new(),
        }
    }

    #[test]
    fn higher_rate_and_lower_time_are_better() {
        let appends = line("append:32", Unit::PerSecond, 100.0, 300.0);
        assert_eq!(appends.ratios(), [Some(3.0), Some(1.5)]);
        let copy = line("copy:10000", Unit::Milliseconds, 200.0, 10.0);
        assert_eq!(copy.ratios(), [Some(20.0), Some(40.0)]);
    }

    #[test]
    fn row_without_dovecot_has_no_ratio() {
        let tangled = line("thread-tangled:100000", Unit::Milliseconds, 10.0, 1000.0);
        assert_eq!(tangled.row.variants(), [ServerVariant::Facteur]);
        assert_eq!(tangled.ratios(), [None, None]);
    }

    #[test]
    fn more_than_five_percent_slower_than_the_baseline_is_reported() {
        let is_reported = |rate| {
            let mut appends = line("append:32", Unit::PerSecond, 100.0, rate);
            appends.row = appends.row.against_baseline();
            let baseline = appends.measurements.remove(&ServerVariant::DovecotAlways);
            let baseline = baseline.map(|measurement| (ServerVariant::Facteur.baseline(), measurement));
            appends.measurements.remove(&ServerVariant::DovecotOptimized);
            appends.measurements.extend(baseline);
            let text = text(&[appends]);
            assert!(text.contains("baseline") && !text.contains("Dovecot"), "{text}");
            text.contains("5 % worse")
        };
        assert_eq!([96.0, 94.0].map(is_reported), [false, true]);
    }

    #[test]
    fn differing_responses_have_no_ratio() {
        let mut copy = line("copy:10000", Unit::Milliseconds, 200.0, 10.0);
        copy.differences.insert(ServerVariant::DovecotAlways, "UID 1\nUID 2".to_owned());
        assert_eq!(copy.ratios(), [None, Some(40.0)]);
        let text = text(&[copy]);
        assert!(text.contains("the responses differ\nUID 1"), "{text}");
    }
}
