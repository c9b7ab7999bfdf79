//! Tests that crashes and damage in the files of the index cost no blob.

use std::collections::BTreeMap;
use std::sync::Arc;

use blobstore::{
    BlobId, BlobStore, BlobStoreOptions, CompactionStep, Engine, Error, GroupId, Summary, SummaryVersion,
    UnixSeconds,
};
use disk::{Disk, DiskPath};
use sim_disk::SimDisk;

use crate::support::{self, dir, noise, open_with_report};

const GROUPS: [GroupId; 3] = [GroupId(0), GroupId(1), GroupId(2)];

/// The acknowledged blobs that something references.
type Live = BTreeMap<(GroupId, BlobId), Vec<u8>>;

/// Limits so small that a few blobs cause checkpoints and merges. Startup verifies no run.
fn options() -> BlobStoreOptions {
    BlobStoreOptions {
        segment_bytes: 8 * 1024,
        grow_bytes: 0,
        upload_buffer_bytes_max: 1024,
        index_changes_max: 9,
        index_verified_bytes_max: 0,
        ..support::options()
    }
}

fn store_one(store: &BlobStore, live: &mut Live, number: usize) -> Result<(), Error> {
    let (group, now) = (GROUPS[number % 3], UnixSeconds(number as u64));
    let (blob, bytes) = if number % 10 == 4 {
        // Its chunk fills a segment, so the manifest is in the next one.
        let (bytes, mut upload) = (noise(7000 + number), store.begin(group));
        upload.push(&bytes)?;
        (upload.finish(now)?, bytes)
    } else {
        let bytes = noise(400 + number);
        let summary = Summary { version: SummaryVersion(1), bytes: noise(50).into() };
        (store.put_with_summary(group, &bytes, &summary, now)?, bytes)
    };
    live.insert((group, blob), bytes);
    Ok(())
}

fn collect_garbage(store: &BlobStore, live: &Live) -> Result<(), Error> {
    for group in GROUPS {
        store.sweep(group, &|blob| live.contains_key(&(group, *blob)), UnixSeconds(u64::MAX))?;
    }
    let last = store.seal()?;
    while store.rewrite_step(last)? != CompactionStep::Idle {}
    Ok(())
}

/// Stores, renews, sweeps, forgets and compacts blobs, until the disk fails.
fn workload(disk: &SimDisk, live: &mut Live) -> Result<(), Error> {
    let store = BlobStore::inline(Engine::open(Arc::new(disk.mount()), dir(), options())?.0);
    (0..15).try_for_each(|number| store_one(&store, live, number))?;
    for (group, blob) in live.keys().step_by(4) {
        assert!(store.touch(*group, blob, UnixSeconds(20))?);
    }
    live.retain(|(group, _), _| *group != GROUPS[2]);
    store.forget_group(GROUPS[2])?;
    (2..9).try_for_each(|number| store_one(&store, live, number))?;
    live.retain(|(_, blob), _| blob.0[0] % 3 > 0);
    collect_garbage(&store, live)
}

fn check(store: &BlobStore, live: &Live, what: &str) {
    for ((group, blob), bytes) in live {
        let found = store.read(*group, blob, 0..u64::MAX);
        assert!(found.as_ref().is_ok_and(|found| found == bytes), "{what}: {found:?}");
    }
}

/// Checks that garbage collection leaves exactly the live blobs, and no segment once they are gone too.
fn check_collection(store: &BlobStore, live: &Live, what: &str) {
    check(store, live, what);
    collect_garbage(store, live).unwrap();
    check(store, live, what);
    let listed = GROUPS.map(|group| store.list(group, None, usize::MAX).unwrap().len());
    assert_eq!(listed.iter().sum::<usize>(), live.len(), "{what}");
    collect_garbage(store, &Live::new()).unwrap();
    let usage = store.usage();
    assert_eq!((usage.live_bytes, usage.segments), (0, 1), "{what}");
}

fn filled(blobs: usize) -> (SimDisk, Live) {
    let (disk, mut live) = (SimDisk::new(1), Live::new());
    let (store, _) = open_with_report(&disk, options());
    (0..blobs).for_each(|number| store_one(&store, &mut live, number).unwrap());
    (disk, live)
}

fn runs(disk: &SimDisk) -> Vec<DiskPath> {
    let names = disk.list(&dir()).unwrap();
    let runs = names.iter().filter(|name| name.starts_with("index-"));
    runs.map(|name| dir().join(name).unwrap()).collect()
}

#[test]
fn no_live_blob_is_lost_or_swept_after_a_crash_at_any_write() {
    let dry = SimDisk::new(0);
    workload(&dry, &mut Live::new()).unwrap();
    assert!(!runs(&dry).is_empty());
    for (step, is_killed) in (1..=dry.step_count()).flat_map(|step| [(step, true), (step, false)]) {
        let (disk, mut live) = (SimDisk::new(step), Live::new());
        if is_killed {
            disk.kill_after(step);
        } else {
            disk.cut_power_after(step);
        }
        let ended = workload(&disk, &mut live);
        assert!(matches!(ended, Ok(()) | Err(Error::Poisoned { .. } | Error::Disk { .. })));
        if is_killed {
            disk.restart();
        } else {
            disk.crash();
        }
        let what = format!("step {step}, killed {is_killed}");
        let (store, report) = open_with_report(&disk, options());
        assert_eq!((report.damaged, report.dropped), (vec![], 0), "{what}");
        check_collection(&store, &live, &what);
    }
}

#[test]
fn rebuild_survives_a_power_cut_at_any_write() {
    let without_index = || {
        let (disk, live) = filled(20);
        disk.remove(&dir().join("index").unwrap()).unwrap();
        disk.sync_dir(&dir()).unwrap();
        (disk, live)
    };
    for step in 1.. {
        let (disk, live) = without_index();
        disk.cut_power_after(step);
        if let Ok((_, report)) = Engine::open(Arc::new(disk.mount()), dir(), options()) {
            assert!(!report.from_checkpoint);
            assert!(!runs(&disk).is_empty(), "the rebuild moves entries to disk at step {step}");
            return;
        }
        disk.crash();
        check(&open_with_report(&disk, options()).0, &live, &format!("step {step}"));
    }
}

#[test]
fn damaged_run_fails_lookups_and_is_rebuilt() {
    let (disk, _) = filled(30);
    let lengths: Vec<_> = runs(&disk).iter().map(|run| disk.open(run).unwrap().len().unwrap()).collect();
    let offsets = |(run, len): (usize, &u64)| (0..*len).step_by(61).map(move |offset| (run, offset));
    let mut found_by_lookup = 0;
    for (run, offset) in lengths.iter().enumerate().flat_map(offsets) {
        let (disk, live) = filled(30);
        assert!(disk.flip_bits(&runs(&disk)[run], offset, 0x10));
        let (store, report) = open_with_report(&disk, options());
        if report.from_checkpoint {
            found_by_lookup += 1;
            for (group, blob) in live.keys() {
                let found = store.contains(*group, blob);
                assert!(matches!(found, Ok(true) | Err(Error::Poisoned { .. })), "{found:?}");
            }
            assert!(matches!(collect_garbage(&store, &live), Err(Error::Poisoned { .. })));
            let refused = store.put(GROUPS[0], b"new", UnixSeconds(1));
            assert!(matches!(refused, Err(Error::Poisoned { .. })));
        }
        drop(store);
        disk.crash();
        check_collection(&open_with_report(&disk, options()).0, &live, &format!("{run}, {offset}"));
    }
    assert!(found_by_lookup > 10, "{found_by_lookup}");
}

#[test]
fn startup_rebuilds_a_missing_truncated_or_verified_damaged_run() {
    let harms: [fn(&SimDisk, &DiskPath); 3] = [
        |disk, run| disk.remove(run).unwrap(),
        |disk, run| disk.open(run).unwrap().set_len(100).unwrap(),
        |disk, run| assert!(disk.flip_bits(run, 40, 1)),
    ];
    for harm in harms {
        let (disk, live) = filled(30);
        harm(&disk, &runs(&disk)[0]);
        let verifying = BlobStoreOptions { index_verified_bytes_max: u64::MAX, ..options() };
        let (store, report) = open_with_report(&disk, verifying);
        assert_eq!((report.from_checkpoint, report.blobs), (false, 30));
        check_collection(&store, &live, "rebuilt");
    }
}

#[test]
fn blobs_of_a_missing_segment_are_dropped_and_reported() {
    let (disk, mut live) = filled(30);
    disk.remove(&dir().join("0000000000000001.blobs").unwrap()).unwrap();
    let (store, report) = open_with_report(&disk, options());
    live.retain(|(group, blob), _| store.contains(*group, blob).unwrap());
    assert!(report.from_checkpoint && report.dropped > 0);
    assert_eq!((report.dropped, report.blobs), (30 - live.len() as u64, live.len() as u64));
    check_collection(&store, &live, "without a segment");
}

#[test]
fn truncated_segment_is_reported_at_startup() {
    let (disk, mut live) = filled(30);
    let segment = disk.open(&dir().join("0000000000000001.blobs").unwrap()).unwrap();
    segment.set_len(1536).unwrap();
    let (store, report) = open_with_report(&disk, options());
    assert!(report.damaged.iter().any(|range| (range.segment.0, range.offset) == (1, 1536)), "{report:?}");
    live.retain(|(group, blob), _| store.contains(*group, blob).unwrap());
    assert!((25..30).contains(&live.len()), "{}", live.len());
    drop(store);
    let (_, report) = open_with_report(&disk, options());
    assert!(report.from_checkpoint, "the index is rebuilt only once");
}

#[test]
fn segment_deleted_under_a_running_store_poisons_it() {
    for is_active in [false, true] {
        let (disk, _) = filled(30);
        let (store, _) = open_with_report(&disk, options());
        let segment = store.seal().unwrap().0 + u64::from(is_active);
        disk.remove(&dir().join(&format!("{segment:016x}.blobs")).unwrap()).unwrap();
        assert!(matches!(store.compaction_step(), Err(Error::Poisoned { .. })));
        let refused = store.put(GROUPS[0], b"new", UnixSeconds(1));
        assert!(matches!(refused, Err(Error::Poisoned { .. })));
    }
}

#[test]
fn index_thread_writes_checkpoints_beside_writers_and_readers() {
    let disk = SimDisk::new(1);
    let (engine, _) = Engine::open(Arc::new(disk.mount()), dir(), options()).unwrap();
    let store = BlobStore::spawn(engine).unwrap();
    let fill = |first: usize| {
        let mut live = Live::new();
        for number in first..first + 100 {
            store_one(&store, &mut live, number).unwrap();
            check(&store, &live, "running");
        }
        live
    };
    let live: Live = std::thread::scope(|scope| {
        let writers = [0, 100, 200].map(|first| scope.spawn(move || fill(first)));
        writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect()
    });
    disk.crash();
    drop(store);
    check_collection(&open_with_report(&disk, options()).0, &live, "after a power cut");
}

#[test]
fn compaction_ends_although_only_small_records_of_large_blobs_move() {
    let (store, _) = open_with_report(&SimDisk::new(1), options());
    let put = |number: usize| store.put(GROUPS[0], &noise(7000 + number), UnixSeconds(1)).unwrap();
    for blob in (0..40).map(put).collect::<Vec<_>>() {
        assert!(store.touch(GROUPS[0], &blob, UnixSeconds(2)).unwrap());
    }
    assert!((0..50).any(|_| store.compaction_step().unwrap() == CompactionStep::Idle));
}
