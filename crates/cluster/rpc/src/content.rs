//! Replication of message content between the replicas of a group.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::ports::{self, BoxStream};
use mailstore::{BlobId, GroupId, StoreError};
use proto_convert::{decode, enums, messages};
use tonic::{Code, Status};

use crate::call::{CallError, Channel, Context, Items, Service, Streamed, Upload, request};
use crate::generated::raft::replicate_piece::Piece;
use crate::generated::raft::{self as proto, content};
use crate::multiplexer::{Multiplexer, NumberedResponse, serve_multiplexed};
use crate::status::{status, store_error};
use crate::transport::{Access, Dialer, Services};
use crate::wire::Wire;

/// Content up to this size is sent in one gRPC message.
const WHOLE_BYTES_MAX: u64 = 64 * 1024;

/// A request for a blob that another node stores.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ContentRequest {
    /// The group that has the blob.
    pub group: GroupId,
    /// The blob.
    pub blob: BlobId,
    /// Whether the pieces may be packed.
    pub accepts_packed: bool,
    /// Why the blob is fetched.
    pub purpose: FetchPurpose,
}

/// Why a blob is fetched, which decides whether the nodes serve their users first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FetchPurpose {
    /// A client waits for the blob.
    Urgent,
    /// A replica is being filled.
    Refill,
    /// The blob's account is being moved, and is still served.
    Move,
}

/// A part of a requested blob.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ContentPiece {
    /// The bytes, which are in the blob store's format if the piece is packed.
    pub octets: Bytes,
    /// For a packed piece, how many bytes of the blob it holds.
    pub unpacked_size: Option<u64>,
}

/// Stores and loads the content of the groups on this node.
#[async_trait]
pub trait ContentHandler: Send + Sync + 'static {
    /// Stores content and returns its blob ID once it is durable locally. The stream ends after the last bytes; an
    /// error in it aborts the write.
    async fn store(
        &self,
        group: GroupId,
        size: u64,
        chunks: BoxStream<Result<ports::Piece, StoreError>>,
    ) -> Result<BlobId, StoreError>;

    /// Streams locally stored content.
    ///
    /// # Errors
    ///
    /// [`StoreError::ContentUnavailable`] if this node does not have it.
    async fn load(
        &self,
        request: ContentRequest,
    ) -> Result<BoxStream<Result<ContentPiece, StoreError>>, StoreError>;

    /// Reads those of the blobs that are stored locally and small enough to share one gRPC message.
    ///
    /// # Errors
    ///
    /// [`StoreError::Overloaded`] if too many reads are waiting.
    async fn load_batch(&self, group: GroupId, blobs: Vec<BlobId>) -> Result<Vec<Bytes>, StoreError>;
}

impl Services {
    /// Registers the content service for other storage nodes.
    pub fn add_content(&mut self, handler: Arc<dyn ContentHandler>) {
        Service::new(self, handler)
            .route(content::REPLICATE, Access::Replication, serve_replicate)
            .route(content::STORE, Access::Replication, serve_store)
            .route(content::FETCH, Access::Replication, serve_fetch)
            .route(content::FETCH_BATCH, Access::Replication, serve_fetch_batch);
    }
}

/// Sends content to one peer, or fetches it from there.
#[derive(Clone)]
pub struct ContentClient {
    channel: Channel,
    /// The stream shared by all content that fits in one message.
    whole: Multiplexer<proto::WholeContent, proto::ContentStored>,
}

impl ContentClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        let channel = Channel::striped(dialer.for_bulk(Dialer::quiet_channel));
        Self { whole: Multiplexer::over(channel.clone(), content::STORE), channel }
    }

    /// Starts replicating content to the peer.
    #[must_use]
    pub fn replicate(&self, group: GroupId, size: u64) -> Replication {
        let mode = if size <= WHOLE_BYTES_MAX {
            Mode::Whole(Box::new(Whole { client: self.clone(), group, pieces: Vec::new() }))
        } else {
            let start = Piece::Start(request!(ReplicateStart { group, size }));
            Mode::Chunked(self.channel.upload(content::REPLICATE, piece(start)))
        };
        Replication { mode }
    }

    /// Fetches content from the peer.
    ///
    /// # Errors
    ///
    /// Fails if the peer does not have it.
    pub async fn fetch(
        &self,
        request: ContentRequest,
    ) -> Result<BoxStream<Result<ContentPiece, StoreError>>, StoreError> {
        let request = request.to_wire();
        Ok(Items::decode(self.channel.call(content::FETCH, request).await?))
    }

    /// Calls [`ContentHandler::load_batch`] on the peer.
    pub async fn fetch_batch(&self, group: GroupId, blobs: Vec<BlobId>) -> Result<Vec<Bytes>, StoreError> {
        let request = request!(FetchBatchRequest { group, blobs });
        Ok(self.channel.call(content::FETCH_BATCH, request).await?.contents)
    }
}

/// Content being replicated to a peer. Dropping it aborts the transfer and leaves nothing on the peer.
pub struct Replication {
    mode: Mode,
}

enum Mode {
    Whole(Box<Whole>),
    Chunked(Upload<proto::ReplicatePiece, proto::ReplicateResponse>),
}

impl Replication {
    /// Appends bytes, with back-pressure from the peer.
    pub async fn push(&mut self, content: ports::Piece) -> Result<(), StoreError> {
        match &mut self.mode {
            Mode::Whole(whole) => {
                whole.pieces.push(content);
                Ok(())
            }
            Mode::Chunked(chunks) => {
                let plain = || Piece::Octets(content.raw().clone());
                chunks.send(piece(packed_chunk(&content).map_or_else(plain, Piece::Packed))).await
            }
        }
    }

    /// Finishes the content, which must hash to `blob`, and waits until it is durable on the peer.
    pub async fn finish(self, blob: BlobId) -> Result<(), StoreError> {
        match self.mode {
            Mode::Whole(whole) => whole.finish(blob).await,
            Mode::Chunked(chunks) => chunks.finish(piece(Piece::End(blob.to_wire()))).await.map(drop),
        }
    }
}

/// Content that is buffered and sent in one message.
struct Whole {
    client: ContentClient,
    group: GroupId,
    pieces: Vec<ports::Piece>,
}

impl Whole {
    async fn finish(self, blob: BlobId) -> Result<(), StoreError> {
        let (chunks, octets) = match (self.pieces.iter().map(packed_chunk).collect(), &self.pieces[..]) {
            (Some(chunks), _) => (chunks, Bytes::new()),
            (None, [only]) => (Vec::new(), only.raw().clone()),
            (None, pieces) => {
                let pieces: Vec<&[u8]> = pieces.iter().map(|piece| &piece.raw()[..]).collect();
                (Vec::new(), pieces.concat().into())
            }
        };
        drop(self.pieces);
        let stored = self.client.whole.call(|number| proto::WholeContent {
            number,
            group: self.group.0,
            blob: Bytes::copy_from_slice(&blob.0),
            octets,
            chunks,
        });
        match stored.await {
            Ok(stored) if stored.error.is_empty() => Ok(()),
            Ok(stored) => Err(store_error(&Status::with_details(Code::Unknown, "", stored.error))),
            Err(status) => Err(store_error(&status)),
        }
    }
}

impl NumberedResponse for proto::ContentStored {
    fn number(&self) -> u64 {
        self.number
    }
}

/// Returns the stored form and the size of a packed piece.
pub(crate) fn pack(piece: &ports::Piece) -> Option<(Bytes, u32)> {
    Some((piece.stored()?.clone(), u32::try_from(piece.raw().len()).ok()?))
}

/// Reverses [`pack`] for what a peer has sent.
pub(crate) fn unpack(stored: Bytes, size: u32) -> Result<ports::Piece, StoreError> {
    let piece = ports::Piece::unpack(stored, size as usize);
    piece.ok_or_else(|| StoreError::Internal("received a chunk that cannot be unpacked".into()))
}

fn packed_chunk(piece: &ports::Piece) -> Option<proto::PackedChunk> {
    pack(piece).map(|(stored, size)| proto::PackedChunk { stored, size })
}

fn piece(piece: Piece) -> proto::ReplicatePiece {
    proto::ReplicatePiece { piece: Some(piece) }
}

enums! {
    FetchPurpose => FetchPurpose { Urgent => Unspecified, Refill, Move };
}

messages! {
    ContentRequest => FetchRequest { group, blob, accepts_packed, purpose };
    ContentPiece => FetchPiece { octets, unpacked_size };
}

async fn serve_replicate(
    handler: Arc<dyn ContentHandler>,
    _: Context,
    mut chunks: Streamed<proto::ReplicatePiece>,
) -> Result<proto::ReplicateResponse, CallError> {
    let Some(Piece::Start(start)) = chunks.message().await?.and_then(|piece| piece.piece) else {
        return Err(Status::invalid_argument("content stream has no start message").into());
    };
    let (expect, expected) = tokio::sync::oneshot::channel();
    let chunks = content_bytes(chunks, expect);
    let stored = handler.store(GroupId(start.group), start.size, chunks).await?;
    // The stream has ended, so the expected blob ID has already been sent.
    if expected.await.ok().as_deref() != Some(&stored.0[..]) {
        return Err(Status::data_loss("content does not match its blob ID").into());
    }
    Ok(proto::ReplicateResponse {})
}

async fn serve_store(
    handler: Arc<dyn ContentHandler>,
    context: Context,
    contents: Streamed<proto::WholeContent>,
) -> Result<Streamed<proto::ContentStored>, CallError> {
    Ok(serve_multiplexed(&context, contents, move |content| {
        let handler = Arc::clone(&handler);
        async move {
            let number = content.number;
            let error = match store_whole(&*handler, content).await {
                Ok(()) => Bytes::new(),
                Err(error) => Bytes::copy_from_slice(status(&error).details()),
            };
            Ok(proto::ContentStored { number, error })
        }
    }))
}

async fn serve_fetch(
    handler: Arc<dyn ContentHandler>,
    _: Context,
    request: proto::FetchRequest,
) -> Result<Streamed<proto::FetchPiece>, CallError> {
    Ok(Items::encode(handler.load(Wire::from_wire(request)?).await?))
}

async fn serve_fetch_batch(
    handler: Arc<dyn ContentHandler>,
    _: Context,
    request: proto::FetchBatchRequest,
) -> Result<proto::FetchBatchResponse, CallError> {
    decode!(request => FetchBatchRequest { group, blobs });
    let contents = handler.load_batch(group, blobs).await?;
    Ok(proto::FetchBatchResponse { contents })
}

async fn store_whole(handler: &dyn ContentHandler, content: proto::WholeContent) -> Result<(), StoreError> {
    let packed_bytes: u64 = content.chunks.iter().map(|chunk| u64::from(chunk.size)).sum();
    let group = GroupId(content.group);
    let size = content.octets.len() as u64 + packed_bytes;
    let packed = content.chunks.into_iter().map(|chunk| unpack(chunk.stored, chunk.size));
    let pieces = futures::stream::iter([Ok(content.octets.into())].into_iter().chain(packed));
    let stored = handler.store(group, size, pieces.boxed()).await?;
    if stored.0[..] == content.blob[..] { Ok(()) } else { Err(StoreError::ContentUnavailable) }
}

/// Yields the bytes of a stream up to its end marker, whose blob ID is sent to `name`. Ends with an error if the marker
/// is missing.
fn content_bytes(
    chunks: Streamed<proto::ReplicatePiece>,
    name: tokio::sync::oneshot::Sender<Bytes>,
) -> BoxStream<Result<ports::Piece, StoreError>> {
    futures::stream::try_unfold((chunks, name), |(mut chunks, name)| async move {
        match chunks.message().await.map_err(|status| store_error(&status))?.and_then(|piece| piece.piece) {
            Some(Piece::Octets(bytes)) => Ok(Some((bytes.into(), (chunks, name)))),
            Some(Piece::Packed(chunk)) => Ok(Some((unpack(chunk.stored, chunk.size)?, (chunks, name)))),
            Some(Piece::End(blob)) => {
                // The receiver is gone if the write has already failed.
                let _ = name.send(blob);
                Ok(None)
            }
            Some(Piece::Start(_)) | None => Err(StoreError::OutcomeUnknown),
        }
    })
    .boxed()
}
