//! The manifest of a group: which files it is meant to have.
//!
//! A listing cannot show that the newest run, the end of the log or a whole group is gone. A file enters the manifest after it
//! is written and leaves it before it is pruned, so a manifest may omit files but lists none that should not exist. Two
//! nodes can update it at once during a handover; [`GroupFiles::reconcile_manifest`] repairs that.

use std::collections::{BTreeMap, BTreeSet};

use packs::file::{self, FileWriter, Kind, new_id};
use prost::Message;

use crate::error::{Error, Result};
use crate::names::{RunName, SegmentName, Timeline};
use crate::repository::GroupFiles;
use crate::retention::Retention;
use crate::source::Source;

pub(crate) const MANIFEST: &str = "manifest";

#[derive(Clone, PartialEq, Message)]
struct WireManifest {
    #[prost(uint32, tag = "1")]
    last_group: u32,
    #[prost(message, repeated, tag = "2")]
    lines: Vec<WireTimeline>,
    #[prost(uint32, repeated, tag = "3")]
    retired_groups: Vec<u32>,
}

/// A timeline and its files, identified by file name.
#[derive(Clone, PartialEq, Eq, Message)]
struct WireTimeline {
    #[prost(string, tag = "1")]
    line: String,
    #[prost(string, repeated, tag = "2")]
    runs: Vec<String>,
    #[prost(string, repeated, tag = "3")]
    log_ends: Vec<String>,
    #[prost(uint64, tag = "4")]
    lacking_bodies: u64,
    #[prost(uint64, tag = "5")]
    lacking_at: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Manifest {
    /// The cluster has groups 1 to this one.
    pub(crate) last_group: u32,
    /// The groups up to `last_group` that were removed before they had any account.
    pub(crate) retired_groups: BTreeSet<u32>,
    pub(crate) lines: BTreeMap<Timeline, RecordedTimeline>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RecordedTimeline {
    pub(crate) runs: BTreeSet<RunName>,
    /// The first and the last log file. The indexes in their names reveal a gap in between.
    pub(crate) log_ends: Vec<SegmentName>,
    /// How many bodies the last incomplete run or log file could not read. It tells the group's next leader to try again.
    pub(crate) lacking_bodies: u64,
    /// The log index from which a run covers those bodies.
    lacking_at: u64,
}

impl Manifest {
    pub(crate) fn log_end(&self, line: Timeline) -> Option<SegmentName> {
        self.lines.get(&line)?.log_ends.last().copied()
    }

    pub(crate) fn add_run(&mut self, line: Timeline, run: RunName) {
        self.lines.entry(line).or_default().runs.insert(run);
    }

    /// Records how many bodies the state at a log index lacks. An earlier state says nothing about the bodies of a later one.
    pub(crate) fn set_lacking_bodies(&mut self, line: Timeline, index: u64, count: u64) {
        let recorded = self.lines.entry(line).or_default();
        if count > 0 {
            recorded.lacking_bodies = count;
            recorded.lacking_at = recorded.lacking_at.max(index);
        } else if index >= recorded.lacking_at {
            recorded.lacking_bodies = 0;
            recorded.lacking_at = 0;
        }
    }

    pub(crate) fn add_segment(&mut self, line: Timeline, segment: SegmentName) {
        let ends = &mut self.lines.entry(line).or_default().log_ends;
        let all = ends.iter().copied().chain([segment]);
        let first = all.clone().min();
        let last = all.max_by_key(|segment| segment.last.index);
        *ends = first.into_iter().chain(last).collect();
    }

    /// Forgets the runs that have expired, given the existing ones that are kept. A missing run stays listed for as long as
    /// it would have been kept.
    pub(crate) fn retain_runs(&mut self, retention: &Retention, kept: &BTreeSet<RunName>) {
        let all: BTreeSet<RunName> =
            self.lines.values().flat_map(|line| &line.runs).chain(kept).copied().collect();
        let due = retention.kept(&all.into_iter().collect::<Vec<_>>());
        for line in self.lines.values_mut() {
            line.runs.retain(|run| kept.contains(run) || due.contains(run));
        }
    }

    /// Forgets the log files that have expired, given the existing ones that are kept.
    pub(crate) fn retain_segments(
        &mut self,
        kept: &[(Timeline, SegmentName)],
        is_needed: impl Fn(Timeline, &SegmentName) -> bool,
    ) {
        for (line, recorded) in &mut self.lines {
            recorded.log_ends.retain(|segment| is_needed(*line, segment));
        }
        for (line, segment) in kept {
            self.add_segment(*line, *segment);
        }
        self.lines.retain(|_, line| !line.runs.is_empty() || !line.log_ends.is_empty());
    }

    fn encode(&self) -> Vec<u8> {
        let lines = self.lines.iter().map(|(line, recorded)| WireTimeline {
            line: line.to_string(),
            runs: recorded.runs.iter().map(ToString::to_string).collect(),
            log_ends: recorded.log_ends.iter().map(ToString::to_string).collect(),
            lacking_bodies: recorded.lacking_bodies,
            lacking_at: recorded.lacking_at,
        });
        let wire = WireManifest {
            last_group: self.last_group,
            retired_groups: self.retired_groups.iter().copied().collect(),
            lines: lines.collect(),
        };
        wire.encode_to_vec()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let wire = WireManifest::decode(bytes).ok()?;
        let lines = wire.lines.iter().map(|wire| {
            let runs = wire.runs.iter().map(|name| RunName::parse(name));
            let log_ends = wire.log_ends.iter().map(|name| SegmentName::parse(name));
            let recorded = RecordedTimeline {
                runs: runs.collect::<Option<_>>()?,
                log_ends: log_ends.collect::<Option<_>>()?,
                lacking_bodies: wire.lacking_bodies,
                lacking_at: wire.lacking_at,
            };
            Some((Timeline::parse(&wire.line)?, recorded))
        });
        Some(Self {
            last_group: wire.last_group,
            retired_groups: wire.retired_groups.iter().copied().collect(),
            lines: lines.collect::<Option<_>>()?,
        })
    }
}

impl GroupFiles {
    pub(crate) async fn manifest(&self) -> Result<Manifest> {
        let (_, frames) = file::read(self.key(), Kind::Manifest, MANIFEST, self.get(MANIFEST).await?)?;
        let manifest = frames.first().and_then(|frame| Manifest::decode(frame));
        manifest.ok_or_else(|| Error::damaged(MANIFEST, "content"))
    }

    /// Returns how many bodies a timeline was last found to lack; zero once a run has saved all.
    pub async fn lacking_bodies(&self, line: Timeline) -> Result<u64> {
        match self.manifest().await {
            Err(error) if error.is_loss() => Ok(0),
            manifest => Ok(manifest?.lines.get(&line).map_or(0, |line| line.lacking_bodies)),
        }
    }

    /// Changes the manifest. A missing or damaged one is rebuilt from a listing if the `source` knows the groups, and else left so.
    /// Returns whether it was written.
    pub(crate) async fn update_manifest(
        &self,
        source: Option<&dyn Source>,
        change: impl FnOnce(&mut Manifest),
    ) -> Result<bool> {
        let last_group = source.and_then(Source::last_group);
        let _guard = self.manifest_lock().lock().await;
        let stored = match self.manifest().await {
            Err(error) if error.is_loss() => None,
            stored => Some(stored?),
        };
        let mut manifest = match (&stored, last_group) {
            (Some(stored), _) => stored.clone(),
            (None, Some(_)) => self.manifest_from_listing().await?,
            (None, None) => return Ok(false),
        };
        manifest.last_group = manifest.last_group.max(last_group.map_or(0, |group| group.0));
        let retired = source.map(Source::retired_groups).unwrap_or_default();
        manifest.retired_groups.extend(retired.iter().map(|group| group.0));
        change(&mut manifest);
        if stored.as_ref() == Some(&manifest) {
            return Ok(false);
        }
        let file = FileWriter::new(self.key(), Kind::Manifest, new_id());
        self.put(MANIFEST, file.finish(&manifest.encode())).await?;
        Ok(true)
    }

    async fn manifest_from_listing(&self) -> Result<Manifest> {
        let mut manifest = Manifest::default();
        for line in self.timelines().await? {
            for run in self.runs(line).await? {
                manifest.add_run(line, run);
            }
            for segment in self.segments(line).await? {
                manifest.add_segment(line, segment);
            }
        }
        Ok(manifest)
    }
}
