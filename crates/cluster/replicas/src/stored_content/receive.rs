//! Receives blobs from a group's leader, and serves blobs to other replicas.

use blobstore::{BlobReader, PackedChunks};
use futures::stream::{once, try_unfold};
use futures::{StreamExt, TryStreamExt};
use mailstore::ports::{BoxStream, Piece};
use mailstore::{BlobId, GroupId, StoreError};
use rpc::{ContentPiece, ContentRequest, FetchPurpose};

use super::upload::LocalUpload;
use super::{StoredContent, store_blob, store_error, store_group};

/// The pieces of a blob.
pub(super) type Pieces = BoxStream<Result<ContentPiece, StoreError>>;

/// An upload to the local segments only.
pub(crate) struct IncomingBlob {
    content: StoredContent,
    group: GroupId,
    upload: LocalUpload,
}

impl IncomingBlob {
    /// Appends bytes.
    pub(crate) async fn push(mut self, data: Piece) -> Result<Self, StoreError> {
        self.upload = self.upload.push(&self.content, data).await?;
        Ok(self)
    }

    /// Finishes the upload and waits until it is durable locally.
    pub(crate) async fn finish(self) -> Result<BlobId, StoreError> {
        self.upload.finish(&self.content, self.group).await
    }
}

impl StoredContent {
    /// Starts a local-only upload.
    pub(crate) fn receive(&self, group: GroupId, size: u64) -> IncomingBlob {
        IncomingBlob { content: self.clone(), group, upload: LocalUpload::begin(self, group, size) }
    }

    /// Durably stores a fetched blob on this node, verifies its id, and summarises it.
    pub(super) async fn store_fetched(
        &self,
        group: GroupId,
        blob: BlobId,
        purpose: FetchPurpose,
        mut pieces: Pieces,
    ) -> Result<(), StoreError> {
        let mut upload = Box::new(self.inner.store.begin(store_group(group)));
        while let Some(piece) = pieces.next().await {
            let ContentPiece { octets: content, unpacked_size } = piece?;
            let pace = self.pace_of(purpose);
            let pushed = self.write_to(upload, move |upload| {
                pace.step(|| match unpacked_size {
                    Some(len) => upload.push_packed(&PackedChunks { len, content }),
                    None => upload.push(&content),
                })
            });
            upload = pushed.await?;
        }
        let content = self.clone();
        let pace = self.pace_of(purpose);
        let finish = move || {
            verify_id(content.stored(upload.finish(content.now()))?, blob)?;
            content.summarise_new(group, blob, None);
            Ok(())
        };
        self.inner.writers.run(move || pace.step(finish)).await?
    }

    /// Streams a local or cached blob. A job pauses only before the first piece, so that a large blob arrives within its timeout.
    pub(crate) fn stream(&self, request: ContentRequest) -> Result<Pieces, StoreError> {
        if request.purpose == FetchPurpose::Urgent {
            return self.open_stream(request);
        }
        let content = self.clone();
        let pace = self.pace_of(request.purpose);
        let opened = async move {
            pace.ready().await;
            let pool = content.inner.writers.clone();
            pool.run(move || pace.step(|| content.open_stream(request))).await?
        };
        Ok(once(opened).try_flatten().boxed())
    }

    fn open_stream(&self, request: ContentRequest) -> Result<Pieces, StoreError> {
        let ContentRequest { group, blob, accepts_packed, purpose } = request;
        let local = self.has_blob(group, blob)?.then(|| store_group(group));
        if local.is_none()
            && let Some(body) = self.cached_in_memory(blob)
        {
            let pieces = (0..body.len()).step_by(blobstore::CHUNK_BYTES).map(move |start| {
                Ok(ContentPiece {
                    octets: body.slice(start..body.len().min(start + blobstore::CHUNK_BYTES)),
                    unpacked_size: None,
                })
            });
            return Ok(futures::stream::iter(pieces).boxed());
        }
        let holder = local.or_else(|| self.cached_in(blob)).ok_or(StoreError::ContentUnavailable)?;
        let reader = self.inner.store.reader(holder, &store_blob(blob), 0..u64::MAX);
        let reader = reader.map_err(|error| store_error(&error))?;
        let pool = self.inner.writers.clone();
        let pace = self.pace_of(purpose);
        let next = if accepts_packed { next_packed } else { next_plain };
        let chunks = try_unfold(reader, move |mut reader| {
            let pool = pool.clone();
            let pace = pace.clone();
            async move {
                let (chunk, reader) = pool.run(move || (pace.step(|| next(&mut reader)), reader)).await?;
                let chunk = chunk.transpose().map_err(|error| store_error(&error))?;
                Ok(chunk.map(|chunk| (chunk, reader)))
            }
        });
        Ok(chunks.boxed())
    }
}

fn next_plain(reader: &mut BlobReader) -> Option<blobstore::Result<ContentPiece>> {
    Some(reader.next()?.map(|octets| ContentPiece { octets, unpacked_size: None }))
}

fn next_packed(reader: &mut BlobReader) -> Option<blobstore::Result<ContentPiece>> {
    Some(
        reader
            .next_packed()?
            .map(|chunks| ContentPiece { octets: chunks.content, unpacked_size: Some(chunks.len) }),
    )
}

/// Verifies the received blob's id. Wrong data is stored under its own hash, stays unreferenced and is
/// garbage-collected.
pub(super) fn verify_id(stored: BlobId, wanted: BlobId) -> Result<(), StoreError> {
    if stored == wanted { Ok(()) } else { Err(StoreError::ContentUnavailable) }
}
