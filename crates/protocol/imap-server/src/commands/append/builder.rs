//! Assembles a message whose size is unknown until it is complete.

use std::sync::Arc;

use mailstore::name::MailboxName;
use mailstore::ports::content::{UPLOAD_BUFFER_BYTES_MAX, UPLOAD_CHUNK_BYTES_MAX};
use mailstore::ports::{BlobUpload, push_content};
use mailstore::{Rejection, StoreError};

use super::batch::Received;
use crate::account_handle::AccountHandle;
use crate::connection::location::MailboxLocation;

/// What decides whether a message fits into the storage quota, in bytes.
pub(super) struct QuotaRoom {
    /// What the account had left when the message began.
    pub(super) unused: u64,
    /// The earlier messages of the command.
    pub(super) earlier: u64,
    /// The message that REPLACE removes.
    pub(super) replaced: u64,
}

/// A partly assembled message. Dropping it leaves nothing in the storage.
pub(super) struct MessageBuilder {
    store: Arc<AccountHandle>,
    mailbox: MailboxName,
    /// Maximum size in bytes.
    bytes_max: u64,
    /// `None` if the account has no storage quota.
    room: Option<QuotaRoom>,
    /// Bytes added so far.
    bytes: u64,
    /// Bytes buffered until they fill a chunk or the upload starts.
    pending: Vec<u8>,
    upload: Option<Box<dyn BlobUpload>>,
}

impl MessageBuilder {
    pub(super) fn new(target: &MailboxLocation, bytes_max: u64, room: Option<QuotaRoom>) -> Self {
        Self {
            store: Arc::clone(&target.store),
            mailbox: target.name.clone(),
            bytes_max,
            room,
            bytes: 0,
            pending: Vec::new(),
            upload: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Rejects an addition that would exceed the size limit or the quota.
    pub(super) async fn check(&mut self, bytes: u64) -> Result<(), StoreError> {
        let whole = self.bytes.saturating_add(bytes);
        if whole > self.bytes_max {
            return Err(Rejection::MessageTooLarge.into());
        }
        let Some(room) = &mut self.room else {
            return Ok(());
        };
        let charged = (room.earlier + whole).saturating_sub(room.replaced);
        if charged > room.unused {
            // The storage refuses it and tells the webhook, unless room has been made meanwhile.
            self.store.check_append(&self.mailbox, whole, Some(charged)).await?;
            room.unused = charged;
        }
        Ok(())
    }

    pub(super) async fn push(&mut self, data: &[u8]) -> Result<(), StoreError> {
        self.check(data.len() as u64).await?;
        self.bytes += data.len() as u64;
        self.pending.extend_from_slice(data);
        if self.upload.is_none() && self.pending.len() > UPLOAD_BUFFER_BYTES_MAX {
            self.upload = Some(self.store.upload(self.bytes_max).await?);
        }
        match &mut self.upload {
            Some(upload) if self.pending.len() >= UPLOAD_CHUNK_BYTES_MAX => {
                push_content(&mut **upload, std::mem::take(&mut self.pending).into()).await
            }
            _ => Ok(()),
        }
    }

    /// Returns the whole message.
    pub(super) fn finish(self) -> Received {
        Received { upload: self.upload, rest: self.pending.into(), bytes: self.bytes }
    }
}
