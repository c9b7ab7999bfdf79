//! Incoming connections and the gRPC server.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;

use super::backoff::with_backoff;
use super::coalesce::Coalescing;
use super::handshakes::Handshakes;
use super::roles::Identity;
use super::{Members, RpcError, Socket, Transport};

/// Maximum number of concurrent streams per connection. A client in the middle of a SASL exchange keeps an idle stream open, so
/// this is above the number of clients of any proxy: a lower limit would let them block all other calls.
const STREAMS_MAX: u32 = 1 << 24;
/// A peer that resets more streams than this before they are accepted is disconnected (CVE-2023-44487). After a
/// timeout, a cluster process cancels all its open calls at once, one or more per group; disconnecting it for that
/// would cost every group its leader.
const PENDING_RESETS_MAX: usize = 4096;
/// Idle time after which a keepalive ping is sent.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// HTTP/2 flow-control windows per stream and per connection.
const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 8 * 1024 * 1024;

/// The services of one listener.
#[derive(Clone, Default)]
pub struct Services {
    pub(crate) routes: Routes,
    pub(crate) shared: crate::call::SharedRoutes,
}

/// Notifies open-ended streaming calls that the listener is shutting down.
#[derive(Clone)]
pub(crate) struct ShutdownSignal(pub(crate) CancellationToken);

/// A bound socket that is not served yet.
pub enum Listener {
    /// TCP, for mutual TLS.
    Tcp(TcpListener, Arc<tls::ClusterTls>),
    /// A Unix socket, with access controlled by its file mode.
    Unix(UnixListener),
}

impl Services {
    /// Returns the same services, rejecting storage nodes that are not in `members`.
    #[must_use]
    pub fn for_members(self, members: Members) -> Self {
        let router = self.routes.into_axum_router().layer(axum::Extension(members));
        Self { routes: Routes::from(router), shared: self.shared }
    }
}

impl Listener {
    /// Returns the TCP address that was bound.
    #[must_use]
    pub fn address(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(listener, _) => listener.local_addr().ok(),
            Self::Unix(_) => None,
        }
    }

    /// Returns how incoming connections are secured.
    #[must_use]
    pub fn transport(&self) -> Transport {
        match self {
            Self::Tcp(_, cluster) => Transport::Cluster(Arc::clone(cluster)),
            Self::Unix(_) => Transport::UnixSocket,
        }
    }

    /// Serves until the token is cancelled, then finishes calls in progress.
    ///
    /// # Errors
    ///
    /// Fails if the server itself fails, but not if a single connection does.
    pub async fn serve(self, services: Services, stop: CancellationToken) -> Result<(), RpcError> {
        let ending = axum::Extension(ShutdownSignal(stop.clone()));
        let routes = Routes::from(services.routes.into_axum_router().layer(ending));
        let server = Server::builder()
            .trace_fn(super::trace::incoming_span)
            .tcp_nodelay(true)
            .max_concurrent_streams(Some(STREAMS_MAX))
            .http2_max_pending_accept_reset_streams(Some(PENDING_RESETS_MAX))
            .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
            .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
            .initial_stream_window_size(Some(STREAM_WINDOW_BYTES))
            .initial_connection_window_size(Some(CONNECTION_WINDOW_BYTES))
            .max_frame_size(super::FRAME_BYTES_MAX)
            .add_routes(routes);
        let incoming = with_backoff(self.incoming()).map(Ok::<_, std::io::Error>);
        let served = server.serve_with_incoming_shutdown(incoming, stop.cancelled_owned()).await;
        served.map_err(|error| RpcError::Grpc(error.to_string()))
    }

    /// Returns the connections whose handshake succeeded.
    fn incoming(self) -> Pin<Box<dyn Stream<Item = Result<Connection, std::io::Error>> + Send>> {
        match self {
            Self::Tcp(listener, cluster) => {
                let handshakes = Handshakes::new(listener, cluster);
                futures::stream::unfold(handshakes, |mut handshakes| async move {
                    let accepted = handshakes.next().await;
                    let accepted = accepted.map(|stream| Connection::Tls(Box::new(Coalescing::new(stream))));
                    Some((accepted, handshakes))
                })
                .boxed()
            }
            Self::Unix(listener) => futures::stream::unfold(listener, |listener| async move {
                let accepted = listener.accept().await.map(|(socket, _)| Connection::Unix(socket));
                Some((accepted, listener))
            })
            .boxed(),
        }
    }
}

/// An accepted connection.
pub(crate) enum Connection {
    Tls(Box<Coalescing<tls::TlsStream<Socket>>>),
    Unix(UnixStream),
}

impl Connected for Connection {
    type ConnectInfo = Option<Identity>;

    fn connect_info(&self) -> Option<Identity> {
        match self {
            Self::Tls(stream) => {
                let address = stream.get_ref().transport().get_ref().peer_addr().ok();
                let identity = stream.get_ref().peer_identity().cloned()?;
                Some(Identity::Certified(identity, address.map(|address| address.ip())))
            }
            Self::Unix(stream) => Some(Identity::Local(stream.peer_cred().ok().map(|peer| peer.uid()))),
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        match self.get_mut() {
            Self::Tls(stream) => Pin::new(stream).poll_read(context, buffer),
            Self::Unix(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        match self.get_mut() {
            Self::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
            Self::Unix(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        match self.get_mut() {
            Self::Tls(stream) => Pin::new(stream).poll_flush(context),
            Self::Unix(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        match self.get_mut() {
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(context),
            Self::Unix(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}
