//! The simulated transport for calls, streams and uploads between a proxy and a storage node, including the failure of
//! either end.

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use mailstore::StoreError;
use mailstore::ports::{BlobUpload, BoxStream, SaslExchange, SaslOutcome, StoredBlob};
use storage_node::Node;
use tokio_util::sync::CancellationToken;

use crate::network::{Network, Services};

/// A channel from one process to a machine. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SimChannel {
    network: Network,
    from: String,
    to: String,
    /// Cancelled when the calling process is gone.
    process: CancellationToken,
}

/// A call that keeps its answer to itself.
type ErasedCall<'a> = Box<dyn FnOnce(Services) -> BoxFuture<'a, Result<(), StoreError>> + Send + 'a>;

/// The error that a dead caller gets; it is not retryable.
fn caller_gone() -> StoreError {
    StoreError::Internal("the process is gone".to_owned())
}

impl SimChannel {
    pub(crate) fn new(network: &Network, from: &str, to: &str, process: CancellationToken) -> Self {
        Self { network: network.clone(), from: from.to_owned(), to: to.to_owned(), process }
    }

    /// Makes a call, and returns the response with a token that is cancelled when the node goes down. If the node goes
    /// down during the call, the outcome is unknown; if the caller does, the call is dropped.
    pub(crate) fn call<'a, T, C, F>(
        &'a self,
        call: C,
    ) -> BoxFuture<'a, Result<(T, CancellationToken), StoreError>>
    where
        T: Send + 'a,
        C: FnOnce(Node) -> F + Send + 'a,
        F: Future<Output = Result<T, StoreError>> + Send + 'a,
    {
        self.ask(|services| call(services.node))
    }

    /// Like [`call`](Self::call), for any of the machine's services.
    pub(crate) fn ask<'a, T, C, F>(
        &'a self,
        call: C,
    ) -> BoxFuture<'a, Result<(T, CancellationToken), StoreError>>
    where
        T: Send + 'a,
        C: FnOnce(Services) -> F + Send + 'a,
        F: Future<Output = Result<T, StoreError>> + Send + 'a,
    {
        Box::pin(async move {
            let mut answer = None;
            let slot = &mut answer;
            let erased: ErasedCall<'_> = Box::new(move |services| {
                let called = call(services);
                Box::pin(async move { called.await.map(|answer| *slot = Some(answer)) })
            });
            let gone = self.round_trip(erased).await?;
            Ok((answer.expect("invariant: a successful call has its answer"), gone))
        })
    }

    /// This is not generic, because compiling it for each method of each port takes minutes.
    fn round_trip<'a>(
        &'a self,
        call: ErasedCall<'a>,
    ) -> BoxFuture<'a, Result<CancellationToken, StoreError>> {
        let called = async {
            let reached = self.network.reach(&self.from, &self.to).await;
            let services = reached.ok_or(StoreError::Unavailable(mailstore::Outage::Unreachable))?;
            let gone = services.gone.clone();
            self.answered(call(services), &gone).await.map(|()| gone)
        };
        Box::pin(async move {
            // Both are polled until one is ready.
            tokio::select! {
                biased;
                () = self.process.cancelled() => Err(caller_gone()),
                answer = called => answer,
            }
        })
    }

    /// Delivers the node's response, unless the node goes down first.
    async fn answered<T>(
        &self,
        answer: impl Future<Output = Result<T, StoreError>>,
        gone: &CancellationToken,
    ) -> Result<T, StoreError> {
        let answered = async {
            let answer = answer.await;
            if self.network.deliver(&self.to, &self.from).await {
                answer
            } else {
                Err(StoreError::OutcomeUnknown)
            }
        };
        tokio::select! {
            biased;
            () = gone.cancelled() => Err(StoreError::OutcomeUnknown),
            answer = answered => answer,
            // A keepalive ends a call that the node holds while it is cut off.
            () = self.network.severed(&self.from, &self.to) => Err(StoreError::OutcomeUnknown),
        }
    }

    /// Makes a follow-up call on a handle that the node returned.
    async fn follow_up<T>(
        &self,
        answer: impl Future<Output = Result<T, StoreError>>,
        gone: &CancellationToken,
    ) -> Result<T, StoreError> {
        let called = async {
            if self.network.deliver(&self.from, &self.to).await {
                self.answered(answer, gone).await
            } else {
                Err(StoreError::OutcomeUnknown)
            }
        };
        tokio::select! {
            biased;
            () = self.process.cancelled() => Err(caller_gone()),
            answer = called => answer,
        }
    }

    /// Wraps a response stream so that it fails when the node or the link goes down.
    pub(crate) fn items<T: Send + 'static>(
        &self,
        items: BoxStream<Result<T, StoreError>>,
        gone: CancellationToken,
    ) -> BoxStream<Result<T, StoreError>> {
        let channel = self.clone();
        let received = items.then(move |item| {
            let (channel, gone) = (channel.clone(), gone.clone());
            async move {
                if channel.process.is_cancelled() {
                    return Err(caller_gone());
                }
                if !gone.is_cancelled() && channel.network.deliver(&channel.to, &channel.from).await {
                    item
                } else {
                    Err(StoreError::unavailable("the node is down"))
                }
            }
        });
        received.boxed()
    }

    /// Wraps an event stream so that it ends when the node or the link goes down.
    pub(crate) fn events<T: Send + 'static>(
        &self,
        events: BoxStream<T>,
        gone: CancellationToken,
    ) -> BoxStream<T> {
        let channel = self.clone();
        let received = {
            let channel = channel.clone();
            events.then(move |event| {
                let channel = channel.clone();
                async move { channel.network.deliver(&channel.to, &channel.from).await.then_some(event) }
            })
        };
        let received = received.take_while(|event| std::future::ready(event.is_some()));
        let lost = async move {
            tokio::select! {
                biased;
                () = gone.cancelled() => {}
                () = channel.process.cancelled() => {}
                () = channel.network.severed(&channel.from, &channel.to) => {}
            }
        };
        let events = received.filter_map(std::future::ready);
        events.take_until(Box::pin(lost)).boxed()
    }

    /// Wraps an upload so that it is fed over this channel.
    pub(crate) fn upload(&self, inner: Box<dyn BlobUpload>, gone: CancellationToken) -> Box<dyn BlobUpload> {
        Box::new(RemoteUpload { channel: self.clone(), inner, gone })
    }

    /// Wraps a SASL exchange so that it runs over this channel.
    pub(crate) fn exchange(
        &self,
        inner: Box<dyn SaslExchange>,
        gone: CancellationToken,
    ) -> Box<dyn SaslExchange> {
        Box::new(RemoteExchange { channel: self.clone(), inner, gone })
    }
}

struct RemoteUpload {
    channel: SimChannel,
    inner: Box<dyn BlobUpload>,
    gone: CancellationToken,
}

#[async_trait]
impl BlobUpload for RemoteUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.push_piece(bytes.into()).await
    }

    async fn push_piece(&mut self, piece: mailstore::ports::Piece) -> Result<(), StoreError> {
        self.channel.follow_up(self.inner.push_piece(piece), &self.gone).await
    }

    async fn finish(self: Box<Self>) -> Result<StoredBlob, StoreError> {
        let Self { channel, inner, gone } = *self;
        channel.follow_up(inner.finish(), &gone).await
    }
}

struct RemoteExchange {
    channel: SimChannel,
    inner: Box<dyn SaslExchange>,
    gone: CancellationToken,
}

#[async_trait]
impl SaslExchange for RemoteExchange {
    async fn respond(&mut self, message: Bytes) -> Result<SaslOutcome, StoreError> {
        self.channel.follow_up(self.inner.respond(message), &self.gone).await
    }
}
