//! Uploads: written locally while they are replicated, and complete once durable on a quorum.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use blobstore::{Packing, Summary, Upload};
use bytes::Bytes;
use encryption::BodyHeader;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use mailstore::ids::ReplicaId;
use mailstore::ports::{BlobUpload, Packer, Piece, StoredBlob};
use mailstore::{BlobId, GroupId, StoreError};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::Instrument;

use super::arrival::KeptPieces;
use super::fanout::{Fanout, no_quorum};
use super::peers::{AckRequirements, Followers};
use super::read::summarise;
use super::{SUMMARY_VERSION, StoredContent, store_blob, store_group};
use crate::content::Content;

/// Content up to this size is buffered in memory and written in one go, with its summary.
pub(super) const MEMORY_BYTES_MAX: u64 = 256 * 1024;

/// The size to announce if it is not known.
pub(super) const UNKNOWN_SIZE: u64 = u64::MAX;

/// Interval at which an upload that waits for the disk checks that this node still leads.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// An upload to the local segments. It leaves the calling task only to wait for the writer.
pub(super) struct LocalUpload {
    pub(super) upload: Box<Upload>,
    pub(super) kept: Option<KeptPieces>,
}

impl LocalUpload {
    pub(super) fn begin(content: &StoredContent, group: GroupId, size: u64) -> Self {
        content.packing();
        let mut upload = Box::new(content.inner.store.begin(store_group(group)));
        if size > MEMORY_BYTES_MAX && size != UNKNOWN_SIZE {
            upload.stream();
        }
        Self { upload, kept: Some(KeptPieces::default()) }
    }

    pub(super) async fn push(mut self, content: &StoredContent, piece: Piece) -> Result<Self, StoreError> {
        self.kept = self.kept.and_then(|kept| kept.with(piece.raw(), &content.inner.kept_memory));
        if !self.upload.offer(piece).map_err(|error| content.change_error(&error))? {
            self.upload = content.write_to(self.upload, Upload::flush).await?;
        }
        Ok(self)
    }

    /// Finishes the upload and waits until it is durable locally. Its summary is stored too.
    pub(super) async fn finish(
        mut self,
        content: &StoredContent,
        group: GroupId,
    ) -> Result<BlobId, StoreError> {
        let is_short = self.upload.len() <= MEMORY_BYTES_MAX;
        let whole = is_short.then(|| self.upload.end()).flatten();
        let Some(data) = whole.filter(|data| BodyHeader::parse(data).is_none()) else {
            let writer = content.clone();
            let now = content.now();
            let finish = move || {
                writer
                    .stored(self.upload.finish(now))
                    .inspect(|blob| writer.summarise_new(group, *blob, self.kept))
            };
            return content.inner.writers.run(finish).await?;
        };
        let summary = Summary { version: SUMMARY_VERSION, bytes: summarise(&data)? };
        drop(data);
        let (stored, outcome) = oneshot::channel();
        let done = Box::new(move |result| {
            // The receiver is gone if the client disconnected.
            let _ = stored.send(result);
        });
        match self.upload.finish_then(&summary, content.now(), done) {
            Ok(()) => {
                drop(self);
                content.stored(outcome.await.unwrap_or(Err(blobstore::Error::Closed)))
            }
            Err(blobstore::Error::QueueFull | blobstore::Error::TooLarge { .. }) => {
                let blob = self.finish_without_summary(content).await?;
                let store = content.inner.store.clone();
                let attach =
                    move || store.put_summary_blocking(store_group(group), &store_blob(blob), &summary);
                // A summary that is not stored is computed when it is read.
                let _ = content.inner.writers.run(attach).await;
                Ok(blob)
            }
            Err(error) => Err(content.change_error(&error)),
        }
    }

    /// Like [`Self::finish`], but the summary is computed when it is first read.
    pub(super) async fn finish_without_summary(self, content: &StoredContent) -> Result<BlobId, StoreError> {
        let writer = content.clone();
        let now = content.now();
        content.inner.writers.run(move || writer.stored(self.upload.finish(now))).await?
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
    pub(super) async fn while_leader<T>(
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

    pub(super) fn stored(&self, stored: blobstore::Result<blobstore::BlobId>) -> Result<BlobId, StoreError> {
        let blob = stored.map_err(|error| self.change_error(&error))?;
        Ok(BlobId(blob.0))
    }
}

/// An upload to the leader's segments and to the followers.
pub(super) struct ReplicatedUpload {
    content: StoredContent,
    group: GroupId,
    size: u64,
    packer: Packer,
    local: Option<LocalUpload>,
    followers: Fanout,
}

impl ReplicatedUpload {
    pub(super) fn begin(content: StoredContent, group: GroupId, size: u64, followers: &Followers) -> Self {
        Self {
            local: Some(LocalUpload::begin(&content, group, size)),
            followers: Fanout::begin(followers, group, size),
            size: 0,
            packer: Packer::new(Some(content.packing()).filter(|packing| *packing == Packing::DecodedBase64)),
            content,
            group,
        }
    }

    async fn write(&mut self, piece: Piece) -> Result<(), StoreError> {
        self.size += piece.raw().len() as u64;
        let local = self.local.take().ok_or(StoreError::OutcomeUnknown)?;
        let (local, sent) = futures::join!(
            self.content.while_leader(self.group, local.push(&self.content, piece.clone())),
            self.followers.push(&piece)
        );
        self.local = Some(local?);
        sent
    }
}

#[async_trait]
impl BlobUpload for ReplicatedUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.push_piece(bytes.into()).await
    }

    async fn push_piece(&mut self, piece: Piece) -> Result<(), StoreError> {
        for piece in self.packer.push(piece) {
            self.write(piece).await?;
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>) -> Result<StoredBlob, StoreError> {
        if let Some(last) = self.packer.finish() {
            self.write(last).await?;
        }
        let size = u32::try_from(self.size).map_err(|_| mailstore::Rejection::MessageTooLarge)?;
        let local = self.local.take().ok_or(StoreError::OutcomeUnknown)?;
        let blob = BlobId(local.upload.id().0);
        let needs = self.followers.needs().clone();
        let needed_now = || Ok(self.content.inner.placement.followers(self.group)?.needs);
        let majority = majority(self.followers.finish(blob), needs, needed_now, self.group);
        let local = self.content.while_leader(self.group, local.finish(&self.content, self.group));
        let span = tracing::debug_span!("blob.store");
        let began = Instant::now();
        let (_, (acked_by, late)) = futures::future::try_join(local, majority).instrument(span).await?;
        self.content.pacer().note_write(began.elapsed());
        self.content.inner.replicated.insert(self.group, blob, acked_by);
        // Slower followers continue in the background; those that fail get the blob through repair.
        self.content.inner.stragglers.spawn(late.for_each(|_| futures::future::ready(())));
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
    let mut failures = Vec::new();
    loop {
        while !needs.are_met_by(&acked_by) {
            match acknowledgements.next().await {
                Some(Ok(replica)) => {
                    acked_by.insert(replica);
                }
                Some(Err(error)) => {
                    tracing::warn!(group = group.0, %error, "failed to replicate blob to a follower");
                    failures.push(error);
                }
                None => return Err(no_quorum(&failures)),
            }
        }
        needs = needed_now()?;
        if needs.are_met_by(&acked_by) {
            return Ok((acked_by, acknowledgements));
        }
    }
}
