//! A table as a key prefix within the keyspace.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use fjall::{Readable, Snapshot};

use super::store::{Prefix, Store, row_prefix};
use crate::engine::{ShardId, Table, TableId, View};
use crate::range::{Direction, KeyRange, Row, Rows};
use crate::shard::{Instance, Shard};
use crate::{Batch, KvError, Pending};

/// How many rows [`Table::wipe`] removes in one batch.
const WIPE_ROWS: usize = 4096;

pub(super) struct FjallTable {
    prefix: Prefix,
    shard: Arc<Shard<Store>>,
}

impl FjallTable {
    pub(super) fn new(id: TableId, shard: Arc<Shard<Store>>) -> Self {
        Self { prefix: row_prefix(id), shard }
    }

    fn key(&self, key: &[u8]) -> Vec<u8> {
        [&self.prefix, key].concat()
    }

    fn snapshot(&self) -> Result<FjallView<'_>, KvError> {
        let instance = self.shard.instance()?;
        let snapshot = self.shard.read(&instance, |store| fjall::Result::Ok(store.snapshot()))?;
        Ok(FjallView { table: self, snapshot, instance })
    }

    /// Removes the first rows of a range of full keys, and returns the last one's key.
    fn remove_first(&self, range: &KeyRange) -> Result<Option<fjall::UserKey>, KvError> {
        self.shard.write(|store| {
            store.write(|changes| {
                let mut last = None;
                for row in store.rows.range::<&[u8], _>((range.from(), range.to())).take(WIPE_ROWS) {
                    changes.remove(&store.rows, last.insert(row.key()?).clone());
                }
                Ok(last)
            })
        })
    }
}

impl Table for FjallTable {
    fn shard(&self) -> ShardId {
        self.shard.id()
    }

    fn apply_batch(&self, batch: &Batch) -> Result<(), KvError> {
        batch.check()?;
        self.shard.write(|store| {
            store.write(|changes| {
                for prefix in batch.cleared() {
                    for row in store.rows.prefix(self.key(prefix)) {
                        let key = row.key()?;
                        // The changes of a batch have no order, so each key gets only its final one.
                        let own = key.get(self.prefix.len()..).unwrap_or_default();
                        if !matches!(batch.lookup(own), Pending::Put(_)) {
                            changes.remove(&store.rows, key);
                        }
                    }
                }
                for (key, value) in batch.changes(&KeyRange::all(), Direction::Forward) {
                    match value {
                        Some(value) => changes.insert(&store.rows, self.key(key), &value[..]),
                        None => changes.remove(&store.rows, self.key(key)),
                    }
                }
                Ok(())
            })
        })
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let instance = self.shard.instance()?;
        let found = self.shard.read(&instance, |store| store.rows.get(self.key(key)))?;
        Ok(found.as_deref().map(copy))
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        self.snapshot()?.rows(range, direction)
    }

    fn view(&self) -> Result<Box<dyn View + '_>, KvError> {
        Ok(Box::new(self.snapshot()?))
    }

    fn checkpoint(&self) -> Result<(), KvError> {
        self.shard.write(Store::sync)
    }

    fn wipe(&self) -> Result<(), KvError> {
        let all = KeyRange::prefix(&self.prefix);
        let mut rest = all.clone();
        // Continue after the last row: a scan from the start would pass over all the tombstones again.
        while let Some(last) = self.remove_first(&rest)? {
            // The size of the removed rows is unknown; any amount shows that the wipe advances.
            crate::progress::record(last.len());
            rest = KeyRange::between(Bound::Excluded(&last[..]), all.to());
        }
        Ok(())
    }
}

struct FjallView<'a> {
    table: &'a FjallTable,
    snapshot: Snapshot,
    instance: Arc<Instance<Store>>,
}

impl<'a> FjallView<'a> {
    fn rows(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'a>, KvError> {
        let inside = range.within(&self.table.prefix);
        let Some(bounds) = inside.bounds() else {
            return Ok(Box::new(std::iter::empty()));
        };
        let open = |store: &Store| fjall::Result::Ok(self.snapshot.range::<&[u8], _>(&store.rows, bounds));
        Ok(Box::new(Cursor {
            table: self.table,
            rows: Some(self.table.shard.read(&self.instance, open)?),
            instance: Arc::clone(&self.instance),
            direction,
        }))
    }
}

impl View for FjallView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let get = |store: &Store| self.snapshot.get(&store.rows, self.table.key(key));
        Ok(self.table.shard.read(&self.instance, get)?.as_deref().map(copy))
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        self.rows(range, direction)
    }
}

/// Reads rows one at a time, each under the panic guard. Ends after an error.
struct Cursor<'a> {
    table: &'a FjallTable,
    rows: Option<fjall::Iter>,
    instance: Arc<Instance<Store>>,
    direction: Direction,
}

impl Iterator for Cursor<'_> {
    type Item = Result<Row, KvError>;

    fn next(&mut self) -> Option<Self::Item> {
        let rows = self.rows.as_mut()?;
        let step = |_: &Store| {
            let row = match self.direction {
                Direction::Forward => rows.next(),
                Direction::Reverse => rows.next_back(),
            };
            row.map(fjall::Guard::into_inner).transpose()
        };
        let row = self.table.shard.read(&self.instance, step).transpose()?;
        if row.is_err() {
            self.rows = None;
        }
        Some(row.map(|(key, value)| Row {
            key: copy(key.get(self.table.prefix.len()..).unwrap_or_default()),
            value: copy(&value),
        }))
    }
}

/// Copies a key or value, which would otherwise keep its whole block in memory.
fn copy(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}
