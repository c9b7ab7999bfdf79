//! Logs rejected clients with the name of the limit, throttled so that the log cannot fill a disk.

use std::time::Duration;

use log_lines::{LogPermit, LogRate, LogThrottle};

use crate::client::Client;
use crate::limit::Limit;

/// Log rate per limit. Suppressed rejections are counted in the next line.
const PACE: LogRate = LogRate { window: Duration::from_secs(60), lines_max: 10 };

/// Logs rejected clients. Addresses appear only in the authentication log.
pub struct Refusals {
    lines: LogThrottle<Limit>,
}

impl Default for Refusals {
    fn default() -> Self {
        Self {
            // The number of limits is fixed.
            lines: LogThrottle::new(usize::MAX),
        }
    }
}

impl Refusals {
    /// Logs that a limit has rejected a client of this protocol.
    pub fn record(&self, limit: Limit, protocol: &'static str, client: &Client) {
        let Some(LogPermit { is_first, suppressed }) = self.lines.record(limit, PACE) else {
            return;
        };
        tracing::info!(
            target: "facteur::auth",
            result = "refused",
            protocol,
            address = %client.address,
            port = client.port,
            reason = "limit",
            limit = limit.setting(),
            untold = suppressed,
        );
        if is_first {
            tracing::warn!(protocol, limit = limit.setting(), "limit reached; rejecting clients");
        }
    }
}
