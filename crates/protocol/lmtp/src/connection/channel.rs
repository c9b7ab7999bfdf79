//! Connection I/O with LMTP's timeouts.

use std::io;

use bytes::BytesMut;
use listener::{Drain, Transport};
use lmtp_wire::Reply;
use tls::MailServer;
use tokio::time::timeout;

use crate::options::Timeouts;

/// Maximum bytes of buffered replies before a pipelining client must read them.
pub(crate) const OUTPUT_BYTES_MAX: usize = 16 * 1024;
const DATA_READ_BYTES: usize = 64 * 1024;

/// A connection's transport, adapted to LMTP.
pub(crate) struct Channel {
    transport: Transport,
    pub(crate) timeouts: Timeouts,
}

impl Channel {
    pub(crate) fn new(transport: Transport, timeouts: Timeouts) -> Self {
        Self { transport, timeouts }
    }

    /// Returns the unconsumed input.
    pub(crate) fn input(&mut self) -> &mut BytesMut {
        self.transport.input()
    }

    /// Appends a reply to the output buffer.
    pub(crate) fn reply(&mut self, reply: &Reply) {
        reply.encode(self.transport.output());
    }

    /// Waits for more input. Cancel-safe.
    pub(crate) async fn read_more(&mut self) -> io::Result<()> {
        self.transport.release_buffers();
        match self.transport.read_more().await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Waits for more of a message, when no input is left. It reads more at once, and copies nothing.
    pub(crate) async fn read_data(&mut self) -> io::Result<()> {
        let mut input = std::mem::take(self.input());
        input.reserve(DATA_READ_BYTES);
        self.transport.set_pending_bytes(input.capacity());
        let read =
            timeout(self.timeouts.data_pause_max, self.transport.read_into(&mut input, DATA_READ_BYTES))
                .await??;
        *self.input() = input;
        self.transport.set_pending_bytes(0);
        if read == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
    }

    /// Sends the buffered output.
    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        // The timeout covers the whole flush, so a client cannot evade it by reading a byte now and then.
        match timeout(self.timeouts.write_max, self.transport.flush()).await {
            Ok(sent) => sent,
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        }
    }

    /// Sends the buffered output if it is large.
    pub(crate) async fn flush_if_full(&mut self) -> io::Result<()> {
        if self.transport.output().len() < OUTPUT_BYTES_MAX {
            return Ok(());
        }
        self.flush().await
    }

    /// Sends the buffered output and closes the stream, on a best-effort basis.
    pub(crate) async fn close(mut self) {
        if let Err(error) = self.flush().await {
            return tracing::debug!(%error, "client disconnected");
        }
        self.transport.close().await;
    }

    /// Starts TLS and returns whether it succeeded. After a failure the connection is unusable.
    pub(crate) async fn start_tls(&mut self, server: &MailServer, drain: &Drain) -> bool {
        let handshake_max = self.timeouts.handshake_max;
        let started = self.transport.start_tls(server, handshake_max, drain).await;
        started.is_some()
    }
}
