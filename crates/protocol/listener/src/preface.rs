//! The start of a connection: reads or rejects a PROXY protocol header.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

use crate::proxy_protocol::{HeaderError, Source, header, is_header};
use crate::stream::ByteStream;

/// A stream whose first bytes are replayed from a buffer or checked for a PROXY header.
pub(crate) struct PrefacedStream {
    stream: Box<dyn ByteStream>,
    first: First,
}

enum First {
    /// The first bytes, which were already read and are replayed.
    Read(BytesMut),
    /// Not read yet; they must not be a PROXY header.
    Unread,
    /// The first bytes have been consumed.
    Passed,
}

/// An untrusted peer sent a PROXY header.
#[derive(Debug, thiserror::Error)]
#[error("received a PROXY header from an address that is not in `listen.proxy_protocol_from`")]
struct UnexpectedHeader;

/// Returns whether the error is a PROXY header from an untrusted peer.
#[must_use]
pub fn is_unexpected_header(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<UnexpectedHeader>())
}

/// The outcome of reading a load balancer's PROXY header.
pub(crate) enum HeaderOutcome {
    /// The source of the connection.
    Source(Source),
    /// The peer closed the connection without sending anything, as a health check does.
    Gone,
    /// The header is missing or invalid.
    Nothing(HeaderError),
}

impl PrefacedStream {
    /// Returns a stream that first replays bytes already read from it.
    pub(crate) fn resumed(read: BytesMut, stream: Box<dyn ByteStream>) -> Self {
        let first = if read.is_empty() { First::Passed } else { First::Read(read) };
        Self { stream, first }
    }

    /// Returns a stream that fails if it starts with a PROXY header.
    pub(crate) fn without_proxy_header(stream: Box<dyn ByteStream>) -> Self {
        Self { stream, first: First::Unread }
    }

    /// Reads the PROXY header of a load balancer's connection, within `time_max`. The returned stream continues after
    /// the header; if there is none, it replays everything that was read.
    pub(crate) async fn announced(
        mut stream: Box<dyn ByteStream>,
        time_max: Duration,
    ) -> (Self, HeaderOutcome) {
        let mut read = BytesMut::new();
        let announced = tokio::time::timeout(time_max, read_header(&mut stream, &mut read)).await;
        let announced = announced.unwrap_or(HeaderOutcome::Nothing(HeaderError::TimedOut));
        (Self::resumed(read, stream), announced)
    }
}

/// Reads until the header is complete or invalid. The header's length limit bounds the loop.
async fn read_header(stream: &mut Box<dyn ByteStream>, read: &mut BytesMut) -> HeaderOutcome {
    loop {
        match header(read) {
            Ok(Some((source, length))) => {
                read.advance(length);
                return HeaderOutcome::Source(source);
            }
            Err(error) => return HeaderOutcome::Nothing(error),
            Ok(None) => {}
        }
        match stream.read_buf(read).await {
            Ok(1..) => {}
            Ok(0) | Err(_) if read.is_empty() => return HeaderOutcome::Gone,
            Ok(0) | Err(_) => return HeaderOutcome::Nothing(HeaderError::Malformed),
        }
    }
}

impl AsyncRead for PrefacedStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        match &mut this.first {
            First::Passed => Pin::new(&mut this.stream).poll_read(cx, buffer),
            First::Read(read) => {
                let length = read.len().min(buffer.remaining());
                buffer.put_slice(&read.split_to(length));
                if read.is_empty() {
                    this.first = First::Passed;
                }
                Poll::Ready(Ok(()))
            }
            First::Unread => {
                let before = buffer.filled().len();
                ready!(Pin::new(&mut this.stream).poll_read(cx, buffer))?;
                this.first = First::Passed;
                if is_header(buffer.filled().get(before..).unwrap_or_default()) {
                    Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, UnexpectedHeader)))
                } else {
                    Poll::Ready(Ok(()))
                }
            }
        }
    }
}

impl AsyncWrite for PrefacedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl ByteStream for PrefacedStream {
    fn release_memory(&mut self) {
        self.stream.release_memory();
    }

    fn acknowledge(&self) {
        self.stream.acknowledge();
    }

    fn reset_when_dropped(&self) {
        self.stream.reset_when_dropped();
    }

    fn has_unsent(&self) -> bool {
        self.stream.has_unsent()
    }

    fn is_reset(&self) -> bool {
        self.stream.is_reset()
    }

    fn has_stopped_sending(&self) -> bool {
        self.stream.has_stopped_sending()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    const TIME_MAX: Duration = Duration::from_secs(1);

    #[tokio::test]
    async fn stream_continues_after_the_header() {
        let (mut balancer, stream) = tokio::io::duplex(1024);
        balancer.write_all(b"PROXY TCP4 192.0.2.7 10.0.0.1 1 143\r\na NOOP\r\n").await.unwrap();
        let (mut prefaced, announced) = PrefacedStream::announced(Box::new(stream), TIME_MAX).await;
        let client = Source::Client("192.0.2.7:1".parse().unwrap());
        assert!(matches!(announced, HeaderOutcome::Source(source) if source == client));
        balancer.write_all(b"b NOOP\r\n").await.unwrap();
        let mut received = [0; 16];
        prefaced.read_exact(&mut received).await.unwrap();
        assert_eq!(&received, b"a NOOP\r\nb NOOP\r\n");
    }

    #[tokio::test]
    async fn non_header_bytes_are_replayed() {
        let (mut balancer, stream) = tokio::io::duplex(1024);
        balancer.write_all(b"a NOOP\r\n").await.unwrap();
        let (mut prefaced, announced) = PrefacedStream::announced(Box::new(stream), TIME_MAX).await;
        assert!(matches!(announced, HeaderOutcome::Nothing(HeaderError::Missing)));
        let mut received = [0; 8];
        prefaced.read_exact(&mut received).await.unwrap();
        assert_eq!(&received, b"a NOOP\r\n");
    }

    #[tokio::test]
    async fn health_check_is_not_an_error() {
        let (balancer, stream) = tokio::io::duplex(1024);
        drop(balancer);
        assert!(matches!(PrefacedStream::announced(Box::new(stream), TIME_MAX).await.1, HeaderOutcome::Gone));
        let (mut balancer, stream) = tokio::io::duplex(1024);
        balancer.write_all(b"PROXY TC").await.unwrap();
        drop(balancer);
        let (_, announced) = PrefacedStream::announced(Box::new(stream), TIME_MAX).await;
        assert!(matches!(announced, HeaderOutcome::Nothing(HeaderError::Malformed)));
    }

    #[tokio::test]
    async fn header_from_untrusted_peer_is_rejected() {
        let begin = async |first: &[u8]| {
            let (mut client, stream) = tokio::io::duplex(1024);
            client.write_all(first).await.unwrap();
            let mut received = [0; 64];
            PrefacedStream::without_proxy_header(Box::new(stream)).read(&mut received).await
        };
        let refused = begin(b"PROXY TCP4 192.0.2.7 10.0.0.1 1 143\r\n").await;
        assert!(is_unexpected_header(&refused.unwrap_err()));
        assert!(is_unexpected_header(&begin(b"\r\n\r\n\0\r\nQUIT\n!").await.unwrap_err()));
        assert_eq!(begin(b"PROXYING NOOP\r\n").await.unwrap(), 15);
    }
}
