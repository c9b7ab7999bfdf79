//! Finds the blobs that come next in the order of the files.
//!
//! The index is ordered by hash, and a lookup for each record would cost a random read. So the scrub reads the whole index in its
//! order, keeps the nearest entries, verifies those, and repeats that. The segments' own lists of records would be cheaper, but a
//! blob that damage has removed from one would never be checked.

use std::collections::BTreeMap;

use crate::Result;
use crate::index::{Blob, Key, Position, keys_after};
use crate::store::Shared;

/// A pass reads the index about this often at most, and so keeps this share of its entries in memory.
const WINDOWS_MAX: u64 = 64;
/// Number of entries read from the index at a time.
const PAGE_BLOBS: usize = 1024;
/// About the size of an entry on the disk.
const ENTRY_BYTES: u64 = 64;

/// The first blobs after a position.
#[derive(Debug)]
pub(super) struct Window {
    after: Option<Position>,
    blobs: BTreeMap<Position, (Key, Blob)>,
    blobs_max: usize,
    /// The last key that was read from the index.
    listed: Option<Key>,
    is_complete: bool,
    /// Whether further blobs follow.
    has_successor: bool,
}

impl Window {
    pub(super) fn after(shared: &Shared, after: Option<Position>) -> Self {
        let share = shared.index.read().totals.blobs().div_ceil(WINDOWS_MAX);
        let blobs_min = shared.options.index_changes_max.div_ceil(2).max(1);
        Self {
            after,
            blobs: BTreeMap::new(),
            blobs_max: usize::try_from(share).unwrap_or(usize::MAX).max(blobs_min),
            listed: None,
            is_complete: false,
            has_successor: false,
        }
    }

    /// Returns whether the whole index has been read.
    pub(super) fn is_complete(&self) -> bool {
        self.is_complete
    }

    pub(super) fn has_successor(&self) -> bool {
        self.has_successor
    }

    /// Reads a further part of the index, and returns about how many bytes that was.
    pub(super) fn extend(&mut self, shared: &Shared) -> Result<u64> {
        let page = shared.index.list(keys_after(self.listed), PAGE_BLOBS)?;
        let bytes = page.len() as u64 * ENTRY_BYTES;
        self.is_complete = page.len() < PAGE_BLOBS;
        for (key, blob) in page {
            self.listed = Some(key);
            let position = (blob.location.segment, blob.location.offset);
            if Some(position) <= self.after {
                continue;
            }
            if self.blobs.len() == self.blobs_max {
                self.has_successor = true;
                if self.blobs.last_key_value().is_some_and(|(last, _)| position > *last) {
                    continue;
                }
                self.blobs.pop_last();
            }
            self.blobs.insert(position, (key, blob));
        }
        Ok(bytes)
    }

    /// Removes the first blob. Its entry may be outdated.
    pub(super) fn pop(&mut self) -> Option<(Position, (Key, Blob))> {
        debug_assert!(self.is_complete, "the rest of the index may have earlier blobs");
        self.blobs.pop_first()
    }
}
