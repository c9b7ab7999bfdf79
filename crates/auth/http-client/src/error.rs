//! HTTP client errors.

/// The class of an error, which determines whether a retry can help.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The service is unreachable or misbehaving.
    Transient,
    /// The configuration is invalid.
    Internal,
}

/// An error while calling a service.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The URL is invalid or not allowed.
    #[error(
        "invalid URL {0:?}: it must begin with https://, or with http:// {1}, and have a valid port and no user name"
    )]
    Endpoint(String, &'static str),
    /// The lookup, the TCP connection or the TLS handshake failed.
    #[error("failed to connect to {host}")]
    Connect {
        /// The host.
        host: String,
        /// The cause.
        source: reqwest::Error,
    },
    /// The connection was lost, or the response is not HTTP.
    #[error("HTTP request failed")]
    Http(#[source] reqwest::Error),
    /// The request cannot be encoded.
    #[error("malformed request")]
    Request(#[from] http::Error),
    /// The response body is too large or truncated.
    #[error("response truncated or longer than {0} bytes")]
    ResponseBody(usize),
}

impl HttpError {
    /// Returns the class of the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Endpoint(..) | Self::Request(_) => ErrorKind::Internal,
            Self::Connect { .. } | Self::Http(_) | Self::ResponseBody(_) => ErrorKind::Transient,
        }
    }

    /// Returns whether retrying the same call may succeed without intervention.
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }
}
