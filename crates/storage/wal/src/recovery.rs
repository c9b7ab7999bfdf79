//! Recovery: reads and verifies the whole log, and changes nothing until all of it is known to be consistent.

mod replay;

use std::ops::Range;
use std::sync::Arc;

use disk::{Disk, DiskFile, DiskPath};
use parking_lot::RwLock;

use crate::damage::{Damage, DamageReason, DamageReport};
use crate::format::{
    BatchHeader, BatchScan, FRAME_BYTES_MIN, frames_without_header, next_header, scan_batch,
};
use crate::index::{Index, SegmentUse};
use crate::log::{SegmentStore, Wal};
use crate::segment::{
    HeaderScan, SEGMENT_HEADER_BYTES, SegmentHeader, base_path, parse_base_name, parse_segment_name,
    segment_path,
};
use crate::watermark::{Synced, Watermark};
use crate::{BatchNumber, Error, Result, SegmentId, WalOptions};
use replay::Replay;

impl Wal {
    /// Opens the log in `dir`, creating an empty one if there is none, and starts a new segment.
    ///
    /// Truncates the torn tail of a write interrupted by a kill or power loss; that write was never acknowledged.
    /// Complete batches are made durable before they can be read.
    ///
    /// # Errors
    /// [`Error::Damaged`] if durable bytes are lost or unreadable. The disk is then left unchanged, and
    /// [`crate::RepairPlan`] reports what can be salvaged.
    pub fn open(disk: Arc<dyn Disk>, dir: DiskPath, options: WalOptions) -> Result<Self> {
        disk.create_dir_all(&dir)?;
        let log_scan = RecoveryScan::take(&*disk, &dir)?;
        if let Some(report) = log_scan.report() {
            return Err(Error::Damaged(Box::new(report)));
        }
        log_scan.remove_obsolete(&*disk, &dir)?;
        // A killed process may have created the newest segment without syncing the directory.
        disk.sync_dir(&dir)?;
        log_scan.truncate_and_sync_tail()?;
        let next_segment = log_scan.next_segment;
        let previous = log_scan.end;
        let store = log_scan.into_store(disk, dir, options)?;
        Self::start(store, next_segment, previous)
    }
}

/// The result of scanning the log's files.
#[derive(Debug)]
pub(crate) struct RecoveryScan {
    pub(crate) replay: Replay,
    /// Segments that a repair has superseded, or that belong to an incomplete repair.
    obsolete: Vec<SegmentId>,
    /// The last segment and where its last batch ends.
    end: Option<(SegmentId, u64)>,
    /// The offset of the last complete batch in its segment.
    last_batch: u64,
    pub(crate) next_segment: SegmentId,
    synced: Option<Synced>,
    pub(crate) bases: Vec<SegmentId>,
}

/// A segment file before its batches are read.
struct SegmentFile {
    id: SegmentId,
    file: Arc<dyn DiskFile>,
    header: HeaderScan,
}

impl SegmentFile {
    fn header(&self) -> Option<SegmentHeader> {
        match self.header {
            HeaderScan::Valid(header) => Some(header),
            HeaderScan::Invalid | HeaderScan::UnknownVersion(_) => None,
        }
    }
}

impl RecoveryScan {
    /// Reads and verifies everything, changing nothing.
    pub(crate) fn take(disk: &dyn Disk, dir: &DiskPath) -> Result<Self> {
        let names = disk.list(dir)?;
        let synced = Watermark::read(disk, dir)?;
        let mut bases: Vec<_> = names.iter().filter_map(|name| parse_base_name(name)).collect();
        bases.sort_unstable();
        let mut ids: Vec<_> = names.iter().filter_map(|name| parse_segment_name(name)).collect();
        ids.sort_unstable();
        let next_segment = SegmentId(ids.last().map_or(0, |id| id.0).max(newest(synced)).saturating_add(1));
        let mut candidates = Vec::with_capacity(ids.len());
        for id in ids {
            candidates.push(read_candidate(disk, dir, id)?);
        }
        let base = bases.last().copied();
        let mut obsolete = Vec::new();
        let mut kept = Vec::new();
        for candidate in candidates {
            if is_obsolete(&candidate, base) { obsolete.push(candidate.id) } else { kept.push(candidate) }
        }
        if let Some(last) = kept.last()
            && is_unfinished(last, synced)?
        {
            obsolete.push(last.id);
            kept.pop();
        }
        let mut log_scan = Self {
            replay: Replay::default(),
            obsolete,
            end: None,
            last_batch: SEGMENT_HEADER_BYTES,
            next_segment,
            synced,
            bases,
        };
        for candidate in &kept {
            log_scan.replay.index.entries_max += candidate.file.len()? / FRAME_BYTES_MIN;
        }
        log_scan.replay_segments(&kept)?;
        Ok(log_scan)
    }

    fn replay_segments(&mut self, candidates: &[SegmentFile]) -> Result<()> {
        for (position, candidate) in candidates.iter().enumerate() {
            let next = candidates.get(position + 1);
            let sealed_end = next
                .and_then(SegmentFile::header)
                .and_then(|header| header.previous)
                .filter(|(previous, _)| *previous == candidate.id)
                .map(|(_, end)| end);
            let bytes = read_whole(&*candidate.file)?;
            self.enter(candidate, bytes.len() as u64);
            let end = self.replay_batches(candidate.id, &bytes, sealed_end);
            if let Some(segment) = self.replay.index.segments.get_mut(&candidate.id) {
                segment.bytes = end;
            }
            match sealed_end {
                Some(sealed) if end < sealed => {
                    self.damage(candidate.id, end, sealed - end, DamageReason::BeforeValidData);
                    self.salvage(candidate.id, &bytes, end);
                    self.replay.expected = None;
                }
                Some(_) | None => (),
            }
            if next.is_none() {
                self.end = Some((candidate.id, end));
                self.check_end(Some(&bytes));
            }
        }
        if candidates.is_empty() {
            self.check_end(None);
        }
        self.replay.finish();
        Ok(())
    }

    /// Registers a segment and checks that its header continues the batch sequence.
    fn enter(&mut self, candidate: &SegmentFile, len: u64) {
        let used = SegmentUse { file: Arc::clone(&candidate.file), bytes: len, live_bytes: 0 };
        self.replay.index.segments.insert(candidate.id, used);
        let Some(header) = candidate.header() else {
            self.damage(candidate.id, 0, SEGMENT_HEADER_BYTES, DamageReason::SegmentHeader);
            self.replay.count_lost_records(0);
            return;
        };
        let found = header.first_batch;
        if let Some(expected) = self.replay.expected.filter(|expected| *expected != found) {
            self.damage(candidate.id, 0, 0, DamageReason::MissingBatches { expected, found });
        }
        self.replay.expected = Some(found);
    }

    /// Replays the batches of one segment and returns where the last valid one ends.
    fn replay_batches(&mut self, segment: SegmentId, bytes: &[u8], sealed_end: Option<u64>) -> u64 {
        let limit = sealed_end.unwrap_or(u64::MAX).min(bytes.len() as u64);
        let bytes = bytes.get(..usize::try_from(limit).unwrap_or(usize::MAX)).unwrap_or(bytes);
        let mut at = SEGMENT_HEADER_BYTES;
        let mut end = SEGMENT_HEADER_BYTES;
        self.last_batch = at;
        while at < limit {
            let scan = scan_batch(bytes, segment, at);
            let search_from = match scan {
                BatchScan::Whole(header, frames) if self.replay.may_follow(header.number) => {
                    if let Some(expected) = self.replay.expected.filter(|number| *number != header.number) {
                        let found = header.number;
                        self.damage(segment, at, 0, DamageReason::MissingBatches { expected, found });
                    }
                    self.replay.batch(segment, header.number, &frames);
                    self.last_batch = at;
                    at += header.padded_bytes();
                    end = at;
                    continue;
                }
                // Skip the batch's own extent, where payload could imitate a header.
                BatchScan::Whole(header, _) | BatchScan::Broken(header, _) => at + header.padded_bytes(),
                BatchScan::Absent => at + 1,
            };
            let Some(next) = next_header(bytes, segment, search_from, self.replay.newest) else {
                break;
            };
            self.damage(segment, at, next.offset - at, DamageReason::BeforeValidData);
            self.salvage_before(next, bytes, at);
            self.replay.expected = None;
            at = next.offset;
        }
        end
    }

    /// Replays what is valid between `at` and the next batch. If that was a single batch, it is known how many records are lost.
    fn salvage_before(&mut self, next: BatchHeader, bytes: &[u8], at: u64) {
        let segment = next.segment;
        let only = self.replay.expected.filter(|number| number.0.checked_add(1) == Some(next.number.0));
        match (scan_batch(bytes, segment, at), only) {
            (BatchScan::Broken(header, frames), Some(number)) if header.number == number => {
                self.replay.count_lost_records(u64::from(header.frames).saturating_sub(frames.len() as u64));
                self.replay.broken_batch(segment, number, &frames);
            }
            (BatchScan::Absent, Some(number)) => {
                if let Some(frames) = frames_without_header(bytes, at, next.offset) {
                    self.replay.count_lost_records(0);
                    self.replay.batch(segment, number, &frames);
                }
            }
            _ => self.salvage(segment, bytes, at),
        }
    }

    /// Replays the individually valid records of a corrupt batch.
    fn salvage(&mut self, segment: SegmentId, bytes: &[u8], at: u64) {
        if let BatchScan::Broken(header, frames) = scan_batch(bytes, segment, at)
            && self.replay.may_follow(header.number)
        {
            self.replay.broken_batch(segment, header.number, &frames);
        }
    }

    /// Checks the end of the log against the watermark.
    fn check_end(&mut self, last_segment: Option<&[u8]>) {
        let Some(synced) = self.synced else { return };
        if self.replay.newest.is_some_and(|newest| newest >= synced.batch) {
            return;
        }
        let (segment, offset) = self.end.unwrap_or((synced.segment, 0));
        let len = last_segment.map_or(0, |bytes| (bytes.len() as u64).saturating_sub(offset));
        self.damage(segment, offset, len, DamageReason::MissingSynced { synced: synced.batch });
        if let Some(bytes) = last_segment {
            self.salvage(segment, bytes, offset);
        }
    }

    fn damage(&mut self, segment: SegmentId, offset: u64, len: u64, reason: DamageReason) {
        self.replay.damages.push(Damage { segment, offset, len, reason });
    }

    /// Returns the corruption found, if any.
    pub(crate) fn report(&self) -> Option<DamageReport> {
        if self.replay.damages.is_empty() {
            return None;
        }
        Some(DamageReport { damages: self.replay.damages.clone(), groups: self.replay.group_damages() })
    }

    /// Removes segments that a repair has superseded or never completed, and a segment whose creation was interrupted.
    pub(crate) fn remove_obsolete(&self, disk: &dyn Disk, dir: &DiskPath) -> Result<()> {
        for segment in &self.obsolete {
            disk.remove(&segment_path(dir, *segment)?)?;
            disk.sync_dir(dir)?;
            tracing::info!(
                segment = segment.0,
                "deleted a log segment that a repair or its creation left unfinished"
            );
        }
        let newest = self.bases.last();
        for base in self.bases.iter().filter(|base| Some(*base) != newest) {
            disk.remove(&base_path(dir, *base)?)?;
        }
        Ok(())
    }

    /// Truncates the torn tail and the preallocated space of the last segment, and makes the rest durable: the next
    /// segment asserts that everything before it is, and a killed process may have written a batch without syncing it.
    /// If the sync of that batch failed, another sync alone does nothing, because the kernel has marked the unwritten
    /// pages clean. So the header and the last batch, the only parts in doubt, are rewritten.
    fn truncate_and_sync_tail(&self) -> Result<()> {
        let Some((segment, end)) = self.end else {
            return Ok(());
        };
        let Some(used) = self.replay.index.segments.get(&segment) else {
            return Ok(());
        };
        let found = used.file.len()?;
        if found > end {
            used.file.set_len(end)?;
        }
        // The padding of the last batch may extend past the end of the file.
        let end = end.min(found);
        rewrite(&*used.file, 0..SEGMENT_HEADER_BYTES.min(end))?;
        rewrite(&*used.file, self.last_batch.min(end)..end)?;
        used.file.sync_data()?;
        Ok(())
    }

    pub(crate) fn into_store(
        self,
        disk: Arc<dyn Disk>,
        dir: DiskPath,
        options: WalOptions,
    ) -> Result<SegmentStore> {
        let watermark = Watermark::open(&*disk, &dir)?;
        let newest = self.replay.newest.max(self.synced.map(|synced| synced.batch));
        let next_batch = BatchNumber(newest.map_or(0, |newest| newest.0).saturating_add(1));
        let index = Arc::new(RwLock::new(Index { last_batch: next_batch.0 - 1, ..self.replay.index }));
        Ok(SegmentStore { disk, dir, options, index, next_batch, watermark, repair: None })
    }
}

fn newest(synced: Option<Synced>) -> u64 {
    synced.map_or(0, |synced| synced.segment.0)
}

/// Rewrites a range of a file with its current contents.
fn rewrite(file: &dyn DiskFile, part: Range<u64>) -> Result<()> {
    let length = usize::try_from(part.end - part.start).unwrap_or(usize::MAX);
    let mut bytes = vec![0; length];
    file.read_exact_at(&mut bytes, part.start)?;
    Ok(file.write_all_at(&bytes, part.start)?)
}

fn read_candidate(disk: &dyn Disk, dir: &DiskPath, id: SegmentId) -> Result<SegmentFile> {
    let file = disk.open(&segment_path(dir, id)?)?;
    let mut bytes = [0; disk::SECTOR_BYTES];
    let header = match file.read_exact_at(&mut bytes, 0) {
        Ok(()) => SegmentHeader::scan(&bytes, id),
        Err(disk::Error::PastEnd { .. }) => HeaderScan::Invalid,
        Err(error) => return Err(error.into()),
    };
    if let HeaderScan::UnknownVersion(version) = header {
        return Err(Error::UnknownVersion { segment: id, version });
    }
    Ok(SegmentFile { id, file, header })
}

/// Returns whether a completed repair superseded the segment, or an incomplete one wrote it.
fn is_obsolete(candidate: &SegmentFile, base: Option<SegmentId>) -> bool {
    let superseded = base.is_some_and(|base| candidate.id < base);
    let uncompleted = candidate
        .header()
        .and_then(|header| header.repair)
        .is_some_and(|repair| base.is_none_or(|base| base < repair));
    superseded || uncompleted
}

/// Returns whether the newest segment was being created when power was lost, so that nothing in it can have
/// been acknowledged.
fn is_unfinished(last: &SegmentFile, synced: Option<Synced>) -> Result<bool> {
    if last.header().is_some() || synced.is_some_and(|synced| synced.segment >= last.id) {
        return Ok(false);
    }
    let bytes = read_whole(&*last.file)?;
    // The checkpoint batch is part of the segment's creation; any later batch is not.
    let first = next_header(&bytes, last.id, 0, None);
    let second = first.and_then(|first| {
        next_header(&bytes, last.id, first.offset + first.padded_bytes(), Some(first.number))
    });
    Ok(first.is_none_or(|first| first.offset == SEGMENT_HEADER_BYTES) && second.is_none())
}

fn read_whole(file: &dyn DiskFile) -> Result<Vec<u8>> {
    let len = usize::try_from(file.len()?).unwrap_or(usize::MAX);
    let mut bytes = vec![0; len];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}
