//! The disk reads of a start, the scrub and compaction, on a file system that has just been mounted. Needs root.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blobstore::{
    BlobId, BlobStore, BlobStoreOptions, BlobWithSummary, CompactionStep, Engine, GroupId, Summary,
    SummaryVersion, UnixSeconds,
};
use cluster_tests::cluster::timed;
use cluster_tests::disk::{Disk, FileSystem};
use cluster_tests::{Imap, Program, Server, ServerOptions, mail};
use disk::{DiskPath, RealDisk};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::say;

/// No node has this group, so the server leaves its blobs alone until it has started.
const GROUP: GroupId = GroupId(9_999);
/// The stored sizes of a message and its summary in `figures cold`.
const BODY_BYTES: usize = 14_000;
const SUMMARY_BYTES: usize = 6_700;

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "growth cold-store")]
pub struct Options {
    /// Also start this server binary.
    #[arg(long, value_name = "BINARY")]
    baseline: Option<PathBuf>,
    /// The number of segments at the start.
    #[arg(long, default_value_t = 35_000)]
    segments: u64,
    /// The number of messages that are scrubbed.
    #[arg(long, default_value_t = 20_000)]
    messages: u64,
}

pub fn measure(options: &Options) {
    let disk = Disk::make(FileSystem::Ext4, 16 * 1024);
    measure_start(&disk, options);
    measure_maintenance(&disk, options.messages);
}

fn measure_start(disk: &Disk, options: &Options) {
    let data = disk.path().join("data");
    let mut server =
        Server::start_with(ServerOptions::default().data(&data).set("storage", "engine", "\"fjall\""));
    Imap::login(server.access()).append_to_inbox(&mail::message("Kept", "Text"));
    server.stop();
    // Each segment takes several syncs, which cost nothing in memory.
    let memory = tempfile::tempdir_in("/dev/shm").expect("a directory in memory");
    copy_blobs(&data, memory.path());
    let store = open(memory.path(), 1024);
    for number in 0..options.segments {
        store.put(GROUP, &number.to_le_bytes(), UnixSeconds(1)).expect("stored");
    }
    drop(store);
    let programs = options.baseline.as_deref().into_iter().chain([cluster_tests::binary::path()]);
    for program in programs {
        std::fs::remove_dir_all(data.join("blobs")).expect("removed");
        copy_blobs(memory.path(), &data);
        server.reconfigure(|options| options.program(program));
        cool(disk);
        let ((_, time), counts) = disk.count(|| {
            timed(|| {
                server.restart();
                assert_eq!(Imap::login(server.access()).dump("INBOX").len(), 1);
            })
        });
        server.kill();
        let (reads, segments) = (counts.reads, options.segments);
        say(&format!(
            "{}: {reads} reads and {time:.1?} to start with {segments} segments",
            program.display()
        ));
    }
}

fn measure_maintenance(disk: &Disk, messages: u64) {
    let data = disk.path().join("store");
    let cold = || {
        cool(disk);
        open(&data, BlobStoreOptions::default().segment_bytes)
    };
    let each = |reads: u64, count: usize| reads as f64 / count as f64;
    let blobs = fill(&cold(), 0..messages);
    for (step, state) in [(1, "all"), (3, "a third")] {
        let kept = std::collections::BTreeSet::from_iter(blobs.iter().step_by(step));
        cold().sweep(GROUP, &|blob| kept.contains(blob), UnixSeconds(2)).expect("swept");
        let store = cold();
        let (scrubbed, counts) = disk.count(|| store.scrub(None).step(u64::MAX).expect("scrubbed"));
        assert_eq!(scrubbed.intact, kept.len() as u64);
        say(&format!(
            "scrub with {state} live: {:.2} reads for each message",
            each(counts.reads, kept.len())
        ));
    }
    let store = cold();
    store.seal().expect("sealed");
    let ((), counts) =
        disk.count(|| while store.compaction_step().expect("a step") != CompactionStep::Idle {});
    say(&format!("compaction: {:.2} reads for each live message", each(counts.reads, blobs.len() / 3)));
}

fn fill(store: &BlobStore, numbers: Range<u64>) -> Vec<BlobId> {
    let summary = Summary { version: SummaryVersion(1), bytes: vec![1; SUMMARY_BYTES].into() };
    let put = |number| {
        let mut bytes = vec![0; BODY_BYTES];
        StdRng::seed_from_u64(number).fill_bytes(&mut bytes);
        let blob = BlobWithSummary { bytes: &bytes, summary: &summary };
        store.put_all(GROUP, &[blob], UnixSeconds(1)).expect("stored")
    };
    numbers.flat_map(put).collect()
}

fn open(data: &Path, segment_bytes: u64) -> BlobStore {
    let options = BlobStoreOptions { segment_bytes, reserve_bytes: 0, ..BlobStoreOptions::default() };
    let disk = Arc::new(RealDisk::open(data).expect("a disk"));
    let (engine, _) = Engine::open(disk, DiskPath::new("blobs").expect("a path"), options).expect("a store");
    BlobStore::inline(engine)
}

fn copy_blobs(from: &Path, to: &Path) {
    Program::new("cp").arguments(["-r"]).arguments([&from.join("blobs"), to]).succeed();
}

/// Empties the kernel's caches of the disk, including those of names and inodes.
fn cool(disk: &Disk) {
    disk.power_up();
    disk.limit_read_ahead();
}
