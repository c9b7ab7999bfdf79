//! The violations and statistics of a check.

use std::collections::BTreeMap;

use crate::record::{Command, Outcome, Record};

/// A violated invariant.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// The number of the invariant.
    pub invariant: u8,
    /// What was expected and what was observed.
    pub why: String,
    /// The indexes of the relevant records in the round.
    pub records: Vec<usize>,
}

/// Collects violations during a check.
#[derive(Debug, Default)]
pub struct Findings {
    pub violations: Vec<Violation>,
    /// Number of registers with too many unanswered writes to decide.
    pub undecided: u64,
}

/// Maximum number of violations kept per invariant; one defect can show in thousands of records.
const KEPT_MAX: usize = 20;

impl Findings {
    pub fn add(&mut self, invariant: u8, why: impl Into<String>, records: impl IntoIterator<Item = usize>) {
        let same = self.violations.iter().filter(|other| other.invariant == invariant);
        if same.count() < KEPT_MAX {
            self.violations.push(Violation {
                invariant,
                why: why.into(),
                records: records.into_iter().collect(),
            });
        }
    }
}

/// The latency bounds of a run, in microseconds, and the thresholds below which it is inconclusive.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Maximum delay between a change and its IDLE notification.
    pub push: u64,
    /// The same, measured from the end of a fault.
    pub push_after_heal: u64,
    /// Maximum write latency during a fault.
    pub stall: u64,
    /// The same while a node's disk hangs.
    pub hung_disk: u64,
    /// Maximum percentage of unanswered commands.
    pub unknown_percent_max: u64,
    /// Minimum number of acknowledged commands that must overlap each fault; a fault without load proves nothing.
    pub fault_commands_min: u64,
}

impl Default for Bounds {
    /// Returns the bounds guaranteed on an otherwise idle machine.
    fn default() -> Self {
        Self {
            push: 2_000_000,
            push_after_heal: 5_000_000,
            stall: 5_000_000,
            hung_disk: 15_000_000,
            unknown_percent_max: 5,
            fault_commands_min: 1,
        }
    }
}

impl Bounds {
    /// Returns bounds for a heavily loaded machine, which detect only hangs.
    #[must_use]
    pub fn lenient() -> Self {
        Self {
            push: 30_000_000,
            push_after_heal: 30_000_000,
            // A proxy may spend half of this looking for a leader.
            stall: 60_000_000,
            hung_disk: 60_000_000,
            // A dying proxy loses one command per session, which is a large share of a short run.
            unknown_percent_max: 20,
            fault_commands_min: 0,
        }
    }
}

/// Statistics and violations of a check.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Total number of commands.
    pub operations: u64,
    /// Commands by outcome.
    pub outcomes: BTreeMap<Outcome, u64>,
    /// Faults by kind.
    pub faults: BTreeMap<String, u64>,
    /// The smallest number of acknowledged commands that overlapped any one fault.
    pub fault_commands_min: Option<u64>,
    /// The highest latency of an acknowledged write, in microseconds.
    pub stall: u64,
    /// Latencies of acknowledged writes that overlapped a fault, in microseconds; at most `WRITES_MAX` are kept.
    pub fault_writes: Vec<u64>,
    /// Connections that were lost although their proxy stayed up.
    pub dropped: u64,
    /// Registers that were left undecided.
    pub undecided: u64,
    /// The violations found.
    pub violations: Vec<Violation>,
}

/// Maximum number of latencies kept for percentiles.
const WRITES_MAX: usize = 200_000;

impl PartialOrd for Outcome {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Outcome {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (*self as u8).cmp(&(*other as u8))
    }
}

impl Report {
    /// Computes the statistics of a round.
    #[must_use]
    pub fn count(records: &[Record]) -> Self {
        let mut report = Self::default();
        let faults: Vec<&Record> =
            records.iter().filter(|record| matches!(record.command, Command::Fault { .. })).collect();
        let mut met_by = vec![0; faults.len()];
        for record in records {
            match &record.command {
                Command::Fault { kind, target } => {
                    // Strip the target's number; faults are counted by kind of process.
                    let process =
                        target.trim_end_matches(|digit: char| digit.is_ascii_digit() || digit == '-');
                    let name = format!("{kind:?} {process}").to_lowercase();
                    *report.faults.entry(name).or_default() += 1;
                    continue;
                }
                Command::Heal | Command::Silence => continue,
                _ => {}
            }
            report.operations += 1;
            *report.outcomes.entry(record.outcome).or_default() += 1;
            if record.outcome != Outcome::Ok {
                continue;
            }
            let took = record.t_complete.saturating_sub(record.t_invoke);
            let mut met = false;
            for (fault, count) in faults.iter().zip(&mut met_by) {
                let overlaps = record.t_invoke <= fault.t_complete && record.t_complete >= fault.t_invoke;
                *count += u64::from(overlaps);
                met |= overlaps;
            }
            if record.command.is_write() {
                report.stall = report.stall.max(took);
                if met && report.fault_writes.len() < WRITES_MAX {
                    report.fault_writes.push(took);
                }
            }
        }
        report.fault_commands_min = met_by.into_iter().min();
        report
    }

    /// Merges another round's report into this one.
    pub fn add(&mut self, other: Self) {
        self.operations += other.operations;
        for (outcome, count) in other.outcomes {
            *self.outcomes.entry(outcome).or_default() += count;
        }
        for (fault, count) in other.faults {
            *self.faults.entry(fault).or_default() += count;
        }
        self.fault_commands_min = match (self.fault_commands_min, other.fault_commands_min) {
            (Some(own), Some(other)) => Some(own.min(other)),
            (own, other) => own.or(other),
        };
        self.stall = self.stall.max(other.stall);
        let remaining = WRITES_MAX.saturating_sub(self.fault_writes.len());
        self.fault_writes.extend(other.fault_writes.into_iter().take(remaining));
        self.dropped += other.dropped;
        self.undecided += other.undecided;
        self.violations.extend(other.violations);
    }

    /// Returns the number of commands with this outcome.
    #[must_use]
    pub fn ended(&self, outcome: Outcome) -> u64 {
        self.outcomes.get(&outcome).copied().unwrap_or_default()
    }

    /// Returns a latency percentile of the acknowledged writes that overlapped a fault.
    #[must_use]
    pub fn fault_writes_percentile(&self, percent: usize) -> Option<u64> {
        let mut sorted = self.fault_writes.clone();
        sorted.sort_unstable();
        let last = sorted.len().checked_sub(1)?;
        sorted.get(last * percent / 100).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::FaultKind;
    use crate::samples::Sample;

    #[test]
    fn round_statistics_are_counted() {
        let mut sample = Sample::default();
        sample.append("INBOX", "a-1", 1, 1);
        sample.fault(FaultKind::Kill, "storage-1", 100);
        sample.run(Command::Noop);
        sample.run(Command::Noop).outcome = Outcome::Unknown;
        let report = Report::count(&sample.records);
        assert_eq!((report.operations, report.ended(Outcome::Ok)), (3, 2));
        assert_eq!(report.faults.get("kill storage"), Some(&1));
        assert_eq!(report.fault_commands_min, Some(1));
        let mut sum = report.clone();
        sum.add(report);
        assert_eq!(sum.operations, 6);
    }
}
