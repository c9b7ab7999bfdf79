//! The gRPC transport: listening, dialing, keepalives and authorization by role.

mod address_book;
mod attempts;
mod backoff;
mod cluster_check;
mod coalesce;
mod dial;
mod handshakes;
mod listen;
mod members;
mod remote;
mod replaceable;
mod roles;
#[cfg(test)]
mod testing;
mod trace;

use std::sync::Arc;
use std::time::Duration;

use tokio::io::BufReader;
use tokio::net::TcpStream;

pub use address_book::AddressBook;
pub use cluster_check::{OwnCluster, Testimony};
pub(crate) use dial::Connection;
pub use dial::Dialer;
pub(crate) use listen::ShutdownSignal;
pub use listen::{Listener, Services};
pub use members::Members;
pub use replaceable::ReplaceableServices;
pub(crate) use roles::{Access, Peer};
pub(crate) use trace::{
    awaiting_caller, current_trace_context, multiplexed_span, record_refusal, record_success,
};

/// Maximum size of a received HTTP/2 frame. A chunk of a message fits into one.
const FRAME_BYTES_MAX: u32 = 80 * 1024;

/// Maximum size of one read from a socket. rustls asks for 4 KiB at a time, which alone would cost a chunk 16 system calls.
const READ_BYTES_MAX: usize = 64 * 1024;

/// Connect timeout. Bounds how long it takes to detect that a node is down.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// TLS handshake timeout on the accepting side.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// The socket under a connection's TLS.
type Socket = BufReader<TcpStream>;

fn buffered(socket: TcpStream) -> Socket {
    BufReader::with_capacity(READ_BYTES_MAX, socket)
}

/// How this process's connections are secured.
#[derive(Clone)]
pub enum Transport {
    /// Mutual TLS.
    Cluster(Arc<tls::ClusterTls>),
    /// No TLS. Only for a Unix socket, whose permissions control access.
    UnixSocket,
}

/// Why a server or a connection could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum RpcError {
    /// The address is invalid.
    #[error("address {0} cannot be used")]
    Address(String),
    /// A socket operation failed.
    #[error("socket")]
    Socket(#[from] std::io::Error),
    /// TLS failed.
    #[error("TLS")]
    Tls(#[from] tls::TlsError),
    /// The server rejected this process's certificate.
    #[error("the server rejected the client certificate")]
    CertificateRejected(#[source] std::io::Error),
    /// gRPC failed.
    #[error("gRPC: {0}")]
    Grpc(String),
}

impl RpcError {
    /// Returns the error's category.
    #[must_use]
    pub fn kind(&self) -> mailstore::ErrorKind {
        match self {
            Self::Address(_) => mailstore::ErrorKind::Client,
            Self::Socket(_) | Self::Grpc(_) => mailstore::ErrorKind::Transient,
            Self::Tls(_) | Self::CertificateRejected(_) => mailstore::ErrorKind::Internal,
        }
    }

    /// Returns whether a retry may succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.kind() == mailstore::ErrorKind::Transient
    }
}
