//! Reads a snapshot in the order in which it is sent to another replica.

use bytes::Bytes;

use super::manifest::Part;
use super::reader::{ChunkReader, SectionReader};
use super::{SnapshotError, SnapshotHandle};

/// Yields the manifest in chunks, and then every part in manifest order.
pub(crate) struct OutgoingSnapshot {
    snapshot: SnapshotHandle,
    manifest: ChunkReader,
    sections: SectionReader,
    /// The unsent parts of the current section.
    parts: std::vec::IntoIter<Part>,
}

impl OutgoingSnapshot {
    pub(crate) fn new(snapshot: SnapshotHandle) -> Self {
        Self {
            manifest: snapshot.stored.manifest.chunks(),
            sections: snapshot.stored.manifest.sections(),
            parts: Vec::new().into_iter(),
            snapshot,
        }
    }

    /// Repeats [`read`](Self::read) until it has `bytes_min` bytes or the snapshot ends. Blocks.
    pub(crate) fn read_batch(&mut self, bytes_min: usize) -> Result<Vec<(Bytes, bool)>, SnapshotError> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while bytes < bytes_min
            && let Some(read) = self.read()?
        {
            bytes += read.0.len();
            batch.push(read);
        }
        Ok(batch)
    }

    /// Returns the next bytes, and whether they complete the manifest or a part. Blocks.
    pub(crate) fn read(&mut self) -> Result<Option<(Bytes, bool)>, SnapshotError> {
        if !self.manifest.is_finished() {
            return Ok(Some((self.manifest.read()?, self.manifest.is_finished())));
        }
        loop {
            if let Some(part) = self.parts.next() {
                return Ok(Some((self.snapshot.store.read_part(&part)?, true)));
            }
            let Some((_, section)) = self.sections.read()? else {
                return Ok(None);
            };
            self.parts = section.parts.into_iter();
        }
    }
}
