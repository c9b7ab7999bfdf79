//! Listening sockets and their peers.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;

use socket2::{SockAddr, SockRef, Socket};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

use crate::stream::ByteStream;

/// Maximum output that waits in the kernel to be sent, in addition to what is in flight. The default lets a client that does not
/// read take megabytes of a pool that all sockets share, and makes it look fast.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 256 * 1024;

/// With a limit of one unsent byte, a socket is writable only if it has sent everything.
#[cfg(target_os = "linux")]
pub(crate) fn has_unsent(stream: &TcpStream) -> io::Result<bool> {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    let socket = SockRef::from(stream);
    socket.set_tcp_notsent_lowat(1)?;
    let ready = poll(&mut [PollFd::new(stream, PollFlags::OUT)], Some(&Timespec::default()));
    socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX)?;
    Ok(ready? == 0)
}

/// A read would show the peer's FIN only after the input that precedes it.
#[cfg(target_os = "linux")]
pub(crate) fn has_stopped_sending(stream: &TcpStream) -> io::Result<bool> {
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

/// A connection that the runtime does not know yet, so that closing it costs little.
pub(crate) struct Arrived {
    socket: Socket,
    address: SockAddr,
}

/// The SYNs that the kernel answers. It drops the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SynShare {
    All,
    /// Chosen at random.
    OneIn(u32),
    None,
}

impl Listener {
    /// Waits for the next connection. Cancel-safe.
    pub(crate) async fn accept(&self) -> io::Result<(Box<dyn ByteStream>, Peer)> {
        match self {
            Self::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                Ok(tuned(stream, address))
            }
            Self::Unix(listener) => {
                let (stream, _) = listener.accept().await?;
                Ok((Box::new(stream), Peer::Local))
            }
        }
    }

    /// Takes a connection from the kernel's backlog. Fails if that is empty.
    pub(crate) fn try_accept(&self) -> io::Result<Arrived> {
        let (socket, address) = self.socket().accept()?;
        Ok(Arrived { socket, address })
    }

    /// Makes a stream of a connection of this listener.
    pub(crate) fn register(&self, arrived: Arrived) -> io::Result<(Box<dyn ByteStream>, Peer)> {
        let Arrived { socket, address } = arrived;
        socket.set_nonblocking(true)?;
        match self {
            Self::Tcp(_) => {
                let address = address.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?;
                Ok(tuned(TcpStream::from_std(socket.into())?, address))
            }
            Self::Unix(_) => Ok((Box::new(UnixStream::from_std(OwnedFd::from(socket).into())?), Peer::Local)),
        }
    }

    /// Sets the share of the SYNs that the kernel answers.
    pub(crate) fn pass_syns(&self, share: SynShare) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Tcp(_) => match share {
                SynShare::All => self.socket().detach_filter(),
                SynShare::OneIn(count) => self.socket().attach_filter(&syn_filter(u32::MAX / count)),
                SynShare::None => self.socket().attach_filter(&syn_filter(0)),
            },
            #[cfg(not(target_os = "linux"))]
            Self::Tcp(_) => Err(io::Error::other(format!("only Linux can pass {share:?}"))),
            Self::Unix(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    fn socket(&self) -> SockRef<'_> {
        match self {
            Self::Tcp(listener) => SockRef::from(listener),
            Self::Unix(listener) => SockRef::from(listener),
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

fn tuned(stream: TcpStream, address: SocketAddr) -> (Box<dyn ByteStream>, Peer) {
    // Responses are written in full, so Nagle's algorithm would only delay them.
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "failed to set TCP_NODELAY");
    }
    #[cfg(target_os = "linux")]
    if let Err(error) = SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX) {
        tracing::debug!(%error, "failed to set TCP_NOTSENT_LOWAT");
    }
    (Box::new(stream), Peer::Network(address.ip().to_canonical()))
}

/// Returns a classic BPF program that passes a SYN only if a random number is below `threshold`. It passes every segment with an
/// ACK, because handshakes that have begun must end, and accepted sockets inherit the filter.
#[cfg(target_os = "linux")]
fn syn_filter(threshold: u32) -> [socket2::SockFilter; 7] {
    use socket2::SockFilter;

    const LOAD_BYTE: u16 = 0x30;
    const LOAD_WORD: u16 = 0x20;
    const AND: u16 = 0x54;
    const JUMP_IF_EQUAL: u16 = 0x15;
    const JUMP_IF_AT_LEAST: u16 = 0x35;
    const RETURN: u16 = 0x06;
    /// The filter of a TCP socket sees the segment from its TCP header on, in both address families.
    const FLAGS_OFFSET: u32 = 13;
    const SYN: u32 = 0x02;
    const ACK: u32 = 0x10;
    /// `SKF_AD_OFF + SKF_AD_RANDOM`
    const RANDOM_OFFSET: u32 = 0xffff_f000 + 56;
    const DROP: u32 = 0;
    const PASS: u32 = u32::MAX;

    // A jump skips its first number of instructions if the condition holds, and otherwise its second.
    [
        SockFilter::new(LOAD_BYTE, 0, 0, FLAGS_OFFSET),
        SockFilter::new(AND, 0, 0, SYN | ACK),
        SockFilter::new(JUMP_IF_EQUAL, 0, 3, SYN),
        SockFilter::new(LOAD_WORD, 0, 0, RANDOM_OFFSET),
        SockFilter::new(JUMP_IF_AT_LEAST, 0, 1, threshold),
        SockFilter::new(RETURN, 0, 0, DROP),
        SockFilter::new(RETURN, 0, 0, PASS),
    ]
}
