//! Serves blob uploads and downloads from other nodes.

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::ports::{BoxStream, Piece};
use mailstore::{BlobId, GroupId, StoreError};
use rpc::{ContentHandler, ContentPiece, ContentRequest};

use crate::stored_content::StoredContent;

/// Gives other nodes access to the local blobs.
pub struct StoredContentHandler {
    content: StoredContent,
}

impl StoredContentHandler {
    /// Returns a handler for this content.
    #[must_use]
    pub fn new(content: StoredContent) -> Self {
        Self { content }
    }
}

#[async_trait]
impl ContentHandler for StoredContentHandler {
    async fn store(
        &self,
        group: GroupId,
        size: u64,
        mut chunks: BoxStream<Result<Piece, StoreError>>,
    ) -> Result<BlobId, StoreError> {
        let mut upload = self.content.receive(group, size);
        while let Some(data) = chunks.next().await {
            upload = upload.push(data?).await?;
        }
        upload.finish().await
    }

    async fn load(
        &self,
        request: ContentRequest,
    ) -> Result<BoxStream<Result<ContentPiece, StoreError>>, StoreError> {
        self.content.stream(request)
    }

    async fn load_batch(&self, group: GroupId, blobs: Vec<BlobId>) -> Result<Vec<Bytes>, StoreError> {
        self.content.read_batch(group, blobs).await
    }
}
