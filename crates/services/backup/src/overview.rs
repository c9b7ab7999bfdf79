//! Summarizes what can be restored, based on file names.

use mailstore::ClusterId;
use mailstore::time::Timestamp;

use crate::catalog::TimelineFiles;
use crate::error::Result;
use crate::log::contiguous;
use crate::names::{RunName, SegmentName};
use crate::repository::{GroupFiles, Repository};

/// The restorable states of a group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Overview {
    /// Point-in-time recovery windows, oldest first.
    pub pitr_windows: Vec<(Timestamp, Timestamp)>,
    /// Times of complete runs outside those windows, oldest first.
    pub states: Vec<Timestamp>,
    /// Number of accounts in the newest complete run.
    pub accounts: u64,
    /// Number of messages in those accounts.
    pub messages: u64,
    /// Total size of the files in bytes.
    pub bytes: u64,
}

impl Repository {
    /// Returns the other cluster at this destination that has last served users. One without accounts has not.
    pub async fn last_other_cluster(&self) -> Result<Option<ClusterId>> {
        let mut others = Vec::new();
        let mut clusters = self.clusters().await?;
        clusters.retain(|other| other.cluster() != self.cluster());
        for other in clusters {
            if let Some(period) = other.saved_period().await?
                && other.may_have_accounts().await?
            {
                others.push((period, other.cluster()));
            }
        }
        Ok(last_in_service(others))
    }

    /// Returns the time of the cluster's newest backup data, if any.
    pub async fn last_saved(&self) -> Result<Option<Timestamp>> {
        Ok(self.saved_period().await?.map(|(_, last)| last))
    }

    /// Returns the times of the oldest and newest data in the groups' current timelines.
    async fn saved_period(&self) -> Result<Option<Period>> {
        let mut times = Vec::new();
        for group in self.groups().await? {
            let files = self.group(group);
            let Some(line) = files.timelines().await?.pop() else {
                continue;
            };
            let runs = files.runs(line).await?;
            times.extend([runs.first(), runs.last()].into_iter().flatten().map(|run| run.ended));
            times.extend(files.segments(line).await?.last().map(|segment| segment.time));
        }
        Ok(times.iter().copied().min().zip(times.iter().copied().max()))
    }

    /// Returns `false` only if the newest state of every group is readable and has no account.
    async fn may_have_accounts(&self) -> Result<bool> {
        for group in self.groups().await? {
            let state = self.group(group).state_at(None).await;
            if !state.is_ok_and(|state| state.is_none_or(|state| state.accounts().is_empty())) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The first and the last time at which a cluster has saved.
type Period = (Timestamp, Timestamp);

/// Returns the cluster that has saved last, unless it has spent most of its life beside an older one, as a restore drill does.
fn last_in_service<T>(mut clusters: Vec<(Period, T)>) -> Option<T> {
    clusters.sort_by_key(|(period, _)| *period);
    let last = clusters.into_iter().reduce(|older, newer| {
        let (_, ended) = older.0;
        let (began, last) = newer.0;
        let has_succeeded = last.0.saturating_sub(ended.0) > ended.0.saturating_sub(began.0);
        if has_succeeded { newer } else { older }
    });
    last.map(|(_, cluster)| cluster)
}

impl GroupFiles {
    /// Returns what can be restored of the group.
    pub async fn overview(&self) -> Result<Overview> {
        let mut overview = Overview::default();
        for (line, TimelineFiles { runs, segments }) in self.catalog().await?.lines {
            let runs: Vec<RunName> = runs.into_iter().filter(|run| run.is_complete).collect();
            for (since, upto) in spans(&runs, &segments) {
                if since == upto {
                    overview.states.push(since);
                } else {
                    overview.pitr_windows.push((since, upto));
                }
            }
            // Count the accounts of the newest readable run.
            if let Some(newest) = runs.last()
                && let Ok(run) = self.run(line, newest).await
            {
                let active = run.accounts.iter().filter(|account| !account.is_removed);
                overview.accounts = active.clone().count() as u64;
                overview.messages = active.map(|account| account.messages).sum();
            }
        }
        overview.bytes = self.bytes().await?;
        Ok(overview)
    }
}

/// Returns the point-in-time recovery windows. Each extends from a run to the last contiguous entry after it, and
/// merges with the next if there is no gap between them.
fn spans(runs: &[RunName], segments: &[SegmentName]) -> Vec<(Timestamp, Timestamp)> {
    let mut spans: Vec<(Timestamp, Timestamp)> = Vec::new();
    let mut reached = None;
    for run in runs {
        let last = contiguous(segments, run.from).last().copied();
        let upto = last.map_or(run.ended, |last| last.time.max(run.ended));
        match spans.last_mut() {
            Some(span) if reached >= Some(run.from.index) => span.1 = span.1.max(upto),
            _ => spans.push((run.ended, upto)),
        }
        reached = reached.max(Some(last.map_or(run.from.index, |last| last.last.index)));
    }
    spans
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::Position;

    #[test]
    fn drill_that_outlives_production_is_not_taken_for_it() {
        for (others, expected) in [
            (vec![((900, 1010), "drill")], "production"),
            (vec![((500, 600), "drill"), ((1100, 1101), "replacement")], "replacement"),
            (vec![((900, 5000), "migrated")], "migrated"),
        ] {
            let all = others
                .into_iter()
                .chain([((0, 1000), "production")])
                .map(|((first, last), name)| ((Timestamp(first), Timestamp(last)), name));
            assert_eq!(last_in_service(all.collect()), Some(expected));
        }
    }

    #[test]
    fn pitr_window_extends_from_run_to_next_gap() {
        let run = |ended, index| RunName {
            ended: Timestamp(ended),
            from: Position { term: 1, index },
            is_complete: true,
            id: 0,
        };
        let segment = |first, last, time| SegmentName {
            first,
            last: Position { term: 1, index: last },
            time: Timestamp(time),
        };
        let check = |runs: &[RunName], segments: &[SegmentName], expected: &[(u64, u64)]| {
            let spans: Vec<_> =
                spans(runs, segments).into_iter().map(|(since, upto)| (since.0, upto.0)).collect();
            assert_eq!(spans, expected);
        };
        check(&[], &[segment(1, 5, 50)], &[]);
        check(&[run(10, 0)], &[], &[(10, 10)]);
        check(&[run(10, 0), run(90, 0)], &[], &[(10, 90)]);
        check(&[run(10, 0)], &[segment(1, 5, 50), segment(6, 7, 70)], &[(10, 70)]);
        let two = [run(10, 0), run(60, 5)];
        check(&two, &[segment(1, 5, 50), segment(6, 7, 70)], &[(10, 70)]);
        check(&two, &[segment(1, 3, 30), segment(6, 7, 70)], &[(10, 30), (60, 70)]);
        check(&two, &[segment(6, 7, 70)], &[(10, 10), (60, 70)]);
    }
}
