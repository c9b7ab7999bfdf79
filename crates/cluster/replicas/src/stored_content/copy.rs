//! Copies blobs between groups when accounts move.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::OptionFuture;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use mailstore::{BlobId, GroupId, StoreError};
use rpc::{ContentRequest, FetchPurpose};

use super::StoredContent;
use super::receive::{Pieces, verify_id};
use super::repair::{FETCH_TIMEOUT, FetchFailure};
use super::upload::UNKNOWN_SIZE;

/// How long a source may take to answer before the others are asked. A node knows only of dead peers that share a group with it.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

impl StoredContent {
    /// Fetches a blob for `group` from a node that has it in `from`, this node first. Falls back to the group's own
    /// replicas, which may already have it. It counts as lost only if every node of `from` says that it lacks it.
    pub(crate) async fn fetch_copy(
        &self,
        group: GroupId,
        blob: BlobId,
        from: GroupId,
        purpose: FetchPurpose,
    ) -> Result<(), FetchFailure> {
        // A copy that pauses must not keep a permit from a reader. Its caller limits the concurrency.
        let permit = (purpose == FetchPurpose::Urgent).then(|| self.inner.fetches.acquire());
        let _permit = OptionFuture::from(permit).await;
        self.pace_of(purpose).ready().await;
        if self.has_blob(group, blob).map_err(|_| FetchFailure::Unreachable)? {
            return Ok(());
        }
        let mut failure = FetchFailure::Lost;
        let request = ContentRequest { group: from, blob, accepts_packed: true, purpose };
        let mut sources = pin!(self.sources(request));
        while let Some(chunks) = sources.next().await {
            let stored = async { self.store_fetched(group, blob, purpose, chunks?).await };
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
        self.try_fetch(group, blob, purpose).await.map_err(|_| failure)
    }

    /// See [`Content::adopt`](crate::Content::adopt).
    pub(super) async fn adopt_from(
        &self,
        group: GroupId,
        blob: BlobId,
        from: GroupId,
    ) -> Result<(), StoreError> {
        let request =
            ContentRequest { group: from, blob, accepts_packed: false, purpose: FetchPurpose::Urgent };
        let mut failure = StoreError::ContentUnavailable;
        let mut sources = pin!(self.sources(request));
        while let Some(chunks) = sources.next().await {
            // Another source cannot help if the group itself fails.
            let has_source_failed = Arc::new(AtomicBool::new(chunks.is_err()));
            let flag = Arc::clone(&has_source_failed);
            let chunks =
                chunks.map(|chunks| chunks.inspect_err(move |_| flag.store(true, Ordering::Relaxed)));
            let stored = async { self.replicate(group, blob, chunks?.boxed()).await };
            match tokio::time::timeout(FETCH_TIMEOUT, stored).await {
                Ok(Err(StoreError::ContentUnavailable)) => {}
                Ok(Err(error)) if has_source_failed.load(Ordering::Relaxed) => failure = error,
                Ok(stored) => return stored,
                Err(_) => failure = StoreError::OutcomeUnknown,
            }
        }
        Err(failure)
    }

    /// Opens another group's blob on this node, and then on each of that group's nodes. Those that are slow to answer come last.
    fn sources(&self, request: ContentRequest) -> impl Stream<Item = Result<Pieces, StoreError>> + Send {
        let holders = self.inner.placement.holders(request.group).into_iter();
        let queue: VecDeque<_> = holders.map(|holder| (holder, FIRST_ATTEMPT_TIMEOUT)).collect();
        let remote = stream::unfold(queue, move |mut queue| async move {
            loop {
                let (holder, limit) = queue.pop_front()?;
                let opened = tokio::time::timeout(limit, holder.fetch(request)).await;
                match opened {
                    Err(_) if limit < FETCH_TIMEOUT => queue.push_back((holder, FETCH_TIMEOUT)),
                    opened => return Some((opened.unwrap_or(Err(StoreError::OutcomeUnknown)), queue)),
                }
            }
        });
        stream::iter([self.stream(request)]).chain(remote)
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
