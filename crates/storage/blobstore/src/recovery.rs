//! Recovery: opens a store and rebuilds its index from the records.
//!
//! Whatever the checkpoint does not cover comes from the segment indexes. Segments are scanned only beyond the end of
//! those, which means only the newest segment unless files are missing. Without a usable checkpoint that is
//! everything; memory stays bounded, because checkpoints are written on the way.
//!
//! A checkpoint names the segments that it reflects, so a segment that returns after an absence is read. It also has
//! their lengths, and a sealed segment that is still as long is not opened: each record is verified when it is read.

mod missing;
mod replay;
mod tail;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use disk::{Disk, DiskFile, DiskPath, SECTOR_BYTES};

use crate::engine::{ActiveSegment, SegmentCreation, write_zeros};
use crate::index::{Checkpoint, Index, RunFiles, StoredCheckpoint};
use crate::read::read_bytes;
use crate::scan::Scanner;
use crate::segment::{HeaderScan, SEGMENT_HEADER_BYTES, parse_segment_name, scan_header, segment_path};
use crate::segment_index::{IndexFiles, SegmentListing};
use crate::segments::{SegmentUse, Segments};
use crate::write_buffer::BufferedFile;
use crate::{BlobId, BlobStoreOptions, Engine, Error, GroupId, Result, SegmentId};
pub(crate) use missing::record_newest;
use replay::Replay;
use tail::Tail;

/// Buffer size for rewriting the tail.
const REWRITE_BUFFER_BYTES: usize = 1024 * 1024;

/// The result of recovery.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OpenReport {
    /// Segment ranges without a readable record. Blobs that were stored there are absent and must be fetched from
    /// another replica.
    pub damaged: Vec<DamagedRange>,
    /// Blobs known to be corrupt. They count as absent until they are stored again.
    pub corrupt: Vec<(GroupId, BlobId)>,
    /// Whether the index was loaded from a checkpoint, so that only newer records were replayed.
    pub from_checkpoint: bool,
    /// Number of blobs that were removed from the index because a segment with their content is gone.
    pub dropped: u64,
    /// Number of blobs.
    pub blobs: u64,
}

/// A corrupt range of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DamagedRange {
    /// The segment.
    pub segment: SegmentId,
    /// The range's byte offset.
    pub offset: u64,
    /// The range's length in bytes.
    pub len: u64,
}

/// A segment file before its records are read.
struct SegmentFile {
    len: u64,
    /// `None` if the file was not opened, because it is as long as the checkpoint says.
    header: Option<HeaderScan>,
}

/// What a store's directory holds.
struct Found {
    candidates: BTreeMap<SegmentId, SegmentFile>,
    salt: u64,
    checkpoint: Option<Checkpoint>,
}

impl Found {
    fn read(disk: &dyn Disk, dir: &DiskPath, names: &[String], new_salt: u64) -> Result<Self> {
        let mut stored = StoredCheckpoint::read(disk, dir)?;
        let listed = stored.as_ref().and_then(|stored| stored.checkpoint.as_ref());
        let mut candidates = read_candidates(disk, dir, names, listed)?;
        let salt = known_salt(&candidates).or(stored.as_ref().map(|stored| stored.salt)).unwrap_or(new_salt);
        if stored.take_if(|stored| stored.salt != salt).is_some() {
            tracing::warn!("the checkpoint belongs to another blob store; rebuilding the blob index");
            candidates = read_candidates(disk, dir, names, None)?;
        }
        let checkpoint = stored.and_then(|stored| stored.checkpoint);
        Ok(Self { candidates, salt, checkpoint })
    }
}

impl Engine {
    /// Opens the store in `dir`, creating an empty one if there is none.
    ///
    /// Incomplete records of a write interrupted by a process kill or power loss are removed; they were never
    /// acknowledged. Other unreadable ranges are reported, and the rest of the store is still served.
    ///
    /// # Errors
    /// [`Error::UnknownVersion`], [`Error::MissingSegments`] and disk errors.
    pub fn open(disk: Arc<dyn Disk>, dir: DiskPath, options: BlobStoreOptions) -> Result<(Self, OpenReport)> {
        match Self::recover(&disk, &dir, &options) {
            // The replay found a damaged run and deleted it, so the second attempt rebuilds the index.
            Err(Error::Poisoned { .. }) => Self::recover(&disk, &dir, &options),
            recovered => recovered,
        }
    }

    fn recover(
        disk: &Arc<dyn Disk>,
        dir: &DiskPath,
        options: &BlobStoreOptions,
    ) -> Result<(Self, OpenReport)> {
        disk.create_dir_all(dir)?;
        let names = disk.list(dir)?;
        let Found { mut candidates, salt, checkpoint } = Found::read(&**disk, dir, &names, options.salt)?;
        let files = IndexFiles { disk: &**disk, dir, salt };
        let (missing, truncated) = missing::find(&files, &names, &candidates, checkpoint.as_ref())?;
        if !missing.is_empty() && !options.accepts_missing_segments {
            return Err(Error::MissingSegments(missing));
        }
        remove_unfinished(&**disk, dir, &mut candidates)?;
        let creation = SegmentCreation { disk: &**disk, dir, salt };
        if let Some(last) = missing.last().filter(|last| Some(*last) >= candidates.keys().next_back()) {
            // The missing segment may return, so its name is not used again.
            let next = creation.create(SegmentId(last.0 + 1), 0)?.id;
            let len = SEGMENT_HEADER_BYTES;
            let header = Some(HeaderScan::Valid { salt });
            candidates.insert(next, SegmentFile { len, header });
        }
        let indexed = files.remove_stale(&names, |segment| candidates.contains_key(segment))?;
        // A killed process may have created the newest segment without syncing the directory.
        disk.sync_dir(dir)?;
        // A checkpoint would still list the blobs that truncated segments have lost.
        let checkpoint =
            checkpoint.filter(|checkpoint| truncated.is_empty() && fits(checkpoint, &candidates));
        let runs = RunFiles::new(Arc::clone(disk), dir.clone());
        let index = Index::open(runs, salt, checkpoint, options)?;
        let uses = candidates.iter().map(|(segment, candidate)| {
            let used = SegmentUse {
                bytes: candidate.len,
                pending_bytes: 0,
                lacks_index: !indexed.contains(segment),
            };
            (*segment, used)
        });
        let mut replay = Replay::new(index, uses.collect(), options);
        let active = match replay_all(&candidates, &files, &mut replay)? {
            Some(active) => active,
            None => creation.create(SegmentId(1), options.grow_bytes.min(options.segment_bytes))?,
        };
        let mut report = replay.finish((active.id, active.position))?;
        report.damaged.extend(truncated);
        let segments = Segments::new(Arc::clone(disk), dir.clone(), options.open_segments_max);
        segments.lock().uses = replay.segments;
        let engine = Self {
            disk: Arc::clone(disk),
            dir: dir.clone(),
            options: options.clone(),
            salt,
            index: Arc::new(replay.index),
            segments: Arc::new(segments),
            active,
            sealed: Vec::new(),
            full: None,
            unconfirmed: Arc::default(),
            poison: None,
        };
        engine.register_active();
        Ok((engine, report))
    }
}

/// Returns whether a checkpoint reflects these segments, and they extend to its position.
fn fits(checkpoint: &Checkpoint, candidates: &BTreeMap<SegmentId, SegmentFile>) -> bool {
    if let Some(returned) = candidates.keys().find(|segment| checkpoint.overlooks(**segment)) {
        tracing::warn!(segment = returned.0, "a blob segment has returned; rebuilding the blob index");
        return false;
    }
    let (segment, offset) = checkpoint.position;
    match candidates.get(&segment) {
        Some(at) => offset <= at.len.next_multiple_of(SECTOR_BYTES as u64),
        // Compaction has since removed the segment, and its live records are in a newer one.
        None => candidates.keys().next_back() > Some(&segment),
    }
}

/// Replays the records after the checkpoint, and returns the last segment, ready for appending.
fn replay_all(
    candidates: &BTreeMap<SegmentId, SegmentFile>,
    files: &IndexFiles<'_>,
    replay: &mut Replay,
) -> Result<Option<ActiveSegment>> {
    let start = replay.start.unwrap_or_default();
    let total = candidates.range(start.0..).count();
    for (done, (segment, candidate)) in candidates.range(start.0..).enumerate() {
        replay.log_progress(done, total);
        let from = if *segment == start.0 { start.1 } else { SEGMENT_HEADER_BYTES };
        replay.checkpoint_if_due((*segment, from))?;
        let file = files.disk.open(&segment_path(files.dir, *segment)?)?;
        let header = candidate.header.map_or_else(|| read_header(&*file, *segment), Ok)?;
        if header == HeaderScan::Invalid {
            replay.damage(*segment, 0, SEGMENT_HEADER_BYTES);
        }
        if done + 1 == total {
            return recover_tail(*segment, BufferedFile::new(file), from, files, replay).map(Some);
        }
        replay_sealed(*segment, &*file, from, files, replay)?;
    }
    Ok(None)
}

/// Replays a sealed segment, and writes its index if that is missing.
fn replay_sealed(
    segment: SegmentId,
    file: &dyn DiskFile,
    from: u64,
    files: &IndexFiles<'_>,
    replay: &mut Replay,
) -> Result<()> {
    let SegmentListing { mut index, found } = files.list(segment, file, file.len()?)?;
    replay.segment(segment, found.starting_at(from), 0)?;
    let is_indexed = files.write(&mut index)?;
    if let Some(used) = replay.segments.get_mut(&segment) {
        used.bytes = index.end().max(from);
        used.lacks_index = !is_indexed;
    }
    Ok(())
}

/// Removes torn records from the last segment, makes the rest durable, and replays it.
fn recover_tail(
    segment: SegmentId,
    file: Arc<BufferedFile>,
    from: u64,
    files: &IndexFiles<'_>,
    replay: &mut Replay,
) -> Result<ActiveSegment> {
    let len = file.len()?;
    let SegmentListing { mut index, found } = files.list(segment, &*file, from.min(len))?;
    replay.segment(segment, found.starting_at(from), 0)?;
    // Everything covered by the checkpoint or the segment index was durable.
    let from = from.max(index.end());
    let found = Scanner::new(&*file, segment, files.salt, len).scan(from, true)?;
    let Tail { found, torn, end } = Tail::of(segment, found, from);
    for (offset, len) in torn {
        write_zeros(&*file, offset, offset + len)?;
    }
    if len > end {
        file.set_len(end)?;
    }
    // Needed even if nothing was torn: a killed process may have left unsynced records. After a failed fsync, another
    // fsync alone does nothing, because the kernel has marked the unwritten pages clean.
    rewrite_range(&*file, 0..SEGMENT_HEADER_BYTES.min(len))?;
    rewrite_range(&*file, from..end.min(len))?;
    file.sync_data()?;
    index.append_found(&found, files.salt);
    let position = end.next_multiple_of(SECTOR_BYTES as u64);
    replay.segment(segment, found, from)?;
    Ok(ActiveSegment {
        id: segment,
        file,
        position,
        allocated: position,
        durable: position,
        unsynced: false,
        is_truncated: false,
        index,
    })
}

/// Rewrites a range of a file with its current content, to mark its pages dirty.
fn rewrite_range(file: &dyn DiskFile, part: Range<u64>) -> Result<()> {
    let mut buffer = vec![0; REWRITE_BUFFER_BYTES];
    let mut at = part.start;
    while at < part.end {
        let length = usize::try_from(part.end - at).unwrap_or(usize::MAX);
        let Some(bytes) = buffer.get_mut(..length.min(REWRITE_BUFFER_BYTES)) else {
            break;
        };
        file.read_exact_at(bytes, at)?;
        file.write_all_at(bytes, at)?;
        at += bytes.len() as u64;
    }
    Ok(())
}

fn read_candidates(
    disk: &dyn Disk,
    dir: &DiskPath,
    names: &[String],
    checkpoint: Option<&Checkpoint>,
) -> Result<BTreeMap<SegmentId, SegmentFile>> {
    let mut candidates = BTreeMap::new();
    for segment in names.iter().filter_map(|name| parse_segment_name(name)) {
        let path = segment_path(dir, segment)?;
        if let Some(sealed_len) = checkpoint.and_then(|checkpoint| checkpoint.sealed_len(segment)) {
            let len = disk.len_hint(&path)?;
            if len.next_multiple_of(SECTOR_BYTES as u64) == sealed_len {
                candidates.insert(segment, SegmentFile { len, header: None });
                continue;
            }
        }
        let file = disk.open(&path)?;
        let opened = SegmentFile { len: file.len()?, header: Some(read_header(&*file, segment)?) };
        candidates.insert(segment, opened);
    }
    Ok(candidates)
}

fn read_header(file: &dyn DiskFile, segment: SegmentId) -> Result<HeaderScan> {
    let bytes = read_bytes(file, 0, SECTOR_BYTES)?.unwrap_or_default();
    match scan_header(&bytes, segment) {
        HeaderScan::UnknownVersion(version) => Err(Error::UnknownVersion { segment, version }),
        header => Ok(header),
    }
}

fn known_salt(candidates: &BTreeMap<SegmentId, SegmentFile>) -> Option<u64> {
    candidates.values().rev().find_map(|candidate| match candidate.header? {
        HeaderScan::Valid { salt } => Some(salt),
        HeaderScan::Invalid | HeaderScan::UnknownVersion(_) => None,
    })
}

/// Removes the newest segment if power was lost during its creation. The header is synced before anything else is
/// written, so a segment without one holds no data.
fn remove_unfinished(
    disk: &dyn Disk,
    dir: &DiskPath,
    candidates: &mut BTreeMap<SegmentId, SegmentFile>,
) -> Result<()> {
    let Some((segment, newest)) = candidates.last_key_value() else {
        return Ok(());
    };
    let segment = *segment;
    let path = segment_path(dir, segment)?;
    if newest.header != Some(HeaderScan::Invalid) || !is_blank(&*disk.open(&path)?, newest.len)? {
        return Ok(());
    }
    disk.remove(&path)?;
    disk.sync_dir(dir)?;
    tracing::info!(segment = segment.0, "deleted an empty blob segment whose creation was interrupted");
    candidates.remove(&segment);
    Ok(())
}

/// Returns whether the file has only zeros after the header.
fn is_blank(file: &dyn DiskFile, len: u64) -> Result<bool> {
    let mut at = SEGMENT_HEADER_BYTES;
    while at < len {
        let piece = usize::try_from(len - at).unwrap_or(usize::MAX).min(64 * 1024);
        let mut bytes = vec![0; piece];
        file.read_exact_at(&mut bytes, at)?;
        if bytes.iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        at += piece as u64;
    }
    Ok(true)
}
