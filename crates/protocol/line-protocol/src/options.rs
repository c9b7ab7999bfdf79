//! Service options: limits and timeouts.

use std::time::Duration;

use listener::ConnectionLimits;
use logins::LoginOptions;

/// Options for all connections of a service. [`ServiceOptions::default`] is the only source of defaults.
#[derive(Clone, Debug)]
pub struct ServiceOptions {
    /// Login options.
    pub logins: LoginOptions,
    /// Connection limits.
    pub connections: ConnectionLimits,
    /// Maximum number of consecutive invalid commands before the connection is closed.
    pub bad_commands_max: u32,
    /// Maximum number of consecutive invalid commands before login.
    pub bad_commands_before_login_max: u32,
    /// Maximum bytes of buffered output per connection.
    pub output_bytes_max: usize,
    /// Maximum bytes buffered by all connections together; above it, new connections are rejected.
    pub buffered_bytes_max: usize,
    /// Timeouts.
    pub timeouts: Timeouts,
}

/// Connection timeouts.
#[derive(Clone, Debug)]
pub struct Timeouts {
    /// Time allowed to log in, counted from the start of the connection or the last failed login.
    pub before_login_max: Duration,
    /// Idle timeout of a session.
    pub inactivity_max: Duration,
    /// Write timeout for a client that does not read.
    pub write_max: Duration,
    /// TLS handshake timeout.
    pub handshake_max: Duration,
    /// Grace period for sessions and their commands after shutdown is requested.
    pub drain_max: Duration,
}

impl Default for ServiceOptions {
    fn default() -> Self {
        Self {
            logins: LoginOptions::default(),
            connections: ConnectionLimits::default(),
            bad_commands_max: 20,
            bad_commands_before_login_max: 8,
            output_bytes_max: 256 * 1024,
            buffered_bytes_max: 1024 * 1024 * 1024,
            timeouts: Timeouts::default(),
        }
    }
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            before_login_max: Duration::from_secs(3 * 60),
            inactivity_max: Duration::from_secs(30 * 60),
            write_max: Duration::from_secs(5 * 60),
            handshake_max: Duration::from_secs(30),
            drain_max: Duration::from_secs(30),
        }
    }
}
