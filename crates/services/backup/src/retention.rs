//! The retention policy.

use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::time::Timestamp;

use crate::names::RunName;

pub(crate) const DAY: Duration = Duration::from_hours(24);

/// How long backups are kept. The newest is always kept.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Retention {
    /// Retention window for point-in-time recovery.
    pub pitr_window: Duration,
    /// Number of days for which the last run is kept.
    pub daily: u32,
    /// Number of weeks for which the last run is kept.
    pub weekly: u32,
    /// Number of 30-day months for which the last run is kept.
    pub monthly: u32,
}

impl Retention {
    /// Returns the runs that are kept as snapshots, given all of a group's runs in order.
    pub(crate) fn kept(&self, runs: &[RunName]) -> BTreeSet<RunName> {
        let complete: Vec<RunName> = runs.iter().copied().filter(|run| run.is_complete).collect();
        let mut kept: BTreeSet<_> = complete.last().copied().into_iter().collect();
        for (count, days) in [(self.daily, 1), (self.weekly, 7), (self.monthly, 30)] {
            kept.extend(
                last_of_each(&complete, DAY * days).take(usize::try_from(count).unwrap_or(usize::MAX)),
            );
        }
        // The next complete run supersedes partial ones.
        let newest = complete.last().map(|run| run.ended);
        let single = runs.iter().filter(|run| !run.is_complete && Some(run.ended) > newest);
        kept.extend(single);
        kept
    }

    /// Returns the timeline's base run: the one that point-in-time recovery replays from to reach the start of the
    /// window.
    pub(crate) fn base(&self, runs: &[RunName], now: Timestamp) -> Option<RunName> {
        let since = now.before(self.pitr_window);
        let mut complete = runs.iter().filter(|run| run.is_complete);
        let before = complete.clone().rfind(|run| run.ended <= since);
        before.or(complete.next()).copied()
    }
}

/// Returns the last run of each period that has one, the newest first.
fn last_of_each(runs: &[RunName], period: Duration) -> impl Iterator<Item = RunName> {
    let millis = u64::try_from(period.as_millis()).unwrap_or(u64::MAX);
    let mut last = None;
    runs.iter().rev().copied().filter(move |run| {
        let number = run.ended.0 / millis;
        last.replace(number) != Some(number)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::Position;

    fn run(hours: u64, is_complete: bool) -> RunName {
        RunName { ended: Timestamp(hours * 3_600_000), from: Position::default(), is_complete, id: 0 }
    }

    fn retention((daily, weekly, monthly): (u32, u32, u32), pitr_window: u64) -> Retention {
        Retention { pitr_window: Duration::from_hours(pitr_window), daily, weekly, monthly }
    }

    #[test]
    fn the_last_run_of_each_period_is_kept() {
        let check = |counts, runs: &[u64], expected: &[u64]| {
            let runs: Vec<_> = runs.iter().map(|hours| run(*hours, true)).collect();
            let kept = retention(counts, 0).kept(&runs);
            let kept: Vec<_> = kept.iter().map(|run| run.ended.0 / 3_600_000).collect();
            assert_eq!(kept, expected);
        };
        let runs = [100, 700, 900, 950, 961, 970, 985, 990];
        check((0, 0, 0), &runs, &[990]);
        check((2, 0, 0), &runs, &[970, 990]);
        check((2, 0, 2), &runs, &[700, 970, 990]);
        check((9, 9, 9), &[], &[]);
    }

    #[test]
    fn base_run_precedes_pitr_window() {
        let check = |pitr_window, runs: &[u64], expected: Option<u64>| {
            let runs: Vec<_> = runs.iter().map(|hours| run(*hours, true)).collect();
            let base = retention((0, 0, 0), pitr_window).base(&runs, Timestamp(1000 * 3_600_000));
            assert_eq!(base.map(|run| run.ended.0 / 3_600_000), expected);
        };
        check(45, &[900, 950, 961, 970], Some(950));
        check(500, &[900, 950], Some(900));
        check(0, &[900, 950], Some(950));
        check(0, &[], None);
    }

    #[test]
    fn single_accounts_are_kept_until_the_next_complete_run() {
        let runs = [run(5, false), run(6, true), run(7, false)];
        let kept = retention((1, 0, 0), 0).kept(&runs);
        assert_eq!(kept.into_iter().collect::<Vec<_>>(), runs[1..]);
    }
}
