//! Tests with missing, corrupt, orphaned and outdated segment indexes.

use crate::support;

use crate::support::{dir, noise, open_with_report};
use blobstore::{BlobId, BlobStore, BlobStoreOptions, GroupId, UnixSeconds};
use disk::{Disk, DiskPath};
use sim_disk::SimDisk;

const GROUP: GroupId = GroupId(1);

fn options() -> BlobStoreOptions {
    BlobStoreOptions {
        segment_bytes: 16 * 1024,
        grow_bytes: 0,
        upload_buffer_bytes_max: 1024,
        ..support::options()
    }
}

fn open(disk: &SimDisk) -> BlobStore {
    let (store, report) = open_with_report(disk, options());
    assert_eq!((report.damaged, report.corrupt), (vec![], vec![]));
    store
}

fn bodies() -> Vec<Vec<u8>> {
    (0..40).map(|number| noise(900 + number)).chain([noise(80_000)]).collect()
}

fn fill(store: &BlobStore) {
    for body in bodies() {
        let mut upload = store.begin(GROUP);
        upload.push(&body).unwrap();
        upload.finish(UnixSeconds(1)).unwrap();
    }
}

/// Opens the store, checks every blob, and kills the process.
fn check(disk: &SimDisk, what: &str) {
    let store = open(disk);
    check_open(&store, what);
    disk.restart();
}

fn check_open(store: &BlobStore, what: &str) {
    for body in bodies() {
        let found = store.read(GROUP, &BlobId::of(&body), 0..u64::MAX);
        assert!(found.unwrap() == body, "{what}");
    }
}

fn indexes(disk: &SimDisk) -> Vec<DiskPath> {
    let names = disk.list(&dir()).unwrap();
    let indexes = names.iter().filter(|name| name.ends_with(".index"));
    indexes.map(|name| dir().join(name).unwrap()).collect()
}

fn content(disk: &SimDisk, path: &DiskPath) -> Vec<u8> {
    let file = disk.open(path).unwrap();
    let mut bytes = vec![0; usize::try_from(file.len().unwrap()).unwrap()];
    file.read_exact_at(&mut bytes, 0).unwrap();
    bytes
}

fn replace(disk: &SimDisk, path: &DiskPath, bytes: &[u8]) {
    // The file may not exist.
    let _ = disk.remove(path);
    let file = disk.create_new(path).unwrap();
    file.write_all_at(bytes, 0).unwrap();
}

#[test]
fn missing_indexes_are_rebuilt() {
    let disk = SimDisk::new(1);
    let store = open(&disk);
    fill(&store);
    disk.restart();
    drop(store);
    let mut written: Vec<_> = indexes(&disk).into_iter().map(|path| (content(&disk, &path), path)).collect();
    for (_, path) in &written {
        disk.remove(path).unwrap();
    }
    // The index of the active segment is empty.
    written.pop();
    assert!(written.len() >= 3, "one for each sealed segment");
    check(&disk, "after a crash");
    let again = indexes(&disk).into_iter().map(|path| (content(&disk, &path), path));
    assert!(again.eq(written.iter().cloned()), "the same ones as before");
    // After a clean shutdown no segment is scanned, and the indexes are rebuilt one per step.
    drop(open(&disk));
    for path in indexes(&disk) {
        disk.remove(&path).unwrap();
    }
    let store = open(&disk);
    let mut steps = 0;
    while store.index_step().unwrap() {
        steps += 1;
    }
    assert_eq!(steps, written.len());
    assert_eq!(indexes(&disk).len(), written.len());
}

#[test]
fn corrupt_index_is_ignored() {
    let disk = SimDisk::new(1);
    let store = open(&disk);
    fill(&store);
    disk.restart();
    drop(store);
    let path = indexes(&disk).remove(1);
    let intact = content(&disk, &path);
    for offset in (0..intact.len()).step_by(7) {
        let mut damaged = intact.clone();
        damaged[offset] ^= 0x10;
        replace(&disk, &path, &damaged);
        check(&disk, &format!("byte {offset}"));
        assert!(content(&disk, &path) == intact, "byte {offset} is repaired");
        replace(&disk, &path, &intact[..offset]);
        check(&disk, &format!("{offset} bytes"));
    }
}

/// Simulates a version without index files that fills an indexed segment and removes others.
#[test]
fn outdated_index_hides_no_records() {
    let disk = SimDisk::new(1);
    let store = open(&disk);
    let first = store.put(GROUP, &noise(700), UnixSeconds(1)).unwrap();
    drop(store);
    let path = dir().join("0000000000000001.index").unwrap();
    let old = content(&disk, &path);
    let store = open(&disk);
    fill(&store);
    disk.restart();
    drop(store);
    for path in indexes(&disk) {
        disk.remove(&path).unwrap();
    }
    replace(&disk, &path, &old);
    let gone = dir().join("00000000000000ff.index").unwrap();
    replace(&disk, &gone, &old);
    let store = open(&disk);
    assert!(store.contains(GROUP, &first).unwrap());
    check_open(&store, "after the end of the index");
    assert!(content(&disk, &path).len() > old.len());
    assert!(!indexes(&disk).contains(&gone));
}

#[test]
fn forgotten_group_frees_its_segments() {
    let disk = SimDisk::new(1);
    let store = open(&disk);
    fill(&store);
    let kept = store.put(GroupId(2), &noise(500), UnixSeconds(1)).unwrap();
    store.forget_group(GROUP).unwrap();
    assert_eq!(store.groups(), [GroupId(2)]);
    assert!(store.usage().live_bytes < 1024, "{:?}", store.usage());
    while store.compaction_step().unwrap() != blobstore::CompactionStep::Idle {}
    assert!(store.usage().segments <= 2);
    assert!(indexes(&disk).len() <= 2);
    disk.restart();
    drop(store);
    let store = open(&disk);
    assert_eq!(store.groups(), [GroupId(2)]);
    assert!(store.contains(GroupId(2), &kept).unwrap());
}
