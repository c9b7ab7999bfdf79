//! openraft's log storage, backed by one group's part of the write-ahead log.
//!
//! The log preserves the order of a group's votes, entries, truncations and purges, so this module needs no locking or
//! ordering of its own. It passes encoded bytes through.

pub(crate) mod prefetch;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{LogIdOptionExt, OptionalSend};
use prost::Message;
use tokio::sync::{Semaphore, oneshot};
use tracing::Span;
use wal::{GroupLog, LogIndex, Term};

use crate::history::{History, SavedOrigins};
use crate::task_guard::TaskGuard;
use crate::types::{Entry, EntryPayload, LogId, TypeConfig, Vote};
use crate::wire::{self, WireLogId, WireVote};
use crate::{Blocking, Error, LogPosition, ReplicaId};

/// Maximum bytes of entries per replication read. A message carries one read, and the transport rejects messages above
/// 4 MiB.
const READ_BYTES_MAX: usize = 1024 * 1024;

/// Ensures that the entries up to this one are not needed again, or fails. Blocks.
pub(crate) type PreparePurge = Arc<dyn Fn(LogId) -> crate::Result<()> + Send + Sync>;

/// The log of one group.
#[derive(Clone)]
pub(crate) struct LogStore {
    log: GroupLog,
    prepare_purge: PreparePurge,
    blocking: Blocking,
    /// Saved with the vote.
    pub(crate) history: Arc<History>,
    /// The term of the first entry of the last append.
    appended_term: u64,
    /// One permit for each byte that may be read ahead of the state machine.
    prefetch_room: Arc<Semaphore>,
    _task_guard: TaskGuard,
}

impl LogStore {
    pub(crate) fn new(
        log: GroupLog,
        prepare_purge: PreparePurge,
        blocking: Blocking,
        task_guard: TaskGuard,
    ) -> crate::Result<Self> {
        let vote = log.state()?.vote.map(|vote| vote.bytes);
        let origins = decode_saved(vote.unwrap_or_default(), "a vote")?;
        Ok(Self {
            log,
            prepare_purge,
            blocking,
            history: Arc::new(History::new(origins)),
            appended_term: 0,
            prefetch_room: Arc::new(Semaphore::new(prefetch::BYTES_MAX)),
            _task_guard: task_guard,
        })
    }

    /// Returns the last saved vote.
    pub(crate) fn vote(&self) -> io::Result<Option<Vote>> {
        let state = self.log.state().map_err(io::Error::other)?;
        saved_vote(&state).map_err(io::Error::other)
    }

    /// Makes the origin of a term durable no later than its entries, which the caller appends next.
    fn save_origin(&mut self, term: u64) -> crate::Result<()> {
        let is_new = std::mem::replace(&mut self.appended_term, term) != term;
        if !is_new && !self.history.is_unsaved() {
            return Ok(());
        }
        let state = self.log.state()?;
        let Some(vote) = saved_vote(&state)? else {
            return Ok(());
        };
        let leads = *vote.leader_id() == *Vote::new(term, ReplicaId(self.log.group().0)).leader_id();
        if let Some(last) = state.last.filter(|last| leads && last.term.0 < term) {
            self.history.begin_term(term, WireLogId::from(&log_id(last)));
        }
        if self.history.is_unsaved() {
            // A failure also fails the append.
            let vote = encode_vote(&vote, &self.history.save());
            self.log.save_vote(vote, Box::new(drop))?;
        }
        Ok(())
    }

    async fn entries(&self, range: impl RangeBounds<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let range = LogIndex(first(&range))..LogIndex(end(&range));
        if let Some(records) = self.log.read_cached(range.clone(), bytes_max) {
            return records.into_iter().map(decode_record).collect();
        }
        let log = self.log.clone();
        let read = move || read(&log, range, bytes_max);
        let records = self.blocking.run(read).await.map_err(io::Error::other)?.map_err(io::Error::other)?;
        records.into_iter().map(decode_record).collect()
    }

    /// Submits an operation to the log and waits until it is durable.
    async fn durable(
        &self,
        operation: impl FnOnce(&GroupLog, wal::Callback) -> wal::Result<()>,
    ) -> io::Result<()> {
        let (done, outcome) = oneshot::channel();
        let report = move |outcome| {
            // The receiver is gone if the replica is shutting down.
            let _ = done.send(outcome);
        };
        operation(&self.log, Box::new(report)).map_err(io::Error::other)?;
        let closed = |_| io::Error::other(wal::Error::Closed);
        outcome.await.map_err(closed)?.map_err(io::Error::other)
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.entries(range, usize::MAX).await
    }

    /// Reads for the state machine. Pass the entries through [`prefetch::complete`] before they are applied.
    async fn entries_stream<R>(&mut self, range: R) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let store = &*self;
        let start = first(&range);
        let end = end(&range);
        let reads = stream::try_unfold(start, move |next| async move {
            if next >= end {
                return io::Result::Ok(None);
            }
            if next > start {
                // Reads from the cache never wait, and a follower that catches up may commit its whole log at once.
                tokio::task::yield_now().await;
            }
            let mut entries = store.entries(next..end, READ_BYTES_MAX).await?;
            store.prefetch(&mut entries);
            let next = entries.last().map(|last| last.log_id.index + 1);
            Ok(next.map(|next| (stream::iter(entries).map(Ok), next)))
        });
        reads.try_flatten().fuse()
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        self.vote()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.entries(start..end, READ_BYTES_MAX).await
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.log.state().map_err(io::Error::other)?;
        Ok(LogState { last_purged_log_id: state.purged.map(log_id), last_log_id: state.last.map(log_id) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = encode_vote(vote, &self.history.save());
        self.durable(|log, done| log.save_vote(vote, done)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let encoded = committed.as_ref().map(|id| WireLogId::from(id).encode_to_vec()).unwrap_or_default();
        self.log.save_committed(encoded.into()).map_err(io::Error::other)
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        let state = self.log.state().map_err(io::Error::other)?;
        saved_committed(&state).map_err(io::Error::other)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut syncs = Vec::new();
        // A rejected append is fatal to openraft, and a leader writes internal entries to start its term and to
        // transfer leadership. Those may use the reserve.
        let mut is_proposed = false;
        let records = entries.into_iter().inspect(|entry| {
            is_proposed |= matches!(entry.payload, EntryPayload::Normal(_));
            syncs.extend(sync_span(entry));
        });
        let records: Vec<_> = records.map(|entry| encode_record(&entry)).collect();
        let flushed = move |outcome: wal::Result<()>| {
            // The spans end here, when the entries are durable.
            drop(syncs);
            callback.io_completed(outcome.map_err(io::Error::other));
        };
        self.log.ready().await;
        if let Some(first) = records.first() {
            self.save_origin(first.position.term.0).map_err(io::Error::other)?;
        }
        let appended = if is_proposed {
            self.log.append(records, Box::new(flushed))
        } else {
            self.log.append_in_reserve(records, Box::new(flushed))
        };
        appended.map_err(io::Error::other)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let last_kept = last.map(|id| LogIndex(id.index));
        tracing::debug!(replica = self.log.group().0, ?last_kept, "truncating conflicting entries");
        self.durable(|log, done| log.truncate_after(last_kept, done)).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let prepare_purge = Arc::clone(&self.prepare_purge);
        let settled = self.blocking.run(move || prepare_purge(upto)).await;
        settled.map_err(io::Error::other)?.map_err(io::Error::other)?;
        tracing::debug!(replica = self.log.group().0, upto = upto.index, "purging the log");
        let upto = log_position(&upto);
        self.durable(|log, done| log.purge_upto(upto, done)).await
    }
}

/// Returns the record of a vote. Concatenated protobuf messages decode as either one.
pub(crate) fn encode_vote(vote: &Vote, origins: &SavedOrigins) -> wal::Vote {
    let wire = WireVote::from(vote);
    wal::Vote {
        term: Term(wire.term),
        bytes: [wire.encode_to_vec(), origins.encode_to_vec()].concat().into(),
    }
}

pub(crate) fn saved_vote(state: &wal::LogState) -> crate::Result<Option<Vote>> {
    let vote = state.vote.as_ref();
    let vote = vote.map(|vote| decode_saved::<WireVote>(vote.bytes.clone(), "a vote"));
    Ok(vote.transpose()?.map(Vote::from))
}

pub(crate) fn saved_committed(state: &wal::LogState) -> crate::Result<Option<LogId>> {
    let encoded = Some(state.committed.clone()).filter(|encoded| !encoded.is_empty());
    let id = encoded.map(|encoded| decode_saved::<WireLogId>(encoded, "the committed log id"));
    Ok(id.transpose()?.map(LogId::from))
}

fn decode_saved<M: Message + Default>(bytes: Bytes, what: &'static str) -> crate::Result<M> {
    wire::decode(bytes, what).map_err(|error| Error::Failed { detail: error.to_string() })
}

/// Returns a span that lasts until the entry is durable, as a child of the span that proposed it locally.
fn sync_span(entry: &Entry) -> Option<Span> {
    let EntryPayload::Normal(command) = &entry.payload else {
        return None;
    };
    let proposed = &command.proposed;
    let index = entry.log_id.index;
    (!proposed.is_none()).then(|| tracing::info_span!(parent: proposed, "wal.sync", index))
}

fn first(range: &impl RangeBounds<u64>) -> u64 {
    match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    }
}

fn end(range: &impl RangeBounds<u64>) -> u64 {
    match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    }
}

/// Reads the part of a range that the log holds. openraft allows a range to start before the first remaining entry.
fn read(log: &GroupLog, range: Range<LogIndex>, bytes_max: usize) -> wal::Result<Vec<wal::Entry>> {
    let purged = log.state()?.purged.map(log_id);
    let mut start = range.start.max(LogIndex(purged.next_index()));
    loop {
        if start >= range.end {
            return Ok(Vec::new());
        }
        match log.read(start..range.end, bytes_max) {
            // A log that was never purged may start after index zero. That is rare and the gap is small, so a linear
            // search is enough.
            Err(wal::Error::NotInLog { index, .. }) if index == start => start = start.next(),
            outcome => return outcome,
        }
    }
}

/// Reads the entries after `after` and before `end`. Returns `None` unless the log contains `after` or was purged
/// exactly up to it.
pub(crate) fn read_after(
    log: &GroupLog,
    after: LogPosition,
    end: LogIndex,
    bytes_max: usize,
) -> wal::Result<Option<Vec<io::Result<Entry>>>> {
    let is_after = |position: &wal::LogPosition| {
        (position.term, position.index) == (Term(after.term), LogIndex(after.index))
    };
    let purged = log.state()?.purged;
    let next = LogIndex(after.index).next();
    let continues = match &purged {
        Some(purged) if purged.index.0 >= after.index => is_after(purged),
        None if after == LogPosition::default() => true,
        Some(_) | None => {
            let found = log.read(LogIndex(after.index)..next, usize::MAX);
            purged_as_none(found)?.is_some_and(|found| found.iter().any(|entry| is_after(&entry.position)))
        }
    };
    if !continues {
        return Ok(None);
    }
    let records = match purged {
        Some(_) => purged_as_none(log.read(next..end, bytes_max))?,
        None => Some(read(log, next..end, bytes_max)?),
    };
    Ok(records.map(|records| records.into_iter().map(decode_record).collect()))
}

/// Returns the position of the entry at an index, or of the last purged one if that is later.
pub(crate) fn position_from(log: &GroupLog, index: LogIndex) -> wal::Result<LogPosition> {
    let found = purged_as_none(log.read(index..index.next(), usize::MAX))?;
    let position = match found.and_then(|mut found| found.pop()) {
        Some(entry) => Some(entry.position),
        None => log.state()?.purged,
    };
    Ok(position.map_or_else(LogPosition::default, |position| LogPosition {
        term: position.term.0,
        index: position.index.0,
    }))
}

/// Maps the error for concurrently purged entries to `None`.
fn purged_as_none(read: wal::Result<Vec<wal::Entry>>) -> wal::Result<Option<Vec<wal::Entry>>> {
    match read {
        Err(wal::Error::NotInLog { .. }) => Ok(None),
        read => read.map(Some),
    }
}

fn log_id(position: wal::LogPosition) -> LogId {
    crate::types::log_id(position.term.0, position.index.0)
}

fn log_position(id: &LogId) -> wal::LogPosition {
    // A log id consists of term and index, which the record already holds.
    wal::LogPosition { term: Term(id.leader_id.term), index: LogIndex(id.index), id: Bytes::new() }
}

fn encode_record(entry: &Entry) -> wal::Entry {
    wal::Entry { position: log_position(&entry.log_id), payload: wire::encode_payload(&entry.payload) }
}

fn decode_record(record: wal::Entry) -> io::Result<Entry> {
    let id = WireLogId { term: record.position.term.0, index: record.position.index.0 };
    wire::decode_entry(id, record.payload).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use sim_disk::SimDisk;
    use wal::{Log, Wal};

    use super::*;
    use crate::testing::{path, wal_options};

    /// Entries 1 to 5 of term 1, then 6 to 9 of term 2.
    fn log(purged: Option<u64>) -> Log {
        let disk = Arc::new(SimDisk::new(1));
        let log = Log::inline(Wal::open(disk, path("wal"), wal_options()).expect("the log opens"));
        let group = log.group(wal::GroupId(1));
        let entries = (1..10)
            .map(|index| encode_record(&Entry { log_id: term_of(index), payload: EntryPayload::Blank }));
        group.append(entries, Box::new(|_| ())).expect("appended");
        if let Some(upto) = purged {
            let upto = log_position(&term_of(upto));
            group.purge_upto(upto, Box::new(|_| ())).expect("purged");
        }
        log
    }

    fn term_of(index: u64) -> LogId {
        crate::types::log_id(1 + u64::from(index > 5), index)
    }

    fn check(purged: Option<u64>, (term, index): (u64, u64), expected: Option<std::ops::Range<u64>>) {
        let after = LogPosition { term, index };
        let log = log(purged);
        let found = read_after(&log.group(wal::GroupId(1)), after, LogIndex(9), usize::MAX).expect("read");
        let found: Option<Vec<u64>> = found.map(|entries| {
            let indexes = entries.into_iter().map(|entry| entry.expect("sound").log_id.index);
            indexes.collect()
        });
        assert_eq!(found, expected.map(Iterator::collect), "{purged:?} {after}");
    }

    #[test]
    fn read_after_requires_a_present_or_last_purged_entry() {
        check(None, (0, 0), Some(1..9));
        check(None, (1, 4), Some(5..9));
        check(None, (2, 4), None);
        check(None, (2, 8), Some(9..9));
        check(None, (2, 12), None);
        check(Some(3), (0, 0), None);
        check(Some(3), (1, 2), None);
        check(Some(3), (1, 3), Some(4..9));
        check(Some(3), (2, 3), None);
        check(Some(3), (2, 6), Some(7..9));
    }
}
