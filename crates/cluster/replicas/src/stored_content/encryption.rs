//! Message bodies encrypted with per-account keys.
//!
//! An encrypted body is an ordinary blob, identified by the hash of its ciphertext, so replicas transfer, verify and
//! repair it without a key. Reads decrypt it transparently. It is recognized by its prefix, which is why uploads that
//! start with that prefix are rejected.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use blobstore::PackedBlob;
use bytes::Bytes;
use encryption::{BODY_MAGIC, BODY_PIECE_BYTES, BodyCipher, BodyHeader};
use mailstore::body_key::BodyKey;
use mailstore::command::InlineBlob;
use mailstore::ports::{BlobUpload, Piece, StoredBlob, push_content};
use mailstore::{AccountId, BlobId, GroupId, Refusal, StoreError};
use parking_lot::Mutex;

use super::{StoredContent, inline_blobs};

/// Bytes encrypted or decrypted per step of a copy.
const STEP_BYTES: u64 = 16 * BODY_PIECE_BYTES as u64;
/// Capacity of the header cache.
const HEADERS_MAX: usize = 4_096;

/// The error for content that would be mistaken for an encrypted body.
const RESERVED_PREFIX: StoreError = StoreError::Refused(Refusal::ReservedPrefix);

/// Caches the headers of recently read large blobs, which are read in chunks.
#[derive(Default)]
pub(super) struct HeaderCache(Mutex<HashMap<BlobId, Option<BodyHeader>>>);

/// Decrypts a complete blob with the account's keys, if it is encrypted. Returns `None` if no key fits.
#[must_use]
pub fn decrypt_body(stored: Bytes, keys: &[BodyKey]) -> Option<Bytes> {
    let Some(header) = BodyHeader::parse(&stored) else {
        return Some(stored);
    };
    cipher_of(header, keys)?.open(&(0..u64::MAX), stored.get(BodyHeader::BYTES..)?)
}

/// Returns every blob id that a message may have in an account with these keys.
pub fn body_blob_ids<'a>(
    message: &'a [u8],
    owner: AccountId,
    keys: &'a [BodyKey],
) -> impl Iterator<Item = BlobId> + 'a {
    let plain = BlobId::of(message);
    let size = u32::try_from(message.len()).unwrap_or(u32::MAX);
    let sealed = move |key| BlobId::of(&cipher_for(owner, key, plain, size).seal(0, message));
    keys.iter().map(sealed).chain([plain])
}

fn cipher_of(header: BodyHeader, keys: &[BodyKey]) -> Option<BodyCipher> {
    let key = keys.iter().find(|key| key.number.0 == header.key)?;
    Some(BodyCipher::of(header, &key.secret))
}

pub(super) fn cipher_for(owner: AccountId, key: &BodyKey, blob: BlobId, size: u32) -> BodyCipher {
    BodyCipher::for_message(owner.0, key.number.0, &key.secret, &blob.0, size)
}

/// Encrypts an inline blob. Its summary is unchanged.
pub(super) fn encrypt_inline(
    plain: &InlineBlob,
    owner: AccountId,
    key: &BodyKey,
) -> Result<InlineBlob, StoreError> {
    let (packed, _) = inline_blobs::unpack(plain);
    let data = packed.unpack().ok_or(StoreError::ContentUnavailable)?;
    let sealed = PackedBlob::of(
        &cipher_for(owner, key, plain.blob, plain.size).seal(0, &data),
        blobstore::Packing::Zstd,
    );
    Ok(InlineBlob {
        blob: BlobId(sealed.blob.0),
        size: u32::try_from(sealed.len).map_err(|_| mailstore::Rejection::MessageTooLarge)?,
        packed: sealed.content,
        ..plain.clone()
    })
}

/// Rejects external content that would be mistaken for an encrypted body.
pub(super) fn check_prefix(data: &[u8]) -> Result<(), StoreError> {
    if data.starts_with(&BODY_MAGIC) { Err(RESERVED_PREFIX) } else { Ok(()) }
}

/// An external upload whose prefix is checked.
pub(super) struct CheckedUpload {
    pub(super) upload: Box<dyn BlobUpload>,
    pub(super) prefix: Vec<u8>,
}

#[async_trait]
impl BlobUpload for CheckedUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.push_piece(bytes.into()).await
    }

    async fn push_piece(&mut self, piece: Piece) -> Result<(), StoreError> {
        let missing = BODY_MAGIC.len() - self.prefix.len();
        self.prefix.extend(piece.raw().iter().take(missing));
        check_prefix(&self.prefix)?;
        self.upload.push_piece(piece).await
    }

    async fn finish(self: Box<Self>) -> Result<StoredBlob, StoreError> {
        self.upload.finish().await
    }
}

impl StoredContent {
    /// Returns the header of a blob, if it is encrypted. Blocks.
    pub(super) fn header(&self, group: GroupId, blob: BlobId) -> Result<Option<BodyHeader>, StoreError> {
        if let Some(known) = self.inner.headers.0.lock().get(&blob) {
            return Ok(*known);
        }
        let header = BodyHeader::parse(&self.read_stored(group, blob, 0..BodyHeader::BYTES as u64)?);
        let mut headers = self.inner.headers.0.lock();
        if headers.len() >= HEADERS_MAX {
            headers.clear();
        }
        headers.insert(blob, header);
        Ok(header)
    }

    /// Reads a byte range of the message in an encrypted blob. `prefix` is the part of the blob already read.
    /// Blocks.
    pub(super) fn read_encrypted(
        &self,
        group: GroupId,
        blob: BlobId,
        header: BodyHeader,
        prefix: &[u8],
        range: &Range<u64>,
    ) -> Result<Bytes, StoreError> {
        // A follower may not have applied the key yet; the caller tries another replica.
        let keys = self.inner.placement.body_keys(group, AccountId(header.owner))?;
        let cipher = cipher_of(header, &keys).ok_or(StoreError::ContentUnavailable)?;
        let pieces = header.stored_range(range);
        let bounds = usize::try_from(pieces.start).ok().zip(usize::try_from(pieces.end).ok());
        let opened = match bounds.and_then(|(start, end)| prefix.get(start..end)) {
            Some(stored) => cipher.open(range, stored),
            None => cipher.open(range, &self.read_stored(group, blob, pieces)?),
        };
        opened.ok_or_else(|| {
            tracing::error!(group = group.0, %blob, "failed to decrypt message body with its account's key");
            StoreError::ContentUnavailable
        })
    }

    /// See [`Content::encrypt`](crate::Content::encrypt).
    pub(super) async fn store_encrypted(
        &self,
        group: GroupId,
        blob: BlobId,
        owner: AccountId,
        key: &BodyKey,
    ) -> Result<BlobId, StoreError> {
        let (header, size) = self.inspect(group, blob).await?;
        if header.is_some_and(|header| header.owner == owner.0) {
            return Ok(blob);
        }
        self.store_again(group, blob, size, Some(cipher_for(owner, key, blob, size))).await
    }

    /// See [`Content::decrypt`](crate::Content::decrypt).
    pub(super) async fn store_decrypted(&self, group: GroupId, blob: BlobId) -> Result<BlobId, StoreError> {
        match self.inspect(group, blob).await? {
            (Some(_), size) => self.store_again(group, blob, size, None).await,
            (None, _) => Ok(blob),
        }
    }

    /// Returns a blob's encryption header, if any, and its message size. Fetches the blob if it is missing.
    async fn inspect(&self, group: GroupId, blob: BlobId) -> Result<(Option<BodyHeader>, u32), StoreError> {
        if !self.has_blob(group, blob)? {
            self.fetch_missing(group, blob).await?;
        }
        let content = self.clone();
        let read_header = move || Ok((content.header(group, blob)?, content.message_size(group, blob)?));
        self.inner.writers.run(read_header).await?
    }

    /// Returns the size in bytes of the message in a blob. Blocks.
    pub(super) fn message_size(&self, group: GroupId, blob: BlobId) -> Result<u32, StoreError> {
        let size = match self.header(group, blob)? {
            Some(header) => Some(header.size),
            None => self.size_of(group, blob)?.and_then(|size| u32::try_from(size).ok()),
        };
        size.ok_or(StoreError::ContentUnavailable)
    }

    /// Stores a new copy of a blob's message on a quorum: encrypted if there is a cipher, otherwise in plaintext.
    pub(super) async fn store_again(
        &self,
        group: GroupId,
        blob: BlobId,
        size: u32,
        cipher: Option<BodyCipher>,
    ) -> Result<BlobId, StoreError> {
        let size = u64::from(size);
        let stored_bytes = cipher.as_ref().map_or(size, |cipher| cipher.header().stored_bytes());
        let mut upload = self.begin_upload(group, stored_bytes)?;
        let cipher = Arc::new(cipher);
        // An empty message has a header too.
        for step in 0..size.div_ceil(STEP_BYTES).max(1) {
            let content = self.clone();
            let cipher = Arc::clone(&cipher);
            let offset = step * STEP_BYTES;
            let next = move || {
                let data = content.read_range(group, blob, offset..offset + STEP_BYTES)?;
                Ok::<_, StoreError>(match &*cipher {
                    Some(cipher) => cipher.seal(offset, &data),
                    None => data,
                })
            };
            push_content(&mut *upload, self.inner.writers.run(next).await??).await?;
        }
        Ok(upload.finish().await?.blob)
    }
}
