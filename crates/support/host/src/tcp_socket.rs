//! Binds TCP sockets. IPv6 sockets are IPv6-only, so that both families can be configured on one port.
//!
//! An address that is not yet assigned to the machine is retried: the network may come up after the server, and a
//! virtual IP may move between machines. Any other bind error fails startup.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use socket2::{Domain, Socket as RawSocket, Type};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::exit::{Exit, Failure};
use crate::listener_status::ListenerStatus;

/// Retry interval for binding an unassigned address.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(1);

/// Binds an address. Generic over the listener so that tests need no network.
type Bind<T> = Arc<dyn Fn(SocketAddr) -> io::Result<T> + Send + Sync>;

/// A socket that is bound, or will be once its address is assigned.
pub enum Socket<T = TcpListener> {
    /// Accepts connections.
    Bound(T),
    /// The socket waits for its address.
    Pending(Pending<T>),
}

/// An address that is not yet assigned to the machine.
pub struct Pending<T> {
    purpose: &'static str,
    address: SocketAddr,
    bind: Bind<T>,
    listener_status: ListenerStatus,
}

/// Binds every assigned address. An unsupported address family is skipped as long as the listener has another usable
/// address.
///
/// # Errors
///
/// Names the address that could not be bound.
pub fn bind_all(
    purpose: &'static str,
    addresses: &[SocketAddr],
    backlog: u32,
    listener_status: &ListenerStatus,
) -> Result<Vec<Socket>, Failure> {
    bind_with(purpose, addresses, &(Arc::new(move |address| bind(address, backlog)) as _), listener_status)
}

fn bind_with<T>(
    purpose: &'static str,
    addresses: &[SocketAddr],
    bind: &Bind<T>,
    listener_status: &ListenerStatus,
) -> Result<Vec<Socket<T>>, Failure> {
    let mut sockets = Vec::with_capacity(addresses.len());
    let mut without_family = None;
    for address in addresses {
        match bind(*address) {
            Ok(listener) => {
                listener_status.open(purpose, address);
                sockets.push(Socket::Bound(listener));
            }
            Err(error) if lacks_family(*address, &error) => {
                tracing::warn!(place = %address, %error, "address family is not supported on this machine; skipping the address");
                without_family = Some(refused(purpose, *address, &error));
            }
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
                let awaited = Pending {
                    purpose,
                    address: *address,
                    bind: Arc::clone(bind),
                    listener_status: listener_status.clone(),
                };
                awaited.record_failure(&error);
                sockets.push(Socket::Pending(awaited));
            }
            Err(error) => return Err(refused(purpose, *address, &error)),
        }
    }
    match without_family {
        Some(failure) if sockets.is_empty() => Err(failure),
        _ => Ok(sockets),
    }
}

impl<T> Socket<T> {
    /// Returns the listener once its address is assigned, or `None` if `stop` fires first.
    pub async fn listener(self, stop: &CancellationToken) -> Option<T> {
        match self {
            Self::Bound(listener) => Some(listener),
            // Cancel-safe: nothing is held between attempts.
            Self::Pending(awaited) => stop.run_until_cancelled(awaited.listener()).await,
        }
    }
}

impl<T> Pending<T> {
    async fn listener(self) -> T {
        let mut attempts = tokio::time::interval(ATTEMPT_INTERVAL);
        loop {
            attempts.tick().await;
            match (self.bind)(self.address) {
                Ok(listener) => {
                    self.listener_status.open(self.purpose, self.address);
                    tracing::info!(place = %self.address, purpose = self.purpose, "address is now available; accepting connections");
                    return listener;
                }
                Err(error) => self.record_failure(&error),
            }
        }
    }

    /// Logs why the address cannot be bound, once per reason.
    fn record_failure(&self, error: &io::Error) {
        let reason = match error.kind() {
            io::ErrorKind::AddrNotAvailable => "the address is not assigned to this machine yet".to_owned(),
            _ => error.to_string(),
        };
        if self.listener_status.refused(self.purpose, self.address, &reason) {
            tracing::warn!(place = %self.address, purpose = self.purpose, reason, "failed to bind address; retrying");
        }
    }
}

fn bind(address: SocketAddr, backlog: u32) -> io::Result<TcpListener> {
    let socket = RawSocket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    // A restart must not wait for the previous connections to leave TIME_WAIT.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(i32::try_from(backlog).unwrap_or(i32::MAX))?;
    TcpListener::from_std(socket.into())
}

/// A machine without IPv6 lacks either the address family or its loopback and wildcard addresses.
fn lacks_family(address: SocketAddr, error: &io::Error) -> bool {
    let everywhere = address.ip().is_loopback() || address.ip().is_unspecified();
    let unknown_family = error.raw_os_error() == Some(rustix::io::Errno::AFNOSUPPORT.raw_os_error());
    unknown_family || (everywhere && error.kind() == io::ErrorKind::AddrNotAvailable)
}

fn refused(purpose: &str, address: SocketAddr, error: &io::Error) -> Failure {
    let exit = match error.kind() {
        io::ErrorKind::PermissionDenied => Exit::NoPermission,
        _ => Exit::Unavailable,
    };
    let failure = Failure::new(exit, format!("cannot listen on {address} for {purpose}: {error}"));
    match error.kind() {
        io::ErrorKind::PermissionDenied => failure.advise(format!(
            "ports below 1024 need the CAP_NET_BIND_SERVICE capability; or choose another port in \
             `listen.{purpose}`"
        )),
        io::ErrorKind::AddrInUse => failure
            .advise(format!("another process is listening there; choose another port in `listen.{purpose}`")),
        _ => failure,
    }
}

/// Returns the addresses of bound sockets.
pub fn addresses(sockets: &[Socket]) -> Vec<SocketAddr> {
    let bound = sockets.iter().filter_map(|socket| match socket {
        Socket::Bound(listener) => listener.local_addr().ok(),
        Socket::Pending(_) => None,
    });
    bound.collect()
}

#[cfg(test)]
mod tests {
    use observability::State;
    use parking_lot::Mutex;

    use super::*;

    #[test]
    fn failures_name_address_listener_and_hint() {
        let address: SocketAddr = "0.0.0.0:143".parse().expect("an address");
        let check = |kind: io::ErrorKind, exit, advice: &str| {
            let failure = refused("imap", address, &io::Error::from(kind));
            assert_eq!(failure.exit(), exit);
            assert!(failure.lines()[0].starts_with("cannot listen on 0.0.0.0:143 for imap: "));
            assert!(failure.lines()[1].contains(advice), "{:?}", failure.lines());
        };
        check(io::ErrorKind::PermissionDenied, Exit::NoPermission, "CAP_NET_BIND_SERVICE");
        check(io::ErrorKind::AddrInUse, Exit::Unavailable, "`listen.imap`");
    }

    fn address(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    /// A fake machine that binds only these addresses and fails on others like the kernel does.
    fn machine(addresses: &[&str]) -> (Arc<Mutex<Vec<SocketAddr>>>, Bind<SocketAddr>) {
        let has: Vec<SocketAddr> = addresses.iter().map(|text| address(text)).collect();
        let has = Arc::new(Mutex::new(has));
        let known = Arc::clone(&has);
        let bind = move |address| {
            if known.lock().contains(&address) {
                Ok(address)
            } else {
                Err(io::Error::from(io::ErrorKind::AddrNotAvailable))
            }
        };
        (has, Arc::new(bind))
    }

    #[tokio::test(start_paused = true)]
    async fn late_address_is_bound_later_without_blocking_others() {
        let (late, here) = (address("192.0.2.1:143"), address("127.0.0.1:143"));
        let (has, bind) = machine(&["127.0.0.1:143"]);
        let (listener_status, stop) = (ListenerStatus::default(), CancellationToken::new());
        let mut sockets = bind_with("imap", &[late, here], &bind, &listener_status).expect("one is enough");
        assert!(matches!(sockets.pop(), Some(Socket::Bound(address)) if address == here));
        let State::Impaired(warning) = listener_status.state() else {
            panic!("{:?}", listener_status.state());
        };
        assert!(warning.contains("192.0.2.1:143"), "{warning}");
        let awaited = sockets.pop().expect("the other").listener(&stop);
        let comes = async {
            tokio::time::sleep(ATTEMPT_INTERVAL * 100).await;
            has.lock().push(late);
        };
        assert_eq!(tokio::join!(awaited, comes).0, Some(late));
        assert_eq!(listener_status.state(), State::Good);
    }

    #[tokio::test(start_paused = true)]
    async fn stop_ends_the_wait_for_an_address() {
        let (_, bind) = machine(&[]);
        let (listener_status, stop) = (ListenerStatus::default(), CancellationToken::new());
        let sockets =
            bind_with("imap", &[address("192.0.2.1:143")], &bind, &listener_status).expect("waited for");
        assert!(matches!(listener_status.state(), State::Bad(_)), "no client is served");
        stop.cancel();
        for socket in sockets {
            assert_eq!(socket.listener(&stop).await, None);
        }
    }

    #[test]
    fn port_in_use_and_missing_family_are_reported_at_startup() {
        let listener_status = ListenerStatus::default();
        let in_use: Bind<()> = Arc::new(|_| Err(io::Error::from(io::ErrorKind::AddrInUse)));
        let failure = bind_with("imap", &[address("192.0.2.1:143")], &in_use, &listener_status);
        assert_eq!(failure.err().expect("refused").exit(), Exit::Unavailable);
        let (_, bind) = machine(&["127.0.0.1:24"]);
        let both = [address("[::1]:24"), address("127.0.0.1:24")];
        let bound = bind_with("lmtp", &both, &bind, &listener_status).expect("one family is enough");
        assert_eq!((bound.len(), listener_status.state()), (1, State::Good));
        assert!(
            bind_with("lmtp", &both[..1], &bind, &listener_status).is_err(),
            "at least one family is required"
        );
    }
}
