//! Sends and serves gRPC calls, given the [`Method`] constants that are generated from `proto/`.
//!
//! On the wire, every call is a pair of message streams; a unary request or response is a stream of one. All calls
//! therefore take one path through tonic, whose generics are instantiated once. Messages are encoded directly into
//! tonic's buffer and decoded from slices of it, so this costs no copy.
//!
//! [`Channel`] is the client side and [`Service`] the server side. `calls!` derives both from a table.

mod client;
mod exclusive;
mod server;
mod shared_stream;
mod table;
#[cfg(test)]
mod tests;

use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};

use bytes::{Buf, Bytes};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt, future};
use prost::Message;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

pub(crate) use client::{Channel, Upload};
pub(crate) use exclusive::ExclusiveChannel;
pub use server::PerActor;
pub(crate) use server::{CallError, Context, PortSource, Service};
pub(crate) use shared_stream::{SharedRoutes, SharedStream, serve_shared_stream};
pub(crate) use table::{
    Collected, Items, ResponseFormat, admin_service, calls, invoke, own, rebind, request, source,
};

/// Maximum size of a received message, unless a channel or service sets another.
const MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A gRPC method with request `Q` and response `A`, each of which is a message or a [`Streamed`] one.
pub(crate) struct Method<Q, A> {
    pub(crate) path: &'static str,
    types: PhantomData<fn(Q) -> A>,
}

impl<Q, A> Method<Q, A> {
    pub(crate) const fn new(path: &'static str) -> Self {
        Self { path, types: PhantomData }
    }
}

impl<Q, A> Clone for Method<Q, A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Q, A> Copy for Method<Q, A> {}

/// A stream of messages, in either direction. An error ends the call.
pub(crate) struct Streamed<M>(BoxStream<'static, Result<M, Status>>);

impl<M: Send + 'static> Streamed<M> {
    pub(crate) fn new(messages: impl Stream<Item = Result<M, Status>> + Send + 'static) -> Self {
        Self(messages.boxed())
    }

    /// Wraps a stream that cannot fail.
    pub(crate) fn of(messages: impl Stream<Item = M> + Send + 'static) -> Self {
        Self::new(messages.map(Ok))
    }

    /// Returns the next message, or `None` at the end of the stream.
    pub(crate) async fn message(&mut self) -> Result<Option<M>, Status> {
        self.try_next().await
    }
}

impl<M> Stream for Streamed<M> {
    type Item = Result<M, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut task::Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

/// The request or response of a call: one message, or a stream of them.
pub(crate) trait Payload: Sized + Send + 'static {
    fn send(self) -> Streamed<Frame>;

    fn receive(frames: Streamed<Bytes>) -> impl Future<Output = Result<Self, Status>> + Send;
}

impl<M: Message + Default + 'static> Payload for M {
    fn send(self) -> Streamed<Frame> {
        Frame(Box::new(self)).into_stream()
    }

    async fn receive(frames: Streamed<Bytes>) -> Result<Self, Status> {
        decode(only_frame(frames).await?)
    }
}

impl<M: Message + Default + 'static> Payload for Streamed<M> {
    fn send(self) -> Streamed<Frame> {
        Streamed::new(self.map_ok(|message| Frame(Box::new(message))))
    }

    async fn receive(frames: Streamed<Bytes>) -> Result<Self, Status> {
        Ok(Self::new(frames.map(|frame| decode(frame?))))
    }
}

/// Reads a unary payload, and the trailers, which may still fail the call.
async fn only_frame(mut frames: Streamed<Bytes>) -> Result<Bytes, Status> {
    let frame = frames.message().await?;
    let frame = frame.ok_or_else(|| Status::internal("message is missing"))?;
    while frames.message().await?.is_some() {}
    Ok(frame)
}

/// Decodes a message. The status of a failure has the [`prost::DecodeError`] as its source.
fn decode<M: Message + Default>(frame: Bytes) -> Result<M, Status> {
    M::decode(frame).map_err(|error| {
        let mut status = Status::internal(format!("malformed message: {error}"));
        status.set_source(Arc::new(error));
        status
    })
}

/// An outgoing message of any type.
pub(crate) struct Frame(Box<dyn ErasedMessage>);

impl Frame {
    fn into_stream(self) -> Streamed<Self> {
        Streamed::of(futures::stream::once(future::ready(self)))
    }
}

trait ErasedMessage: Send + Sync {
    fn encode_into(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), prost::EncodeError>;

    fn to_bytes(&self) -> Bytes;
}

impl<M: Message> ErasedMessage for M {
    fn encode_into(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), prost::EncodeError> {
        // Otherwise a field that follows a chunk makes the buffer grow, which copies the chunk again.
        buffer.reserve(self.encoded_len());
        self.encode(buffer)
    }

    fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }
}

/// Writes [`Frame`]s and reads undecoded messages.
struct FrameCodec;

impl Codec for FrameCodec {
    type Encode = Frame;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for FrameCodec {
    type Item = Frame;
    type Error = Status;

    fn encode(&mut self, frame: Frame, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        let encoded = frame.0.encode_into(buffer);
        encoded.map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for FrameCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
