//! Errors of the write-ahead log.

use std::sync::Arc;

use disk::ErrorKind;

use crate::{DamageReport, GroupId, LogIndex, SegmentId};

/// The result of a log operation.
pub type Result<T> = std::result::Result<T, Error>;

/// An error from the write-ahead log.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The disk is full, or below its reserve and the operation would grow the log. Nothing was written.
    #[error("not enough free space for the log")]
    NoSpace,
    /// An earlier write or sync failed, so it is unknown what is durable. The process must stop and recover.
    #[error("the write-ahead log is unusable after an earlier I/O error")]
    Poisoned {
        /// The first failure.
        #[source]
        cause: Arc<disk::Error>,
    },
    /// The disk failed while the log was opened or read.
    #[error("write-ahead log I/O failed")]
    Disk {
        /// The disk's error.
        #[source]
        source: Arc<disk::Error>,
    },
    /// The log has lost bytes that were durable.
    #[error("the write-ahead log is corrupt: {0}")]
    Damaged(Box<DamageReport>),
    /// A record failed its checksum when it was read back.
    #[error("{group} {index} in {segment} at byte {offset} is corrupt")]
    CorruptEntry {
        /// The group read from.
        group: GroupId,
        /// The entry read.
        index: LogIndex,
        /// The segment that holds the record.
        segment: SegmentId,
        /// The record's offset in the segment, in bytes.
        offset: u64,
    },
    /// The log has a format version that this release does not support.
    #[error("{segment} has format version {version}, which this release cannot read")]
    UnknownVersion {
        /// The segment concerned.
        segment: SegmentId,
        /// The log's format version.
        version: u32,
    },
    /// An entry's index is not the next one of its group.
    #[error("{group}: cannot append {index}, expected {expected}")]
    NotContiguous {
        /// The group concerned.
        group: GroupId,
        /// The index given.
        index: LogIndex,
        /// The expected index.
        expected: LogIndex,
    },
    /// The requested entries are not in the log: purged, or past its end.
    #[error("{group}: {index} is not in the log")]
    NotInLog {
        /// The group concerned.
        group: GroupId,
        /// The first missing index.
        index: LogIndex,
    },
    /// A record is larger than the configured limit.
    #[error("a record of {bytes} bytes exceeds the limit of {bytes_max}")]
    TooLarge {
        /// Size of the record.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The log has been closed.
    #[error("the log is closed")]
    Closed,
}

impl Error {
    /// Returns the category of this error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoSpace | Self::Closed => ErrorKind::Transient,
            Self::Poisoned { .. }
            | Self::Disk { .. }
            | Self::Damaged(_)
            | Self::CorruptEntry { .. }
            | Self::UnknownVersion { .. } => ErrorKind::Fault,
            Self::NotContiguous { .. } | Self::NotInLog { .. } | Self::TooLarge { .. } => ErrorKind::Caller,
        }
    }

    /// Returns whether the same call may succeed later on the same log.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::NoSpace)
    }
}

impl From<disk::Error> for Error {
    fn from(source: disk::Error) -> Self {
        match source {
            disk::Error::NoSpace { .. } => Self::NoSpace,
            source => Self::Disk { source: Arc::new(source) },
        }
    }
}
