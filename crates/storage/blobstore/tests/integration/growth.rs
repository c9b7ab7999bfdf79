//! Tests how the bytes read by startup, lookups and compaction scale with the size of the store.

use crate::support;

use std::sync::Arc;

use crate::support::counting::{CountingDisk, Reads};
use crate::support::{dir, noise};
use blobstore::{
    BlobStore, BlobStoreOptions, CompactionStep, Engine, GroupId, OpenReport, PackedBlob, Summary,
    SummaryVersion, UnixSeconds,
};
use disk::Disk;
use sim_disk::SimDisk;

const GROUP: GroupId = GroupId(1);
const SEGMENT_BYTES: u64 = 64 * 1024;
/// Blobs of 1 to 2 KiB, which fill four segments.
const USUAL: usize = 160;

fn options() -> BlobStoreOptions {
    BlobStoreOptions { segment_bytes: SEGMENT_BYTES, grow_bytes: 0, ..support::options() }
}

fn open(disk: &SimDisk) -> (BlobStore, OpenReport, Arc<Reads>) {
    let (counting, reads) = CountingDisk::new(disk);
    let (engine, report) = Engine::open(counting, dir(), options()).unwrap();
    (BlobStore::inline(engine), report, reads)
}

/// Returns a body that is unique to `number`.
fn body(number: usize) -> Vec<u8> {
    let mut body = noise(1000 + number % 1000);
    body.extend_from_slice(&number.to_le_bytes());
    body
}

/// Stores `count` blobs, one in eight of which survives a sweep.
fn fill(store: &BlobStore, count: usize) {
    let numbers: Vec<_> = (0..count).collect();
    for some in numbers.chunks(16) {
        for (is_kept, time) in [(true, UnixSeconds(9)), (false, UnixSeconds(1))] {
            let some = some.iter().filter(|number| (*number % 8 == 0) == is_kept);
            let blobs: Vec<_> = some
                .map(|number| {
                    let summary =
                        Summary { version: SummaryVersion(1), bytes: number.to_le_bytes().to_vec().into() };
                    (PackedBlob::of(&body(*number), blobstore::Packing::DecodedBase64), summary)
                })
                .collect();
            store.put_unsynced(GROUP, &blobs, time).unwrap();
        }
    }
    store.sync().unwrap();
}

fn segments(disk: &SimDisk) -> u64 {
    let names = disk.list(&dir()).unwrap();
    names.iter().filter(|name| name.ends_with(".blobs")).count() as u64
}

/// Returns the bytes that crash recovery reads from segments and from indexes, and the size of the store.
fn start_after_crash(times: usize) -> [u64; 3] {
    let disk = SimDisk::new(times as u64);
    let (store, ..) = open(&disk);
    fill(&store, USUAL * times);
    disk.crash();
    drop(store);
    let (store, report, reads) = open(&disk);
    assert!(!report.from_checkpoint);
    assert_eq!(report.blobs, (USUAL * times) as u64);
    let (of_segments, of_indexes) = reads.take();
    let headers = segments(&disk) * 512;
    for number in (0..USUAL * times).step_by(USUAL / 2 + 1) {
        let blob = blobstore::BlobId::of(&body(number));
        assert!(store.read(GROUP, &blob, 0..u64::MAX).unwrap() == body(number));
    }
    [of_segments - headers, of_indexes, store.usage().bytes]
}

#[test]
fn crash_recovery_reads_only_newest_segment() {
    for times in [1, 10, 100] {
        let [of_segments, of_indexes, stored] = start_after_crash(times);
        // Each body is read once to find its record, once to verify it and once to rewrite it.
        assert!(of_segments <= 3 * SEGMENT_BYTES + 64 * 1024, "{times}: {of_segments}");
        // With 8 KiB blobs the ratio is 2%.
        assert!(of_indexes < stored / 8, "{times}: {of_indexes} of {stored}");
    }
}

/// Returns the bytes read to reclaim one segment.
fn compaction(times: usize) -> u64 {
    let disk = SimDisk::new(times as u64);
    let (store, _, reads) = open(&disk);
    fill(&store, USUAL * times);
    store.sweep(GROUP, &|_| false, UnixSeconds(5)).unwrap();
    reads.take();
    while !matches!(store.compaction_step().unwrap(), CompactionStep::Removed(_)) {}
    let (of_segments, of_indexes) = reads.take();
    of_segments + of_indexes
}

#[test]
fn compaction_cost_is_independent_of_store_size() {
    let usual = compaction(1);
    for times in [10, 100] {
        let read = compaction(times);
        assert!(read <= usual * 2, "{times}: {read} rather than {usual}");
    }
}

#[test]
fn start_reads_no_entries_and_keeps_few_files_open() {
    let (disk, blobs) = (SimDisk::new(1), USUAL * 20);
    let options = || BlobStoreOptions { index_changes_max: 200, index_verified_bytes_max: 0, ..options() };
    fill(&support::open_with_report(&disk, options()).0, blobs);
    let (counting, reads) = CountingDisk::new(&disk);
    let (engine, report) = Engine::open(counting, dir(), options()).unwrap();
    let store = BlobStore::inline(engine);
    assert_eq!((report.from_checkpoint, report.blobs), (true, blobs as u64));
    // The directories of the runs, and the index of the newest segment.
    let (_, of_indexes) = reads.take();
    assert!(of_indexes < 3 * blobs as u64 + SEGMENT_BYTES / 4, "{of_indexes}");
    let id = |number| blobstore::BlobId::of(&body(number));
    assert!((blobs..2 * blobs).all(|absent| !store.contains(GROUP, &id(absent)).unwrap()));
    let (_, of_indexes) = reads.take();
    assert!(of_indexes < 200 * blobs as u64, "few lookups of absent blobs read a page: {of_indexes}");
    for number in 0..blobs {
        assert!(store.read(GROUP, &id(number), 0..u64::MAX).unwrap() == body(number));
    }
    assert!(segments(&disk) > 50);
    assert!(reads.open_files() <= 10, "{}", reads.open_files());
}
