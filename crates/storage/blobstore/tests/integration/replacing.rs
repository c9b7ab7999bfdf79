//! Tests that rewriting all segments keeps live blobs and drops garbage.

use crate::support::{dir, noise, open, reopen};
use blobstore::{BlobStore, CompactionStep, GroupId, UnixSeconds};
use disk::Disk;
use sim_disk::SimDisk;

const GROUP: GroupId = GroupId(1);

/// Returns whether any file of the store contains these bytes.
fn has(disk: &SimDisk, needle: &[u8]) -> bool {
    let names = disk.list(&dir()).unwrap();
    names.iter().any(|name| {
        let file = disk.open(&dir().join(name).unwrap()).unwrap();
        let mut found = vec![0; usize::try_from(file.len().unwrap()).unwrap()];
        file.read_exact_at(&mut found, 0).unwrap();
        found.windows(needle.len()).any(|part| part == needle)
    })
}

fn replace_all(store: &BlobStore) {
    let last = store.seal().unwrap();
    while store.rewrite_step(last).unwrap() != CompactionStep::Idle {}
}

#[test]
fn rewrite_keeps_live_blobs_and_erases_garbage() {
    let disk = SimDisk::new(1);
    let store = open(&disk);
    let bodies: Vec<_> = (0..60).map(|number| noise(5000 + number)).collect();
    let mut blobs = Vec::new();
    for body in &bodies {
        blobs.push(store.put(GROUP, body, UnixSeconds(1)).unwrap());
    }
    // Too little garbage to trigger normal compaction.
    let deleted = blobs.remove(7);
    let swept = store.sweep(GROUP, &|blob| *blob != deleted, UnixSeconds(2));
    assert_eq!(swept.unwrap().removed, 1);
    while store.compaction_step().unwrap() != CompactionStep::Idle {}
    assert!(has(&disk, &bodies[7][..100]));
    let before = disk.list(&dir()).unwrap();
    replace_all(&store);
    assert!(!has(&disk, &bodies[7][..100]));
    let after = disk.list(&dir()).unwrap();
    let mut segments = before.iter().filter(|name| name.ends_with(".blobs"));
    assert!(!segments.any(|name| after.contains(name)));
    drop(store);
    let store = reopen(&disk);
    for (blob, body) in blobs.iter().zip(bodies.iter().enumerate().filter(|(at, _)| *at != 7)) {
        assert_eq!(store.read(GROUP, blob, 0..u64::MAX).unwrap(), body.1);
    }
    // Rewriting also terminates on an already rewritten store and on an empty one.
    replace_all(&store);
    replace_all(&open(&SimDisk::new(2)));
}
