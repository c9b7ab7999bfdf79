//! Small blobs carried inside the log entry that references them, so that one log write makes both durable on each
//! replica.
//!
//! They are written to the segments without fsync when the entry is applied. The segments are synced before a snapshot
//! counts and before the log is purged. Anything after the newest snapshot is still in the log, from which the next
//! start restores what the segments lack.

use blobstore::{PackedBlob, Packing, Summary, SummaryVersion};
use bytes::Bytes;
use consensus::{CallCost, InlineBlobSink};
use mailstore::command::InlineBlob;
use mailstore::{BlobId, GroupId, Rejection, StoreError};

use super::read::summarise;
use super::{SUMMARY_VERSION, StoredContent, store_blob, store_group};

/// Packs content and its summary.
pub(super) fn inline_blob(data: &Bytes, packing: Packing) -> Result<InlineBlob, StoreError> {
    let size = u32::try_from(data.len()).map_err(|_| Rejection::MessageTooLarge)?;
    let packed = PackedBlob::of(data, packing);
    Ok(InlineBlob {
        blob: BlobId(packed.blob.0),
        size,
        packed: packed.content,
        summary_version: u32::from(SUMMARY_VERSION.0),
        summary: summarise(data)?,
    })
}

/// Converts an inline blob to the blob store's representation.
pub(super) fn unpack(inline_blob: &InlineBlob) -> (PackedBlob, Summary) {
    let packed = PackedBlob {
        blob: store_blob(inline_blob.blob),
        len: u64::from(inline_blob.size),
        content: inline_blob.packed.clone(),
    };
    let summary = Summary {
        // A summary of another version is rebuilt on read.
        version: SummaryVersion(u16::try_from(inline_blob.summary_version).unwrap_or(u16::MAX)),
        bytes: inline_blob.summary.clone(),
    };
    (packed, summary)
}

impl InlineBlobSink for StoredContent {
    fn store_blobs(
        &self,
        group: GroupId,
        inline_blobs: &[&InlineBlob],
        budget: CallCost,
    ) -> Result<bool, StoreError> {
        let blobs: Vec<_> = inline_blobs.iter().map(|inline_blob| unpack(inline_blob)).collect();
        let store = &self.inner.store;
        let group = store_group(group);
        // Use the current time, so that blobs of replayed entries are not garbage-collected before their rows exist.
        let now = self.now();
        let persisted = match budget {
            CallCost::Short => store.try_put_unsynced(group, &blobs, now),
            CallCost::Long => store.put_unsynced(group, &blobs, now).map(|()| true),
        };
        persisted.map_err(|error| self.change_error(&error))
    }

    fn restore_blobs(&self, group: GroupId, inline_blobs: &[InlineBlob]) -> Result<(), StoreError> {
        for inline_blob in inline_blobs {
            if !self.has_blob(group, inline_blob.blob)? {
                self.store_blobs(group, &[inline_blob], CallCost::Long)?;
            }
        }
        Ok(())
    }

    fn sync_blobs(&self) -> Result<(), StoreError> {
        self.inner.store.sync().map_err(|error| self.change_error(&error))
    }
}
