//! An open fjall database: its configuration, the order of its batches, and backpressure.
//!
//! ```text
//! 00 number       the number of the last batch
//! 01 table key    a row
//! ```
//!
//! Each batch adds its own number and removes its predecessor's. Exactly one number is therefore left unless recovery
//! has skipped, repeated or reordered a batch.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use fjall::config::{CompressionPolicy, PartitioningPolicy, PinningPolicy};
use fjall::{
    AbstractTree, CompressionType, Database, Keyspace, KeyspaceCreateOptions, OwnedWriteBatch, PersistMode,
    Readable, Snapshot,
};
use parking_lot::Mutex;

use super::FjallOptions;
use crate::engine::TableId;
use crate::shard;

const KEYSPACE: &str = "rows";
const BATCH_NUMBER: u8 = 0;
const ROW: u8 = 1;

/// The least that fjall accepts.
const JOURNAL_BYTES_MAX: u64 = 64 * 1024 * 1024;
const OPEN_FILES_MAX: usize = 256;

/// Memtables that may wait to be written. fjall blocks writers at four.
const SEALED_MEMTABLES_MAX: usize = 2;
/// Files in level 0 at which writers help to compact. fjall blocks writers at thirty.
const LEVEL_0_RUNS_MAX: usize = 16;
const STALL_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The prefix of every key of a table.
pub(super) type Prefix = [u8; 9];

pub(super) fn row_prefix(table: TableId) -> Prefix {
    tagged(ROW, table.get())
}

/// An open database.
pub(super) struct Store {
    pub(super) rows: Keyspace,
    db: Database,
    memtable_bytes: u64,
    /// The number of the last batch. Held while a batch is written.
    last_batch: Mutex<u64>,
    /// While a batch is written, the state before it.
    before_batch: Mutex<Option<Snapshot>>,
}

impl shard::Database for Store {
    const IS_DROPPED_AFTER_FAILURE: bool = true;
}

impl Store {
    /// Durably creates an empty database.
    pub(super) fn create(directory: &Path, options: &FjallOptions) -> fjall::Result<Self> {
        let store = Self::open(directory, options)?;
        store.rows.insert(tagged(BATCH_NUMBER, 0), [])?;
        store.sync()?;
        Ok(store)
    }

    /// Opens an existing database, and checks that it holds a contiguous sequence of batches.
    pub(super) fn reopen(directory: &Path, options: &FjallOptions) -> fjall::Result<Self> {
        let mut store = Self::open(directory, options)?;
        let numbers = store.snapshot().prefix(&store.rows, [BATCH_NUMBER]).take(2);
        let numbers = numbers.map(|row| row.key()).collect::<fjall::Result<Vec<_>>>()?;
        let last = match numbers.as_slice() {
            [only] => only.last_chunk().copied().map(u64::from_be_bytes),
            _ => None,
        };
        // Without its journal, fjall starts to count from zero and hides new rows behind older ones.
        let counts_on = store.rows.tree.get_highest_seqno() < Some(store.db.seqno());
        match last {
            Some(last) if counts_on => *store.last_batch.get_mut() = last,
            _ => return Err(io::Error::other("the journal has a gap").into()),
        }
        Ok(store)
    }

    fn open(directory: &Path, options: &FjallOptions) -> fjall::Result<Self> {
        let db = Database::builder(directory)
            .cache_size(options.cache_bytes)
            .worker_threads(1)
            .max_cached_files(Some(OPEN_FILES_MAX))
            .max_journaling_size(JOURNAL_BYTES_MAX)
            .journal_compression(CompressionType::None)
            .open()?;
        Ok(Self {
            rows: db.keyspace(KEYSPACE, keyspace_options)?,
            db,
            memtable_bytes: options.memtable_bytes,
            last_batch: Mutex::new(0),
            before_batch: Mutex::default(),
        })
    }

    /// Returns the state after the last complete batch. Does not wait for a writer.
    pub(super) fn snapshot(&self) -> Snapshot {
        let before_batch = self.before_batch.lock();
        before_batch.clone().unwrap_or_else(|| self.db.snapshot())
    }

    /// Atomically applies the changes that `fill` adds to a batch. No other batch is applied meanwhile.
    pub(super) fn write<T>(
        &self,
        fill: impl FnOnce(&mut OwnedWriteBatch) -> fjall::Result<T>,
    ) -> fjall::Result<T> {
        let mut last_batch = self.last_batch.lock();
        self.make_room()?;
        let mut batch = self.db.batch();
        let filled = fill(&mut batch)?;
        // A weak tombstone vanishes with the row that it removes, so that numbers do not pile up in the upper levels.
        batch.remove_weak(&self.rows, tagged(BATCH_NUMBER, *last_batch));
        batch.insert(&self.rows, tagged(BATCH_NUMBER, *last_batch + 1), []);
        *self.before_batch.lock() = Some(self.db.snapshot());
        batch.commit()?;
        *self.before_batch.lock() = None;
        *last_batch += 1;
        Ok(filled)
    }

    /// Makes all applied batches durable.
    pub(super) fn sync(&self) -> fjall::Result<()> {
        self.db.persist(PersistMode::SyncData)
    }

    /// Seals the memtable if it is full, once the worker has caught up. Fails if the worker has failed.
    fn make_room(&self) -> fjall::Result<()> {
        let tree = &self.rows.tree;
        if tree.active_memtable().size() < self.memtable_bytes {
            return Ok(());
        }
        loop {
            if tree.l0_run_count() >= LEVEL_0_RUNS_MAX {
                // The worker compacts only after a flush, and none would follow.
                tree.compact(Arc::clone(&self.rows.config.compaction_strategy) as _, 0)?;
            } else if tree.sealed_memtable_count() < SEALED_MEMTABLES_MAX {
                return self.rows.rotate_memtable().map(drop);
            }
            // This writes nothing, but reports the worker's failure.
            self.db.persist(PersistMode::Buffer)?;
            thread::sleep(STALL_POLL_INTERVAL);
        }
    }
}

/// Returns the options that are stored with a new keyspace. Indexes and filters are read in blocks through the cache,
/// so that memory does not grow with the rows.
fn keyspace_options() -> KeyspaceCreateOptions {
    KeyspaceCreateOptions::default()
        .max_memtable_size(u64::MAX)
        .index_block_partitioning_policy(PartitioningPolicy::all(true))
        .filter_block_partitioning_policy(PartitioningPolicy::all(true))
        .index_block_pinning_policy(PinningPolicy::disabled())
        .filter_block_pinning_policy(PinningPolicy::disabled())
        .data_block_compression_policy(CompressionPolicy::new([CompressionType::None, CompressionType::Lz4]))
}

fn tagged(tag: u8, number: u64) -> [u8; 9] {
    let mut key = [tag; 9];
    let [_, rest @ ..] = &mut key;
    *rest = number.to_be_bytes();
    key
}
