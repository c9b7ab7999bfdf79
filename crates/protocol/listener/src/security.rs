//! TLS modes: implicit TLS, STARTTLS or plaintext.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mailstore::ports::{ChannelBinding, ClientCertificate};
use tls::{ChannelBindings, MailServer, PresentedCertificate, TlsStream};

use crate::error::ServeError;
use crate::stream::ByteStream;

/// The TLS mode of a listener.
#[derive(Clone, Debug)]
pub enum Security {
    /// Implicit TLS, as on port 993 (RFC 8314 §3.2).
    Implicit(Arc<MailServer>),
    /// Plaintext until STARTTLS, as on port 143.
    StartTls(Arc<MailServer>),
    /// Plaintext only.
    Plain,
}

/// The TLS state of one connection.
#[derive(Default)]
pub struct Protection {
    /// Whether TLS is active.
    pub encrypted: bool,
    /// The TLS configuration for STARTTLS; `None` if it is not offered.
    pub starttls: Option<Arc<MailServer>>,
    /// The channel binding, which ties SCRAM to the TLS connection.
    pub binding: ChannelBinding,
    /// The client's certificate, if TLS requested one.
    pub certificate: Option<Arc<ClientCertificate>>,
}

impl Security {
    /// Applies the listener's TLS mode to a new connection.
    ///
    /// # Errors
    ///
    /// Fails if the handshake fails or takes longer than `handshake_max`.
    pub async fn protect(
        self,
        stream: Box<dyn ByteStream>,
        handshake_max: Duration,
    ) -> Result<(Box<dyn ByteStream>, Protection), ServeError> {
        match self {
            Self::Plain => Ok((stream, Protection::default())),
            Self::StartTls(server) => {
                let starttls = Some(server);
                let protection = Protection { starttls, ..Protection::default() };
                Ok((stream, protection))
            }
            Self::Implicit(server) => {
                let handshake = server.accept(stream, handshake_max);
                let mut stream = handshake.await.map_err(ServeError::Handshake)?;
                let protection = Protection::begun(&mut stream);
                Ok((Box::new(stream), protection))
            }
        }
    }
}

impl Protection {
    /// Returns the TLS state after a completed handshake.
    pub(crate) fn begun<IO>(stream: &mut TlsStream<IO>) -> Self {
        Self {
            encrypted: true,
            starttls: None,
            binding: binding(stream.channel_binding()),
            certificate: stream.take_client_certificate().map(certificate),
        }
    }
}

/// Converts a client certificate to the login port's type.
fn certificate(proof: PresentedCertificate) -> Arc<ClientCertificate> {
    Arc::new(ClientCertificate {
        chain: proof.chain.into_iter().map(Bytes::from).collect(),
        signed: proof.signed.into(),
        scheme: proof.scheme,
        signature: proof.signature.into(),
    })
}

/// Converts the channel bindings to the login port's type.
fn binding(bindings: &ChannelBindings) -> ChannelBinding {
    ChannelBinding {
        tls_exporter: bindings.exporter.map(|bytes| Bytes::copy_from_slice(&bytes)),
        tls_server_end_point: bindings.server_end_point.as_ref().map(|bytes| Bytes::copy_from_slice(bytes)),
    }
}
