use disk::DiskPath;
use sim_disk::SimDisk;

use super::*;

/// Listing messages creates many summaries in sequence.
#[test]
fn put_summary_does_not_block() {
    let disk = SimDisk::new(7);
    let directory = DiskPath::new("blobs").expect("a path");
    let options = BlobStoreOptions::default();
    let (engine, _) = Engine::open(Arc::new(disk.mount()), directory, options).expect("a new store");
    let store = BlobStore::spawn(engine).expect("a thread");
    let (group, summary) =
        (GroupId(1), Summary { version: SummaryVersion(3), bytes: Bytes::from_static(b"derived") });
    let blob = store.put(group, b"x", UnixSeconds(1)).expect("stored");
    // The writer is blocked by this lock, so waiting for it here would deadlock.
    let writer = store.shared.engine.lock();
    store.put_summary(group, &blob, &summary).expect("queued");
    drop(writer);
    // The queue is FIFO, so the summary is stored once the touch returns.
    assert!(store.touch(group, &blob, UnixSeconds(2)).expect("touched"));
    assert_eq!(store.summary(group, &blob).expect("read"), Some(summary));
}

#[test]
fn summaries_that_wait_for_the_queue_are_all_stored() {
    let options = BlobStoreOptions { queue_changes_max: 1, ..BlobStoreOptions::default() };
    let directory = DiskPath::new("blobs").expect("a path");
    let (engine, _) =
        Engine::open(Arc::new(SimDisk::new(7).mount()), directory, options).expect("a new store");
    let (store, group) = (BlobStore::spawn(engine).expect("a thread"), GroupId(1));
    let summary = Summary { version: SummaryVersion(3), bytes: Bytes::from_static(b"derived") };
    let blobs =
        Vec::from_iter((0..100).map(|byte| store.put(group, &[byte], UnixSeconds(1)).expect("stored")));
    for blob in &blobs {
        store.put_summary_blocking(group, blob, &summary).expect("queued");
    }
    assert!(store.touch(group, &blobs[0], UnixSeconds(2)).expect("touched"));
    for blob in &blobs {
        assert_eq!(store.summary(group, blob).expect("read").as_ref(), Some(&summary));
    }
}
