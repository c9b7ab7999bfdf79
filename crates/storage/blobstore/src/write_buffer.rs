//! Write buffering for segment files.
//!
//! Messages stored without fsync arrive as short, consecutive writes. One long write costs the kernel a third of the
//! work, and blocks other writers less often. Buffered data is lost with the process; nothing relies on it before an
//! fsync, which flushes it first.

use std::io;
use std::sync::{Arc, OnceLock};

use disk::{DiskFile, DiskPath, Operation, Result, SECTOR_BYTES};
use parking_lot::Mutex;

/// Maximum size of the write buffer.
const BUFFER_BYTES_MAX: usize = 256 * 1024;

/// A file with a write buffer. Reads see the buffered data.
#[derive(Debug, Default)]
pub(crate) struct BufferedFile {
    /// Empty until a new segment has its file. All writes stay in the buffer until then.
    file: OnceLock<Arc<dyn DiskFile>>,
    buffer: Mutex<WriteBuffer>,
    /// Whether a sync has failed. Syncs take turns, because the kernel tells only one of them of a failure.
    has_failed: Mutex<bool>,
}

#[derive(Debug, Default)]
struct WriteBuffer {
    start: u64,
    bytes: Vec<u8>,
}

impl WriteBuffer {
    fn end(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }

    /// Fills `buf` if the whole range is buffered.
    fn read(&self, buf: &mut [u8], offset: u64) -> bool {
        let start = offset.checked_sub(self.start);
        let behind = start.and_then(|start| self.bytes.get(usize::try_from(start).ok()?..));
        let found = behind.and_then(|behind| behind.get(..buf.len()));
        found.map(|found| buf.copy_from_slice(found)).is_some()
    }

    /// Returns whether this many bytes fit, and follow the buffered ones with a gap of less than a sector.
    fn takes(&self, len: usize, offset: u64) -> bool {
        let follows = offset.checked_sub(self.end()).is_some_and(|gap| gap < SECTOR_BYTES as u64);
        (follows || self.bytes.is_empty()) && self.bytes.len() + SECTOR_BYTES + len <= BUFFER_BYTES_MAX
    }

    fn append(&mut self, parts: &[&[u8]], offset: u64) {
        if self.bytes.is_empty() {
            self.start = offset;
        }
        let len = usize::try_from(offset - self.start).expect("invariant: writes are consecutive");
        self.bytes.resize(len, 0);
        for part in parts {
            self.bytes.extend_from_slice(part);
        }
    }
}

impl BufferedFile {
    pub(crate) fn new(file: Arc<dyn DiskFile>) -> Arc<Self> {
        Arc::new(Self { file: file.into(), ..Self::default() })
    }

    /// Gives a segment that began in memory the file of `created`.
    pub(crate) fn adopt(&self, created: &Self) {
        self.file.get_or_init(|| Arc::clone(created.file()));
    }

    pub(crate) fn is_on_disk(&self) -> bool {
        self.file.get().is_some()
    }

    fn file(&self) -> &Arc<dyn DiskFile> {
        self.file.get().expect("invariant: only the buffer is used until the file exists")
    }

    /// Like [`DiskFile::write_parts_at`], but may defer the write until the next sync.
    ///
    /// # Errors
    /// Errors from flushing previously buffered data.
    pub(crate) fn write_buffered(&self, parts: &[&[u8]], offset: u64) -> Result<()> {
        let len = parts.iter().map(|part| part.len()).sum();
        let mut buffer = self.buffer.lock();
        if self.is_on_disk() && !buffer.takes(len, offset) {
            self.flush_locked(&mut buffer)?;
            if !buffer.takes(len, offset) {
                return self.file().write_parts_at(parts, offset);
            }
        }
        buffer.append(parts, offset);
        Ok(())
    }

    /// Flushes the buffer.
    ///
    /// # Errors
    /// Disk errors, after which the data stays buffered.
    pub(crate) fn flush(&self) -> Result<()> {
        self.flush_locked(&mut self.buffer.lock())
    }

    /// A full disk is a fault here, because the write has already been reported as successful.
    fn flush_locked(&self, buffer: &mut WriteBuffer) -> Result<()> {
        if buffer.bytes.is_empty() || !self.is_on_disk() {
            return Ok(());
        }
        let written = self.file().write_all_at(&buffer.bytes, buffer.start);
        written.map_err(|error| match error {
            disk::Error::NoSpace { operation, path } => {
                disk::Error::Io { operation, path, source: io::ErrorKind::StorageFull.into() }
            }
            error => error,
        })?;
        buffer.bytes.clear();
        Ok(())
    }
}

impl DiskFile for BufferedFile {
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> Result<()> {
        let mut buffer = self.buffer.lock();
        if buffer.read(buf, offset) {
            return Ok(());
        }
        if offset + buf.len() as u64 > buffer.start {
            self.flush_locked(&mut buffer)?;
        }
        drop(buffer);
        let past_end = || disk::Error::PastEnd { path: DiskPath::root(), offset, len: buf.len() };
        self.file.get().ok_or_else(past_end)?.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> Result<()> {
        self.write_parts_at(&[buf], offset)
    }

    fn write_parts_at(&self, parts: &[&[u8]], offset: u64) -> Result<()> {
        self.flush()?;
        self.file().write_parts_at(parts, offset)
    }

    fn sync_data(&self) -> Result<()> {
        let mut has_failed = self.has_failed.lock();
        if *has_failed {
            return Err(disk::Error::Io {
                operation: Operation::Sync,
                path: DiskPath::root(),
                source: io::Error::other("an earlier sync of the segment has failed"),
            });
        }
        let synced = self.flush().and_then(|()| self.file().sync_data());
        *has_failed = synced.is_err();
        synced
    }

    fn len(&self) -> Result<u64> {
        self.flush_locked(&mut self.buffer.lock())?;
        self.file().len()
    }

    fn set_len(&self, len: u64) -> Result<()> {
        let mut buffer = self.buffer.lock();
        self.flush_locked(&mut buffer)?;
        self.file().set_len(len)
    }
}

#[cfg(test)]
mod tests {
    use disk::{Disk, DiskPath};
    use sim_disk::SimDisk;

    use super::*;

    /// Returns a buffered file on a new disk, and the underlying file.
    fn file() -> (Arc<BufferedFile>, Arc<dyn DiskFile>) {
        let disk = SimDisk::new(1);
        let path = DiskPath::new("f").expect("a path");
        let below = disk.create_new(&path).expect("a new file");
        (BufferedFile::new(Arc::clone(&below)), below)
    }

    #[test]
    fn buffered_writes_equal_direct_writes() {
        let (above, below) = file();
        above.write_buffered(&[b"first"], 0).expect("taken");
        // The next record starts on a sector boundary.
        above.write_buffered(&[b"second"], 512).expect("taken");
        assert_eq!(below.len().expect("a length"), 0);
        above.sync_data().expect("written");
        let mut read = vec![0; 518];
        below.read_exact_at(&mut read, 0).expect("complete read");
        assert!(read.starts_with(b"first\0") && read.ends_with(b"\0second"));
    }

    #[test]
    fn reads_see_buffered_data() {
        let (above, _) = file();
        above.write_buffered(&[b"here"], 0).expect("taken");
        let mut read = [0; 3];
        above.read_exact_at(&mut read, 1).expect("complete read");
        assert_eq!(&read, b"ere");
        let beyond = above.read_exact_at(&mut read, 2);
        assert!(matches!(beyond, Err(disk::Error::PastEnd { .. })));
        assert_eq!(above.len().expect("a length"), 4);
    }

    #[test]
    fn write_order_is_preserved() {
        let (above, below) = file();
        above.write_buffered(&[b"old"], 0).expect("taken");
        above.write_all_at(b"written", 3).expect("written");
        above.write_buffered(&[b"new"], 0).expect("taken");
        above.write_buffered(&[&[b'l'; BUFFER_BYTES_MAX + 1]], 10).expect("written");
        above.write_buffered(&[b"far"], 1 << 20).expect("taken");
        above.sync_data().expect("written");
        let mut read = [0; 11];
        below.read_exact_at(&mut read, 0).expect("complete read");
        assert_eq!(&read, b"newwrittenl");
        assert_eq!(below.len().expect("a length"), (1 << 20) + 3);
    }
}
