//! Buffered I/O for one connection. The buffers are bounded and are released while it is idle.

mod relay;
mod waiting;

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::task::{Poll, ready};
use std::time::Duration;

use bytes::{Buf, BufMut, BytesMut};
use tls::MailServer;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, ReadBuf};
use tokio::time::{Instant, sleep, timeout};
use zeroize::Zeroize;

use crate::deflate::DeflateStream;
use crate::drain::Drain;
use crate::load::BufferUsage;
use crate::metrics::Traffic;
use crate::preface::PrefacedStream;
use crate::security::Protection;
use crate::stream::{ByteStream, take_stream};
use waiting::awaiting_client;

/// Bytes per read.
const READ_BYTES: usize = 16 * 1024;
/// Maximum unconsumed input; beyond it, reading fails. Callers consume input before reading more, so only a bug in the
/// server reaches this limit, and it must cost one connection rather than unbounded memory.
const UNREAD_BYTES_MAX: usize = 2 * READ_BYTES;
/// Timeout for closing a connection gracefully.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// A client that has read nothing for this long is disconnected when buffer memory is scarce, so that newcomers are not refused.
const STALL: Duration = Duration::from_secs(10);
/// Interval at which slow work checks that its client is still there.
const RESET_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which a connection checks whether the kernel has sent its output.
const UNSENT_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// A connection's stream with its input and output buffers.
pub struct Transport {
    stream: Box<dyn ByteStream>,
    input: BytesMut,
    /// Number of consumed bytes at the start of `input`.
    consumed: usize,
    output: Vec<u8>,
    /// Number of sent bytes at the start of `output`.
    sent: usize,
    /// Whether the stream may still be buffering written data.
    unflushed: bool,
    output_bytes_max: usize,
    write_max: Duration,
    traffic: Option<Traffic>,
    held: Option<BufferUsage>,
    /// See [`Self::set_pending_bytes`].
    pending_bytes: usize,
    waited: Duration,
}

impl Transport {
    /// Wraps a stream, with an output buffer limit of `output_bytes_max` and a timeout of `write_max` per write.
    #[must_use]
    pub fn new(stream: Box<dyn ByteStream>, output_bytes_max: usize, write_max: Duration) -> Self {
        Self {
            stream,
            input: BytesMut::new(),
            consumed: 0,
            output: Vec::new(),
            sent: 0,
            unflushed: false,
            output_bytes_max,
            write_max,
            traffic: None,
            held: None,
            pending_bytes: 0,
            waited: Duration::ZERO,
        }
    }

    /// Changes the output buffer limit.
    pub fn set_output_bytes_max(&mut self, output_bytes_max: usize) {
        self.output_bytes_max = output_bytes_max;
    }

    /// Enables accounting of traffic and buffered memory.
    #[must_use]
    pub fn counted(mut self, traffic: Traffic, held: BufferUsage) -> Self {
        self.traffic = Some(traffic);
        self.held = Some(held);
        self
    }

    /// Returns how long reads and writes have waited for the client so far.
    #[must_use]
    pub fn waited(&self) -> Duration {
        self.waited
    }

    /// Counts memory from which output is yet to be written as buffered, until the buffers are released.
    pub fn set_pending_bytes(&mut self, bytes: usize) {
        self.pending_bytes = bytes;
    }

    /// Awaits work that is of no use to a client that has gone.
    ///
    /// # Errors
    ///
    /// Fails, and drops the work, if the client resets the connection meanwhile.
    pub async fn unless_reset<T>(&self, work: impl Future<Output = T>) -> io::Result<T> {
        let mut work = pin!(work);
        loop {
            match timeout(RESET_CHECK_INTERVAL, &mut work).await {
                Ok(done) => return Ok(done),
                Err(_) if self.is_reset() => return Err(io::ErrorKind::ConnectionReset.into()),
                Err(_) => {}
            }
        }
    }

    /// Returns whether the client has reset the connection.
    #[must_use]
    pub fn is_reset(&self) -> bool {
        self.stream.is_reset()
    }

    fn count_held(&mut self) {
        if let Some(held) = &mut self.held {
            held.set(self.input.capacity() + self.output.capacity() + self.pending_bytes);
        }
    }

    /// Waits for more input and returns the number of bytes read, 0 at end of stream. Cancel-safe, and holds no read
    /// buffer while waiting. Fails if too much input is unconsumed.
    pub async fn read_more(&mut self) -> io::Result<usize> {
        self.compact();
        if self.input.len() >= UNREAD_BYTES_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "too much unconsumed input"));
        }
        let stream = &mut self.stream;
        let input = &mut self.input;
        let traffic = &mut self.traffic;
        let read = poll_fn(move |cx| {
            let mut space = [MaybeUninit::uninit(); READ_BYTES];
            let mut buffer = ReadBuf::uninit(&mut space);
            ready!(Pin::new(&mut *stream).poll_read(cx, &mut buffer))?;
            input.extend_from_slice(buffer.filled());
            if let Some(traffic) = traffic {
                traffic.received(buffer.filled().len());
            }
            Poll::Ready(Ok::<_, io::Error>(buffer.filled().len()))
        });
        let read = awaiting_client(&mut self.waited, read).await?;
        self.count_held();
        Ok(read)
    }

    /// Like [`read_more`](Self::read_more), but reads at most `bytes_max` straight into the spare capacity of the caller's buffer.
    /// All earlier input must have been consumed.
    pub async fn read_into(
        &mut self,
        buffer: &mut (impl BufMut + Send),
        bytes_max: usize,
    ) -> io::Result<usize> {
        debug_assert!(self.unread().is_empty() && bytes_max > 0);
        self.count_held();
        let mut space = buffer.limit(bytes_max);
        let read = awaiting_client(&mut self.waited, pin!(self.stream.read_buf(&mut space))).await?;
        if let Some(traffic) = &mut self.traffic {
            traffic.received(read);
        }
        Ok(read)
    }

    /// Adds much output. What the stream takes at once is not copied.
    pub async fn write_through(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while self.output.is_empty() && !bytes.is_empty() {
            let attempt = poll_fn(|cx| Poll::Ready(Pin::new(&mut *self.stream).poll_write(cx, bytes)));
            let Poll::Ready(written @ 1..) = attempt.await? else {
                break;
            };
            bytes.advance(written);
            self.count_sent(written);
        }
        self.output.extend_from_slice(bytes);
        Ok(())
    }

    fn count_sent(&mut self, bytes: usize) {
        self.unflushed = true;
        if let Some(traffic) = &mut self.traffic {
            traffic.sent(bytes);
        }
    }

    /// Flushes pending output, then waits for more input. Fails if the client has disconnected. Cancel-safe.
    pub async fn flush_and_read(&mut self) -> io::Result<()> {
        self.flush().await?;
        self.release_buffers();
        match self.read_more().await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Sends a TCP ACK immediately, because the client has more to send before it gets a response.
    pub fn acknowledge(&self) {
        self.stream.acknowledge();
    }

    /// Returns the unconsumed input.
    #[must_use]
    pub fn unread(&self) -> &[u8] {
        self.input.get(self.consumed..).unwrap_or_default()
    }

    /// Lets `take` consume input by advancing the start of the slice.
    pub fn consume<'t, T>(&'t mut self, take: impl FnOnce(&mut &'t [u8]) -> T) -> T {
        let mut remaining = self.input.get(self.consumed..).unwrap_or_default();
        let before = remaining.len();
        let taken = take(&mut remaining);
        self.consumed += before - remaining.len();
        taken
    }

    /// Zeroises consumed input that is still in memory, because it contained a password.
    pub fn erase_consumed(&mut self) {
        if let Some(consumed) = self.input.get_mut(..self.consumed) {
            consumed.zeroize();
        }
    }

    /// Returns the unconsumed input, for callers that consume it directly.
    pub fn input(&mut self) -> &mut BytesMut {
        self.compact();
        &mut self.input
    }

    /// Returns the output buffer.
    pub fn output(&mut self) -> &mut Vec<u8> {
        &mut self.output
    }

    /// Sends the output buffer if it is large. Called between responses, so that a client that stops reading causes
    /// back-pressure instead of memory growth.
    pub async fn checkpoint(&mut self) -> io::Result<()> {
        self.count_held();
        if self.output.len() * 4 >= self.output_bytes_max {
            self.send().await?;
        }
        Ok(())
    }

    /// Sends all buffered output. Cancel-safe.
    pub async fn flush(&mut self) -> io::Result<()> {
        self.send().await?;
        if self.unflushed {
            timed(
                self.write_max,
                self.held.as_ref(),
                awaiting_client(&mut self.waited, pin!(self.stream.flush())),
            )
            .await?;
            self.unflushed = false;
            if let Some(traffic) = &mut self.traffic {
                traffic.publish();
            }
        }
        Ok(())
    }

    /// Flushes, and waits until the kernel has sent everything too. Called before a deletion or the end of a session, which must
    /// not overtake the responses that a slow client is still receiving.
    pub async fn deliver(&mut self) -> io::Result<()> {
        self.flush().await?;
        let stream = &self.stream;
        let sent = async {
            while stream.has_unsent() {
                sleep(UNSENT_CHECK_INTERVAL).await;
                if stream.is_reset() {
                    return Err(io::ErrorKind::ConnectionReset.into());
                }
            }
            Ok(())
        };
        timed(self.write_max, self.held.as_ref(), awaiting_client(&mut self.waited, pin!(sent))).await
    }

    /// Releases the memory of empty buffers before waiting.
    pub fn release_buffers(&mut self) {
        self.pending_bytes = 0;
        self.compact();
        if self.input.is_empty() {
            self.input = BytesMut::new();
        }
        if self.output.is_empty() {
            self.output = Vec::new();
        }
        self.count_held();
    }

    /// Releases the buffers and the idle memory of the stream's layers, before a long wait.
    pub fn release_memory(&mut self) {
        self.release_buffers();
        self.stream.release_memory();
    }

    /// Makes the next write fail for a peer that does not notice the connection closing.
    pub fn reset_when_dropped(&self) {
        self.stream.reset_when_dropped();
    }

    /// Flushes, sends the TLS `close_notify` and closes, with a short timeout.
    pub async fn close(&mut self) {
        let close = async {
            self.flush().await?;
            self.stream.shutdown().await
        };
        // It no longer matters whether the client is listening.
        let _ = timeout(CLOSE_TIMEOUT, close).await;
    }

    /// Starts TLS after the response to STARTTLS has been sent, and returns the new TLS state. Input after the command
    /// is treated as the start of the handshake (RFC 9051 §6.2.1), so commands injected by a man in the middle make it
    /// fail. Returns `None` if the handshake fails or shutdown begins; the connection is then unusable.
    pub async fn start_tls(
        &mut self,
        server: &MailServer,
        handshake_max: Duration,
        drain: &Drain,
    ) -> Option<Protection> {
        self.compact();
        let received = std::mem::take(&mut self.input);
        let mut stream = take_stream(&mut self.stream);
        if !received.is_empty() {
            stream = Box::new(PrefacedStream::resumed(received, stream));
        }
        let accepted = tokio::select! {
            accepted = Box::pin(server.accept(stream, handshake_max)) => accepted,
            // Unauthenticated connections have nothing to lose, so close them immediately.
            () = drain.begun() => return None,
        };
        let accepted = accepted.inspect_err(|error| tracing::debug!(%error, "STARTTLS handshake failed"));
        let mut stream = accepted.ok()?;
        let protection = Protection::begun(&mut stream);
        self.stream = Box::new(stream);
        Some(protection)
    }

    /// Starts compression in both directions. Input after the command that requested it is already compressed
    /// (RFC 4978 §3).
    pub fn start_compression(&mut self) {
        self.compact();
        let received = std::mem::take(&mut self.input).to_vec();
        self.stream = Box::new(DeflateStream::new(take_stream(&mut self.stream), received));
    }

    /// Ends compression in both directions, after everything written so far. Input after the command that requested it
    /// is no longer compressed (RFC 8437 §4.1).
    ///
    /// # Errors
    ///
    /// Fails if the client does not read the pending output.
    pub async fn end_compression(&mut self) -> io::Result<()> {
        self.flush().await?;
        if let Some((stream, remaining)) = self.stream.uncompressed() {
            self.compact();
            self.input.extend_from_slice(&remaining);
            self.stream = stream;
        }
        Ok(())
    }

    fn compact(&mut self) {
        self.input.advance(self.consumed);
        self.consumed = 0;
    }

    async fn send(&mut self) -> io::Result<()> {
        while let Some(remaining) = self.output.get(self.sent..).filter(|remaining| !remaining.is_empty()) {
            let written = timed(
                self.write_max,
                self.held.as_ref(),
                awaiting_client(&mut self.waited, pin!(self.stream.write(remaining))),
            )
            .await?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.sent += written;
            self.count_sent(written);
        }
        self.output.clear();
        self.sent = 0;
        Ok(())
    }
}

/// Takes the next line from the input, without its terminator. The caller must bound the line length.
pub fn take_line(remaining: &mut &[u8]) -> Option<Vec<u8>> {
    let unread = *remaining;
    let end = unread.iter().position(|byte| *byte == b'\n')?;
    let (line, after) = unread.split_at(end + 1);
    *remaining = after;
    let text = line.strip_suffix(b"\r\n").or_else(|| line.strip_suffix(b"\n"));
    Some(text.unwrap_or(line).to_vec())
}

async fn timed<T>(
    limit: Duration,
    held: Option<&BufferUsage>,
    write: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let began = Instant::now();
    let mut write = pin!(write);
    let reason = loop {
        let left = limit.saturating_sub(began.elapsed());
        match timeout(left.min(STALL), &mut write).await {
            Ok(result) => return result,
            Err(_) if left <= STALL => break "write timed out: client is not reading",
            Err(_) if held.is_some_and(BufferUsage::sheds_stalled) => {
                break "client is not reading, and buffer memory is scarce";
            }
            Err(_) => {}
        }
    };
    Err(io::Error::new(io::ErrorKind::TimedOut, reason))
}

#[cfg(test)]
mod tests {
    use flate2::{Decompress, FlushDecompress};
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn consumed_input_can_be_erased() {
        let (mut client, server) = tokio::io::duplex(1024);
        let mut transport = Transport::new(Box::new(server), 1024, Duration::from_secs(1));
        client.write_all(b"LOGIN anna secret\r\nNOOP").await.unwrap();
        transport.read_more().await.unwrap();
        transport.consume(|remaining| *remaining = &remaining[19..]);
        transport.erase_consumed();
        assert_eq!(transport.input.get(..19), Some(&[0; 19][..]));
        assert_eq!(transport.unread(), b"NOOP");
    }

    #[test]
    fn only_complete_lines_are_taken() {
        let mut remaining = &b"one\r\n\ntwo\rthree\nfo"[..];
        for line in [&b"one"[..], b"", b"two\rthree"] {
            assert_eq!(take_line(&mut remaining).as_deref(), Some(line));
        }
        assert_eq!(take_line(&mut remaining), None);
        assert_eq!(remaining, b"fo");
    }

    /// A long response is sent in parts. What the compressor buffers of it must not wait for the next response.
    #[tokio::test(start_paused = true)]
    async fn flush_sends_data_buffered_by_the_compressor() {
        let (mut client, server) = tokio::io::duplex(1024);
        let mut transport = Transport::new(Box::new(server), 1024, Duration::from_secs(1));
        transport.start_compression();
        transport.output().extend_from_slice(&[b'x'; 1024]);
        transport.checkpoint().await.unwrap();
        assert!(transport.output().is_empty());
        transport.flush().await.unwrap();
        let mut sent = [0; 1024];
        let read = tokio::time::timeout(Duration::from_secs(1), client.read(&mut sent)).await;
        let read = read.expect("something was sent").unwrap();
        let mut inflated = Vec::with_capacity(2048);
        let mut inflate = Decompress::new(false);
        inflate.decompress_vec(&sent[..read], &mut inflated, FlushDecompress::None).unwrap();
        assert_eq!(inflated, [b'x'; 1024]);
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_client_is_disconnected_early_only_if_memory_is_scarce() {
        const WRITE_MAX: Duration = Duration::from_secs(300);
        for (others, expected) in [(0, WRITE_MAX), (80_000, STALL)] {
            let load = crate::Load::new(100_000);
            let mut other = load.track_usage();
            other.set(others);
            let (_client, server) = tokio::io::duplex(1024);
            let mut transport = Transport::new(Box::new(server), 1024, WRITE_MAX);
            transport.held = Some(load.track_usage());
            transport.output().extend_from_slice(&[b'x'; 4096]);
            let began = tokio::time::Instant::now();
            assert_eq!(transport.checkpoint().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
            assert_eq!(began.elapsed().as_secs(), expected.as_secs());
        }
    }

    /// Whatever the caller does, input does not accumulate.
    #[tokio::test(start_paused = true)]
    async fn unconsumed_input_is_bounded() {
        let (mut client, server) = tokio::io::duplex(1024 * 1024);
        let mut transport = Transport::new(Box::new(server), 1024, Duration::from_secs(1));
        client.write_all(&[b'x'; 1024 * 1024]).await.unwrap();
        let failed = loop {
            if let Err(error) = transport.read_more().await {
                break error;
            }
        };
        assert_eq!(failed.kind(), io::ErrorKind::InvalidData);
        assert!(transport.unread().len() < UNREAD_BYTES_MAX + READ_BYTES);
    }
}
