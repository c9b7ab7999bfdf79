//! Concurrent TLS handshakes of incoming connections, so that silent clients block no others.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use mailstore::network::subscriber;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

use super::{HANDSHAKE_TIMEOUT, Socket, buffered};

/// Maximum number of pending handshakes per client address. Processes that share an address and start together stay
/// below it; each handshake takes milliseconds.
const PER_ADDRESS_MAX: usize = 64;
/// Maximum number of pending handshakes in total.
const TOTAL_MAX: usize = 1024;

/// A listener that yields connections once their handshake has succeeded.
pub(super) struct Handshakes {
    listener: TcpListener,
    cluster: Arc<tls::ClusterTls>,
    running: JoinSet<Option<tls::TlsStream<Socket>>>,
    pending: Pending<AbortHandle>,
}

impl Handshakes {
    pub(super) fn new(listener: TcpListener, cluster: Arc<tls::ClusterTls>) -> Self {
        Self { listener, cluster, running: JoinSet::new(), pending: Pending::default() }
    }

    /// Returns the next connection. Cancel-safe.
    ///
    /// # Errors
    ///
    /// Fails if `accept` fails. A failed handshake is logged where it runs.
    pub(super) async fn next(&mut self) -> io::Result<tls::TlsStream<Socket>> {
        loop {
            tokio::select! {
                accepted = self.listener.accept() => {
                    let (socket, from) = accepted?;
                    // Otherwise Nagle's algorithm delays small responses. This fails if the client has already
                    // disconnected.
                    if socket.set_nodelay(true).is_ok() {
                        self.begin(socket, from);
                    }
                }
                // An evicted handshake ends with a join error.
                Some(ended) = self.running.join_next() => if let Ok(Some(stream)) = ended {
                    return Ok(stream);
                }
            }
        }
    }

    fn begin(&mut self, socket: TcpStream, from: SocketAddr) {
        let cluster = Arc::clone(&self.cluster);
        let handshake = async move { cluster.accept(buffered(socket), from, HANDSHAKE_TIMEOUT).await.ok() };
        let task = self.running.spawn(handshake);
        self.pending.retain(|handshake| !handshake.is_finished());
        if let Some((network, oldest)) = self.pending.add(subscriber(from.ip()), task) {
            oldest.abort();
            let reason = "too many pending handshakes";
            if let Some(times) = self.cluster.handshake_failures().record(&network.to_string(), reason) {
                tracing::warn!(node = %from, reason, times, "cluster handshake failed");
            }
        }
    }
}

/// Pending handshakes with their source network, oldest first.
struct Pending<T>(VecDeque<(IpAddr, T)>);

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T> Pending<T> {
    fn retain(&mut self, is_pending: impl Fn(&T) -> bool) {
        self.0.retain(|(_, handshake)| is_pending(handshake));
    }

    /// Adds a handshake and returns the one evicted for it: the oldest from the network with the most. A legitimate
    /// handshake completes long before it becomes the oldest.
    fn add(&mut self, network: IpAddr, handshake: T) -> Option<(IpAddr, T)> {
        let of = |network: IpAddr| self.0.iter().filter(|(from, _)| *from == network).count();
        let crowded = if of(network) >= PER_ADDRESS_MAX {
            Some(network)
        } else if self.0.len() >= TOTAL_MAX {
            let most = self.0.iter().max_by_key(|(from, _)| of(*from));
            most.map(|(from, _)| *from)
        } else {
            None
        };
        let oldest = crowded.and_then(|crowded| self.0.iter().position(|(from, _)| *from == crowded));
        let removed = oldest.and_then(|oldest| self.0.remove(oldest));
        self.0.push_back((network, handshake));
        removed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(last: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, last])
    }

    #[test]
    fn address_over_limit_evicts_its_own_oldest() {
        let mut pending = Pending::default();
        for number in 0..PER_ADDRESS_MAX {
            assert_eq!(pending.add(address(1), number), None);
        }
        assert_eq!(pending.add(address(2), 1000), None);
        assert_eq!(pending.add(address(1), 1001), Some((address(1), 0)));
        pending.retain(|number| *number != 1);
        assert_eq!(pending.add(address(1), 1002), None);
        assert_eq!(pending.add(address(1), 1003), Some((address(1), 2)));
    }

    #[test]
    fn total_limit_evicts_from_busiest_address() {
        let mut pending = Pending::default();
        for number in 0..TOTAL_MAX - 1 {
            let last = u8::try_from(number % 250).expect("a byte");
            assert_eq!(pending.add(address(last), number), None);
        }
        assert_eq!(pending.add(address(7), 5000), None);
        assert_eq!(pending.add(address(251), 5001), Some((address(7), 7)));
    }
}
