//! The memory of the blob store at two sizes: while it is filled, after a start, and while it rebuilds its index.
//!
//! Each phase runs in a process of its own, so that its peak includes nothing that an earlier one has freed.

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use blobstore::{
    BlobId, BlobStore, BlobStoreOptions, Engine, GroupId, PackedBlob, Summary, SummaryVersion, UnixSeconds,
};
use cluster_tests::Scratch;
use cluster_tests::cluster::timed;
use cluster_tests::usage::peak_memory_bytes;
use disk::{DiskPath, RealDisk};

use crate::say;

/// The first argument of a process that runs one phase.
pub const PHASE_ARGUMENT: &str = "--blob-phase";

const SIZES: [u64; 2] = [400_000, 4_000_000];
const PHASES: [&str; 3] = ["fill", "start", "rebuild"];
const GROUPS: u64 = 16;
/// Bodies per write.
const BATCH: u64 = 100;
/// Number of bodies that each phase reads at its end.
const SAMPLES: u64 = 10_000;

/// Prints the peak memory and the duration of each phase.
pub fn measure() {
    let [small, large] = SIZES.map(|bodies| {
        let directory = Scratch::new();
        PHASES.map(|phase| in_own_process(phase, &directory.join("disk"), bodies))
    });
    say(&format!("blob store, {} and {} bodies", SIZES[0], SIZES[1]));
    for (phase, (small, large)) in PHASES.iter().zip(small.into_iter().zip(large)) {
        let per_body = (large[0] - small[0]) / (SIZES[1] - SIZES[0]) as f64;
        let mebibytes = [small[0], large[0]].map(|bytes| bytes / 1024.0 / 1024.0);
        say(&format!(
            "{phase:<8} peak {:.1} and {:.1} MiB, {per_body:.1} bytes for each further body; {:.2} and {:.2} s",
            mebibytes[0], mebibytes[1], small[1], large[1]
        ));
    }
}

/// Runs one phase, and prints its peak memory in bytes and its duration in seconds.
pub fn run_phase(phase: &str, directory: &Path, bodies: u64) {
    if phase == "rebuild" {
        std::fs::remove_file(directory.join("blobs/index")).expect("a checkpoint");
    }
    let (store, took) = timed(|| {
        let disk = Arc::new(RealDisk::open(directory).expect("a disk"));
        let path = DiskPath::new("blobs").expect("a path");
        let (engine, _) = Engine::open(disk, path, BlobStoreOptions::default()).expect("a store");
        let store = BlobStore::spawn(engine).expect("threads");
        if phase == "fill" {
            (0..bodies / BATCH).for_each(|batch| put(&store, batch * BATCH..(batch + 1) * BATCH));
        }
        store
    });
    for number in (0..SAMPLES).map(|sample| sample * (bodies / SAMPLES)) {
        let found = store.read(group(number), &BlobId::of(&body(number)), 0..u64::MAX);
        assert!(found.expect("a stored body") == body(number));
    }
    drop(store);
    say(&format!("{} {}", peak_memory_bytes(std::process::id()), took.as_secs_f64()));
}

fn in_own_process(phase: &str, directory: &Path, bodies: u64) -> [f64; 2] {
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command.args([PHASE_ARGUMENT, phase]).arg(directory).arg(bodies.to_string());
    let output = command.output().expect("a process");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout);
    let mut numbers = text.split_whitespace().map(|number| number.parse().expect("a number"));
    [(); 2].map(|()| numbers.next().expect("two numbers"))
}

fn put(store: &BlobStore, numbers: Range<u64>) {
    let summary = Summary { version: SummaryVersion(1), bytes: vec![1; 400].into() };
    let group = group(numbers.start);
    let bodies =
        numbers.map(|number| (PackedBlob::of(&body(number), blobstore::Packing::Zstd), summary.clone()));
    let bodies: Vec<_> = bodies.collect();
    store.put_unsynced(group, &bodies, UnixSeconds(1_800_000_000)).expect("free disk space");
}

fn group(number: u64) -> GroupId {
    GroupId(number / BATCH % GROUPS)
}

/// Returns a unique body of 480 bytes.
fn body(number: u64) -> Vec<u8> {
    number.to_le_bytes().repeat(60)
}
