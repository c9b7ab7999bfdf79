//! The summary printed at the end of a run.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use history_checker::{Outcome, Report, Violation};

/// The result of a run.
#[derive(Debug)]
pub struct Summary {
    /// The seed that reproduces the workload.
    pub seed: u64,
    /// How long it took.
    pub duration: Duration,
    /// Rounds that were checked.
    pub rounds: u64,
    /// The statistics and violations.
    pub report: Report,
    /// Where the records and logs are stored, if there was a violation.
    pub kept: Option<PathBuf>,
}

impl Summary {
    /// Returns whether there were no violations.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.report.violations.is_empty()
    }

    /// Returns the violations of the given invariants.
    pub fn of<'a>(&'a self, invariants: &'a [u8]) -> impl Iterator<Item = &'a Violation> + 'a {
        let found = self.report.violations.iter();
        found.filter(|violation| invariants.contains(&violation.invariant))
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let report = &self.report;
        let seconds = self.duration.as_secs().max(1);
        let unknown = report.ended(Outcome::Unknown);
        writeln!(formatter, "seed: {}", self.seed)?;
        writeln!(
            formatter,
            "operations: {} in {seconds} s and {} rounds ({} per second)",
            report.operations,
            self.rounds,
            report.operations / seconds
        )?;
        writeln!(
            formatter,
            "outcomes: {} ok, {} no, {} bad, {unknown} unknown ({:.2} %)",
            report.ended(Outcome::Ok),
            report.ended(Outcome::No),
            report.ended(Outcome::Bad),
            percent(unknown, report.operations),
        )?;
        let faults: Vec<String> =
            report.faults.iter().map(|(name, count)| format!("{count} {name}")).collect();
        writeln!(formatter, "faults: {} ({})", report.faults.values().sum::<u64>(), faults.join(", "))?;
        let least = report.fault_commands_min.map_or("none".to_owned(), |least| least.to_string());
        writeln!(formatter, "fewest acknowledged commands during one fault: {least}")?;
        let median = milliseconds(report.fault_writes_percentile(50));
        let p99 = milliseconds(report.fault_writes_percentile(99));
        writeln!(
            formatter,
            "longest write stall: {}; writes during faults: p50 {median}, p99 {p99}",
            milliseconds(Some(report.stall))
        )?;
        writeln!(formatter, "dropped connections: {}", report.dropped)?;
        writeln!(formatter, "registers left undecided: {}", report.undecided)?;
        writeln!(formatter, "violations: {}", report.violations.len())?;
        for violation in &report.violations {
            writeln!(formatter, "  [{}] {}", violation.invariant, violation.why)?;
        }
        if let Some(kept) = &self.kept {
            writeln!(formatter, "kept: {}", kept.display())?;
        }
        Ok(())
    }
}

fn milliseconds(time: Option<u64>) -> String {
    time.map_or("none".to_owned(), |time| format!("{} ms", time / 1_000))
}

#[expect(clippy::cast_precision_loss, reason = "the percentage is only displayed")]
fn percent(part: u64, whole: u64) -> f64 {
    part as f64 * 100.0 / whole.max(1) as f64
}
