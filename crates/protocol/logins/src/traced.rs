//! Counts the waits for streams and uploads as storage's time.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::StoreError;
use mailstore::ports::{BlobUpload, BoxStream, Caller, Piece, StoredBlob};
use trace_context::{end_call, storage_span};
use tracing::{Instrument, Span};

use crate::session::error_type;

/// Runs a request to storage in a span from [`storage_span!`].
pub(crate) async fn in_span<T>(
    span: Span,
    request: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    let result = request.instrument(span.clone()).await;
    end_call(&span, result.as_ref().err().and_then(error_type));
    result
}

/// Gives each wait for an item a span.
pub fn traced_stream<T: Send + 'static>(
    call: &'static str,
    stream: BoxStream<Result<T, StoreError>>,
) -> BoxStream<Result<T, StoreError>> {
    let items = futures::stream::unfold(stream, move |mut stream| async move {
        let item = in_span(storage_span!(wait: call), async { stream.next().await.transpose() }).await;
        Some((item.transpose()?, stream))
    });
    items.fuse().boxed()
}

/// Gives each step of a session's upload a span, and the session's current caller: an upload can outlast a token.
#[must_use]
pub fn session_upload(
    upload: Box<dyn BlobUpload>,
    caller: impl Fn() -> Arc<Caller> + Send + 'static,
) -> Box<dyn BlobUpload> {
    let caller = Box::new(caller);
    Box::new(SessionUpload { upload, caller })
}

struct SessionUpload {
    upload: Box<dyn BlobUpload>,
    caller: Box<dyn Fn() -> Arc<Caller> + Send>,
}

impl SessionUpload {
    fn renewed(&mut self) -> &mut dyn BlobUpload {
        self.upload.renew_caller(&(self.caller)());
        &mut *self.upload
    }
}

#[async_trait]
impl BlobUpload for SessionUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        in_span(storage_span!(wait: "upload"), self.renewed().push(bytes)).await
    }

    async fn push_piece(&mut self, piece: Piece) -> Result<(), StoreError> {
        in_span(storage_span!(wait: "upload"), self.renewed().push_piece(piece)).await
    }

    async fn finish(mut self: Box<Self>) -> Result<StoredBlob, StoreError> {
        self.renewed();
        in_span(storage_span!("finish_upload"), self.upload.finish()).await
    }
}
