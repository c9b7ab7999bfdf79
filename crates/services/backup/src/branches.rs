//! Keeps one history in a timeline that two copies of a cluster have extended before either noticed the other.
//!
//! Successive leaders may save the same entries, so log files that overlap are a *fork* only if their entries differ. Each of the two
//! then begins a *branch*, which its [links](Link) continue. Readers follow the branch whose writers have not yielded.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mailstore::BlobId;
use mailstore::log_tail::Fingerprint;

use crate::catalog::TimelineFiles;
use crate::error::{Damage, Result};
use crate::log::Link;
use crate::names::{RunName, SegmentName, Timeline};
use crate::repository::{GroupFiles, Takeovers, WriterId};

/// Runs that ended further from a branch than this are not read to find their writer.
const RUN_DISTANCE_MAX: Duration = Duration::from_hours(24);

/// How many of the files after a branch's end are read to find its next one.
const SUCCESSORS_READ_MAX: usize = 8;

/// What is compared of a log file.
struct Outline {
    link: Link,
    entries: BTreeMap<u64, (Fingerprint, Vec<BlobId>)>,
}

/// A chain of log files, as far as it has been followed.
struct Branch {
    /// The branch's log files, each with its writer. There is at least one.
    files: Vec<(SegmentName, Option<WriterId>)>,
    is_whole: bool,
}

impl Branch {
    fn last_index(&self) -> u64 {
        self.files.last().map_or(0, |(name, _)| name.last.index)
    }

    fn has_yielded(&self, takeovers: &Takeovers) -> bool {
        self.files.iter().any(|(_, writer)| takeovers.has_yielded(*writer))
    }
}

/// The search for forks in one timeline.
struct Search<'a> {
    group: &'a GroupFiles,
    line: Timeline,
    files: &'a mut TimelineFiles,
    /// `None` for a file that is damaged or missing, which its readers report.
    outlines: BTreeMap<SegmentName, Option<Outline>>,
}

impl GroupFiles {
    /// Drops the files that a writer which has yielded has added to a timeline after a fork. Where that does not decide a fork, the log
    /// gets a gap, and the damage is returned.
    pub(crate) async fn keep_one_branch(
        &self,
        line: Timeline,
        files: &mut TimelineFiles,
    ) -> Result<Vec<Damage>> {
        files.segments.sort_unstable();
        files.segments.dedup();
        let mut search = Search { group: self, line, files, outlines: BTreeMap::new() };
        let mut undecided = Vec::new();
        while let Some((index, roots)) = search.next_fork().await? {
            if !search.decide(index, roots).await? {
                let detail = format!(
                    "two copies of the cluster have written different entries from {index} on, and it is unknown which one is real; \
                     stop the copy, and run `facteur backup`"
                );
                undecided.push(self.damage(&format!("lines/{line}/log"), detail));
            }
        }
        Ok(undecided)
    }
}

impl Search<'_> {
    async fn outline(&mut self, name: SegmentName) -> Result<Option<&Outline>> {
        if !self.outlines.contains_key(&name) {
            let outline = match self.group.whole_segment(self.line, &name).await {
                Err(error) if error.is_loss() => None,
                segment => {
                    let segment = segment?;
                    let entries = segment.entries.iter().map(|saved| {
                        let entry = saved.entry()?;
                        Ok((saved.index, (Fingerprint::of(&entry), entry.command.new_blobs())))
                    });
                    Some(Outline { link: segment.link, entries: entries.collect::<Result<_>>()? })
                }
            };
            self.outlines.insert(name, outline);
        }
        Ok(self.outlines.get(&name).and_then(Option::as_ref))
    }

    /// Returns the first two files that differ, and the index at which they do.
    async fn next_fork(&mut self) -> Result<Option<(u64, [SegmentName; 2])>> {
        let mut later = &self.files.segments.clone()[..];
        while let [one, rest @ ..] = later {
            for other in rest.iter().take_while(|other| other.first <= one.last.index) {
                let Some(ours) = self.outline(*one).await?.map(|outline| outline.entries.clone()) else {
                    break;
                };
                let Some(theirs) = self.outline(*other).await? else {
                    continue;
                };
                let shared = other.first..=one.last.index.min(other.last.index);
                let indexes = ours.keys().chain(theirs.entries.keys());
                let differing = indexes
                    .filter(|index| shared.contains(index) && ours.get(index) != theirs.entries.get(index));
                if let Some(index) = differing.min() {
                    return Ok(Some((*index, [*one, *other])));
                }
            }
            later = rest;
        }
        Ok(None)
    }

    /// Adds the next file to a branch, or finds that it is whole.
    async fn extend(&mut self, branch: &mut Branch) -> Result<()> {
        let first = branch.last_index() + 1;
        let writer = branch.files.last().and_then(|(_, writer)| *writer);
        let later = self.files.segments.partition_point(|name| name.first < first);
        let candidates = self.files.segments.iter().skip(later).take(SUCCESSORS_READ_MAX);
        for name in candidates.copied().collect::<Vec<_>>() {
            let link = self.outline(name).await?.map(|outline| outline.link);
            // A file in between may be lost.
            let follows = |link: &Link| {
                link.writer == writer || (name.first == first && link.previous_writer == writer)
            };
            if let Some(link) = link.filter(|link| writer.is_some() && follows(link)) {
                branch.files.push((name, link.writer));
                return Ok(());
            }
        }
        branch.is_whole = true;
        Ok(())
    }

    async fn branch_from(&mut self, root: SegmentName) -> Result<Branch> {
        let writer = self.outline(root).await?.and_then(|outline| outline.link.writer);
        Ok(Branch { files: vec![(root, writer)], is_whole: false })
    }

    /// Removes a fork, and returns whether one of its branches remains.
    async fn decide(&mut self, index: u64, [one, other]: [SegmentName; 2]) -> Result<bool> {
        let takeovers = &self.group.takeovers().await?;
        let mut short = self.branch_from(one).await?;
        let mut long = self.branch_from(other).await?;
        // The real cluster's branch may have days of files, so it is followed only as far as the other one.
        while !short.is_whole {
            if short.last_index() > long.last_index() {
                std::mem::swap(&mut short, &mut long);
            }
            self.extend(&mut short).await?;
        }
        while !short.has_yielded(takeovers) && !long.is_whole {
            self.extend(&mut long).await?;
        }
        match (short.has_yielded(takeovers), long.has_yielded(takeovers)) {
            (true, false) => self.discard(&short, index).await.map(|()| true),
            (false, true) => self.discard(&long, index).await.map(|()| true),
            (true, true) | (false, false) => {
                self.leave_gap(&short, &long);
                Ok(false)
            }
        }
    }

    async fn discard(&mut self, branch: &Branch, index: u64) -> Result<()> {
        let (names, writers): (BTreeSet<_>, BTreeSet<_>) = branch.files.iter().copied().unzip();
        self.files.segments.retain(|name| !names.contains(name));
        let is_near = |run: &RunName| {
            names.iter().map(|name| name.time).any(|time| {
                (time.before(RUN_DISTANCE_MAX)..time.after(RUN_DISTANCE_MAX)).contains(&run.ended)
            })
        };
        for name in self.files.runs.clone().into_iter().filter(is_near) {
            let run = match self.group.run(self.line, &name).await {
                Err(error) if error.is_loss() => continue,
                run => run?,
            };
            let follows_fork =
                name.from.index >= index || run.accounts.iter().any(|account| account.index >= index);
            if follows_fork && writers.contains(&run.writer) {
                self.files.runs.retain(|kept| *kept != name);
            }
        }
        Ok(())
    }

    /// Replaces the files in which two branches overlap. A later run makes the rest of the longer one usable.
    fn leave_gap(&mut self, short: &Branch, long: &Branch) {
        let names: BTreeSet<_> = short
            .files
            .iter()
            .chain(&long.files)
            .map(|(name, _)| *name)
            .filter(|name| name.first <= short.last_index())
            .collect();
        let last = names.iter().max_by_key(|name| name.last.index);
        let gap = names
            .first()
            .zip(last)
            .map(|(first, last)| SegmentName { first: first.first, ..*last }.into_gap());
        self.files.segments.retain(|name| !names.contains(name));
        self.files.segments.extend(gap);
        self.files.segments.sort_unstable();
    }
}
