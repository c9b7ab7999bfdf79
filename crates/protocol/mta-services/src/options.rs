//! Configuration of the MTA services: limits, timeouts and recipient rules.

use std::time::Duration;

use listener::ConnectionLimits;

/// Connection settings of a service. The defaults are defined only in [`ServiceOptions::default`].
#[derive(Clone, Debug)]
pub struct ServiceOptions {
    /// Connection limits, and the networks that get special treatment.
    pub connections: ConnectionLimits,
    /// Idle timeout between requests. MTAs keep a connection for the lifetime of a process, and are slow to notice that
    /// it was closed.
    pub idle_max: Duration,
    /// Timeout for a mail client's response in each step of a login.
    pub answer_max: Duration,
    /// Timeout for a storage call. Storage's own timeout is shorter; this one guards against a hang.
    pub storage_max: Duration,
    /// Write timeout.
    pub write_max: Duration,
    /// How long pending requests may still be served after shutdown begins.
    pub drain_max: Duration,
}

/// Rules for recipient lookups, which match those of LMTP.
#[derive(Clone, Debug)]
pub struct RecipientRules {
    /// The SMTP reply, codes and text, for a recipient who is over quota.
    pub over_quota: String,
}

impl Default for ServiceOptions {
    fn default() -> Self {
        Self {
            connections: ConnectionLimits::default(),
            idle_max: Duration::from_secs(60 * 60),
            answer_max: Duration::from_secs(3 * 60),
            storage_max: Duration::from_secs(60),
            write_max: Duration::from_secs(5 * 60),
            drain_max: Duration::from_secs(30),
        }
    }
}
