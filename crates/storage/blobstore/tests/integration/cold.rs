//! What a start, the scrub and compaction read when nothing is cached.

use std::collections::BTreeSet;
use std::sync::Arc;

use blobstore::{
    BlobId, BlobStore, BlobStoreOptions, BlobWithSummary, CompactionStep, Engine, Error, GroupId, Summary,
    SummaryVersion, UnixSeconds,
};
use disk::{Disk, DiskPath};
use sim_disk::SimDisk;

use crate::support::counting::{CountingDisk, Reads};
use crate::support::{self, dir, noise};

const GROUP: GroupId = GroupId(1);
const BLOBS: usize = 2_000;

fn options() -> BlobStoreOptions {
    BlobStoreOptions {
        segment_bytes: 64 * 1024,
        grow_bytes: 0,
        // The scrub then reads the index several times.
        index_changes_max: 1_000,
        accepts_missing_segments: false,
        ..support::options()
    }
}

fn open(disk: &SimDisk, options: BlobStoreOptions) -> Result<(BlobStore, Arc<Reads>), Error> {
    let (counting, reads) = CountingDisk::new(disk);
    Ok((BlobStore::inline(Engine::open(counting, dir(), options)?.0), reads))
}

/// Returns the disk of a stopped store, and its blobs in the order of arrival.
fn filled(salt: u64) -> (SimDisk, Vec<BlobId>) {
    let disk = SimDisk::new(1);
    let (store, _) = open(&disk, BlobStoreOptions { salt, ..options() }).unwrap();
    let summary = Summary { version: SummaryVersion(1), bytes: noise(40).into() };
    let blobs = (0..BLOBS).flat_map(|number| {
        let bytes = [noise(300), number.to_le_bytes().to_vec()].concat();
        let blob = BlobWithSummary { bytes: &bytes, summary: &summary };
        store.put_all(GROUP, &[blob], UnixSeconds(1)).unwrap()
    });
    let blobs = blobs.collect();
    (disk, blobs)
}

fn file(segment: u64, suffix: &str) -> DiskPath {
    dir().join(&format!("{segment:016x}.{suffix}")).unwrap()
}

fn of_segments(mut positions: Vec<(DiskPath, u64)>) -> Vec<(DiskPath, u64)> {
    positions.retain(|(path, _)| path.as_str().ends_with(".blobs"));
    positions
}

/// The simulated disk is slow with many files; `growth cold-store` starts with 35,000.
#[test]
fn start_opens_no_old_segment() {
    const SEGMENTS: u64 = 500;
    let disk = SimDisk::new(1);
    let options = BlobStoreOptions { segment_bytes: 1024, index_changes_max: 100_000, ..options() };
    let (store, _) = open(&disk, options.clone()).unwrap();
    let put = |number: u64| store.put(GROUP, &number.to_le_bytes(), UnixSeconds(1)).unwrap();
    let blobs = Vec::from_iter((1..=SEGMENTS).map(put));
    assert_eq!(store.segment_count(), SEGMENTS);
    store.checkpoint().unwrap();
    disk.crash();
    drop(store);

    let (store, reads) = open(&disk, options).unwrap();
    let mut opened = BTreeSet::from_iter(reads.take_opened());
    opened.retain(|path| path.file_name().starts_with("00"));
    assert_eq!(opened, [file(SEGMENTS, "blobs"), file(SEGMENTS, "index")].into());
    assert_eq!(store.read(GROUP, &blobs[6], 0..8).unwrap(), &7_u64.to_le_bytes()[..]);
}

#[test]
fn start_notices_an_old_segment_that_is_missing_or_shortened() {
    let (original, _) = filled(1);
    let is_refused = |damage: &dyn Fn(&SimDisk)| {
        let disk = original.snapshot();
        damage(&disk);
        let started = open(&disk, options());
        matches!(started, Err(Error::MissingSegments(missing)) if missing == [blobstore::SegmentId(3)])
    };
    let path = file(3, "blobs");
    assert!(!is_refused(&|_| ()));
    assert!(is_refused(&|disk| disk.remove(&path).unwrap()));
    let len = original.len_hint(&path).unwrap();
    for left in [0, 512, len - 512] {
        assert!(is_refused(&|disk| disk.open(&path).unwrap().set_len(left).unwrap()), "{left}");
    }
}

/// Neither leaves a trace that a start could see, and the segment's own list of records does not help.
#[test]
fn scrub_reports_all_blobs_of_a_segment_that_is_foreign_or_zeroed() {
    let (original, blobs) = filled(1);
    let path = file(3, "blobs");
    let mut foreign = vec![0; original.len_hint(&path).unwrap().try_into().unwrap()];
    let zeros = foreign.clone();
    filled(2).0.open(&path).unwrap().read_exact_at(&mut foreign, 0).unwrap();
    for content in [foreign, zeros] {
        let disk = original.snapshot();
        disk.open(&path).unwrap().write_all_at(&content, 0).unwrap();
        disk.remove(&file(3, "index")).unwrap();
        let (store, _) = open(&disk, options()).unwrap();
        while store.index_step().unwrap() {}
        while store.compaction_step().unwrap() != CompactionStep::Idle {}
        let scrubbed = store.scrub(None).step(u64::MAX).unwrap();
        let unreadable = blobs.iter().filter(|blob| store.read(GROUP, blob, 0..1).is_err());
        let unreadable = Vec::from_iter(unreadable.map(|blob| (GROUP, *blob)));
        assert!(unreadable.len() > 50, "{}", unreadable.len());
        assert_eq!(scrubbed.corrupt, unreadable);
    }
}

#[test]
fn scrub_reads_in_the_order_of_the_files_and_looks_up_no_blob() {
    let (store, reads) = open(&filled(1).0, options()).unwrap();
    reads.take_positions();
    assert_eq!(store.scrub(None).step(u64::MAX).unwrap().intact, BLOBS as u64);
    let all = reads.take_positions();
    let segments = of_segments(all.clone());
    assert!(segments.is_sorted() && segments.len() == 2 * BLOBS);
    let of_index = all.len() - segments.len();
    assert!(of_index < BLOBS / 4, "{of_index}");
}

#[test]
fn scrub_misses_no_blob_that_compaction_moves_and_reports_none_that_is_gone() {
    let (disk, blobs) = filled(1);
    let (store, _) = open(&disk, options()).unwrap();
    let mut scrub = store.scrub(None);
    let mut intact = 0;
    while intact == 0 {
        intact += scrub.step(1).unwrap().intact;
    }
    // The second blob is deleted after its entry was read.
    assert!(disk.flip_bits(&file(1, "blobs"), 1_700, 1));
    let kept = BTreeSet::from_iter(blobs.iter().skip(2).step_by(4));
    store.sweep(GROUP, &|blob| kept.contains(blob), UnixSeconds(2)).unwrap();
    assert_eq!(scrub.step(5_000).unwrap().corrupt, []);
    while store.compaction_step().unwrap() != CompactionStep::Idle {}
    let rest = scrub.step(u64::MAX).unwrap();
    assert!(rest.done && rest.corrupt.is_empty() && rest.intact >= kept.len() as u64, "{rest:?}");
}

#[test]
fn compaction_reads_a_segment_in_the_order_of_the_file() {
    let (disk, blobs) = filled(1);
    let (store, reads) = open(&disk, options()).unwrap();
    let kept = BTreeSet::from_iter(blobs.iter().step_by(3));
    store.sweep(GROUP, &|blob| kept.contains(blob), UnixSeconds(2)).unwrap();
    reads.take_positions();
    let mut copied = 0;
    while let step = store.compaction_step().unwrap()
        && step != CompactionStep::Idle
    {
        let mut positions = of_segments(reads.take_positions());
        positions.dedup();
        // The first step of a segment compares its last record with its index.
        assert!(positions.iter().skip(1).is_sorted(), "{positions:?}");
        copied += positions.len();
    }
    assert!(copied > BLOBS / 2, "{copied}");
}
