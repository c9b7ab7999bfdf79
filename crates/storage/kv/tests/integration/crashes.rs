//! When a sled shard is trusted, and what happens when it is not.

use std::fs;
use std::path::{Path, PathBuf};

use kv::{
    Batch, BootId, Direction, Engine, KeyRange, KvError, LossCause, RebuildReason, ShardCount, ShardState,
    SledEngine, SledOptions, TableId,
};
use tempfile::TempDir;

const TABLE: TableId = TableId::new(1);

fn options(directory: &TempDir, shards: u16, boot: &str) -> SledOptions {
    SledOptions {
        directory: directory.path().to_owned(),
        shards: ShardCount::new(shards).expect("an allowed count"),
        cache_bytes_per_shard: 1 << 20,
        flush_interval: None,
        boot_id: BootId::new(boot),
    }
}

fn open(directory: &TempDir, boot: &str) -> SledEngine {
    SledEngine::open(options(directory, 2, boot)).expect("the engine opens")
}

fn fill(engine: &SledEngine, rows: usize) {
    let table = engine.table(TABLE);
    for chunk in 0..rows.div_ceil(100) {
        let mut batch = Batch::new();
        (0..100).for_each(|at| batch.put(format!("{:06}", chunk * 100 + at), vec![7; 500]));
        table.apply_batch(&batch).expect("the batch is applied");
    }
}

fn count(engine: &SledEngine) -> usize {
    let table = engine.table(TABLE);
    let rows = table.range(&KeyRange::all(), Direction::Forward).expect("the range opens");
    rows.filter(Result::is_ok).count()
}

fn state(engine: &SledEngine) -> ShardState {
    engine.report(engine.table(TABLE).shard()).expect("a report").state
}

/// Copies the files of a running engine: what a killed process leaves behind.
fn kill(engine: &SledEngine, directory: &TempDir) -> TempDir {
    engine.table(TABLE).checkpoint().expect("checkpoint");
    let left = TempDir::new().expect("a temporary directory");
    copy_tree(directory.path(), left.path());
    left
}

pub fn copy_tree(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let target = to.join(entry.file_name());
        if entry.file_type().expect("a type").is_dir() {
            fs::create_dir(&target).expect("a new directory");
            copy_tree(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("a copy");
        }
    }
}

fn sled_file(directory: &TempDir) -> PathBuf {
    directory.path().join("shelf-01/generation-1/db")
}

#[test]
fn clean_shutdown_is_trusted_in_any_boot() {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = open(&directory, "first");
    assert_eq!(state(&engine), ShardState::Rebuild(RebuildReason::New));
    fill(&engine, 1000);
    engine.close().expect("close");
    assert!(matches!(engine.table(TABLE).get(b"x"), Err(KvError::Closed)));
    let engine = open(&directory, "second");
    assert_eq!(state(&engine), ShardState::Trusted);
    assert_eq!(count(&engine), 1000);
}

#[test]
fn killed_process_is_trusted_in_same_boot() {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = open(&directory, "boot");
    fill(&engine, 1000);
    let left = kill(&engine, &directory);
    let engine = open(&left, "boot");
    assert_eq!(state(&engine), ShardState::Trusted);
    assert_eq!(count(&engine), 1000);
}

/// Returns how many bytes this thread has read from files.
fn bytes_read() -> u64 {
    let counters = fs::read_to_string("/proc/thread-self/io").expect("the I/O counters");
    let read = counters.lines().find_map(|line| line.strip_prefix("rchar: "));
    read.expect("a counter").parse().expect("a number")
}

/// What a scan leaves in memory is what the next one does not read from the files.
#[test]
fn neither_verification_nor_scans_keep_the_table_in_memory() {
    /// The size of a row with the records of 64 messages.
    const ROW_BYTES: u64 = 3_600;
    const ROWS: u64 = 12_800;
    /// Each of the 256 parts of sled's cache keeps its last leaf, and may have been too early to evict another.
    const KEPT_BYTES_MAX: u64 = 16 << 20;
    let directory = TempDir::new().expect("a temporary directory");
    let engine = open(&directory, "boot");
    let row: Vec<u8> = (0..ROW_BYTES).map(|_| 7).collect();
    for chunk in 0..ROWS / 100 {
        let mut batch = Batch::new();
        (0..100).for_each(|at| batch.put(format!("{:06}", chunk * 100 + at), row.clone()));
        engine.table(TABLE).apply_batch(&batch).expect("the batch is applied");
    }
    let left = kill(&engine, &directory);
    let engine = open(&left, "boot");
    let table = engine.table(TABLE);
    for direction in [Direction::Reverse, Direction::Forward, Direction::Reverse] {
        let before = bytes_read();
        let rows = table.range(&KeyRange::all(), direction).expect("the range opens");
        assert_eq!(rows.filter(Result::is_ok).count() as u64, ROWS);
        let kept = (ROWS * ROW_BYTES).saturating_sub(bytes_read() - before);
        assert!(kept < KEPT_BYTES_MAX, "{kept} bytes were in memory");
    }
}

#[test]
fn killed_process_is_not_trusted_in_other_or_unknown_boot() {
    for (first, second) in [("boot", "other"), ("", "")] {
        let directory = TempDir::new().expect("a temporary directory");
        let engine = open(&directory, first);
        fill(&engine, 100);
        let engine = open(&kill(&engine, &directory), second);
        assert_eq!(state(&engine), ShardState::Rebuild(RebuildReason::UncleanShutdown));
        assert_eq!(count(&engine), 0);
    }
}

/// An interrupted start has verified only some of the tables.
#[test]
fn clean_marker_requires_all_tables_verified_after_kill() {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = open(&directory, "boot");
    fill(&engine, 100);
    let unclean = ShardState::Rebuild(RebuildReason::UncleanShutdown);
    for (is_asked_for, expected) in [(false, unclean), (true, ShardState::Trusted)] {
        let left = kill(&engine, &directory);
        let next = open(&left, "boot");
        if is_asked_for {
            assert_eq!(count(&next), 100);
        }
        next.close().expect("close");
        drop(next);
        assert_eq!(state(&open(&left, "other")), expected);
    }
}

#[test]
fn clean_marker_is_cleared_by_next_start() {
    let directory = TempDir::new().expect("a temporary directory");
    open(&directory, "first").close().expect("close");
    let engine = open(&directory, "second");
    let engine = open(&kill(&engine, &directory), "third");
    assert_eq!(state(&engine), ShardState::Rebuild(RebuildReason::UncleanShutdown));
}

#[test]
fn changed_shard_count_rebuilds_all() {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = open(&directory, "boot");
    fill(&engine, 100);
    engine.close().expect("close");
    let engine = SledEngine::open(options(&directory, 3, "boot")).expect("opens");
    assert_eq!(state(&engine), ShardState::Rebuild(RebuildReason::ShardCountChanged));
    assert_eq!(count(&engine), 0);
}

#[test]
fn a_missing_or_damaged_marker_rebuilds() {
    for damage in [&b""[..], b"facteur-shelf-2 clean 1 2", b"\0\0\0\0"] {
        let directory = TempDir::new().expect("a temporary directory");
        let engine = open(&directory, "boot");
        fill(&engine, 100);
        engine.close().expect("close");
        fs::write(directory.path().join("shelf-01/marker"), damage).expect("damage");
        let engine = open(&directory, "boot");
        assert_eq!(state(&engine), ShardState::Rebuild(RebuildReason::MarkerDamaged));
        assert_eq!(count(&engine), 0);
    }
}

#[test]
fn deleted_files_rebuild() {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = open(&directory, "boot");
    fill(&engine, 100);
    engine.close().expect("close");
    fs::remove_dir_all(directory.path().join("shelf-01/generation-1")).expect("delete");
    let engine = open(&directory, "boot");
    assert_eq!(state(&engine), ShardState::Rebuild(RebuildReason::FilesDamaged));
    assert_eq!(count(&engine), 0);
}

fn corrupt(directory: &TempDir, start: usize) {
    let mut bytes = fs::read(sled_file(directory)).expect("sled's file");
    let third = bytes.len() / 3;
    bytes.iter_mut().skip(start * third).take(third).for_each(|byte| *byte ^= 0x5a);
    fs::write(sled_file(directory), bytes).expect("damage");
}

#[test]
fn corruption_after_clean_shutdown_rebuilds() {
    for start in 0..3 {
        let directory = TempDir::new().expect("a temporary directory");
        let engine = open(&directory, "boot");
        fill(&engine, 3000);
        engine.close().expect("close");
        corrupt(&directory, start);
        let engine = open(&directory, "boot");
        assert_eq!(state(&engine), ShardState::Rebuild(RebuildReason::FilesDamaged));
        assert_usable_after_wiping(&engine);
    }
}

/// After a kill there is no fingerprint. However sled handles the corruption, the table is either in its state after
/// some earlier batch, or the shard is lost at the first read that hits the corruption.
#[test]
fn corruption_after_kill_yields_earlier_state_or_loss() {
    for start in 0..3 {
        let directory = TempDir::new().expect("a temporary directory");
        let engine = open(&directory, "boot");
        fill(&engine, 3000);
        let left = kill(&engine, &directory);
        corrupt(&left, start);
        let engine = open(&left, "boot");
        let table = engine.table(TABLE);
        let rows = table.range(&KeyRange::all(), Direction::Forward);
        let rows: Result<Vec<_>, KvError> = rows.and_then(Iterator::collect);
        match rows {
            Ok(rows) => {
                // Each batch had a hundred rows.
                assert_eq!(rows.len() % 100, 0, "half a batch");
                let keys = rows.iter().map(|row| row.key.to_vec());
                assert!(
                    keys.eq((0..rows.len()).map(|at| format!("{at:06}").into_bytes())),
                    "not an earlier state"
                );
                assert!(rows.iter().all(|row| row.value == vec![7; 500]));
            }
            Err(error) => assert_eq!(error.lost_shard(), Some(table.shard())),
        }
        assert_usable_after_wiping(&engine);
    }
}

fn assert_usable_after_wiping(engine: &SledEngine) {
    engine.wipe_shard(engine.table(TABLE).shard()).expect("wipe");
    assert_eq!(count(engine), 0);
    fill(engine, 100);
    assert_eq!(count(engine), 100);
    engine.close().expect("close");
}

#[test]
fn unopenable_files_rebuild_instead_of_failing_startup() {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = open(&directory, "boot");
    fill(&engine, 100);
    let left = kill(&engine, &directory);
    fs::write(left.path().join("shelf-01/generation-1/conf"), b"segment_size: many\n").expect("damage");
    let engine = open(&left, "boot");
    let state = state(&engine);
    assert!(matches!(
        state,
        ShardState::Rebuild(RebuildReason::OpenFailed(LossCause::Failed(_) | LossCause::Panicked(_)))
    ));
    assert_usable_after_wiping(&engine);
}

#[test]
fn open_reader_prevents_clean_marker() {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = open(&directory, "boot");
    fill(&engine, 100);
    let table = engine.table(TABLE);
    let rows = table.range(&KeyRange::all(), Direction::Forward).expect("the range opens");
    assert!(matches!(engine.close(), Err(KvError::InUse { .. })));
    drop(rows);
    let engine = open(&directory, "other");
    assert_eq!(state(&engine), ShardState::Rebuild(RebuildReason::UncleanShutdown));
}

#[test]
fn the_size_on_disk_grows_and_falls_when_wiped() {
    let directory = TempDir::new().expect("a temporary directory");
    let engine = open(&directory, "boot");
    let size =
        |engine: &SledEngine| engine.report(engine.table(TABLE).shard()).expect("a report").bytes_on_disk;
    fill(&engine, 10_000);
    engine.table(TABLE).checkpoint().expect("checkpoint");
    let full = size(&engine);
    assert!(full >= 5_000_000, "{full}");
    engine.wipe_shard(engine.table(TABLE).shard()).expect("wipe");
    assert!(size(&engine) < full / 2, "{}", size(&engine));
}
