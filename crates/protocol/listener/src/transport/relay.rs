//! Relays bytes between a client and a backend, in both directions concurrently.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep};

use super::{READ_BYTES, Transport};
use crate::stream::ByteStream;

/// How long to wait for the backend after the client has half-closed the connection.
const HALF_CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The state of one direction.
struct Direction {
    /// Bytes read but not yet written. Nothing more is read until they are.
    waiting: BytesMut,
    /// Whether the destination stream may still be buffering written data.
    unflushed: bool,
    has_ended: bool,
    /// Bytes relayed since the counter was last taken.
    relayed: usize,
}

impl Direction {
    fn new(waiting: BytesMut) -> Self {
        Self { waiting, unflushed: false, has_ended: false, relayed: 0 }
    }

    /// Relays the available data. Completes when the source has ended and everything has been written.
    fn poll<F, T>(&mut self, cx: &mut Context<'_>, from: &mut F, to: &mut T) -> Poll<io::Result<()>>
    where
        F: AsyncRead + Unpin,
        T: AsyncWrite + Unpin,
    {
        loop {
            while !self.waiting.is_empty() {
                let written = ready!(Pin::new(&mut *to).poll_write(cx, &self.waiting))?;
                if written == 0 {
                    return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
                }
                self.waiting.advance(written);
                self.relayed += written;
                self.unflushed = true;
            }
            if self.has_ended {
                return Pin::new(&mut *to).poll_flush(cx);
            }
            let mut space = [MaybeUninit::uninit(); READ_BYTES];
            let mut buffer = ReadBuf::uninit(&mut space);
            if Pin::new(&mut *from).poll_read(cx, &mut buffer)?.is_pending() {
                // Hold no buffer while idle.
                self.waiting = BytesMut::new();
                if self.unflushed {
                    ready!(Pin::new(&mut *to).poll_flush(cx))?;
                    self.unflushed = false;
                }
                return Poll::Pending;
            }
            self.has_ended = buffer.filled().is_empty();
            self.waiting.extend_from_slice(buffer.filled());
        }
    }
}

impl Transport {
    /// Relays traffic between the client and `server`, starting with the unconsumed input, until the server
    /// disconnects. Each direction buffers at most one read and applies back-pressure.
    ///
    /// # Errors
    ///
    /// Fails if either connection fails, or both are idle for `idle_max`.
    pub async fn relay(&mut self, mut server: Box<dyn ByteStream>, idle_max: Duration) -> io::Result<()> {
        self.compact();
        let owed = self.output.split_off(self.sent);
        self.output = Vec::new();
        self.sent = 0;
        let mut up = Direction::new(std::mem::take(&mut self.input));
        let mut down = Direction::new(BytesMut::from(owed.as_slice()));
        self.count_held();
        let client = &mut self.stream;
        let traffic = &mut self.traffic;
        let mut deadline = pin!(sleep(idle_max));
        let mut has_closed = false;
        let mut awaited_server = false;
        poll_fn(|cx| -> Poll<io::Result<()>> {
            // A server that has ended the session refuses further input, but its last responses are still owed.
            has_closed = has_closed
                || (up.poll(cx, client, &mut server).is_ready()
                    && Pin::new(&mut server).poll_shutdown(cx).is_ready());
            let downstream = down.poll(cx, &mut server, client)?;
            let received = std::mem::take(&mut up.relayed);
            let sent = std::mem::take(&mut down.relayed);
            let awaits_server = has_closed && down.waiting.is_empty() && !down.unflushed;
            if std::mem::replace(&mut awaited_server, awaits_server) != awaits_server || received + sent > 0 {
                let limit = if awaits_server { HALF_CLOSE_TIMEOUT } else { idle_max };
                deadline.as_mut().reset(Instant::now() + limit);
            }
            if let Some(traffic) = traffic {
                traffic.received(received);
                traffic.sent(sent);
                traffic.publish();
            }
            match downstream {
                Poll::Ready(()) => Poll::Ready(Ok(())),
                Poll::Pending => deadline.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into())),
            }
        })
        .await?;
        self.deliver().await
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::task::JoinSet;

    use super::*;

    const IDLE_MAX: Duration = Duration::from_secs(1800);

    /// Connects a client and a server through a relay that has already read `ahead` and has yet to send `owed` to the
    /// client.
    async fn between(ahead: &[u8], owed: &[u8]) -> (DuplexStream, DuplexStream, JoinSet<io::Result<()>>) {
        let (mut client, stream) = duplex(1024);
        let (server, forwarded) = duplex(1024);
        let mut transport = Transport::new(Box::new(stream), 1024, Duration::from_secs(1));
        if !ahead.is_empty() {
            client.write_all(ahead).await.unwrap();
            transport.read_more().await.unwrap();
        }
        transport.output().extend_from_slice(owed);
        let mut relay = JoinSet::new();
        relay.spawn(async move { transport.relay(Box::new(forwarded), IDLE_MAX).await });
        (client, server, relay)
    }

    async fn read_bytes(stream: &mut DuplexStream, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        stream.read_exact(&mut bytes).await.unwrap();
        bytes
    }

    #[tokio::test(start_paused = true)]
    async fn buffered_data_is_relayed_first() {
        let (mut client, mut server, _relay) = between(b"b NOOP\r\n", b"a OK Logged in\r\n").await;
        assert_eq!(read_bytes(&mut client, 16).await, b"a OK Logged in\r\n");
        assert_eq!(read_bytes(&mut server, 8).await, b"b NOOP\r\n");
        server.write_all(b"b OK\r\n").await.unwrap();
        assert_eq!(read_bytes(&mut client, 6).await, b"b OK\r\n");
    }

    /// Both sides may send without reading, which must not deadlock.
    #[tokio::test(start_paused = true)]
    async fn both_directions_are_relayed_concurrently() {
        let (client, server, _relay) = between(b"", b"").await;
        let (upload, download) = (vec![b'x'; 100_000], vec![b'y'; 300_000]);
        let exchange = async |stream: DuplexStream, output: Vec<u8>, expected: usize| {
            let (mut reader, mut writer) = tokio::io::split(stream);
            let mut bytes = vec![0; expected];
            let (written, read) = tokio::join!(writer.write_all(&output), reader.read_exact(&mut bytes));
            written.unwrap();
            read.unwrap();
            bytes
        };
        let (at_client, at_server) = tokio::join!(
            exchange(client, upload.clone(), download.len()),
            exchange(server, download.clone(), upload.len()),
        );
        assert!(at_client == download && at_server == upload);
    }

    /// RFC 1939 §6: QUIT commits deletions, and some clients disconnect right after sending it.
    #[tokio::test(start_paused = true)]
    async fn data_sent_before_half_close_is_relayed() {
        let (mut client, mut server, mut relay) = between(b"", b"").await;
        client.write_all(b"QUIT\r\n").await.unwrap();
        client.shutdown().await.unwrap();
        let mut all = Vec::new();
        server.read_to_end(&mut all).await.unwrap();
        assert_eq!(all, b"QUIT\r\n");
        server.write_all(b"+OK\r\n").await.unwrap();
        drop(server);
        assert_eq!(read_bytes(&mut client, 5).await, b"+OK\r\n");
        assert!(matches!(relay.join_next().await, Some(Ok(Ok(())))));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_client_gets_all_responses_after_either_side_has_closed() {
        for is_client_done in [true, false] {
            let (mut client, mut server, _relay) = between(b"RETR 1\r\nQUIT\r\n", b"").await;
            read_bytes(&mut server, 14).await;
            server.write_all(&[b'x'; 3000]).await.unwrap();
            drop(server);
            if is_client_done {
                client.shutdown().await.unwrap();
            } else {
                client.write_all(b"\r\n").await.unwrap();
            }
            for _ in 0..3 {
                sleep(2 * HALF_CLOSE_TIMEOUT).await;
                read_bytes(&mut client, 1000).await;
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_relay_times_out() {
        let (_client, _server, mut relay) = between(b"", b"").await;
        let begun = tokio::time::Instant::now();
        let ended = relay.join_next().await.unwrap().unwrap();
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(begun.elapsed(), IDLE_MAX);
    }
}
