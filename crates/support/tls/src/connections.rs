//! Tracks open cluster connections, so that their peers can be verified again when the trusted CAs change.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::identity::PeerIdentity;

/// Which side of a connection this process is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    /// The connection is incoming.
    Server,
    /// The connection is outgoing.
    Client,
}

/// The peer of a connection, as verified in the handshake.
#[derive(Debug)]
pub(crate) struct AdmittedPeer {
    pub(crate) side: Side,
    pub(crate) identity: PeerIdentity,
    /// The peer's certificate and the intermediates that it sent.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    /// The time of the handshake. Later expiry of the certificate does not close the connection, since a peer that has
    /// renewed it would have to reconnect needlessly.
    pub(crate) at: UnixTime,
    ended: CancellationToken,
}

/// The open connections.
#[derive(Debug, Default)]
pub(crate) struct OpenConnections(Mutex<Vec<Weak<AdmittedPeer>>>);

/// A connection's registration.
pub(crate) struct Registration {
    // Dropping the connection removes it from the list.
    admitted: Arc<AdmittedPeer>,
    ended: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl std::fmt::Debug for Registration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Watched")
    }
}

impl OpenConnections {
    pub(crate) fn add(
        &self,
        side: Side,
        identity: PeerIdentity,
        chain: Vec<CertificateDer<'static>>,
        at: UnixTime,
    ) -> Registration {
        let ended = CancellationToken::new();
        let admitted = Arc::new(AdmittedPeer { side, identity, chain, at, ended: ended.clone() });
        let mut open = self.0.lock();
        open.retain(|known| known.strong_count() > 0);
        open.push(Arc::downgrade(&admitted));
        Registration { admitted, ended: Box::pin(ended.cancelled_owned()) }
    }

    /// Closes the connections whose peers fail `is_good`, and returns their number.
    pub(crate) fn close_untrusted(&self, is_good: impl Fn(&AdmittedPeer) -> bool) -> usize {
        let open: Vec<Arc<AdmittedPeer>> = self.0.lock().iter().filter_map(Weak::upgrade).collect();
        let refused = open.iter().filter(|admitted| !is_good(admitted));
        refused.inspect(|admitted| admitted.ended.cancel()).count()
    }
}

impl Registration {
    /// Returns the peer as verified in the handshake.
    pub(crate) fn admitted(&self) -> &AdmittedPeer {
        &self.admitted
    }

    /// Fails once the peer is no longer trusted, and wakes the task when that happens.
    pub(crate) fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        match self.ended.as_mut().poll(context) {
            Poll::Pending => Ok(()),
            Poll::Ready(()) => {
                Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the peer is no longer trusted"))
            }
        }
    }
}
