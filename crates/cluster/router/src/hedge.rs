//! Hedged content reads.
//!
//! The content behind a ticket is immutable, so any replica can serve it. The nearest replica is asked first; if it is
//! slow, another is asked too and the first response wins. If no replica serves the ticket, the read falls back to the
//! leader, which fetches missing blobs, under the normal retry policy.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, try_unfold};
use futures::{FutureExt, StreamExt};
use mailstore::StoreError;
use mailstore::ids::MailboxId;
use mailstore::ports::{BoxStream, Caller};
use mailstore::query::{ContentChunk, ContentRange, ContentTicket};
use tokio::time::Instant;

use crate::resume::{RemainingRanges, resumed_content};
use crate::router::{Router, name_destination};

/// Delay before a hedged request: the time that a read takes when the disk is not busy.
const HEDGE_AFTER: Duration = Duration::from_millis(50);

/// How long to wait for stalled replicas when none is left to try.
const STALL_MAX: Duration = Duration::from_secs(10);

type Chunks = BoxStream<Result<ContentChunk, StoreError>>;

/// Opens a content stream served by any replica.
pub(crate) fn hedged_content(
    router: Router,
    caller: Caller,
    (mailbox, ticket): (MailboxId, ContentTicket),
    ranges: Vec<ContentRange>,
) -> Chunks {
    let reader = HedgedReader {
        untried: router.nearest_last(router.group_at(caller.owner)),
        router,
        caller,
        mailbox,
        ticket: Arc::new(ContentTicket {
            accepts_packed: true,
            ..ticket
        }),
        remaining: RemainingRanges { first: 0, ranges },
        source: None,
        leader: false,
    };
    let chunks = try_unfold(reader, |mut reader| async move {
        let chunk = reader.next().await?;
        Ok(chunk.map(|chunk| (chunk, reader)))
    });
    chunks.boxed()
}

struct HedgedReader {
    router: Router,
    caller: Caller,
    mailbox: MailboxId,
    ticket: Arc<ContentTicket>,
    remaining: RemainingRanges,
    /// Replicas not tried yet, nearest last.
    untried: Vec<String>,
    source: Option<Source>,
    /// Whether all replicas failed and the source is the leader, whose result is final.
    leader: bool,
}

/// One replica's stream, whose range indexes are relative to `base`.
struct Source {
    stream: Chunks,
    base: u32,
}

/// A replica's next chunk and the rest of its stream.
type NextChunk = Result<(ContentChunk, Source), StoreError>;

impl HedgedReader {
    async fn next(&mut self) -> Result<Option<ContentChunk>, StoreError> {
        if self.remaining.ranges.is_empty() {
            return Ok(None);
        }
        let given = match self.leader {
            true => None,
            false => self.race().await.transpose()?,
        };
        let (chunk, source) = match given {
            Some(given) => given,
            None => self.ask_leader().await?,
        };
        self.remaining.advance(&chunk);
        self.source = Some(source);
        Ok(Some(chunk))
    }

    /// Returns the next chunk from the fastest replica, or `None` if all fail. Only the leader reads offloaded mail, so its failure is final.
    async fn race(&mut self) -> Option<NextChunk> {
        let mut running: FuturesUnordered<BoxFuture<'static, NextChunk>> = FuturesUnordered::new();
        match self.source.take() {
            Some(source) => running.push(next_chunk(source).boxed()),
            None => running.push(self.ask_another()?),
        }
        let until = Instant::now() + STALL_MAX;
        loop {
            match tokio::time::timeout(HEDGE_AFTER, running.next()).await {
                Ok(Some(given @ (Ok(_) | Err(StoreError::OffloadUnavailable)))) => return Some(given),
                Ok(Some(Err(error))) => {
                    tracing::debug!(%error, "failed to read content from a replica");
                    if running.is_empty() {
                        running.push(self.ask_another()?);
                    }
                }
                Ok(None) => running.push(self.ask_another()?),
                Err(_) => match self.ask_another() {
                    Some(asked) => running.push(asked),
                    None if Instant::now() >= until => return None,
                    None => {}
                },
            }
        }
    }

    /// Requests the remaining ranges from the next replica.
    fn ask_another(&mut self) -> Option<BoxFuture<'static, NextChunk>> {
        let (node, timed) = loop {
            let name = self.untried.pop()?;
            if let Some(node) = self.router.node(&name) {
                name_destination(&name, self.router.group_at(self.caller.owner));
                break (node, self.router.time(&name));
            }
        };
        let (caller, ticket) = (self.caller.clone(), ContentTicket::clone(&self.ticket));
        let (mailbox, base) = (self.mailbox, self.remaining.first);
        let ranges = self.remaining.ranges.clone();
        let asking = async move {
            let _timed = timed;
            let stream = node.content_by_ticket(&caller, mailbox, ticket, ranges).await?;
            next_chunk(Source { stream, base }).await
        };
        Some(asking.boxed())
    }

    async fn ask_leader(&mut self) -> NextChunk {
        let mut source = match self.source.take() {
            Some(source) => source,
            None => {
                let (router, caller) = (self.router.clone(), self.caller.clone());
                let (first, ranges) = (self.remaining.first, self.remaining.ranges.clone());
                let remaining = RemainingRanges { first, ranges };
                self.leader = true;
                let opened = resumed_content(router, caller, self.mailbox, remaining).await;
                let stream = opened.map_err(|error| self.map_leader_error(error))?;
                Source { stream, base: 0 }
            }
        };
        match source.stream.next().await {
            Some(Ok(chunk)) => Ok((chunk, source)),
            Some(Err(error)) => Err(error),
            None => Err(StoreError::unavailable("content stream ended early")),
        }
    }

    /// Maps the leader's rejection for another user's mailbox. The leader requires the right to read the whole mailbox,
    /// which a URLAUTH caller lacks: their ticket covers one message.
    fn map_leader_error(&self, error: StoreError) -> StoreError {
        match error {
            StoreError::Rejected(_) if self.caller.owner != self.caller.actor => {
                StoreError::unavailable("no replica could serve the content")
            }
            error => error,
        }
    }
}

async fn next_chunk(mut source: Source) -> NextChunk {
    match source.stream.next().await {
        Some(Ok(chunk)) => {
            let mut chunk = chunk.unpacked().ok_or(StoreError::ContentUnavailable)?;
            chunk.range += source.base;
            Ok((chunk, source))
        }
        Some(Err(error)) => Err(error),
        None => Err(StoreError::unavailable("content stream ended early")),
    }
}
