//! The log's interface for consensus: queues operations and calls back once they are durable.

mod queue;
mod sizes;
mod writer;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use disk::{Disk, DiskFile, DiskPath};
use parking_lot::{Mutex, RwLock};

use crate::index::{Index, Location};
use crate::log::{check_size, locate, read_entry};
use crate::record::{Entry, LogPosition, LogState, Operation, Vote};
use crate::view::{PendingView, size};
use crate::{Error, GroupId, LogIndex, Result, Wal, WalOptions};
use queue::{Queue, Request, Urgency};
use writer::Writer;

/// Called once, when its operations are durable or have failed with an unknown outcome. It runs on the writer thread
/// and must not block.
pub type Callback = Box<dyn FnOnce(Result<()>) + Send>;

/// The log of one disk, shared by all groups. Dropping it writes what is queued and stops the writer.
#[derive(Debug)]
pub struct Log {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

/// One group's part of a [`Log`]. Operations take effect in submission order: immediately for readers, and on disk when
/// the callback runs. Cheap to clone.
#[derive(Debug, Clone)]
pub struct GroupLog {
    group: GroupId,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    disk: Arc<dyn Disk>,
    dir: DiskPath,
    options: WalOptions,
    index: Arc<RwLock<Index>>,
    views: Mutex<BTreeMap<GroupId, Arc<Mutex<PendingView>>>>,
    queue: Queue,
    /// The writer, if the log has no writer thread.
    inline: Option<Mutex<Writer>>,
    /// Called when an operation waits for [`Log::step`]; if `None`, operations never wait.
    waiting: Option<Waiting>,
}

/// Notifies the driver of a stepped log that operations are pending.
struct Waiting(Box<dyn Fn() + Send + Sync>);

impl std::fmt::Debug for Waiting {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Waiting")
    }
}

impl Log {
    /// Starts a writer thread for the log.
    pub fn spawn(wal: Wal) -> std::io::Result<Self> {
        let (shared, writer) = Shared::new(wal, false, None);
        let shared = Arc::new(shared);
        let thread = {
            let shared = Arc::clone(&shared);
            let mut writer = writer.expect("invariant: a threaded log hands out its writer");
            let run = move || writer.run(&shared);
            std::thread::Builder::new().name("wal-writer".to_owned()).spawn(run)?
        };
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Drives the log without a thread: an operation is durable, and its callback has run, when the submitting call
    /// returns. For simulation.
    #[must_use]
    pub fn inline(wal: Wal) -> Self {
        Self { shared: Arc::new(Shared::new(wal, true, None).0), thread: None }
    }

    /// Drives the log without a thread, simulating a slow disk: operations wait until [`step`](Self::step) is called,
    /// and `waiting` is called whenever one starts to wait. For simulation.
    #[must_use]
    pub fn stepped(wal: Wal, waiting: impl Fn() + Send + Sync + 'static) -> Self {
        let waiting = Some(Waiting(Box::new(waiting)));
        Self { shared: Arc::new(Shared::new(wal, true, waiting).0), thread: None }
    }

    /// Durably writes all pending operations as one batch and runs their callbacks, unless the log has a writer thread.
    pub fn step(&self) {
        if let Some(inline) = &self.shared.inline {
            inline.lock().step(&self.shared);
        }
    }

    /// Returns a group's part of the log. A group exists once something has been written to it.
    #[must_use]
    pub fn group(&self, group: GroupId) -> GroupLog {
        GroupLog { group, shared: Arc::clone(&self.shared) }
    }

    /// Returns the groups that have durable state, in ascending order.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupId> {
        self.shared.index.read().groups.keys().copied().collect()
    }

    /// Returns how many batches have been written durably, by all processes together. Only an older copy of the
    /// directory has a lower count.
    #[must_use]
    pub fn durable_batches(&self) -> u64 {
        self.shared.index.read().last_batch
    }

    /// Returns whether free space is below the reserve, so that appends are rejected.
    pub fn is_below_reserve(&self) -> Result<bool> {
        self.shared.is_below_reserve()
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.shared.queue.close();
        if let Some(inline) = &self.shared.inline {
            inline.lock().drain(&self.shared);
        }
        if let Some(thread) = self.thread.take() {
            // Nothing is left to do after a writer panic; the queue returns `Closed`.
            let _ = thread.join();
        }
    }
}

impl GroupLog {
    /// Returns the group.
    #[must_use]
    pub fn group(&self) -> GroupId {
        self.group
    }

    /// Waits until the queue is below its limits. No operation blocks, so a caller that does not wait for its appends to
    /// be durable must await this before each.
    pub async fn ready(&self) {
        std::future::poll_fn(|context| self.shared.queue.poll_capacity(context)).await;
    }

    /// Appends entries. They are readable when this returns; `done` runs when they are durable.
    ///
    /// # Errors
    /// After [`Error::NoSpace`] (below the reserve), [`Error::NotContiguous`] or [`Error::TooLarge`], nothing has been
    /// accepted and `done` is dropped uncalled. Later failures go to `done`.
    pub fn append(&self, entries: impl IntoIterator<Item = Entry>, done: Callback) -> Result<()> {
        if self.shared.is_below_reserve()? {
            return Err(Error::NoSpace);
        }
        self.append_in_reserve(entries, done)
    }

    /// Like [`append`](Self::append), but may use the reserve, as votes do. For the small entries that a leader needs
    /// in order to function.
    ///
    /// # Errors
    /// As [`append`](Self::append), except for [`Error::NoSpace`]: entries that cannot be written wait for space.
    pub fn append_in_reserve(&self, entries: impl IntoIterator<Item = Entry>, done: Callback) -> Result<()> {
        let operations: Vec<_> = entries.into_iter().map(Operation::Append).collect();
        self.submit(operations, Urgency::Prompt, done)
    }

    /// Replaces the vote; `done` runs when it is durable.
    ///
    /// # Errors
    /// [`Error::Poisoned`] and [`Error::Closed`]; later failures go to `done`.
    pub fn save_vote(&self, vote: Vote, done: Callback) -> Result<()> {
        self.submit(vec![Operation::Vote(vote)], Urgency::Prompt, done)
    }

    /// Replaces the commit marker. It never triggers a sync and is written with the next operation that does; a crash
    /// before that leaves an older marker.
    ///
    /// # Errors
    /// [`Error::Poisoned`] and [`Error::Closed`].
    pub fn save_committed(&self, marker: Bytes) -> Result<()> {
        self.submit(vec![Operation::Committed(marker)], Urgency::Lazy, Box::new(|_| ()))
    }

    /// Removes every entry after `keep`; all of them if it is `None`.
    ///
    /// # Errors
    /// [`Error::Poisoned`] and [`Error::Closed`]; later failures go to `done`.
    pub fn truncate_after(&self, keep: Option<LogIndex>, done: Callback) -> Result<()> {
        let from = keep.map_or(LogIndex(0), LogIndex::next);
        self.submit(vec![Operation::TruncateFrom(from)], Urgency::Prompt, done)
    }

    /// Removes every entry up to and including `upto`, which a durable snapshot must cover. It may be past the end of
    /// the log, which then continues after it.
    ///
    /// # Errors
    /// [`Error::Poisoned`] and [`Error::Closed`]; later failures go to `done`.
    pub fn purge_upto(&self, upto: LogPosition, done: Callback) -> Result<()> {
        self.submit(vec![Operation::Purge(upto)], Urgency::Prompt, done)
    }

    /// Removes the group, including its vote and entries.
    ///
    /// # Errors
    /// [`Error::Poisoned`] and [`Error::Closed`]; later failures go to `done`.
    pub fn remove(&self, done: Callback) -> Result<()> {
        self.submit(vec![Operation::Remove], Urgency::Prompt, done)
    }

    /// Reads the entries of `range` in order, up to `bytes_max` but at least one. The range is clipped to the end of
    /// the log.
    ///
    /// # Errors
    /// [`Error::NotInLog`] if the range starts before the first entry, and [`Error::CorruptEntry`] if an entry on disk
    /// fails verification.
    pub fn read(&self, range: Range<LogIndex>, bytes_max: usize) -> Result<Vec<Entry>> {
        let view = self.shared.view(self.group);
        let mut entries = Vec::new();
        let mut bytes = 0;
        let (on_disk, cached) = {
            let view = view.lock();
            let Some(last) = view.last() else {
                return Ok(entries);
            };
            let end = range.end.min(last.next());
            if range.start >= end {
                return Ok(entries);
            }
            if view.first().is_none_or(|first| range.start < first) {
                return Err(Error::NotInLog { group: self.group, index: range.start });
            }
            let cached_first = view.cached_first().unwrap_or(end).min(end);
            let on_disk = self.shared.locations(self.group, range.start..cached_first, bytes_max)?;
            let from = cached_first.max(range.start);
            let fits = |entry: &&Entry| fits(&mut bytes, size(entry), bytes_max);
            let wanted = view.cached_from(from).take_while(|entry| entry.position.index < end);
            let cached: Vec<_> = wanted.take_while(fits).cloned().collect();
            (on_disk, cached)
        };
        let mut bytes = 0;
        let complete = on_disk.complete;
        for (index, location, file) in on_disk.locations {
            let entry = read_entry(&*file, self.group, index, location)?;
            let _ = fits(&mut bytes, size(&entry), bytes_max);
            entries.push(entry);
        }
        if complete {
            entries.extend(cached.into_iter().take_while(|entry| fits(&mut bytes, size(entry), bytes_max)));
        }
        Ok(entries)
    }

    /// Like [`GroupLog::read`], but never blocks. Returns `None` unless the whole range is cached.
    pub fn read_cached(&self, range: Range<LogIndex>, bytes_max: usize) -> Option<Vec<Entry>> {
        let view = self.shared.view(self.group);
        let view = view.lock();
        let end = range.end.min(view.last()?.next());
        if range.start >= end || view.cached_first().is_none_or(|first| range.start < first) {
            return None;
        }
        let mut bytes = 0;
        let wanted = view.cached_from(range.start).take_while(|entry| entry.position.index < end);
        Some(wanted.take_while(|entry| fits(&mut bytes, size(entry), bytes_max)).cloned().collect())
    }

    /// Returns the number of entries. Does not block.
    #[must_use]
    pub fn entry_count(&self) -> u64 {
        let view = self.shared.view(self.group);
        let view = view.lock();
        let ends = view.first().zip(view.last());
        ends.map_or(0, |(first, last)| last.0.saturating_sub(first.0) + 1)
    }

    /// Returns the first entry that was appended but is not durable yet.
    #[must_use]
    pub fn first_pending(&self) -> Option<LogIndex> {
        self.shared.view(self.group).lock().first_pending()
    }

    /// Returns the log's state, including operations that are not durable yet.
    ///
    /// # Errors
    /// [`Error::CorruptEntry`] if the last entry cannot be read.
    pub fn state(&self) -> Result<LogState> {
        let view = self.shared.view(self.group);
        let (state, last) = {
            let view = view.lock();
            let state = LogState {
                vote: view.vote.clone(),
                committed: view.committed.clone(),
                purged: view.purged.clone(),
                last: view.purged.clone(),
            };
            (state, view.last())
        };
        let Some(last) = last else { return Ok(state) };
        let entries = self.read(last..last.next(), usize::MAX)?;
        let last = entries.into_iter().next().map(|entry| entry.position).or_else(|| state.last.clone());
        Ok(LogState { last, ..state })
    }

    fn submit(&self, operations: Vec<Operation>, urgency: Urgency, done: Callback) -> Result<()> {
        for operation in &operations {
            if let Operation::Append(entry) = operation {
                check_size(entry, self.shared.options.record_bytes_max)?;
            }
        }
        let view = self.shared.view(self.group);
        self.shared.queue.push(&view, Request { group: self.group, operations, urgency, done })?;
        let Some(inline) = &self.shared.inline else {
            return Ok(());
        };
        // Without a writer thread, the caller has to drain the queue.
        let half_full = self.shared.queue.is_half_full();
        match &self.shared.waiting {
            Some(waiting) if !half_full => {
                if urgency == Urgency::Prompt {
                    (waiting.0)();
                }
            }
            _ => {
                if half_full || urgency == Urgency::Prompt {
                    inline.lock().step(&self.shared);
                }
            }
        }
        Ok(())
    }
}

/// The entries of a read that are on disk.
struct DiskLocations {
    locations: Vec<(LogIndex, Location, Arc<dyn DiskFile>)>,
    /// Whether all requested entries fit within the limit.
    complete: bool,
}

impl Shared {
    fn new(wal: Wal, inline: bool, waiting: Option<Waiting>) -> (Self, Option<Writer>) {
        let store = wal.store();
        let options = store.options.clone();
        let dir = store.dir.clone();
        let disk = Arc::clone(&store.disk);
        let index = Arc::clone(&store.index);
        let queue = Queue::new(options.queue_operations_max, options.queue_bytes_max);
        let writer = Writer::new(wal);
        let (inline, writer) = if inline { (Some(Mutex::new(writer)), None) } else { (None, Some(writer)) };
        (Self { disk, dir, options, index, views: Mutex::default(), queue, inline, waiting }, writer)
    }

    fn view(&self, group: GroupId) -> Arc<Mutex<PendingView>> {
        let mut views = self.views.lock();
        let view = views.entry(group).or_insert_with(|| {
            let index = self.index.read();
            Arc::new(Mutex::new(PendingView::of(index.groups.get(&group))))
        });
        Arc::clone(view)
    }

    fn is_below_reserve(&self) -> Result<bool> {
        Ok(self.disk.free_bytes(&self.dir)? < self.options.reserve_bytes)
    }

    fn locations(&self, group: GroupId, range: Range<LogIndex>, bytes_max: usize) -> Result<DiskLocations> {
        let index = self.index.read();
        let mut locations = Vec::new();
        let mut bytes = 0;
        for entry in (range.start.0..range.end.0).map(LogIndex) {
            let found = locate(&index, group, entry);
            let (location, file) = found.ok_or(Error::NotInLog { group, index: entry })?;
            if !fits(&mut bytes, location.len as usize, bytes_max) {
                return Ok(DiskLocations { locations, complete: false });
            }
            locations.push((entry, location, file));
        }
        Ok(DiskLocations { locations, complete: true })
    }
}

/// Adds `size` to `bytes` and returns whether the sum is within the limit; the first always is.
fn fits(bytes: &mut usize, size: usize, bytes_max: usize) -> bool {
    let first = *bytes == 0;
    *bytes = bytes.saturating_add(size);
    first || *bytes <= bytes_max
}
