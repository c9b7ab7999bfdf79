//! Runs a round of records through the replay and the invariants.

use crate::carry::CarriedState;
use crate::facts::Facts;
use crate::invariants;
use crate::record::Record;
use crate::replay::Replay;
use crate::report::{Bounds, Findings, Report};

/// Checks a history round by round.
///
/// A round ends when no command is in flight, all faults are healed, each client knows whether its connection survived,
/// and the [`DUMP`](crate::record::DUMP) client has read everything once more. Only the state at that point is kept, so
/// a history of any length needs the memory of one round.
#[derive(Debug, Default)]
pub struct Checker {
    bounds: Bounds,
    may_skip_uids: bool,
    carry: CarriedState,
    replay: Replay,
}

/// The input of the invariant checks.
pub struct CheckInput<'a> {
    pub records: &'a [Record],
    pub facts: &'a Facts,
    /// The state before this round.
    pub carry: &'a CarriedState,
    pub bounds: &'a Bounds,
    pub may_skip_uids: bool,
}

impl Checker {
    /// Returns a checker with no knowledge of the server.
    #[must_use]
    pub fn new(bounds: Bounds) -> Self {
        Self { bounds, ..Self::default() }
    }

    /// Accepts the UIDs that a standalone server without a backup skips after a start. No other server may skip any.
    pub fn allow_skipped_uids(&mut self) {
        self.may_skip_uids = true;
    }

    /// Checks a round. The records may be in any order.
    pub fn round(&mut self, records: &[Record]) -> Report {
        let mut report = Report::count(records);
        let mut findings = Findings::default();
        let mut order: Vec<usize> = (0..records.len()).collect();
        order.sort_by_key(|at| records.get(*at).map(|record| (record.t_invoke, record.session)));
        let sorted: Vec<Record> = order.iter().filter_map(|at| records.get(*at).cloned()).collect();
        let facts = self.replay.round(&sorted, &self.carry, &mut findings);
        let round = CheckInput {
            records: &sorted,
            facts: &facts,
            carry: &self.carry,
            bounds: &self.bounds,
            may_skip_uids: self.may_skip_uids,
        };
        let next = invariants::check(&round, &mut self.replay.accounts, &mut findings, &mut report);
        self.carry = next;
        report.undecided = findings.undecided;
        for violation in &mut findings.violations {
            for at in &mut violation.records {
                *at = order.get(*at).copied().unwrap_or_default();
            }
        }
        findings.violations.sort_by_key(|violation| violation.invariant);
        report.violations = findings.violations;
        report
    }
}
