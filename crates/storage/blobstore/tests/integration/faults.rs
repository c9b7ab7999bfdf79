//! Tests with a full or failing disk.

use crate::support::{noise, open, options, reopen};
use blobstore::{BlobId, BlobStore, CompactionStep, Error, GroupId, UnixSeconds};
use disk::Disk;
use sim_disk::SimDisk;

const ONE: GroupId = GroupId(1);
const NOW: UnixSeconds = UnixSeconds(1000);

#[test]
fn below_reserve_uploads_fail_but_reclamation_works() {
    let disk = SimDisk::new(1);
    let store = open(&disk);
    let blobs: Vec<BlobId> =
        (0..30).map(|n| store.put(ONE, &noise(20_000 + n), UnixSeconds(1)).unwrap()).collect();
    let used = u64::MAX / 2 - disk.free_bytes(&disk::DiskPath::root()).unwrap();
    // A message that fits the disk but would eat into the reserve is refused.
    disk.set_capacity_bytes(used + options().reserve_bytes + 10_000);
    store.put(ONE, &noise(2000), UnixSeconds(5)).unwrap();
    assert!(matches!(store.put(ONE, &noise(30_000), NOW), Err(Error::NoSpace)));
    disk.set_capacity_bytes(used + options().reserve_bytes);
    assert!(matches!(store.put(ONE, b"x", NOW), Err(Error::NoSpace)));
    assert_eq!(store.read(ONE, &blobs[7], 0..u64::MAX).unwrap(), noise(20_007));
    assert!(store.touch(ONE, &blobs[0], UnixSeconds(90)).unwrap());
    store.checkpoint().unwrap();
    let kept = |blob: &BlobId| *blob == blobs[7];
    assert_eq!(store.sweep(ONE, &kept, UnixSeconds(50)).unwrap().kept, 2);
    while store.compaction_step().unwrap() != CompactionStep::Idle {}
    assert!(!store.space().unwrap().is_below_reserve());
    store.put(ONE, &noise(30_000), NOW).unwrap();
    assert_eq!(store.read(ONE, &blobs[7], 0..u64::MAX).unwrap(), noise(20_007));
}

#[test]
fn full_disk_refuses_uploads_and_recovers() {
    let disk = SimDisk::new(1);
    let store = open(&disk);
    let first = store.put(ONE, &noise(5000), UnixSeconds(1)).unwrap();
    disk.set_capacity_bytes(options().reserve_bytes);
    assert!(matches!(store.put(ONE, &noise(6000), NOW), Err(Error::NoSpace)));
    let mut upload = store.begin(ONE);
    upload.push(b"short").unwrap();
    assert!(matches!(upload.finish(NOW), Err(Error::NoSpace)));
    assert!(store.touch(ONE, &first, UnixSeconds(2)).unwrap());
    store.sweep(ONE, &|_| false, UnixSeconds(9)).unwrap();
    disk.set_capacity_bytes(u64::MAX / 2);
    let second = store.put(ONE, &noise(6000), NOW).unwrap();
    disk.crash();
    drop(store);
    let store = reopen(&disk);
    assert!(store.contains(ONE, &second).unwrap());
    assert!(!store.contains(ONE, &first).unwrap());
}

#[test]
fn failed_sync_poisons_store() {
    let disk = SimDisk::new(1);
    let store = open(&disk);
    disk.fail_sync_after(1);
    assert!(matches!(store.put(ONE, b"a", NOW), Err(Error::Poisoned { .. })));
    assert!(matches!(store.put(ONE, b"b", NOW), Err(Error::Poisoned { .. })));
    assert!(!store.contains(ONE, &BlobId::of(b"a")).unwrap());
}

/// Linux reports a failed directory fsync only once, so the next segment's fsync would succeed although its directory
/// entry is lost.
#[test]
fn failed_sync_of_optional_file_poisons_store() {
    let syncs_of = |store: &BlobStore, disk: &SimDisk| {
        let before = disk.sync_count();
        store.checkpoint().map(|()| disk.sync_count() - before)
    };
    let filled = || {
        let disk = SimDisk::new(1);
        let store = open(&disk);
        store.put(ONE, b"a", NOW).unwrap();
        (disk, store)
    };
    let (disk, store) = filled();
    let syncs = syncs_of(&store, &disk).unwrap();
    // File and directory, for the run, the checkpoint and the segment index.
    assert_eq!(syncs, 6);
    for nth in 1..=syncs {
        let (disk, store) = filled();
        disk.fail_sync_after(nth);
        assert!(matches!(syncs_of(&store, &disk), Err(Error::Poisoned { .. })), "{nth}");
        assert!(matches!(store.compaction_step(), Err(Error::Poisoned { .. })), "{nth}");
        assert!(matches!(store.put(ONE, b"b", NOW), Err(Error::Poisoned { .. })), "{nth}");
    }
}

/// After a failed fsync the kernel marks the unwritten pages clean (found by simulation, seed 1092).
#[test]
fn blobs_recovered_after_failed_sync_survive_crash() {
    for nth in 1..=12 {
        let disk = SimDisk::new(nth);
        let store = open(&disk);
        disk.fail_sync_after(nth);
        let stored: Vec<BlobId> = (0..12).map_while(|n| store.put(ONE, &noise(5000 + n), NOW).ok()).collect();
        assert!(stored.len() < 12, "sync {nth} did not fail");
        // Skip the checkpoint of a clean shutdown.
        std::mem::forget(store);
        let store = reopen(&disk);
        let found: Vec<BlobId> =
            store.list(ONE, None, 100).unwrap().into_iter().map(|info| info.blob).collect();
        assert!(stored.iter().all(|blob| found.contains(blob)), "sync {nth}");
        std::mem::forget(store);
        disk.crash();
        let store = reopen(&disk);
        for blob in found {
            assert!(store.read(ONE, &blob, 0..u64::MAX).is_ok(), "sync {nth}: {blob:?}");
        }
    }
}
