//! The synchronous core, which turns changes into records.
//!
//! A single owner serializes all changes, and that order acts as the per-blob lock: an upload that finds its bytes
//! already stored and a sweep that wants to remove them are decided sequentially, each against what the previous one
//! has written. The index thus runs ahead of the disk, and callers learn an outcome only after the [sync](crate::syncing) that
//! follows it.

mod admission;
mod batch;
mod change;
mod creation;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use disk::{Disk, DiskFile, DiskPath};
use parking_lot::Mutex;

use crate::format::{RECORD_HEADER_BYTES, RecordAddress, padded};
use crate::index::{Index, Key, Position};
use crate::segment::SEGMENT_HEADER_BYTES;
use crate::segment_index::SegmentIndex;
use crate::segments::Segments;
use crate::write_buffer::BufferedFile;
use crate::{BlobStoreOptions, Error, Result, SegmentId};
use admission::Admission;
use batch::Batch;
pub(crate) use change::{Body, Change, Effect, Outcome, Renewal, blob};
pub(crate) use creation::{SegmentCreation, write_zeros};

/// Maximum size of a new segment while its file is being created.
const IN_MEMORY_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The store of one disk, as a synchronous state machine with one owner; see [`crate::BlobStore`].
///
/// A failed write or sync poisons it: every later change fails with [`Error::Poisoned`], and the owner stops
/// the process.
#[derive(Debug)]
pub struct Engine {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: DiskPath,
    pub(crate) options: BlobStoreOptions,
    pub(crate) salt: u64,
    pub(crate) index: Arc<Index>,
    pub(crate) segments: Arc<Segments>,
    pub(crate) active: ActiveSegment,
    /// The previous segment, until it is durable and the active one has its file. Recovery expects torn writes only in the last file.
    pub(crate) full: Option<ActiveSegment>,
    pub(crate) unconfirmed: Arc<Unconfirmed>,
    /// Indexes of sealed segments that have not been written to disk yet.
    pub(crate) sealed: Vec<SegmentIndex>,
    pub(crate) poison: Option<Arc<disk::Error>>,
}

/// The segment that is being written.
#[derive(Debug)]
pub(crate) struct ActiveSegment {
    pub(crate) id: SegmentId,
    pub(crate) file: Arc<BufferedFile>,
    /// Offset of the next batch, sector-aligned.
    pub(crate) position: u64,
    /// Bytes of the file that have been written, with records or zeros.
    pub(crate) allocated: u64,
    /// Everything before this sector-aligned offset is durable.
    pub(crate) durable: u64,
    /// Whether something has been written that no sync has covered yet.
    pub(crate) unsynced: bool,
    /// Whether the file was truncated, and takes no write until that is durable.
    pub(crate) is_truncated: bool,
    /// The index of the records written so far.
    pub(crate) index: SegmentIndex,
}

/// New blobs whose callers await a sync, with the position that it must reach. The store does not yet claim to have them.
pub(crate) type Unconfirmed = Mutex<BTreeMap<Key, Position>>;

/// How changes reach the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteMode {
    /// At once, so that a full disk refuses them.
    Direct,
    /// Later, because the caller's log has them until the next sync.
    Buffered,
}

impl Engine {
    /// Applies the changes in order, with one write and no sync, and returns their outcomes. Returns `None`, and applies nothing, if
    /// they must wait for a truncation, or for the file of a new segment.
    ///
    /// # Errors
    /// [`Error::NoSpace`] leaves the store unchanged; a failed write poisons it.
    pub(crate) fn apply(&mut self, changes: &[Change], mode: WriteMode) -> Result<Option<Vec<Outcome>>> {
        self.check_poison()?;
        if self.active.is_truncated || !self.reserve_space(changes.iter().map(Change::space).sum(), mode)? {
            return Ok(None);
        }
        let mut keys = changes.iter().filter_map(Change::key);
        keys.try_for_each(|key| self.index.load(key))?;
        let start = RecordAddress { salt: self.salt, segment: self.active.id, offset: self.active.position };
        let mut batch = Batch::new(start, self.active.durable);
        let outcomes = {
            let index = self.index.read();
            let mut admission = Admission::new(&index);
            changes.iter().map(|change| batch.add(admission.admit(change))).collect::<Vec<_>>()
        };
        self.write(&batch, mode)?;
        self.active.index.append(&batch.records);
        self.note_unconfirmed(changes, &outcomes, mode);
        let mut index = self.index.write();
        let mut segments = self.segments.lock();
        for (effect, location) in batch.effects {
            effect.apply(&mut index, &mut segments, location);
        }
        if let Some(segment) = segments.uses.get_mut(&self.active.id) {
            segment.bytes = self.active.position;
        }
        Ok(Some(outcomes))
    }

    fn note_unconfirmed(&self, changes: &[Change], outcomes: &[Outcome], mode: WriteMode) {
        let mut unconfirmed = self.unconfirmed.lock();
        for (change, outcome) in changes.iter().zip(outcomes) {
            let (Change::Put { key, .. } | Change::Manifest { key, .. }) = change else {
                continue;
            };
            if mode == WriteMode::Buffered {
                unconfirmed.remove(key);
            } else if *outcome == Outcome::Done {
                unconfirmed.insert(*key, self.position());
            }
        }
    }

    fn write(&mut self, batch: &Batch<'_>, mode: WriteMode) -> Result<()> {
        let parts = batch.parts();
        if parts.is_empty() {
            return Ok(());
        }
        let written = match mode {
            WriteMode::Direct => self.active.file.write_parts_at(&parts, self.active.position),
            WriteMode::Buffered => self.active.file.write_buffered(&parts, self.active.position),
        };
        match written {
            Err(disk::Error::NoSpace { .. }) => {
                self.truncate_partial_write()?;
                return Err(Error::NoSpace);
            }
            written => self.poison_on_error(written)?,
        }
        self.active.position = batch.end().next_multiple_of(disk::SECTOR_BYTES as u64);
        self.active.allocated = self.active.allocated.max(self.active.position);
        self.active.unsynced = true;
        Ok(())
    }

    /// Truncates a write that ran out of space. Otherwise a shorter write at the same offset would leave some of its
    /// records in place, and recovery would accept them.
    fn truncate_partial_write(&mut self) -> Result<()> {
        let file = Arc::clone(&self.active.file);
        let position = self.active.position;
        let cut = file.len().and_then(|len| file.set_len(len.min(position)));
        self.poison_on_error(cut)?;
        self.active.allocated = position;
        self.active.is_truncated = true;
        Ok(())
    }

    /// Returns whether the active segment can take this many bytes now.
    fn reserve_space(&mut self, space: u64, mode: WriteMode) -> Result<bool> {
        if self.active.position + space > self.options.segment_bytes && !self.roll()? {
            return Ok(false);
        }
        let needed = self.active.position + space;
        if self.full.is_some() {
            return Ok(mode == WriteMode::Buffered && needed <= IN_MEMORY_BYTES_MAX);
        }
        if self.options.grow_bytes == 0 || needed <= self.active.allocated {
            return Ok(true);
        }
        let target =
            (self.active.allocated + self.options.grow_bytes).min(self.options.segment_bytes).max(needed);
        match write_zeros(&*self.active.file, self.active.allocated, target) {
            Err(disk::Error::NoSpace { .. }) => return Err(Error::NoSpace),
            written => self.poison_on_error(written)?,
        }
        self.active.allocated = target;
        // The zeros must be durable before a batch that needs no sync relies on them; the next sync does it.
        self.active.unsynced = true;
        Ok(true)
    }

    /// Starts a new segment in memory, unless the active one is empty. Returns `false` if the file of that is not ready.
    pub(crate) fn roll(&mut self) -> Result<bool> {
        if self.active.position == SEGMENT_HEADER_BYTES {
            return Ok(true);
        }
        if self.full.is_some() || self.active.is_truncated {
            return Ok(false);
        }
        let flushed = self.active.file.flush();
        self.poison_on_error(flushed)?;
        let next = ActiveSegment::in_memory(SegmentId(self.active.id.0 + 1));
        self.full = Some(std::mem::replace(&mut self.active, next));
        self.register_active();
        Ok(true)
    }

    pub(crate) fn register_active(&self) {
        let file = Arc::clone(&self.active.file);
        self.segments.lock().activate(self.active.id, file, self.active.position);
    }

    pub(crate) fn check_poison(&self) -> Result<()> {
        match &self.poison {
            None => self.index.check_intact(),
            Some(cause) => Err(Error::Poisoned { cause: Arc::clone(cause) }),
        }
    }

    pub(crate) fn poison_on_error<T>(&mut self, result: disk::Result<T>) -> Result<T> {
        result.map_err(|error| {
            let cause = Arc::clone(self.poison.get_or_insert_with(|| Arc::new(error)));
            Error::Poisoned { cause }
        })
    }
}

impl Change {
    /// Returns an upper bound on the space that the change needs in a segment.
    fn space(&self) -> u64 {
        padded((RECORD_HEADER_BYTES + self.content_len()) as u64) + disk::SECTOR_BYTES as u64
    }
}
