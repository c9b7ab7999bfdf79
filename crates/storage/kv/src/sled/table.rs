//! A table as a key prefix within a shard.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::checksums::{self, Prefix};
use super::scan::Scan;
use super::shard::{self, SledShard, SledStore};
use crate::engine::{ShardId, Table, TableId, View};
use crate::guard::guarded;
use crate::range::{Direction, KeyRange, Row, Rows};
use crate::shard::Instance;
use crate::{Batch, KvError, LossCause};

/// How many rows [`Table::wipe`] removes in one batch.
const WIPE_ROWS: usize = 4096;
/// How long a waiting batch blocks new views, and how long it then lets them through.
const BATCH_TURN: Duration = Duration::from_millis(2);
const VIEWS_TURN: Duration = Duration::from_millis(20);
/// How often a batch alternates like that before it blocks new views indefinitely.
const BATCH_TURNS_MAX: u32 = 50;

pub(super) struct SledTable {
    prefix: Prefix,
    shard: Arc<SledShard>,
    handles: Arc<TableShared>,
}

/// State shared by all handles of a table.
#[derive(Default)]
pub(super) struct TableShared {
    // Views hold it for reading, batches for writing.
    views: RwLock<()>,
    is_checked: OnceLock<()>,
}

impl SledTable {
    /// Returns a handle. A table's first handle waits for checksum verification, if that is needed.
    pub(super) fn new(id: TableId, shard: Arc<SledShard>, handles: Arc<TableShared>) -> Self {
        let prefix = checksums::row_prefix(id);
        handles.is_checked.get_or_init(|| shard::check(&shard, &prefix));
        Self { prefix, shard, handles }
    }

    fn key(&self, key: &[u8]) -> Vec<u8> {
        [&self.prefix, key].concat()
    }

    fn read_row(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let key = self.key(key);
        let instance = self.shard.instance()?;
        let found = self.shard.read(&instance, |store| store.tree.get(&key))?;
        Ok(found.map(Bytes::from_owner))
    }

    fn rows(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        let inside = range.within(&self.prefix);
        let Some((from, to)) = inside.bounds() else {
            return Ok(Box::new(std::iter::empty()));
        };
        let instance = self.shard.instance()?;
        let rows = self.shard.read(&instance, |store| {
            sled::Result::Ok(Scan::new(&store.tree, store.tree.range::<&[u8], _>((from, to))))
        })?;
        Ok(Box::new(Cursor { table: self, instance, rows: Some(rows), direction }))
    }

    /// Waits until no view is open, and blocks new ones.
    ///
    /// Most views last microseconds, but a large scan may last seconds, and other readers must not queue behind it just
    /// because a batch is waiting. If long views overlap continuously, the batch eventually blocks new ones so that it
    /// does not starve.
    fn without_views(&self) -> RwLockWriteGuard<'_, ()> {
        for _ in 0..BATCH_TURNS_MAX {
            if let Some(no_views) = self.handles.views.try_write_for(BATCH_TURN) {
                return no_views;
            }
            thread::sleep(VIEWS_TURN);
        }
        self.handles.views.write()
    }

    /// Writes `batch` with its prefixes resolved against the rows that are there now.
    fn write(&self, batch: &Batch) -> Result<(), KvError> {
        self.shard.write(|SledStore { tree: db, .. }| {
            let mut changes = BTreeMap::new();
            for prefix in batch.cleared() {
                for row in Scan::prefix(db, &self.key(prefix)) {
                    changes.insert(row?.0, None);
                }
            }
            for (key, value) in batch.changes(&KeyRange::all(), Direction::Forward) {
                let value = value.map(|value| sled::IVec::from(value.as_ref()));
                changes.insert(self.key(key).into(), value);
            }
            checksums::apply(db, &self.prefix, changes.into_iter().collect())
        })
    }
}

impl Table for SledTable {
    fn shard(&self) -> ShardId {
        self.shard.id()
    }

    fn apply_batch(&self, batch: &Batch) -> Result<(), KvError> {
        batch.check()?;
        let _no_views = self.without_views();
        self.write(batch)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.read_row(key)
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        self.rows(range, direction)
    }

    fn view(&self) -> Result<Box<dyn View + '_>, KvError> {
        Ok(Box::new(SledView { _no_batches: self.handles.views.read(), table: self }))
    }

    fn checkpoint(&self) -> Result<(), KvError> {
        self.shard.write(|store| store.tree.flush().map(|_| ()))
    }

    fn wipe(&self) -> Result<(), KvError> {
        let _no_views = self.without_views();
        loop {
            let removed = self.shard.write(|SledStore { tree: db, .. }| {
                let first = Scan::prefix(db, &self.prefix).take(WIPE_ROWS);
                let changes = first.map(|row| Ok((row?.0, None))).collect::<sled::Result<Vec<_>>>()?;
                let count = changes.len();
                crate::progress::record(changes.iter().map(|(key, _)| key.len()).sum());
                checksums::apply(db, &self.prefix, changes).map(|()| count)
            })?;
            if removed < WIPE_ROWS {
                return Ok(());
            }
        }
    }
}

struct SledView<'a> {
    _no_batches: RwLockReadGuard<'a, ()>,
    table: &'a SledTable,
}

impl View for SledView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.table.read_row(key)
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        self.table.rows(range, direction)
    }
}

/// Reads rows one at a time, each under the panic guard. Ends after an error.
struct Cursor<'a> {
    table: &'a SledTable,
    instance: Arc<Instance<SledStore>>,
    rows: Option<Scan>,
    direction: Direction,
}

impl Iterator for Cursor<'_> {
    type Item = Result<Row, KvError>;

    fn next(&mut self) -> Option<Self::Item> {
        let rows = self.rows.as_mut()?;
        let step = || match self.direction {
            Direction::Forward => rows.next(),
            Direction::Reverse => rows.next_back(),
        };
        let outcome = match guarded(step) {
            Ok(None) => return None,
            Ok(Some(Ok((key, value)))) => {
                let mut key = Bytes::from_owner(key);
                // Every key in the range starts with the table's internal prefix; strip it.
                let key = key.split_off(self.table.prefix.len().min(key.len()));
                return Some(Ok(Row { key, value: Bytes::from_owner(value) }));
            }
            Ok(Some(Err(error))) => LossCause::Failed(error.to_string()),
            Err(cause) => cause,
        };
        self.rows = None;
        Some(Err(self.table.shard.lose(self.instance.generation, outcome)))
    }
}
