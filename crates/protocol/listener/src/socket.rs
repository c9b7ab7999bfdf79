//! Listening sockets and their peers.

use std::io;
use std::net::{IpAddr, SocketAddr};

use tokio::net::{TcpListener, UnixListener};

use crate::stream::ByteStream;

/// Maximum output that waits in the kernel to be sent, in addition to what is in flight. The default lets a client that does not
/// read take megabytes of a pool that all sockets share, and makes it look fast.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 256 * 1024;

/// With a limit of one unsent byte, a socket is writable only if it has sent everything.
#[cfg(target_os = "linux")]
pub(crate) fn has_unsent(stream: &tokio::net::TcpStream) -> io::Result<bool> {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    let socket = socket2::SockRef::from(stream);
    socket.set_tcp_notsent_lowat(1)?;
    let ready = poll(&mut [PollFd::new(stream, PollFlags::OUT)], Some(&Timespec::default()));
    socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX)?;
    Ok(ready? == 0)
}

/// A read would show the peer's FIN only after the input that precedes it.
#[cfg(target_os = "linux")]
pub(crate) fn has_stopped_sending(stream: &tokio::net::TcpStream) -> io::Result<bool> {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    let ready = poll(&mut [PollFd::new(stream, PollFlags::RDHUP)], Some(&Timespec::default()));
    Ok(ready? > 0)
}

/// A bound socket that accepts connections from clients or MTAs.
#[derive(Debug)]
pub enum Listener {
    /// TCP.
    Tcp(TcpListener),
    /// A Unix socket, whose file permissions control who may connect.
    Unix(UnixListener),
}

/// The remote end of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Peer {
    /// A host.
    Network(IpAddr),
    /// A process on this machine.
    Local,
}

impl Listener {
    /// Waits for the next connection. Cancel-safe.
    pub(crate) async fn accept(&self) -> io::Result<(Box<dyn ByteStream>, Peer)> {
        match self {
            Self::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                // Responses are written in full, so Nagle's algorithm would only delay them.
                if let Err(error) = stream.set_nodelay(true) {
                    tracing::debug!(%error, "failed to set TCP_NODELAY");
                }
                #[cfg(target_os = "linux")]
                if let Err(error) = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX) {
                    tracing::debug!(%error, "failed to set TCP_NOTSENT_LOWAT");
                }
                Ok((Box::new(stream), Peer::Network(address.ip().to_canonical())))
            }
            Self::Unix(listener) => {
                let (stream, _) = listener.accept().await?;
                Ok((Box::new(stream), Peer::Local))
            }
        }
    }

    /// Changes the length of the kernel's backlog. The connections in it stay.
    pub(crate) fn set_backlog(&self, length: u32) {
        let socket = match self {
            Self::Tcp(listener) => socket2::SockRef::from(listener),
            Self::Unix(listener) => socket2::SockRef::from(listener),
        };
        if let Err(error) = socket.listen(i32::try_from(length).unwrap_or(i32::MAX)) {
            tracing::debug!(%error, length, "failed to change the backlog of a listener");
        }
    }

    /// Returns the address of a TCP socket.
    #[must_use]
    pub fn address(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr().ok(),
            Self::Unix(_) => None,
        }
    }
}

impl Peer {
    /// Returns the address used for limits and logs. A Unix socket peer counts as loopback.
    #[must_use]
    pub fn address(self) -> IpAddr {
        match self {
            Self::Network(address) => address,
            Self::Local => IpAddr::from([127, 0, 0, 1]),
        }
    }
}
