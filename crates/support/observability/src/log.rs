//! The general log, the authentication log and the audit log.

pub mod audit;
pub mod auth;
pub mod export;
pub mod fields;
pub mod level;
pub mod line;
pub mod sink;

use std::path::PathBuf;
use std::time::Duration;

use tracing::Level;

/// The log's format and destination.
#[derive(Clone, Debug)]
pub struct LogOptions {
    /// Text or JSON.
    pub format: LogFormat,
    /// The minimum level to log.
    pub level: Level,
    /// Per-target levels, such as `proxy=debug,wal=trace`, which override `level`.
    pub filter: Option<String>,
    /// The file to append to; stderr if `None`.
    pub file: Option<PathBuf>,
    /// Whether the mail log and spans include addresses and names.
    pub mail_addresses: bool,
    /// A command that takes this long is logged.
    pub slow_command: Duration,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            format: LogFormat::Text,
            level: Level::INFO,
            filter: None,
            file: None,
            mail_addresses: false,
            slow_command: Duration::MAX,
        }
    }
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Whether and where the authentication log or the audit log is written.
#[derive(Clone, Debug)]
pub struct SideLogOptions {
    /// If false, its events are dropped.
    pub enabled: bool,
    /// The file to append to; the general log if `None`.
    pub file: Option<PathBuf>,
}

impl Default for SideLogOptions {
    fn default() -> Self {
        Self { enabled: true, file: None }
    }
}
