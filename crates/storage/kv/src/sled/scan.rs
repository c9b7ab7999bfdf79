//! Scans that stay within sled's cache.
//!
//! sled divides its cache into 256 parts, and each evicts pages only after 64 further accesses. A scan accesses each leaf
//! once, so 16,384 leaves of each instance would pile up, whatever the size of the cache. With leaves of message records
//! that is almost 500 MiB. A [`Scan`] therefore accesses large leaves again, in proportion to their size.

use sled::IVec;

/// A scan makes one further access for this many bytes. That leaves at most 8 MiB in an instance waiting for eviction.
const BYTES_PER_ACCESS: usize = 512;
/// The number of accesses to one page that makes its part of the cache evict.
const ACCESSES_MAX: usize = 65;

/// The rows of a range, as [`sled::Iter`] returns them.
pub(super) struct Scan {
    tree: sled::Tree,
    rows: sled::Iter,
    /// The bytes read for which no access has been made yet.
    unreported_bytes: usize,
}

impl Scan {
    /// Wraps an iterator over `tree`.
    pub(super) fn new(tree: &sled::Tree, rows: sled::Iter) -> Self {
        Self { tree: tree.clone(), rows, unreported_bytes: 0 }
    }

    /// Returns the rows whose keys start with `prefix`.
    pub(super) fn prefix(tree: &sled::Tree, prefix: &[u8]) -> Self {
        Self::new(tree, tree.scan_prefix(prefix))
    }

    fn report(&mut self, row: sled::Result<(IVec, IVec)>) -> sled::Result<(IVec, IVec)> {
        let (key, value) = row?;
        let bytes = self.unreported_bytes + key.len() + value.len();
        self.unreported_bytes = bytes % BYTES_PER_ACCESS;
        for _ in 0..(bytes / BYTES_PER_ACCESS).min(ACCESSES_MAX) {
            self.tree.get(&key)?;
        }
        Ok((key, value))
    }
}

impl Iterator for Scan {
    type Item = sled::Result<(IVec, IVec)>;

    fn next(&mut self) -> Option<Self::Item> {
        self.rows.next().map(|row| self.report(row))
    }
}

impl DoubleEndedIterator for Scan {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.rows.next_back().map(|row| self.report(row))
    }
}
