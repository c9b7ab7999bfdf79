//! Ports that the kernel picks for the demo, and keeps from other programs until the demo listens on them.

use std::io;
use std::net::{IpAddr, SocketAddr};

use tokio::net::TcpSocket;

/// Sockets that are bound but do not listen. The kernel gives their ports to nobody who asks for any port, but a
/// listener that sets `SO_REUSEADDR` can bind them.
#[derive(Debug, Default)]
pub struct ReservedPorts(Vec<TcpSocket>);

impl ReservedPorts {
    /// Reserves free ports on an address.
    pub fn pick<const N: usize>(&mut self, address: impl Into<IpAddr>) -> io::Result<[u16; N]> {
        let address = SocketAddr::new(address.into(), 0);
        let mut ports = [0; N];
        for port in &mut ports {
            *port = self.reserve(address)?;
        }
        Ok(ports)
    }

    /// Reserves an address, and returns its port.
    pub fn reserve(&mut self, address: SocketAddr) -> io::Result<u16> {
        let socket = match address {
            SocketAddr::V4(_) => TcpSocket::new_v4(),
            SocketAddr::V6(_) => TcpSocket::new_v6(),
        }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        let port = socket.local_addr()?.port();
        self.0.push(socket);
        Ok(port)
    }
}
