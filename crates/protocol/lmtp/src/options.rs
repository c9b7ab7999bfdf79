//! Options of the LMTP role: host name, limits and timeouts.

use std::time::Duration;

use ipnet::IpNet;
use listener::Networks;
use lmtp_wire::LINE_BYTES_MAX_DEFAULT;

/// All LMTP options. [`LmtpOptions::default`] is the only source of defaults.
#[derive(Clone, Debug)]
pub struct LmtpOptions {
    /// Host name for the greeting and `Received:`.
    pub host_name: String,
    /// Maximum size of a received message, advertised as SIZE (RFC 1870). The stored message is longer by the prepended
    /// trace fields, at most [`TRACE_BYTES_MAX`](crate::TRACE_BYTES_MAX).
    pub message_bytes_max: u64,
    /// Maximum number of recipients per message (RFC 5321 §4.5.3.1.8 requires 100).
    pub recipients_max: usize,
    /// Maximum length of a command line.
    pub line_bytes_max: usize,
    /// Maximum number of malformed or out-of-order commands before the connection is closed.
    pub bad_commands_max: u32,
    /// Maximum number of concurrent connections.
    pub connections_max: usize,
    /// The load balancers that send PROXY headers.
    pub networks: Networks,
    /// MTAs that are trusted to send XCLIENT and XFORWARD. `127.0.0.1` also covers Unix socket peers.
    pub agents: Vec<IpNet>,
    /// The reply for an account that is over quota.
    pub over_quota: OverQuota,
    /// Timeouts.
    pub timeouts: Timeouts,
}

/// The reply for an account that is over quota.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OverQuota {
    /// 452 4.2.2: the MTA queues the message and retries.
    Defer,
    /// 552 5.2.2: the message bounces.
    Refuse,
}

/// LMTP timeouts.
#[derive(Clone, Debug)]
pub struct Timeouts {
    /// Timeout for the next command (RFC 5321 §4.5.3.2.7 recommends 5 minutes).
    pub command_pause_max: Duration,
    /// Maximum pause within a message.
    pub data_pause_max: Duration,
    /// Timeout for receiving a whole message.
    pub data_max: Duration,
    /// Write timeout for a client that does not read.
    pub write_max: Duration,
    /// TLS handshake timeout.
    pub handshake_max: Duration,
    /// Timeout for one storage operation, after which the client gets a transient failure. The storage's own timeout is
    /// shorter; this one guards against a hang.
    pub storage_max: Duration,
    /// Timeout for the results of a delivery. Clients wait ten minutes (RFC 5321 §4.5.3.2.6).
    pub delivery_max: Duration,
    /// Grace period for a transaction after shutdown is requested.
    pub drain_max: Duration,
}

impl Default for LmtpOptions {
    fn default() -> Self {
        Self {
            host_name: "localhost".to_owned(),
            message_bytes_max: 150 * 1024 * 1024,
            recipients_max: 100,
            line_bytes_max: LINE_BYTES_MAX_DEFAULT,
            bad_commands_max: 20,
            connections_max: 1000,
            networks: Networks::default(),
            agents: Vec::new(),
            over_quota: OverQuota::Defer,
            timeouts: Timeouts::default(),
        }
    }
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            command_pause_max: Duration::from_secs(5 * 60),
            data_pause_max: Duration::from_secs(3 * 60),
            data_max: Duration::from_secs(30 * 60),
            write_max: Duration::from_secs(5 * 60),
            handshake_max: Duration::from_secs(30),
            storage_max: Duration::from_secs(60),
            delivery_max: Duration::from_secs(5 * 60),
            drain_max: Duration::from_secs(30),
        }
    }
}
