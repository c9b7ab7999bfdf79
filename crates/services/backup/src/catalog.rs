//! The runs and log files that a group should have: those that exist, those in its manifest, and gaps in the log.
//!
//! `backup list`, `backup verify` and `restore` all start from here. A missing file is thus noticed exactly as a damaged one
//! is: by failing to read it.

use std::collections::BTreeMap;

use mailstore::time::Timestamp;

use crate::error::{Damage, Error, Result};
use crate::manifest::{MANIFEST, Manifest};
use crate::names::{Position, RunName, SegmentName, Timeline};
use crate::repository::{GroupFiles, Takeovers};

#[derive(Debug, Default)]
pub(crate) struct Catalog {
    pub(crate) lines: BTreeMap<Timeline, TimelineFiles>,
    /// The cluster's highest group according to the manifest.
    pub(crate) last_group: Option<u32>,
    /// Why the manifest could not be read.
    pub(crate) manifest_damage: Option<Damage>,
    /// Whether nodes that a recovery had abandoned have written files since. Their runs are left out.
    pub(crate) has_superseded: bool,
    /// Set if the catalog has only an abandoned history, up to this index. Its runs are then ordered by position.
    pub(crate) last_index: Option<u64>,
    /// Where two copies of the cluster have written, and it is unknown which to follow.
    pub(crate) undecided: Vec<Damage>,
}

/// Both lists are sorted in ascending order.
#[derive(Debug, Default)]
pub(crate) struct TimelineFiles {
    pub(crate) runs: Vec<RunName>,
    pub(crate) segments: Vec<SegmentName>,
}

impl GroupFiles {
    pub(crate) async fn catalog(&self) -> Result<Catalog> {
        let mut catalog = self.all_files().await?;
        catalog.drop_superseded(&self.takeovers().await?);
        catalog.normalize();
        Ok(catalog)
    }

    /// Returns the files of all histories, which have yet to be [normalized](Catalog::normalize).
    pub(crate) async fn all_files(&self) -> Result<Catalog> {
        let mut catalog = Catalog::default();
        // Read the manifest first, so the listing includes every file written before the manifest's newest.
        let manifest = match self.manifest().await {
            Ok(manifest) => {
                catalog.last_group = Some(manifest.last_group);
                manifest
            }
            Err(error) => {
                catalog.manifest_damage = Some(self.damage_from(MANIFEST, error)?);
                Manifest::default()
            }
        };
        for line in self.timelines().await? {
            let runs = self.runs(line).await?;
            let segments = self.segments(line).await?;
            catalog.lines.insert(line, TimelineFiles { runs, segments });
        }
        if catalog.manifest_damage.is_some() {
            self.add_lost_log_starts(&mut catalog).await?;
        }
        for (line, recorded) in manifest.lines {
            let files = catalog.lines.entry(line).or_default();
            files.runs.extend(recorded.runs);
            files.segments.extend(recorded.log_ends);
        }
        for (line, files) in &mut catalog.lines {
            catalog.undecided.extend(self.keep_one_branch(*line, files).await?);
        }
        Ok(catalog)
    }

    /// Describes what is wrong with a file of the group.
    pub(crate) fn damage(&self, name: &str, detail: impl ToString) -> Damage {
        Damage { file: self.full_name(name), detail: detail.to_string() }
    }

    /// Describes a failure to read a file as damage. Returns the error itself if it says nothing about the file.
    pub(crate) fn damage_from(&self, name: &str, error: Error) -> Result<Damage> {
        match error {
            Error::Missing { .. } => Ok(self.damage(name, "missing")),
            Error::Damaged { detail, .. } => Ok(self.damage(name, format!("damaged ({detail})"))),
            error => Err(error),
        }
    }
}

impl Catalog {
    pub(crate) fn normalize(&mut self) {
        let newest = self.lines.keys().next_back().copied();
        for (line, files) in &mut self.lines {
            files.normalize(Some(*line) == newest);
        }
    }

    fn drop_superseded(&mut self, takeovers: &Takeovers) {
        let succession = takeovers.succession(&self.runs());
        self.lines.retain(|_, files| {
            let count = files.runs.len();
            files.runs.retain(|run| !succession.supersedes(run.from.term, run.ended));
            let mut segments = files.segments.iter();
            let is_superseded = files.runs.len() < count
                || segments.any(|segment| succession.supersedes(segment.last.term, segment.time));
            self.has_superseded |= is_superseded;
            !(is_superseded && files.runs.is_empty())
        });
    }

    /// Describes what cannot be checked if the manifest cannot be read.
    pub(crate) fn unchecked(&self) -> Option<Damage> {
        let mut damage = self.manifest_damage.clone()?;
        let (_, files) = self.lines.last_key_value()?;
        let end = files
            .runs
            .iter()
            .map(|run| run.from.index)
            .chain(files.segments.iter().map(|segment| segment.last.index))
            .max()
            .unwrap_or_default();
        damage.detail = format!(
            "{}; not checked: whether a run has been lost, or a log file after entry {end}",
            damage.detail
        );
        for (first, last) in self.lines.values().filter_map(TimelineFiles::unlogged_entries) {
            let range =
                format!("; not checked: whether the log of entries {first} to {last} was pruned or lost");
            damage.detail.push_str(&range);
        }
        Some(damage)
    }

    /// Returns whether a time is in a gap between the log that follows a run and the next complete run.
    pub(crate) fn is_in_gap(&self, line: Timeline, run: &RunName, at: Timestamp) -> bool {
        let log = self.log_after(line, run);
        let end = log.iter().map(|segment| segment.last.index).max();
        let next = self.runs().into_iter().rfind(|(_, next)| next.is_complete && next.ended > at);
        at > run.ended
            && log.iter().all(|segment| segment.time < at)
            && next.is_some_and(|(_, next)| next.from.index > end.unwrap_or(run.from.index))
    }

    /// Returns all runs, the newest first.
    pub(crate) fn runs(&self) -> Vec<(Timeline, RunName)> {
        let mut runs: Vec<_> =
            self.lines.iter().flat_map(|(line, files)| files.runs.iter().map(|run| (*line, *run))).collect();
        runs.sort_unstable_by_key(|(_, run)| std::cmp::Reverse(*run));
        if self.last_index.is_some() {
            runs.sort_by_key(|(line, run)| std::cmp::Reverse((*line, run.from.index)));
        }
        runs
    }

    /// Returns whether the entries that the group saves next can be applied to a run.
    pub(crate) fn has_growing_log(&self, line: Timeline, run: &RunName) -> bool {
        self.lines.last_key_value().is_some_and(|(newest, files)| {
            let is_unsaved = files.segments.iter().all(|segment| segment.last.index <= run.from.index);
            *newest == line && (is_unsaved || !self.log_after(line, run).is_empty())
        })
    }

    /// Returns the log files that follow a run; none if they have been pruned.
    pub(crate) fn log_after(&self, line: Timeline, run: &RunName) -> Vec<SegmentName> {
        let segments = self.lines.get(&line).into_iter().flat_map(|files| &files.segments);
        let mut later: Vec<_> =
            segments.filter(|segment| segment.last.index > run.from.index).copied().collect();
        if later.first().is_some_and(|next| next.first > run.from.index + 1) {
            later.clear();
        }
        later
    }
}

impl TimelineFiles {
    /// Returns the last position that one of its files names.
    pub(crate) fn end(&self) -> Option<Position> {
        let logged = self.segments.iter().filter(|segment| !segment.is_gap()).map(|segment| segment.last);
        self.runs.iter().map(|run| run.from).chain(logged).max()
    }

    /// Returns the first and last entry that lie between complete runs and before the first log file.
    fn unlogged_entries(&self) -> Option<(u64, u64)> {
        let positions = self.runs.iter().filter(|run| run.is_complete).map(|run| run.from.index);
        let oldest = positions.clone().min()?;
        let newest = positions.max()?;
        let log_start = self.segments.first().map_or(u64::MAX, |segment| segment.first);
        let last = newest.min(log_start.saturating_sub(1));
        (oldest < last).then(|| (oldest + 1, last))
    }

    /// Sorts the names and adds a placeholder for each gap in the log.
    fn normalize(&mut self, is_newest: bool) {
        self.runs.sort_unstable();
        self.runs.dedup();
        self.segments.sort_unstable();
        self.segments.dedup();
        // Pruning removes the start of a log, but never entries after the newest complete run.
        let newest_run = self.runs.iter().rfind(|run| run.is_complete && is_newest);
        let mut reached = None;
        for segment in std::mem::take(&mut self.segments) {
            let expected = reached.or(newest_run.map(|run| run.from.index));
            if let Some(expected) = expected.filter(|expected| segment.first > expected.saturating_add(1)) {
                self.segments.push(SegmentName::gap(expected, &segment));
            }
            reached = reached.max(Some(segment.last.index));
            self.segments.push(segment);
        }
    }
}
