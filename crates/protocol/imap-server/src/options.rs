//! The proxy's options: names, limits and timeouts.

use std::num::NonZeroU32;
use std::time::Duration;

use ipnet::IpNet;
use listener::ConnectionLimits;
use logins::LoginOptions;
use mailstore::address::Address;
use mailstore::name_style::NameStyle;

/// All options of the proxy. The defaults are defined only in [`ProxyOptions::default`].
#[derive(Clone, Debug)]
pub struct ProxyOptions {
    /// Login options.
    pub logins: LoginOptions,
    /// Names of capabilities that are not advertised; see [`can_be_hidden`](crate::can_be_hidden).
    pub hidden_capabilities: Vec<String>,
    /// Networks of webmails trusted to supply their user's address in ID.
    pub webmails: Vec<IpNet>,
    /// The server's fields in the ID response (RFC 2971 §3.3).
    pub id_fields: Vec<(String, String)>,
    /// The administrator's contact URI (RFC 5464 §3.2.1.1); empty for none.
    pub admin_contact: String,
    /// Address of the public account, whose mailboxes all users see, subject to its ACLs.
    pub public_account: Option<Address>,
    /// How clients spell mailbox names.
    pub name_style: NameStyle,
    /// URL of the ManageSieve server (RFC 6785 §2.1), if there is one.
    pub sieve_server: Option<&'static str>,
    /// Whether clients may compress the connection (RFC 4978).
    pub compress: bool,
    /// Whether clients may log out and log in again on one connection (RFC 8437).
    pub unauthenticate: bool,
    /// Limits before login.
    pub before_login: BeforeLoginLimits,
    /// Per-command limits after login.
    pub command: CommandLimits,
    /// Connection limits.
    pub connections: ConnectionLimits,
    /// Timeouts and intervals.
    pub times: Timeouts,
    /// Maximum bytes of pending output per connection.
    pub output_bytes_max: usize,
    /// Maximum bytes of input and output buffered by all connections. Above it, new connections are rejected.
    pub buffered_bytes_max: usize,
    /// Maximum total messages in cached mailbox views, at about 32 bytes each.
    pub view_messages_max: usize,
}

/// Limits before login (docs/internals/reliability.md, "Hostile clients": at most 64 KiB a connection).
#[derive(Clone, Debug)]
pub struct BeforeLoginLimits {
    /// Maximum literal size in bytes.
    pub literal_bytes_max: usize,
    /// Maximum command size in bytes, including literals.
    pub command_bytes_max: usize,
    /// Number of BAD responses after which the connection is closed.
    pub bad_commands_max: u32,
    /// Time allowed for logging in, from the start of the connection or from a failed login. Some clients connect first
    /// and then prompt for the password, which the user has to look up and type.
    pub time_max: Duration,
}

/// Limits on one command after login.
#[derive(Clone, Debug)]
pub struct CommandLimits {
    /// Maximum line length in bytes.
    pub line_bytes_max: usize,
    /// Maximum command size in bytes, including all literals except APPEND's message.
    pub command_bytes_max: usize,
    /// Maximum message size in bytes (RFC 7889).
    pub append_bytes_max: u32,
    /// Number of consecutive BAD responses after which the connection is closed.
    pub bad_commands_max: u32,
    /// Maximum messages per command (MESSAGELIMIT, RFC 9738); `None` for no limit.
    pub messages_max: Option<NonZeroU32>,
    /// Maximum messages per COPY (SAVELIMIT, RFC 9738), if there is no limit for all commands.
    pub saved_max: Option<NonZeroU32>,
}

/// Timeouts and intervals.
#[derive(Clone, Debug)]
pub struct Timeouts {
    /// Inactivity timeout; at least 30 minutes (RFC 3501 §5.4).
    pub autologout: Duration,
    /// The interval of `* OK Still here` in IDLE.
    pub idle_keepalive: Duration,
    /// Write timeout for a client that does not read.
    pub write_max: Duration,
    /// Read timeout within an announced literal or continuation.
    pub literal_pause_max: Duration,
    /// Maximum total time to receive an APPEND message.
    pub append_max: Duration,
    /// How long a mailbox view stays cached after its last use.
    pub view_idle: Duration,
    /// TLS handshake timeout.
    pub handshake_max: Duration,
    /// Grace period for sessions and their commands at shutdown.
    pub drain_max: Duration,
}

impl Default for ProxyOptions {
    fn default() -> Self {
        Self {
            logins: LoginOptions::default(),
            hidden_capabilities: Vec::new(),
            webmails: Vec::new(),
            id_fields: [("name", "Facteur"), ("version", env!("CARGO_PKG_VERSION"))]
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .into(),
            admin_contact: String::new(),
            public_account: None,
            name_style: NameStyle::default(),
            sieve_server: None,
            compress: true,
            unauthenticate: true,
            before_login: BeforeLoginLimits::default(),
            command: CommandLimits::default(),
            connections: ConnectionLimits::default(),
            times: Timeouts::default(),
            output_bytes_max: 256 * 1024,
            buffered_bytes_max: 1024 * 1024 * 1024,
            view_messages_max: 8 * 1024 * 1024,
        }
    }
}

impl Default for BeforeLoginLimits {
    fn default() -> Self {
        Self {
            literal_bytes_max: 8 * 1024,
            command_bytes_max: 16 * 1024,
            bad_commands_max: 8,
            time_max: Duration::from_secs(3 * 60),
        }
    }
}

impl Default for CommandLimits {
    fn default() -> Self {
        Self {
            line_bytes_max: 256 * 1024,
            command_bytes_max: 256 * 1024,
            append_bytes_max: 150 * 1024 * 1024,
            bad_commands_max: 20,
            messages_max: None,
            saved_max: None,
        }
    }
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            autologout: Duration::from_secs(30 * 60),
            idle_keepalive: Duration::from_secs(110),
            write_max: Duration::from_secs(5 * 60),
            literal_pause_max: Duration::from_secs(60),
            append_max: Duration::from_secs(4 * 3600),
            view_idle: Duration::from_hours(1),
            handshake_max: Duration::from_secs(30),
            drain_max: Duration::from_secs(30),
        }
    }
}
