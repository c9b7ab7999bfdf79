//! Blob store errors.

use std::sync::Arc;

use disk::ErrorKind;

use crate::segment::segment_name;
use crate::{BlobId, GroupId, SegmentId};

/// The result of a store operation.
pub type Result<T> = std::result::Result<T, Error>;

/// A blob store error.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The disk is full or below its reserve. Nothing has been stored.
    #[error("not enough free space for blobs")]
    NoSpace,
    /// The write queue is full. Nothing has been queued.
    #[error("blob write queue is full")]
    QueueFull,
    /// The group has no such blob.
    #[error("blob {blob} not found")]
    NotFound {
        /// The requested group.
        group: GroupId,
        /// The requested blob.
        blob: BlobId,
    },
    /// The blob is corrupt on this disk. It is never served; another replica or a new upload of the same bytes can
    /// repair it.
    #[error("blob {blob} is corrupt in segment {}", segment.0)]
    Corrupt {
        /// The group concerned.
        group: GroupId,
        /// The blob concerned.
        blob: BlobId,
        /// The segment that holds the corrupt bytes.
        segment: SegmentId,
    },
    /// Packed chunks that were passed to an upload are corrupt.
    #[error("received chunks are corrupt")]
    InvalidChunks,
    /// The blob is larger than the configured limit.
    #[error("blob exceeds the limit of {bytes_max} bytes")]
    TooLarge {
        /// The limit.
        bytes_max: u64,
    },
    /// An earlier write or sync failed, so that what is durable is unknown, or the index is damaged. The process must
    /// stop and recover.
    #[error("blob store is poisoned by an earlier disk failure")]
    Poisoned {
        /// The first failure.
        #[source]
        cause: Arc<disk::Error>,
    },
    /// The disk failed while the store was opened or read.
    #[error("blob store disk I/O failed")]
    Disk {
        /// The disk error.
        #[source]
        source: Arc<disk::Error>,
    },
    /// A segment has an unsupported format version.
    #[error("segment {} has format version {version}, which this version cannot read", segment.0)]
    UnknownVersion {
        /// The segment concerned.
        segment: SegmentId,
        /// The segment's format version.
        version: u32,
    },
    /// Segments that held blobs are missing or cut short, and the options forbid starting without them. No blob has been forgotten.
    #[error("{}", describe_missing(.0))]
    MissingSegments(Vec<SegmentId>),
    /// The store has been closed.
    #[error("the blob store is closed")]
    Closed,
}

impl Error {
    /// Returns the class of this error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoSpace | Self::QueueFull | Self::Closed => ErrorKind::Transient,
            Self::NotFound { .. } | Self::InvalidChunks | Self::TooLarge { .. } => ErrorKind::Caller,
            Self::Corrupt { .. }
            | Self::Poisoned { .. }
            | Self::Disk { .. }
            | Self::MissingSegments(_)
            | Self::UnknownVersion { .. } => ErrorKind::Fault,
        }
    }

    /// Returns whether the same call may succeed later on the same store.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::NoSpace)
    }
}

fn describe_missing(segments: &[SegmentId]) -> String {
    let first = segment_name(segments.first().copied().unwrap_or_default());
    match segments.len() {
        0 | 1 => format!("the segment {first} is missing or cut short"),
        count => format!("{count} segments are missing or cut short, the first is {first}"),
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
