//! Every file is absent for one run, with compaction and new blobs, and then returns.

use std::sync::Arc;

use blobstore::{BlobId, BlobStore, BlobStoreOptions, CompactionStep, Engine, Error, GroupId, UnixSeconds};
use disk::{Disk, DiskPath};
use sim_disk::SimDisk;

use crate::support::{dir, noise, open, options};

const GROUP: GroupId = GroupId(1);

fn put(store: &BlobStore, lengths: impl Iterator<Item = usize>) -> Vec<(BlobId, usize)> {
    let put = |len| (store.put(GROUP, &noise(len), UnixSeconds(1)).unwrap(), len);
    lengths.map(put).collect()
}

/// Returns a store of several segments, whose process was killed or stopped.
fn filled(is_killed: bool) -> (SimDisk, Vec<(BlobId, usize)>) {
    let disk = SimDisk::new(1);
    let store = open(&disk);
    let mut blobs = put(&store, 40_000..40_012);
    store.checkpoint().unwrap();
    blobs.extend(put(&store, 40_012..40_024));
    if is_killed {
        disk.restart();
    }
    drop(store);
    (disk, blobs)
}

fn take(disk: &dyn Disk, path: &DiskPath) -> Vec<u8> {
    let file = disk.open(path).unwrap();
    let mut bytes = vec![0; usize::try_from(file.len().unwrap()).unwrap()];
    file.read_exact_at(&mut bytes, 0).unwrap();
    disk.remove(path).unwrap();
    bytes
}

fn put_back(disk: &dyn Disk, path: &DiskPath, bytes: &[u8]) {
    let _ = disk.remove(path);
    disk.create_new(path).unwrap().write_all_at(bytes, 0).unwrap();
}

fn compact(store: &BlobStore) {
    while store.compaction_step().unwrap() != CompactionStep::Idle {}
}

/// Returns whether the start without these files was refused.
fn check(is_killed: bool, names: &[&String], accepts_missing_segments: bool) -> bool {
    let (disk, mut blobs) = filled(is_killed);
    let paths = names.iter().map(|name| dir().join(name).unwrap());
    let taken: Vec<_> = paths.map(|path| (take(&disk.mount(), &path), path)).collect();
    let options = BlobStoreOptions { accepts_missing_segments, ..options() };
    let start = || Engine::open(Arc::new(disk.mount()), dir(), options.clone());
    let is_refused = match start() {
        Ok((engine, _)) => {
            let store = BlobStore::inline(engine);
            blobs.extend(put(&store, 50_000..50_012));
            compact(&store);
            false
        }
        Err(error) => {
            assert!(matches!(error, Error::MissingSegments(_)), "{names:?}: {error}");
            true
        }
    };
    for (bytes, path) in taken {
        put_back(&disk.mount(), &path, &bytes);
    }
    let store = BlobStore::inline(start().unwrap().0);
    compact(&store);
    for (blob, len) in blobs {
        let read = store.read(GROUP, &blob, 0..u64::MAX);
        assert!(read.is_ok_and(|read| read == noise(len)), "{names:?} {is_killed}: {len}");
    }
    is_refused
}

#[test]
fn blobs_return_with_their_file() {
    for is_killed in [false, true] {
        let names = filled(is_killed).0.mount().list(&dir()).unwrap();
        assert!(names.len() > 8, "{names:?}");
        for name in &names {
            assert!(!check(is_killed, &[name], true));
            assert_eq!(check(is_killed, &[name], false), name.ends_with("blobs"), "{name}");
        }
    }
}

#[test]
fn segment_is_missed_even_without_its_index() {
    let names = filled(false).0.mount().list(&dir()).unwrap();
    for segment in names.iter().filter(|name| name.ends_with("blobs")) {
        let both = [segment, &segment.replace("blobs", "index")];
        assert!(check(false, &both, false), "{segment}");
        assert!(!check(false, &both, true));
    }
}

#[test]
fn newest_segment_is_missed_even_without_any_index() {
    for is_killed in [false, true] {
        let names = filled(is_killed).0.mount().list(&dir()).unwrap();
        let newest = names.iter().filter(|name| name.ends_with("blobs")).max().unwrap();
        let gone = Vec::from_iter(names.iter().filter(|name| name.contains("index") || *name == newest));
        assert!(check(is_killed, &gone, false));
        assert!(!check(is_killed, &gone, true));
    }
}

#[test]
fn segment_that_is_cut_short_is_refused() {
    let names = filled(false).0.mount().list(&dir()).unwrap();
    for name in names.iter().filter(|name| name.ends_with("blobs")) {
        let (disk, _) = filled(false);
        disk.open(&dir().join(name).unwrap()).unwrap().set_len(20_000).unwrap();
        let options = BlobStoreOptions { accepts_missing_segments: false, ..options() };
        let opened = Engine::open(Arc::new(disk.mount()), dir(), options);
        assert!(matches!(opened, Err(Error::MissingSegments(_))), "{name}");
    }
}
