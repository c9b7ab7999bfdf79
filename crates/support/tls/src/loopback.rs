//! Decides where a secret may be sent without TLS.

use std::net::IpAddr;

/// Returns whether a host is `localhost` or a loopback address, with or without the brackets of IPv6.
#[must_use]
pub fn is_loopback_host(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machine_is_loopback() {
        for host in ["localhost", "127.0.0.2", "::1", "[::1]", "::ffff:127.0.0.1"] {
            assert!(is_loopback_host(host), "{host}");
        }
        for host in ["", "localhost.example.org", "127.0.0.1.example.org", "0.0.0.0", "192.0.2.1"] {
            assert!(!is_loopback_host(host), "{host}");
        }
    }
}
