//! Streams an incoming message from the client to the storage.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mailstore::ErrorKind;
use mailstore::StoreError;
use mailstore::ports::content::{UPLOAD_BUFFER_BYTES_MAX, UPLOAD_CHUNK_BYTES_MAX};
use mailstore::ports::{Delivery, DeliveryUpload, Recipient};
use tokio::time::timeout;
use trace_context::{end_call, storage_span};
use tracing::{Instrument, Span};

use crate::hops::Hops;
use crate::status::Failure;
use crate::transaction_id::TransactionId;

/// Limits for one message.
#[derive(Clone, Copy, Debug)]
pub(super) struct IncomingLimits {
    /// Maximum size in bytes, excluding the trace fields.
    pub(super) bytes_max: u64,
    /// Timeout for storing one chunk.
    pub(super) storage_max: Duration,
}

/// Where a message is to be stored.
pub(super) struct Destination {
    pub(super) delivery: Arc<dyn Delivery>,
    pub(super) recipients: Vec<Recipient>,
    /// Maximum size in bytes, including the trace fields.
    pub(super) size_max: u64,
    /// Timeout for starting the upload.
    pub(super) storage_max: Duration,
}

impl Destination {
    /// Starts the upload of a message of at most `size` bytes.
    pub(super) async fn begin(&self, size: u64) -> Result<Upload, Failure> {
        let begun = self.delivery.upload(&self.recipients, size);
        let span = storage_span!("upload");
        let begun = timeout(self.storage_max, begun).instrument(span.clone()).await;
        let is_answered = begun
            .as_ref()
            .is_ok_and(|begun| !begun.as_ref().is_err_and(|error| error.kind() != ErrorKind::Client));
        end_call(&span, (!is_answered).then_some("unavailable"));
        match begun {
            Ok(upload) => upload.map(Upload::Begun).map_err(Failure::Store),
            Err(_) => Err(Failure::Store(StoreError::unavailable("timed out starting the upload"))),
        }
    }
}

/// The state of a message's upload to the storage.
pub(super) enum Upload {
    /// Deferred until the message is complete or known to be large.
    Later(Destination),
    Begun(Box<dyn DeliveryUpload>),
}

impl Upload {
    /// Returns the upload of a complete message.
    pub(super) fn begun(self) -> Result<Box<dyn DeliveryUpload>, Failure> {
        match self {
            Self::Begun(upload) => Ok(upload),
            Self::Later(_) => Err(Failure::Store(StoreError::Internal("the message is incomplete".into()))),
        }
    }
}

/// A partially received message. Dropping it leaves nothing in the storage.
pub(super) struct Incoming {
    pub(super) name: TransactionId,
    /// Covers the message from its start to its last reply.
    pub(super) span: Span,
    pub(super) upload: Result<Upload, Failure>,
    /// Chunks that wait for the upload to start.
    chunks: Vec<Bytes>,
    /// The start of the next chunk.
    pending: Vec<u8>,
    /// Bytes received, excluding the trace fields.
    pub(super) received: u64,
    limits: IncomingLimits,
    hops: Hops,
}

impl Incoming {
    /// Returns a message that begins with `prefix`, which does not count as received.
    pub(super) fn new(
        name: TransactionId,
        span: Span,
        upload: Result<Upload, Failure>,
        limits: IncomingLimits,
        prefix: &str,
        hops: Hops,
    ) -> Self {
        Self {
            name,
            span,
            upload,
            chunks: Vec::new(),
            pending: prefix.as_bytes().to_vec(),
            received: 0,
            limits,
            hops,
        }
    }

    /// Appends message data, at most half of `UPLOAD_CHUNK_BYTES_MAX` per call. After a failure the data is discarded.
    pub(super) async fn push(&mut self, data: &[u8]) {
        debug_assert!(data.len() <= UPLOAD_CHUNK_BYTES_MAX / 2);
        if self.upload.is_err() {
            return;
        }
        self.received += data.len() as u64;
        if self.received > self.limits.bytes_max {
            return self.fail(Failure::TooLarge);
        }
        if self.hops.read(data) {
            return self.fail(Failure::Loop);
        }
        let (fitting, rest) = data.split_at(data.len().min(UPLOAD_CHUNK_BYTES_MAX - self.pending.len()));
        if self.pending.len() > UPLOAD_CHUNK_BYTES_MAX / 4 {
            self.pending.reserve_exact(UPLOAD_CHUNK_BYTES_MAX - self.pending.len());
        }
        self.pending.extend_from_slice(fitting);
        if !rest.is_empty() {
            let full = std::mem::replace(&mut self.pending, Vec::with_capacity(UPLOAD_CHUNK_BYTES_MAX));
            self.chunks.push(full.into());
            self.pending.extend_from_slice(rest);
        }
        match &self.upload {
            Ok(Upload::Later(destination)) if self.buffered_bytes() > UPLOAD_BUFFER_BYTES_MAX => {
                self.upload = destination.begin(destination.size_max).await;
                self.upload_chunks().await;
            }
            Ok(Upload::Begun(_)) => self.upload_chunks().await,
            Ok(_) | Err(_) => {}
        }
    }

    /// Uploads the remaining data of a complete message.
    pub(super) async fn finish(&mut self) {
        self.span.record("bytes", self.received);
        if let Ok(Upload::Later(destination)) = &self.upload {
            self.upload = destination.begin(self.buffered_bytes() as u64).await;
        }
        self.chunks.push(std::mem::take(&mut self.pending).into());
        self.upload_chunks().await;
    }

    fn buffered_bytes(&self) -> usize {
        self.chunks.len() * UPLOAD_CHUNK_BYTES_MAX + self.pending.len()
    }

    async fn upload_chunks(&mut self) {
        let chunks = std::mem::take(&mut self.chunks);
        let Ok(Upload::Begun(upload)) = &mut self.upload else {
            self.pending = Vec::new();
            return;
        };
        for piece in chunks {
            let pushed = timeout(self.limits.storage_max, upload.push(piece))
                .instrument(storage_span!(wait: "upload"))
                .await;
            let failure = match pushed {
                Ok(Ok(())) => continue,
                Ok(Err(error)) => Failure::Store(error),
                Err(_) => Failure::Store(StoreError::unavailable("timed out uploading the message")),
            };
            return self.fail(failure);
        }
    }

    /// Aborts the upload immediately; the rest of the message is discarded.
    fn fail(&mut self, failure: Failure) {
        self.upload = Err(failure);
        self.chunks.clear();
        self.pending = Vec::new();
    }
}
