//! The part of the index that changes. Nothing here reads the disk or fails.

use std::sync::Arc;

use super::entry::{Blob, Key, Location};
use super::keys_of;
use super::layer::{Changes, Layer};
use super::totals::Totals;
use crate::{GroupId, SegmentId, SummaryVersion, UnixSeconds};

/// The layers of the index, and their totals. A method that takes a key requires that it has been
/// [loaded](super::Index::load).
#[derive(Debug, Default)]
pub(crate) struct State {
    pub(super) recent: Changes,
    /// Immutable layers, the newest first: frozen changes that await a checkpoint, then runs.
    pub(super) older: Arc<[Layer]>,
    /// Number of changes since `recent` was last frozen.
    pub(super) changes: usize,
    /// Forgotten groups whose records still count as live, each with the layers as they were before.
    pub(super) unreleased: Vec<(GroupId, Vec<Layer>)>,
    pub(crate) totals: Totals,
}

impl State {
    pub(super) fn load(&mut self, key: Key, blob: Option<Blob>) {
        self.changes += 1;
        self.recent.entries.insert(key, blob);
    }

    /// Returns a blob, even a corrupt one.
    pub(crate) fn get(&self, key: &Key) -> Option<&Blob> {
        self.recent.get(key).expect("invariant: the key is loaded")
    }

    /// Returns a blob unless it is known to be corrupt.
    pub(crate) fn present(&self, key: &Key) -> Option<&Blob> {
        self.get(key).filter(|blob| !blob.corrupt)
    }

    /// Stores or replaces a blob, keeping its summary and the later touch time.
    pub(crate) fn put(&mut self, key: Key, mut blob: Blob) {
        if let Some(old) = self.get(&key) {
            blob.summary = blob.summary.or(old.summary);
            if old.touched > blob.touched {
                blob.touched = old.touched;
                blob.touched_in = old.touched_in;
            }
        }
        self.replace(key, Some(blob));
    }

    pub(crate) fn touch(&mut self, key: &Key, time: UnixSeconds, segment: SegmentId) {
        self.update(key, |blob| {
            if time >= blob.touched {
                blob.touched = time;
                blob.touched_in = segment;
            }
        });
    }

    pub(crate) fn set_summary(&mut self, key: &Key, version: SummaryVersion, location: Location) {
        self.update(key, |blob| blob.summary = Some((version, location)));
    }

    pub(crate) fn remove(&mut self, key: &Key) {
        self.replace(*key, None);
    }

    /// Marks a blob corrupt, if it is still at the location where the corruption was found.
    pub(crate) fn mark_corrupt(&mut self, key: &Key, location: Location) {
        self.update(key, |blob| blob.corrupt |= blob.location == location);
    }

    /// Drops a corrupt summary; it is derived data and will be recomputed.
    pub(crate) fn drop_summary(&mut self, key: &Key, location: Location) {
        self.update(key, |blob| blob.summary = blob.summary.filter(|(_, at)| *at != location));
    }

    /// Drops the summary and the touch record of a blob if they were in a segment that is gone.
    pub(crate) fn detach(&mut self, key: &Key, is_gone: impl Fn(SegmentId) -> bool) {
        self.update(key, |blob| {
            blob.summary = blob.summary.filter(|(_, at)| !is_gone(at.segment));
            if is_gone(blob.touched_in) {
                blob.touched_in = blob.location.segment;
            }
        });
    }

    /// Removes all blobs of a group without reading its runs. Their records count as live until the writer
    /// [releases](super::writer::IndexWriter::release_forgotten) them.
    pub(crate) fn forget_group(&mut self, group: GroupId) {
        let entries = self.recent.entries.extract_if(keys_of(group, None), |_, _| true);
        let before = Changes { entries: entries.collect(), forgotten: self.recent.forgotten.clone() };
        let layers = [Layer::Memory(Arc::new(before))].into_iter();
        let layers = layers.chain(self.older.iter().cloned()).collect();
        self.unreleased.push((group, layers));
        self.recent.forgotten.insert(group);
        self.totals.forget_group(group);
    }

    fn update(&mut self, key: &Key, change: impl FnOnce(&mut Blob)) {
        if let Some(mut blob) = self.get(key).cloned() {
            change(&mut blob);
            self.replace(*key, Some(blob));
        }
    }

    fn replace(&mut self, key: Key, blob: Option<Blob>) {
        let old = self.recent.get(&key).expect("invariant: the key is loaded");
        if let Some(old) = old {
            self.totals.subtract(key, old);
        }
        if let Some(blob) = &blob {
            self.totals.add(key, blob);
        }
        self.recent.entries.insert(key, blob);
    }
}
