//! Connections to a remote process, following address changes.

use std::sync::Arc;
use std::time::Duration;

use tls::ExpectedPeer;
use tokio::net::TcpStream;
use tokio_util::either::Either;

use super::address_book::AddressBook;
use super::attempts::Attempts;
use super::coalesce::Coalescing;
use super::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT, RpcError, Socket, buffered};
use crate::links::{Detour, Tunnel};

/// TLS handshake timeout on the dialing side. It leaves the peer its full handshake timeout even if it accepts late.
pub(super) const DIAL_HANDSHAKE_TIMEOUT: Duration = HANDSHAKE_TIMEOUT.saturating_add(CONNECT_TIMEOUT);

type Stream = Coalescing<tls::TlsStream<Either<Socket, Tunnel>>>;

/// How a process is reached.
#[derive(Clone)]
pub(super) enum Way {
    Direct,
    /// Through another node, while the link is known to be broken.
    Any,
    Through(Detour),
}

/// A process on another machine.
#[derive(Clone)]
pub(super) struct Remote {
    /// The process's expected address.
    pub(super) address: String,
    /// The identity that the process's certificate must have.
    pub(super) peer: ExpectedPeer,
    /// This process's credentials.
    pub(super) cluster: Arc<tls::ClusterTls>,
    /// The process's alternative addresses.
    pub(super) book: AddressBook,
    pub(super) way: Way,
}

impl Remote {
    /// Connects to the process at its expected address, or else at an alternative one. Resumes unfinished `attempts`.
    ///
    /// # Errors
    ///
    /// The error at the expected address.
    pub(super) async fn connect(&self, attempts: &Attempts<Stream>) -> Result<Stream, RpcError> {
        let node = self.peer.node.as_ref().map(|node| node.as_str());
        let detour = match &self.way {
            Way::Direct => None,
            Way::Any => node.and_then(|node| self.book.links().detour(node)),
            Way::Through(detour) => Some(detour.clone()),
        };
        if let Some((detour, node)) = detour.zip(node) {
            let connect = |node| self.clone().connect_through(detour.clone(), node);
            return attempts.connect(std::iter::once(node.to_owned()), connect).await;
        }
        let elsewhere = node.map(|node| self.book.alternatives(node, &self.address));
        let addresses = std::iter::once(self.address.clone()).chain(elsewhere.into_iter().flatten());
        let connect = |address| self.clone().connect_at(address);
        let connected = attempts.connect(addresses, connect).await;
        if let (Err(_), Some(node)) = (&connected, node) {
            self.book.record_unreachable(node);
        }
        connected
    }

    async fn connect_through(self, detour: Detour, node: String) -> Result<Stream, RpcError> {
        let tunnel = Either::Right(detour.open(node).await?);
        Ok(Coalescing::new(
            self.cluster.connect(tunnel, &self.address, &self.peer, DIAL_HANDSHAKE_TIMEOUT).await?,
        ))
    }

    async fn connect_at(self, address: String) -> Result<Stream, RpcError> {
        // The name is resolved on every attempt.
        let socket = TcpStream::connect(&address).await?;
        // Otherwise Nagle's algorithm delays small requests.
        socket.set_nodelay(true)?;
        let socket = Either::Left(buffered(socket));
        let stream = self.cluster.connect(socket, &address, &self.peer, DIAL_HANDSHAKE_TIMEOUT).await?;
        if let Some(identity) = stream.peer_identity() {
            self.book.record_reached(identity.node.as_str(), &address);
        }
        Ok(Coalescing::new(stream))
    }
}
