//! The byte stream of a connection, abstracted over plaintext, TLS and compression.

use tokio::io::{AsyncRead, AsyncWrite};

/// A connection to a client.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Sync + Unpin {
    /// Releases memory that is not needed while the stream is idle.
    fn release_memory(&mut self) {}

    /// Sends a TCP ACK immediately. Some clients write the end of a command separately, and Nagle's algorithm (RFC 896)
    /// holds it back until the first part is acknowledged, which a delayed ACK does only about 40 ms later.
    fn acknowledge(&self) {}

    /// Makes dropping the stream reset the connection, so that the peer's next write fails instead of being silently
    /// accepted by its kernel. Unsent output is lost.
    fn reset_when_dropped(&self) {}

    /// Returns whether flushed output still waits in the kernel, because the peer has no room for it.
    fn has_unsent(&self) -> bool {
        false
    }

    /// Returns whether the peer has reset the connection. One that has only closed its sending side still expects responses.
    fn is_reset(&self) -> bool {
        false
    }

    /// Returns whether the peer has closed its sending side or reset the connection, even if some of its input is unread.
    fn has_stopped_sending(&self) -> bool {
        false
    }

    /// Returns the peer's TCP port, for a stream that has no layer yet.
    fn peer_port(&self) -> Option<u16> {
        None
    }

    /// Removes the compression layer, and returns the inner stream with any uncompressed bytes already received.
    /// Returns `None` if there is no such layer.
    fn uncompressed(&mut self) -> Option<(Box<dyn ByteStream>, Vec<u8>)> {
        None
    }
}

/// Takes a stream out of its slot in order to add or remove a layer, leaving a closed stream behind.
pub(crate) fn take_stream(slot: &mut Box<dyn ByteStream>) -> Box<dyn ByteStream> {
    let closed = tokio::io::duplex(1).0;
    std::mem::replace(slot, Box::new(closed))
}

impl ByteStream for tokio::net::TcpStream {
    fn acknowledge(&self) {
        #[cfg(target_os = "linux")]
        if let Err(error) = self.set_quickack(true) {
            tracing::debug!(%error, "failed to set TCP_QUICKACK");
        }
    }

    fn reset_when_dropped(&self) {
        if let Err(error) = self.set_zero_linger() {
            tracing::debug!(%error, "failed to set SO_LINGER");
        }
    }

    #[cfg(target_os = "linux")]
    fn has_unsent(&self) -> bool {
        crate::socket::has_unsent(self)
            .inspect_err(|error| tracing::debug!(%error, "failed to check a socket for unsent output"))
            .unwrap_or(false)
    }

    fn is_reset(&self) -> bool {
        self.peer_addr().is_err()
    }

    fn peer_port(&self) -> Option<u16> {
        self.peer_addr().ok().map(|peer| peer.port())
    }

    #[cfg(target_os = "linux")]
    fn has_stopped_sending(&self) -> bool {
        crate::socket::has_stopped_sending(self)
            .inspect_err(
                |error| tracing::debug!(%error, "failed to check whether a peer has closed its socket"),
            )
            .unwrap_or(false)
    }
}

impl ByteStream for tokio::net::UnixStream {}

impl ByteStream for tokio::io::DuplexStream {}

impl<S: ByteStream> ByteStream for tls::TlsStream<S> {
    fn acknowledge(&self) {
        self.transport().acknowledge();
    }

    fn reset_when_dropped(&self) {
        self.transport().reset_when_dropped();
    }

    fn has_unsent(&self) -> bool {
        self.transport().has_unsent()
    }

    fn is_reset(&self) -> bool {
        self.transport().is_reset()
    }
}

impl ByteStream for Box<dyn ByteStream> {
    fn release_memory(&mut self) {
        (**self).release_memory();
    }

    fn acknowledge(&self) {
        (**self).acknowledge();
    }

    fn reset_when_dropped(&self) {
        (**self).reset_when_dropped();
    }

    fn has_unsent(&self) -> bool {
        (**self).has_unsent()
    }

    fn is_reset(&self) -> bool {
        (**self).is_reset()
    }

    fn peer_port(&self) -> Option<u16> {
        (**self).peer_port()
    }

    fn has_stopped_sending(&self) -> bool {
        (**self).has_stopped_sending()
    }

    fn uncompressed(&mut self) -> Option<(Box<dyn ByteStream>, Vec<u8>)> {
        (**self).uncompressed()
    }
}
