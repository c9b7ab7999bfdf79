//! Content uploads, for an APPEND or a delivery.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::ports::{self, BlobUpload, StorageNode, StoredBlob};
use mailstore::{AccountId, GroupId, StoreError};
use tonic::Status;

use crate::call::{CallError, Channel, Context, Service, Streamed, Upload};
use crate::content::{pack, unpack};
use crate::generated::node::upload_piece::Piece;
use crate::generated::node::upload_start::Target;
use crate::generated::node::{self as proto, Empty, PackedChunk, UploadPiece, UploadResponse, UploadStart};
use crate::status::decoded;
use crate::transport::{Access, Services};
use crate::wire::{Wire, wrappers};

/// Starts an upload of at most `size` bytes.
pub(super) fn begin(
    channel: &Channel,
    target: Target,
    size: u64,
    recipient: Option<AccountId>,
) -> Box<dyn BlobUpload> {
    let method = match target {
        Target::Caller(_) => proto::mail::UPLOAD,
        Target::Group(_) => proto::delivery::UPLOAD_TO_GROUP,
    };
    let start = UploadStart { target: Some(target), size, recipient: recipient.to_wire() };
    Box::new(channel.upload(method, piece(Piece::Start(start))))
}

#[async_trait]
impl BlobUpload for Upload<UploadPiece, UploadResponse> {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.push_piece(bytes.into()).await
    }

    async fn push_piece(&mut self, content: ports::Piece) -> Result<(), StoreError> {
        let next = match pack(&content) {
            Some((stored, size)) => Piece::Packed(PackedChunk { stored, size }),
            None => Piece::Octets(content.raw().clone()),
        };
        self.send(piece(next)).await
    }

    async fn finish(self: Box<Self>) -> Result<StoredBlob, StoreError> {
        decoded(Upload::finish(*self, piece(Piece::End(Empty {}))).await?)
    }
}

fn piece(piece: Piece) -> UploadPiece {
    UploadPiece { piece: Some(piece) }
}

wrappers! {
    UploadResponse { encoded_blob: Bytes };
}

pub(super) fn serve(services: &mut Services, node: Arc<dyn StorageNode>) {
    Service::new(services, node).route(proto::mail::UPLOAD, Access::Session, upload_for_session).route(
        proto::delivery::UPLOAD_TO_GROUP,
        Access::Upload,
        upload_to_group,
    );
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
    let recipient = Wire::from_wire(start.recipient)?;
    let upload = node.upload_to_group(GroupId(group), start.size, recipient).await?;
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
            Some(Piece::End(_)) => return Ok(upload.finish().await?.to_wire()),
            Some(Piece::Start(_)) => return Err(Status::invalid_argument("upload started twice").into()),
            None => return Err(Status::cancelled("upload was aborted").into()),
        };
        remaining = remaining
            .checked_sub(content.raw().len() as u64)
            .ok_or_else(|| Status::invalid_argument("upload exceeds its announced size"))?;
        upload.push_piece(content).await?;
    }
}
