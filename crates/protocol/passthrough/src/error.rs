//! Backend login errors.

use std::io;
use std::time::Duration;

use logins::BackendLoginError;
use tls::TlsError;

/// Why a login at a backend failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BackendError {
    /// The backend is not configured. Permission to edit an account must not allow redirecting its password.
    #[error("backend is not listed in `passthrough.servers`")]
    NotConfigured,
    /// The TCP connection failed.
    #[error("failed to connect")]
    Connect(#[source] io::Error),
    /// The TLS handshake failed.
    #[error("failed to establish TLS")]
    Tls(#[source] Box<TlsError>),
    /// The backend lacks a required capability.
    #[error("backend does not offer {0}")]
    NotOffered(&'static str),
    /// The user authenticated here, and there is no master user to log them in at the backend.
    #[error("`passthrough.master_user` is not set")]
    NoMaster,
    /// The name or password is wrong.
    #[error("backend refused the login: {0}")]
    Refused(String),
    /// The backend reported a transient failure.
    #[error("backend is unavailable: {0}")]
    Unavailable(String),
    /// The connection was lost.
    #[error("connection lost")]
    Broken(#[from] io::Error),
    /// The response violates the protocol.
    #[error("malformed response")]
    Malformed,
    /// The backend timed out.
    #[error("no response within {0:?}")]
    Timeout(Duration),
}

impl BackendError {
    /// Reclassifies a refusal as unavailability, for commands sent before any credentials.
    pub(crate) fn before_login(self) -> Self {
        if let Self::Refused(text) = self {
            return Self::Unavailable(text);
        }
        self
    }

    /// Returns the failure to report to the user.
    pub(crate) fn login_failure(&self) -> BackendLoginError {
        match self {
            Self::Refused(_) => BackendLoginError::Refused,
            Self::NotConfigured
            | Self::Connect(_)
            | Self::Tls(_)
            | Self::NotOffered(_)
            | Self::NoMaster
            | Self::Unavailable(_)
            | Self::Broken(_)
            | Self::Malformed
            | Self::Timeout(_) => BackendLoginError::Unanswered,
        }
    }

    /// Formats the error with its source chain, for the log.
    pub(crate) fn detail(&self) -> String {
        log_lines::with_causes(self)
    }
}
