//! Content uploads, for an APPEND or a delivery.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::ports::{self, BlobUpload, StorageNode, StoredBlob};
use mailstore::{GroupId, StoreError};
use tonic::Status;

use super::NodeClient;
use crate::call::{CallError, Channel, Context, Method, Service, SharedStream, Streamed, Upload};
use crate::content::{WHOLE_BYTES_MAX, unpack};
use crate::generated::node::upload_piece::Piece;
use crate::generated::node::upload_start::Target;
use crate::generated::node::{
    self as proto, Empty, PackedChunk, UploadPiece, UploadResponse, UploadStart, WholeUpload,
};
use crate::status::decoded;
use crate::transport::{Access, Services};
use crate::wire::{Wire, wrappers};

/// Starts an upload of at most `size` bytes.
pub(super) fn begin(client: &NodeClient, target: Target, size: u64) -> Box<dyn BlobUpload> {
    let (streamed, whole) = match target {
        Target::Caller(_) => (proto::mail::UPLOAD, proto::mail::UPLOAD_WHOLE),
        Target::Group(_) => (
            proto::delivery::UPLOAD_TO_GROUP,
            proto::delivery::UPLOAD_WHOLE_TO_GROUP,
        ),
    };
    let target = Some(target);
    let mut upload = NodeUpload {
        streamed: (client.bulk.clone(), streamed),
        whole: (client.bulk_calls.clone(), whole),
        start: piece(Piece::Start(UploadStart { target, size })),
        held: Vec::new(),
        stream: None,
    };
    if size > WHOLE_BYTES_MAX {
        upload.stream = Some(upload.open());
    }
    Box::new(upload)
}

type Stream = Upload<UploadPiece, UploadResponse>;

/// An upload to a node. Short content is sent in one call if it is packed, which shows that every node has that call.
struct NodeUpload {
    streamed: (Channel, Method<Streamed<UploadPiece>, UploadResponse>),
    whole: (SharedStream, Method<WholeUpload, UploadResponse>),
    start: UploadPiece,
    /// The pieces so far, while there is no stream.
    held: Vec<UploadPiece>,
    stream: Option<Stream>,
}

impl NodeUpload {
    fn open(&self) -> Stream {
        self.streamed.0.upload(self.streamed.1, self.start.clone())
    }

    /// Takes the stream, or opens it and sends the held pieces.
    async fn take_stream(&mut self) -> Result<Stream, StoreError> {
        let mut stream = self.stream.take().unwrap_or_else(|| self.open());
        for piece in std::mem::take(&mut self.held) {
            stream.send(piece).await?;
        }
        Ok(stream)
    }
}

#[async_trait]
impl BlobUpload for NodeUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.push_piece(bytes.into()).await
    }

    async fn push_piece(&mut self, content: ports::Piece) -> Result<(), StoreError> {
        let next = piece(match crate::content::pack(&content) {
            Some((stored, size)) => Piece::Packed(PackedChunk { stored, size }),
            None => Piece::Octets(content.raw().clone()),
        });
        match &mut self.stream {
            Some(stream) => stream.send(next).await,
            None if content.stored().is_some() => {
                self.held.push(next);
                Ok(())
            }
            None => {
                let stream = self.take_stream().await?;
                self.stream.insert(stream).send(next).await
            }
        }
    }

    async fn finish(mut self: Box<Self>) -> Result<StoredBlob, StoreError> {
        let end = piece(Piece::End(Empty {}));
        if self.held.is_empty() {
            return decoded(self.take_stream().await?.finish(end).await?);
        }
        let pieces = [self.start].into_iter().chain(self.held).chain([end]).collect();
        decoded(self.whole.0.call(self.whole.1, WholeUpload { pieces }).await?)
    }
}

fn piece(piece: Piece) -> UploadPiece {
    UploadPiece { piece: Some(piece) }
}

wrappers! {
    UploadResponse { encoded_blob: Bytes };
}

pub(super) fn serve(services: &mut Services, node: Arc<dyn StorageNode>) {
    Service::new(services, node)
        .route(proto::mail::UPLOAD, Access::Session, upload_for_session)
        .route(proto::delivery::UPLOAD_TO_GROUP, Access::Upload, upload_to_group)
        .route(
            proto::mail::UPLOAD_WHOLE,
            Access::Session,
            |node, context, whole| upload_for_session(node, context, pieces(whole)),
        )
        .route(
            proto::delivery::UPLOAD_WHOLE_TO_GROUP,
            Access::Upload,
            |node, context, whole| upload_to_group(node, context, pieces(whole)),
        );
}

fn pieces(whole: WholeUpload) -> Streamed<UploadPiece> {
    Streamed::of(futures::stream::iter(whole.pieces))
}

/// Receives the content of an APPEND.
async fn upload_for_session(
    node: Arc<dyn StorageNode>,
    context: Context,
    mut chunks: Streamed<UploadPiece>,
) -> Result<UploadResponse, CallError> {
    let start = start(&mut chunks).await?;
    let Some(Target::Caller(claim)) = start.target else {
        return Err(Status::invalid_argument("upload without caller").into());
    };
    let caller = context.caller(Wire::from_wire(claim)?);
    receive(node.upload(&caller, start.size).await?, chunks, start.size).await
}

/// Receives the content of a delivery or an imported message.
async fn upload_to_group(
    node: Arc<dyn StorageNode>,
    _: Context,
    mut chunks: Streamed<UploadPiece>,
) -> Result<UploadResponse, CallError> {
    let start = start(&mut chunks).await?;
    let Some(Target::Group(group)) = start.target else {
        return Err(Status::invalid_argument("upload without group").into());
    };
    let upload = node.upload_to_group(GroupId(group), start.size).await?;
    receive(upload, chunks, start.size).await
}

async fn start(chunks: &mut Streamed<UploadPiece>) -> Result<UploadStart, Status> {
    match chunks.message().await?.and_then(|piece| piece.piece) {
        Some(Piece::Start(start)) => Ok(start),
        Some(Piece::Octets(_) | Piece::Packed(_) | Piece::End(_)) | None => {
            Err(Status::invalid_argument("upload without start"))
        }
    }
}

/// Forwards the chunks to the upload. If the stream ends early, the upload is dropped and leaves nothing behind.
async fn receive(
    mut upload: Box<dyn BlobUpload>,
    mut chunks: Streamed<UploadPiece>,
    size: u64,
) -> Result<UploadResponse, CallError> {
    let mut remaining = size;
    loop {
        let content = match chunks.message().await?.and_then(|piece| piece.piece) {
            Some(Piece::Octets(bytes)) => bytes.into(),
            Some(Piece::Packed(chunk)) => unpack(chunk.stored, chunk.size)?,
            Some(Piece::End(_)) => return Ok(upload.finish().await?.into_wire()),
            Some(Piece::Start(_)) => return Err(Status::invalid_argument("upload started twice").into()),
            None => return Err(Status::cancelled("upload was aborted").into()),
        };
        remaining = remaining
            .checked_sub(content.raw().len() as u64)
            .ok_or_else(|| Status::invalid_argument("upload exceeds its announced size"))?;
        upload.push_piece(content).await?;
    }
}
