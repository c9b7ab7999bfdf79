//! Compaction: copies live blobs out of segments that are mostly garbage.
//!
//! Copies go through the normal write queue and apply only if the blob is still where it was read, so readers and
//! writers are not blocked. The old segment is removed once the index no longer references it and
//! all changes are durable. Readers that have it open can finish.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use crate::chunk::{self, StoredChunk};
use crate::engine::{Body, Change, Outcome};
use crate::format::{
    CHUNK_ENTRY_BYTES, ManifestEntry, RECORD_HEADER_BYTES, RecordAddress, RecordHeader, RecordKind,
};
use crate::index::{Blob, Key, Location};
use crate::queue::Job;
use crate::read::{read_bytes, read_record};
use crate::segment::{SEGMENT_HEADER_BYTES, segment_path};
use crate::store::Shared;
use crate::{BlobReader, BlobStore, Error, Result, SegmentId};

/// Maximum bytes copied per step, capped at half a segment.
const STEP_BYTES: u64 = 4 * 1024 * 1024;
/// A disk is filling while less than this percentage of the space for blobs is free.
const FILLING_FREE_PERCENT: u128 = 15;
/// On a filling disk, segments are compacted below this percentage of live bytes.
const FILLING_LIVE_PERCENT: u64 = 95;
/// The steps that one request for room allows. Whoever still waits afterwards has asked again by then.
const STEPS_PER_REQUEST: u32 = 256;

/// What a compaction step did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompactionStep {
    /// About this many bytes were copied out of a segment; more work remains.
    Copied(u64),
    /// A segment was removed.
    Removed(SegmentId),
    /// No segment is worth compacting.
    Idle,
}

/// The blobs that may still have live records in the segment that is being compacted, the next one last. Keeping them
/// between steps saves looking up the finished ones again.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    segment: SegmentId,
    keys: Vec<Key>,
}

/// What one step has read and will write.
#[derive(Default)]
struct Copies {
    changes: Vec<Change>,
    /// Approximate size in bytes; every change counts at least 1.
    bytes: u64,
}

impl Copies {
    fn add(&mut self, bytes: u64, change: Change) {
        self.bytes += bytes + 1;
        self.changes.push(change);
    }
}

impl BlobStore {
    /// Performs a bounded amount of compaction: copies some live blobs out of the segment with the lowest live ratio,
    /// or removes it once it is empty.
    ///
    /// A segment that holds a corrupt blob is kept until the blob has been replaced or swept.
    ///
    /// # Errors
    /// [`Error::NoSpace`] and disk errors. A missing segment file poisons the store.
    pub fn compaction_step(&self) -> Result<CompactionStep> {
        self.check_segments()?;
        self.step(self.shared.options.compact_below_percent.into(), None)
    }

    /// Lets the next calls of [`filling_step`](Self::filling_step) work even if the disk is not filling.
    pub fn request_room(&self) {
        self.shared.requested_steps.store(STEPS_PER_REQUEST, Ordering::Relaxed);
    }

    /// Performs a step that also compacts segments with little garbage, but only on request or while the disk is filling. Groups share segments,
    /// so the bodies of a replica that has left are a small part of each. The caller should pace these steps, which may copy
    /// nineteen bytes to free one.
    ///
    /// # Errors
    /// [`Error::NoSpace`] and disk errors.
    pub fn filling_step(&self) -> Result<CompactionStep> {
        let requested = &self.shared.requested_steps;
        if requested.try_update(Ordering::Relaxed, Ordering::Relaxed, |steps| steps.checked_sub(1)).is_ok() {
            return self.step(FILLING_LIVE_PERCENT, None);
        }
        let space = self.space()?;
        let spare = u128::from(space.spare_bytes());
        // A node that has reached its reserve leads again only with a quarter of the reserve to spare.
        if space.has_room() && spare * 100 >= (spare + u128::from(self.usage().bytes)) * FILLING_FREE_PERCENT
        {
            return Ok(CompactionStep::Idle);
        }
        self.step(FILLING_LIVE_PERCENT, None)
    }

    /// Seals the active segment unless it is empty, and returns the id before that of the active segment.
    ///
    /// # Errors
    /// As [`BlobStore::compaction_step`].
    pub fn seal(&self) -> Result<SegmentId> {
        loop {
            let rolled = {
                let mut engine = self.shared.engine.lock();
                engine.check_poison()?;
                engine.roll()?.then_some(engine.active.id)
            };
            self.shared.prepare_segment()?;
            if let Some(active) = rolled {
                return Ok(SegmentId(active.0.saturating_sub(1)));
            }
        }
    }

    /// Performs a compaction step that treats every segment up to `upto` as a candidate, regardless of its live ratio.
    /// Used to rewrite segments after the disk's on-disk representation has changed. Garbage is not rewritten.
    ///
    /// # Errors
    /// As [`BlobStore::compaction_step`].
    pub fn rewrite_step(&self, upto: SegmentId) -> Result<CompactionStep> {
        self.check_segments()?;
        self.step(self.shared.options.compact_below_percent.into(), Some(upto))
    }

    /// Poisons the store if a segment file is missing. That is checked between segments, because it lists the directory.
    fn check_segments(&self) -> Result<()> {
        let backlog = self.shared.compacting.lock();
        self.shared.engine.lock().check_poison()?;
        if backlog.keys.is_empty()
            && let Some(path) = self.shared.segments.find_deleted()?
        {
            tracing::error!(%path, "a blob segment has been deleted");
            return self.shared.engine.lock().poison_on_error(Err(disk::Error::NotFound { path }));
        }
        Ok(())
    }

    fn step(&self, below_percent: u64, replaced_upto: Option<SegmentId>) -> Result<CompactionStep> {
        let mut backlog = self.shared.compacting.lock();
        self.shared.engine.lock().check_poison()?;
        for segment in self.candidates(below_percent, replaced_upto) {
            // Remove an empty segment without reading it, since it may be unreadable.
            if self.shared.remove_segment(segment)? {
                return Ok(CompactionStep::Removed(segment));
            }
            let mut copies = Copies::default();
            let copied = self
                .live_blobs(segment, &mut backlog)?
                .into_iter()
                .try_for_each(|key| self.copy_out(key, segment, &mut copies));
            let bytes = copies.bytes;
            // Commit even after an error: the chunks that these copies refer to are already written.
            self.commit(copies)?;
            copied?;
            if bytes > 0 {
                return Ok(CompactionStep::Copied(bytes));
            }
        }
        *backlog = Backlog::default();
        Ok(CompactionStep::Idle)
    }

    /// Returns the sealed segments worth compacting, the emptiest first.
    fn candidates(&self, percent: u64, replaced_upto: Option<SegmentId>) -> Vec<SegmentId> {
        let index = self.shared.index.read();
        let segments = self.shared.segments.lock();
        let newest = segments.on_disk().next_back();
        let mut candidates: Vec<_> = segments
            .uses
            .iter()
            .filter(|(segment, used)| Some(**segment) < newest && used.pending_bytes == 0)
            .map(|(segment, used)| {
                let bytes = used.bytes.saturating_sub(SEGMENT_HEADER_BYTES).max(1);
                (index.totals.live_bytes(*segment) * 100 / bytes, *segment)
            })
            .filter(|(live_percent, segment)| *live_percent < percent || Some(*segment) <= replaced_upto)
            .collect();
        candidates.sort_unstable();
        candidates.into_iter().map(|(_, segment)| segment).collect()
    }

    /// Returns intact blobs with live records in the segment, up to one step's worth.
    fn live_blobs(&self, segment: SegmentId, backlog: &mut Backlog) -> Result<Vec<Key>> {
        if backlog.segment == segment {
            let live = self.next_live(backlog)?;
            if !live.is_empty() {
                return Ok(live);
            }
        }
        let keys = self.keys_in(segment)?;
        *backlog = Backlog { segment, keys };
        self.next_live(backlog)
    }

    /// Returns the next live blobs of the backlog. They stay in it, since a step copies only one record of each.
    fn next_live(&self, backlog: &mut Backlog) -> Result<Vec<Key>> {
        let bytes_max = STEP_BYTES.min(self.shared.options.segment_bytes / 2).max(1);
        let mut live = Vec::new();
        let mut bytes = 0;
        while bytes < bytes_max
            && let Some(key) = backlog.keys.pop()
        {
            let blob = self.shared.index.present(&key)?;
            // Counting whole blobs would copy the summaries of large ones singly, and as sparsely as they were before.
            let bytes_here = blob.map_or(0, |blob| blob.bytes_in(backlog.segment));
            if bytes_here > 0 {
                bytes += bytes_here;
                live.push(key);
            }
        }
        backlog.keys.extend(live.iter().rev());
        Ok(live)
    }

    /// Returns the keys of all blobs with a record in the segment, the last in the file first. Most may no longer exist.
    fn keys_in(&self, segment: SegmentId) -> Result<Vec<Key>> {
        let others = self.shared.index.read().totals.manifest_segments(segment);
        let mut named = Vec::new();
        let mut seen = BTreeSet::new();
        for listed in [segment].into_iter().chain(others) {
            let headers = self.shared.records_of(listed)?.into_iter().map(|record| record.header);
            let headers = headers.filter(|header| listed == segment || header.kind == RecordKind::Manifest);
            let keys = headers.map(|header| (header.group, header.blob));
            named.extend(keys.filter(|key| seen.insert(*key)));
        }
        named.reverse();
        Ok(named)
    }

    /// Reads the blob's live records in the segment and adds their copies to `copies`.
    fn copy_out(&self, key: Key, segment: SegmentId, copies: &mut Copies) -> Result<()> {
        let Some(blob) = self.shared.index.present(&key)? else {
            return Ok(());
        };
        if blob.parts.is_none() && blob.location.segment == segment {
            match self.load_body(key, &blob)? {
                Some(body) => {
                    let from = blob.location;
                    copies.add(body.content.len() as u64, Change::CopyBody { key, from, body });
                }
                None => self.shared.mark_corrupt(&key, blob.location)?,
            }
        } else if blob.has_content_in(segment) {
            match self.move_chunks(key, &blob, segment)? {
                Some((change, bytes)) => copies.add(bytes, change),
                None => self.shared.mark_corrupt(&key, blob.location)?,
            }
        } else if blob.touched_in == segment {
            copies.add(0, Change::CopyTouch { key });
        } else if let Some((version, from)) = blob.summary.filter(|(_, at)| at.segment == segment) {
            match self.load_content(from, RecordKind::Summary)? {
                Some(content) => {
                    let bytes = content.len() as u64;
                    let copy = Change::CopySummary { key, from, version, content };
                    copies.add(bytes, copy);
                }
                None => self.shared.drop_summary(&key, from)?,
            }
        }
        Ok(())
    }

    /// Writes a step's copies as one batch. Each write starts a new sector, so small records written one by one would
    /// be just as sparse in their new segment.
    fn commit(&self, copies: Copies) -> Result<()> {
        let (jobs, outcomes): (Vec<_>, Vec<_>) = copies.changes.into_iter().map(Job::awaited).unzip();
        if !jobs.is_empty() {
            self.shared.submit_all(jobs)?;
        }
        for outcome in outcomes {
            outcome.recv().unwrap_or(Err(Error::Closed))?;
        }
        Ok(())
    }

    /// Reads a whole body and verifies every chunk.
    fn load_body(&self, key: Key, blob: &Blob) -> Result<Option<Body>> {
        let reader = BlobReader::open(&self.shared, key, 0..blob.len);
        for chunk in reader.into_iter().flatten() {
            if let Err(Error::Corrupt { .. }) = chunk {
                return Ok(None);
            }
            chunk?;
        }
        let Some((header, content)) = self.load(blob.location)? else {
            return Ok(None);
        };
        let table_len = chunk::count(blob.len) * CHUNK_ENTRY_BYTES;
        let table_crc = crc32c::crc32c(content.get(..table_len).unwrap_or_default());
        let intact = header.kind == RecordKind::Body && header.content_crc == table_crc;
        Ok(intact.then_some(Body { len: blob.len, table_crc, content }))
    }

    /// Rewrites the blob's chunks that are in the segment, and returns the updated manifest.
    fn move_chunks(&self, key: Key, blob: &Blob, segment: SegmentId) -> Result<Option<(Change, u64)>> {
        let table = self.load_content(blob.location, RecordKind::Manifest)?;
        let Some(mut lines) = table.and_then(|table| ManifestEntry::decode_table(&table)) else {
            return Ok(None);
        };
        let mut moved = Vec::new();
        let mut bytes = 0;
        for (number, line) in lines.iter_mut().enumerate().filter(|(_, line)| line.segment == segment) {
            let raw_len = chunk::len_of(blob.len, number);
            let Some(stored) = self.load_stored(line, raw_len)? else {
                self.discard_chunks(moved)?;
                return Ok(None);
            };
            bytes += stored.bytes.len() as u64;
            match self.shared.submit_and_wait(Change::Chunk(stored)) {
                Ok(Outcome::Placed(placed)) => {
                    *line = placed;
                    moved.push(placed);
                }
                Ok(Outcome::Done | Outcome::Renewed | Outcome::Absent | Outcome::Skipped) => (),
                Err(error) => {
                    self.discard_chunks(moved)?;
                    return Err(error);
                }
            }
        }
        let change = Change::CopyManifest { key, from: blob.location, len: blob.len, lines, moved };
        Ok(Some((change, bytes)))
    }

    fn load_stored(&self, line: &ManifestEntry, raw_len: usize) -> Result<Option<StoredChunk>> {
        let Some(file) = self.shared.segments.file(line.segment)? else {
            return Ok(None);
        };
        let offset = line.offset + RECORD_HEADER_BYTES as u64;
        let Some(bytes) = read_bytes(&*file, offset, line.line.stored_bytes as usize)? else {
            return Ok(None);
        };
        let compressed = line.line.compressed;
        let crc = line.line.crc;
        let raw_len = u32::try_from(raw_len).unwrap_or(u32::MAX);
        Ok((crc32c::crc32c(&bytes) == crc).then_some(StoredChunk {
            bytes: bytes.into(),
            compressed,
            crc,
            raw_len,
        }))
    }

    fn discard_chunks(&self, lines: Vec<ManifestEntry>) -> Result<()> {
        self.shared.submit_and_wait(Change::Discard { lines }).map(|_| ())
    }

    /// Reads the content of a record whose checksum covers all of it.
    fn load_content(&self, at: Location, kind: RecordKind) -> Result<Option<Bytes>> {
        let record = self
            .load(at)?
            .filter(|(header, content)| header.kind == kind && header.content_crc == crc32c::crc32c(content));
        Ok(record.map(|(_, content)| content))
    }

    fn load(&self, at: Location) -> Result<Option<(RecordHeader, Bytes)>> {
        let Some(file) = self.shared.segments.file(at.segment)? else {
            return Ok(None);
        };
        let address = RecordAddress { salt: self.shared.salt, segment: at.segment, offset: at.offset };
        read_record(&*file, address, at.len)
    }
}

impl Shared {
    /// Removes a sealed segment if nothing references it. Returns whether it was removed.
    fn remove_segment(&self, segment: SegmentId) -> Result<bool> {
        let is_unused = || self.index.read().totals.live_bytes(segment) == 0;
        if !is_unused() {
            return Ok(false);
        }
        // The records that have emptied it must be durable. Without space for a new file, all that are in files are.
        match self.sync() {
            Err(Error::NoSpace) => {}
            synced => synced?,
        }
        self.checkpoint_past(segment)?;
        let _no_index_is_written = self.indexing.lock();
        {
            let engine = self.engine.lock();
            engine.check_poison()?;
            if segment == engine.active.id || !is_unused() || !self.segments.lock().retire(segment) {
                return Ok(false);
            }
        }
        // The files are no longer referenced, so they are removed without blocking writers. The index goes first, because
        // one that remained would mean that the segment is missing.
        let removed = self
            .index_files()
            .remove(segment)
            .and_then(|()| self.disk.sync_dir(&self.dir))
            .and_then(|()| self.disk.remove(&segment_path(&self.dir, segment)?))
            .and_then(|()| self.disk.sync_dir(&self.dir));
        self.engine.lock().poison_on_error(removed)?;
        tracing::info!(segment = segment.0, "deleted a blob segment that holds nothing live");
        Ok(true)
    }
}
