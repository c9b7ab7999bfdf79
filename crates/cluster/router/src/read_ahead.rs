//! Reads long responses in pieces, so that a slow client holds nothing that others need.
//!
//! A stream from a storage node that is not read keeps its share of the connection's flow-control window, and on the node its
//! buffers and its turn for a thread. Each piece is therefore a call of its own, which is drained into memory at once. The next
//! is requested when the consumer has taken half of it. Pieces grow for a fast consumer, with memory that is lent for a short
//! time: what a stalled consumer does not take is discarded, and read again when it goes on.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, TryFutureExt};
use mailstore::StoreError;
use mailstore::ports::BoxStream;
use throttle::{Wait, WaitLog};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tracing::Instrument;

/// The sizes of the smallest piece, which needs none of the shared memory, of the first piece, and of the largest.
pub(crate) const PIECE_BYTES_MIN: u64 = 128 * 1024;
const FIRST_PIECE_BYTES: u64 = 1024 * 1024;
const PIECE_BYTES_MAX: u64 = 2 * 1024 * 1024;
/// Items are passed to the consumer in batches of about this size.
const BATCH_BYTES: u64 = 32 * 1024;
/// The next piece is half as large if the consumer took longer than this for the last.
const FAST_CONSUMER_MAX: Duration = Duration::from_millis(100);
/// Pieces double once the consumer has been fast for this much. Less fits into the buffers of a slow client's connection.
const FAST_BYTES_MIN: u64 = 512 * 1024;
/// How long items wait for the consumer before they are discarded: in the shared memory, and in a piece that needs none.
const LOAN_TIME_MAX: Duration = Duration::from_secs(1);
const HOLD_TIME_MAX: Duration = Duration::from_secs(10);

pub(crate) type Items<T> = BoxStream<Result<T, StoreError>>;

/// What remains of a request whose response can be read in pieces.
pub(crate) trait Pieces: Clone + Send + 'static {
    type Item: Send + 'static;

    /// Returns about how much memory an item takes.
    fn size_of(item: &Self::Item) -> u64;

    /// Returns about how much memory the remaining items take; 0 only if none remains.
    fn remaining_bytes(&self) -> u64;

    /// Requests about this many bytes from the front.
    fn open_piece(&mut self, bytes: u64) -> BoxFuture<'static, Result<Items<Self::Item>, StoreError>>;

    /// Removes everything up to and including this item.
    fn advance(&mut self, item: &Self::Item);

    /// Removes the rest of the last piece, which has ended without more items.
    fn close_piece(&mut self) {}
}

/// The memory that all reads of a router share for their large pieces.
#[derive(Clone)]
pub(crate) struct ReadAhead {
    /// One permit for each KiB.
    memory: Arc<Semaphore>,
    pub(crate) waits: WaitLog,
}

/// What a stream yields; `None` is its end.
type Next<T> = Option<Result<T, StoreError>>;
type Batch<T> = VecDeque<Next<T>>;

impl ReadAhead {
    pub(crate) fn new(bytes: u64) -> Self {
        Self {
            memory: Arc::new(Semaphore::new(usize::try_from(bytes / 1024).unwrap_or(0))),
            waits: WaitLog::default(),
        }
    }

    /// Returns the response to a request.
    ///
    /// # Errors
    /// If the first piece cannot be opened.
    pub(crate) async fn read<P: Pieces>(&self, request: P) -> Result<Items<P::Item>, StoreError> {
        let bytes = request.remaining_bytes();
        let mut reader = Reader::new(self, request.clone(), bytes.min(FIRST_PIECE_BYTES));
        let piece = reader.rest.open_piece(reader.piece_bytes).await?;
        let mut consumer = Consumer { shared: self.clone(), rest: request, ready: Batch::new(), task: None };
        if bytes <= PIECE_BYTES_MIN {
            // Most responses are this short, and not worth a task.
            reader.drain(piece, None).await;
            consumer.ready = reader.queue;
        } else {
            consumer.task = Some(reader.spawn(piece));
        }
        let items = futures::stream::unfold(consumer, |mut consumer| async move {
            let item = consumer.next().await?;
            Some((item, consumer))
        });
        Ok(items.fuse().boxed())
    }
}

/// The side that goes at the client's pace.
struct Consumer<P: Pieces> {
    shared: ReadAhead,
    /// What the consumer has not returned yet.
    rest: P,
    ready: Batch<P::Item>,
    task: Option<ReaderTask<P::Item>>,
}

struct ReaderTask<T> {
    batches: mpsc::Receiver<Batch<T>>,
    /// Aborted on drop.
    _task: JoinSet<()>,
}

impl<P: Pieces> Consumer<P> {
    async fn next(&mut self) -> Next<P::Item> {
        loop {
            if let Some(next) = self.ready.pop_front() {
                if let Some(Ok(item)) = &next {
                    self.rest.advance(item);
                }
                return next;
            }
            if let Some(task) = &mut self.task
                && let Some(batch) = task.batches.recv().await
            {
                self.ready = batch;
                continue;
            }
            if self.rest.remaining_bytes() == 0 {
                return None;
            }
            let mut reader = Reader::new(&self.shared, self.rest.clone(), PIECE_BYTES_MIN);
            let piece = reader.next_piece();
            self.task = Some(reader.spawn(piece));
        }
    }
}

/// The side that goes at the storage's pace.
struct Reader<P: Pieces> {
    shared: ReadAhead,
    /// What the reader has not received yet.
    rest: P,
    queue: Batch<P::Item>,
    queued_bytes: u64,
    piece_bytes: u64,
    loan: Option<OwnedSemaphorePermit>,
    is_finished: bool,
}

impl<P: Pieces> Reader<P> {
    fn new(shared: &ReadAhead, rest: P, piece_bytes: u64) -> Self {
        let mut reader = Self {
            shared: shared.clone(),
            rest,
            queue: Batch::new(),
            queued_bytes: 0,
            piece_bytes: PIECE_BYTES_MIN,
            loan: None,
            is_finished: false,
        };
        reader.resize(piece_bytes);
        reader
    }

    fn spawn(self, piece: Items<P::Item>) -> ReaderTask<P::Item> {
        let (sender, batches) = mpsc::channel(1);
        let mut task = JoinSet::new();
        task.spawn(self.run(piece, sender).in_current_span());
        ReaderTask { batches, _task: task }
    }

    /// Reads pieces until the response has ended or the consumer stalls.
    async fn run(mut self, mut piece: Items<P::Item>, consumer: mpsc::Sender<Batch<P::Item>>) {
        let mut fast_bytes = 0;
        loop {
            self.drain(piece, Some(&consumer)).await;
            let drained = Instant::now();
            let deadline = drained + self.loan.as_ref().map_or(HOLD_TIME_MAX, |_| LOAN_TIME_MAX);
            while self.queued_bytes > self.piece_bytes / 2 || (self.is_finished && !self.queue.is_empty()) {
                match timeout_at(deadline, consumer.reserve()).await {
                    Ok(Ok(slot)) => slot.send(self.take_batch()),
                    Ok(Err(_)) | Err(_) => return,
                }
            }
            if self.is_finished {
                return;
            }
            fast_bytes =
                if drained.elapsed() < FAST_CONSUMER_MAX { fast_bytes + self.piece_bytes } else { 0 };
            self.resize(match fast_bytes {
                0 => self.piece_bytes / 2,
                1..FAST_BYTES_MIN => self.piece_bytes,
                FAST_BYTES_MIN.. => self.piece_bytes * 2,
            });
            piece = self.next_piece();
        }
    }

    fn next_piece(&mut self) -> Items<P::Item> {
        self.rest.open_piece(self.piece_bytes).try_flatten_stream().boxed()
    }

    /// Moves a piece to the queue without ever waiting for the consumer, who gets whatever it takes meanwhile.
    async fn drain(&mut self, mut piece: Items<P::Item>, consumer: Option<&mpsc::Sender<Batch<P::Item>>>) {
        let waits = self.shared.waits.clone();
        let began = Instant::now();
        let mut received = 0;
        let receive = async {
            // The size of a piece is an estimate. What is cut off here becomes part of the next.
            while received <= 2 * self.piece_bytes {
                let slot = async { consumer?.reserve().await.ok() };
                let next = tokio::select! {
                    biased;
                    Some(slot) = slot, if !self.queue.is_empty() => {
                        slot.send(self.take_batch());
                        continue;
                    }
                    next = piece.next() => next,
                };
                let Some(item) = next.transpose()? else {
                    self.rest.close_piece();
                    break;
                };
                let bytes = P::size_of(&item);
                received += bytes;
                self.queued_bytes += bytes;
                self.rest.advance(&item);
                self.queue.push_back(Some(Ok(item)));
            }
            Ok::<_, StoreError>(())
        };
        let outcome = waits.watch(receive).await;
        self.is_finished = outcome.is_err() || self.rest.remaining_bytes() == 0;
        if let Err(error) = outcome {
            if began.elapsed() >= WaitLog::LONG {
                waits.record(Wait::TimedOut);
            }
            self.queue.push_back(Some(Err(error)));
        }
        if self.is_finished {
            self.queue.push_back(None);
        }
    }

    fn take_batch(&mut self) -> Batch<P::Item> {
        let mut batch = Batch::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(next) = self.queue.pop_front()
        {
            bytes += next.iter().flatten().map(P::size_of).sum::<u64>();
            batch.push_back(next);
        }
        self.queued_bytes -= bytes;
        batch
    }

    /// Borrows the memory for one and a half pieces, but at most half of what is free.
    fn resize(&mut self, wanted: u64) {
        self.loan = None;
        let free = self.shared.memory.available_permits() as u64 * 1024;
        let bytes = wanted.min(PIECE_BYTES_MAX).min(free / 3);
        if bytes > PIECE_BYTES_MIN
            && let Ok(permits) = u32::try_from(bytes * 3 / 2 / 1024)
        {
            self.loan = Arc::clone(&self.shared.memory).try_acquire_many_owned(permits).ok();
        }
        self.piece_bytes = self.loan.as_ref().map_or(PIECE_BYTES_MIN, |_| bytes);
    }
}

#[cfg(test)]
mod tests;
