//! The addresses that a process listens on.

use std::fmt::Write;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The bound addresses of a process, with the ports that the kernel assigned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    pub imap: Vec<SocketAddr>,
    pub imaps: Vec<SocketAddr>,
    pub pop3: Vec<SocketAddr>,
    pub pop3s: Vec<SocketAddr>,
    pub managesieve: Vec<SocketAddr>,
    /// For client autoconfiguration.
    pub http: Vec<SocketAddr>,
    pub https: Vec<SocketAddr>,
    /// For JMAP, without and with TLS.
    pub jmap: Vec<SocketAddr>,
    pub jmaps: Vec<SocketAddr>,
    /// For the REST API.
    pub api: Vec<SocketAddr>,
    pub lmtp: Vec<SocketAddr>,
    pub lmtp_socket: Option<PathBuf>,
    pub lookup: Vec<SocketAddr>,
    pub lookup_socket: Option<PathBuf>,
    pub sasl: Vec<SocketAddr>,
    pub sasl_socket: Option<PathBuf>,
    pub metrics: Vec<SocketAddr>,
    pub admin_socket: Option<PathBuf>,
}

impl Addresses {
    /// Returns one line per listener, for operators and scripts: `imap://127.0.0.1:143`, or a socket path such as
    /// `admin:///srv/facteur/admin.sock`.
    pub fn lines(&self) -> String {
        let mut text = String::new();
        let mut line = |scheme: &str, target: &dyn std::fmt::Display, end: &str| {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{scheme}://{target}{end}");
        };
        for (scheme, bound) in [
            ("imap", &self.imap),
            ("imaps", &self.imaps),
            ("pop3", &self.pop3),
            ("pop3s", &self.pop3s),
            // RFC 5804 §3.
            ("sieve", &self.managesieve),
            ("http", &self.http),
            ("https", &self.https),
            ("api: https", &self.api),
            ("lmtp", &self.lmtp),
            ("lookup", &self.lookup),
            ("sasl", &self.sasl),
        ] {
            for address in bound {
                line(scheme, address, "");
            }
        }
        for (scheme, bound) in [("jmap: https", &self.jmaps), ("jmap: http", &self.jmap)] {
            bound.iter().for_each(|address| line(scheme, address, "/.well-known/jmap"));
        }
        for (scheme, socket) in [
            ("lmtp", &self.lmtp_socket),
            ("lookup", &self.lookup_socket),
            ("sasl", &self.sasl_socket),
            ("admin", &self.admin_socket),
        ] {
            if let Some(socket) = socket {
                line(scheme, &socket.display(), "");
            }
        }
        for address in &self.metrics {
            line("metrics: http", address, "/metrics");
        }
        text
    }

    /// Keeps one address per listener, for display. Prefers IPv4, which every client accepts without brackets.
    pub fn abridged(&self) -> Self {
        let one = |bound: &[SocketAddr]| {
            let preferred = bound.iter().find(|address| address.is_ipv4());
            preferred.or(bound.first()).copied().into_iter().collect()
        };
        Self {
            imap: one(&self.imap),
            imaps: one(&self.imaps),
            pop3: one(&self.pop3),
            pop3s: one(&self.pop3s),
            managesieve: one(&self.managesieve),
            http: one(&self.http),
            https: one(&self.https),
            jmap: one(&self.jmap),
            jmaps: one(&self.jmaps),
            api: one(&self.api),
            lmtp: one(&self.lmtp),
            lookup: one(&self.lookup),
            sasl: one(&self.sasl),
            metrics: one(&self.metrics),
            ..self.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_listener_gets_one_line() {
        let both =
            |port: u16| vec![SocketAddr::from(([0u16; 8], port)), SocketAddr::from(([127, 0, 0, 1], port))];
        let addresses = Addresses {
            imap: both(143),
            pop3s: both(995),
            managesieve: both(4190),
            lmtp: both(24),
            lmtp_socket: Some("/run/lmtp.sock".into()),
            sasl_socket: Some("/run/sasl.sock".into()),
            metrics: both(9464),
            admin_socket: Some("/srv/admin.sock".into()),
            ..Addresses::default()
        };
        let expected = [
            "imap://[::]:143",
            "imap://127.0.0.1:143",
            "pop3s://[::]:995",
            "pop3s://127.0.0.1:995",
            "sieve://[::]:4190",
            "sieve://127.0.0.1:4190",
            "lmtp://[::]:24",
            "lmtp://127.0.0.1:24",
            "lmtp:///run/lmtp.sock",
            "sasl:///run/sasl.sock",
            "admin:///srv/admin.sock",
            "metrics: http://[::]:9464/metrics",
            "metrics: http://127.0.0.1:9464/metrics",
        ];
        assert_eq!(addresses.lines().lines().collect::<Vec<_>>(), expected);
        let abridged = [
            "imap://127.0.0.1:143",
            "pop3s://127.0.0.1:995",
            "sieve://127.0.0.1:4190",
            "lmtp://127.0.0.1:24",
            "lmtp:///run/lmtp.sock",
            "sasl:///run/sasl.sock",
            "admin:///srv/admin.sock",
            "metrics: http://127.0.0.1:9464/metrics",
        ];
        assert_eq!(addresses.abridged().lines().lines().collect::<Vec<_>>(), abridged);
    }
}
