//! Streaming removal of a part's transfer encoding (RFC 3516).

use std::ops::Range;

use mail_message::{Span, TransferDecoder, TransferEncoding};
use mailstore::chunks::CHUNK_BYTES;
use mailstore::query::ContentChunk;
use mailstore::{StoreError, Uid};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::content::abort_response;
use super::reader::ContentReader;
use crate::completion::Failure;
use crate::connection::Connection;
use crate::session::decode_position::{DecodePosition, LastSlice};

/// Maximum decoded bytes that every session may buffer. The length and the presence of NUL must be announced before the
/// data, so what is not buffered is read twice.
const BUFFERED_BYTES_MAX: u32 = 256 * 1024;

/// The bytes that the process has left for buffering longer parts and slices. Nobody waits for them.
static SPARE_BYTES: Semaphore = Semaphore::const_new(64 * 1024 * 1024);

/// An encoded body and the requested range of its decoded bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EncodedBody {
    body: Span,
    /// The same range may be read as a part, and as a slice of the stored message.
    encoding: TransferEncoding,
    /// Where reading starts.
    start: DecodePosition,
    /// Offsets in the decoded bytes.
    wanted: Span,
    /// Whether decoding continues past `wanted`, to learn the size of the whole part.
    is_measured: bool,
}

/// What a response has to say before the decoded bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Announcement {
    pub(super) bytes: u64,
    /// NUL requires a literal8 (RFC 3516 §4.3).
    pub(super) has_nul: bool,
    /// The size of the whole decoded part, if it was [asked for](EncodedBody::measure_for).
    pub(super) part_bytes: Option<u32>,
}

impl EncodedBody {
    pub(super) fn new(body: Span, encoding: TransferEncoding, wanted: Span) -> Self {
        Self {
            body,
            encoding,
            start: DecodePosition {
                encoded: body.start(),
                decoded: 0,
                decoder: TransferDecoder::new(encoding),
            },
            wanted,
            is_measured: false,
        }
    }

    pub(super) fn body(&self) -> Span {
        self.body
    }

    /// Takes over the measuring of another body, if that is the same part and no other was taken over. Returns whether it has.
    pub(super) fn measure_for(&mut self, other: &Self) -> bool {
        let takes_over = !self.is_measured && self.body == other.body && self.start == other.start;
        self.is_measured |= takes_over;
        takes_over
    }

    /// Returns the slice of a message that has ended at `position`.
    pub(super) fn slice(&self, uid: Uid, position: DecodePosition) -> LastSlice {
        LastSlice { uid, body: self.body, encoding: self.encoding, position }
    }

    /// Resumes where a slice of the same message has ended, if that was of the same part and before the requested range.
    pub(super) fn resume(&mut self, slice: &LastSlice) {
        let is_same = self.body == slice.body && self.encoding == slice.encoding;
        if is_same && slice.position.decoded <= self.wanted.start() {
            self.start = slice.position;
        }
    }

    /// Returns the range of the message to read.
    pub(super) fn unread(&self) -> Span {
        Span::new(self.start.encoded, self.body.end())
    }

    fn is_buffered(&self) -> bool {
        self.wanted.len() <= BUFFERED_BYTES_MAX
    }

    /// Returns how many read passes it may take to send the body.
    pub(super) fn readings(&self) -> usize {
        if self.is_buffered() { 1 } else { 2 }
    }
}

/// Sends the decoded bytes after what `announce` writes, and returns a position shortly before their end.
pub(super) async fn send(
    connection: &mut Connection,
    announce: impl FnOnce(&mut Vec<u8>, Announcement),
    reader: &mut ContentReader,
    encoded: &EncodedBody,
) -> Result<DecodePosition, Failure> {
    let mut bytes = 0;
    let mut has_nul = false;
    let spare =
        if encoded.is_buffered() { None } else { SPARE_BYTES.try_acquire_many(encoded.wanted.len()).ok() };
    let mut held = Vec::with_capacity(spare.as_ref().map_or(0, SemaphorePermit::num_permits));
    let mut decoding = Decoding::new(encoded);
    while let Some(data) = decoding.next(reader).await.map_err(abort_response)? {
        bytes += data.len();
        has_nul |= data.contains(&0);
        if encoded.is_buffered() || spare.is_some() {
            held.extend_from_slice(data);
        }
    }
    let part_bytes = encoded.is_measured.then_some(decoding.end.decoded);
    announce(connection.out(), Announcement { bytes: bytes as u64, has_nul, part_bytes });
    if encoded.is_buffered() {
        connection.out().extend_from_slice(&held);
        return Ok(decoding.position);
    }
    if spare.is_some() {
        reader.abandon_range().await.map_err(abort_response)?;
        for data in held.chunks(CHUNK_BYTES) {
            connection.out().extend_from_slice(data);
            connection.client.transport.checkpoint().await?;
        }
        return Ok(decoding.position);
    }
    let mut again = Decoding { reads_to_end: false, ..Decoding::new(encoded) };
    while let Some(data) = again.next(reader).await.map_err(abort_response)? {
        bytes = bytes.checked_sub(data.len()).ok_or_else(length_mismatch)?;
        connection.out().extend_from_slice(data);
        connection.client.transport.checkpoint().await?;
    }
    match bytes {
        0 => Ok(decoding.position),
        _ => Err(length_mismatch()),
    }
}

fn length_mismatch() -> Failure {
    abort_response(StoreError::Internal("decoded length differs from the announced length".to_owned()))
}

/// Returns the decoded body's size in bytes and its line count.
pub(super) async fn measure(
    reader: &mut ContentReader,
    encoded: &EncodedBody,
) -> Result<(u64, u64), StoreError> {
    let mut bytes = 0;
    let mut lines = 0;
    let mut decoding = Decoding::new(encoded);
    while let Some(data) = decoding.next(reader).await? {
        bytes += data.len() as u64;
        lines += data.iter().filter(|byte| **byte == b'\n').count() as u64;
    }
    Ok((bytes, lines))
}

/// Decoder state for one body.
struct Decoding {
    wanted: Span,
    reads_to_end: bool,
    /// The start of the last chunk that began before the end of `wanted`.
    position: DecodePosition,
    /// Where `decoded` ends.
    end: DecodePosition,
    decoded: Vec<u8>,
    is_done: bool,
}

impl Decoding {
    fn new(encoded: &EncodedBody) -> Self {
        Self {
            wanted: encoded.wanted,
            reads_to_end: encoded.is_measured,
            position: encoded.start,
            end: encoded.start,
            decoded: Vec::new(),
            is_done: false,
        }
    }

    /// Returns the next requested bytes, or `None` at the end.
    async fn next(&mut self, reader: &mut ContentReader) -> Result<Option<&[u8]>, StoreError> {
        while !self.is_done {
            let chunk = reader.next().await?;
            if chunk.missing {
                return Err(StoreError::ContentUnavailable);
            }
            let found = self.push(&chunk);
            if !self.is_done && !self.reads_to_end && self.end.decoded >= self.wanted.end() {
                reader.abandon_range().await?;
                self.is_done = true;
            }
            if !found.is_empty() {
                return Ok(self.decoded.get(found));
            }
        }
        Ok(None)
    }

    /// Decodes a chunk of the body and returns the range of the requested bytes within `decoded`.
    fn push(&mut self, chunk: &ContentChunk) -> Range<usize> {
        let start = self.end.decoded;
        if start < self.wanted.end() {
            self.position = self.end;
        }
        self.decoded.clear();
        self.end.decoder.push(&chunk.bytes, &mut self.decoded);
        if chunk.last {
            self.end.decoder.finish(&mut self.decoded);
            self.is_done = true;
        }
        let narrow = |length: usize| u32::try_from(length).unwrap_or(u32::MAX);
        self.end.encoded = self.end.encoded.saturating_add(narrow(chunk.bytes.len()));
        self.end.decoded = self.end.decoded.saturating_add(narrow(self.decoded.len()));
        let inside = |at: u32| (at.saturating_sub(start) as usize).min(self.decoded.len());
        inside(self.wanted.start())..inside(self.wanted.end())
    }
}
