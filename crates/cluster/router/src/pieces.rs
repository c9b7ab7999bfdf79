//! How requests for message records and for content are cut into [pieces](crate::read_ahead).

use std::sync::Arc;

use futures::future::{self, BoxFuture};
use futures::{FutureExt, StreamExt, TryStreamExt};
use mailstore::ids::{MailboxId, Uid};
use mailstore::ports::Caller;
use mailstore::query::{ContentChunk, ContentRange, FetchedMessage, MessageParts};
use mailstore::{Rejection, StoreError, UidSet};

use crate::hedge::{PermittedRead, hedged_content};
use crate::lanes::Work;
use crate::read_ahead::{Items, PIECE_BYTES_MIN, Pieces};
use crate::resume::{RemainingRanges, resumed_content, resumed_messages, uids_after};
use crate::router::Router;

/// The memory of one message's record, and the estimate for its summary until some have arrived.
const RECORD_BYTES: u64 = size_of::<FetchedMessage>() as u64;
const SUMMARY_BYTES: u64 = 1536;
/// After a piece without any message, the next spans this many times as many UIDs.
const GAP_GROWTH: u64 = 256;
/// Pieces end where a stored chunk ends, so that it can travel compressed.
const CHUNK_BYTES: u64 = mailstore::chunks::CHUNK_BYTES as u64;

/// The mailbox that a session reads.
#[derive(Clone)]
pub(crate) struct Origin {
    pub(crate) router: Router,
    pub(crate) caller: Caller,
    pub(crate) mailbox: MailboxId,
}

impl Origin {
    /// Returns the size of the next piece. A busy node gets small ones, so that an account holds its place in the download lane only briefly.
    fn piece_bytes(&self, wanted: u64) -> u64 {
        if wanted > PIECE_BYTES_MIN && self.router.lanes_of(self.caller.owner).is_busy() {
            PIECE_BYTES_MIN
        } else {
            wanted
        }
    }

    /// Waits for the account's place in the download lane, and opens a piece of a response that has this many bytes left. The place
    /// is held until the piece is dropped.
    fn in_turn<T: Send + 'static>(
        &self,
        remaining_bytes: u64,
        open: BoxFuture<'static, Result<Items<T>, StoreError>>,
    ) -> BoxFuture<'static, Result<Items<T>, StoreError>> {
        let work = if remaining_bytes > PIECE_BYTES_MIN { Work::Download } else { Work::ShortRead };
        let lanes = self.router.lanes_of(self.caller.owner);
        let account = self.caller.actor;
        let deadline = self.router.attempts().deadline();
        Box::pin(async move {
            let place = lanes.enter(work, account, deadline).await;
            Ok(open
                .await?
                .inspect(move |_| {
                    let _held = &place;
                })
                .boxed())
        })
    }
}

/// A request for message records.
#[derive(Clone)]
pub(crate) struct MessagePieces {
    origin: Origin,
    uids: UidSet,
    parts: MessageParts,
    message_bytes: u64,
    /// The number of UIDs that are requested for each expected message.
    spread: u64,
    /// The last UID of the open piece.
    piece_end: Option<Uid>,
}

impl MessagePieces {
    pub(crate) fn new(origin: Origin, uids: UidSet, parts: MessageParts) -> Self {
        Self {
            origin,
            uids,
            parts,
            message_bytes: RECORD_BYTES + u64::from(parts.summary) * SUMMARY_BYTES,
            spread: 1,
            piece_end: None,
        }
    }
}

impl Pieces for MessagePieces {
    type Item = Vec<FetchedMessage>;

    fn size_of(batch: &Self::Item) -> u64 {
        let summaries = batch.iter().filter_map(|message| message.summary.as_ref());
        batch.len() as u64 * RECORD_BYTES + summaries.map(|summary| summary.len() as u64).sum::<u64>()
    }

    fn remaining_bytes(&self) -> u64 {
        self.uids.len().saturating_mul(self.message_bytes)
    }

    fn open_piece(&mut self, bytes: u64) -> BoxFuture<'static, Result<Items<Self::Item>, StoreError>> {
        let count = self.origin.piece_bytes(bytes).div_ceil(self.message_bytes).saturating_mul(self.spread);
        let uids = first_uids(&self.uids, count);
        self.piece_end = uids.last();
        self.spread = self.spread.saturating_mul(GAP_GROWTH);
        self.origin
            .in_turn(self.remaining_bytes(), resumed_messages(self.origin.clone(), uids, self.parts).boxed())
    }

    fn advance(&mut self, batch: &Self::Item) {
        let Some(last) = batch.last() else { return };
        self.uids = uids_after(&self.uids, last.record.uid);
        self.message_bytes = Self::size_of(batch) / batch.len() as u64;
        self.spread = 1;
    }

    fn close_piece(&mut self) {
        if let Some(end) = self.piece_end {
            self.uids = uids_after(&self.uids, end);
        }
    }
}

fn first_uids(uids: &UidSet, mut count: u64) -> UidSet {
    let mut taken = UidSet::new();
    for (first, last) in uids.ranges() {
        let Some(more) = count.checked_sub(1) else { break };
        let end = u32::try_from(u64::from(first.get()).saturating_add(more)).ok();
        let end = end.and_then(Uid::new).map_or(last, |end| end.min(last));
        taken.insert_range(first, end);
        count = more - u64::from(end.get() - first.get());
    }
    taken
}

/// A request for ranges of content.
#[derive(Clone)]
pub(crate) struct ContentPieces {
    origin: Origin,
    /// Without a permit, only the leader serves the content.
    permit: Option<Arc<PermittedRead>>,
    remaining: RemainingRanges,
    /// Whether a part of the first range has arrived.
    is_within_range: bool,
}

impl ContentPieces {
    pub(crate) fn new(origin: Origin, permit: Option<PermittedRead>, ranges: Vec<ContentRange>) -> Self {
        Self {
            origin,
            permit: permit.map(Arc::new),
            remaining: RemainingRanges { first: 0, ranges },
            is_within_range: false,
        }
    }
}

impl Pieces for ContentPieces {
    type Item = ContentChunk;

    fn size_of(chunk: &ContentChunk) -> u64 {
        (size_of::<ContentChunk>() + chunk.bytes.len()) as u64
    }

    fn remaining_bytes(&self) -> u64 {
        self.remaining.ranges.iter().map(range_bytes).sum()
    }

    fn open_piece(&mut self, bytes: u64) -> BoxFuture<'static, Result<Items<ContentChunk>, StoreError>> {
        let (piece, cut) = first_ranges(&self.remaining, self.origin.piece_bytes(bytes));
        let mut seams = Seams { continued: self.is_within_range.then_some(piece.first), cut };
        let origin = self.origin.clone();
        let permit = self.permit.clone();
        let open = Box::pin(async move {
            let chunks = match permit {
                Some(permit) => hedged_content(origin, permit, piece),
                None => resumed_content(origin, piece).await?,
            };
            Ok(chunks.and_then(move |chunk| future::ready(seams.join(chunk))).boxed())
        });
        self.origin.in_turn(self.remaining_bytes(), open)
    }

    fn advance(&mut self, chunk: &ContentChunk) {
        self.remaining.advance(chunk);
        self.is_within_range = !chunk.last;
    }
}

/// Even an empty range has a chunk.
fn range_bytes(range: &ContentRange) -> u64 {
    u64::from(range.length).max(1)
}

/// A range that goes on in the next piece.
#[derive(Clone, Copy)]
struct Cut {
    range: u32,
    /// The range's bytes in this piece that have not arrived yet.
    bytes: u64,
}

fn first_ranges(remaining: &RemainingRanges, mut bytes: u64) -> (RemainingRanges, Option<Cut>) {
    let mut ranges = Vec::new();
    let mut cut = None;
    for (range, index) in remaining.ranges.iter().zip(remaining.first..) {
        if bytes == 0 {
            break;
        }
        let offset = u64::from(range.offset);
        let fitting = (offset + bytes).next_multiple_of(CHUNK_BYTES) - offset;
        let length = u32::try_from(fitting).map_or(range.length, |fitting| fitting.min(range.length));
        cut = (length < range.length).then_some(Cut { range: index, bytes: u64::from(length) });
        ranges.push(ContentRange { length, ..*range });
        bytes = bytes.saturating_sub(range_bytes(range));
    }
    let first = remaining.first;
    (RemainingRanges { first, ranges }, cut)
}

/// Rejoins a range that was cut between two pieces, so that the consumer sees it as one.
struct Seams {
    /// The range that began in an earlier piece.
    continued: Option<u32>,
    cut: Option<Cut>,
}

impl Seams {
    fn join(&mut self, mut chunk: ContentChunk) -> Result<ContentChunk, StoreError> {
        if chunk.missing && self.continued == Some(chunk.range) {
            // The part that has arrived must not pass for the whole range.
            return Err(Rejection::NoSuchMessage.into());
        }
        if let Some(cut) = self.cut.as_mut().filter(|cut| cut.range == chunk.range) {
            cut.bytes = cut.bytes.saturating_sub(chunk.bytes.len() as u64);
            // With fewer bytes than requested, the message itself has ended.
            chunk.last &= cut.bytes > 0;
        }
        Ok(chunk)
    }
}
