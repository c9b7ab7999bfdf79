//! Uploads: written locally while they are replicated, and complete once durable on a quorum.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use blobstore::{BlobWithSummary, Summary, UnixSeconds, Upload};
use bytes::{Bytes, BytesMut};
use encryption::BodyHeader;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use mailstore::ids::ReplicaId;
use mailstore::ports::{BlobUpload, StoredBlob};
use mailstore::{BlobId, GroupId, StoreError};
use tokio::sync::oneshot;
use tracing::Instrument;

use super::fanout::Fanout;
use super::peers::{AckRequirements, Followers};
use super::read::{SUMMARY_PENDING, summarise};
use super::{SUMMARY_VERSION, StoredContent, store_group};

/// Content up to this size is buffered in memory and written in one go, with its summary.
pub(super) const MEMORY_BYTES_MAX: u64 = 256 * 1024;

/// Content up to this size is summarized and queued on the calling task, which is faster than waking another thread.
const NONBLOCKING_BYTES_MAX: usize = 64 * 1024;

/// Interval at which an upload that waits for the disk checks that this node still leads.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// An upload to the local segments.
pub(super) enum LocalUpload {
    /// Buffered in memory until it is finished.
    Memory(BytesMut),
    /// Written as it arrives.
    Streamed(Box<Upload>),
}

impl LocalUpload {
    pub(super) fn begin(content: &StoredContent, group: GroupId, size: u64) -> Self {
        content.packing();
        if size <= MEMORY_BYTES_MAX {
            Self::Memory(BytesMut::with_capacity(usize::try_from(size).unwrap_or(0)))
        } else {
            Self::Streamed(Box::new(content.inner.store.begin(store_group(group))))
        }
    }

    /// Appends bytes. Streamed uploads are written on the pool.
    pub(super) async fn push(self, content: &StoredContent, data: Bytes) -> Result<Self, StoreError> {
        match self {
            Self::Memory(mut memory) => {
                memory.extend_from_slice(&data);
                Ok(Self::Memory(memory))
            }
            Self::Streamed(upload) => {
                let written = content.write_to(upload, move |upload| upload.push(&data));
                written.await.map(Self::Streamed)
            }
        }
    }

    /// Finishes the upload and waits until it is durable locally.
    pub(super) async fn finish(self, content: &StoredContent, group: GroupId) -> Result<BlobId, StoreError> {
        let (content, now) = (content.clone(), content.now());
        let this = match self {
            Self::Memory(memory) if memory.len() <= NONBLOCKING_BYTES_MAX => {
                let data = memory.freeze();
                if let Some(stored) = content.put_nonblocking(group, &data, now).await {
                    return stored;
                }
                Self::Memory(BytesMut::from(data))
            }
            other => other,
        };
        let writers = content.inner.writers.clone();
        let finished = writers.run(move || match this {
            Self::Memory(memory) => content.put(group, &memory.freeze(), now),
            Self::Streamed(upload) => {
                let blob = upload.finish(now).map_err(|error| content.change_error(&error))?;
                Ok(BlobId(blob.0))
            }
        });
        finished.await?
    }
}

impl StoredContent {
    /// Runs a write to an upload on the pool.
    pub(super) async fn write_to(
        &self,
        mut upload: Box<Upload>,
        write: impl FnOnce(&mut Upload) -> blobstore::Result<()> + Send + 'static,
    ) -> Result<Box<Upload>, StoreError> {
        let content = self.clone();
        let write = move || {
            write(&mut upload).map_err(|error| content.change_error(&error))?;
            Ok(upload)
        };
        self.inner.writers.run(write).await?
    }

    /// Awaits a local write until this node stops leading the group, as it does when its disk hangs. The caller then
    /// repeats the upload at the new leader.
    async fn while_leader<T>(
        &self,
        group: GroupId,
        write: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        let mut write = std::pin::pin!(write);
        loop {
            if let Ok(written) = tokio::time::timeout(LEADER_CHECK_INTERVAL, &mut write).await {
                return written;
            }
            self.inner.placement.followers(group)?;
        }
    }

    /// Stores buffered content with its summary and waits until it is durable. Returns `None` if that would block.
    async fn put_nonblocking(
        &self,
        group: GroupId,
        data: &Bytes,
        now: UnixSeconds,
    ) -> Option<Result<BlobId, StoreError>> {
        let (stored, outcome) = oneshot::channel();
        let done = Box::new(move |result| {
            // The receiver is gone if the client disconnected.
            let _ = stored.send(result);
        });
        let summary = match summary(data) {
            Ok(summary) => summary,
            Err(error) => return Some(Err(error)),
        };
        let described = BlobWithSummary {
            bytes: data,
            summary: &summary,
        };
        let queued = self
            .inner
            .store
            .put_with_summary_then(store_group(group), described, now, done);
        let stored = match queued {
            Ok(()) => outcome.await.unwrap_or(Err(blobstore::Error::Closed)),
            Err(blobstore::Error::QueueFull | blobstore::Error::TooLarge { .. }) => return None,
            Err(error) => Err(error),
        };
        Some(self.stored(stored))
    }

    /// Stores buffered content with its summary. Blocks until it is durable. If the summary is too large to store, it
    /// is recomputed on each read.
    fn put(&self, group: GroupId, data: &Bytes, now: UnixSeconds) -> Result<BlobId, StoreError> {
        let summary = summary(data)?;
        let (store, group) = (&self.inner.store, store_group(group));
        let stored = match store.put_with_summary(group, data, &summary, now) {
            Err(blobstore::Error::TooLarge { .. }) => store.put(group, data, now),
            stored => stored,
        };
        self.stored(stored)
    }

    fn stored(&self, stored: blobstore::Result<blobstore::BlobId>) -> Result<BlobId, StoreError> {
        let blob = stored.map_err(|error| self.change_error(&error))?;
        Ok(BlobId(blob.0))
    }
}

pub(super) fn summary(data: &Bytes) -> Result<Summary, StoreError> {
    // The key may be in an entry that is not applied yet.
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

/// An upload to the leader's segments and to the followers.
pub(super) struct ReplicatedUpload {
    content: StoredContent,
    group: GroupId,
    size: u64,
    hasher: blake3::Hasher,
    local: Option<LocalUpload>,
    followers: Fanout,
}

impl ReplicatedUpload {
    pub(super) fn begin(content: StoredContent, group: GroupId, size: u64, followers: &Followers) -> Self {
        Self {
            local: Some(LocalUpload::begin(&content, group, size)),
            followers: Fanout::begin(followers, group, size),
            size: 0,
            hasher: blake3::Hasher::new(),
            content,
            group,
        }
    }
}

#[async_trait]
impl BlobUpload for ReplicatedUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.size += bytes.len() as u64;
        self.hasher.update(&bytes);
        let local = self.local.take().ok_or(StoreError::OutcomeUnknown)?;
        let (local, sent) = futures::join!(
            self.content
                .while_leader(self.group, local.push(&self.content, bytes.clone())),
            self.followers.push(&bytes)
        );
        self.local = Some(local?);
        sent
    }

    async fn finish(mut self: Box<Self>) -> Result<StoredBlob, StoreError> {
        let size = u32::try_from(self.size).map_err(|_| mailstore::Rejection::MessageTooLarge)?;
        let blob = BlobId(*self.hasher.finalize().as_bytes());
        let local = self.local.take().ok_or(StoreError::OutcomeUnknown)?;
        let needs = self.followers.needs().clone();
        let needed_now = || Ok(self.content.inner.placement.followers(self.group)?.needs);
        let majority = majority(self.followers.finish(blob), needs, needed_now, self.group);
        let local = self
            .content
            .while_leader(self.group, local.finish(&self.content, self.group));
        let span = tracing::debug_span!("blob.store");
        let (stored, (acked_by, late)) = futures::future::try_join(local, majority)
            .instrument(span)
            .await?;
        if stored != blob {
            return Err(StoreError::Internal(
                "the stored blob has an unexpected id".into(),
            ));
        }
        self.content.inner.replicated.insert(self.group, blob, acked_by);
        // Slower followers continue in the background; those that fail get the blob through repair.
        self.content
            .inner
            .stragglers
            .spawn(late.for_each(|_| futures::future::ready(())));
        Ok(StoredBlob { blob, size })
    }
}

/// Waits for enough acknowledgements, and returns them with the uploads still pending. If the voters changed during the
/// upload to replicas that did not receive it, this fails and the upload must be repeated.
async fn majority<F>(
    mut acknowledgements: FuturesUnordered<F>,
    mut needs: AckRequirements,
    needed_now: impl Fn() -> Result<AckRequirements, StoreError>,
    group: GroupId,
) -> Result<(BTreeSet<ReplicaId>, FuturesUnordered<F>), StoreError>
where
    F: Future<Output = Result<ReplicaId, StoreError>>,
{
    let mut acked_by = BTreeSet::new();
    loop {
        while !needs.are_met_by(&acked_by) {
            match acknowledgements.next().await {
                Some(Ok(replica)) => drop(acked_by.insert(replica)),
                Some(Err(error)) => {
                    tracing::warn!(group = group.0, %error, "failed to replicate blob to a follower")
                }
                None => return Err(StoreError::unavailable("the upload did not reach a quorum")),
            }
        }
        needs = needed_now()?;
        if needs.are_met_by(&acked_by) {
            return Ok((acked_by, acknowledgements));
        }
    }
}
