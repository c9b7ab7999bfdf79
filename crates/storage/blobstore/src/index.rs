//! The index, which maps each blob to its records.
//!
//! It is a log-structured merge tree whose log is the segments. Recent changes are in memory. A checkpoint writes them
//! to an immutable sorted file, a [run], and runs are merged so that their number is logarithmic. Memory holds under
//! three bytes for each blob in a run.
//!
//! Lookups may read the disk, and hold no lock meanwhile. A change must not fail once its record is written, so the
//! engine first [loads](Index::load) the entry into memory and then changes it there. Loading, changing and freezing
//! all happen under the engine's lock, which makes a checkpoint exact for one position in the segments.
//!
//! The index is derived data. A run that cannot be read is deleted and poisons the store, and the next start rebuilds
//! the index from the segments.

mod checkpoint;
mod entry;
mod layer;
mod run;
mod state;
#[cfg(test)]
mod tests;
mod totals;
mod writer;

use std::ops::Bound;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::{BlobId, GroupId, Result, SegmentId};
pub(crate) use checkpoint::{Checkpoint, SegmentList, StoredCheckpoint};
pub(crate) use entry::{Blob, Key, Location, Parts, parts_of};
use layer::{Cursor, Layer};
pub(crate) use run::RunFiles;
pub(crate) use state::State;
use writer::Saved;

/// The segment and offset of a record boundary.
pub(crate) type Position = (SegmentId, u64);

/// A range of keys.
pub(crate) type KeyRange = (Bound<Key>, Bound<Key>);

/// The index of all blobs.
#[derive(Debug)]
pub(crate) struct Index {
    files: Arc<RunFiles>,
    /// Number of changes after which a checkpoint is due.
    changes_max: usize,
    state: RwLock<State>,
    /// Locked while files are written, and before the engine.
    saved: Mutex<Saved>,
}

impl Index {
    /// Returns a blob, even a corrupt one.
    pub(crate) fn get(&self, key: &Key) -> Result<Option<Blob>> {
        let older = {
            let state = self.state.read();
            if let Some(found) = state.recent.get(key) {
                return Ok(found.cloned());
            }
            Arc::clone(&state.older)
        };
        for layer in older.iter() {
            if let Some(found) = layer.get(key)? {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Returns a blob unless it is known to be corrupt.
    pub(crate) fn present(&self, key: &Key) -> Result<Option<Blob>> {
        Ok(self.get(key)?.filter(|blob| !blob.corrupt))
    }

    /// Returns the first `count` blobs in a range, in key order.
    pub(crate) fn list(&self, range: KeyRange, count: usize) -> Result<Vec<(Key, Blob)>> {
        let mut cursor = {
            let state = self.state.read();
            let recent = Layer::Memory(Arc::new(state.recent.excerpt(range, count)));
            Cursor::new([&recent].into_iter().chain(state.older.iter()), range)
        };
        let mut blobs = Vec::new();
        while blobs.len() < count
            && let Some((key, blob)) = cursor.next()?
        {
            blobs.extend(blob.map(|blob| (key, blob)));
        }
        Ok(blobs)
    }

    /// Brings an entry into memory, where [`State`] can change it until the next checkpoint.
    pub(crate) fn load(&self, key: &Key) -> Result<()> {
        let blob = self.get(key)?;
        self.state.write().load(*key, blob);
        Ok(())
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read()
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write()
    }

    pub(crate) fn is_checkpoint_due(&self) -> bool {
        self.state.read().changes >= self.changes_max
    }

    /// Fails if a run has been found damaged.
    pub(crate) fn check_intact(&self) -> Result<()> {
        self.files.check_intact()
    }

    /// Checks the totals against the blobs, since a segment is removed when its live bytes reach zero.
    #[cfg(test)]
    pub(crate) fn check_totals(&self) {
        let mut totals = totals::Totals::default();
        for (key, blob) in self.list(keys_after(None), usize::MAX).unwrap() {
            totals.add(key, &blob);
        }
        assert_eq!(self.read().totals, totals);
    }
}

/// Returns the keys of all groups after `after`.
pub(crate) fn keys_after(after: Option<Key>) -> KeyRange {
    (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)
}

/// Returns the keys of one group after `after`.
pub(crate) fn keys_of(group: GroupId, after: Option<BlobId>) -> KeyRange {
    let start = match after {
        Some(blob) => Bound::Excluded((group, blob)),
        None => Bound::Included((group, BlobId([0; 32]))),
    };
    (start, Bound::Included((group, BlobId([0xff; 32]))))
}
