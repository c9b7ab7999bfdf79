//! The public API of the store.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;

use bytes::Bytes;
use disk::{Disk, DiskPath, Space};
use parking_lot::Mutex;

use crate::chunk::Packing;
use crate::chunk_tables::ChunkTables;
use crate::compaction::Backlog;
use crate::engine::{Change, Outcome, Unconfirmed};
use crate::index::{Index, Key, keys_of};
use crate::queue::{Job, Queue};
use crate::read::{BlobReader, read_summary, read_summary_prefix};
use crate::segments::Segments;
use crate::syncing::SyncRequests;
use crate::{BlobId, BlobStoreOptions, Engine, Error, GroupId, Result, SummaryVersion, UnixSeconds, Upload};

/// The blobs of one disk. Cheap to clone; dropping the last clone drains the queue, stops the writer and writes a
/// checkpoint. Mutating calls block until they are durable.
#[derive(Debug, Clone)]
pub struct BlobStore {
    pub(crate) shared: Arc<Shared>,
    _owner: Arc<WriterGuard>,
}

/// State shared by the store, its readers and its uploads.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: DiskPath,
    pub(crate) options: BlobStoreOptions,
    pub(crate) salt: u64,
    pub(crate) index: Arc<Index>,
    pub(crate) segments: Arc<Segments>,
    pub(crate) engine: Mutex<Engine>,
    /// Held while the index of a segment is written or removed.
    pub(crate) indexing: Mutex<()>,
    /// Held during a compaction step.
    pub(crate) compacting: Mutex<Backlog>,
    /// The thorough compaction steps that are to run even though the disk is not filling.
    pub(crate) requested_steps: AtomicU32,
    pub(crate) queue: Queue,
    pub(crate) chunk_tables: Mutex<ChunkTables>,
    pub(crate) syncs: SyncRequests,
    pub(crate) unconfirmed: Arc<Unconfirmed>,
    /// Held while the file of a new segment is created. It says whether the last attempt found the disk full.
    pub(crate) rolling: Mutex<bool>,
    /// Whether the engine may have sealed segments to index. Asking it would wait for the writer.
    pub(crate) has_sealed: AtomicBool,
    decodes_base64: AtomicBool,
    /// Wakes the thread that maintains the index; `None` if the store has no threads.
    pub(crate) wake_indexer: Option<SyncSender<()>>,
}

/// Stops the threads when the last handle is dropped.
#[derive(Debug)]
struct WriterGuard {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

/// An entry returned by [`BlobStore::list`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlobInfo {
    /// The blob's id.
    pub blob: BlobId,
    /// The blob's length in bytes.
    pub len: u64,
    /// When the blob was last touched.
    pub touched: UnixSeconds,
    /// The version of the blob's summary, if it has one.
    pub summary: Option<SummaryVersion>,
    /// The size of that summary's record, or zero.
    pub summary_bytes: u64,
    /// Whether the blob is known to be corrupt.
    pub corrupt: bool,
}

/// The disk usage of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoreUsage {
    /// Number of segment files.
    pub segments: u64,
    /// The bytes of the segments' records, live and dead.
    pub bytes: u64,
    /// The bytes of live records; sweeping and compaction reclaim the rest.
    pub live_bytes: u64,
}

/// Data derived from a blob and stored with it. It is a cache, recomputed when missing or outdated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The version of the summary's format.
    pub version: SummaryVersion,
    /// The data, opaque to the store.
    pub bytes: Bytes,
}

impl BlobStore {
    /// Returns how new chunks are packed.
    #[must_use]
    pub fn packing(&self) -> Packing {
        self.shared.packing()
    }

    /// Switches to [`Packing::DecodedBase64`], which earlier versions would take for corruption.
    pub fn decode_base64(&self) {
        self.shared.decodes_base64.store(true, Ordering::Relaxed);
    }

    /// Starts the store with one thread that writes blobs, one that syncs them and one that maintains the index.
    pub fn spawn(engine: Engine) -> std::io::Result<Self> {
        let (wake, woken) = sync_channel(1);
        let mut owner = WriterGuard::new(engine, Some(wake));
        owner.spawn("blob-writer", Shared::write_queued)?;
        owner.spawn("blob-sync", Shared::run_syncs)?;
        owner.spawn("blob-index", move |shared| shared.run_indexer(&woken))?;
        Ok(Self::new(owner))
    }

    /// Starts the store without threads, for simulation: each call writes its own changes.
    #[must_use]
    pub fn inline(engine: Engine) -> Self {
        Self::new(WriterGuard::new(engine, None))
    }

    fn new(owner: WriterGuard) -> Self {
        Self { shared: Arc::clone(&owner.shared), _owner: Arc::new(owner) }
    }

    /// Starts a streaming upload, whose length need not be known and may exceed memory.
    #[must_use]
    pub fn begin(&self, group: GroupId) -> Upload {
        Upload::new(self.clone(), group)
    }

    /// Returns whether the group has the blob, which it does not while its upload awaits a sync.
    /// Like every lookup, this may read the disk.
    ///
    /// # Errors
    /// [`Error::Poisoned`] if the index is damaged. That says nothing about the blob.
    pub fn contains(&self, group: GroupId, blob: &BlobId) -> Result<bool> {
        Ok(self.len(group, blob)?.is_some())
    }

    /// Returns the length of a blob in bytes, if the group has it.
    ///
    /// # Errors
    /// As [`BlobStore::contains`].
    pub fn len(&self, group: GroupId, blob: &BlobId) -> Result<Option<u64>> {
        let key = (group, *blob);
        let len = self.shared.index.present(&key)?.map(|blob| blob.len);
        // A blob enters that set before the index, so the order of these lookups matters.
        Ok(if self.shared.unconfirmed.lock().contains_key(&key) { None } else { len })
    }

    /// Returns a reader for a range of a blob, in chunks of at most 64 KiB. The range is clamped to the blob's length.
    /// The reader keeps working if the blob is deleted or moved.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::Corrupt`] and disk errors.
    pub fn reader(&self, group: GroupId, blob: &BlobId, range: Range<u64>) -> Result<BlobReader> {
        BlobReader::open(&self.shared, (group, *blob), range)
    }

    /// Reads a range of a blob into memory, clamped to the blob's length. The caller must bound the range.
    ///
    /// # Errors
    /// As [`BlobStore::reader`].
    pub fn read(&self, group: GroupId, blob: &BlobId, range: Range<u64>) -> Result<Bytes> {
        let mut reader = self.reader(group, blob, range)?;
        let len = usize::try_from(reader.remaining()).unwrap_or(0);
        let first = reader.next().transpose()?.unwrap_or_default();
        let Some(second) = reader.next() else {
            return Ok(first);
        };
        let mut whole = Vec::with_capacity(len);
        whole.extend_from_slice(&first);
        whole.extend_from_slice(&second?);
        for chunk in reader {
            whole.extend_from_slice(&chunk?);
        }
        Ok(whole.into())
    }

    /// Durably renews the touch time. Returns whether the group has the blob.
    ///
    /// # Errors
    /// [`Error::NoSpace`] and disk errors.
    pub fn touch(&self, group: GroupId, blob: &BlobId, now: UnixSeconds) -> Result<bool> {
        let outcome = self.shared.submit_and_wait(Change::Touch { key: (group, *blob), time: now })?;
        Ok(outcome == Outcome::Renewed)
    }

    /// Queues a blob's summary, replacing any existing one. Never blocks: until the summary is stored, or if that
    /// fails, it can be recomputed.
    ///
    /// # Errors
    /// [`Error::QueueFull`], [`Error::NoSpace`], [`Error::TooLarge`] and disk errors.
    pub fn put_summary(&self, group: GroupId, blob: &BlobId, summary: &Summary) -> Result<()> {
        self.shared.try_submit_all(vec![self.summary_job(group, blob, summary)?])
    }

    /// Like [`put_summary`](Self::put_summary), but waits for room in the queue.
    ///
    /// # Errors
    /// [`Error::NoSpace`], [`Error::TooLarge`] and disk errors.
    pub fn put_summary_blocking(&self, group: GroupId, blob: &BlobId, summary: &Summary) -> Result<()> {
        self.shared.submit(self.summary_job(group, blob, summary)?)
    }

    fn summary_job(&self, group: GroupId, blob: &BlobId, summary: &Summary) -> Result<Job> {
        self.shared.require_space(summary.bytes.len())?;
        Ok(Job { change: self.shared.summary_change((group, *blob), summary)?, done: Box::new(|_| {}) })
    }

    /// Returns a blob's summary; `None` if it is missing or corrupt and must be recomputed.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such blob, and disk errors.
    pub fn summary(&self, group: GroupId, blob: &BlobId) -> Result<Option<Summary>> {
        read_summary(&self.shared, (group, *blob))
    }

    /// Returns up to `len` bytes from the start of a blob's summary, if it has one. They are not verified.
    ///
    /// # Errors
    /// As [`BlobStore::summary`].
    pub fn summary_prefix(&self, group: GroupId, blob: &BlobId, len: usize) -> Result<Option<Vec<u8>>> {
        read_summary_prefix(&self.shared, (group, *blob), len)
    }

    /// Returns the size of the largest summary that can be stored.
    #[must_use]
    pub fn summary_bytes_max(&self) -> usize {
        self.shared.options.upload_buffer_bytes_max
    }

    /// Returns up to `count` blobs of a group after `after`, ordered by id.
    ///
    /// # Errors
    /// As [`BlobStore::contains`].
    pub fn list(&self, group: GroupId, after: Option<BlobId>, count: usize) -> Result<Vec<BlobInfo>> {
        let blobs = self.shared.index.list(keys_of(group, after), count)?;
        let blobs = blobs.into_iter().map(|((_, blob), state)| BlobInfo {
            blob,
            len: state.len,
            touched: state.touched,
            summary: state.summary.map(|(version, _)| version),
            summary_bytes: state.summary.map_or(0, |(_, location)| u64::from(location.len)),
            corrupt: state.corrupt,
        });
        Ok(blobs.collect())
    }

    /// Removes every blob of a group.
    pub fn forget_group(&self, group: GroupId) -> Result<()> {
        self.shared.submit_and_wait(Change::ForgetGroup(group))?;
        self.shared.index.writer().release_forgotten()
    }

    /// Returns total and live disk usage.
    #[must_use]
    pub fn usage(&self) -> StoreUsage {
        let index = self.shared.index.read();
        let segments = self.shared.segments.lock();
        let mut usage = StoreUsage::default();
        for (segment, used) in &segments.uses {
            usage.segments += 1;
            usage.bytes += used.bytes;
            usage.live_bytes += index.totals.live_bytes(*segment);
        }
        usage
    }

    /// Returns the number of segments. Unlike [`usage`](Self::usage), it does not visit them.
    #[must_use]
    pub fn segment_count(&self) -> u64 {
        self.shared.segments.lock().uses.len() as u64
    }

    /// Returns the total length of a group's blobs, including corrupt ones.
    #[must_use]
    pub fn group_len(&self, group: GroupId) -> u64 {
        self.shared.index.read().totals.group_bytes(group)
    }

    /// Returns the bytes that live records take on the disk.
    #[must_use]
    pub fn live_bytes(&self) -> u64 {
        self.usage().live_bytes
    }

    /// Returns the free space of the store's file system, and the reserve below which uploads are refused.
    pub fn space(&self) -> Result<Space> {
        Ok(Space {
            free_bytes: self.shared.disk.free_bytes(&self.shared.dir)?,
            reserve_bytes: self.reserve_bytes(),
        })
    }

    /// Returns that reserve.
    #[must_use]
    pub fn reserve_bytes(&self) -> u64 {
        self.shared.options.reserve_bytes
    }
}

impl WriterGuard {
    fn spawn(&mut self, name: &str, run: impl FnOnce(&Shared) + Send + 'static) -> std::io::Result<()> {
        let shared = Arc::clone(&self.shared);
        self.threads.push(std::thread::Builder::new().name(name.to_owned()).spawn(move || run(&shared))?);
        Ok(())
    }

    fn new(engine: Engine, wake_indexer: Option<SyncSender<()>>) -> Self {
        Self { shared: Arc::new(Shared::new(engine, wake_indexer)), threads: Vec::new() }
    }
}

impl Drop for WriterGuard {
    fn drop(&mut self) {
        self.shared.queue.close();
        if let Some(wake) = &self.shared.wake_indexer {
            // If the channel is full, the thread wakes anyway.
            let _ = wake.try_send(());
        }
        for thread in self.threads.drain(..) {
            // Ignore a panic: the queue returns `Closed`.
            let _ = thread.join();
            // The writer is the first, so no further sync is requested.
            self.shared.syncs.close();
        }
        // Without the checkpoint the next startup is slower, but nothing is lost.
        let _ = self.shared.checkpoint();
    }
}

impl Shared {
    fn new(engine: Engine, wake_indexer: Option<SyncSender<()>>) -> Self {
        let options = engine.options.clone();
        Self {
            disk: Arc::clone(&engine.disk),
            dir: engine.dir.clone(),
            salt: engine.salt,
            index: Arc::clone(&engine.index),
            segments: Arc::clone(&engine.segments),
            queue: Queue::new(options.queue_changes_max, options.queue_bytes_max),
            syncs: SyncRequests::default(),
            unconfirmed: Arc::clone(&engine.unconfirmed),
            rolling: Mutex::default(),
            engine: Mutex::new(engine),
            has_sealed: AtomicBool::new(false),
            decodes_base64: AtomicBool::new(false),
            chunk_tables: Mutex::new(ChunkTables::new()),
            indexing: Mutex::default(),
            compacting: Mutex::default(),
            requested_steps: AtomicU32::new(0),
            options,
            wake_indexer,
        }
    }

    pub(crate) fn packing(&self) -> Packing {
        if self.decodes_base64.load(Ordering::Relaxed) { Packing::DecodedBase64 } else { Packing::Zstd }
    }

    /// Returns whether the store has no threads.
    pub(crate) fn is_inline(&self) -> bool {
        self.wake_indexer.is_none()
    }

    /// Returns whether a blob has a summary of this version.
    pub(crate) fn has_summary(&self, key: &Key, version: SummaryVersion) -> Result<bool> {
        let known = self.index.present(key)?.and_then(|blob| blob.summary);
        Ok(known.is_some_and(|(known, _)| known == version))
    }

    pub(crate) fn submit(&self, job: Job) -> Result<()> {
        self.submit_all(vec![job])
    }

    /// Submits changes that are written together and in this order.
    pub(crate) fn submit_all(&self, jobs: Vec<Job>) -> Result<()> {
        if self.is_inline() {
            self.queue.check_open()?;
            self.write_jobs(jobs);
            self.sync_if_requested();
            self.request_maintenance();
            return Ok(());
        }
        self.queue.push(jobs)
    }

    pub(crate) fn try_submit_all(&self, jobs: Vec<Job>) -> Result<()> {
        if self.is_inline() {
            return self.submit_all(jobs);
        }
        self.queue.try_push(jobs)
    }

    pub(crate) fn submit_and_wait(&self, change: Change) -> Result<Outcome> {
        let (job, receiver) = Job::awaited(change);
        self.submit(job)?;
        receiver.recv().unwrap_or(Err(Error::Closed))
    }

    /// Fails if writing this many bytes would take free space below the reserve.
    pub(crate) fn require_space(&self, bytes: usize) -> Result<()> {
        let reserve = self.options.reserve_bytes;
        if self.disk.free_bytes(&self.dir)? < reserve.saturating_add(bytes as u64) {
            Err(Error::NoSpace)
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests;
