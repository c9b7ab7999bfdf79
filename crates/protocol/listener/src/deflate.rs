//! COMPRESS=DEFLATE (RFC 4978): raw deflate in both directions, inside TLS.
//!
//! Inflated data is subject to the same limits as uncompressed input, a few KiB at a time, so the compression ratio is
//! irrelevant. Passwords are never compressed: compression starts after login and ends with UNAUTHENTICATE (CRIME-style
//! attacks need a secret and chosen text in one compressed stream).

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::stream::{ByteStream, take_stream};

/// Maximum compressed bytes buffered for sending.
const PENDING_BYTES_MAX: usize = 32 * 1024;
/// Bytes compressed or read in one step.
const STEP_BYTES: usize = 16 * 1024;

/// The end marker of a sync flush: the length fields of an empty stored block (RFC 1951 §3.2.4).
const FLUSH_END: u32 = 0x0000_FFFF;
/// An empty final block, with which some clients end their stream.
const LAST_BLOCK: &[u8] = &[3, 0];

/// A stream that is compressed on the wire.
pub(crate) struct DeflateStream {
    inner: Box<dyn ByteStream>,
    inflate: Decompress,
    received: Vec<u8>,
    consumed: usize,
    /// The last four input bytes that the inflater consumed.
    last: u32,
    /// The inflater filled the whole buffer last time, so it may hold more without new input.
    more: bool,
    /// The inflater has yielded nothing without input. It can stop short of filling a buffer, at the end of its window.
    is_drained: bool,
    /// Dropped while idle, because its tables are a session's largest allocation. A flush ends on a byte boundary, so a
    /// new compressor with no history can continue the stream.
    deflate: Option<Box<Compress>>,
    pending: Vec<u8>,
    sent: usize,
    /// Whether data was compressed since the last flush.
    unflushed: bool,
}

impl DeflateStream {
    /// Wraps `inner` in compression. `received` holds compressed bytes that were already read.
    pub(crate) fn new(inner: Box<dyn ByteStream>, received: Vec<u8>) -> Self {
        Self {
            inner,
            inflate: Decompress::new(false),
            received,
            consumed: 0,
            last: u32::MAX,
            more: false,
            is_drained: true,
            deflate: None,
            pending: Vec::new(),
            sent: 0,
            unflushed: false,
        }
    }

    /// Inflates into `buffer` and returns the number of bytes written, or `None` if more input is needed. Stops at the
    /// client's next flush point: the data before it may hold a command that ends compression, in which case the rest
    /// is uncompressed.
    fn inflate_into(&mut self, buffer: &mut ReadBuf<'_>) -> io::Result<Option<usize>> {
        let input = self.received.get(self.consumed..).unwrap_or_default();
        if input.is_empty() && self.is_drained {
            return Ok(None);
        }
        // Drain the inflater's pending output before feeding it more input.
        let end = if self.more { 0 } else { flush_end(self.last, input).unwrap_or(input.len()) };
        let input = input.get(..end).unwrap_or(input);
        let read_before = self.inflate.total_in();
        let written_before = self.inflate.total_out();
        let output = buffer.initialize_unfilled();
        let capacity = output.len();
        let status = self
            .inflate
            .decompress(input, output, FlushDecompress::None)
            .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "not a deflate stream"))?;
        let read = difference(self.inflate.total_in(), read_before);
        let written = difference(self.inflate.total_out(), written_before);
        let inflated = input.get(..read).unwrap_or(input);
        self.last = inflated.iter().copied().fold(self.last, shift_in);
        self.consumed += read;
        self.more = written == capacity && capacity > 0;
        self.is_drained = input.is_empty() && written == 0;
        buffer.advance(written);
        match (status, written) {
            (Status::StreamEnd, 0) => Err(io::ErrorKind::UnexpectedEof.into()),
            (Status::Ok | Status::BufError, 0) if read == 0 && !input.is_empty() => {
                Err(io::Error::new(io::ErrorKind::InvalidData, "deflate stream makes no progress"))
            }
            (_, 0) => Ok(None),
            (_, written) => Ok(Some(written)),
        }
    }

    fn compress(&mut self, input: &[u8], flush: FlushCompress) -> io::Result<usize> {
        let deflate = self.deflate.get_or_insert_with(|| Box::new(Compress::new(Compression::fast(), false)));
        let before = deflate.total_in();
        loop {
            let read = difference(deflate.total_in(), before);
            self.pending.reserve(STEP_BYTES);
            let rest = input.get(read..).unwrap_or_default();
            deflate.compress_vec(rest, &mut self.pending, flush).map_err(io::Error::other)?;
            let read = difference(deflate.total_in(), before);
            // A call that finishes sending an earlier block leaves spare capacity, but has not flushed yet.
            let is_flushed = flush == FlushCompress::None || self.pending.ends_with(&FLUSH_END.to_be_bytes());
            if read == input.len() && is_flushed && self.pending.len() < self.pending.capacity() {
                return Ok(read);
            }
        }
    }

    fn poll_send_pending(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(rest) = self.pending.get(self.sent..).filter(|rest| !rest.is_empty()) {
            let written = ready!(Pin::new(&mut self.inner).poll_write(cx, rest))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.sent += written;
        }
        self.pending.clear();
        self.sent = 0;
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for DeflateStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let stream = &mut *self;
        loop {
            if stream.inflate_into(buffer)?.is_some() {
                return Poll::Ready(Ok(()));
            }
            if stream.consumed < stream.received.len() || !stream.is_drained {
                continue;
            }
            stream.received = Vec::new();
            stream.consumed = 0;
            let mut space = [0; 4096];
            let mut step = ReadBuf::new(&mut space);
            ready!(Pin::new(&mut stream.inner).poll_read(cx, &mut step))?;
            if step.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            stream.received = step.filled().to_vec();
        }
    }
}

impl AsyncWrite for DeflateStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let stream = &mut *self;
        if stream.pending.len() >= PENDING_BYTES_MAX {
            ready!(stream.poll_send_pending(cx))?;
        }
        let step = bytes.get(..STEP_BYTES).unwrap_or(bytes);
        stream.unflushed = true;
        Poll::Ready(stream.compress(step, FlushCompress::None))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let stream = &mut *self;
        // RFC 4978 §4: the client must be able to decode flushed data immediately.
        if std::mem::take(&mut stream.unflushed) {
            stream.compress(&[], FlushCompress::Sync)?;
        }
        ready!(stream.poll_send_pending(cx))?;
        Pin::new(&mut stream.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(cx))?;
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

impl ByteStream for DeflateStream {
    fn release_memory(&mut self) {
        if self.pending.is_empty() {
            self.deflate = None;
            self.pending = Vec::new();
        }
        self.inner.release_memory();
    }

    fn acknowledge(&self) {
        self.inner.acknowledge();
    }

    fn reset_when_dropped(&self) {
        self.inner.reset_when_dropped();
    }

    fn has_unsent(&self) -> bool {
        self.inner.has_unsent()
    }

    fn is_reset(&self) -> bool {
        self.inner.is_reset()
    }

    fn uncompressed(&mut self) -> Option<(Box<dyn ByteStream>, Vec<u8>)> {
        let inner = take_stream(&mut self.inner);
        let rest = self.received.get(self.consumed..).unwrap_or_default();
        // If the last command exactly filled the read buffer, the end of its flush may still be unconsumed.
        let left = if self.more { flush_end(self.last, rest) } else { None };
        let rest = rest.get(left.unwrap_or(0)..).unwrap_or_default();
        let rest = rest.trim_prefix(LAST_BLOCK).to_vec();
        Some((inner, rest))
    }
}

/// Returns the number of bytes up to the end of the next flush, or `None` if there is none.
fn flush_end(mut last: u32, input: &[u8]) -> Option<usize> {
    let is_end = |byte: &u8| {
        last = shift_in(last, *byte);
        last == FLUSH_END
    };
    input.iter().position(is_end).map(|at| at + 1)
}

/// Shifts a byte into the four-byte window.
fn shift_in(last: u32, byte: u8) -> u32 {
    last << 8 | u32::from(byte)
}

/// The difference counts bytes of one call's buffers, so it fits in `usize`.
fn difference(after: u64, before: u64) -> usize {
    usize::try_from(after.saturating_sub(before)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// At some of these lengths, a full block ends during the flush.
    #[tokio::test(start_paused = true)]
    async fn flush_sends_a_response_of_any_length_whole() {
        let words = (0..5000_u64).map(|number| {
            format!("{:016x}", (number + 1).wrapping_pow(9).swap_bytes() % 0xfedc_ba98_7654_3211)
        });
        let text = String::from_iter(words).into_bytes();
        for length in (1..text.len()).step_by(1500) {
            let (mut client, server) = tokio::io::duplex(text.len());
            let mut stream = DeflateStream::new(Box::new(server), Vec::new());
            stream.write_all(&text[..length]).await.unwrap();
            stream.flush().await.unwrap();
            drop(stream);
            let mut packet = Vec::new();
            client.read_to_end(&mut packet).await.unwrap();
            let mut inflated = Vec::with_capacity(text.len());
            Decompress::new(false).decompress_vec(&packet, &mut inflated, FlushDecompress::Sync).unwrap();
            assert!(inflated == text[..length], "{} of {length} bytes", inflated.len());
        }
    }

    /// The inflater can hold output after it has consumed all input, while the client waits for its answer.
    #[tokio::test(start_paused = true)]
    async fn command_that_ends_just_past_the_window_is_not_withheld() {
        for length in (32 * 1024 - 4..32 * 1024 + 300).step_by(3) {
            for flush in [FlushCompress::Partial, FlushCompress::Sync] {
                let mut packet = Vec::with_capacity(STEP_BYTES);
                Compress::new(Compression::best(), false)
                    .compress_vec(&vec![b'x'; length], &mut packet, flush)
                    .unwrap();
                let (_client, server) = tokio::io::duplex(1);
                let mut stream = DeflateStream::new(Box::new(server), packet);
                let (mut left, mut buffer) = (length, [0; 5000]);
                while left > 0 {
                    let read =
                        tokio::time::timeout(std::time::Duration::from_secs(1), stream.read(&mut buffer))
                            .await;
                    left -= read.unwrap_or_else(|_| panic!("{left} of {length} withheld")).unwrap();
                }
            }
        }
    }

    /// RFC 8437 §4.1, including when the last command ends exactly at the end of the buffer.
    #[tokio::test(start_paused = true)]
    async fn bytes_after_the_last_flush_are_not_inflated() {
        for length in [1, 100, STEP_BYTES] {
            let text = vec![b'x'; length];
            let mut packet = Vec::with_capacity(STEP_BYTES);
            Compress::new(Compression::fast(), false)
                .compress_vec(&text, &mut packet, FlushCompress::Sync)
                .unwrap();
            packet.extend_from_slice(b"plain");
            let (mut client, server) = tokio::io::duplex(64 * 1024);
            client.write_all(&packet).await.unwrap();
            let mut stream = DeflateStream::new(Box::new(server), Vec::new());
            let mut read = vec![0; length];
            stream.read_exact(&mut read).await.unwrap();
            assert_eq!(read, text);
            let (_, rest) = stream.uncompressed().unwrap();
            assert_eq!(rest, b"plain", "{length}");
        }
    }
}
