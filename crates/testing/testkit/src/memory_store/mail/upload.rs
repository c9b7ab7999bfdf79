//! Streamed uploads of message bodies.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::ports::{BlobUpload, StoredBlob};
use mailstore::{Rejection, StoreError};

use super::MemoryStore;

/// An upload in progress.
pub(super) struct Upload {
    pub(super) store: MemoryStore,
    pub(super) size: u64,
    pub(super) content: Vec<u8>,
}

#[async_trait]
impl BlobUpload for Upload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.content.extend_from_slice(&bytes);
        if self.content.len() as u64 > self.size {
            return Err(StoreError::Internal("content is larger than announced".to_owned()));
        }
        Ok(())
    }

    async fn finish(self: Box<Self>) -> Result<StoredBlob, StoreError> {
        let mut state = self.store.state.lock();
        if state.broken_uploads > 0 {
            state.broken_uploads -= 1;
            return Err(StoreError::unavailable("node lost"));
        }
        drop(state);
        let size = u32::try_from(self.content.len()).map_err(|_| Rejection::MessageTooLarge)?;
        let blob = self.store.put(self.content);
        Ok(StoredBlob { blob, size })
    }
}
