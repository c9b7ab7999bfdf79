//! Access to a message's bytes, in memory or read in chunks.

use std::borrow::Cow;
use std::ops::Range;

use crate::span::{Span, index};

/// Reads a range of a message. A short read means end of input.
pub(crate) type Read<'m> = &'m dyn Fn(Range<usize>) -> Vec<u8>;

/// The source of a message's bytes.
#[derive(Clone, Copy)]
pub(crate) enum MessageSource<'m> {
    /// The whole message is in memory.
    Memory(&'m [u8]),
    /// The message is read on demand.
    Chunked {
        /// The message size.
        len: usize,
        /// The chunk size.
        piece_bytes: usize,
        /// Reads a range.
        read: Read<'m>,
    },
}

impl<'m> MessageSource<'m> {
    /// Returns the message size.
    pub fn len(self) -> usize {
        match self {
            Self::Memory(message) => message.len(),
            Self::Chunked { len, .. } => len,
        }
    }

    /// Returns at most `bytes_max` bytes from the start of a span.
    pub fn start_of(self, span: Span, bytes_max: usize) -> Cow<'m, [u8]> {
        match self {
            Self::Memory(message) => {
                let all = span.of(message);
                Cow::Borrowed(all.get(..bytes_max).unwrap_or(all))
            }
            Self::Chunked { len, read, .. } => {
                let start = index(span.start()).min(len);
                let end = index(span.end()).min(len).min(start.saturating_add(bytes_max));
                Cow::Owned(read(start..end))
            }
        }
    }
}

/// A sliding window over a message.
pub(crate) struct Window<'m> {
    source: MessageSource<'m>,
    start: usize,
    bytes: Cow<'m, [u8]>,
}

impl<'m> Window<'m> {
    /// Opens a window on the beginning.
    pub fn new(source: MessageSource<'m>) -> Self {
        let bytes = match source {
            MessageSource::Memory(message) => Cow::Borrowed(message),
            MessageSource::Chunked { .. } => Cow::Owned(Vec::new()),
        };
        Self { source, start: 0, bytes }
    }

    /// Returns the bytes from `at`, moving the window to cover at least `least` bytes or the rest of the message.
    pub fn from(&mut self, at: usize, least: usize) -> &[u8] {
        if let MessageSource::Chunked { len, piece_bytes, read } = self.source {
            let end = self.start + self.bytes.len();
            let is_there = at >= self.start && (end >= len || at.saturating_add(least) <= end);
            if !is_there && at < len {
                self.bytes = Cow::Owned(read(at..at.saturating_add(piece_bytes.max(least)).min(len)));
                self.start = at;
            }
        }
        let inside = at.saturating_sub(self.start);
        self.bytes.get(inside..).unwrap_or_default()
    }
}
