//! Reads message content and summaries from the local segments.

use std::cell::RefCell;
use std::ops::Range;

use blobstore::{Summary, SummaryVersion};
use bytes::Bytes;
use encryption::BodyHeader;
use mail_message::search::Casemap;
use mail_message::{HeaderKeys, PARSER_VERSION, SummaryRef};
use mailstore::ports::content::COMPRESSED_BYTES_MIN;
use mailstore::{BlobId, GroupId, StoreError};

use super::read_counts::ReadKind;
use super::{SUMMARY_VERSION, StoredContent, SummaryForm, store_blob, store_error, store_group};

/// The version of a placeholder summary, which is computed on first read.
pub(super) const SUMMARY_PENDING: SummaryVersion = SummaryVersion(0);

/// Chunk size for reading a large message to summarize it.
const READ_CHUNK_BYTES: usize = 512 * 1024;

/// What a summary is read for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// Any field may be used.
    Any,
    /// SEARCH, SORT or THREAD, which do not use the preview.
    Search,
}

impl Purpose {
    fn is_served_by(self, summary: &Summary) -> bool {
        summary.version == SUMMARY_VERSION || (self == Self::Search && is_searchable(summary))
    }
}

impl StoredContent {
    /// Reads a byte range of the message in a blob, clipped at its end. Blocks.
    pub(super) fn read_range(
        &self,
        group: GroupId,
        blob: BlobId,
        range: Range<u64>,
    ) -> Result<Bytes, StoreError> {
        const FIRST_CHUNK: u64 = blobstore::CHUNK_BYTES as u64;
        if range.start >= FIRST_CHUNK {
            return match self.header(group, blob)? {
                Some(header) => self.read_encrypted(group, blob, header, &[], &range),
                None => self.read_stored(group, blob, range),
            };
        }
        // The store reads whole chunks, so checking for an encryption header is free.
        let prefix = self.read_stored(group, blob, 0..range.end.max(FIRST_CHUNK))?;
        if let Some(header) = BodyHeader::parse(&prefix) {
            return self.read_encrypted(group, blob, header, &prefix, &range);
        }
        let clamp = |at: u64| usize::try_from(at).map_or(prefix.len(), |at| at.min(prefix.len()));
        Ok(prefix.slice(clamp(range.start)..clamp(range.end)))
    }

    /// See [`Content::read_compressed`](crate::Content::read_compressed). Ciphertext does not shrink, so a compressed chunk
    /// holds the message itself.
    pub(super) fn compressed_chunk(
        &self,
        group: GroupId,
        blob: BlobId,
        range: Range<u64>,
    ) -> Result<Option<Bytes>, StoreError> {
        let length = range.end - range.start;
        if !range.start.is_multiple_of(blobstore::CHUNK_BYTES as u64) || length < COMPRESSED_BYTES_MIN as u64
        {
            return Ok(None);
        }
        let open = || self.inner.store.reader(store_group(group), &store_blob(blob), range);
        let whole = |reader: blobstore::BlobReader| {
            if reader.remaining() == length { reader.compressed_chunk() } else { Ok(None) }
        };
        let read = self.inner.reads.measure(ReadKind::Body, || open().and_then(whole));
        match read.map_err(|error| self.unreadable(group, blob, &error)) {
            Err(StoreError::ContentUnavailable) if crate::Content::is_cached(self, blob) => Ok(None),
            read => read,
        }
    }

    /// Reads a byte range of a blob as stored, or else from the cache of offloaded bodies. Blocks.
    pub(super) fn read_stored(
        &self,
        group: GroupId,
        blob: BlobId,
        range: Range<u64>,
    ) -> Result<Bytes, StoreError> {
        let read = |holder| {
            let read = || self.inner.store.read(holder, &store_blob(blob), range.clone());
            let read = self.inner.reads.measure(ReadKind::Body, read);
            read.map_err(|error| self.unreadable(group, blob, &error))
        };
        read(store_group(group)).or_else(|error| match self.cached_in_memory(blob) {
            Some(body) => {
                let clamp = |at: u64| usize::try_from(at).map_or(body.len(), |at| at.min(body.len()));
                // A slice would keep the whole body in memory for a slow client.
                Ok(Bytes::copy_from_slice(body.get(clamp(range.start)..clamp(range.end)).unwrap_or_default()))
            }
            None => self.cached_in(blob).map_or(Err(error), read),
        })
    }

    /// Returns the summary of a blob, through the cache. Blocks.
    pub(super) fn read_summary(
        &self,
        group: GroupId,
        blob: BlobId,
        purpose: Purpose,
    ) -> Result<Summary, StoreError> {
        if let Some(bytes) =
            self.inner.summaries.get(store_group(group), store_blob(blob), SummaryForm::Whole)
        {
            return Ok(Summary { version: SUMMARY_VERSION, bytes });
        }
        self.load_summary(group, blob, purpose).inspect(|summary| self.cache_summary(group, blob, summary))
    }

    /// Keeps a summary in memory, if it is of the current version.
    fn cache_summary(&self, group: GroupId, blob: BlobId, summary: &Summary) {
        if summary.version == SUMMARY_VERSION {
            self.inner.summaries.put(
                store_group(group),
                store_blob(blob),
                SummaryForm::Whole,
                &summary.bytes,
            );
        }
    }

    /// Reads the summary of a blob. One that is missing, or has another version and does not serve the purpose, is rebuilt
    /// and stored.
    pub(super) fn load_summary(
        &self,
        group: GroupId,
        blob: BlobId,
        purpose: Purpose,
    ) -> Result<Summary, StoreError> {
        let store = &self.inner.store;
        let key = store_blob(blob);
        let read = || store.summary(store_group(group), &key);
        // The summary of an offloaded message is with its pack, not here.
        let stored = self.inner.reads.measure_lookup(ReadKind::Summary, read, |found| {
            matches!(found, Err(blobstore::Error::NotFound { .. }))
        });
        let outdated = match stored {
            Ok(Some(summary)) if purpose.is_served_by(&summary) => return Ok(summary),
            Ok(other) => other.filter(|summary| SummaryRef::parse(&summary.bytes).is_ok()),
            Err(error) => return Err(self.unreadable(group, blob, &error)),
        };
        let summary = match self.compute_summary(group, blob) {
            Ok(bytes) => Summary { version: SUMMARY_VERSION, bytes },
            // A message whose body is corrupt or not yet repaired stays in message lists.
            Err(error) => return outdated.ok_or(error),
        };
        if let Err(error) = store.put_summary(store_group(group), &key, &summary) {
            tracing::debug!(%blob, %error, "failed to store the rebuilt summary");
        }
        Ok(summary)
    }

    /// Computes a blob's summary, holding at most one chunk in memory.
    pub(super) fn compute_summary(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError> {
        let length = usize::try_from(self.message_size(group, blob)?).unwrap_or(usize::MAX);
        if length <= READ_CHUNK_BYTES {
            // One read, where the parser would otherwise ask for the same chunk several times.
            return summarise(&self.read_range(group, blob, 0..length as u64)?);
        }
        let failure = RefCell::new(None);
        let read = |range: Range<usize>| {
            let read = self.read_range(group, blob, range.start as u64..range.end as u64);
            // A read error looks like the end of the message to the parser, and the summary is discarded.
            let read = read.map_err(|error| failure.replace(Some(error)));
            read.map(Vec::from).unwrap_or_default()
        };
        let summary = mail_message::Summary::of_stored(length, READ_CHUNK_BYTES, &read);
        match failure.into_inner() {
            Some(error) => Err(error),
            None => stored_form(summary),
        }
    }

    /// Logs a failed read and converts the error.
    fn unreadable(&self, group: GroupId, blob: BlobId, error: &blobstore::Error) -> StoreError {
        match error {
            // A follower may be asked for a blob that it does not have yet; the caller tries another replica.
            blobstore::Error::NotFound { .. } => {
                tracing::debug!(group = group.0, %blob, "blob not found locally")
            }
            blobstore::Error::Poisoned { .. } => return self.change_error(error),
            error => tracing::error!(group = group.0, %blob, %error, "failed to read blob"),
        }
        store_error(error)
    }
}

/// Returns whether an outdated summary differs from the current one in its preview at most. Without this check, the first
/// SORT after an upgrade would read every message of the mailbox and run out of time.
fn is_searchable(summary: &Summary) -> bool {
    // Parser 3 changed only previews and sort keys. Older releases wrote these versions.
    let has_same_structure = matches!((PARSER_VERSION, summary.version.0), (3, 0x0001 | 0x0101));
    let has_same_keys = |old: SummaryRef<'_>| {
        let keys = old.header().map(|header| HeaderKeys::of(header, Casemap::Unicode));
        keys.is_some_and(|keys| keys.view() == old.sort_keys())
    };
    // The first release overlooked parts after malformed boundaries, and had no structure for IMAP4rev2.
    let is_complete = |old: SummaryRef<'_>| !old.parts().has_empty_multipart() && !old.lacks_rev2();
    has_same_structure
        && SummaryRef::parse(&summary.bytes).is_ok_and(|old| is_complete(old) && has_same_keys(old))
}

/// Computes the summary of a message.
pub(super) fn summarise(content: &[u8]) -> Result<Bytes, StoreError> {
    stored_form(mail_message::Summary::of(content))
}

pub(super) fn stored_form(
    summary: Result<mail_message::Summary, mail_message::Error>,
) -> Result<Bytes, StoreError> {
    let summary =
        summary.map_err(|error| StoreError::Internal(format!("failed to summarize message: {error}")))?;
    Ok(Bytes::from(summary.into_bytes()))
}
