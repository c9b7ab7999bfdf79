//! Caches where the chunks of blobs are. A long message is read in many ranges, each of which would otherwise read its whole table.

use std::sync::Arc;

use lru::LruCache;

use crate::format::ManifestEntry;
use crate::index::{Location, Position};

/// Maximum weight of all tables. They then take 4 MiB, and describe up to 8 GiB.
const WEIGHT_MAX: usize = 128 * 1024;

/// The chunks of a blob. Those of a body are given as if each had a record of its own.
pub(crate) type ChunkTable = Arc<[ManifestEntry]>;

/// The most recently used tables, by the position of their record, which no other record ever gets.
#[derive(Debug)]
pub(crate) struct ChunkTables {
    tables: LruCache<Position, ChunkTable>,
    weight: usize,
}

impl ChunkTables {
    pub(crate) fn new() -> Self {
        Self { tables: LruCache::unbounded(), weight: 0 }
    }

    pub(crate) fn get(&mut self, record: Location) -> Option<ChunkTable> {
        self.tables.get(&(record.segment, record.offset)).cloned()
    }

    pub(crate) fn insert(&mut self, record: Location, table: &ChunkTable) {
        if self.tables.put((record.segment, record.offset), Arc::clone(table)).is_none() {
            self.weight += weight(table);
        }
        while self.weight > WEIGHT_MAX
            && let Some((_, oldest)) = self.tables.pop_lru()
        {
            self.weight -= weight(&oldest);
        }
    }
}

/// The bookkeeping of a table takes as much memory as four of its entries.
fn weight(table: &ChunkTable) -> usize {
    table.len() + 4
}
