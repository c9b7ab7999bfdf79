//! Subscriptions to a node's events, multiplexed over one stream.
//!
//! A stream per watched mailbox and per session would soon exhaust HTTP/2's limit of streams per connection and block
//! all other calls.

mod login;
mod server;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::task::AtomicWaker;
use futures::{Stream, StreamExt};
use mailstore::StoreError;
use parking_lot::Mutex;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tonic::Status;

pub(super) use self::server::serve;
use super::{CALL_TIMEOUT, NodeClient};
use crate::call::Streamed;
use crate::generated::node::subscribe_request::Step as RequestStep;
use crate::generated::node::subscribe_response::Step as ResponseStep;
use crate::generated::node::{Empty, SubscribeRequest, SubscribeResponse, mail};
use crate::status::{decoded, store_error};
use crate::wire::Wire;

/// Maximum number of items queued for one subscriber.
const QUEUED_ITEMS_MAX: usize = 8;
/// Maximum number of items queued for a subscriber whose items may each concern something different.
const QUEUED_DISTINCT_ITEMS_MAX: usize = 64;
const LOST: StoreError = StoreError::unavailable("lost the connection to the storage node");

impl NodeClient {
    /// Subscribes over the stream that all subscriptions share. The items end at the first one that fails to decode.
    pub(super) async fn subscribe<T: Wire<Bytes> + Send + 'static>(
        &self,
        step: RequestStep,
        overflow: Overflow,
    ) -> Result<BoxStream<'static, T>, StoreError> {
        let items = self.subscriptions.subscribe(step, overflow, self.subscription_call());
        Ok(tokio_stream::StreamExt::map_while(items.await?, |item| T::from_wire(item).ok()).boxed())
    }

    fn subscription_call(&self) -> Call {
        let channel = self.requests.clone();
        Box::new(move |requests| channel.send(mail::SUBSCRIBE, Streamed::of(requests)))
    }
}

/// What happens to an item when the subscriber's queue is full.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Overflow {
    /// The item is dropped: the queued items convey the same.
    Dropped,
    /// The subscription ends, so that the subscriber resubscribes.
    Ends,
    /// This item is delivered after the queued ones, replacing all that overflowed.
    Replaced(Bytes),
}

impl Overflow {
    fn queued_items_max(&self) -> usize {
        match self {
            Self::Dropped | Self::Ends => QUEUED_ITEMS_MAX,
            Self::Replaced(_) => QUEUED_DISTINCT_ITEMS_MAX,
        }
    }
}

/// This process's subscriptions at one node. The stream is opened on first use, and reopened after a failure.
#[derive(Clone, Default)]
pub(super) struct Subscriptions {
    stream: Arc<Mutex<Option<Arc<SharedStream>>>>,
}

/// One stream. Its call runs in a task that is aborted on drop.
struct SharedStream {
    shared: Arc<Shared>,
    _call: JoinSet<()>,
}

#[derive(Default)]
pub(super) struct Shared {
    state: Mutex<State>,
    waker: AtomicWaker,
}

#[derive(Default)]
struct State {
    /// Requests to send; at most three per subscription.
    unsent: VecDeque<SubscribeRequest>,
    subscribers: HashMap<u64, Subscriber>,
    next_number: u64,
    closed: bool,
}

struct Subscriber {
    begun: Option<oneshot::Sender<Result<(), StoreError>>>,
    items: mpsc::Sender<Bytes>,
    overflow: Overflow,
    /// Set when an item overflowed and its replacement is still due.
    missed: Arc<AtomicBool>,
}

/// The receiving end of a subscription.
struct Reader {
    items: mpsc::Receiver<Bytes>,
    overflow: Overflow,
    missed: Arc<AtomicBool>,
    guard: UnsubscribeGuard,
}

impl Reader {
    /// Sends a further request of this subscription.
    fn send(&self, step: RequestStep) {
        let shared = &self.guard.stream.shared;
        shared
            .state
            .lock()
            .unsent
            .push_back(SubscribeRequest { subscription: self.guard.number, step: Some(step) });
        shared.waker.wake();
    }

    /// Unsubscribes with this request.
    fn end_with(self, step: RequestStep) {
        let UnsubscribeGuard { stream, number } = &self.guard;
        stream.shared.state.lock().subscribers.remove(number);
        self.send(step);
    }

    async fn next(&mut self) -> Option<Bytes> {
        match self.items.try_recv() {
            Ok(item) => Some(item),
            Err(TryRecvError::Disconnected) => None,
            Err(TryRecvError::Empty) => match &self.overflow {
                Overflow::Replaced(item) if self.missed.swap(false, Ordering::SeqCst) => Some(item.clone()),
                Overflow::Replaced(_) | Overflow::Dropped | Overflow::Ends => self.items.recv().await,
            },
        }
    }
}

impl Subscriptions {
    /// Subscribes, opening the stream with `call` if there is none.
    pub(super) async fn subscribe(
        &self,
        step: RequestStep,
        overflow: Overflow,
        call: Call,
    ) -> Result<BoxStream<'static, Bytes>, StoreError> {
        let reader = self.open(step, overflow, call).await?;
        let items = futures::stream::unfold(reader, |mut reader| async move {
            let item = reader.next().await?;
            Some((item, reader))
        });
        Ok(items.boxed())
    }

    async fn open(&self, step: RequestStep, overflow: Overflow, call: Call) -> Result<Reader, StoreError> {
        let stream = self.stream(call);
        let (begun, begins) = oneshot::channel();
        let (items, queue) = mpsc::channel(overflow.queued_items_max());
        let missed = Arc::<AtomicBool>::default();
        let subscriber =
            Subscriber { begun: Some(begun), items, overflow: overflow.clone(), missed: Arc::clone(&missed) };
        let number = stream.shared.add(step, subscriber).ok_or(LOST)?;
        let reader = Reader { items: queue, overflow, missed, guard: UnsubscribeGuard { stream, number } };
        match tokio::time::timeout(CALL_TIMEOUT, begins).await {
            Ok(Ok(begun)) => begun.map(|()| reader),
            Ok(Err(_)) | Err(_) => Err(LOST),
        }
    }

    fn stream(&self, call: Call) -> Arc<SharedStream> {
        let mut stream = self.stream.lock();
        if let Some(stream) = stream.as_ref().filter(|stream| !stream.shared.is_closed()) {
            return Arc::clone(stream);
        }
        let shared = Arc::<Shared>::default();
        let outgoing = Outgoing { shared: Arc::clone(&shared) };
        let own = Arc::clone(&shared);
        let mut calls = JoinSet::new();
        calls.spawn(async move {
            let error = match call(outgoing).await {
                Ok(responses) => own.dispatch_all(responses).await,
                Err(status) => store_error(&status),
            };
            own.close(&error);
        });
        let new = Arc::new(SharedStream { shared, _call: calls });
        *stream = Some(Arc::clone(&new));
        new
    }
}

/// The request stream.
pub(super) struct Outgoing {
    shared: Arc<Shared>,
}

/// The response stream.
pub(super) type Incoming = Streamed<SubscribeResponse>;
/// Opens a stream.
pub(super) type Call = Box<dyn FnOnce(Outgoing) -> BoxFuture<'static, Result<Incoming, Status>> + Send>;

impl Stream for Outgoing {
    type Item = SubscribeRequest;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<SubscribeRequest>> {
        // Register first, so that a request queued meanwhile wakes the task.
        self.shared.waker.register(context.waker());
        match self.shared.state.lock().unsent.pop_front() {
            Some(request) => Poll::Ready(Some(request)),
            None => Poll::Pending,
        }
    }
}

impl Shared {
    fn is_closed(&self) -> bool {
        self.state.lock().closed
    }

    /// Adds a subscription, unless the stream has failed.
    fn add(&self, step: RequestStep, subscriber: Subscriber) -> Option<u64> {
        let mut state = self.state.lock();
        if state.closed {
            return None;
        }
        let number = state.next_number;
        state.next_number += 1;
        state.subscribers.insert(number, subscriber);
        state.unsent.push_back(SubscribeRequest { subscription: number, step: Some(step) });
        drop(state);
        self.waker.wake();
        Some(number)
    }

    /// Ends a subscription whose reader was dropped.
    fn unsubscribe(&self, number: u64) {
        let mut state = self.state.lock();
        if state.subscribers.remove(&number).is_none() {
            return;
        }
        let waits = |request: &SubscribeRequest| {
            request.subscription == number && !matches!(request.step, Some(RequestStep::SaslMessage(_)))
        };
        if let Some(at) = state.unsent.iter().position(waits) {
            // The request has not been sent yet.
            state.unsent.remove(at);
            return;
        }
        state
            .unsent
            .push_back(SubscribeRequest { subscription: number, step: Some(RequestStep::End(Empty {})) });
        drop(state);
        self.waker.wake();
    }

    /// Dispatches responses until the stream fails, and returns the error.
    async fn dispatch_all(&self, mut responses: Incoming) -> StoreError {
        loop {
            match responses.next().await {
                Some(Ok(response)) => self.dispatch(response),
                Some(Err(status)) => return store_error(&status),
                None => return LOST,
            }
        }
    }

    fn dispatch(&self, response: SubscribeResponse) {
        let mut state = self.state.lock();
        // Responses for an ended subscription keep arriving until the node processes the end.
        let Some(subscriber) = state.subscribers.get_mut(&response.subscription) else {
            return;
        };
        match response.step {
            Some(ResponseStep::Begun(_)) => subscriber.begin(Ok(())),
            Some(ResponseStep::Encoded(item)) => subscriber.dispatch(item),
            Some(ResponseStep::End(end)) => {
                let error = end.encoded_error.map(decoded);
                let error = error.map_or(LOST, |error| error.unwrap_or_else(|unreadable| unreadable));
                subscriber.begin(Err(error));
                state.subscribers.remove(&response.subscription);
            }
            None => {}
        }
    }

    /// Ends all subscriptions.
    fn close(&self, error: &StoreError) {
        let mut state = self.state.lock();
        state.closed = true;
        state.unsent.clear();
        for (_, mut subscriber) in state.subscribers.drain() {
            subscriber.begin(Err(error.clone()));
        }
    }
}

impl Subscriber {
    fn dispatch(&mut self, item: Bytes) {
        if self.items.try_send(item).is_ok() {
            return;
        }
        match &self.overflow {
            Overflow::Dropped => {}
            Overflow::Ends => {
                // The reader drains the queue, sees it closed and unsubscribes.
                let (closed, _) = mpsc::channel(1);
                self.items = closed;
            }
            Overflow::Replaced(item) => {
                self.missed.store(true, Ordering::SeqCst);
                // The reader may have drained the queue just before the flag was set, and would then wait forever.
                if self.items.try_send(item.clone()).is_ok() {
                    self.missed.store(false, Ordering::SeqCst);
                }
            }
        }
    }

    fn begin(&mut self, outcome: Result<(), StoreError>) {
        if let Some(begun) = self.begun.take() {
            // The subscriber may have timed out.
            let _ = begun.send(outcome);
        }
    }
}

/// Unsubscribes on drop.
struct UnsubscribeGuard {
    stream: Arc<SharedStream>,
    number: u64,
}

impl Drop for UnsubscribeGuard {
    fn drop(&mut self) {
        self.stream.shared.unsubscribe(self.number);
    }
}
