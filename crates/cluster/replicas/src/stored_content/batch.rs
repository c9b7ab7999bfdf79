//! Copies small blobs between replicas in batches, each with one request and one fsync.

use blobstore::{BlobWithSummary, Summary};
use bytes::Bytes;
use encryption::BodyHeader;
use mailstore::{BlobId, GroupId, StoreError};

use super::read::{SUMMARY_PENDING, summarise};
use super::repair::FETCH_TIMEOUT;
use super::upload::MEMORY_BYTES_MAX;
use super::{SUMMARY_VERSION, StoredContent, store_group};

/// Maximum content of a batch. A gRPC message is limited to 4 MiB.
const BATCH_BYTES_MAX: u64 = 3 * 1024 * 1024;

impl StoredContent {
    /// Reads those of the blobs that are readable and fit in a batch.
    pub(crate) async fn read_batch(
        &self,
        group: GroupId,
        blobs: Vec<BlobId>,
    ) -> Result<Vec<Bytes>, StoreError> {
        let content = self.clone();
        let mut bytes_left = BATCH_BYTES_MAX;
        let read = move |blob| {
            let size = content.size_of(group, blob).ok()?;
            let size = size.filter(|size| *size <= MEMORY_BYTES_MAX)?;
            bytes_left = bytes_left.checked_sub(size)?;
            content.read_stored(group, blob, 0..size).ok()
        };
        self.inner
            .writers
            .run(|| blobs.into_iter().filter_map(read).collect())
            .await
    }

    /// Fetches a batch from the first replica that has some of the blobs. It is empty if none responds.
    pub(crate) async fn fetch_batch(&self, group: GroupId, blobs: &[BlobId]) -> Vec<Bytes> {
        for holder in self.inner.placement.holders(group) {
            let fetched =
                tokio::time::timeout(FETCH_TIMEOUT, holder.fetch_batch(group, blobs.to_vec())).await;
            match fetched.unwrap_or(Err(StoreError::OutcomeUnknown)) {
                Ok(batch) if batch.is_empty() => {}
                Ok(batch) => return batch,
                Err(error) => {
                    tracing::debug!(group = group.0, %error, "failed to fetch a batch from a replica")
                }
            }
        }
        Vec::new()
    }

    /// Durably stores a batch with its summaries, and returns the hashes of what was stored.
    pub(crate) async fn store_batch(
        &self,
        group: GroupId,
        batch: Vec<Bytes>,
    ) -> Result<Vec<BlobId>, StoreError> {
        let (content, now) = (self.clone(), self.now());
        let store = move || {
            let summaries = batch.iter().map(summary).collect::<Result<Vec<_>, _>>()?;
            let blobs = batch.iter().zip(&summaries);
            let blobs: Vec<_> = blobs
                .map(|(bytes, summary)| BlobWithSummary { bytes, summary })
                .collect();
            let stored = content.inner.store.put_all(store_group(group), &blobs, now);
            let stored = stored.map_err(|error| content.change_error(&error))?;
            let stored = Vec::from_iter(stored.into_iter().map(|blob| BlobId(blob.0)));
            for (blob, summary) in stored.iter().zip(&summaries) {
                if summary.version == SUMMARY_PENDING {
                    content.summarise_new(group, *blob, None);
                }
            }
            Ok(stored)
        };
        self.inner.writers.run(store).await?
    }
}

fn summary(data: &Bytes) -> Result<Summary, StoreError> {
    // It is summarised once it is stored, and can be read with its account's key.
    if BodyHeader::parse(data).is_some() {
        return Ok(Summary {
            version: SUMMARY_PENDING,
            bytes: Bytes::new(),
        });
    }
    Ok(Summary {
        version: SUMMARY_VERSION,
        bytes: summarise(data)?,
    })
}
