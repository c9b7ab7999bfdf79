//! A write-back buffer that collects batches in memory and flushes them to another engine once a second.
//!
//! A batch is not synced anyway, so writing each one immediately gains nothing and is expensive: sled wakes its
//! threads for each one. Buffering merges a hundred batches into one, and a row that all of them change is written
//! once. A process crash only means that a few more log entries are replayed.
//!
//! ```text
//! apply_batch -> active -> flushing -> the engine
//! ```
//!
//! Readers see `active` over `flushing` over the engine, whose rows are cached (`RowCache`). Batches that are flushed
//! together are applied together, so the engine only ever holds whole batches, in order.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Condvar, Mutex, RwLock};

use crate::KvError;
use crate::batch::{Batch, Pending};
use crate::engine::{Engine, ShardCount, ShardId, ShardReport, Table, TableId, View};
use crate::layers::Layers;
use crate::range::{Direction, KeyRange, Rows};
use crate::row_cache::RowCache;

/// Time and size limits of the write buffer.
#[derive(Debug, Clone, Copy)]
pub struct BufferOptions {
    /// Approximate delay until an applied batch is flushed.
    pub interval: Duration,
    /// Buffered bytes at which a table is flushed immediately. Writers continue during the flush, and block once four
    /// times as many bytes are buffered.
    pub table_bytes_max: usize,
    /// Buffered rows at which a table is flushed. sled copies a page for each row of a batch and frees none until the batch ends, so this
    /// bounds the memory of a flush.
    pub table_rows_max: usize,
}

/// Multiple of a table's limits at which writers block.
const BACKPRESSURE_FACTOR: usize = 4;

impl Default for BufferOptions {
    fn default() -> Self {
        Self { interval: Duration::from_secs(1), table_bytes_max: 4 * 1024 * 1024, table_rows_max: 2_000 }
    }
}

/// Buffers writes in front of another engine.
pub struct BufferedEngine {
    shared: Arc<Shared>,
    writer: Mutex<Option<JoinHandle<()>>>,
}

struct Shared {
    engine: Arc<dyn Engine>,
    options: BufferOptions,
    tables: Mutex<HashMap<TableId, Arc<BufferedTable>>>,
    signal: Arc<Signal>,
    has_space: Box<dyn Fn() -> bool + Send + Sync>,
}

impl BufferedEngine {
    /// Wraps `engine` in a write buffer and starts the flush thread.
    pub fn new(engine: Arc<dyn Engine>, options: BufferOptions) -> io::Result<Self> {
        Self::with_space_check(engine, options, || true)
    }

    /// As [`BufferedEngine::new`], but batches stay in the buffer while the disk has no space, because no engine survives a
    /// failed write. A full buffer or a checkpoint is flushed regardless.
    pub fn with_space_check(
        engine: Arc<dyn Engine>,
        options: BufferOptions,
        has_space: impl Fn() -> bool + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let shared = Arc::new(Shared {
            engine,
            options,
            tables: Mutex::default(),
            signal: Arc::default(),
            has_space: Box::new(has_space),
        });
        let writing = Arc::clone(&shared);
        let writer =
            thread::Builder::new().name("table-writer".to_owned()).spawn(move || writing.flush_loop())?;
        Ok(Self { shared, writer: Mutex::new(Some(writer)) })
    }

    fn stop(&self) {
        self.shared.signal.stop();
        if let Some(writer) = self.writer.lock().take() {
            // A panicked writer has merely flushed less, as after a crash.
            let _ = writer.join();
        }
    }
}

impl Drop for BufferedEngine {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Engine for BufferedEngine {
    fn shard_count(&self) -> ShardCount {
        self.shared.engine.shard_count()
    }

    fn table(&self, id: TableId) -> Arc<dyn Table> {
        // The engine may have to scan the table first, so do not hold the lock.
        let inner = self.shared.engine.table(id);
        let new = || {
            Arc::new(BufferedTable {
                inner,
                options: self.shared.options,
                signal: Arc::clone(&self.shared.signal),
                buffer: RwLock::default(),
                cache: Mutex::default(),
                flush_lock: Mutex::default(),
            })
        };
        Arc::clone(self.shared.tables.lock().entry(id).or_insert_with(new)) as Arc<dyn Table>
    }

    fn report(&self, shard: ShardId) -> Result<ShardReport, KvError> {
        self.shared.engine.report(shard)
    }

    fn wipe_shard(&self, shard: ShardId) -> Result<(), KvError> {
        let tables: Vec<_> =
            self.shared.tables().into_iter().filter(|table| table.shard() == shard).collect();
        let _flush_guard: Vec<_> = tables.iter().map(|table| table.flush_lock.lock()).collect();
        self.shared.engine.wipe_shard(shard)?;
        for table in &tables {
            let mut buffer = table.buffer.write();
            *buffer = Buffer::default();
            table.cache.lock().wiped();
        }
        Ok(())
    }

    fn close(&self) -> Result<(), KvError> {
        self.stop();
        let mut outcome = Ok(());
        for table in self.shared.tables() {
            // A lost shard has nothing to flush; the engine marks it as lost.
            let written = table.flush().or_else(|error| error.lost_shard().map(|_| ()).ok_or(error));
            outcome = outcome.and(written);
            table.buffer.write().failure = Some(KvError::Closed);
        }
        outcome.and(self.shared.engine.close())
    }
}

impl Shared {
    fn tables(&self) -> Vec<Arc<BufferedTable>> {
        self.tables.lock().values().cloned().collect()
    }

    fn flush_loop(&self) {
        while self.signal.wait(self.options.interval) {
            if !(self.has_space)() {
                tracing::debug!("the disk is full; postponing the flush of the tables");
                self.signal.work();
                continue;
            }
            for table in self.tables() {
                // The table records the error and returns it from the next call.
                let _ = table.flush();
            }
        }
    }
}

/// Wakes the flush thread.
#[derive(Default)]
struct Signal {
    state: Mutex<SignalState>,
    changed: Condvar,
}

#[derive(Default)]
struct SignalState {
    has_work: bool,
    is_urgent: bool,
    is_stopped: bool,
}

impl Signal {
    fn work(&self) {
        let mut state = self.state.lock();
        if !state.has_work {
            state.has_work = true;
            self.changed.notify_one();
        }
    }

    /// Requests a flush without the usual delay.
    fn urgent_work(&self) {
        let mut state = self.state.lock();
        if !state.is_urgent {
            state.has_work = true;
            state.is_urgent = true;
            self.changed.notify_one();
        }
    }

    fn stop(&self) {
        self.state.lock().is_stopped = true;
        self.changed.notify_one();
    }

    /// Waits for work, and then for more to accumulate. Returns `false` when the engine stops.
    fn wait(&self, interval: Duration) -> bool {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| !state.has_work && !state.is_stopped);
        let keeps_waiting = |state: &mut SignalState| !state.is_stopped && !state.is_urgent;
        self.changed.wait_while_for(&mut state, keeps_waiting, interval);
        state.has_work = false;
        state.is_urgent = false;
        !state.is_stopped
    }
}

struct BufferedTable {
    inner: Arc<dyn Table>,
    options: BufferOptions,
    signal: Arc<Signal>,
    buffer: RwLock<Buffer>,
    // Updated together with each flush. Lock it after `buffer`.
    cache: Mutex<RowCache>,
    // Held during a flush, so that batches reach the engine in order.
    flush_lock: Mutex<()>,
}

/// A table's buffered writes. The batches are copy-on-write while readers hold them.
#[derive(Clone, Default)]
struct Buffer {
    active: Arc<Batch>,
    flushing: Arc<Batch>,
    failure: Option<KvError>,
}

impl Buffer {
    fn check(&self) -> Result<(), KvError> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn is_empty(&self) -> bool {
        self.active.is_empty() && self.flushing.is_empty()
    }

    fn lookup(&self, key: &[u8]) -> Pending {
        Layers::new(&[&self.active, &self.flushing]).lookup(key)
    }

    fn over<'r>(&self, range: &KeyRange, direction: Direction, rows: Rows<'r>) -> Rows<'r> {
        if self.is_empty() {
            return rows;
        }
        Layers::new(&[&self.active, &self.flushing]).over(range, direction, rows)
    }
}

impl BufferedTable {
    /// Returns a snapshot of the buffer.
    fn buffer(&self) -> Result<Buffer, KvError> {
        let buffer = self.buffer.read();
        buffer.check()?;
        Ok(buffer.clone())
    }

    /// Returns how many times a batch has reached the nearer of the two limits.
    fn fill_factor(&self, batch: &Batch) -> usize {
        let by_bytes = batch.bytes() / self.options.table_bytes_max.max(1);
        by_bytes.max(batch.rows() / self.options.table_rows_max.max(1))
    }

    /// Buffers a batch and returns the buffer's fill factor.
    fn add_to_buffer(&self, batch: &Batch) -> Result<usize, KvError> {
        let mut buffer = self.buffer.write();
        buffer.check()?;
        let active = Arc::make_mut(&mut buffer.active);
        active.append_from(batch);
        Ok(self.fill_factor(active))
    }

    /// Flushes the writes that were buffered before the call. Later ones wait, so that a busy table starves no other.
    fn flush(&self) -> Result<(), KvError> {
        let _flush_guard = self.flush_lock.lock();
        // A batch whose flush failed earlier goes first.
        let batches = 1 + usize::from(!self.buffer.read().flushing.is_empty());
        for _ in 0..batches {
            let Some(flushing) = self.next_flush_batch()? else {
                break;
            };
            let outcome = self.inner.apply_batch(&flushing);
            let mut buffer = self.buffer.write();
            match outcome {
                Ok(()) => {
                    debug_assert!(
                        Arc::ptr_eq(&buffer.flushing, &flushing),
                        "only the holder of `flush_lock` replaces the batch"
                    );
                    self.cache.lock().applied(&flushing);
                    buffer.flushing = Arc::default();
                }
                Err(error) => {
                    tracing::debug!(shard = %self.shard(), %error, "failed to flush a table");
                    if !error.is_retryable() {
                        buffer.failure = Some(error.clone());
                    }
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    fn next_flush_batch(&self) -> Result<Option<Arc<Batch>>, KvError> {
        let mut buffer = self.buffer.write();
        buffer.check()?;
        if buffer.flushing.is_empty() {
            buffer.flushing = std::mem::take(&mut buffer.active);
        }
        Ok((!buffer.flushing.is_empty()).then(|| Arc::clone(&buffer.flushing)))
    }
}

impl Table for BufferedTable {
    fn shard(&self) -> ShardId {
        self.inner.shard()
    }

    fn apply_batch(&self, batch: &Batch) -> Result<(), KvError> {
        batch.check()?;
        match self.add_to_buffer(batch)? {
            0 => self.signal.work(),
            1..BACKPRESSURE_FACTOR => self.signal.urgent_work(),
            _ => {
                tracing::debug!(shard = %self.shard(), "a table's buffer is full; its writer waits for a flush");
                return self.flush();
            }
        }
        Ok(())
    }

    fn is_congested(&self) -> bool {
        self.fill_factor(&self.buffer.read().active) >= BACKPRESSURE_FACTOR - 1
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let buffer = self.buffer.read();
        buffer.check()?;
        let cache = match buffer.lookup(key) {
            Pending::Put(value) => return Ok(Some(value)),
            Pending::Deleted => return Ok(None),
            Pending::Untouched => self.cache.lock().get(key),
        };
        drop(buffer);
        match cache {
            Ok(row) => Ok(row),
            Err(version) => {
                let row = self.inner.get(key)?;
                self.cache.lock().insert(key, row.as_ref(), version);
                Ok(row)
            }
        }
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        // Read the buffer first: a batch flushed concurrently is then seen twice rather than missed.
        let buffer = self.buffer()?;
        Ok(buffer.over(range, direction, self.inner.range(range, direction)?))
    }

    fn view(&self) -> Result<Box<dyn View + '_>, KvError> {
        loop {
            let before = self.buffer()?;
            let inner = self.inner.view()?;
            let buffer = self.buffer()?;
            // If a flush completed in between, its batch might be in neither the view nor the buffer.
            if Arc::ptr_eq(&before.flushing, &buffer.flushing) {
                return Ok(Box::new(BufferedView { inner, buffer }));
            }
        }
    }

    fn checkpoint(&self) -> Result<(), KvError> {
        self.flush()?;
        self.inner.checkpoint()
    }

    fn wipe(&self) -> Result<(), KvError> {
        // Buffered deletions must reach the engine before the other rows are removed.
        self.flush()?;
        let _flush_guard = self.flush_lock.lock();
        let wiped = self.inner.wipe();
        self.cache.lock().wiped();
        wiped
    }
}

struct BufferedView<'a> {
    inner: Box<dyn View + 'a>,
    buffer: Buffer,
}

impl View for BufferedView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        match self.buffer.lookup(key) {
            Pending::Put(value) => Ok(Some(value)),
            Pending::Deleted => Ok(None),
            Pending::Untouched => self.inner.get(key),
        }
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        Ok(self.buffer.over(range, direction, self.inner.range(range, direction)?))
    }
}
