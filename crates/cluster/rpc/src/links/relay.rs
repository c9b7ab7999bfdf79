//! Carries a connection to a storage node through another one.
//!
//! The relay only copies bytes. The TLS session is between the two ends, so the caller has exactly its own rights, and the relay reads
//! nothing. It connects only to nodes of the topology, and always directly, so there is one hop at most.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryStreamExt};
use tokio::io::{AsyncRead, AsyncWriteExt, DuplexStream, Join};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::io::{ReaderStream, StreamReader};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::call::{CallError, Channel, Context, Service, Streamed};
use crate::generated::node::{self as proto, RelayRequest, RelayResponse};
use crate::transport::{Access, Dialer, Services};

const CHUNK_BYTES: usize = 64 * 1024;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum connections that a node relays. A proxy needs about seven for each broken link.
const TUNNELS_MAX: usize = 1024;

/// Returns the address of a storage node of the topology.
pub type NodeAddresses = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// The caller's end of a relayed connection.
pub(crate) type Tunnel = Join<StreamReader<BoxStream<'static, io::Result<Bytes>>, Bytes>, DuplexStream>;

/// A way around a broken link.
#[derive(Clone)]
pub(crate) struct Detour {
    pub(super) relay: Box<Dialer>,
    /// Ends the detour's connections, so that their users connect again.
    pub(super) closed: CancellationToken,
}

impl Detour {
    /// Each tunnel has its own connection to the relay, so that it takes no other call's flow-control window.
    pub(crate) fn open(self, node: String) -> BoxFuture<'static, io::Result<Tunnel>> {
        Box::pin(async move {
            let (writer, written) = tokio::io::duplex(CHUNK_BYTES);
            let first = RelayRequest { node, data: Bytes::new() };
            let data = chunks(written).map(|data| RelayRequest { node: String::new(), data });
            let requests = Streamed::of(stream::iter([first]).chain(data));
            let channel = Channel::new(self.relay.quiet_channel());
            let responses = channel.send(proto::links::RELAY, requests).await.map_err(relay_error)?;
            let closed = async move {
                self.closed.cancelled().await;
                drop(channel);
            };
            let received = responses.map_ok(|response| response.data).map_err(relay_error).take_until(closed);
            Ok(tokio::io::join(StreamReader::new(received.boxed()), writer))
        })
    }
}

/// Keeps only the text, or the relay's status would pass for that of a call within the tunnel.
#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn relay_error(status: Status) -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, format!("relay: {}", status.message()))
}

/// An error ends the stream.
fn chunks(reader: impl AsyncRead) -> impl Stream<Item = Bytes> {
    ReaderStream::with_capacity(reader, CHUNK_BYTES).filter_map(|chunk| ready(chunk.ok()))
}

/// What the relay needs to open a tunnel.
#[derive(Clone)]
struct RelayState {
    nodes: NodeAddresses,
    /// One permit for each tunnel that may still be opened.
    tunnels: Arc<Semaphore>,
}

pub(super) fn serve(services: &mut Services, nodes: NodeAddresses) {
    let tunnels = Arc::new(Semaphore::new(TUNNELS_MAX));
    Service::new(services, RelayState { nodes, tunnels }).route(proto::links::RELAY, Access::Lookup, relay);
}

async fn relay(
    state: RelayState,
    context: Context,
    mut requests: Streamed<RelayRequest>,
) -> Result<Streamed<RelayResponse>, CallError> {
    let node = requests.message().await?.unwrap_or_default().node;
    let address = (state.nodes)(&node).ok_or_else(|| Status::not_found("no such storage node"))?;
    let permit = state
        .tunnels
        .try_acquire_owned()
        .map_err(|_| Status::resource_exhausted("too many relayed connections"))?;
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
    let socket = connected.map_err(io::Error::from).flatten().map_err(Status::from)?;
    socket.set_nodelay(true).map_err(Status::from)?;
    tracing::debug!(from = %context.peer.name(), to = node, "relaying a connection");
    let (reader, mut writer) = socket.into_split();
    // A task of its own, so that neither direction waits for the other. It is aborted when the response ends.
    let mut forwarding = JoinSet::new();
    forwarding.spawn(async move {
        let _permit = permit;
        while let Some(Ok(request)) = requests.next().await
            && writer.write_all(&request.data).await.is_ok()
        {}
    });
    let responses =
        chunks(reader).take_until(async move { forwarding.join_next().await }).take_until(context.shutdown());
    Ok(Streamed::of(responses.map(|data| RelayResponse { data })))
}
