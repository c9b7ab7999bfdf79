//! Streams byte ranges of messages.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use account_store::{AccountStore, FEW_MESSAGES, Fetched, Owner, TimeSlice};
use bytes::Bytes;
use consensus::CallCost;
use futures::{FutureExt, StreamExt};
use mailstore::ids::{MailboxId, Uid};
use mailstore::message::MessageRecord;
use mailstore::ports::BoxStream;
use mailstore::query::{ContentChunk, ContentRange, PermittedMessage, ReadPermit};
use mailstore::{AccountId, BlobId, GroupId, StoreError, UidSet};
use mailstore_engine::read;
use replicas::independently;

/// Size of one content chunk.
pub const CHUNK_BYTES: u32 = 64 * 1024;
/// About this much is read at once, because handing work to another thread costs nearly as much as reading a chunk.
pub const PORTION_BYTES: u32 = 4 * CHUNK_BYTES;
/// Number of portions that are read concurrently, so that the next is ready when the last has been sent.
const CONCURRENT_PORTIONS: usize = 2;

/// The location of a mailbox.
#[derive(Clone, Copy)]
pub(super) struct MailboxScope {
    pub(super) group: GroupId,
    pub(super) account: AccountId,
    pub(super) mailbox: MailboxId,
}

/// The unread part of a content range, with its message.
#[derive(Clone, Copy)]
pub struct LocatedRange {
    pub index: u32,
    /// `None` if the message no longer exists.
    pub message: Option<PermittedMessage>,
    pub range: ContentRange,
}

/// How a request is served.
#[derive(Clone, Copy)]
struct Policy {
    on_missing: OnMissing,
    accepts_packed: bool,
}

/// Streams byte ranges of messages.
pub(super) async fn content(
    store: AccountStore,
    location: MailboxScope,
    ranges: Vec<ContentRange>,
) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
    let records = records(&store, location, &ranges).await?;
    let located = ranges.into_iter().zip(0_u32..).map(move |(range, index)| LocatedRange {
        index,
        message: records.get(&range.uid).map(PermittedMessage::of),
        range,
    });
    let policy = Policy { on_missing: OnMissing::Fetch, accepts_packed: false };
    Ok(read_all(store, Owner { group: location.group, account: location.account }, located.collect(), policy))
}

/// Streams byte ranges of the messages of a permit, as far as this replica has them.
///
/// # Errors
/// [`StoreError::Unauthorized`] if the permit does not cover a requested message.
pub(super) fn content_of(
    store: AccountStore,
    owner: Owner,
    permit: &ReadPermit,
    ranges: Vec<ContentRange>,
) -> Result<BoxStream<Result<ContentChunk, StoreError>>, StoreError> {
    let messages: HashMap<Uid, PermittedMessage> =
        permit.messages.iter().map(|message| (message.uid, *message)).collect();
    let located = ranges.into_iter().zip(0_u32..).map(|(range, index)| {
        let message = messages.get(&range.uid).copied();
        Ok(LocatedRange { index, message: Some(message.ok_or(StoreError::Unauthorized)?), range })
    });
    let located = located.collect::<Result<_, StoreError>>()?;
    let policy = Policy {
        on_missing: if permit.reads_bucket { OnMissing::ReadBucket } else { OnMissing::Report },
        accepts_packed: permit.accepts_packed,
    };
    Ok(read_all(store, owner, located, policy))
}

/// Reads a few ranges in one time slice, up to the first that this replica cannot read. Chunks may be packed.
pub(super) async fn local_content(
    store: &AccountStore,
    group: GroupId,
    ranges: Vec<(MessageRecord, ContentRange)>,
) -> Vec<ContentChunk> {
    if ranges.is_empty() {
        return Vec::new();
    }
    let located = ranges.into_iter().zip(0_u32..).map(|((record, range), index)| LocatedRange {
        index,
        message: Some(PermittedMessage::of(&record)),
        range,
    });
    let located = located.collect();
    let reader = store.clone();
    let effort = cost_of(&located);
    let policy = Policy { on_missing: OnMissing::Report, accepts_packed: true };
    let parts: Vec<Part> = Portions(located).flatten().collect();
    let read = store.content_pool().run_as(effort, move || read_one_slice(&reader, group, &parts, policy).0);
    let mut chunks = store.read_waits().watch(read).await.unwrap_or_default();
    // The content must end with a whole range. IMAP cannot report a failure within a message, except by disconnecting.
    chunks.truncate(chunks.iter().rposition(|chunk| chunk.last).map_or(0, |last| last + 1));
    chunks
}

/// Returns whether reading the ranges is short or long work. A single chunk counts as short, and is read without changing threads.
fn cost_of(located: &VecDeque<LocatedRange>) -> CallCost {
    let total_bytes: u64 = located.iter().map(|located| u64::from(located.left())).sum();
    if total_bytes <= u64::from(CHUNK_BYTES) { CallCost::Short } else { CallCost::Long }
}

/// Where the reads of a request run.
#[derive(Clone, Copy)]
enum ReadScheduling {
    /// At once, because they are few.
    Direct(CallCost),
    /// In the account's turns at the disk.
    Shared,
}

impl ReadScheduling {
    fn of(located: &VecDeque<LocatedRange>) -> Self {
        let total_bytes: u64 = located.iter().map(|located| u64::from(located.left())).sum();
        let effort = cost_of(located);
        if effort == CallCost::Short
            || (located.len() <= FEW_MESSAGES && total_bytes <= u64::from(PORTION_BYTES))
        {
            Self::Direct(effort)
        } else {
            Self::Shared
        }
    }
}

async fn records(
    store: &AccountStore,
    location: MailboxScope,
    ranges: &[ContentRange],
) -> Result<HashMap<Uid, MessageRecord>, StoreError> {
    let uids: UidSet = ranges.iter().map(|range| range.uid).collect();
    let limit = ranges.len();
    let records = store.read_messages(location.account, limit as u64, move |rows| {
        let records = read::messages(rows, location.mailbox, &uids, limit).map_err(StoreError::from)?;
        Ok(records.into_iter().map(|record| (record.uid, record)).collect())
    });
    records.await
}

/// How to handle content that is missing on this replica.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnMissing {
    /// Fetch the content from another replica or the bucket.
    Fetch,
    /// Report the miss to the caller, which tries another replica. The leader alone fetches offloaded bodies, or hedged reads would
    /// triple the requests to the bucket.
    Report,
    /// Report the miss, unless the body is offloaded: the leader has failed to fetch it, so every replica tries.
    ReadBucket,
}

/// Reads ranges in order, with read-ahead. The stream ends after the first error.
fn read_all(
    store: AccountStore,
    owner: Owner,
    located: VecDeque<LocatedRange>,
    policy: Policy,
) -> BoxStream<Result<ContentChunk, StoreError>> {
    let scheduling = ReadScheduling::of(&located);
    let portions = futures::stream::iter(Portions(located));
    let first_store = store.clone();
    let ahead = portions.map(move |portion| {
        let parts = Arc::new(portion);
        read_portion(first_store.clone(), owner, Arc::clone(&parts), policy, scheduling)
            .map(|chunks| (parts, chunks))
    });
    let again = move |(parts, chunks): (Arc<Vec<Part>>, Vec<Result<ContentChunk, StoreError>>)| {
        // This portion was read ahead, and the previous one may have fetched the missing body since. Reading again avoids an
        // error within a message, which IMAP can report only by disconnecting.
        let failed = parts.get(chunks.len().saturating_sub(1)).and_then(|part| part.message);
        let is_outdated = chunks.last() == Some(&Err(StoreError::OffloadUnavailable))
            && failed.is_some_and(|message| store.content_store().is_cached(message.blob));
        if is_outdated {
            read_portion(store.clone(), owner, parts, policy, scheduling).boxed().left_future()
        } else {
            std::future::ready(chunks).right_future()
        }
    };
    let read = ahead.buffered(CONCURRENT_PORTIONS).then(again).flat_map(futures::stream::iter);
    let until_error = read.scan(false, |failed, chunk| {
        let over = std::mem::replace(failed, chunk.is_err());
        std::future::ready((!over).then_some(chunk))
    });
    until_error.boxed()
}

/// Splits ranges into portions: part of a large range, or several small ones.
pub struct Portions(pub VecDeque<LocatedRange>);

impl Iterator for Portions {
    type Item = Vec<Part>;

    fn next(&mut self) -> Option<Vec<Part>> {
        let mut portion = Vec::new();
        let mut capacity = PORTION_BYTES;
        while capacity > 0
            && let Some(next) = self.0.front_mut()
        {
            let part = next.next_part();
            if part.last {
                self.0.pop_front();
            }
            capacity = capacity.saturating_sub(part.length.max(1));
            portion.push(part);
        }
        (!portion.is_empty()).then_some(portion)
    }
}

/// A piece of a range, at most one chunk long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    pub index: u32,
    pub message: Option<PermittedMessage>,
    pub offset: u32,
    pub length: u32,
    pub last: bool,
}

impl LocatedRange {
    /// Returns the number of bytes left to read.
    fn left(&self) -> u32 {
        let offset = self.range.offset;
        let size = self.message.map_or(0, |message| message.size);
        offset.saturating_add(self.range.length).min(size).saturating_sub(offset)
    }

    /// Cuts the next piece off the range. It lies within one stored chunk.
    fn next_part(&mut self) -> Part {
        let offset = self.range.offset;
        let left = self.left();
        let length = left.min(CHUNK_BYTES - offset % CHUNK_BYTES);
        self.range.offset += length;
        self.range.length -= length;
        Part { index: self.index, message: self.message, offset, length, last: length == left }
    }
}

/// Reads a portion, fetching missing content if the policy says so.
async fn read_portion(
    store: AccountStore,
    owner: Owner,
    parts: Arc<Vec<Part>>,
    policy: Policy,
    scheduling: ReadScheduling,
) -> Vec<Result<ContentChunk, StoreError>> {
    let mut chunks = Vec::with_capacity(parts.len());
    // The part whose content was last fetched, so that it is not fetched twice.
    let mut fetched = None;
    loop {
        let rest = parts.get(chunks.len()..).unwrap_or_default();
        let read = read_in_slices(&store, owner, rest, policy, scheduling).await;
        let (more, failure) = read.unwrap_or_else(|error| (Vec::new(), Some(error)));
        chunks.extend(more.into_iter().map(Ok));
        let Some(failure) = failure else {
            return chunks;
        };
        let missing = parts.get(chunks.len()).and_then(|part| part.message);
        let outcome = match (missing, fetched) {
            _ if failure != StoreError::ContentUnavailable => Err(failure),
            // It was evicted before it could be read, which must not look like a loss.
            (Some(_), Some((at, Fetched::FromBucket))) if at == chunks.len() => {
                Err(StoreError::OffloadUnavailable)
            }
            (Some(_), Some((at, _))) if at == chunks.len() => Err(failure),
            (Some(message), _) => Box::pin(fetch(&store, owner, message.blob, policy.on_missing)).await,
            (None, _) => Err(failure),
        };
        match outcome {
            Ok(source) => fetched = Some((chunks.len(), source)),
            Err(error) => {
                chunks.push(Err(error));
                return chunks;
            }
        }
    }
}

/// Reads parts up to the first failure, and returns that error too. Those that take more than a time slice are read concurrently.
async fn read_in_slices(
    store: &AccountStore,
    owner: Owner,
    parts: &[Part],
    policy: Policy,
    scheduling: ReadScheduling,
) -> Result<(Vec<ContentChunk>, Option<StoreError>), StoreError> {
    let reader = store.clone();
    let wanted = parts.to_vec();
    let read = move || read_one_slice(&reader, owner.group, &wanted, policy);
    let first = async {
        match scheduling {
            ReadScheduling::Direct(effort) => store.content_pool().run_as(effort, read).await,
            ReadScheduling::Shared => store.disk_pool().run(owner.account, read).await,
        }
    };
    let (mut chunks, failure) = store.read_waits().watch(first).await?;
    if failure.is_some() || chunks.len() == parts.len() {
        return Ok((chunks, failure));
    }
    let store = store.clone();
    let rest = parts.get(chunks.len()..).unwrap_or_default().to_vec();
    // The time for which a slow client does not poll the stream is no wait for the disk.
    let others = independently(Box::pin(async move {
        let reader = store.clone();
        let read = move |part: &Part| read_chunk(&reader, owner.group, part, policy);
        store.read_waits().watch(store.disk_pool().run_each(owner.account, rest, read)).await
    }));
    for read in others.await? {
        match read {
            Ok(chunk) => chunks.push(chunk),
            Err(error) => return Ok((chunks, Some(error))),
        }
    }
    Ok((chunks, None))
}

async fn fetch(
    store: &AccountStore,
    owner: Owner,
    blob: BlobId,
    on_missing: OnMissing,
) -> Result<Fetched, StoreError> {
    let leads = store.replication().leads(owner.group);
    let fetched = match on_missing {
        OnMissing::Fetch => store.fetch_missing(owner.group, owner.account, blob).await,
        OnMissing::Report if !leads => return Err(StoreError::ContentUnavailable),
        OnMissing::Report | OnMissing::ReadBucket => {
            match store.fetch_offloaded(owner.group, owner.account, blob).await {
                Ok(false) => return Err(StoreError::ContentUnavailable),
                fetched => fetched.map(|_| Fetched::FromBucket),
            }
        }
    };
    store.examined(owner, blob, fetched).await
}

/// Reads parts for one time slice or up to the first failure, and returns that error too.
fn read_one_slice(
    store: &AccountStore,
    group: GroupId,
    parts: &[Part],
    policy: Policy,
) -> (Vec<ContentChunk>, Option<StoreError>) {
    let slice = TimeSlice::begin();
    let mut chunks = Vec::with_capacity(parts.len());
    for part in parts {
        match read_chunk(store, group, part, policy) {
            Ok(chunk) => chunks.push(chunk),
            Err(error) => return (chunks, Some(error)),
        }
        if slice.is_over() {
            break;
        }
    }
    (chunks, None)
}

fn read_chunk(
    store: &AccountStore,
    group: GroupId,
    part: &Part,
    policy: Policy,
) -> Result<ContentChunk, StoreError> {
    let (bytes, unpacked_size) = read_part(store, group, part, policy)?;
    Ok(ContentChunk {
        range: part.index,
        bytes,
        last: part.last,
        missing: part.message.is_none(),
        unpacked_size,
    })
}

/// Returns the bytes of a part and, if they are compressed, its length.
fn read_part(
    store: &AccountStore,
    group: GroupId,
    part: &Part,
    policy: Policy,
) -> Result<(Bytes, Option<u32>), StoreError> {
    let content = store.content_store();
    let message = match part.message {
        Some(message) if part.length > 0 => message,
        _ => return Ok((Bytes::new(), None)),
    };
    if policy.accepts_packed
        && let Some(packed) = content.read_compressed(group, message.blob, part.offset, part.length)?
    {
        return Ok((packed, Some(part.length)));
    }
    Ok((content.read(group, message.blob, part.offset, part.length)?, None))
}
