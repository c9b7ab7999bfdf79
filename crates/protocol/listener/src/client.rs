//! The client's address, and its classification as local or shared.

use std::net::IpAddr;

use ipnet::IpNet;

/// The client of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Client {
    /// The address used for limits and logs.
    pub address: IpAddr,
    /// The client's TCP port, if known. Behind carrier NAT, only address and port together name a subscriber.
    pub port: Option<u16>,
    /// Whether the connection's traffic never leaves this machine.
    pub is_local: bool,
    /// Whether many users share the address.
    pub is_shared: bool,
}

/// Networks whose addresses do not identify a single client.
#[derive(Clone, Debug, Default)]
pub struct Networks {
    /// Addresses that many users share: a webmail server, an office, this machine.
    pub shared: Vec<IpNet>,
    /// Load balancers that send the client's address with the PROXY protocol.
    pub balancers: Vec<IpNet>,
    /// Reverse proxies that send the client's address in `X-Forwarded-For`.
    pub reverse_proxies: Vec<IpNet>,
}

impl Client {
    /// Sets the port. Zero stands for an unknown one.
    #[must_use]
    pub fn at_port(self, port: Option<u16>) -> Self {
        let port = port.filter(|port| *port != 0);
        Self { port, ..self }
    }
}

impl Networks {
    /// Returns the client at the other end of a connection.
    #[must_use]
    pub fn client(&self, peer: IpAddr) -> Client {
        self.client_behind(peer, peer)
    }

    /// Returns the client of a connection that the trusted `peer` has forwarded.
    #[must_use]
    pub fn client_behind(&self, peer: IpAddr, address: IpAddr) -> Client {
        let address = address.to_canonical();
        Client {
            address,
            port: None,
            is_local: peer.to_canonical().is_loopback() && address.is_loopback(),
            is_shared: contain(&self.shared, address),
        }
    }

    pub(crate) fn is_balancer(&self, peer: IpAddr) -> bool {
        contain(&self.balancers, peer)
    }
}

/// Returns whether an address is in one of the networks. An IPv4-mapped IPv6 address counts as the IPv4 address.
#[must_use]
pub fn contain(networks: &[IpNet], address: IpAddr) -> bool {
    let address = address.to_canonical();
    networks.iter().any(|network| network.contains(&address))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn clients_are_classified_as_local_or_shared() {
        let networks = Networks {
            shared: vec!["127.0.0.0/8".parse().unwrap(), "192.0.2.0/24".parse().unwrap()],
            balancers: vec!["10.0.0.1/32".parse().unwrap()],
            ..Networks::default()
        };
        let client = |peer, address| {
            let client = networks.client_behind(ip(peer), ip(address));
            (client.is_local, client.is_shared)
        };
        assert_eq!(client("127.0.0.1", "127.0.0.1"), (true, true));
        assert_eq!(client("127.0.0.1", "198.51.100.1"), (false, false));
        // Not local: plaintext passwords would cross the network.
        assert_eq!(client("10.0.0.1", "127.0.0.1"), (false, true));
        assert_eq!(client("10.0.0.1", "::ffff:192.0.2.7"), (false, true));
        assert!(networks.is_balancer(ip("::ffff:10.0.0.1")) && !networks.is_balancer(ip("10.0.0.2")));
    }
}
