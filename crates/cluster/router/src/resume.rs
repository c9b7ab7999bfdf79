//! Streams that resume on another node after a failure.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::try_unfold;
use mailstore::ids::Uid;
use mailstore::ports::BoxStream;
use mailstore::query::{ContentChunk, ContentRange, FetchedMessage, MessageParts};
use mailstore::{StoreError, UidSet};

use crate::pieces::Origin;
use crate::retry::{Attempts, should_retry};

/// Timeout for the next item, after which the node is considered lost.
const ITEM_TIMEOUT: Duration = Duration::from_secs(10);

type Batches = BoxStream<Result<Vec<FetchedMessage>, StoreError>>;
type Chunks = BoxStream<Result<ContentChunk, StoreError>>;

/// A stream's request and its progress.
struct Source<Q> {
    origin: Origin,
    remaining: Q,
    /// Created on a failure and cleared on progress, so that each failure has the whole deadline.
    attempts: Option<Attempts>,
}

impl<Q> Source<Q> {
    fn new(origin: Origin, remaining: Q) -> Self {
        Self { origin, remaining, attempts: None }
    }

    /// Handles a stream failure. The first failure after progress is retried without backoff.
    ///
    /// # Errors
    /// When the failure is permanent or the deadline has passed.
    async fn on_failure(&mut self, error: StoreError) -> Result<(), StoreError> {
        if !should_retry(&error) {
            return Err(error);
        }
        tracing::debug!(%error, "stream failed; reopening it");
        match &mut self.attempts {
            Some(attempts) => attempts.pause(self.origin.router.jitter()).await,
            None => {
                self.attempts = Some(self.origin.router.attempts().of_session(self.origin.caller.session));
                Ok(())
            }
        }
    }
}

/// Waits for the next item, with a timeout.
async fn next<T>(stream: &mut BoxStream<Result<T, StoreError>>) -> Option<Result<T, StoreError>> {
    match tokio::time::timeout(ITEM_TIMEOUT, stream.next()).await {
        Ok(item) => item,
        Err(_) => Some(Err(StoreError::unavailable("the storage node stalled"))),
    }
}

/// Opens a message stream that resumes after the last message received if its node fails.
pub(crate) async fn resumed_messages(
    origin: Origin,
    uids: UidSet,
    parts: MessageParts,
) -> Result<Batches, StoreError> {
    let mut source = Source::new(origin, uids);
    let stream = source.open(parts).await?;
    let batches = try_unfold((source, stream), move |(mut source, mut stream)| async move {
        loop {
            match next(&mut stream).await {
                None => return Ok(None),
                Some(Ok(batch)) => {
                    source.advance(&batch);
                    return Ok(Some((batch, (source, stream))));
                }
                Some(Err(error)) => {
                    source.on_failure(error).await?;
                    stream = source.open(parts).await?;
                }
            }
        }
    });
    Ok(batches.boxed())
}

impl Source<UidSet> {
    async fn open(&mut self, parts: MessageParts) -> Result<Batches, StoreError> {
        let attempts = self
            .attempts
            .get_or_insert_with(|| self.origin.router.attempts().of_session(self.origin.caller.session));
        let caller = &self.origin.caller;
        let mailbox = self.origin.mailbox;
        let remaining = &self.remaining;
        self.origin
            .router
            .at_leader_within(attempts, caller.owner, |node| async move {
                node.messages(caller, mailbox, remaining.clone(), parts).await
            })
            .await
    }

    fn advance(&mut self, batch: &[FetchedMessage]) {
        let Some(last) = batch.last() else { return };
        self.attempts = None;
        self.remaining = uids_after(&self.remaining, last.record.uid);
    }
}

pub(crate) fn uids_after(uids: &UidSet, last: Uid) -> UidSet {
    uids.difference(&UidSet::range(Uid::MIN, last))
}

/// The ranges not yet received, and the index of the first one in the original request.
#[derive(Clone)]
pub(crate) struct RemainingRanges {
    pub(crate) first: u32,
    pub(crate) ranges: Vec<ContentRange>,
}

impl RemainingRanges {
    /// Consumes a chunk, whose range index refers to the original request.
    pub(crate) fn advance(&mut self, chunk: &ContentChunk) {
        let done = chunk.range.saturating_sub(self.first) as usize + usize::from(chunk.last);
        self.ranges.drain(..done.min(self.ranges.len()));
        self.first = chunk.range + u32::from(chunk.last);
        if !chunk.last
            && let (Some(range), Ok(length)) = (self.ranges.first_mut(), u32::try_from(chunk.bytes.len()))
        {
            range.offset = range.offset.saturating_add(length);
            range.length = range.length.saturating_sub(length);
        }
    }
}

/// Opens a content stream that resumes after the last byte received if its node fails. Range indexes continue from
/// `ranges.first`.
pub(crate) async fn resumed_content(origin: Origin, ranges: RemainingRanges) -> Result<Chunks, StoreError> {
    let mut source = Source::new(origin, ranges);
    let base = source.remaining.first;
    let stream = source.open().await?;
    let chunks = try_unfold((source, stream, base), |(mut source, mut stream, mut base)| async move {
        loop {
            let error = match next(&mut stream).await {
                None if source.remaining.ranges.is_empty() => return Ok(None),
                None => StoreError::unavailable("content stream ended early"),
                Some(Ok(mut chunk)) => {
                    chunk.range += base;
                    source.attempts = None;
                    source.remaining.advance(&chunk);
                    return Ok(Some((chunk, (source, stream, base))));
                }
                Some(Err(error)) => error,
            };
            source.on_failure(error).await?;
            base = source.remaining.first;
            stream = source.open().await?;
        }
    });
    Ok(chunks.boxed())
}

impl Source<RemainingRanges> {
    async fn open(&mut self) -> Result<Chunks, StoreError> {
        let attempts = self
            .attempts
            .get_or_insert_with(|| self.origin.router.attempts().of_session(self.origin.caller.session));
        let caller = &self.origin.caller;
        let mailbox = self.origin.mailbox;
        let ranges = &self.remaining.ranges;
        self.origin
            .router
            .at_leader_within(attempts, caller.owner, |node| async move {
                node.content(caller, mailbox, ranges.clone()).await
            })
            .await
    }
}
