//! The cache of offloaded bodies.
//!
//! Its two generations are groups of the blob store beyond the ids of mail groups, so it is checksummed, encrypted and compacted
//! like mail, and no sweep or backfill sees it. When the newer one has half of the capacity, the older one is dropped.
//!
//! The cache gives way to mail. Near the disk's reserve it is emptied, and two small generations in memory take its place. Merely
//! turning faster would not do: only compaction returns the space of a dropped generation.

use std::collections::BTreeMap;

use blobstore::{BlobWithSummary, Summary};
use bytes::Bytes;
use mailstore::{BlobId, StoreError};
use parking_lot::Mutex;

use super::read::SUMMARY_PENDING;
use super::{StoredContent, store_blob};

const GROUPS: [blobstore::GroupId; 2] = [blobstore::GroupId(1 << 33), blobstore::GroupId((1 << 33) + 1)];

/// Bodies that share one sync. The writer's queue has room for several such batches.
const BATCH_BODIES: usize = 128;

const MIB: u64 = 1024 * 1024;
/// With less [room](StoredContent::room_for_cache) than this, the cache leaves the disk. New mail can use it until the next
/// compaction.
const ROOM_BYTES_MIN: u64 = 128 * MIB;
/// The cache grows on the disk only while it leaves this much room.
const ROOM_BYTES_TO_GROW: u64 = 2 * ROOM_BYTES_MIN;
/// Capacity in memory. As on the disk, a generation always fits the bodies of one request.
const MEMORY_BYTES_MAX: u64 = 64 * MIB;

#[derive(Default)]
pub(super) struct Generations {
    /// Whether the second group is the newer generation. After a restart it may be wrong, which drops the newer one first.
    second_is_newer: Mutex<bool>,
    memory: Mutex<InMemory>,
}

#[derive(Default)]
struct InMemory {
    older: BTreeMap<BlobId, Bytes>,
    newer: BTreeMap<BlobId, Bytes>,
    newer_bytes: u64,
}

impl InMemory {
    fn turn(&mut self) {
        self.older = std::mem::take(&mut self.newer);
        self.newer_bytes = 0;
    }
}

impl StoredContent {
    /// Returns the group of the blob store in which a body is cached. May read the disk.
    pub(super) fn cached_in(&self, blob: BlobId) -> Option<blobstore::GroupId> {
        let store = &self.inner.store;
        let has = |group| {
            store.group_len(group) > 0 && store.contains(group, &store_blob(blob)).is_ok_and(|has| has)
        };
        GROUPS.into_iter().find(|group| has(*group))
    }

    /// Returns a body if it is cached in memory.
    pub(super) fn cached_in_memory(&self, blob: BlobId) -> Option<Bytes> {
        let memory = self.inner.cache.memory.lock();
        memory.newer.get(&blob).or(memory.older.get(&blob)).cloned()
    }

    /// See [`Content::cache`](crate::Content::cache).
    pub(super) fn add_to_cache(&self, bodies: &[Bytes], bytes_max: u64) -> Result<(), StoreError> {
        let added: u64 = bodies.iter().map(|body| body.len() as u64).sum();
        if self.room_for_cache() >= ROOM_BYTES_TO_GROW + added {
            return self.add_to_disk(bodies, added, bytes_max);
        }
        let named: Vec<_> = bodies.iter().map(|body| (BlobId::of(body), body.clone())).collect();
        let mut memory = self.inner.cache.memory.lock();
        if memory.newer_bytes + added > bytes_max.min(MEMORY_BYTES_MAX) / 2 {
            memory.turn();
        }
        memory.newer.extend(named);
        memory.newer_bytes += added;
        Ok(())
    }

    /// See [`Content::age_cache`](crate::Content::age_cache).
    pub(super) fn turn_cache(&self) -> Result<(), StoreError> {
        self.inner.cache.memory.lock().turn();
        self.turn_on_disk(&mut self.inner.cache.second_is_newer.lock())
    }

    /// See [`Content::trim_cache`](crate::Content::trim_cache).
    pub(super) fn leave_disk_if_full(&self) -> Result<(), StoreError> {
        let store = &self.inner.store;
        let bytes: u64 = GROUPS.into_iter().map(|group| store.group_len(group)).sum();
        if bytes == 0 || self.room_for_cache() >= ROOM_BYTES_MIN {
            return Ok(());
        }
        tracing::warn!(bytes, "the disk is close to its reserve; dropping the cache of offloaded mail");
        let mut newer = self.inner.cache.second_is_newer.lock();
        self.turn_on_disk(&mut newer)?;
        self.turn_on_disk(&mut newer)?;
        // Compaction skips the active segment.
        store.seal().map(drop).map_err(|error| self.change_error(&error))
    }

    /// Returns the free bytes beyond those that a node needs to accept leadership again.
    fn room_for_cache(&self) -> u64 {
        self.spare_bytes().saturating_sub(self.inner.store.reserve_bytes() / 4)
    }

    fn add_to_disk(&self, bodies: &[Bytes], added: u64, bytes_max: u64) -> Result<(), StoreError> {
        let store = &self.inner.store;
        let mut newer = self.inner.cache.second_is_newer.lock();
        if store.group_len(GROUPS[usize::from(*newer)]) + added > bytes_max / 2 {
            self.turn_on_disk(&mut newer)?;
        }
        let group = GROUPS[usize::from(*newer)];
        drop(newer);
        let summary = &Summary { version: SUMMARY_PENDING, bytes: Bytes::new() };
        for batch in bodies.chunks(BATCH_BODIES) {
            let batch: Vec<_> = batch.iter().map(|bytes| BlobWithSummary { bytes, summary }).collect();
            let stored = store.put_all(group, &batch, self.now());
            stored.map_err(|error| self.change_error(&error))?;
        }
        Ok(())
    }

    /// Empties the older generation, and makes it the newer one.
    fn turn_on_disk(&self, newer: &mut bool) -> Result<(), StoreError> {
        let store = &self.inner.store;
        let older = GROUPS[usize::from(!*newer)];
        if store.group_len(older) > 0 {
            store.forget_group(older).map_err(|error| self.change_error(&error))?;
        }
        *newer = !*newer;
        Ok(())
    }
}
