//! Listeners and TLS.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;

use crate::choices::TlsVersion;
use crate::section::section;

section! {
    /// Listen addresses. IPv6 sockets are IPv6-only, so list both families for each listener. An empty list disables a
    /// listener; port 0 lets the kernel choose. An address that is not yet assigned to this machine is retried until it
    /// is.
    Listen = "listen" {
        /// Addresses for IMAP with STARTTLS, which is required before login (RFC 3501 §6.2.1).
        imap: Vec<SocketAddr> = "[::]:143, 0.0.0.0:143";
        /// Addresses for IMAP with implicit TLS (RFC 8314 §3.2).
        imaps: Vec<SocketAddr> = "[::]:993, 0.0.0.0:993";
        /// Addresses for POP3 with STLS, which is required before login (RFC 2595 §4). Most sites do not need it;
        /// `["[::]:110", "0.0.0.0:110"]` enables it.
        pop3: Vec<SocketAddr> = "";
        /// Addresses for POP3 with implicit TLS (RFC 8314 §3.1). `["[::]:995", "0.0.0.0:995"]` enables it.
        pop3s: Vec<SocketAddr> = "";
        /// Addresses for ManageSieve (RFC 5804), which clients use to edit Sieve scripts. STARTTLS is required before
        /// login. `["[::]:4190", "0.0.0.0:4190"]` enables it.
        managesieve: Vec<SocketAddr> = "";
        /// Addresses for LMTP (RFC 2033) from your MTAs. It is unauthenticated: keep it on a private network.
        lmtp: Vec<SocketAddr> = "[::1]:24, 127.0.0.1:24";
        /// Path of a Unix socket for LMTP.
        lmtp_socket: Option<PathBuf> = "";
        /// Group, by name or number, that may connect to the LMTP, `lookup` and `sasl` Unix sockets, such as Postfix's.
        /// The server's user must be a member. The server's own group if empty.
        lmtp_socket_group: Option<String> = "";
        /// Addresses for Postfix's lookups: whether a recipient exists (socketmap_table(5), tcp_table(5)) and is within
        /// quota (`check_policy_service`), the hosted domains, and who may send as an address. Served by the lmtp role. It
        /// is unauthenticated: keep it on a private network.
        lookup: Vec<SocketAddr> = "";
        /// Path of a Unix socket for recipient lookups.
        lookup_socket: Option<PathBuf> = "";
        /// Addresses for SMTP AUTH from Postfix and Exim, using Dovecot's authentication protocol. Served by the proxy
        /// role. Passwords arrive in plaintext and the peer is trusted to report the client: keep it on this machine or
        /// a private network.
        sasl: Vec<SocketAddr> = "";
        /// Path of a Unix socket for SMTP AUTH.
        sasl_socket: Option<PathBuf> = "";
        /// Path of the admin Unix socket, created with mode 0600. A relative path is under the data directory.
        admin_socket: Option<PathBuf> = "admin.sock";
        /// Addresses for the admin API, over gRPC with mutual TLS.
        admin: Vec<SocketAddr> = "";
        /// Addresses on which a storage node serves the REST API, over HTTPS with the client-facing certificate
        /// (`docs/operate/rest-api.md`).
        api: Vec<SocketAddr> = "";
        /// Addresses for traffic within the cluster, over gRPC with mutual TLS. Required on every storage node of a
        /// cluster.
        rpc: Vec<SocketAddr> = "";
        /// Addresses for `/metrics`, `/livez` and `/readyz` over plain HTTP.
        metrics: Vec<SocketAddr> = "[::1]:9464, 127.0.0.1:9464";
        /// Load balancers that send a PROXY protocol header, version 1 or 2, on `imap`, `imaps`, `pop3`, `pop3s` and
        /// `managesieve`. The header is required from these addresses and rejected from all others.
        proxy_protocol_from: Vec<IpNet> = "";
        /// Like `proxy_protocol_from`, for `lmtp`. It is separate because local MTAs deliver without a load balancer.
        lmtp_proxy_protocol_from: Vec<IpNet> = "";
        /// Like `proxy_protocol_from`, for JMAP, autoconfiguration and the REST API.
        http_proxy_protocol_from: Vec<IpNet> = "";
        /// Like `jmap.trusted_proxies`, but also for autoconfiguration and the REST API.
        http_trusted_proxies: Vec<IpNet> = "";
        /// TCP listen backlog of each listener.
        backlog: u32 = "4096" in "1" to "65535";
    }
}

section! {
    /// Client-facing TLS and the cluster's certificates.
    Tls = "tls" {
        /// PEM file with the server certificate and its chain. Reloaded when it changes. If empty, a certificate from
        /// the local CA is used.
        cert_file: Option<PathBuf> = "";
        /// PEM file with the certificate's private key.
        key_file: Option<PathBuf> = "";
        /// PEM file with the CAs for client certificates; any CRLs in it are applied. If set, clients are asked for a
        /// certificate and may log in with SASL EXTERNAL over TLS 1.3. Must match on all processes.
        client_ca_file: Option<PathBuf> = "";
        /// Directory of the cluster's local CA and certificates, created at the first start. A relative path is under
        /// the data directory.
        ca_dir: PathBuf = "tls";
        /// Minimum TLS version for clients.
        min_version: TlsVersion = "1.2";
        /// Interval between checks for changed certificate files.
        reload_interval: Duration = "1m" in "1s" to "1d";
        /// Timeout of a TLS handshake. Some clients ask the user to trust the certificate in the middle of it.
        handshake_timeout: Duration = "3m" in "1s" to "5m";
    }
}
