//! The table of a store's segments, with a bounded cache of their open files.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::sync::Arc;

use disk::{Disk, DiskFile, DiskPath, SECTOR_BYTES};
use lru::LruCache;
use parking_lot::{Mutex, MutexGuard};

use crate::format::ManifestEntry;
use crate::index::SegmentList;
use crate::segment::{parse_segment_name, segment_path};
use crate::write_buffer::BufferedFile;
use crate::{Result, SegmentId};

/// The size and state of a segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SegmentUse {
    pub(crate) bytes: u64,
    /// Chunks of unfinished uploads, which pin the segment.
    pub(crate) pending_bytes: u64,
    /// Whether the segment's index file still has to be written.
    pub(crate) lacks_index: bool,
}

/// Lists segments for a checkpoint.
pub(crate) fn with_lengths(uses: &BTreeMap<SegmentId, SegmentUse>) -> SegmentList {
    let len = |used: &SegmentUse| used.bytes.next_multiple_of(SECTOR_BYTES as u64);
    uses.iter().map(|(segment, used)| (*segment, Some(len(used)))).collect()
}

/// The segments of a store.
#[derive(Debug)]
pub(crate) struct Segments {
    disk: Arc<dyn Disk>,
    dir: DiskPath,
    /// Locked after the state of the index.
    table: Mutex<SegmentTable>,
}

/// The state of [`Segments`].
#[derive(Debug)]
pub(crate) struct SegmentTable {
    pub(crate) uses: BTreeMap<SegmentId, SegmentUse>,
    /// The segment that is being written. Readers need its write buffer, so it is never closed.
    active: Option<(SegmentId, Arc<BufferedFile>)>,
    open: LruCache<SegmentId, Arc<dyn DiskFile>>,
}

impl Segments {
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: DiskPath, open_max: usize) -> Self {
        let table = SegmentTable {
            uses: BTreeMap::new(),
            active: None,
            open: LruCache::new(NonZeroUsize::new(open_max).unwrap_or(NonZeroUsize::MIN)),
        };
        let table = Mutex::new(table);
        Self { disk, dir, table }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, SegmentTable> {
        self.table.lock()
    }

    /// Returns a segment's file, which stays readable after its removal; `None` if it has been removed.
    pub(crate) fn file(&self, segment: SegmentId) -> Result<Option<Arc<dyn DiskFile>>> {
        if let Some(file) = self.lock().open_file(segment) {
            return Ok(Some(file));
        }
        let opened = self.disk.open(&segment_path(&self.dir, segment)?);
        let mut table = self.lock();
        if !table.uses.contains_key(&segment) {
            return Ok(None);
        }
        let file = opened?;
        table.open.put(segment, Arc::clone(&file));
        Ok(Some(file))
    }

    /// Returns the path of a segment that something else has deleted. An open file would hide that until a restart.
    pub(crate) fn find_deleted(&self) -> Result<Option<DiskPath>> {
        let mut expected: BTreeSet<_> = self.lock().on_disk().collect();
        for segment in self.disk.list(&self.dir)?.iter().filter_map(|name| parse_segment_name(name)) {
            expected.remove(&segment);
        }
        let deleted = expected.into_iter().find(|segment| self.lock().uses.contains_key(segment));
        Ok(deleted.map(|segment| segment_path(&self.dir, segment)).transpose()?)
    }
}

impl SegmentTable {
    /// Makes a segment the active one. The write buffer of the previous one must be empty.
    pub(crate) fn activate(&mut self, segment: SegmentId, file: Arc<BufferedFile>, bytes: u64) {
        let used = SegmentUse { bytes, pending_bytes: 0, lacks_index: true };
        self.uses.insert(segment, used);
        self.active = Some((segment, file));
    }

    /// Removes a sealed segment unless an upload pins it. Returns whether it was removed.
    pub(crate) fn retire(&mut self, segment: SegmentId) -> bool {
        let is_unused = self.uses.get(&segment).is_some_and(|used| used.pending_bytes == 0);
        if is_unused {
            self.uses.remove(&segment);
            self.open.pop(&segment);
        }
        is_unused
    }

    pub(crate) fn add_pending(&mut self, segment: SegmentId, bytes: u64) {
        if let Some(segment) = self.uses.get_mut(&segment) {
            segment.pending_bytes += bytes;
        }
    }

    pub(crate) fn release_pending(&mut self, lines: &[ManifestEntry]) {
        for line in lines {
            if let Some(segment) = self.uses.get_mut(&line.segment) {
                segment.pending_bytes = segment.pending_bytes.saturating_sub(line.record_bytes());
            }
        }
    }

    /// Returns the segments that have a file, oldest first.
    pub(crate) fn on_disk(&self) -> impl DoubleEndedIterator<Item = SegmentId> {
        let in_memory =
            self.active.as_ref().filter(|(_, file)| !file.is_on_disk()).map(|(segment, _)| segment);
        self.uses.keys().filter(move |segment| Some(*segment) != in_memory).copied()
    }

    fn open_file(&mut self, segment: SegmentId) -> Option<Arc<dyn DiskFile>> {
        match &self.active {
            Some((active, file)) if *active == segment => Some(Arc::clone(file) as _),
            Some(_) | None => self.open.get(&segment).cloned(),
        }
    }
}
