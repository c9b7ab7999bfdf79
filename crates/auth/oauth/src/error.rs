//! Errors in communicating with the token issuer.

use std::time::Duration;

use http_client::HttpError;

/// The class of an error, which determines whether a retry can help.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The issuer is unreachable or misbehaving.
    Transient,
    /// The configuration is invalid.
    Internal,
}

/// An error while calling the issuer. It implies nothing about a token's validity.
#[derive(Debug, thiserror::Error)]
pub enum OAuthError {
    /// An unknown algorithm, or a symmetric one that would let any verifier sign tokens.
    #[error("{0:?} is not a public-key signature algorithm (RFC 7518)")]
    Algorithm(String),
    /// The HTTP request failed.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// An unexpected HTTP status, including redirects, which are not followed.
    #[error("unexpected HTTP status {0}")]
    Status(u16),
    /// An error response (RFC 6749 §5.2), with its code and description.
    #[error("HTTP status {0}, {1}")]
    Refused(u16, String),
    /// The response is malformed.
    #[error("response is not a valid {0}")]
    Malformed(&'static str),
    /// The issuer timed out.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The request was not sent, because too many are already pending.
    #[error("too many logins are waiting for the issuer")]
    Busy,
    /// The request was not sent, because one failed recently.
    #[error("skipped after a recent failure")]
    BackingOff,
}

impl OAuthError {
    /// Returns the class of the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Http(error) if !error.is_retryable() => ErrorKind::Internal,
            Self::Algorithm(_) => ErrorKind::Internal,
            Self::Http(_)
            | Self::Status(_)
            | Self::Refused(..)
            | Self::Malformed(_)
            | Self::Timeout(_)
            | Self::Busy
            | Self::BackingOff => ErrorKind::Transient,
        }
    }

    /// Returns whether retrying the same call may succeed without intervention.
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }

    /// Formats the error with its source chain, for the log.
    pub(crate) fn detail(&self) -> String {
        log_lines::with_causes(self)
    }
}
