//! The traits through which an engine uses a disk.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use crate::{DiskPath, Result};

/// The unit of atomic writes.
pub const SECTOR_BYTES: usize = 512;

/// A directory tree, in whose root each directory may be on a file system of its own. All calls block.
///
/// Durability is explicit. Bytes survive a power loss once [`DiskFile::sync_data`] has returned, and a created, renamed
/// or removed name survives once [`Disk::sync_dir`] of its directory has returned. There are no other guarantees:
/// unsynced bytes and names may survive wholly, in part or not at all, in any order.
pub trait Disk: Debug + Send + Sync + 'static {
    /// Creates an empty file and opens it for reading and writing.
    ///
    /// # Errors
    /// [`crate::Error::AlreadyExists`] if the name is taken.
    fn create_new(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>>;

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// [`crate::Error::NotFound`] if there is none.
    fn open(&self, path: &DiskPath) -> Result<Arc<dyn DiskFile>>;

    /// Returns the length of a file without reading any of it. An encrypting disk understates the length of a file that it has
    /// not encrypted yet.
    ///
    /// # Errors
    /// [`crate::Error::NotFound`] if there is none.
    fn len_hint(&self, path: &DiskPath) -> Result<u64> {
        self.open(path)?.len()
    }

    /// Renames a file, atomically replacing an existing target.
    ///
    /// # Errors
    /// [`crate::Error::NotFound`] if `from` does not exist.
    fn rename(&self, from: &DiskPath, to: &DiskPath) -> Result<()>;

    /// Removes a file. Open handles keep working.
    ///
    /// # Errors
    /// [`crate::Error::NotFound`] if there is none.
    fn remove(&self, path: &DiskPath) -> Result<()>;

    /// Returns the names of the files (not directories) in a directory, in ascending order.
    ///
    /// # Errors
    /// [`crate::Error::NotFound`] if the directory does not exist.
    fn list(&self, dir: &DiskPath) -> Result<Vec<String>>;

    /// Creates a directory and its parents where missing. They are durable on return.
    fn create_dir_all(&self, dir: &DiskPath) -> Result<()>;

    /// Makes every earlier creation, renaming and removal in `dir` durable.
    ///
    /// # Errors
    /// I/O errors, after which it is unknown what is durable.
    fn sync_dir(&self, dir: &DiskPath) -> Result<()>;

    /// Returns the bytes available to an unprivileged writer in a directory, which need not exist yet. The result may not
    /// reflect what other processes did in the last 100 ms.
    fn free_bytes(&self, dir: &DiskPath) -> Result<u64>;

    /// Returns how long the oldest running write or sync has taken so far. This call does not block.
    fn stall(&self) -> Duration {
        Duration::ZERO
    }
}

/// An open file. Handles may be shared between threads; positional calls do not interfere with each other.
pub trait DiskFile: Debug + Send + Sync + 'static {
    /// Fills `buf` from `offset`.
    ///
    /// # Errors
    /// [`crate::Error::PastEnd`] if the file ends first.
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> Result<()>;

    /// Writes all of `buf` at `offset`, growing the file as needed; a gap reads as zeros.
    ///
    /// # Errors
    /// [`crate::Error::NoSpace`] and I/O errors; a prefix or any part may have been written.
    fn write_all_at(&self, buf: &[u8], offset: u64) -> Result<()>;

    /// Like [`DiskFile::write_all_at`], for bytes in consecutive parts.
    ///
    /// # Errors
    /// As [`DiskFile::write_all_at`].
    fn write_parts_at(&self, parts: &[&[u8]], offset: u64) -> Result<()> {
        self.write_all_at(&parts.concat(), offset)
    }

    /// Makes every earlier write and length change of this file durable.
    ///
    /// # Errors
    /// I/O errors. After one, the unsynced bytes may be permanently lost and a later sync may succeed without them, so
    /// the caller must stop trusting the file.
    fn sync_data(&self) -> Result<()>;

    /// Returns the length of the file in bytes.
    fn len(&self) -> Result<u64>;

    /// Returns whether the file has no bytes.
    ///
    /// # Errors
    /// As [`DiskFile::len`].
    fn is_empty(&self) -> Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Truncates the file, or extends it with zeros, to `len` bytes.
    ///
    /// # Errors
    /// [`crate::Error::NoSpace`] and I/O errors.
    fn set_len(&self, len: u64) -> Result<()>;
}
