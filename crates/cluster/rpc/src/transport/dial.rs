//! Outgoing connections.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tls::{Clock, ClusterFiles, ExpectedPeer, NodeName, Role};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::UnixStream;
use tonic::service::interceptor::{InterceptedService, Interceptor};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tower::service_fn;

use super::address_book::AddressBook;
use super::attempts::Attempts;
use super::remote::{Remote, Way};
use super::trace::add_trace_context;
use super::{HANDSHAKE_TIMEOUT, OwnCluster, RpcError};
use crate::links::Detour;

/// A connection whose calls carry the trace context and the caller's cluster.
pub(crate) type Connection = InterceptedService<Channel, AddHeaders>;

/// Keepalive interval and timeout. A call to a partitioned node waits for both, so they bound how long mail stalls in
/// that case (docs/internals/invariants.md, 36).
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Keepalive interval where no mail depends on a single node: replicas need only a quorum, and every node has the
/// topology. There are many such connections.
const QUIET_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const THREADS_PER_CONNECTION: usize = 8;
const BULK_CONNECTIONS_MAX: usize = 4;
const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 8 * 1024 * 1024;
/// The URI authority of requests. It is unused, because the certificate identifies the server.
const PLACEHOLDER: &str = "http://facteur.invalid";

/// Connects to one process. Connections are established on first use, and re-established after a failure.
#[derive(Clone)]
pub struct Dialer {
    target: Target,
}

#[derive(Clone)]
enum Target {
    Tcp(Remote),
    Unix { path: PathBuf },
}

impl Dialer {
    /// Returns a dialer for a storage node at `address` (`host:port`). It rejects a peer whose certificate does not
    /// name that node.
    #[must_use]
    pub fn storage(address: String, node: NodeName, cluster: Arc<tls::ClusterTls>) -> Self {
        Self::to_storage(address, Some(node), cluster)
    }

    /// Returns a dialer for any storage node at `address`, for administrators.
    #[must_use]
    pub fn any_storage(address: String, cluster: Arc<tls::ClusterTls>) -> Self {
        Self::to_storage(address, None, cluster)
    }

    fn to_storage(address: String, node: Option<NodeName>, cluster: Arc<tls::ClusterTls>) -> Self {
        let peer = ExpectedPeer { role: Role::Storage, node };
        let remote = Remote { address, peer, cluster, book: AddressBook::default(), way: Way::Direct };
        Self { target: Target::Tcp(remote) }
    }

    /// Calls the node as a process of the cluster of `book`. Also tries the node's addresses in it, and records there
    /// where nodes were reached and which were unreachable.
    #[must_use]
    pub fn with_address_book(mut self, book: &AddressBook) -> Self {
        if let Target::Tcp(remote) = &mut self.target {
            remote.book = book.clone();
        }
        self
    }

    /// Lets connections go through another storage node, while the address book knows the link to be broken.
    #[must_use]
    pub fn with_detours(self) -> Self {
        self.with_way(Way::Any)
    }

    pub(crate) fn through(self, detour: Detour) -> Self {
        self.with_way(Way::Through(detour))
    }

    fn with_way(mut self, way: Way) -> Self {
        if let Target::Tcp(remote) = &mut self.target {
            remote.way = way;
        }
        self
    }

    /// Returns a dialer for any storage node at `address` that authenticates with the certificate in `files`.
    ///
    /// # Errors
    ///
    /// Fails if the files are missing or invalid.
    pub fn administrator(address: String, files: ClusterFiles) -> Result<Self, RpcError> {
        let cluster = tls::ClusterTls::load(files, Clock::system())?;
        Ok(Self::any_storage(address, Arc::new(cluster)))
    }

    /// Returns a dialer for a Unix socket.
    #[must_use]
    pub fn unix(path: PathBuf) -> Self {
        Self { target: Target::Unix { path } }
    }

    /// Connects and disconnects again, to report why the peer is unreachable, which a failed call does not.
    ///
    /// # Errors
    ///
    /// Fails if no connection can be established, or the peer rejects this process's certificate.
    pub async fn probe(&self) -> Result<(), RpcError> {
        match &self.target {
            Target::Tcp(remote) => await_admission(remote.connect(&Attempts::default()).await?).await,
            Target::Unix { path } => connect_unix(path).await.map(drop),
        }
    }

    /// Returns a lazily established connection.
    pub(crate) fn channel(&self) -> Connection {
        self.connection(KEEPALIVE_INTERVAL, true)
    }

    /// Returns a connection without idle keepalives, for calls that do not depend on this particular node.
    pub(crate) fn quiet_channel(&self) -> Connection {
        self.connection(QUIET_KEEPALIVE_INTERVAL, false)
    }

    /// Returns the connections for message content. One task encrypts and frames all of a connection's traffic, so a process
    /// with many threads needs several.
    pub(crate) fn for_bulk(&self, connect: fn(&Self) -> Connection) -> Vec<Connection> {
        let threads = tokio::runtime::Handle::current().metrics().num_workers();
        (0..threads.div_ceil(THREADS_PER_CONNECTION).min(BULK_CONNECTIONS_MAX))
            .map(|_| connect(self))
            .collect()
    }

    /// Returns the cluster that this dialer's calls name.
    pub(crate) fn own_cluster(&self) -> OwnCluster {
        match &self.target {
            Target::Tcp(remote) => remote.book.cluster().clone(),
            Target::Unix { .. } => OwnCluster::default(),
        }
    }

    fn connection(&self, keepalive: Duration, while_idle: bool) -> Connection {
        InterceptedService::new(self.plain_channel(keepalive, while_idle), AddHeaders(self.own_cluster()))
    }

    fn plain_channel(&self, keepalive: Duration, while_idle: bool) -> Channel {
        let endpoint = Endpoint::from_static(PLACEHOLDER)
            .http2_keep_alive_interval(keepalive)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(while_idle)
            .max_frame_size(super::FRAME_BYTES_MAX)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        match self.target.clone() {
            Target::Tcp(remote) => {
                let attempts = Arc::new(Attempts::default());
                endpoint.connect_with_connector_lazy(service_fn(move |_| {
                    let remote = remote.clone();
                    let attempts = Arc::clone(&attempts);
                    async move { remote.connect(&attempts).await.map(TokioIo::new) }
                }))
            }
            Target::Unix { path } => endpoint.connect_with_connector_lazy(service_fn(move |_| {
                let path = path.clone();
                async move { connect_unix(&path).await.map(TokioIo::new) }
            })),
        }
    }
}

/// Adds the headers that every call has.
#[derive(Clone)]
pub(crate) struct AddHeaders(OwnCluster);

impl Interceptor for AddHeaders {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        add_trace_context(request.metadata_mut());
        self.0.add_to(request.metadata_mut());
        Ok(request)
    }
}

/// Waits for the server's HTTP/2 preface. In TLS 1.3, the client completes the handshake before the server has checked
/// its certificate, and learns of a rejection only when it reads.
async fn await_admission(mut stream: impl AsyncRead + Unpin) -> Result<(), RpcError> {
    match tokio::time::timeout(HANDSHAKE_TIMEOUT, stream.read_u8()).await {
        Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
            Err(RpcError::CertificateRejected(error))
        }
        Ok(read) => Ok(read.map(drop)?),
        // The server is slow; the call has its own timeout.
        Err(_) => Ok(()),
    }
}

async fn connect_unix(path: &Path) -> Result<UnixStream, RpcError> {
    Ok(UnixStream::connect(path).await?)
}
