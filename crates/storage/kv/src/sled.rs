//! The engine on sled 0.34, arranged so that sled's known faults cost a rebuild but never data.
//!
//! Those faults shape the design: `flush` does not fsync, so nothing is trusted after a power loss; sled panics on
//! corrupt files, so every call is guarded; `flush_async` deadlocks under load, so it is never called; the default
//! cache is 1 GiB per instance, so the caller must set its size; and a scan overfills any cache, so each is a `scan::Scan`.

mod checksums;
mod files;
mod marker;
mod scan;
mod shard;
mod table;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use crate::engine::{Engine, ShardCount, ShardId, ShardReport, Table, TableId};
use crate::{DiscardCheck, KvError};
use shard::SledShard;
use table::{SledTable, TableShared};

/// Identifies one boot of the kernel. Within a boot, the writes of a killed process survive in the page cache.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootId(String);

impl BootId {
    /// Creates an id from text; on Linux, the content of `/proc/sys/kernel/random/boot_id`.
    ///
    /// Whitespace is removed. An empty id matches no boot, so no shard is trusted after an unclean shutdown.
    pub fn new(text: &str) -> Self {
        Self(text.split_whitespace().collect())
    }

    /// Returns whether both identify the same known boot.
    fn is_same_boot(&self, other: &Self) -> bool {
        !self.0.is_empty() && self == other
    }
}

/// Options of the sled engine.
#[derive(Debug, Clone)]
pub struct SledOptions {
    /// The directory for all shards, created if missing. It must contain nothing else.
    pub directory: PathBuf,
    /// The number of shards. Changing it rebuilds all of them.
    pub shards: ShardCount,
    /// The cache size of each shard, in bytes.
    pub cache_bytes_per_shard: u64,
    /// Interval of sled's background flush; `None` disables it.
    pub flush_interval: Option<Duration>,
    /// The current boot id.
    pub boot_id: BootId,
}

/// Stores each shard in one sled instance with one tree.
pub struct SledEngine {
    options: Arc<SledOptions>,
    shards: HashMap<ShardId, Arc<SledShard>>,
    tables: Mutex<HashMap<TableId, Arc<TableShared>>>,
}

impl SledEngine {
    /// Opens all shards. A shard that cannot be trusted or opened starts empty, and [`Engine::report`] gives the
    /// reason.
    ///
    /// # Errors
    /// Fails with [`KvError::Open`] if even an empty shard cannot be opened, or if an error is no damage, such as a full
    /// disk or a missing permission.
    pub fn open(options: SledOptions) -> Result<Self, KvError> {
        Self::open_checked(options, &|_, _| true)
    }

    /// As [`open`](Self::open), but deletes the files of a shard only if `may_discard` agrees.
    ///
    /// # Errors
    /// Also fails if it does not.
    pub fn open_checked(options: SledOptions, may_discard: &DiscardCheck<'_>) -> Result<Self, KvError> {
        let options = Arc::new(options);
        let open = |id| Ok((id, Arc::new(shard::open(id, &options, may_discard)?)));
        // Open concurrently: after a crash sled has much to read in each shard.
        let shards = thread::scope(|scope| {
            let open = &open;
            let ids = options.shards.shards();
            let openings: Vec<_> = ids.map(|id| scope.spawn(move || open(id))).collect();
            let opened = openings.into_iter().map(|opening| {
                let opened = opening.join();
                opened.expect("invariant: panics in sled are caught")
            });
            opened.collect::<Result<_, KvError>>()
        })?;
        Ok(Self { options, shards, tables: Mutex::default() })
    }

    fn shard(&self, id: ShardId) -> Result<&Arc<SledShard>, KvError> {
        let no_such = || KvError::Open { shard: id, detail: "no such shard".to_owned() };
        self.shards.get(&id).ok_or_else(no_such)
    }
}

impl Engine for SledEngine {
    fn shard_count(&self) -> ShardCount {
        self.options.shards
    }

    fn table(&self, id: TableId) -> Arc<dyn Table> {
        let shard = self.shard(id.shard(self.options.shards));
        let shard = Arc::clone(shard.expect("invariant: tables only map to shards that exist"));
        let handles = Arc::clone(self.tables.lock().entry(id).or_default());
        Arc::new(SledTable::new(id, shard, handles))
    }

    fn report(&self, shard: ShardId) -> Result<ShardReport, KvError> {
        self.shard(shard)?.report()
    }

    fn wipe_shard(&self, shard: ShardId) -> Result<(), KvError> {
        self.shard(shard)?.wipe()
    }

    fn close(&self) -> Result<(), KvError> {
        let mut outcome = Ok(());
        for shard in self.shards.values() {
            outcome = outcome.and(shard::close(shard, &self.options));
        }
        outcome
    }
}
