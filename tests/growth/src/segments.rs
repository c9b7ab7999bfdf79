//! Time to remove blob segments that hold only unreferenced message bodies.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use blobstore::{
    BlobStore, BlobStoreOptions, CompactionStep, Engine, GroupId, PackedBlob, Summary, SummaryVersion,
    UnixSeconds,
};
use cluster_tests::Scratch;
use cluster_tests::cluster::timed;
use disk::{DiskPath, RealDisk};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::{Row, TIMES, median};

/// The group with the oldest bodies, which are no longer referenced.
const GONE: GroupId = GroupId(1);
const STAYS: GroupId = GroupId(2);
const SEGMENT_BYTES: u64 = 1024 * 1024;
const BODY_BYTES: usize = 1024;
/// The base size: about five segments, four of which belong to the removed group.
const BODIES: u64 = 5_000;
const BODIES_GONE: u64 = 4_000;
const REMOVED: usize = 3;
/// Bodies per fsync. A batch goes to one segment and fills half of it.
const BATCH: usize = 500;

pub fn measure() -> Vec<Row> {
    vec![Row {
        event: format!("removing one of about five segments, {BODIES} bodies"),
        took: TIMES.map(|times| removal(BODIES * times as u64)),
    }]
}

/// Returns the time to remove a segment from a store with this many bodies.
fn removal(bodies: u64) -> Duration {
    let directory = Scratch::new();
    let disk = RealDisk::open(&directory.join("disk")).expect("a disk");
    let path = DiskPath::new("blobs").expect("a path");
    let options =
        BlobStoreOptions { segment_bytes: SEGMENT_BYTES, reserve_bytes: 0, ..BlobStoreOptions::default() };
    let (engine, _) = Engine::open(Arc::new(disk), path, options).expect("an empty store");
    let store = BlobStore::spawn(engine).expect("a thread");
    fill(&store, GONE, 0..BODIES_GONE);
    fill(&store, STAYS, BODIES_GONE..bodies);
    let swept = store.sweep(GONE, &|_| false, UnixSeconds(2));
    assert_eq!(swept.expect("the sweep succeeds").removed, BODIES_GONE);
    median((0..REMOVED).map(|_| timed(|| remove_one(&store)).1).collect())
}

fn remove_one(store: &BlobStore) {
    loop {
        let step = store.compaction_step().expect("a step");
        assert_ne!(step, CompactionStep::Idle, "no segment is removable");
        if matches!(step, CompactionStep::Removed(_)) {
            return;
        }
    }
}

fn fill(store: &BlobStore, group: GroupId, numbers: Range<u64>) {
    let numbers: Vec<u64> = numbers.collect();
    for some in numbers.chunks(BATCH) {
        let bodies: Vec<_> = some.iter().map(|number| body(*number)).collect();
        store.put_unsynced(group, &bodies, UnixSeconds(1)).expect("kept");
        store.sync().expect("durable");
    }
}

/// Returns a unique, incompressible body.
fn body(number: u64) -> (PackedBlob, Summary) {
    let mut bytes = [0; BODY_BYTES];
    StdRng::seed_from_u64(number).fill_bytes(&mut bytes);
    let summary = Summary { version: SummaryVersion(1), bytes: number.to_le_bytes().to_vec().into() };
    (PackedBlob::of(&bytes, blobstore::Packing::Zstd), summary)
}
