//! Stores blobs with deferred fsync while they can still be recovered from the log.
//!
//! A log entry may carry small inline blobs. While the entry exists they need no fsync of their own:
//! [`BlobStore::put_unsynced`] makes them readable, and [`BlobStore::sync`] makes many of them durable at once before the entry
//! is purged.

use std::time::Duration;

use bytes::Bytes;
use parking_lot::MutexGuard;

use crate::chunk;
use crate::engine::{Body, Change, WriteMode};
use crate::format::CHUNK_ENTRY_BYTES;
use crate::packed;
use crate::{BlobId, BlobStore, Engine, GroupId, Packing, Result, Summary, UnixSeconds};

/// Unsynced bytes after which a sync runs in the background. This bounds the wait for an explicit sync.
const UNSYNCED_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// Long enough for another unsynced put to finish, but not for a large write.
const LOCK_TIMEOUT: Duration = Duration::from_micros(200);

/// A whole blob in memory, in its stored form: chunked, and compressed where that helps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackedBlob {
    /// The blob's id.
    pub blob: BlobId,
    /// The blob's length in bytes before it was packed.
    pub len: u64,
    /// The content of the blob's record, see [`format`](mod@crate::format).
    pub content: Bytes,
}

impl PackedBlob {
    /// Packs the bytes of a blob.
    #[must_use]
    pub fn of(bytes: &[u8], packing: Packing) -> Self {
        let Body { len, content, .. } = Body::of(bytes, packing);
        Self { blob: BlobId::of(bytes), len, content }
    }

    /// Returns the bytes of the blob, or `None` if the content is corrupt.
    #[must_use]
    pub fn unpack(&self) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        for chunk in packed::unpack(&self.content, self.len) {
            bytes.extend_from_slice(chunk?.raw());
        }
        Some(bytes)
    }

    /// Returns the packed body without validating it. Corrupt content is stored anyway and detected on read.
    fn body(&self) -> Body {
        let table_len = chunk::count(self.len).saturating_mul(CHUNK_ENTRY_BYTES);
        Body {
            len: self.len,
            table_crc: crc32c::crc32c(self.content.get(..table_len).unwrap_or_default()),
            content: self.content.clone(),
        }
    }
}

impl BlobStore {
    /// Stores blobs and their summaries without syncing them. They are readable on return, and durable once
    /// [`BlobStore::sync`] has returned. They may use the free space reserve.
    ///
    /// # Errors
    /// [`crate::Error::NoSpace`] and disk errors.
    pub fn put_unsynced(
        &self,
        group: GroupId,
        blobs: &[(PackedBlob, Summary)],
        now: UnixSeconds,
    ) -> Result<()> {
        let changes = self.unsynced_changes(group, blobs, now)?;
        self.shared.write(&changes, WriteMode::Buffered)?;
        self.follow_up(self.shared.engine.lock());
        Ok(())
    }

    /// Like [`put_unsynced`](Self::put_unsynced) for one blob, but also replaces a summary of the same version, and keeps the
    /// free space reserve. The caller bounds the summary, which may exceed [`summary_bytes_max`](Self::summary_bytes_max).
    ///
    /// # Errors
    /// [`crate::Error::NoSpace`], [`crate::Error::TooLarge`] and disk errors.
    pub fn replace_unsynced(
        &self,
        group: GroupId,
        bytes: &[u8],
        summary: &Summary,
        now: UnixSeconds,
    ) -> Result<()> {
        self.shared.require_space(summary.bytes.len())?;
        let (blob, put) = self.shared.put_change(group, bytes, now)?;
        let content = summary.bytes.clone();
        let changes = [put, Change::Summary { key: (group, blob), version: summary.version, content }];
        self.shared.write(&changes, WriteMode::Buffered)?;
        self.follow_up(self.shared.engine.lock());
        Ok(())
    }

    /// Like [`put_unsynced`](Self::put_unsynced), but stores nothing and returns `false` if it would wait for the writer, or
    /// for the file of a new segment.
    ///
    /// # Errors
    /// As [`put_unsynced`](Self::put_unsynced).
    pub fn try_put_unsynced(
        &self,
        group: GroupId,
        blobs: &[(PackedBlob, Summary)],
        now: UnixSeconds,
    ) -> Result<bool> {
        let changes = self.unsynced_changes(group, blobs, now)?;
        let Some(mut engine) = self.shared.engine.try_lock_for(LOCK_TIMEOUT) else {
            return Ok(false);
        };
        let is_stored = engine.apply(&changes, WriteMode::Buffered)?.is_some();
        self.follow_up(engine);
        Ok(is_stored)
    }

    fn unsynced_changes(
        &self,
        group: GroupId,
        blobs: &[(PackedBlob, Summary)],
        now: UnixSeconds,
    ) -> Result<Vec<Change>> {
        let shared = &self.shared;
        let mut changes = Vec::with_capacity(blobs.len() * 2);
        for (blob, summary) in blobs {
            let key = (group, blob.blob);
            changes.push(Change::Put { key, time: now, body: blob.body() });
            if !shared.has_summary(&key, summary.version)? {
                changes.push(shared.summary_change(key, summary)?);
            }
        }
        Ok(changes)
    }

    /// Starts the background work that buffered changes need.
    fn follow_up(&self, engine: MutexGuard<'_, Engine>) {
        let is_sync_due =
            engine.full.is_some() || engine.active.position - engine.active.durable > UNSYNCED_BYTES_MAX;
        drop(engine);
        if is_sync_due {
            self.shared.syncs.request(Vec::new());
        } else {
            self.shared.queue.request_flush();
        }
        if self.shared.is_inline() {
            self.shared.sync_if_requested();
        }
        self.shared.request_maintenance();
    }

    /// Makes everything stored before the call durable, without blocking other operations.
    ///
    /// # Errors
    /// Disk errors, which poison the store.
    pub fn sync(&self) -> Result<()> {
        match self.shared.sync() {
            // Only an empty segment lacks its file.
            Err(crate::Error::NoSpace) if !self.shared.engine.lock().active.unsynced => Ok(()),
            synced => synced,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use disk::DiskPath;
    use sim_disk::SimDisk;

    use super::*;
    use crate::{BlobStoreOptions, SummaryVersion};

    const GROUP: GroupId = GroupId(1);

    fn open(disk: &SimDisk) -> BlobStore {
        let directory = DiskPath::new("blobs").expect("a path");
        let options = BlobStoreOptions { reserve_bytes: 0, ..BlobStoreOptions::default() };
        let (engine, report) = Engine::open(Arc::new(disk.mount()), directory, options).expect("a store");
        assert_eq!((report.damaged, report.corrupt), (vec![], vec![]));
        BlobStore::inline(engine)
    }

    fn put_unsynced(store: &BlobStore, bytes: &[u8]) -> BlobId {
        let packed = PackedBlob::of(bytes, Packing::DecodedBase64);
        let summary = Summary { version: SummaryVersion(1), bytes: Bytes::copy_from_slice(bytes) };
        let (blob, kept) = (packed.blob, [(packed, summary)]);
        store.put_unsynced(GROUP, &kept, UnixSeconds(5)).expect("free disk space");
        let read = store.read(GROUP, &blob, 0..u64::MAX);
        assert_eq!(read.expect("immediately readable"), bytes);
        let [(_, summary)] = kept;
        assert_eq!(store.summary(GROUP, &blob).expect("readable"), Some(summary));
        blob
    }

    #[test]
    fn unsynced_blobs_are_readable_and_durable_after_sync() {
        for seed in 0..20 {
            let disk = SimDisk::new(seed);
            let store = open(&disk);
            let synced = put_unsynced(&store, &b"durable ".repeat(3000));
            store.sync().expect("a healthy disk");
            put_unsynced(&store, b"in the memory of the process");
            std::mem::forget(store);
            disk.restart();
            let store = open(&disk);
            assert!(store.contains(GROUP, &synced).unwrap());
            for number in 0..50_u32 {
                put_unsynced(&store, &number.to_le_bytes().repeat(200));
            }
            std::mem::forget(store);
            disk.crash();
            // Unsynced blobs may or may not survive, but never partially: `open` finds no damage.
            assert!(open(&disk).contains(GROUP, &synced).unwrap());
        }
    }

    #[test]
    fn try_put_does_not_wait_for_the_writer() {
        let store = open(&SimDisk::new(1));
        let summary = Summary { version: SummaryVersion(1), bytes: Bytes::new() };
        let blobs = [(PackedBlob::of(b"small", Packing::DecodedBase64), summary)];
        let put = || {
            let is_stored = store.try_put_unsynced(GROUP, &blobs, UnixSeconds(5)).expect("a healthy disk");
            (is_stored, store.contains(GROUP, &BlobId::of(b"small")).unwrap())
        };
        let writer = store.shared.engine.lock();
        assert_eq!(put(), (false, false));
        drop(writer);
        assert_eq!(put(), (true, true));
    }

    #[test]
    fn checkpoint_does_not_resurrect_lost_blobs() {
        for seed in 0..50 {
            let disk = SimDisk::new(seed);
            let store = open(&disk);
            put_unsynced(&store, b"before");
            let mut writer = store.shared.index.writer();
            let frozen = writer.freeze(store.shared.engine.lock().position(), Vec::new());
            store.sync().expect("a healthy disk");
            let bytes = b"while the index is written".repeat(100);
            let blob = put_unsynced(&store, &bytes);
            writer.save(frozen.unwrap().unwrap()).expect("a healthy disk");
            drop(writer);
            std::mem::forget(store);
            disk.crash();
            let store = open(&disk);
            // Other blobs reuse its space.
            put_unsynced(&store, &b"after the loss".repeat(500));
            if store.contains(GROUP, &blob).unwrap() {
                let read = store.read(GROUP, &blob, 0..u64::MAX);
                assert_eq!(read.expect("readable"), bytes, "seed {seed}");
            }
        }
    }

    #[test]
    fn duplicates_in_one_batch_are_stored_once() {
        let disk = SimDisk::new(1);
        let store = open(&disk);
        let bytes = [b"first".repeat(900), b"second".repeat(900), b"first".repeat(900)];
        let kept = bytes.each_ref().map(|bytes| {
            let summary = Summary {
                version: SummaryVersion(1),
                bytes: Bytes::copy_from_slice(bytes.get(..5).expect("long enough")),
            };
            (PackedBlob::of(bytes, Packing::DecodedBase64), summary)
        });
        store.put_unsynced(GROUP, &kept, UnixSeconds(5)).expect("free disk space");
        store.sync().expect("a healthy disk");
        std::mem::forget(store);
        disk.restart();
        let store = open(&disk);
        for (bytes, (packed, summary)) in bytes.iter().zip(kept) {
            let read = store.read(GROUP, &packed.blob, 0..u64::MAX);
            assert_eq!(&read.expect("readable"), bytes);
            assert_eq!(store.summary(GROUP, &packed.blob).expect("readable"), Some(summary));
        }
    }

    #[test]
    fn put_makes_unsynced_blob_durable() {
        for seed in 0..20 {
            let disk = SimDisk::new(seed);
            let store = open(&disk);
            let bytes = b"twice".repeat(500);
            let blob = put_unsynced(&store, &bytes);
            let stored = store.put(GROUP, &bytes, UnixSeconds(5));
            assert_eq!(stored.expect("free disk space"), blob);
            std::mem::forget(store);
            disk.crash();
            assert!(open(&disk).contains(GROUP, &blob).unwrap(), "seed {seed}");
        }
    }
}
