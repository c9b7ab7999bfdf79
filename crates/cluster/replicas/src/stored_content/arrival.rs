//! Summarises a long or encrypted message when it arrives, so that no listing waits for its body.
//!
//! Reading it back costs three times as much as parsing it, so its pieces stay in memory while the node has room for them.

use std::ops::Range;
use std::sync::Arc;

use blobstore::{CHUNK_BYTES, Summary};
use bytes::Bytes;
use encryption::BodyHeader;
use mailstore::{BlobId, GroupId, StoreError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::read::stored_form;
use super::{SUMMARY_VERSION, StoredContent, store_blob, store_error, store_group};

/// Memory for the pieces of all uploads of a node.
pub(super) const KEPT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// All pieces of an upload so far.
#[derive(Default)]
pub(super) struct KeptPieces {
    /// Each with its offset and its share of the memory.
    pieces: Vec<(usize, Bytes, OwnedSemaphorePermit)>,
    len: usize,
}

impl KeptPieces {
    /// Adds a piece. Returns `None`, and frees the others, if there is no room.
    pub(super) fn with(mut self, piece: &Bytes, memory: &Arc<Semaphore>) -> Option<Self> {
        let share = Arc::clone(memory).try_acquire_many_owned(piece.len().try_into().ok()?).ok()?;
        self.pieces.push((self.len, piece.clone(), share));
        self.len += piece.len();
        Some(self)
    }

    fn read(&self, range: Range<usize>) -> Vec<u8> {
        let first = self.pieces.partition_point(|(offset, piece, _)| offset + piece.len() <= range.start);
        let mut bytes = Vec::with_capacity(range.len());
        for (offset, piece, _) in
            self.pieces.iter().skip(first).take_while(|(offset, ..)| *offset < range.end)
        {
            let wanted = range.start.saturating_sub(*offset)..piece.len().min(range.end - offset);
            bytes.extend_from_slice(piece.get(wanted).unwrap_or_default());
        }
        bytes
    }

    fn is_plain(&self) -> bool {
        BodyHeader::parse(&self.read(0..BodyHeader::BYTES)).is_none()
    }
}

impl StoredContent {
    /// Stores the summary of a new blob. Blocks.
    pub(super) fn summarise_new(&self, group: GroupId, blob: BlobId, kept: Option<KeptPieces>) {
        if let Err(error) = self.try_summarise(group, blob, kept) {
            tracing::debug!(%blob, %error, "failed to summarise a new message; its first listing does that");
        }
    }

    fn try_summarise(
        &self,
        group: GroupId,
        blob: BlobId,
        kept: Option<KeptPieces>,
    ) -> Result<(), StoreError> {
        let store = &self.inner.store;
        let holder = store_group(group);
        let key = store_blob(blob);
        if matches!(store.summary(holder, &key), Ok(Some(known)) if known.version == SUMMARY_VERSION) {
            return Ok(());
        }
        let bytes = match kept.filter(KeptPieces::is_plain) {
            Some(kept) => stored_form(mail_message::Summary::of_stored(kept.len, CHUNK_BYTES, &|range| {
                kept.read(range)
            }))?,
            None => self.compute_summary(group, blob)?,
        };
        let summary = Summary { version: SUMMARY_VERSION, bytes };
        store.put_summary_blocking(holder, &key, &summary).map_err(|error| store_error(&error))
    }
}
