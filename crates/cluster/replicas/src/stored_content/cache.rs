//! The cache of offloaded bodies.
//!
//! Its two generations are groups of the blob store beyond the ids of mail groups, so it is checksummed, encrypted and compacted
//! like mail, and no sweep or backfill sees it. When the newer one has half of the capacity, the older one is dropped.

use blobstore::{BlobWithSummary, Summary};
use bytes::Bytes;
use mailstore::{BlobId, StoreError};
use parking_lot::Mutex;

use super::read::SUMMARY_PENDING;
use super::{StoredContent, store_blob};

const GROUPS: [blobstore::GroupId; 2] = [blobstore::GroupId(1 << 33), blobstore::GroupId((1 << 33) + 1)];

/// Bodies that share one sync. The writer's queue has room for several such batches.
const BATCH_BODIES: usize = 128;

/// Whether the second group is the newer generation. After a restart it may be wrong, which drops the newer one first.
pub(super) type Generations = Mutex<bool>;

impl StoredContent {
    /// Returns the group of the blob store in which a body is cached. May read the disk.
    pub(super) fn cached_in(&self, blob: BlobId) -> Option<blobstore::GroupId> {
        let store = &self.inner.store;
        let has = |group| {
            store.group_len(group) > 0 && store.contains(group, &store_blob(blob)).is_ok_and(|has| has)
        };
        GROUPS.into_iter().find(|group| has(*group))
    }

    /// See [`Content::cache`](crate::Content::cache).
    pub(super) fn add_to_cache(&self, bodies: &[Bytes], bytes_max: u64) -> Result<(), StoreError> {
        let (store, mut newer) = (&self.inner.store, self.inner.cache.lock());
        let added: u64 = bodies.iter().map(|body| body.len() as u64).sum();
        if store.group_len(GROUPS[usize::from(*newer)]) + added > bytes_max / 2 {
            self.turn_cache(&mut newer)?;
        }
        let group = GROUPS[usize::from(*newer)];
        drop(newer);
        let summary = &Summary {
            version: SUMMARY_PENDING,
            bytes: Bytes::new(),
        };
        for batch in bodies.chunks(BATCH_BODIES) {
            let batch: Vec<_> = batch
                .iter()
                .map(|bytes| BlobWithSummary { bytes, summary })
                .collect();
            let stored = store.put_all(group, &batch, self.now());
            stored.map_err(|error| self.change_error(&error))?;
        }
        Ok(())
    }

    /// Empties the older generation, and makes it the newer one.
    pub(super) fn turn_cache(&self, newer: &mut bool) -> Result<(), StoreError> {
        let (store, older) = (&self.inner.store, GROUPS[usize::from(!*newer)]);
        if store.group_len(older) > 0 {
            store
                .forget_group(older)
                .map_err(|error| self.change_error(&error))?;
        }
        *newer = !*newer;
        Ok(())
    }
}
