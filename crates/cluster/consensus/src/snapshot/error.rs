//! Snapshot errors.

use std::sync::Arc;

use disk::Operation;
use nix::libc::{EMFILE, ENFILE};

use crate::ErrorKind;
use crate::error::disk_kind;
use crate::tables::TablesError;

/// An error from a snapshot operation.
#[derive(Debug, Clone, thiserror::Error)]
pub enum SnapshotError {
    /// The disk failed or is full.
    #[error("snapshot I/O failed")]
    Disk(#[source] Arc<disk::Error>),
    /// A file is corrupt. Nothing has been changed.
    #[error("snapshot file {file} is corrupt: {detail}")]
    Damaged {
        /// The corrupt file.
        file: String,
        /// What is wrong with it.
        detail: String,
    },
    /// The snapshot has a format version that this release does not support.
    #[error("snapshot file {file} has format version {version}, which this release cannot read")]
    UnknownVersion {
        /// The file.
        file: String,
        /// The snapshot's format version.
        version: u32,
    },
    /// A table operation failed.
    #[error("table error: {detail}")]
    Tables {
        /// The engine's error, if that was the cause.
        #[source]
        engine: Option<kv::KvError>,
        /// The error message.
        detail: String,
    },
    /// A peer sent parts that do not make up a snapshot.
    #[error("the received snapshot is incomplete: {detail}")]
    Incomplete {
        /// What is wrong.
        detail: String,
    },
}

impl SnapshotError {
    /// Returns the category of the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Disk(error) => match &**error {
                // After a failed fsync it is unknown what is durable.
                disk::Error::NoSpace { operation: Operation::Sync | Operation::Directory, .. } => {
                    ErrorKind::Fault
                }
                disk::Error::Io { operation: Operation::Create | Operation::Open, source, .. }
                    if matches!(source.raw_os_error(), Some(EMFILE | ENFILE)) =>
                {
                    ErrorKind::Transient
                }
                error => disk_kind(error.kind()),
            },
            Self::Tables { engine: Some(error), .. } if error.is_retryable() => ErrorKind::Transient,
            Self::Incomplete { .. } => ErrorKind::Transient,
            Self::Damaged { .. } | Self::UnknownVersion { .. } | Self::Tables { .. } => ErrorKind::Fault,
        }
    }

    /// Returns whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }

    pub(super) fn damaged(file: &disk::DiskPath, detail: impl Into<String>) -> Self {
        Self::Damaged { file: file.to_string(), detail: detail.into() }
    }
}

impl From<disk::Error> for SnapshotError {
    fn from(error: disk::Error) -> Self {
        Self::Disk(Arc::new(error))
    }
}

impl From<TablesError> for SnapshotError {
    fn from(error: TablesError) -> Self {
        let detail = error.to_string();
        let engine = match error {
            TablesError::Engine(engine) => Some(engine),
            TablesError::Damaged(_) => None,
        };
        Self::Tables { engine, detail }
    }
}
