//! A disk that reads past bad sectors, for rescuing data.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::io::Errno;

use crate::{Disk, DiskFile, DiskPath, Error, Result};

/// The kernel's page cache fails a whole page.
const BLOCK_BYTES: usize = 4096;

/// The offsets of the blocks that have failed.
type BadBlocks = Arc<Mutex<BTreeSet<u64>>>;

/// Returns zeros for the blocks that fail with `EIO`, so that the engines treat them as any other corruption.
///
/// A block that has failed is not read again: each attempt can take a failing drive seconds, and all readers must see the same bytes.
#[derive(Debug)]
pub struct TolerantDisk {
    below: Arc<dyn Disk>,
    bad: Mutex<BTreeMap<DiskPath, BadBlocks>>,
}

impl TolerantDisk {
    /// Wraps `below`.
    #[must_use]
    pub fn new(below: Arc<dyn Disk>) -> Self {
        Self { below, bad: Mutex::default() }
    }

    /// Returns each file in which a read has failed, with the bytes that its bad blocks cover.
    #[must_use]
    pub fn unreadable(&self) -> Vec<(DiskPath, usize)> {
        self.bad
            .lock()
            .iter()
            .map(|(path, blocks)| (path.clone(), blocks.lock().len() * BLOCK_BYTES))
            .filter(|(_, bytes)| *bytes > 0)
            .collect()
    }
}

impl Disk for TolerantDisk {
    fn create_new(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>> {
        self.below.create_new(path)
    }

    fn open(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>> {
        let below = self.below.open(path)?;
        let bad = Arc::clone(self.bad.lock().entry(path.clone()).or_default());
        Ok(Arc::new(TolerantFile { below, bad }))
    }

    fn len_hint(&self, path: &DiskPath) -> Result<u64> {
        self.below.len_hint(path)
    }

    fn rename(&self, from: &DiskPath, to: &DiskPath) -> Result<()> {
        self.below.rename(from, to)
    }

    fn remove(&self, path: &DiskPath) -> Result<()> {
        self.below.remove(path)
    }

    fn list(&self, dir: &DiskPath) -> Result<Vec<String>> {
        self.below.list(dir)
    }

    fn create_dir_all(&self, dir: &DiskPath) -> Result<()> {
        self.below.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &DiskPath) -> Result<()> {
        self.below.sync_dir(dir)
    }

    fn free_bytes(&self, dir: &DiskPath) -> Result<u64> {
        self.below.free_bytes(dir)
    }
}

#[derive(Debug)]
struct TolerantFile {
    below: Arc<dyn DiskFile>,
    bad: BadBlocks,
}

impl TolerantFile {
    /// Returns `false` if the range has a bad block.
    fn try_read(&self, buf: &mut [u8], offset: u64) -> Result<bool> {
        let end = offset.saturating_add(buf.len() as u64);
        if self.bad.lock().range(block_of(offset)..end).next().is_some() {
            return Ok(false);
        }
        match self.below.read_exact_at(buf, offset) {
            Err(Error::Io { source, .. }) if Errno::from_io_error(&source) == Some(Errno::IO) => Ok(false),
            read => read.map(|()| true),
        }
    }
}

fn block_of(offset: u64) -> u64 {
    offset - offset % BLOCK_BYTES as u64
}

impl DiskFile for TolerantFile {
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> Result<()> {
        if self.try_read(buf, offset)? {
            return Ok(());
        }
        let within = usize::try_from(offset - block_of(offset)).unwrap_or_default();
        let (first, rest) = buf.split_at_mut((BLOCK_BYTES - within).min(buf.len()));
        let mut at = offset;
        for part in std::iter::once(first).chain(rest.chunks_mut(BLOCK_BYTES)) {
            if !self.try_read(part, at)? {
                part.fill(0);
                self.bad.lock().insert(block_of(at));
            }
            at += part.len() as u64;
        }
        Ok(())
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> Result<()> {
        self.below.write_all_at(buf, offset)
    }

    fn sync_data(&self) -> Result<()> {
        self.below.sync_data()
    }

    fn len(&self) -> Result<u64> {
        self.below.len()
    }

    fn set_len(&self, len: u64) -> Result<()> {
        self.below.set_len(len)
    }
}
