//! The limits at which clients are rejected, with their metric labels and setting names.

/// A limit that a client has reached.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Limit {
    /// Total connections.
    Connections,
    /// Unauthenticated connections from one address.
    ConnectionsBeforeLogin,
    /// Unauthenticated connections from one shared address.
    ConnectionsBeforeLoginShared,
    /// Memory buffered by all connections.
    Memory,
    /// The time that new connections wait for this process's CPU.
    Cpu,
    /// Requests queued for the storage.
    StorageRequests,
    /// A PROXY header is missing, invalid or from an untrusted address.
    ProxyHeader,
    /// The PROXY header of an LMTP connection is missing, invalid or from an untrusted address.
    ProxyHeaderOfLmtp,
    /// The login timeout.
    TimeBeforeLogin,
    /// Invalid commands before login.
    BadCommandsBeforeLogin,
    /// Sessions of one user from one address.
    SessionsPerUserAndAddress,
    /// Sessions of one user.
    SessionsPerUser,
    /// Failed logins of one user.
    FailuresPerUser,
    /// Failed logins from one address.
    FailuresPerAddress,
    /// Failed logins from one shared address.
    FailuresPerSharedAddress,
    /// Failed logins on one connection.
    FailuresPerConnection,
}

impl Limit {
    /// Returns the limit's metric label.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::ConnectionsBeforeLogin => "preauth-connections",
            Self::ConnectionsBeforeLoginShared => "trusted-preauth-connections",
            Self::Memory => "memory",
            Self::Cpu => "cpu",
            Self::StorageRequests => "storage-requests",
            Self::ProxyHeader | Self::ProxyHeaderOfLmtp => "proxy-header",
            Self::TimeBeforeLogin => "preauth-timeout",
            Self::BadCommandsBeforeLogin => "preauth-bad-commands",
            Self::SessionsPerUserAndAddress => "connections-per-user",
            Self::SessionsPerUser => "sessions-per-account",
            Self::FailuresPerUser => "failures-per-user",
            Self::FailuresPerAddress => "failures-per-ip",
            Self::FailuresPerSharedAddress => "failures-per-trusted-ip",
            Self::FailuresPerConnection => "failures-per-connection",
        }
    }

    /// Returns the name of the setting that controls the limit, or its label if none does.
    #[must_use]
    pub fn setting(self) -> &'static str {
        match self {
            Self::Connections => "limits.connections_max",
            Self::ConnectionsBeforeLogin => "limits.preauth_connections_per_ip_max",
            Self::ConnectionsBeforeLoginShared => "limits.trusted_preauth_connections_per_ip_max",
            Self::Memory => "limits.buffered_bytes_max",
            Self::Cpu => "cpu",
            Self::StorageRequests => "limits.storage_requests_waiting_max",
            Self::ProxyHeader => "listen.proxy_protocol_from",
            Self::ProxyHeaderOfLmtp => "listen.lmtp_proxy_protocol_from",
            Self::TimeBeforeLogin => "limits.preauth_timeout",
            Self::BadCommandsBeforeLogin => "limits.preauth_bad_commands_max",
            Self::SessionsPerUserAndAddress => "limits.connections_per_user_and_ip_max",
            Self::SessionsPerUser => "limits.sessions_per_account_max",
            Self::FailuresPerUser => "auth.failures_per_user_and_minute_max",
            Self::FailuresPerAddress => "auth.failures_per_ip_and_minute_max",
            Self::FailuresPerSharedAddress => "auth.failures_per_trusted_ip_and_minute_max",
            Self::FailuresPerConnection => "auth.failures_per_connection_max",
        }
    }
}
