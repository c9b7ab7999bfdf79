//! Writes segment index files while the store is running.

use std::sync::atomic::Ordering;

use crate::scan::Record;
use crate::segment_index::{IndexFiles, SegmentIndex, SegmentListing};
use crate::store::Shared;
use crate::{BlobStore, Error, Result, SegmentId};

impl BlobStore {
    /// Scans and indexes one segment that has no index file, because an earlier version wrote it or the disk was full.
    /// Returns whether there was such a segment. If this is called periodically, startup scans at most the newest
    /// segment, even without a checkpoint.
    pub fn index_step(&self) -> Result<bool> {
        let lacking = {
            let segments = self.shared.segments.lock();
            // The newest one is still being written.
            let sealed = segments.uses.range(..segments.on_disk().next_back().unwrap_or_default()).rev();
            let mut lacking = sealed.filter(|(_, used)| used.lacks_index);
            lacking.next().map(|(segment, _)| *segment)
        };
        let records = lacking.map(|segment| self.shared.records_of(segment));
        Ok(records.transpose()?.is_some())
    }
}

impl Shared {
    pub(crate) fn index_files(&self) -> IndexFiles<'_> {
        IndexFiles { disk: &*self.disk, dir: &self.dir, salt: self.salt }
    }

    /// Writes the indexes of the segments sealed since the last call, without blocking writers.
    pub(crate) fn index_sealed(&self) {
        self.has_sealed.store(false, Ordering::Release);
        let sealed = std::mem::take(&mut self.engine.lock().sealed);
        for mut index in sealed {
            // On failure the segment stays marked as lacking an index, and a disk fault has poisoned the store.
            let _ = self.write_index(&mut index);
        }
    }

    /// Writes the indexes of all segments that have been written to, the newest included.
    pub(crate) fn index_segments(&self) -> Result<()> {
        let mut index = {
            let engine = self.engine.lock();
            let mut index = engine.active.index.clone();
            index.advance_end(engine.active.position);
            index
        };
        // Recovery assumes that every indexed record is durable.
        self.sync()?;
        self.index_sealed();
        self.write_index(&mut index)?;
        let mut engine = self.engine.lock();
        if engine.active.id == index.segment() {
            engine.active.index.mark_written(index.end());
        }
        Ok(())
    }

    /// Returns the records of a segment, except some chunk records. Writes the index of a sealed one if that is missing.
    pub(crate) fn records_of(&self, segment: SegmentId) -> Result<Vec<Record>> {
        let active = {
            let engine = self.engine.lock();
            let mut unsealed = engine.full.iter().chain([&engine.active]);
            unsealed.find(|active| active.id == segment).map(|active| active.index.clone())
        };
        if let Some(index) = active {
            return Ok(index.records(self.salt));
        }
        let Some(file) = self.segments.file(segment)? else {
            return Ok(Vec::new());
        };
        let SegmentListing { mut index, found } = self.index_files().list(segment, &*file, file.len()?)?;
        self.write_index(&mut index)?;
        Ok(found.records)
    }

    fn write_index(&self, index: &mut SegmentIndex) -> Result<()> {
        let _one_at_a_time = self.indexing.lock();
        let segment = index.segment();
        if !self.segments.lock().uses.contains_key(&segment) {
            // It has been compacted away.
            return Ok(());
        }
        let written = self.index_files().write(index);
        let is_done = self.poison_on_fault(written.map_err(Error::from))?;
        if let Some(used) = self.segments.lock().uses.get_mut(&segment) {
            used.lacks_index = !is_done;
        }
        Ok(())
    }
}
