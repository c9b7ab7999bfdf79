//! Resource limits.

use std::time::Duration;

use ipnet::IpNet;

use crate::auto::Auto;
use crate::section::section;
use crate::size::ByteSize;

section! {
    /// Resource limits, per client and in total. Options that start with `preauth` apply before login.
    Limits = "limits" {
        /// Maximum size of a literal before login.
        preauth_literal_bytes_max: ByteSize = "8KiB" in "256B" to "1MiB";
        /// Maximum size of a command before login, including its literals. ID is always allowed 32 KiB (RFC 2971 §3.3).
        preauth_command_bytes_max: ByteSize = "24KiB" in "1KiB" to "1MiB";
        /// Time allowed for logging in, from connecting or from the last failed login. Many clients connect before they
        /// prompt for the password.
        preauth_timeout: Duration = "3m" in "1s" to "1h";
        /// Maximum number of unparsable commands before login; one more closes the connection.
        preauth_bad_commands_max: u32 = "8" in "1" to "1000";
        /// Maximum number of unauthenticated connections per client address.
        preauth_connections_per_ip_max: u32 = "100" in "1" to "1000000";

        /// Networks in which many users share one address, such as a webmail server, an office or this machine. Their
        /// per-address limits are `trusted_preauth_connections_per_ip_max` and
        /// `auth.failures_per_trusted_ip_and_minute_max` instead of the usual ones. The per-user limit on failed logins
        /// still applies.
        trusted_networks: Vec<IpNet> = "127.0.0.0/8, ::1";
        /// Maximum number of unauthenticated connections per address in `trusted_networks`.
        trusted_preauth_connections_per_ip_max: u32 = "5000" in "1" to "1000000";

        /// Maximum number of REST API requests per second at one storage node, for each token, and for each client address
        /// without one. Bursts may reach twice as many.
        api_requests_per_second_max: u32 = "100" in "1" to "100000";
        /// Maximum number of connections per mail protocol; further ones get a temporary error.
        connections_max: u32 = "50000" in "1" to "10000000";
        /// Maximum number of connections per user, address and protocol. A client typically opens 5 to 20. In trusted
        /// networks, `sessions_per_account_max` applies instead.
        connections_per_user_and_ip_max: u32 = "30" in "1" to "100000";
        /// Maximum number of sessions per account, from all addresses.
        sessions_per_account_max: u32 = "500" in "1" to "100000";

        /// Maximum length of a command line, excluding literals. A longer one gets BAD, and the session continues.
        line_bytes_max: ByteSize = "256KiB" in "8KiB" to "16MiB";
        /// Maximum size of a command's arguments, including literals but excluding APPEND messages.
        command_bytes_max: ByteSize = "256KiB" in "64KiB" to "64MiB";
        /// Maximum number of consecutive invalid commands; one more closes the connection.
        bad_commands_max: u32 = "20" in "1" to "100000";
        /// Maximum number of messages per FETCH, SEARCH, STORE, COPY or MOVE, advertised as MESSAGELIMIT (RFC 9738).
        /// Clients without that extension miss the rest. At least 1000, or 0 for unlimited.
        messages_per_command_max: u32 = "0" in "0" to "4294967295";
        /// Maximum number of messages per COPY, advertised as SAVELIMIT (RFC 9738). At least 1000, or 0 for unlimited.
        messages_per_copy_max: u32 = "0" in "0" to "4294967295";
        /// Maximum size of an APPEND message, advertised as APPENDLIMIT (RFC 7889).
        append_bytes_max: ByteSize = "150MiB" in "64KiB" to "1GiB";
        /// Maximum size of an incoming message that is buffered in memory; larger ones are spooled to disk. Unless this is
        /// set, larger ones also share a 32nd of the memory budget, up to 256 MiB, for what arrives in their first two seconds.
        append_memory_bytes_max: ByteSize = "256KiB" in "16KiB" to "16MiB";
        /// Maximum total size of the messages in transit through this process. When the spool is full, APPEND gets
        /// `NO [LIMIT]` and LMTP gets 452.
        spool_bytes_max: ByteSize = "4GiB" in "1MiB" to "1TiB";
        /// Maximum share of `spool_bytes_max` for APPEND by one account, or for the mail to one passthrough backend;
        /// beyond it the reply is `NO [LIMIT]` or 452. It is capped at three quarters of the spool, but always fits one
        /// message.
        spool_bytes_per_account_max: ByteSize = "1GiB" in "1MiB" to "1TiB";
        /// Maximum share of `spool_bytes_max` for LMTP, with the same bounds; beyond it deliveries get 452. A message
        /// counts once for each replication group that has a recipient.
        spool_bytes_for_lmtp_max: ByteSize = "3GiB" in "1MiB" to "1TiB";
        /// Maximum time to receive one APPEND message; the connection is then closed.
        append_timeout: Duration = "4h" in "1m" to "7d";
        /// Maximum CPU time of a FILTER, or of a search in one mailbox; the command then gets `NO [LIMIT]`. Waiting does not count.
        command_cpu_max: Duration = "5m" in "100ms" to "10m";
        /// Maximum size of the output buffered per connection for a slow client.
        output_bytes_max: ByteSize = "256KiB" in "16KiB" to "64MiB";
        /// Maximum total size of the input and output buffers of each protocol's connections. At this limit, new
        /// connections and logins get a temporary error. "auto" is a share of `server.memory_budget_bytes`.
        buffered_bytes_max: Auto<ByteSize> = "auto" in "16MiB" to "1TiB";
        /// Maximum number of concurrent requests from this process to one storage node.
        storage_requests_max: u32 = "1024" in "16" to "4096";
        /// Maximum number of further requests queued, fairly across sessions; one more gets `NO [UNAVAILABLE]`. Once
        /// the queue is half full, new connections and logins get a temporary error.
        storage_requests_waiting_max: u32 = "8192" in "16" to "1000000";
        /// Maximum time that a client may go without reading pending output; the connection is then closed.
        output_stall_timeout: Duration = "5m" in "1s" to "1d";
        /// Maximum total number of messages in the mailbox views that sessions keep in memory, at about 32 bytes each.
        /// "auto" is a share of `server.memory_budget_bytes`.
        view_messages_max: Auto<u32> = "auto" in "10000" to "1000000000";
    }
}
