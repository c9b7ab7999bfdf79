//! Options of the POP3 role.

use std::time::Duration;

use line_protocol::{ServiceOptions, Timeouts};

/// All POP3 options. [`Pop3Options::default`] is the only source of defaults.
#[derive(Clone, Debug)]
pub struct Pop3Options {
    /// Connection options. The idle timeout must be at least 10 minutes (RFC 1939 §3).
    pub service: ServiceOptions,
    /// Whether to support LAST, which RFC 1939 removed. Clients that support both prefer it to UIDL, and then skip new
    /// mail that precedes messages read elsewhere.
    pub last: bool,
    /// Whether downloaded messages get `\Seen`.
    pub mark_read: bool,
}

impl Default for Pop3Options {
    fn default() -> Self {
        let timeouts = Timeouts { inactivity_max: Duration::from_secs(10 * 60), ..Timeouts::default() };
        Self {
            service: ServiceOptions { timeouts, ..ServiceOptions::default() },
            last: false,
            mark_read: true,
        }
    }
}
