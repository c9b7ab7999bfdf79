//! Uploads for an account with a key. The plaintext stays on the leader, in memory if it is short.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::body_key::BodyKey;
use mailstore::ports::{BlobUpload, Piece, StoredBlob, store_content};
use mailstore::{AccountId, BlobId, GroupId, Rejection, StoreError};

use super::StoredContent;
use super::encryption::cipher_for;
use super::upload::LocalUpload;

/// An upload that is encrypted and replicated when it is complete, since its cipher depends on the hash of all of it.
pub(super) struct StagedUpload {
    content: StoredContent,
    group: GroupId,
    owner: (AccountId, BodyKey),
    local: Option<LocalUpload>,
}

impl StagedUpload {
    pub(super) fn begin(
        content: StoredContent,
        group: GroupId,
        size: u64,
        owner: (AccountId, BodyKey),
    ) -> Self {
        Self {
            local: Some(LocalUpload { kept: None, ..LocalUpload::begin(&content, group, size) }),
            content,
            group,
            owner,
        }
    }
}

#[async_trait]
impl BlobUpload for StagedUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.push_piece(bytes.into()).await
    }

    async fn push_piece(&mut self, piece: Piece) -> Result<(), StoreError> {
        let local = self.local.take().ok_or(StoreError::OutcomeUnknown)?;
        let pushed = self.content.while_leader(self.group, local.push(&self.content, piece));
        self.local = Some(pushed.await?);
        Ok(())
    }

    async fn finish(self: Box<Self>) -> Result<StoredBlob, StoreError> {
        let Self { content, group, owner: (account, key), local } = *self;
        let mut local = local.ok_or(StoreError::OutcomeUnknown)?;
        let size = u32::try_from(local.upload.len()).map_err(|_| Rejection::MessageTooLarge)?;
        let cipher = cipher_for(account, &key, BlobId(local.upload.id().0), size);
        let blob = match local.upload.end() {
            Some(message) => {
                drop(local);
                let sealed = cipher.seal(0, &message);
                store_content(content.begin_upload(group, sealed.len() as u64)?, sealed).await?.blob
            }
            None => {
                let plain = content.while_leader(group, local.finish_without_summary(&content)).await?;
                content.store_again(group, plain, size, Some(cipher)).await?
            }
        };
        Ok(StoredBlob { blob, size })
    }
}
