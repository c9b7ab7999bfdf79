//! Telemetry setup errors. Once it is running, telemetry never fails its callers.

use std::path::PathBuf;

/// An error from a telemetry component.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A log file cannot be opened.
    #[error("log file {path}: {source}", path = .path.display())]
    LogFile {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The log writer thread cannot be spawned.
    #[error("failed to spawn the log thread: {0}")]
    LogThread(std::io::Error),
    /// The per-target log filter is invalid.
    #[error("log filter `{filter}`: {source}")]
    Filter {
        /// The filter as given.
        filter: String,
        /// The parse error.
        source: tracing_subscriber::filter::ParseError,
    },
    /// A collector's URL is invalid. It is not quoted, because it may hold a password.
    #[error(
        "the collector's URL must be http://HOST:PORT or https://HOST:PORT, without a user name or password"
    )]
    CollectorUrl,
    /// A client certificate is configured for a connection without TLS.
    #[error("a client certificate needs a collector URL that starts with https://")]
    CertificateWithoutTls,
    /// A file for the connection to a collector is unusable.
    #[error("cannot use the {what} {path}: {problem}", path = .path.display())]
    CollectorFile {
        /// What the file is for.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// What is wrong with the file.
        problem: String,
    },
    /// An OTLP exporter cannot be built.
    #[error("OTLP exporter: {0}")]
    Exporter(#[from] opentelemetry_otlp::ExporterBuildError),
    /// The metrics exporter cannot be built.
    #[error("metrics: {0}")]
    Metrics(opentelemetry_sdk::error::OTelSdkError),
    /// The metrics cannot be encoded as text.
    #[error("metrics: {0}")]
    MetricsText(#[from] prometheus::Error),
    /// A subscriber is already installed.
    #[error("telemetry is already installed in this process")]
    InstalledTwice,
    /// The metrics and health listener failed.
    #[error("metrics listener: {0}")]
    Listener(std::io::Error),
}

/// The category of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// Invalid configuration, such as a filter or an endpoint.
    Configuration,
    /// A transient failure of the operating system or a collector.
    Unavailable,
    /// A bug.
    Internal,
}

impl Error {
    /// Returns the error's category.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Filter { .. }
            | Self::CollectorUrl
            | Self::CertificateWithoutTls
            | Self::CollectorFile { .. }
            | Self::Exporter(_) => ErrorKind::Configuration,
            Self::LogFile { .. } | Self::LogThread(_) | Self::Listener(_) => ErrorKind::Unavailable,
            Self::Metrics(_) | Self::MetricsText(_) | Self::InstalledTwice => ErrorKind::Internal,
        }
    }

    /// Returns whether a retry may succeed.
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Unavailable
    }
}
