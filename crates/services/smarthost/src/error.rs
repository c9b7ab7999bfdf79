//! Errors of the SMTP and LMTP client.

use std::io;
use std::time::Duration;

use mailstore::StoreError;

use crate::reply::Reply;

/// The class of an error, which determines whether a retry can help.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ErrorKind {
    /// The smarthost is unreachable or misbehaves.
    Transient,
    /// A configuration error, locally or on the server.
    Internal,
}

/// A failure of the session with the smarthost. It is never specific to a recipient.
#[derive(Debug, thiserror::Error)]
pub enum SmarthostError {
    /// No smarthost is configured.
    #[error("no smarthost is configured")]
    Missing,
    /// Connecting failed.
    #[error("cannot connect to {host}")]
    Connect {
        /// The host name.
        host: String,
        /// The I/O error.
        source: io::Error,
    },
    /// The TLS handshake failed.
    #[error("TLS handshake failed")]
    Tls(#[source] Box<tls::TlsError>),
    /// The server lacks an extension that the settings require.
    #[error("the server does not offer {0}")]
    NotOffered(&'static str),
    /// The server rejected a step of the session setup.
    #[error("{command} was answered with {reply}")]
    Refused {
        /// The rejected command.
        command: &'static str,
        /// The server's reply.
        reply: Reply,
    },
    /// The connection was lost.
    #[error("connection lost")]
    Broken(#[from] io::Error),
    /// The server violated the protocol.
    #[error("invalid SMTP reply")]
    Malformed,
    /// The reply timed out.
    #[error("no reply within {0:?}")]
    Timeout(Duration),
    /// Reading the message from storage failed.
    #[error("failed to read the message content")]
    Content(#[source] StoreError),
}

impl SmarthostError {
    /// Returns the error's class.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Missing | Self::NotOffered(_) => ErrorKind::Internal,
            Self::Refused { reply, .. } if reply.code / 100 == 5 => ErrorKind::Internal,
            Self::Connect { .. }
            | Self::Tls(_)
            | Self::Refused { .. }
            | Self::Broken(_)
            | Self::Malformed
            | Self::Timeout(_)
            | Self::Content(_) => ErrorKind::Transient,
        }
    }

    /// Returns whether a retry may succeed without intervention.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }

    /// Returns the error with its chain of causes, for the log.
    #[must_use]
    pub fn detail(&self) -> String {
        log_lines::with_causes(self)
    }
}
