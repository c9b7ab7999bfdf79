//! Disk errors.

use std::fmt;
use std::io;

use crate::DiskPath;

/// The result of a disk operation.
pub type Result<T> = std::result::Result<T, Error>;

/// The category of an error. Callers branch on this, never on the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is invalid, such as a path outside the root.
    Caller,
    /// A transient condition that needs no repair, such as a full disk.
    Transient,
    /// A failure of the medium, or an internal defect.
    Fault,
}

/// The operation during which an error occurred.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Creating a file.
    Create,
    /// Opening a file.
    Open,
    /// Reading from a file.
    Read,
    /// Writing to a file.
    Write,
    /// Making file contents durable.
    Sync,
    /// Reading or changing the length of a file.
    Length,
    /// Renaming a file.
    Rename,
    /// Removing a file.
    Remove,
    /// Listing, creating or syncing a directory.
    Directory,
    /// Querying free space.
    FreeSpace,
    /// Locking the root.
    Lock,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::Create => "create",
            Self::Open => "open",
            Self::Read => "read",
            Self::Write => "write",
            Self::Sync => "sync",
            Self::Length => "length",
            Self::Rename => "rename",
            Self::Remove => "remove",
            Self::Directory => "directory",
            Self::FreeSpace => "free space",
            Self::Lock => "lock",
        };
        f.write_str(name)
    }
}

/// An error of a [`crate::Disk`] or [`crate::DiskFile`].
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file system or the quota is full. A prefix of the bytes may have been written.
    #[error("no space left to {operation} {path}")]
    NoSpace {
        /// The failed operation.
        operation: Operation,
        /// The file concerned.
        path: DiskPath,
    },
    /// The file or directory does not exist.
    #[error("{path} does not exist")]
    NotFound {
        /// The missing path.
        path: DiskPath,
    },
    /// The file to be created already exists.
    #[error("{path} already exists")]
    AlreadyExists {
        /// The existing path.
        path: DiskPath,
    },
    /// A read reached past the end of the file.
    #[error("read of {len} bytes at offset {offset} is past the end of {path}")]
    PastEnd {
        /// The file concerned.
        path: DiskPath,
        /// The offset of the read, in bytes.
        offset: u64,
        /// The length of the read, in bytes.
        len: usize,
    },
    /// The medium or the operating system failed.
    #[error("{operation} of {path} failed")]
    Io {
        /// The failed operation.
        operation: Operation,
        /// The file concerned.
        path: DiskPath,
        /// The operating system's error.
        source: io::Error,
    },
    /// Another process holds the lock on the root.
    #[error("the data directory is in use by another process")]
    Locked,
    /// The path is empty, absolute, or leaves the root.
    #[error("invalid path {path:?}")]
    InvalidPath {
        /// The rejected path.
        path: String,
    },
}

impl Error {
    /// Returns the category of this error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoSpace { .. } | Self::Locked => ErrorKind::Transient,
            Self::NotFound { .. } | Self::AlreadyExists { .. } | Self::InvalidPath { .. } => {
                ErrorKind::Caller
            }
            Self::PastEnd { .. } | Self::Io { .. } => ErrorKind::Fault,
        }
    }

    /// Returns whether the same call may succeed later without a repair. A failed fsync is never retryable: the kernel
    /// drops the dirty pages, so a second fsync would report success for lost data.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self.kind(), ErrorKind::Transient)
    }

    /// Classifies an operating system error.
    pub(crate) fn from_io(operation: Operation, path: &DiskPath, source: io::Error) -> Self {
        let path = path.clone();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::NoSpace { operation, path },
            io::ErrorKind::NotFound => Self::NotFound { path },
            io::ErrorKind::AlreadyExists => Self::AlreadyExists { path },
            _ => Self::Io { operation, path, source },
        }
    }
}
