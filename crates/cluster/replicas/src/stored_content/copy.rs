//! Copies blobs between groups when accounts move.

use futures::StreamExt;
use mailstore::{BlobId, GroupId, StoreError};
use rpc::ContentRequest;

use super::StoredContent;
use super::receive::{Pieces, verify_id};
use super::repair::{FETCH_TIMEOUT, FetchFailure};
use super::upload::UNKNOWN_SIZE;

impl StoredContent {
    /// Fetches a blob for `group` from a node that has it in `from`, this node first. Falls back to the group's own
    /// replicas, which may already have it. It counts as lost only if every node of `from` says that it lacks it.
    pub(crate) async fn fetch_copy(
        &self,
        group: GroupId,
        blob: BlobId,
        from: GroupId,
    ) -> Result<(), FetchFailure> {
        // The semaphore is never closed.
        let _permit = self.inner.fetches.acquire().await;
        if self
            .has_blob(group, blob)
            .map_err(|_| FetchFailure::Unreachable)?
        {
            return Ok(());
        }
        let mut failure = FetchFailure::Lost;
        let request = ContentRequest {
            group: from,
            blob,
            accepts_packed: true,
        };
        for source in 0.. {
            let Some(chunks) = self.open_source(source, request).await else {
                break;
            };
            let stored = async { self.store_fetched(group, blob, chunks?).await };
            let stored = tokio::time::timeout(FETCH_TIMEOUT, stored).await;
            match stored.unwrap_or(Err(StoreError::OutcomeUnknown)) {
                Ok(()) => return Ok(()),
                Err(StoreError::ContentUnavailable) => {}
                Err(error) => {
                    tracing::debug!(group = from.0, %blob, %error, "failed to copy a blob from the source group");
                    failure = FetchFailure::Unreachable;
                }
            }
        }
        self.try_fetch(group, blob).await.map_err(|_| failure)
    }

    /// See [`Content::adopt`](crate::Content::adopt).
    pub(super) async fn adopt_from(
        &self,
        group: GroupId,
        blob: BlobId,
        from: GroupId,
    ) -> Result<(), StoreError> {
        let request = ContentRequest {
            group: from,
            blob,
            accepts_packed: false,
        };
        for source in 0.. {
            let Some(chunks) = self.open_source(source, request).await else {
                break;
            };
            let stored = async { self.replicate(group, blob, chunks?).await };
            let stored = tokio::time::timeout(FETCH_TIMEOUT, stored).await;
            match stored.unwrap_or(Err(StoreError::OutcomeUnknown)) {
                Err(StoreError::ContentUnavailable) => {}
                stored => return stored,
            }
        }
        Err(StoreError::ContentUnavailable)
    }

    /// Streams another group's blob from the n-th source: zero is this node, the rest are its peers. `None` when there
    /// are no more sources.
    async fn open_source(
        &self,
        source: usize,
        request: ContentRequest,
    ) -> Option<Result<Pieces, StoreError>> {
        let Some(other) = source.checked_sub(1) else {
            return Some(self.stream(request));
        };
        let holder = self
            .inner
            .placement
            .holders(request.group)
            .into_iter()
            .nth(other)?;
        let fetched = tokio::time::timeout(FETCH_TIMEOUT, holder.fetch(request)).await;
        Some(fetched.unwrap_or(Err(StoreError::OutcomeUnknown)))
    }

    /// Stores unpacked pieces on a quorum of the group's replicas.
    async fn replicate(&self, group: GroupId, blob: BlobId, mut chunks: Pieces) -> Result<(), StoreError> {
        let mut upload = self.begin_upload(group, UNKNOWN_SIZE)?;
        while let Some(data) = chunks.next().await {
            upload.push(data?.octets).await?;
        }
        verify_id(upload.finish().await?.blob, blob)
    }
}
