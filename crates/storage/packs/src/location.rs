//! Where files are stored.

use std::fmt;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bulkhead::Bulkhead;
use object_store::ObjectStore;
use object_store::local::LocalFileSystem;
use object_store::memory::InMemory;

use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::s3::S3Location;

/// A directory or a bucket.
#[derive(Clone, Debug)]
pub enum Location {
    /// A directory shared by all nodes of a cluster.
    Directory(PathBuf),
    /// A bucket in S3 or a compatible service.
    S3(Box<S3Location>),
    /// The memory of this process, for the simulation. No call to it blocks.
    Memory(Arc<Memory>),
}

/// Files in the memory of this process.
#[derive(Debug, Default)]
pub struct Memory {
    files: Arc<InMemory>,
    is_away: AtomicBool,
}

impl Memory {
    /// Makes every attempt to open it fail, or succeed again. A store that is already open keeps working.
    pub fn set_away(&self, is_away: bool) {
        self.is_away.store(is_away, Ordering::Relaxed);
    }
}

impl Location {
    /// Maximum number of blocking threads that one location occupies in a process.
    pub const THREADS_MAX: usize = 16;

    /// Returns the bulkhead for calls that block on this location, such as [`open`](Self::open).
    #[must_use]
    pub fn bulkhead(&self) -> Bulkhead {
        Bulkhead::of_path(Path::new(&self.to_string()), Self::THREADS_MAX)
    }

    /// Opens the object store without sending a request. A missing directory is created with mode 0700.
    ///
    /// # Errors
    /// If the settings are invalid, or the directory cannot be created.
    pub fn open(&self) -> Result<Arc<dyn ObjectStore>> {
        match self {
            Self::Directory(directory) => {
                let mut builder = DirBuilder::new();
                let made = builder.recursive(true).mode(0o700).create(directory);
                made.map_err(|source| Error::io(directory, source))?;
                let store = LocalFileSystem::new_with_prefix(directory);
                let store = store.map_err(|source| Error::Unreachable {
                    object: directory.display().to_string(),
                    source,
                })?;
                Ok(Arc::new(Directory { files: store.with_fsync(true), bulkhead: self.bulkhead() }))
            }
            Self::S3(location) => location.open(),
            Self::Memory(memory) if memory.is_away.load(Ordering::Relaxed) => {
                Err(Error::io(Path::new("memory"), std::io::ErrorKind::NotConnected.into()))
            }
            Self::Memory(memory) => Ok(Arc::clone(&memory.files) as _),
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(directory) => write!(formatter, "{}", directory.display()),
            Self::S3(location) => write!(formatter, "s3://{}/{}", location.bucket, location.prefix),
            Self::Memory(_) => formatter.write_str("memory"),
        }
    }
}
