//! The engine on fjall 3.1, an LSM tree whose tables are trusted after a power loss.
//!
//! Batches reach the disk in order, so a crash leaves the state after some batch, and at least after the last
//! [`Table::checkpoint`]. Opening replays a journal of at most about 64 MB and reads no other rows. Every block is
//! verified when it is read, and a mismatch loses the shard.
//!
//! There is one shard with one keyspace, because each database has its own cache, threads and journal, and each keyspace
//! its own memtables. These properties of fjall shape the rest:
//!
//! | fjall | Here |
//! |---|---|
//! | Silently truncates an unreadable journal, and does not verify a batch's sequence number | Batches are numbered, see `store` |
//! | Does not verify its list of files | `recovery` does |
//! | Aborts the process if a file gives a huge length | Files that repeatedly fail to open are discarded |
//! | Can show half a batch to a snapshot that is taken during a flush | Readers use a snapshot from before the batch |
//! | Makes writers wait forever for a worker that has failed | Writers stay below its limits, and wait here |
//! | Fixes the memtable size when a keyspace is created | Writers seal memtables themselves |
//! | With two workers, keeps one spinning while the other compacts | One worker |

mod recovery;
mod store;
mod table;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::KvError;
use crate::engine::{Engine, ShardCount, ShardId, ShardReport, Table, TableId};
use crate::shard::{self, DiscardCheck, Shard, attempt};
use store::Store;
use table::FjallTable;

const SHARD: ShardId = ShardId::new(0);

/// Options of the fjall engine. All but the directory may change between runs.
#[derive(Debug, Clone)]
pub struct FjallOptions {
    /// The directory, created if missing. Another engine's shards in it are removed.
    pub directory: PathBuf,
    /// The size of the block cache, which also holds the indexes and filters, in bytes.
    pub cache_bytes: u64,
    /// The size at which a memtable is written to a file, in bytes. Under load, up to four are in memory.
    pub memtable_bytes: u64,
}

/// Stores all tables in one fjall database.
pub struct FjallEngine {
    shard: Arc<Shard<Store>>,
}

impl FjallEngine {
    /// Opens the database. It starts empty if it is damaged, and [`Engine::report`] gives the reason.
    ///
    /// # Errors
    /// Fails with [`KvError::Open`] if even an empty database cannot be opened, or if an error is no damage, such as a full
    /// disk or a missing permission.
    pub fn open(options: &FjallOptions) -> Result<Self, KvError> {
        Self::open_checked(options, &|_, _| true)
    }

    /// As [`open`](Self::open), but deletes files only if `may_discard` agrees.
    ///
    /// # Errors
    /// Also fails if it does not.
    pub fn open_checked(options: &FjallOptions, may_discard: &DiscardCheck<'_>) -> Result<Self, KvError> {
        shard::remove_other_shards(&options.directory, SHARD, may_discard)
            .map_err(|error| KvError::Open { shard: SHARD, detail: error.to_string() })?;
        let owned = options.clone();
        let create = move |directory: &Path, generation| recovery::create(directory, generation, &owned);
        let reopen = |directory: &Path| recovery::reopen(directory, options);
        let shard = Shard::open(SHARD, &options.directory, reopen, Box::new(create), may_discard)?;
        Ok(Self { shard: Arc::new(shard) })
    }

    fn shard(&self, shard: ShardId) -> Result<&Shard<Store>, KvError> {
        if shard == SHARD {
            Ok(&self.shard)
        } else {
            Err(KvError::Open { shard, detail: "no such shard".to_owned() })
        }
    }
}

impl Engine for FjallEngine {
    fn shard_count(&self) -> ShardCount {
        ShardCount::new(1).expect("invariant: one shard is allowed")
    }

    fn table(&self, id: TableId) -> Arc<dyn Table> {
        Arc::new(FjallTable::new(id, Arc::clone(&self.shard)))
    }

    fn report(&self, shard: ShardId) -> Result<ShardReport, KvError> {
        self.shard(shard)?.report()
    }

    fn wipe_shard(&self, shard: ShardId) -> Result<(), KvError> {
        self.shard(shard)?.wipe()
    }

    fn close(&self) -> Result<(), KvError> {
        let Some(instance) = self.shard.close() else {
            return Ok(());
        };
        let closed = attempt(move || instance.db.sync());
        closed.map_err(|cause| KvError::ShardLost { shard: SHARD, cause })
    }
}
