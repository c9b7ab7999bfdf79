//! What goes on while a sync is slow, and what waits for it.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use blobstore::{
    BlobId, BlobStore, Engine, Error, GroupId, PackedBlob, Packing, Summary, SummaryVersion, UnixSeconds,
};
use bytes::Bytes;
use sim_disk::SimDisk;

use crate::support::counting::CountingDisk;
use crate::support::{dir, noise, options, reopen};

const GROUP: GroupId = GroupId(1);
const NOW: UnixSeconds = UnixSeconds(1);
const SUMMARY: Summary = Summary { version: SummaryVersion(1), bytes: Bytes::new() };
const PATIENCE: Duration = Duration::from_secs(60);

/// Returns a store, and its syncs as they begin. Each lasts until it is dropped, and covers no later write.
fn open(disk: &SimDisk) -> (BlobStore, Receiver<SyncSender<()>>) {
    let (disk, observed) = CountingDisk::new(disk);
    let (engine, _) = Engine::open(disk, dir(), options()).unwrap();
    let (begun, syncs) = sync_channel(1);
    *observed.syncs.lock() = Some(begun);
    (BlobStore::spawn(engine).unwrap(), syncs)
}

/// Returns when the writer has passed the upload.
fn upload(store: &BlobStore, bytes: &[u8]) -> Receiver<blobstore::Result<BlobId>> {
    let (answer, answered) = sync_channel(1);
    let mut upload = store.begin(GROUP);
    upload.push(bytes).unwrap();
    upload.finish_then(&SUMMARY, NOW, Box::new(move |result| drop(answer.send(result)))).unwrap();
    assert!(!store.touch(GROUP, &BlobId::of(b"absent"), NOW).unwrap());
    answered
}

fn keep(store: &BlobStore, bytes: &[u8]) {
    store.put_unsynced(GROUP, &[(PackedBlob::of(bytes, Packing::Zstd), SUMMARY)], NOW).unwrap();
    assert_eq!(store.read(GROUP, &BlobId::of(bytes), 0..u64::MAX).unwrap(), bytes);
}

/// A slow sync of a large upload or of a segment does not block the writer.
#[test]
fn small_blobs_wait_for_no_sync_even_across_segments() {
    let disk = SimDisk::new(1);
    let (store, syncs) = open(&disk);
    let large = upload(&store, &noise(100_000));
    let mut sizes = 50_000..;
    // The syncs of the upload, of the full segment and of the new one.
    for count in [4, 1, 1] {
        let _running = syncs.recv_timeout(PATIENCE).unwrap();
        sizes.by_ref().take(count).for_each(|size| keep(&store, &noise(size)));
    }
    drop(syncs);
    large.recv().unwrap().unwrap();
    store.sync().unwrap();
    assert_eq!(store.usage().segments, 2);
    let copy = disk.snapshot();
    copy.crash();
    assert_eq!(reopen(&copy).list(GROUP, None, 10).unwrap().len(), 7);
}

#[test]
fn only_a_sync_that_began_after_a_write_acknowledges_it() {
    let (store, syncs) = open(&SimDisk::new(1));
    let has = |bytes| store.contains(GROUP, &BlobId::of(bytes)).unwrap();
    let first = upload(&store, b"first");
    let running = syncs.recv_timeout(PATIENCE).unwrap();
    let later = [upload(&store, b"later"), upload(&store, b"later")];
    assert!(first.try_recv().is_err() && !has(b"first"));
    drop(running);
    first.recv().unwrap().unwrap();
    let running = syncs.recv_timeout(PATIENCE).unwrap();
    assert!(later.iter().all(|answer| answer.try_recv().is_err()));
    assert!(has(b"first") && !has(b"later"));
    drop((running, syncs));
    assert!(later.iter().all(|answer| answer.recv().unwrap().is_ok()) && has(b"later"));
}

#[test]
fn a_failed_sync_also_fails_what_was_written_during_it() {
    let disk = SimDisk::new(1);
    let (store, syncs) = open(&disk);
    disk.fail_sync_after(1);
    let first = upload(&store, b"first");
    let running = syncs.recv_timeout(PATIENCE).unwrap();
    let later = upload(&store, b"later");
    drop((running, syncs));
    for answer in [first, later] {
        assert!(matches!(answer.recv().unwrap(), Err(Error::Poisoned { .. })));
    }
    assert!(!store.contains(GROUP, &BlobId::of(b"later")).unwrap());
}
