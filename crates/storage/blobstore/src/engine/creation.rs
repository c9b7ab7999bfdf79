//! Creates segments.

use std::sync::Arc;

use disk::{Disk, DiskFile, DiskPath};

use super::ActiveSegment;
use crate::SegmentId;
use crate::segment::{SEGMENT_HEADER_BYTES, encode_header, segment_path};
use crate::segment_index::{IndexFiles, SegmentIndex};
use crate::write_buffer::BufferedFile;

static ZEROS: [u8; 64 * 1024] = [0; 64 * 1024];

impl ActiveSegment {
    /// Returns an empty segment that has no file yet.
    pub(super) fn in_memory(id: SegmentId) -> Self {
        Self {
            id,
            file: Arc::default(),
            position: SEGMENT_HEADER_BYTES,
            allocated: SEGMENT_HEADER_BYTES,
            durable: SEGMENT_HEADER_BYTES,
            unsynced: false,
            is_truncated: false,
            index: SegmentIndex::new(id),
        }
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
        Ok(ActiveSegment { file, allocated, ..ActiveSegment::in_memory(id) })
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
