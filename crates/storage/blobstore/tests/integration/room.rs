//! Thorough compaction on request.

use blobstore::{BlobStore, BlobStoreOptions, CompactionStep, GroupId, UnixSeconds};
use sim_disk::SimDisk;

use crate::support::{noise, open_with_report, options};

fn compact(store: &BlobStore) -> u64 {
    while store.filling_step().unwrap() != CompactionStep::Idle {}
    store.usage().bytes
}

#[test]
fn sparse_garbage_on_a_roomy_disk_is_freed_only_on_request() {
    let disk = SimDisk::new(1);
    let segment_bytes = 64 << 10;
    let (store, _) = open_with_report(&disk, BlobStoreOptions { segment_bytes, ..options() });
    for number in 0..64_u64 {
        let body = [noise(4_000), number.to_le_bytes().to_vec()].concat();
        store.put(GroupId(number % 4), &body, UnixSeconds(1)).unwrap();
    }
    store.sweep(GroupId(0), &|_| false, UnixSeconds(2)).unwrap();
    store.seal().unwrap();
    let before = store.usage().bytes;
    assert_eq!(compact(&store), before);
    store.request_room();
    assert!(compact(&store) * 100 < before * 85);
}
