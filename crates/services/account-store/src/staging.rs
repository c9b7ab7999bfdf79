//! Stages message content before a command references it: inline, or stored on a quorum.

use bytes::Bytes;
use futures::future::BoxFuture;
use mailstore::command::InlineBlob;
use mailstore::ports::{BlobUpload, StoredBlob, store_content};
use mailstore::{BlobId, GroupId, Rejection, StoreError};
use tokio::task::JoinSet;
use tracing::Instrument;

use crate::store::AccountStore;

/// Maximum number of blobs of one command that are stored concurrently. The segment queue has capacity for several such
/// commands.
const CONCURRENT_STORES_MAX: usize = 128;

impl AccountStore {
    /// Prepares content that accompanies a command: packs it as an inline blob, or stores it first if it is too large
    /// for the log.
    ///
    /// # Errors
    /// [`StoreError::Rejected`] if it exceeds the maximum message size, [`StoreError::NoSpace`], and those of an
    /// upload.
    pub fn stage_content(
        &self,
        group: GroupId,
        content_bytes: Bytes,
    ) -> BoxFuture<'_, Result<(StoredBlob, Vec<InlineBlob>), StoreError>> {
        Box::pin(async move {
            let stored = StoredBlob {
                blob: BlobId::of(&content_bytes),
                size: u32::try_from(content_bytes.len()).map_err(|_| Rejection::MessageTooLarge)?,
            };
            Ok((stored, self.stage_contents(group, vec![content_bytes]).await?))
        })
    }

    /// Like [`stage_content`](Self::stage_content), for several messages.
    ///
    /// # Errors
    /// Those of [`stage_content`](Self::stage_content).
    pub fn stage_contents(
        &self,
        group: GroupId,
        contents: Vec<Bytes>,
    ) -> BoxFuture<'_, Result<Vec<InlineBlob>, StoreError>> {
        Box::pin(async move {
            let largest = contents.iter().map(|content_bytes| content_bytes.len() as u64).max();
            self.check_capacity(group, largest.unwrap_or(0)).await?;
            if let Some(inline_blobs) = self.inline_blobs(&contents)? {
                return Ok(inline_blobs);
            }
            for together in contents.chunks(CONCURRENT_STORES_MAX) {
                self.store_concurrently(group, together).await?;
            }
            Ok(Vec::new())
        })
    }

    /// Stores contents concurrently on all CPUs, so that they share the wait for the disk and the followers.
    async fn store_concurrently(&self, group: GroupId, contents: &[Bytes]) -> Result<(), StoreError> {
        let mut storing = JoinSet::new();
        for content_bytes in contents {
            let upload = self.content_store().begin(group, content_bytes.len() as u64).await?;
            storing.spawn(store_content(upload, content_bytes.clone()).in_current_span());
        }
        while let Some(stored) = storing.join_next().await {
            stored.map_err(|error| StoreError::Internal(format!("storing content: {error}")))??;
        }
        Ok(())
    }

    /// Packs content as inline blobs. Returns `None` if it has to be stored first.
    fn inline_blobs(&self, contents: &[Bytes]) -> Result<Option<Vec<InlineBlob>>, StoreError> {
        let bytes: usize = contents.iter().map(Bytes::len).sum();
        if bytes > self.options().inline_blob_bytes_max {
            return Ok(None);
        }
        let inline_blobs =
            contents.iter().map(|content_bytes| self.content_store().inline_blob(content_bytes));
        inline_blobs.collect::<Result<_, _>>().map(Some)
    }

    /// Starts an upload.
    pub fn upload(
        &self,
        group: GroupId,
        size: u64,
    ) -> BoxFuture<'_, Result<Box<dyn BlobUpload>, StoreError>> {
        Box::pin(async move {
            self.check_capacity(group, size).await?;
            self.content_store().begin(group, size).await
        })
    }

    /// Checks the limits that do not depend on the account: message size and free space.
    pub async fn check_capacity(&self, group: GroupId, size: u64) -> Result<(), StoreError> {
        if size > self.options().message_bytes_max {
            return Err(Rejection::MessageTooLarge.into());
        }
        self.check_free_space(group).await
    }

    /// Checks that this node's disk is above its reserve, and those of a quorum of the group.
    ///
    /// # Errors
    /// [`StoreError::NoSpace`] only from the group's leader, because routers do not retry it. A follower with a full disk
    /// returns [`StoreError::NotLeader`] like any other.
    pub async fn check_free_space(&self, group: GroupId) -> Result<(), StoreError> {
        if !self.content_store().is_full() && !self.replication().has_full_followers(group).await {
            return Ok(());
        }
        self.replication().read_barrier(group).await?;
        Err(StoreError::NoSpace)
    }
}
