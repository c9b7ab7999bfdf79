//! Copies small blobs between replicas in batches, each with one request and one fsync.

use std::collections::VecDeque;
use std::time::Duration;

use blobstore::{BlobWithSummary, Summary};
use bytes::Bytes;
use encryption::BodyHeader;
use mailstore::{BlobId, GroupId, StoreError};
use rpc::FetchPurpose;
use tokio::time::Instant;

use super::read::{SUMMARY_PENDING, summarise};
use super::repair::FETCH_TIMEOUT;
use super::upload::MEMORY_BYTES_MAX;
use super::{SUMMARY_VERSION, StoredContent, store_group};

/// Maximum content of a batch. A gRPC message is limited to 4 MiB.
const BATCH_BYTES_MAX: u64 = 3 * 1024 * 1024;
/// A batch is read in steps of this time, between which it can yield the disk.
const STEP_TIME: Duration = Duration::from_millis(20);

/// A batch that is being read.
struct Reading {
    group: GroupId,
    wanted: VecDeque<BlobId>,
    bodies: Vec<Bytes>,
    bytes_left: u64,
}

impl Reading {
    fn read_some(&mut self, content: &StoredContent) {
        let began = Instant::now();
        while began.elapsed() < STEP_TIME
            && let Some(blob) = self.wanted.pop_front()
        {
            let size = content.size_of(self.group, blob).ok().flatten();
            if let Some(size) = size.filter(|size| *size <= MEMORY_BYTES_MAX.min(self.bytes_left)) {
                self.bytes_left -= size;
                self.bodies.extend(content.read_stored(self.group, blob, 0..size).ok());
            }
        }
    }
}

impl StoredContent {
    /// Reads those of the blobs that are readable and fit in a batch, as far as that is possible before the caller gives up.
    pub(crate) async fn read_batch(
        &self,
        group: GroupId,
        blobs: Vec<BlobId>,
    ) -> Result<Vec<Bytes>, StoreError> {
        let deadline = Instant::now() + FETCH_TIMEOUT / 2;
        let mut reading =
            Reading { group, wanted: blobs.into(), bodies: Vec::new(), bytes_left: BATCH_BYTES_MAX };
        while !reading.wanted.is_empty() && Instant::now() < deadline {
            let content = self.clone();
            let pace = self.pace_of(FetchPurpose::Refill);
            pace.ready().await;
            let step = move || {
                pace.step(|| reading.read_some(&content));
                reading
            };
            reading = self.inner.writers.run(step).await?;
        }
        Ok(reading.bodies)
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
        let content = self.clone();
        let now = self.now();
        let store = move || {
            let summaries = batch.iter().map(summary).collect::<Result<Vec<_>, _>>()?;
            let blobs = batch.iter().zip(&summaries);
            let blobs: Vec<_> = blobs.map(|(bytes, summary)| BlobWithSummary { bytes, summary }).collect();
            let stored = content.inner.store.put_all(store_group(group), &blobs, now);
            let stored = stored.map_err(|error| content.change_error(&error))?;
            let stored: Vec<_> = stored.into_iter().map(|blob| BlobId(blob.0)).collect();
            for (blob, summary) in stored.iter().zip(&summaries) {
                if summary.version == SUMMARY_PENDING {
                    content.summarise_new(group, *blob, None);
                }
            }
            Ok(stored)
        };
        let pace = self.pace_of(FetchPurpose::Refill);
        pace.ready().await;
        self.inner.writers.run(move || pace.step(store)).await?
    }
}

fn summary(data: &Bytes) -> Result<Summary, StoreError> {
    // It is summarised once it is stored, and can be read with its account's key.
    if BodyHeader::parse(data).is_some() {
        return Ok(Summary { version: SUMMARY_PENDING, bytes: Bytes::new() });
    }
    Ok(Summary { version: SUMMARY_VERSION, bytes: summarise(data)? })
}
