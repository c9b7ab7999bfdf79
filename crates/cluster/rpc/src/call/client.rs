//! The client side of a call.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{Stream, StreamExt};
use http::uri::PathAndQuery;
use mailstore::StoreError;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::client::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tracing::Instrument;

use super::{Frame, FrameCodec, MESSAGE_BYTES_MAX, Method, Payload, Streamed};
use crate::status::{call_error, store_error};
use crate::transport::Connection;

/// Maximum number of messages of an [`Upload`] queued for sending, in addition to what the HTTP/2 windows hold.
const QUEUED_MESSAGES_MAX: usize = 4;

/// A connection, with the limits of the calls made through it. Clones share the connection.
#[derive(Clone)]
pub(crate) struct Channel {
    connections: Arc<[Connection]>,
    /// Counts the calls, which take the connections in turn.
    calls: Arc<AtomicUsize>,
    response_bytes_max: usize,
    timeout: Option<Duration>,
    error: fn(&Status) -> StoreError,
}

impl Channel {
    /// Returns a channel without a timeout.
    pub(crate) fn new(connection: Connection) -> Self {
        Self::striped([connection])
    }

    /// Like [`new`](Self::new), with several connections.
    pub(crate) fn striped(connections: impl IntoIterator<Item = Connection>) -> Self {
        Self {
            connections: connections.into_iter().collect(),
            calls: Arc::default(),
            response_bytes_max: MESSAGE_BYTES_MAX,
            timeout: None,
            error: store_error,
        }
    }

    /// Sets the maximum size of each response message.
    pub(crate) fn response_bytes_max(mut self, limit: usize) -> Self {
        self.response_bytes_max = limit;
        self
    }

    /// Sets how long [`Self::call`] waits for a response, or for the start of a streamed one.
    pub(crate) fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Makes [`Self::call`] report a failure to connect as [`Unreachable`](mailstore::Outage::Unreachable) rather than as an
    /// unknown outcome.
    pub(crate) fn reporting_unreachable(mut self) -> Self {
        self.error = call_error;
        self
    }

    /// Makes a call. After a timeout, the outcome is unknown.
    pub(crate) async fn call<Q: Payload, A: Payload>(
        &self,
        method: Method<Q, A>,
        request: Q,
    ) -> Result<A, StoreError> {
        self.complete(self.send(method, request)).await
    }

    /// Makes a call without a timeout, and leaves its status to the caller. The future does not borrow the channel.
    pub(crate) fn send<Q: Payload, A: Payload>(
        &self,
        method: Method<Q, A>,
        request: Q,
    ) -> BoxFuture<'static, Result<A, Status>> {
        let started = self.start(method.path, request.send());
        Box::pin(async move { A::receive(Streamed::new(started.await?.into_inner())).await })
    }

    /// Like [`Self::send`], but also returns the response's headers.
    pub(crate) async fn send_for_headers<Q: Payload, A: Payload>(
        &self,
        method: Method<Q, A>,
        request: Q,
    ) -> Result<Response<A>, Status> {
        let (headers, frames, extensions) = self.start(method.path, request.send()).await?.into_parts();
        Ok(Response::from_parts(headers, A::receive(Streamed::new(frames)).await?, extensions))
    }

    /// Starts a client-streaming call with its first message.
    pub(crate) fn upload<Q, A>(&self, method: Method<Streamed<Q>, A>, first: Q) -> Upload<Q, A>
    where
        Q: Send + 'static,
        Streamed<Q>: Payload,
        A: Payload,
    {
        let (messages, queue) = mpsc::channel(QUEUED_MESSAGES_MAX);
        // The queue is empty, so the first message always fits.
        let queued = messages.try_send(first);
        debug_assert!(queued.is_ok());
        let mut call = JoinSet::new();
        call.spawn(self.send(method, Streamed::of(ReceiverStream::new(queue))).in_current_span());
        Upload { messages, call }
    }

    pub(super) async fn complete<A>(
        &self,
        call: impl Future<Output = Result<A, Status>>,
    ) -> Result<A, StoreError> {
        let response = match self.timeout {
            Some(timeout) => {
                let timed = tokio::time::timeout(timeout, call).await;
                timed.map_err(|_| StoreError::OutcomeUnknown)?
            }
            None => call.await,
        };
        response.map_err(|status| (self.error)(&status))
    }

    fn start(
        &self,
        path: &'static str,
        request: Streamed<Frame>,
    ) -> BoxFuture<'static, Result<Response<Streaming<Bytes>>, Status>> {
        let turn = self.calls.fetch_add(1, Ordering::Relaxed) % self.connections.len();
        let mut grpc =
            Grpc::new(self.connections[turn].clone()).max_decoding_message_size(self.response_bytes_max);
        Box::pin(async move {
            let ready = grpc.ready().await;
            ready.map_err(|error| Status::unknown(format!("connection is not ready: {error}")))?;
            let request = Request::new(RequestFrames(request));
            grpc.streaming(request, PathAndQuery::from_static(path), FrameCodec).await
        })
    }
}

/// A client-streaming call in progress. It runs in a task that is aborted on drop.
pub(crate) struct Upload<Q, A> {
    messages: mpsc::Sender<Q>,
    call: JoinSet<Result<A, Status>>,
}

impl<Q, A: 'static> Upload<Q, A> {
    /// Sends a message, with back-pressure from the peer.
    pub(crate) async fn send(&mut self, message: Q) -> Result<(), StoreError> {
        if self.messages.send(message).await.is_ok() {
            return Ok(());
        }
        // The call ended early; its status has the cause.
        self.response().await.and(Err(StoreError::OutcomeUnknown))
    }

    /// Sends the message that marks the end, and awaits the response.
    pub(crate) async fn finish(mut self, last: Q) -> Result<A, StoreError> {
        self.send(last).await?;
        self.response().await
    }

    async fn response(&mut self) -> Result<A, StoreError> {
        match self.call.join_next().await {
            Some(Ok(response)) => response.map_err(|status| store_error(&status)),
            Some(Err(_)) | None => Err(StoreError::OutcomeUnknown),
        }
    }
}

/// The frames of a request. A gRPC client cannot send a status, so an error only ends the stream.
struct RequestFrames(Streamed<Frame>);

impl Stream for RequestFrames {
    type Item = Frame;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Frame>> {
        self.0.poll_next_unpin(context).map(|frame| frame?.ok())
    }
}
