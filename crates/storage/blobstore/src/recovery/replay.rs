//! Replays records into the index, in log order.

use std::collections::{BTreeMap, BTreeSet};

use super::{DamagedRange, OpenReport};
use crate::engine::blob;
use crate::format::{ManifestEntry, RecordKind};
use crate::index::{Blob, Index, Key, Location, Position, keys_after, parts_of};
use crate::scan::{Record, ScanResult};
use crate::segments::{SegmentUse, with_lengths};
use crate::{BlobStoreOptions, Error, Result, SegmentId, SummaryVersion};

/// Number of runs above which a replay merges them. A short replay leaves that to the running store.
const RUNS_MAX: usize = 16;
/// Number of index entries examined at a time.
const PAGE_BLOBS: usize = 1024;

/// The state of a replay.
pub(super) struct Replay {
    pub(super) index: Index,
    pub(super) segments: BTreeMap<SegmentId, SegmentUse>,
    /// The position of the checkpoint from which it started; `None` if it rebuilds the index.
    pub(super) start: Option<Position>,
    damaged: Vec<DamagedRange>,
    /// Summaries whose blob appears later, because compaction has moved it.
    orphans: BTreeMap<Key, (SummaryVersion, Location)>,
    /// Further orphans are dropped, and recomputed on demand.
    orphans_max: usize,
    accepts_missing_segments: bool,
}

impl Replay {
    /// Starts a replay over segments that have not been read yet.
    pub(super) fn new(
        index: Index,
        segments: BTreeMap<SegmentId, SegmentUse>,
        options: &BlobStoreOptions,
    ) -> Self {
        let start = index.writer().position();
        Self {
            index,
            segments,
            start,
            damaged: Vec::new(),
            orphans: BTreeMap::new(),
            orphans_max: options.index_changes_max,
            accepts_missing_segments: options.accepts_missing_segments,
        }
    }

    /// Logs each percent of a replay that spans several segments.
    pub(super) fn log_progress(&self, done: usize, total: usize) {
        let percent = |done: usize| done * 100 / total;
        if total > 1 && done.checked_sub(1).map(percent) != Some(percent(done)) {
            let percent = percent(done);
            let segments = total;
            match self.start {
                None => tracing::info!(percent, segments, "rebuilding the blob index from the segments"),
                Some(_) => tracing::info!(percent, segments, "replaying segments into the blob index"),
            }
        }
    }

    /// Moves the changes to disk if there are many. They must reflect exactly the durable records before `position`.
    pub(super) fn checkpoint_if_due(&self, position: Position) -> Result<()> {
        if !self.index.is_checkpoint_due() {
            return Ok(());
        }
        let mut writer = self.index.writer();
        let mut save = || {
            if let Some(frozen) = writer.freeze(position, with_lengths(&self.segments))? {
                writer.save(frozen)?;
            }
            while writer.run_count() > RUNS_MAX && writer.merge_step()? {}
            Ok(())
        };
        match save() {
            // Only a running store can free space.
            Err(Error::NoSpace) => {
                tracing::warn!("the disk is full; keeping the blob index in memory");
                Ok(())
            }
            saved => saved,
        }
    }

    pub(super) fn damage(&mut self, segment: SegmentId, offset: u64, len: u64) {
        self.damaged.push(DamagedRange { segment, offset, len });
    }

    /// Replays one segment. In the last one (`tail_from` above 0), chunks at or after that offset count only if they
    /// were verified: a manifest may be durable although its write was torn.
    pub(super) fn segment(&mut self, segment: SegmentId, found: ScanResult, tail_from: u64) -> Result<()> {
        for (offset, len) in &found.garbage {
            self.damage(segment, *offset, *len);
        }
        let sound_chunks: BTreeSet<u64> = found
            .records
            .iter()
            .filter(|record| record.header.kind == RecordKind::Chunk && record.intact)
            .map(|record| record.location.offset)
            .collect();
        let is_there = |line: &ManifestEntry| {
            let unchecked = tail_from == 0 || line.segment != segment || line.offset < tail_from;
            unchecked || sound_chunks.contains(&line.offset)
        };
        let mut records = found.records.iter();
        records.try_for_each(|record| self.record(record, &is_there))
    }

    fn record(&mut self, record: &Record, is_there: &dyn Fn(&ManifestEntry) -> bool) -> Result<()> {
        let header = &record.header;
        let key = (header.group, header.blob);
        if !matches!(header.kind, RecordKind::Chunk | RecordKind::ForgetGroup) {
            self.index.load(&key)?;
        }
        match header.kind {
            RecordKind::Body => {
                let mut blob = blob(header.blob_bytes, record.location, header.time, None);
                blob.corrupt = !record.intact;
                self.put(key, blob);
            }
            RecordKind::Manifest => {
                let lines = record.table.as_deref().and_then(ManifestEntry::decode_table);
                let lines = lines.filter(|lines| lines.iter().all(is_there));
                let intact = lines.is_some();
                let parts = Some(parts_of(&lines.unwrap_or_default()));
                let mut blob = blob(header.blob_bytes, record.location, header.time, parts);
                blob.corrupt = !intact;
                self.put(key, blob);
            }
            RecordKind::Touch if record.intact => {
                self.index.write().touch(&key, header.time, record.location.segment);
            }
            RecordKind::Delete if record.intact => self.index.write().remove(&key),
            RecordKind::ForgetGroup if record.intact => {
                self.index.write().forget_group(header.group);
                self.index.writer().release_forgotten()?;
            }
            RecordKind::Summary if record.intact => {
                if self.index.read().get(&key).is_some() {
                    self.index.write().set_summary(&key, header.version, record.location);
                } else if self.orphans.len() < self.orphans_max {
                    self.orphans.insert(key, (header.version, record.location));
                }
            }
            RecordKind::Chunk
            | RecordKind::Touch
            | RecordKind::Delete
            | RecordKind::ForgetGroup
            | RecordKind::Summary => (),
        }
        Ok(())
    }

    fn put(&mut self, key: Key, blob: Blob) {
        let mut index = self.index.write();
        // A corrupt copy must not hide an intact one; the record was either unacknowledged or will be found missing.
        if blob.corrupt && index.present(&key).is_some() {
            return;
        }
        index.put(key, blob);
        if let Some((version, address)) = self.orphans.remove(&key) {
            index.set_summary(&key, version, address);
        }
    }

    /// Completes the index after all records, which end at `end`, and returns the report.
    pub(super) fn finish(&self, end: Position) -> Result<OpenReport> {
        let dropped = self.drop_dangling(end)?;
        let totals = &self.index.read().totals;
        if self.start.is_none() && self.segments.len() > 1 {
            tracing::info!(blobs = totals.blobs(), "rebuilt the blob index");
        }
        Ok(OpenReport {
            damaged: self.damaged.clone(),
            corrupt: totals.corrupt(),
            from_checkpoint: self.start.is_some(),
            dropped,
            blobs: totals.blobs(),
        })
    }

    /// Returns whether the replay continued a checkpoint without a gap, up to the segment `last`.
    fn has_seen_every_deletion(&self, last: SegmentId) -> bool {
        let is_present = |segment| self.segments.contains_key(&SegmentId(segment));
        self.start.is_some_and(|(first, _)| (first.0..=last.0).all(is_present))
    }

    /// Drops entries that point to segments that are gone, and returns their number. Either a segment was lost, or a
    /// blob was deleted and compaction removed both its content and the record of that.
    fn drop_dangling(&self, end: Position) -> Result<u64> {
        let is_gone = |segment: SegmentId| !self.segments.contains_key(&segment);
        let gone: Vec<_> = self.index.read().totals.segments().filter(|used| is_gone(*used)).collect();
        if gone.is_empty() {
            return Ok(0);
        }
        tracing::info!(segments = gone.len(), "searching the blob index for entries of removed segments");
        let mut after = None;
        let mut dropped = 0;
        loop {
            let page = self.index.list(keys_after(after), PAGE_BLOBS)?;
            let Some((last, _)) = page.last() else {
                return Ok(dropped);
            };
            after = Some(*last);
            for (key, blob) in page.iter().filter(|(_, blob)| blob.uses().any(|(used, _)| is_gone(used))) {
                self.index.load(key)?;
                let mut content = blob.uses().filter(|(used, _)| blob.has_content_in(*used));
                if content.any(|(used, _)| is_gone(used)) {
                    if !self.accepts_missing_segments && self.has_seen_every_deletion(end.0) {
                        return Err(Error::MissingSegments(gone));
                    }
                    self.index.write().remove(key);
                    dropped += 1;
                } else {
                    self.index.write().detach(key, is_gone);
                }
            }
            self.checkpoint_if_due(end)?;
        }
    }
}
