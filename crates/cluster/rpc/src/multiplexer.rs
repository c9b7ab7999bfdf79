//! Multiplexes many small calls over one stream, where a gRPC call each would cost more than the work itself: replicas
//! exchange several for every change.
//!
//! Each call has a number that its response repeats, so responses may arrive in any order. The first call opens the
//! stream. When it ends, pending calls fail as on a broken connection, and the next call reopens it.

use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{FutureExt, Stream, StreamExt, future};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::call::{Channel, Context, Method, Payload, Streamed};

/// Maximum number of calls queued for sending, in addition to what the HTTP/2 windows hold.
const QUEUED_MAX: usize = 64;
/// Maximum number of concurrently handled calls per stream: the upper bound of `limits.storage_requests_max`.
const CONCURRENT_CALLS_MAX: usize = 4096;

/// The response to a multiplexed call.
pub(crate) trait NumberedResponse: Send + 'static {
    /// Returns the number of the call that it responds to.
    fn number(&self) -> u64;
}

type Opened<A> = future::BoxFuture<'static, Result<Streamed<A>, Status>>;
type Open<Q, A> = dyn Fn(ReceiverStream<Q>) -> Opened<A> + Send + Sync;

/// The client side. Clones share the stream.
pub(crate) struct Multiplexer<Q, A> {
    open: Arc<Open<Q, A>>,
    stream: Arc<Mutex<Current<Q, A>>>,
    calls: Arc<AtomicU64>,
}

/// The current stream, if any.
type Current<Q, A> = Option<Arc<OpenStream<Q, A>>>;

/// One open stream.
struct OpenStream<Q, A> {
    queue: mpsc::Sender<Q>,
    pending: Arc<PendingCalls<A>>,
    /// Dispatches responses; aborted on drop.
    _listener: JoinSet<()>,
}

/// Pending calls by number; `None` once the stream has ended.
struct PendingCalls<A>(Mutex<Option<ByNumber<A>>>);

type ByNumber<A> = HashMap<u64, oneshot::Sender<Result<A, Status>>>;

/// Deregisters a pending call on drop, so that a cancelled call leaves no entry.
struct PendingGuard<A> {
    pending: Arc<PendingCalls<A>>,
    number: u64,
}

impl<Q, A> Clone for Multiplexer<Q, A> {
    fn clone(&self) -> Self {
        Self {
            open: Arc::clone(&self.open),
            stream: Arc::clone(&self.stream),
            calls: Arc::clone(&self.calls),
        }
    }
}

impl<Q: Send + 'static, A: NumberedResponse> Multiplexer<Q, A> {
    /// Creates a multiplexer whose stream is a call of `method`.
    pub(crate) fn over(channel: Channel, method: Method<Streamed<Q>, Streamed<A>>) -> Self
    where
        Streamed<Q>: Payload,
        Streamed<A>: Payload,
    {
        Self::new(move |calls| channel.send(method, Streamed::of(calls)))
    }

    /// Creates a multiplexer that opens its streams with `open`.
    fn new<F, O>(open: F) -> Self
    where
        F: Fn(ReceiverStream<Q>) -> O + Send + Sync + 'static,
        O: Future<Output = Result<Streamed<A>, Status>> + Send + 'static,
    {
        Self {
            open: Arc::new(move |calls| open(calls).boxed()),
            stream: Arc::default(),
            calls: Arc::default(),
        }
    }

    /// Sends the request that `build_request` builds from the call's number, and awaits the response.
    ///
    /// # Errors
    ///
    /// The status that ended the stream.
    pub(crate) async fn call(&self, build_request: impl FnOnce(u64) -> Q) -> Result<A, Status> {
        let number = self.calls.fetch_add(1, Ordering::Relaxed);
        let (sender, responded) = oneshot::channel();
        let stream = self.register(number, sender);
        let _guard = PendingGuard { pending: Arc::clone(&stream.pending), number };
        // If the stream has ended, its final status arrives as the response.
        let _ = stream.queue.send(build_request(number)).await;
        responded.await.unwrap_or_else(|_| Err(Status::cancelled("call cancelled")))
    }

    /// Registers a call on the current stream, opening a new one if necessary.
    fn register(&self, number: u64, sender: oneshot::Sender<Result<A, Status>>) -> Arc<OpenStream<Q, A>> {
        let mut current = self.stream.lock();
        if let Some(stream) = &*current
            && let Some(pending) = &mut *stream.pending.0.lock()
        {
            pending.insert(number, sender);
            return Arc::clone(stream);
        }
        let stream = Arc::new(self.begin(HashMap::from([(number, sender)])));
        *current = Some(Arc::clone(&stream));
        stream
    }

    fn begin(&self, first: ByNumber<A>) -> OpenStream<Q, A> {
        let (queue, calls) = mpsc::channel(QUEUED_MAX);
        let pending = Arc::new(PendingCalls(Mutex::new(Some(first))));
        let opened = (self.open)(ReceiverStream::new(calls));
        let waiting = Arc::clone(&pending);
        let mut listener = JoinSet::new();
        listener.spawn(async move {
            let end = waiting.listen(opened).await;
            waiting.end(&end);
        });
        OpenStream { queue, pending, _listener: listener }
    }
}

impl<A: NumberedResponse> PendingCalls<A> {
    /// Dispatches responses to pending calls, and returns the status that ended the stream.
    async fn listen(&self, opened: Opened<A>) -> Status {
        let mut responses = match opened.await {
            Ok(responses) => responses,
            Err(status) => return status,
        };
        while let Some(response) = responses.next().await {
            match response {
                Ok(response) => {
                    let pending = self.0.lock().as_mut().and_then(|all| all.remove(&response.number()));
                    // A late response has no receiver.
                    if let Some(pending) = pending {
                        drop(pending.send(Ok(response)));
                    }
                }
                Err(status) => return status,
            }
        }
        Status::unavailable("the peer closed the stream")
    }

    fn end(&self, status: &Status) {
        let left = self.0.lock().take();
        for pending in left.into_iter().flatten().map(|(_, pending)| pending) {
            drop(pending.send(Err(status.clone())));
        }
    }
}

impl<A> Drop for PendingGuard<A> {
    fn drop(&mut self) {
        if let Some(pending) = &mut *self.pending.0.lock() {
            pending.remove(&self.number);
        }
    }
}

/// The server side: responds to the calls of a request stream until the client closes it or this process shuts down.
pub(crate) fn serve_multiplexed<Q, A, F, O>(context: &Context, calls: Streamed<Q>, handler: F) -> Streamed<A>
where
    Q: Send + 'static,
    A: NumberedResponse,
    F: Fn(Q) -> O + Send + 'static,
    O: Future<Output = Result<A, Status>> + Send + 'static,
{
    Streamed::new(serve_calls(calls.take_until(context.shutdown()), handler))
}

fn serve_calls<Q, A, F, O>(
    calls: impl Stream<Item = Result<Q, Status>> + Send + 'static,
    handler: F,
) -> impl Stream<Item = Result<A, Status>> + Send + 'static
where
    Q: Send + 'static,
    A: NumberedResponse,
    F: Fn(Q) -> O + Send + 'static,
    O: Future<Output = Result<A, Status>> + Send + 'static,
{
    let responses = calls.map(move |call| match call {
        Ok(call) => handler(call).left_future(),
        Err(status) => future::ready(Err(status)).right_future(),
    });
    responses.buffer_unordered(CONCURRENT_CALLS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    impl NumberedResponse for (u64, &'static str) {
        fn number(&self) -> u64 {
            self.0
        }
    }

    type Message = (u64, &'static str);

    /// Returns a multiplexer to an echo server that never responds to "silence" and ends the stream on "end".
    fn echo(opened: &Arc<AtomicU64>) -> Multiplexer<Message, Message> {
        let opened = Arc::clone(opened);
        Multiplexer::new(move |calls| {
            opened.fetch_add(1, Ordering::Relaxed);
            let responses = serve_calls(calls.map(Ok), |call: Message| async move {
                match call.1 {
                    "silence" => future::pending().await,
                    "end" => Err(Status::unavailable("end requested")),
                    _ => Ok(call),
                }
            });
            future::ready(Ok(Streamed::new(responses)))
        })
    }

    #[tokio::test]
    async fn pending_call_does_not_block_others() {
        let opened = Arc::<AtomicU64>::default();
        let exchange = echo(&opened);
        let silent = exchange.call(|number| (number, "silence"));
        let calls = ["a", "b", "c"].map(|word| exchange.call(move |number| (number, word)));
        let all = async {
            let responses = future::join_all(calls).await;
            responses.into_iter().map(|response| response.expect("a response").1).collect::<Vec<_>>()
        };
        tokio::select! {
            biased;
            _ = silent => panic!("the pending call completed"),
            received = all => assert_eq!(received, ["a", "b", "c"]),
        }
        assert_eq!(opened.load(Ordering::Relaxed), 1);
        let stream = exchange.stream.lock().clone().expect("a stream");
        assert!(
            stream.pending.0.lock().as_ref().is_some_and(HashMap::is_empty),
            "cancelled call is still registered"
        );
    }

    #[tokio::test]
    async fn stream_end_fails_pending_calls_and_next_call_reopens() {
        let opened = Arc::<AtomicU64>::default();
        let exchange = echo(&opened);
        let (silent, end) = tokio::join!(
            exchange.call(|number| (number, "silence")),
            exchange.call(|number| (number, "end"))
        );
        let codes = [silent, end].map(|response| response.expect_err("no response").code());
        assert_eq!(codes, [tonic::Code::Unavailable; 2]);
        let again = exchange.call(|number| (number, "again")).await;
        assert_eq!(again.expect("a response").1, "again");
        assert_eq!(opened.load(Ordering::Relaxed), 2);
    }
}
