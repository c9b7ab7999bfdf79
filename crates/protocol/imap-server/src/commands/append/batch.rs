//! The messages received so far by one APPEND.
//!
//! Those that cannot be sent inline with the commit are uploaded concurrently while later ones arrive, so that their
//! disk waits overlap.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use listener::BufferUsage;
use mailstore::message::NewMessage;
use mailstore::ports::content::{INLINE_MESSAGE_BYTES_MAX, INLINE_TOTAL_BYTES_MAX, UPLOAD_CHUNK_BYTES_MAX};
use mailstore::ports::{BlobUpload, StoredBlob, store_content};
use mailstore::{BlobId, StoreError};
use tokio::task::{JoinError, JoinSet};
use tracing::Instrument;

use crate::account_handle::AccountHandle;

/// Maximum bytes being uploaded while another message arrives. A larger message is uploaded alone, so an account never
/// needs more spool space than its largest message. Each counts as at least one chunk, which limits concurrent uploads
/// to 16.
const STORING_BYTES_MAX: u64 = 1024 * 1024;

/// A received message. Dropping it leaves nothing in the storage.
pub(super) struct Received {
    /// The upload holding the message's first bytes, if they were streamed.
    pub(super) upload: Option<Box<dyn BlobUpload>>,
    /// The remaining bytes.
    pub(super) rest: Bytes,
    /// Total size in bytes.
    pub(super) bytes: u64,
}

/// The messages received by an APPEND. Dropping it leaves nothing in the storage.
pub(super) struct AppendBatch {
    store: Arc<AccountHandle>,
    /// Total bytes of all messages so far.
    pub(super) bytes: u64,
    /// The largest size already checked with the storage.
    pub(super) checked_bytes: u64,
    /// Messages that are uploaded or buffered here, by position in the command.
    ready: BTreeMap<usize, NewMessage>,
    /// Contents sent inline with the commit.
    inline_contents: Vec<Bytes>,
    inline_bytes: u64,
    /// Accounts for the inline contents in the memory held by all connections.
    load: BufferUsage,
    storing: JoinSet<Stored>,
    storing_bytes: u64,
}

/// An uploaded message and its position.
type Stored = Result<(usize, NewMessage), StoreError>;

impl AppendBatch {
    /// Creates an empty batch.
    pub(super) fn new(store: Arc<AccountHandle>, load: BufferUsage) -> Self {
        Self {
            store,
            bytes: 0,
            checked_bytes: 0,
            ready: BTreeMap::new(),
            inline_contents: Vec::new(),
            inline_bytes: 0,
            load,
            storing: JoinSet::new(),
            storing_bytes: 0,
        }
    }

    /// Returns the number of messages received.
    pub(super) fn count(&self) -> usize {
        self.ready.len() + self.storing.len()
    }

    /// Waits until there is capacity for a message of this size.
    ///
    /// # Errors
    ///
    /// The error of an earlier message's upload.
    pub(super) async fn reserve(&mut self, bytes: u64) -> Result<(), StoreError> {
        while let Some(stored) = self.storing.try_join_next() {
            self.record_upload(stored)?;
        }
        while !self.fits_inline(bytes)
            && self.storing_bytes + storing_bytes(bytes) > STORING_BYTES_MAX
            && let Some(stored) = self.storing.join_next().await
        {
            self.record_upload(stored)?;
        }
        Ok(())
    }

    /// Adds a message; `describe` builds its record from the blob.
    pub(super) fn add(
        &mut self,
        received: Received,
        describe: impl FnOnce(StoredBlob) -> NewMessage + Send + 'static,
    ) {
        let position = self.count();
        let bytes = received.bytes;
        self.bytes += bytes;
        if received.upload.is_none() && self.fits_inline(bytes) {
            let named = StoredBlob {
                blob: BlobId::of(&received.rest),
                size: u32::try_from(bytes).expect("invariant: inline contents are small"),
            };
            self.ready.insert(position, describe(named));
            self.inline_contents.push(received.rest);
            self.inline_bytes += bytes;
            self.load.set(usize::try_from(self.inline_bytes).unwrap_or(usize::MAX));
            return;
        }
        self.storing_bytes += storing_bytes(bytes);
        let storing = received.store(Arc::clone(&self.store));
        let message = async move { storing.await.map(|stored| (position, describe(stored))) };
        self.storing.spawn(message.in_current_span());
    }

    /// Waits for all uploads. Returns the messages in order, and the contents to send inline.
    ///
    /// # Errors
    ///
    /// The error of a failed upload.
    pub(super) async fn finish(&mut self) -> Result<(Vec<NewMessage>, Vec<Bytes>), StoreError> {
        while let Some(stored) = self.storing.join_next().await {
            self.record_upload(stored)?;
        }
        let messages = std::mem::take(&mut self.ready).into_values().collect();
        Ok((messages, std::mem::take(&mut self.inline_contents)))
    }

    fn fits_inline(&self, bytes: u64) -> bool {
        bytes <= INLINE_MESSAGE_BYTES_MAX && self.inline_bytes + bytes <= INLINE_TOTAL_BYTES_MAX
    }

    fn record_upload(&mut self, stored: Result<Stored, JoinError>) -> Result<(), StoreError> {
        let stored =
            stored.map_err(|error| StoreError::Internal(format!("message upload task failed: {error}")))?;
        let (position, message) = stored?;
        self.storing_bytes -= storing_bytes(message.size.into());
        self.ready.insert(position, message);
        Ok(())
    }
}

/// Returns how much a message counts toward the upload limit.
fn storing_bytes(bytes: u64) -> u64 {
    bytes.max(UPLOAD_CHUNK_BYTES_MAX as u64)
}

impl Received {
    async fn store(self, store: Arc<AccountHandle>) -> Result<StoredBlob, StoreError> {
        let upload = match self.upload {
            Some(upload) => upload,
            None => store.upload(self.bytes).await?,
        };
        store_content(upload, self.rest).await
    }
}
