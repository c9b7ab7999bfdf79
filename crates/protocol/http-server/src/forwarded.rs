//! Finds the client behind trusted reverse proxies.

use std::net::{IpAddr, SocketAddr};

use axum::http::HeaderMap;
use listener::{Networks, contain};

/// Returns the last address in `X-Forwarded-For` that is not a reverse proxy's; whatever precedes it is the client's own claim. Returns
/// `None` if that is unreadable, since the proxy's address may have more rights.
pub(crate) fn client_address(headers: &HeaderMap, proxy: IpAddr, networks: &Networks) -> Option<IpAddr> {
    let fields = headers.get_all("x-forwarded-for").into_iter().rev();
    let mut address = proxy;
    for hop in fields.flat_map(|field| field.as_bytes().rsplit(|byte| *byte == b',')) {
        address = parse(str::from_utf8(hop).ok()?.trim())?;
        if !contain(&networks.reverse_proxies, address) {
            break;
        }
    }
    Some(address)
}

/// Some proxies add the port, or brackets.
fn parse(hop: &str) -> Option<IpAddr> {
    let bare = hop.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(hop);
    bare.parse().or_else(|_| hop.parse().map(|socket: SocketAddr| socket.ip())).ok()
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn the_client_is_the_last_untrusted_hop_and_never_a_guess() {
        let proxy = IpAddr::from([10, 0, 0, 1]);
        let networks = Networks { reverse_proxies: vec![proxy.into()], ..Networks::default() };
        for (field, expected) in [
            ("192.0.2.7:51234", "192.0.2.7"),
            ("[2001:db8::1]:443", "2001:db8::1"),
            ("[2001:db8::1], 10.0.0.1", "2001:db8::1"),
            ("é, 10.9.9.9, 192.0.2.7", "192.0.2.7"),
            ("10.9.9.9, unknown", "refused"),
            ("", "refused"),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("x-forwarded-for", HeaderValue::from_bytes(field.as_bytes()).expect("a value"));
            assert_eq!(client_address(&headers, proxy, &networks), expected.parse().ok(), "{field}");
        }
    }
}
