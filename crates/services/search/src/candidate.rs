//! A message being matched, with its content loaded lazily.

use account_store::ContentReader;
use bytes::Bytes;
use mail_message::{SummaryRef, is_listing_field};
use mailstore::message::{MessageRecord, MessageState};
use mailstore::{BlobId, ModSeq, StoreError, Uid};

/// Size of one read. Reads are aligned to it, like the stored chunks.
const CHUNK_BYTES: u32 = 64 * 1024;

/// Maximum number of bytes of a header block that are searched.
pub(crate) const HEADER_BYTES_MAX: u32 = 1024 * 1024;

/// Returns the extract of a message's attachments, if it has been made. Blocks.
pub(crate) type ReadExtract<'a> = &'a dyn Fn(BlobId) -> Option<Bytes>;

/// A message being matched.
pub(crate) struct Candidate<'a> {
    pub(crate) state: MessageState,
    pub(crate) record: MessageRecord,
    pub(crate) content: Content<'a>,
    /// Whether the message's body had to be scanned.
    pub(crate) is_body_read: bool,
}

impl<'a> Candidate<'a> {
    pub(crate) fn new(state: MessageState, record: MessageRecord, reader: &'a dyn ContentReader) -> Self {
        let content = Content::new(record.blob, reader);
        Self { state, record, content, is_body_read: false }
    }

    /// Calls `visit` with the message's summary.
    pub(crate) fn with_summary<T>(
        &mut self,
        visit: impl FnOnce(SummaryRef<'_>) -> T,
    ) -> Result<T, StoreError> {
        self.content.with_summary(visit)
    }
}

/// A matching message.
#[derive(Clone, Copy)]
pub(crate) struct FoundMessage {
    pub(crate) uid: Uid,
    pub(crate) modseq: ModSeq,
    /// The message's relevancy from 1 to 100, or 0 if not requested.
    pub(crate) relevancy: u8,
}

impl FoundMessage {
    pub(crate) fn new(state: &MessageState, relevancy: u8) -> Self {
        Self { uid: state.uid, modseq: state.modseq, relevancy }
    }
}

/// The content of a message, read on demand.
pub(crate) struct Content<'a> {
    blob: BlobId,
    reader: &'a dyn ContentReader,
    summary: Option<Bytes>,
    /// The offset and data of the last chunk read. All parts of most messages fit in one.
    chunk: Option<(u32, Bytes)>,
    /// `None` if attachments are not searched.
    pub(crate) read_extract: Option<ReadExtract<'a>>,
    /// Whether its text was visited without an extract that it needs. Any result is then incomplete.
    pub(crate) lacks_extract: bool,
}

impl<'a> Content<'a> {
    pub(crate) fn new(blob: BlobId, reader: &'a dyn ContentReader) -> Self {
        Self { blob, reader, summary: None, chunk: None, read_extract: None, lacks_extract: false }
    }

    /// Returns the text of the message's documents, or notes that it is lacking.
    pub(crate) fn extract(&mut self) -> Option<Bytes> {
        let extract = self.read_extract?(self.blob);
        self.lacks_extract |= extract.is_none();
        extract
    }

    /// Calls `visit` with the message's summary.
    pub(crate) fn with_summary<T>(
        &mut self,
        visit: impl FnOnce(SummaryRef<'_>) -> T,
    ) -> Result<T, StoreError> {
        let summary = match &self.summary {
            Some(summary) => summary.clone(),
            None => self.summary.insert(self.reader.summary(self.blob)?).clone(),
        };
        let summary = SummaryRef::parse(&summary)
            .map_err(|error| StoreError::Internal(format!("summary of {}: {error}", self.blob)))?;
        Ok(visit(summary))
    }

    /// Calls `visit` with the header block of the message.
    pub(crate) fn with_header<T>(&mut self, visit: impl Fn(&[u8]) -> T) -> Result<T, StoreError> {
        let found = self.with_summary(|summary| match summary.header() {
            Some(header) => Ok(visit(header)),
            None => Err(summary.part(&[]).map_or(0, |root| root.header().end())),
        })?;
        match found {
            Ok(found) => Ok(found),
            Err(end) => Ok(visit(&self.read(0, end.min(HEADER_BYTES_MAX))?)),
        }
    }

    /// Calls `visit` with a header block that has at least the fields that clients list. A slim summary has those.
    pub(crate) fn with_listing_fields<T>(&mut self, visit: impl Fn(&[u8]) -> T) -> Result<T, StoreError> {
        match self.with_summary(|summary| summary.listing_fields().map(&visit))? {
            Some(found) => Ok(found),
            None => self.with_header(visit),
        }
    }

    /// Calls `visit` with a header block that has at least the fields of this name.
    pub(crate) fn with_field<T>(&mut self, name: &str, visit: impl Fn(&[u8]) -> T) -> Result<T, StoreError> {
        if is_listing_field(name.as_bytes()) {
            self.with_listing_fields(visit)
        } else {
            self.with_header(visit)
        }
    }

    /// Returns the bytes of the message from `start` to `end`.
    pub(crate) fn read(&mut self, start: u32, end: u32) -> Result<Bytes, StoreError> {
        let first = self.read_some(start, end)?;
        if first.len() >= end.saturating_sub(start) as usize {
            return Ok(first);
        }
        let mut whole = first.to_vec();
        while let Ok(read) = u32::try_from(whole.len())
            && let more = self.read_some(start.saturating_add(read), end)?
            && !more.is_empty()
        {
            whole.extend_from_slice(&more);
        }
        Ok(whole.into())
    }

    /// Returns the bytes of the message from `start` to `end` or the next chunk boundary, whichever comes first. Empty
    /// past the end of the message.
    pub(crate) fn read_some(&mut self, start: u32, end: u32) -> Result<Bytes, StoreError> {
        if start >= end {
            return Ok(Bytes::new());
        }
        let begin = start - start % CHUNK_BYTES;
        let known = self.chunk.take().filter(|(known, _)| *known == begin);
        let chunk = match known {
            Some((_, chunk)) => chunk,
            None => self.reader.read(self.blob, begin, CHUNK_BYTES)?,
        };
        let inside = |at: u32| (at.saturating_sub(begin) as usize).min(chunk.len());
        let some = chunk.slice(inside(start)..inside(end));
        self.chunk = Some((begin, chunk));
        Ok(some)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// A message whose bytes encode their offset, and that counts its reads.
    struct Numbered {
        size: u32,
        reads: Cell<u32>,
    }

    impl ContentReader for Numbered {
        fn summary(&self, _: BlobId) -> Result<Bytes, StoreError> {
            Err(StoreError::ContentUnavailable)
        }

        fn read(&self, _: BlobId, offset: u32, length: u32) -> Result<Bytes, StoreError> {
            self.reads.set(self.reads.get() + 1);
            let end = offset.saturating_add(length).min(self.size);
            Ok((offset..end).map(byte_at).collect())
        }
    }

    fn byte_at(at: u32) -> u8 {
        u8::try_from(at % 251).expect("below 256")
    }

    #[test]
    fn reads_within_one_chunk_are_cached() {
        let message = Numbered { size: 3 * CHUNK_BYTES - 10, reads: Cell::new(0) };
        let mut content = Content::new(BlobId([0; 32]), &message);
        let mut check = |start: u32, end: u32, reads: u32| {
            let expected: Bytes = (start..end.min(message.size)).map(byte_at).collect();
            assert_eq!(content.read(start, end), Ok(expected), "{start} to {end}");
            assert_eq!(message.reads.take(), reads, "{start} to {end}");
        };
        check(5, 100, 1);
        check(100, CHUNK_BYTES, 0);
        check(CHUNK_BYTES - 1, CHUNK_BYTES + 1, 1);
        check(7, 7, 0);
        check(0, u32::MAX, 3);
        check(message.size, message.size + 1, 0);
    }
}
