//! The synchronous core, which turns changes into durable records.
//!
//! A single owner serializes all changes, and that order acts as the per-blob lock: an upload that finds its bytes
//! already stored and a sweep that wants to remove them are decided sequentially, each against what the previous one
//! made durable.

mod admission;
mod change;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use disk::{Disk, DiskFile, DiskPath};

use crate::format::{RECORD_HEADER_BYTES, RecordAddress, RecordHeader, padded};
use crate::index::{Index, Location};
use crate::segment::{SEGMENT_HEADER_BYTES, encode_header, segment_path};
use crate::segment_index::{IndexFiles, RecordList, SegmentIndex};
use crate::segments::Segments;
use crate::write_buffer::BufferedFile;
use crate::{BlobStoreOptions, Error, Result, SegmentId};
use admission::{Admission, Admitted};
pub(crate) use change::{Body, Change, Effect, Outcome, Renewal, blob};

static ZEROS: [u8; 64 * 1024] = [0; 64 * 1024];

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
    /// Chunks have been written that no sync has covered yet.
    pub(crate) unsynced: bool,
    /// The index of the records written so far.
    pub(crate) index: SegmentIndex,
}

/// The bytes of one write, and their effects on the index once they are durable.
#[derive(Debug, Default)]
struct Batch {
    bytes: Vec<u8>,
    records: RecordList,
    effects: Vec<(Effect, Location)>,
    needs_sync: bool,
}

impl Engine {
    /// Applies the changes in order, with one write and at most one fsync, and returns their outcomes. A batch of only
    /// chunks is not synced; the manifest that references them is.
    ///
    /// # Errors
    /// [`Error::NoSpace`] leaves the store unchanged; a failed write or sync poisons it.
    pub(crate) fn commit(&mut self, changes: &[Change]) -> Result<Vec<Outcome>> {
        self.apply_changes(changes, true)
    }

    /// Like [`commit`](Self::commit), but without fsync: the changes become durable with the next one.
    ///
    /// # Errors
    /// As [`commit`](Self::commit).
    pub(crate) fn commit_unsynced(&mut self, changes: &[Change]) -> Result<()> {
        self.apply_changes(changes, false).map(|_| ())
    }

    /// Returns whether the active segment has space for the changes.
    pub(crate) fn fits_segment(&self, changes: &[Change]) -> bool {
        self.active.position + changes.iter().map(Change::space).sum::<u64>() <= self.options.segment_bytes
    }

    fn apply_changes(&mut self, changes: &[Change], durably: bool) -> Result<Vec<Outcome>> {
        self.check_poison()?;
        let space = changes.iter().map(Change::space).sum();
        self.reserve_space(space)?;
        let mut keys = changes.iter().filter_map(Change::key);
        keys.try_for_each(|key| self.index.load(key))?;
        let mut batch = Batch {
            bytes: Vec::with_capacity(usize::try_from(space).unwrap_or(0)),
            ..Batch::default()
        };
        let mut outcomes = Vec::with_capacity(changes.len());
        {
            let index = Arc::clone(&self.index);
            let index = index.read();
            let mut admission = Admission::new(&index);
            for change in changes {
                outcomes.push(match admission.admit(change) {
                    Admitted::Write {
                        header,
                        content,
                        effect,
                        outcome,
                    } => {
                        let location = self.add_record(&mut batch, header, &content, effect);
                        outcome.placed_at(location)
                    }
                    Admitted::Nothing(outcome) => outcome,
                    Admitted::Effect(effect, outcome) => {
                        batch.effects.push((effect, Location::nowhere()));
                        // The existing copy may not have been synced yet.
                        batch.needs_sync |= outcome == Outcome::Renewed;
                        outcome
                    }
                });
            }
        }
        self.write(&batch.bytes, durably)?;
        self.active.index.append(&batch.records);
        if durably && batch.needs_sync {
            self.sync()?;
        }
        let (mut index, mut segments) = (self.index.write(), self.segments.lock());
        for (effect, location) in batch.effects {
            effect.apply(&mut index, &mut segments, location);
        }
        if let Some(segment) = segments.uses.get_mut(&self.active.id) {
            segment.bytes = self.active.position;
        }
        Ok(outcomes)
    }

    fn add_record(
        &self,
        batch: &mut Batch,
        mut header: RecordHeader,
        content: &[u8],
        effect: Effect,
    ) -> Location {
        let durable_sectors = self.active.durable / disk::SECTOR_BYTES as u64;
        header.durable_sectors = u32::try_from(durable_sectors).unwrap_or(u32::MAX);
        let offset = self.active.position + batch.bytes.len() as u64;
        let address = RecordAddress {
            salt: self.salt,
            segment: self.active.id,
            offset,
        };
        let encoded = header.encode(address);
        batch.records.add(header.kind, (offset, &encoded), content);
        batch.bytes.extend_from_slice(&encoded);
        batch.bytes.extend_from_slice(content);
        let aligned = batch
            .bytes
            .len()
            .next_multiple_of(crate::format::RECORD_ALIGNMENT);
        batch.bytes.resize(aligned, 0);
        batch.needs_sync |= effect.must_be_durable();
        let len = u32::try_from(header.record_bytes()).expect("invariant: a record is at most 4 GiB");
        let location = Location {
            segment: self.active.id,
            offset,
            len,
        };
        batch.effects.push((effect, location));
        location
    }

    fn write(&mut self, bytes: &[u8], at_once: bool) -> Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        let end = self.active.position + bytes.len() as u64;
        let (file, position) = (&self.active.file, self.active.position);
        let written = match at_once {
            true => file.write_all_at(bytes, position),
            false => file.write_buffered(bytes, position),
        };
        match written {
            Err(disk::Error::NoSpace { .. }) => {
                self.truncate_partial_write()?;
                return Err(Error::NoSpace);
            }
            written => self.poison_on_error(written)?,
        }
        self.active.position = end.next_multiple_of(disk::SECTOR_BYTES as u64);
        self.active.allocated = self.active.allocated.max(self.active.position);
        self.active.unsynced = true;
        Ok(())
    }

    /// Truncates a write that ran out of space. Otherwise a shorter write at the same offset would leave some of its
    /// records in place, and recovery would accept them.
    fn truncate_partial_write(&mut self) -> Result<()> {
        let (file, position) = (Arc::clone(&self.active.file), self.active.position);
        let cut = file.len().and_then(|len| {
            if len > position {
                file.set_len(position)?;
            }
            file.sync_data()
        });
        self.poison_on_error(cut)?;
        self.active.allocated = position;
        (self.active.durable, self.active.unsynced) = (position, false);
        Ok(())
    }

    /// Makes everything written so far durable.
    pub(crate) fn sync(&mut self) -> Result<()> {
        if self.active.unsynced {
            let synced = self.active.file.sync_data();
            self.poison_on_error(synced)?;
            (self.active.durable, self.active.unsynced) = (self.active.position, false);
        }
        Ok(())
    }

    fn reserve_space(&mut self, space: u64) -> Result<()> {
        let fresh = self.active.position == SEGMENT_HEADER_BYTES;
        if self.active.position + space > self.options.segment_bytes && !fresh {
            self.roll()?;
        }
        let needed = self.active.position + space;
        if self.options.grow_bytes == 0 || needed <= self.active.allocated {
            return Ok(());
        }
        let target = (self.active.allocated + self.options.grow_bytes)
            .min(self.options.segment_bytes)
            .max(needed);
        match write_zeros(&*self.active.file, self.active.allocated, target) {
            Err(disk::Error::NoSpace { .. }) => return Err(Error::NoSpace),
            written => self.poison_on_error(written)?,
        }
        self.active.allocated = target;
        // The zeros must be durable before a batch that needs no sync relies on them; the next sync does it.
        self.active.unsynced = true;
        Ok(())
    }

    /// Seals the active segment unless it is empty, and returns the id before that of the active segment.
    pub(crate) fn seal(&mut self) -> Result<SegmentId> {
        self.check_poison()?;
        if self.active.position > SEGMENT_HEADER_BYTES {
            self.roll()?;
        }
        Ok(SegmentId(self.active.id.0.saturating_sub(1)))
    }

    fn roll(&mut self) -> Result<()> {
        self.sync()?;
        let id = SegmentId(self.active.id.0 + 1);
        let creation = SegmentCreation {
            disk: &*self.disk,
            dir: &self.dir,
            salt: self.salt,
        };
        let created = creation.create(id, self.options.grow_bytes.min(self.options.segment_bytes));
        match created {
            Err(disk::Error::NoSpace { .. }) => Err(Error::NoSpace),
            created => {
                let created = self.poison_on_error(created)?;
                let mut sealed = std::mem::replace(&mut self.active, created);
                sealed.index.advance_end(sealed.position);
                self.sealed.push(sealed.index);
                self.register_active();
                Ok(())
            }
        }
    }

    pub(crate) fn register_active(&self) {
        let file = Arc::clone(&self.active.file);
        self.segments
            .lock()
            .activate(self.active.id, file, self.active.position);
    }

    pub(crate) fn check_poison(&self) -> Result<()> {
        match &self.poison {
            None => self.index.check_intact(),
            Some(cause) => Err(Error::Poisoned {
                cause: Arc::clone(cause),
            }),
        }
    }

    pub(crate) fn poison_on_error<T>(&mut self, result: disk::Result<T>) -> Result<T> {
        result.map_err(|error| {
            let cause = Arc::clone(self.poison.get_or_insert_with(|| Arc::new(error)));
            Error::Poisoned { cause }
        })
    }
}

/// What is needed to create a segment.
pub(crate) struct SegmentCreation<'a> {
    pub(crate) disk: &'a dyn Disk,
    pub(crate) dir: &'a DiskPath,
    pub(crate) salt: u64,
}

impl SegmentCreation<'_> {
    /// Creates a segment with its header and `allocated` bytes of space, all durable.
    pub(crate) fn create(&self, id: SegmentId, allocated: u64) -> disk::Result<ActiveSegment> {
        let path = segment_path(self.dir, id)?;
        let created = self.try_create(id, &path, allocated);
        if matches!(created, Err(disk::Error::NoSpace { .. })) {
            match self.disk.remove(&path) {
                Ok(()) | Err(disk::Error::NotFound { .. }) => self.disk.sync_dir(self.dir)?,
                Err(error) => return Err(error),
            }
            tracing::debug!(segment = ?id, "removed an unfinished blob segment, because the disk is full");
        }
        created
    }

    fn try_create(&self, id: SegmentId, path: &DiskPath, allocated: u64) -> disk::Result<ActiveSegment> {
        let file = BufferedFile::new(self.disk.create_new(path)?);
        file.write_all_at(&encode_header(id, self.salt), 0)?;
        let allocated = allocated.max(SEGMENT_HEADER_BYTES);
        write_zeros(&*file, SEGMENT_HEADER_BYTES, allocated)?;
        file.sync_data()?;
        self.disk.sync_dir(self.dir)?;
        let Self { disk, dir, salt } = *self;
        IndexFiles { disk, dir, salt }.create(id)?;
        crate::recovery::record_newest(disk, dir, id)?;
        Ok(ActiveSegment {
            id,
            file,
            position: SEGMENT_HEADER_BYTES,
            allocated,
            durable: SEGMENT_HEADER_BYTES,
            unsynced: false,
            index: SegmentIndex::new(id),
        })
    }
}

impl Change {
    /// Returns an upper bound on the space that the change needs in a segment.
    fn space(&self) -> u64 {
        padded((RECORD_HEADER_BYTES + self.content_len()) as u64) + disk::SECTOR_BYTES as u64
    }
}

pub(crate) fn write_zeros(file: &dyn DiskFile, from: u64, to: u64) -> disk::Result<()> {
    let mut at = from;
    while at < to {
        let len = usize::try_from(to - at).unwrap_or(usize::MAX).min(ZEROS.len());
        file.write_all_at(ZEROS.get(..len).unwrap_or_default(), at)?;
        at += len as u64;
    }
    Ok(())
}
