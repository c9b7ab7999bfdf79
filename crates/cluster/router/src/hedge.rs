//! Hedged content reads.
//!
//! The content behind a permit is immutable, so any replica can serve it. The nearest replica is asked first; if it is
//! slow, another is asked too and the first response wins. If no replica serves the permit, the read falls back to the
//! leader, which fetches missing blobs, under the normal retry policy.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, try_unfold};
use futures::{FutureExt, StreamExt};
use mailstore::ports::BoxStream;
use mailstore::query::{ContentChunk, ReadPermit};
use mailstore::{Rejection, StoreError};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::pieces::Origin;
use crate::resume::{RemainingRanges, resumed_content};
use crate::router::name_destination;

/// Delay before a hedged request: the time that a read takes when the disk is not busy.
const HEDGE_AFTER: Duration = Duration::from_millis(50);
/// Delay before a hedged request while the [`HedgeBudget`] is spent.
const HEDGE_WITHOUT_BUDGET_AFTER: Duration = Duration::from_secs(2);
/// The budget allows one useless hedged request for this many reads. The second constant bounds its credit and its debt.
const READS_PER_HEDGE: i32 = 10;
const HEDGE_CREDIT_MAX: i32 = 20 * READS_PER_HEDGE;

/// How long to wait for stalled replicas when none is left to try.
const STALL_MAX: Duration = Duration::from_secs(10);

const LOST: StoreError = StoreError::Rejected(Rejection::ContentLost);

type Chunks = BoxStream<Result<ContentChunk, StoreError>>;

/// Limits the hedged requests that lose their race. When all replicas are slow, they would triple the load.
pub(crate) struct HedgeBudget(AtomicI32);

impl Default for HedgeBudget {
    fn default() -> Self {
        Self(AtomicI32::new(HEDGE_CREDIT_MAX))
    }
}

impl HedgeBudget {
    fn add(&self, credit: i32) {
        let added = |old: i32| (old + credit).clamp(-HEDGE_CREDIT_MAX, HEDGE_CREDIT_MAX);
        self.0.update(Ordering::Relaxed, Ordering::Relaxed, added);
    }

    fn is_spent(&self) -> bool {
        self.0.load(Ordering::Relaxed) <= 0
    }
}

/// What the pieces of one read share.
pub(crate) struct PermittedRead {
    permit: ReadPermit,
    /// Who served the last piece, and is asked first for the next.
    server: Mutex<Option<Server>>,
    /// Whether the leader has failed to read offloaded mail.
    reads_bucket: AtomicBool,
}

#[derive(Clone, PartialEq, Eq)]
enum Server {
    Replica(Arc<str>),
    /// The leader, without the permit, which may have expired.
    Leader,
}

impl PermittedRead {
    pub(crate) fn new(permit: ReadPermit) -> Self {
        Self {
            permit: ReadPermit { accepts_packed: true, ..permit },
            server: Mutex::default(),
            reads_bucket: AtomicBool::new(false),
        }
    }
}

/// Opens a content stream served by any replica.
pub(crate) fn hedged_content(origin: Origin, read: Arc<PermittedRead>, remaining: RemainingRanges) -> Chunks {
    let router = &origin.router;
    router.hedges().add(1);
    let mut untried = router.nearest_last(router.group_at(origin.caller.owner));
    match &*read.server.lock() {
        Some(Server::Replica(last)) => untried.sort_by_key(|name| **name == **last),
        Some(Server::Leader) => untried.clear(),
        None => {}
    }
    let reader = HedgedReader { origin, read, remaining, untried, source: None };
    let chunks = try_unfold(reader, |mut reader| async move {
        let chunk = reader.next().await?;
        Ok(chunk.map(|chunk| (chunk, reader)))
    });
    chunks.boxed()
}

struct HedgedReader {
    origin: Origin,
    read: Arc<PermittedRead>,
    remaining: RemainingRanges,
    /// Replicas not tried yet, nearest last.
    untried: Vec<String>,
    source: Option<Source>,
}

/// One server's stream, whose range indexes are relative to `base`.
struct Source {
    server: Server,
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
        // The leader's result is final.
        let given = match self.source.as_ref().map(|source| &source.server) {
            Some(Server::Leader) => None,
            Some(Server::Replica(_)) | None => self.race().await,
        };
        let given = match given {
            Some(given) => given,
            None => self.ask_leader().await,
        };
        let (chunk, source) = match given {
            Err(StoreError::OffloadUnavailable) if !self.read.reads_bucket.load(Ordering::Relaxed) => {
                self.ask_followers_for_bucket().await?
            }
            given => given?,
        };
        self.remaining.advance(&chunk);
        *self.read.server.lock() = Some(source.server.clone());
        self.source = Some(source);
        Ok(Some(chunk))
    }

    /// Lets every replica try the bucket, since the leader may be the only one that cannot reach it.
    async fn ask_followers_for_bucket(&mut self) -> NextChunk {
        let router = &self.origin.router;
        self.untried = router.nearest_last(router.group_at(self.origin.caller.owner));
        let is_alone = self.untried.len() < 2;
        self.read.reads_bucket.store(!is_alone, Ordering::Relaxed);
        let given = if is_alone { None } else { self.race().await };
        given.unwrap_or(Err(StoreError::OffloadUnavailable))
    }

    /// Returns the next chunk from the fastest replica, or `None` if all fail. While only the leader reads offloaded mail, its
    /// failure ends the race.
    async fn race(&mut self) -> Option<NextChunk> {
        let first = match self.source.take() {
            Some(source) => next_chunk(source).boxed(),
            None => self.ask_another()?,
        };
        // Each request is marked with whether it is a hedge.
        let marked = |request: BoxFuture<'static, NextChunk>, is_hedge: bool| {
            request.map(move |next| (next, is_hedge))
        };
        let mut running: FuturesUnordered<_> = [marked(first, false)].into_iter().collect();
        let began = Instant::now();
        loop {
            match tokio::time::timeout(HEDGE_AFTER, running.next()).await {
                Ok(Some((Err(StoreError::OffloadUnavailable), _)))
                    if !self.read.reads_bucket.load(Ordering::Relaxed) =>
                {
                    return Some(Err(StoreError::OffloadUnavailable));
                }
                Ok(Some((given @ (Ok(_) | Err(LOST)), is_hedge))) => {
                    if !is_hedge && !running.is_empty() {
                        self.origin.router.hedges().add(-READS_PER_HEDGE);
                    }
                    return Some(given);
                }
                Ok(Some((Err(error), _))) => {
                    tracing::debug!(%error, "failed to read content from a replica");
                    if running.is_empty() {
                        running.push(marked(self.ask_another()?, false));
                    }
                }
                Ok(None) => running.push(marked(self.ask_another()?, false)),
                Err(_)
                    if self.origin.router.hedges().is_spent()
                        && began.elapsed() < HEDGE_WITHOUT_BUDGET_AFTER => {}
                Err(_) => match self.ask_another() {
                    Some(asked) => running.push(marked(asked, true)),
                    None if began.elapsed() >= STALL_MAX => return None,
                    None => {}
                },
            }
        }
    }

    /// Requests the remaining ranges from the next replica.
    fn ask_another(&mut self) -> Option<BoxFuture<'static, NextChunk>> {
        let Origin { router, caller, mailbox } = self.origin.clone();
        let (name, node) = loop {
            let name = self.untried.pop()?;
            if let Some(node) = router.node(&name) {
                break (name, node);
            }
        };
        name_destination(&name, router.group_at(caller.owner));
        let timed = router.time(&name);
        let permit = ReadPermit {
            reads_bucket: self.read.reads_bucket.load(Ordering::Relaxed),
            ..self.read.permit.clone()
        };
        let RemainingRanges { first: base, ranges } = self.remaining.clone();
        let asking = async move {
            let _timed = timed;
            let stream = node.content_by_permit(&caller, mailbox, permit, ranges).await?;
            let server = Server::Replica(name.into());
            next_chunk(Source { server, stream, base }).await
        };
        Some(asking.boxed())
    }

    async fn ask_leader(&mut self) -> NextChunk {
        let mut source = match self.source.take() {
            Some(source) => source,
            None => {
                let opened = resumed_content(self.origin.clone(), self.remaining.clone()).await;
                Source {
                    server: Server::Leader,
                    stream: opened.map_err(|error| self.map_leader_error(error))?,
                    base: 0,
                }
            }
        };
        match source.stream.next().await {
            Some(Ok(chunk)) => Ok((chunk, source)),
            Some(Err(error)) => Err(error),
            None => Err(StoreError::unavailable("content stream ended early")),
        }
    }

    /// Maps the leader's rejection for another user's mailbox. The leader requires the right to read the whole mailbox,
    /// which a URLAUTH caller lacks: their permit covers one message.
    fn map_leader_error(&self, error: StoreError) -> StoreError {
        match error {
            StoreError::Rejected(_)
                if error != LOST && self.origin.caller.owner != self.origin.caller.actor =>
            {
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
