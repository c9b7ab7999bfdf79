//! Buffers a server's output and splits it into lines and literals.

use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

use crate::error::ImportError;

/// Read timeout. It is long because some servers scan a whole mailbox before they respond.
const READ_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Size of one read, in bytes. Messages are zero-copy slices of the buffer.
const READ_BYTES: usize = 256 * 1024;
/// Maximum line length, in bytes. It fits the UIDs of a few million messages.
const LINE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Received bytes that have not been consumed yet.
#[derive(Debug, Default)]
pub(crate) struct ReadBuffer {
    received: BytesMut,
    /// Longer literals are discarded as they arrive.
    pub(crate) literal_bytes_max: Option<u64>,
}

impl ReadBuffer {
    pub(crate) fn is_empty(&self) -> bool {
        self.received.is_empty()
    }

    /// Returns the next line without its line ending. Some servers use a bare LF.
    pub(crate) async fn line(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> Result<Bytes, ImportError> {
        let mut seen = 0;
        loop {
            let rest = self.received.get(seen..).unwrap_or_default();
            if let Some(at) = memchr::memchr(b'\n', rest) {
                let mut line = self.received.split_to(seen + at);
                self.received.advance(1);
                if line.last() == Some(&b'\r') {
                    line.truncate(line.len() - 1);
                }
                return Ok(line.freeze());
            }
            seen = self.received.len();
            if seen > LINE_BYTES_MAX {
                return Err(ImportError::Malformed("a line ending"));
            }
            self.fill(stream).await?;
        }
    }

    /// Consumes exactly `length` bytes, and returns them unless they exceed the limit.
    pub(crate) async fn literal(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        length: usize,
    ) -> Result<Option<Bytes>, ImportError> {
        if self.literal_bytes_max.is_some_and(|max| length as u64 > max) {
            let mut rest = length;
            while self.received.len() < rest {
                rest -= self.received.len();
                self.received.clear();
                self.fill(stream).await?;
            }
            self.received.advance(rest);
            return Ok(None);
        }
        while self.received.len() < length {
            self.fill(stream).await?;
        }
        Ok(Some(self.received.split_to(length).freeze()))
    }

    async fn fill(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> Result<(), ImportError> {
        self.received.reserve(READ_BYTES);
        let read = timeout(READ_TIMEOUT, stream.read_buf(&mut self.received)).await;
        match read.map_err(|_| ImportError::Timeout(READ_TIMEOUT))?? {
            0 => Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
            _ => Ok(()),
        }
    }
}
