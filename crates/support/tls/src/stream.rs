//! A byte stream over TLS, with what its handshake established.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::binding::ChannelBindings;
use crate::client_certificate::PresentedCertificate;
use crate::cluster::ExpectedPeer;
use crate::connections::Registration;
use crate::handshake_failures::{HandshakeFailures, Peer};
use crate::identity::PeerIdentity;
use crate::peer_certificate::PeerCertificate;

/// A TLS connection over `IO`, after its handshake.
///
/// Reads end with `UnexpectedEof` when the peer closes the transport without a `close_notify` alert;
/// many mail clients do. The stream keeps no buffers of its own while idle.
#[derive(Debug)]
pub struct TlsStream<IO> {
    inner: tokio_rustls::TlsStream<IO>,
    bindings: ChannelBindings,
    peer: Option<Arc<PeerIdentity>>,
    /// Set on connections from mail clients.
    client: Option<Box<PresentedCertificate>>,
    /// Set on cluster connections.
    watched: Option<Registration>,
    /// Set on outgoing cluster connections.
    alerts: Option<Box<AlertContext>>,
}

/// Context for logging an alert from the server, which may refuse our certificate after the handshake.
#[derive(Debug)]
pub(crate) struct AlertContext {
    pub(crate) handshake_failures: Arc<HandshakeFailures>,
    pub(crate) address: String,
    pub(crate) expected: ExpectedPeer,
    /// The details of our own certificate.
    pub(crate) own: Option<PeerCertificate>,
}

impl AlertContext {
    fn log_failure(&self, error: &io::Error) {
        let peer = Peer::Outgoing(&self.address, &self.expected);
        self.handshake_failures.log_alert(peer, error, self.own.as_ref());
    }
}

impl<IO> TlsStream<IO> {
    pub(crate) fn new(inner: tokio_rustls::TlsStream<IO>, bindings: ChannelBindings) -> Self {
        Self { inner, bindings, peer: None, client: None, watched: None, alerts: None }
    }

    pub(crate) fn with_peer(self, peer: PeerIdentity, watched: Registration) -> Self {
        Self { peer: Some(Arc::new(peer)), watched: Some(watched), ..self }
    }

    pub(crate) fn with_client(self, client: Option<PresentedCertificate>) -> Self {
        Self { client: client.map(Box::new), ..self }
    }

    pub(crate) fn with_alerts(self, alerts: AlertContext) -> Self {
        Self { alerts: Some(Box::new(alerts)), ..self }
    }

    /// Returns the bytes that tie an authentication exchange to this connection.
    pub fn channel_binding(&self) -> &ChannelBindings {
        &self.bindings
    }

    /// Returns the verified cluster identity of the peer; `None` on other connections, such as mail listeners.
    pub fn peer_identity(&self) -> Option<&Arc<PeerIdentity>> {
        self.peer.as_ref()
    }

    /// Takes the mail client's certificate, if the server requested one and a trusted CA issued it. Only TLS 1.3
    /// provides the proof of possession, without which this returns `None`.
    pub fn take_client_certificate(&mut self) -> Option<PresentedCertificate> {
        self.client.take().map(|client| *client)
    }

    /// Returns the protocol version as it is logged, such as `TLSv1.3`.
    pub fn version(&self) -> &'static str {
        match self.inner.get_ref().1.protocol_version() {
            Some(rustls::ProtocolVersion::TLSv1_2) => "TLSv1.2",
            Some(rustls::ProtocolVersion::TLSv1_3) => "TLSv1.3",
            _ => "unknown",
        }
    }

    /// Returns the application protocol that was agreed on, if any (RFC 7301).
    pub fn application_protocol(&self) -> Option<&[u8]> {
        self.inner.get_ref().1.alpn_protocol()
    }

    /// Returns whether the handshake resumed an earlier session from a ticket.
    pub fn is_resumed(&self) -> bool {
        self.inner.get_ref().1.handshake_kind() == Some(rustls::HandshakeKind::Resumed)
    }

    /// Returns the host name that the client asked for, on the server's side (RFC 6066 §3).
    pub fn server_name(&self) -> Option<&str> {
        match &self.inner {
            tokio_rustls::TlsStream::Server(stream) => stream.get_ref().1.server_name().map(trim_dot),
            tokio_rustls::TlsStream::Client(_) => None,
        }
    }

    /// Returns the transport under the connection, for its addresses and socket options.
    pub fn transport(&self) -> &IO {
        self.inner.get_ref().0
    }

    /// Limits the bytes buffered for encryption or sending; beyond that, writers wait.
    pub fn set_buffer_limit(&mut self, bytes_max: usize) {
        match &mut self.inner {
            tokio_rustls::TlsStream::Server(s) => s.get_mut().1.set_buffer_limit(Some(bytes_max)),
            tokio_rustls::TlsStream::Client(s) => s.get_mut().1.set_buffer_limit(Some(bytes_max)),
        }
    }
}

/// RFC 6066 §3 forbids the trailing dot that some clients send.
pub(crate) fn trim_dot(host: &str) -> &str {
    host.strip_suffix('.').unwrap_or(host)
}

impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncRead for TlsStream<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(watched) = &mut self.watched {
            watched.check(cx)?;
        }
        let read = Pin::new(&mut self.inner).poll_read(cx, buffer);
        if let (Poll::Ready(Err(error)), Some(alerts)) = (&read, &self.alerts) {
            alerts.log_failure(error);
        }
        read
    }
}

impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncWrite for TlsStream<IO> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
