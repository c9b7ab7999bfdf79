//! How message content enters storage, for every protocol.
//!
//! Small content is sent inline with the command that references it; larger content is uploaded first. This module sets
//! that threshold for callers. A node embeds inline content of up to `storage.inline_blob_bytes_max` in the log entry,
//! so that it becomes durable with the command. Anything larger is stored first, because the log retains a thousand
//! entries per group regardless of their size.

pub use crate::chunks::{COMPRESSED_BYTES_MIN, Packer, Packing, Piece};
use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;
pub use crate::message::StoredBlob;

/// Maximum size of one upload chunk, in bytes.
pub const UPLOAD_CHUNK_BYTES_MAX: usize = crate::chunks::CHUNK_BYTES;
/// Maximum size of a message that is sent inline with its command, in bytes.
pub const INLINE_MESSAGE_BYTES_MAX: u64 = 64 * 1024;
/// Maximum total size of the messages sent inline with one command, in bytes. A separate upload for each would cost
/// more than the message itself, and nodes accept calls of up to 4 MiB.
pub const INLINE_TOTAL_BYTES_MAX: u64 = 1024 * 1024;
/// Content of unknown size is buffered up to this many bytes before an upload starts. Most messages are complete by
/// then, which avoids reserving space for a large one.
pub const UPLOAD_BUFFER_BYTES_MAX: usize = 256 * 1024;

/// An upload in progress.
#[async_trait]
pub trait BlobUpload: Send {
    /// Appends at most 64 KiB. Waits while the store applies back-pressure.
    ///
    /// # Errors
    /// If the content cannot be stored, which ends the upload.
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError>;

    /// Like [`push`](Self::push), for a piece that may be packed. An upload that leads to a disk keeps the packed form.
    ///
    /// # Errors
    /// As [`push`](Self::push).
    async fn push_piece(&mut self, piece: Piece) -> Result<(), StoreError> {
        self.push(piece.raw().clone()).await
    }

    /// Replaces the caller of a session's upload, whose token may have been renewed. An upload that is sent again needs a
    /// valid one.
    fn renew_caller(&mut self, _caller: &super::Caller) {}

    /// Finishes the upload and returns the blob once it is durable on a quorum. Dropping an unfinished upload leaves
    /// nothing behind.
    async fn finish(self: Box<Self>) -> Result<StoredBlob, StoreError>;
}

/// Appends bytes to an upload, split into chunks of the maximum size.
pub async fn push_content(upload: &mut dyn BlobUpload, mut bytes: Bytes) -> Result<(), StoreError> {
    while !bytes.is_empty() {
        let chunk = bytes.split_to(bytes.len().min(UPLOAD_CHUNK_BYTES_MAX));
        upload.push(chunk).await?;
    }
    Ok(())
}

/// Appends the remaining bytes, which may be all of them, and finishes the upload.
pub async fn store_content(mut upload: Box<dyn BlobUpload>, bytes: Bytes) -> Result<StoredBlob, StoreError> {
    push_content(&mut *upload, bytes).await?;
    upload.finish().await
}

/// Returns whether content has a NUL.
#[must_use]
pub fn has_nul(content: &[u8]) -> bool {
    memchr::memchr(0, content).is_some()
}

/// Appends content for a client that cannot receive NUL (RFC 9051 §4.3.1). Sending 0x80 instead keeps sizes and offsets.
pub fn extend_without_nul(out: &mut Vec<u8>, content: &[u8]) {
    if has_nul(content) {
        out.extend(content.iter().map(|&byte| if byte == 0 { 0x80 } else { byte }));
    } else {
        out.extend_from_slice(content);
    }
}
