//! What fjall's files hold after a crash, damage or a change of engine: the state after some batch, or nothing.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kv::{
    Batch, BootId, Direction, EncryptedEngine, Engine, FjallEngine, FjallOptions, KeyRange, KvError,
    RebuildReason, ShardCount, ShardId, ShardState, SledEngine, SledOptions, TableId,
};
use tempfile::TempDir;

use crate::crashes::copy_tree;
use crate::toy_cipher::{ToyCiphers, text_in};

const TABLE: TableId = TableId::new(1);
const SHARD: ShardId = ShardId::new(0);
const FILES: &str = "shelf-00/generation-1";

/// About ten rounds fill a small memtable, and none fills a large one.
const SMALL: u64 = 8 << 10;
const LARGE: u64 = 1 << 30;

type State = BTreeMap<Vec<u8>, Vec<u8>>;

/// Syncs would dominate these tests on a real disk.
fn directory() -> TempDir {
    let in_memory = TempDir::new_in("/dev/shm");
    in_memory.or_else(|_| TempDir::new()).expect("a temporary directory")
}

fn open(directory: &TempDir, memtable_bytes: u64) -> FjallEngine {
    let options =
        FjallOptions { directory: directory.path().to_owned(), cache_bytes: 1 << 20, memtable_bytes };
    FjallEngine::open(&options).expect("the engine opens")
}

fn encrypted(engine: FjallEngine) -> EncryptedEngine {
    EncryptedEngine::new(Arc::new(engine), Arc::new(ToyCiphers), text_in)
}

/// A round adds a row, overwrites one and removes one, so that no two sequences of rounds have the same result.
fn changes(round: u8) -> [(Vec<u8>, Option<Vec<u8>>); 4] {
    [
        (vec![1, round], Some(vec![round; 200])),
        (vec![2], Some(vec![round])),
        (vec![3, round], Some(Vec::new())),
        (vec![3, round.wrapping_sub(2)], None),
    ]
}

fn apply(engine: &dyn Engine, round: u8) -> Result<(), KvError> {
    let mut batch = Batch::new();
    for (key, value) in changes(round) {
        match value {
            Some(value) => batch.put(key, value),
            None => batch.delete(key),
        }
    }
    engine.table(TABLE).apply_batch(&batch)
}

fn write(engine: &dyn Engine, rounds: impl IntoIterator<Item = u8>) {
    for round in rounds {
        apply(engine, round).expect("the batch is applied");
    }
}

/// Returns how many rounds the table holds, after checking that it holds exactly those.
fn rounds(engine: &dyn Engine) -> Result<u8, KvError> {
    let table = engine.table(TABLE);
    let rows = table.range(&KeyRange::all(), Direction::Forward)?;
    let rows = rows.map(|row| row.map(|row| (row.key.to_vec(), row.value.to_vec())));
    let found: State = rows.collect::<Result<_, _>>()?;
    let count = found.get(&[2][..]).map_or(0, |last| last[0] + 1);
    let mut expected = State::new();
    for (key, value) in (0..count).flat_map(changes) {
        match value {
            Some(value) => expected.insert(key, value),
            None => expected.remove(&key),
        };
    }
    assert!(found == expected, "not the state after {count} rounds");
    for (key, value) in &expected {
        assert_eq!(table.get(key)?.as_deref(), Some(&value[..]));
    }
    Ok(count)
}

fn state(engine: &dyn Engine) -> ShardState {
    engine.report(SHARD).expect("a report").state
}

fn copy(from: &TempDir) -> TempDir {
    let to = directory();
    copy_tree(from.path(), to.path());
    to
}

/// Returns a closed database with 40 rounds, the last ones only in the journal, which has no preallocated tail.
fn filled() -> TempDir {
    let directory = directory();
    for (memtable_bytes, part) in [(SMALL, 0..34), (LARGE, 34..40)] {
        let engine = open(&directory, memtable_bytes);
        write(&engine, part);
        engine.close().expect("closed");
    }
    directory
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("a directory");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let below = |path: PathBuf| if path.is_dir() { files(&path) } else { vec![path] };
    paths.flat_map(below).collect()
}

/// Damages a copy of a database. Returns the rounds that are left, or `None` if the damage was detected.
fn rounds_after(original: &TempDir, damage: impl FnOnce(&Path)) -> Option<u8> {
    let damaged = copy(original);
    damage(damaged.path());
    let engine = open(&damaged, LARGE);
    let found = rounds(&engine).and_then(|count| {
        // New rows must not be hidden behind old ones.
        apply(&engine, count)?;
        assert_eq!(rounds(&engine)?, count + 1);
        Ok(count)
    });
    match (found, state(&engine)) {
        (Ok(count), ShardState::Trusted) => return Some(count),
        (Ok(0), ShardState::Rebuild(_)) => {}
        (found, state) => {
            assert!(matches!(state, ShardState::Lost(_)), "{found:?} {state:?}");
            assert_eq!(found.expect_err("a lost shard").lost_shard(), Some(SHARD));
            engine.wipe_shard(SHARD).expect("wiped");
            write(&engine, 0..1);
            assert_eq!(rounds(&engine).expect("read"), 1);
        }
    }
    None
}

fn flip(file: &Path, at: usize) {
    let mut bytes = fs::read(file).expect("a file");
    bytes[at] ^= 1;
    fs::write(file, bytes).expect("damaged");
}

/// Returns the offset of each batch in a journal. A batch ends with fjall's magic bytes.
fn batch_offsets(journal: &[u8]) -> Vec<usize> {
    let ends = journal.windows(4).enumerate().filter(|(_, bytes)| *bytes == b"FJL\x03");
    [0].into_iter().chain(ends.map(|(at, _)| at + 4)).collect()
}

#[test]
fn rows_survive_restarts_with_and_without_closing() {
    let directory = directory();
    assert_eq!(state(&open(&directory, SMALL)), ShardState::Rebuild(RebuildReason::New));
    for run in 0..8 {
        let engine = encrypted(open(&directory, SMALL));
        assert_eq!(state(&engine), ShardState::Trusted);
        assert_eq!(rounds(&engine).expect("read"), run * 30);
        write(&engine, run * 30..(run + 1) * 30);
        if run % 2 == 0 {
            engine.close().expect("closed");
            assert!(matches!(rounds(&engine), Err(KvError::Closed)));
        }
    }
}

#[test]
fn files_of_a_running_engine_hold_every_batch() {
    let directory = filled();
    let engine = open(&directory, LARGE);
    write(&engine, 40..50);
    assert_eq!(rounds_after(&directory, |_| ()), Some(50));
}

#[test]
fn torn_journal_leaves_the_batches_before_the_tear() {
    let directory = filled();
    let journal = Path::new(FILES).join("0.jnl");
    let offsets = batch_offsets(&fs::read(directory.path().join(&journal)).expect("a journal"));
    // The first batch creates the database, so round 36 is the 38th.
    for at in (offsets[37]..offsets[38]).step_by(7) {
        for preallocated in [0, 4096] {
            let tear = |root: &Path| {
                let file = File::options().write(true).open(root.join(&journal)).expect("a journal");
                file.set_len(at as u64).expect("truncated");
                file.write_all_at(&vec![0; preallocated], at as u64).expect("extended");
            };
            assert_eq!(rounds_after(&directory, tear), Some(36), "torn at {at}");
        }
    }
}

#[test]
fn gap_between_journals_rebuilds() {
    let directory = filled();
    let split = |lost: usize| {
        move |root: &Path| {
            let files = root.join(FILES);
            let journal = fs::read(files.join("0.jnl")).expect("a journal");
            let offsets = batch_offsets(&journal);
            fs::write(files.join("0.jnl"), &journal[..offsets[38 - lost]]).expect("a sealed journal");
            fs::write(files.join("1.jnl"), &journal[offsets[38]..]).expect("an active journal");
        }
    };
    assert_eq!(rounds_after(&directory, split(0)), Some(40));
    assert_eq!(rounds_after(&directory, split(1)), None);
}

/// The sequence number is outside the checksum of its batch.
#[test]
fn reordered_batch_rebuilds() {
    let directory = filled();
    let journal = Path::new(FILES).join("0.jnl");
    let offsets = batch_offsets(&fs::read(directory.path().join(&journal)).expect("a journal"));
    for batch in [3, 37] {
        // After the tag and the item count, the second byte of the sequence number.
        let damage = |root: &Path| flip(&root.join(&journal), offsets[batch] + 6);
        assert_eq!(rounds_after(&directory, damage), None, "batch {batch}");
    }
}

#[test]
fn no_damage_to_any_file_yields_wrong_rows() {
    let directory = filled();
    let mut detected = 0;
    for path in files(directory.path()) {
        let name = path.strip_prefix(directory.path()).expect("below the directory");
        let bytes = fs::read(&path).expect("a file");
        // The high bytes of this count are the damage that aborts the process.
        let count = bytes.windows(4).rposition(|bytes| bytes == b"TOC!").map(|at| at + 6..at + 8);
        let offsets = (0..bytes.len()).step_by(bytes.len() / 23 + 1);
        let offsets = offsets.filter(|at| !count.as_ref().is_some_and(|count| count.contains(at)));
        let mut left: Vec<_> =
            offsets.map(|at| rounds_after(&directory, |root| flip(&root.join(name), at))).collect();
        let remove = |root: &Path| fs::remove_file(root.join(name)).expect("removed");
        let halve = |root: &Path| fs::write(root.join(name), &bytes[..bytes.len() / 2]).expect("truncated");
        left.extend([rounds_after(&directory, remove), rounds_after(&directory, halve)]);
        detected += left.iter().filter(|rounds| rounds.is_none()).count();
        // Only the journal has an end that can be lost unnoticed.
        let is_journal = name.extension().is_some_and(|extension| extension == "jnl");
        assert!(is_journal || left.iter().flatten().all(|rounds| *rounds == 40), "{name:?}: {left:?}");
    }
    assert!(detected > 50, "{detected}");
}

/// Opening reads no rows from the tree's files, so it does not find the damage.
#[test]
fn damaged_block_loses_the_shard_when_it_is_read() {
    let directory = directory();
    let engine = open(&directory, SMALL);
    let mut batch = Batch::new();
    (0..5_000_u32).for_each(|row| batch.put(row.to_be_bytes().to_vec(), vec![7; 100]));
    engine.table(TableId::new(2)).apply_batch(&batch).expect("applied");
    write(&engine, 0..40);
    engine.close().expect("closed");
    let tables = files(&directory.path().join(FILES).join("keyspaces/1/tables"));
    let length = |path: &PathBuf| fs::read(path).expect("a file").len();
    let largest = tables.into_iter().max_by_key(length).expect("a file of rows");
    flip(&largest, length(&largest) / 2);
    let engine = open(&directory, LARGE);
    assert_eq!(state(&engine), ShardState::Trusted);
    let table = engine.table(TableId::new(2));
    let mut rows = table.range(&KeyRange::all(), Direction::Forward).expect("opened");
    let error = rows.find_map(Result::err).expect("an error instead of fewer rows");
    assert_eq!(error.lost_shard(), Some(SHARD));
    assert!(rows.next().is_none());
    assert!(rounds(&engine).is_err(), "the other tables are lost too");
}

#[test]
fn files_that_kill_every_start_are_discarded() {
    let directory = filled();
    for (unfinished_opens, expected) in [(2, Some(40)), (3, None)] {
        let marker = format!("facteur-fjall-1 1 {unfinished_opens}\n");
        let died = |root: &Path| fs::write(root.join("shelf-00/marker"), marker).expect("written");
        assert_eq!(rounds_after(&directory, died), expected);
    }
}

/// As on a full disk, the journal can be written but no file of the tree.
#[test]
fn failed_flush_loses_the_shard_instead_of_blocking_writers() {
    let directory = directory();
    let engine = open(&directory, 1);
    fs::remove_dir_all(directory.path().join(FILES).join("keyspaces/1/tables")).expect("removed");
    let error = (0..10).find_map(|round| apply(&engine, round).err());
    assert_eq!(error.and_then(|error| error.lost_shard()), Some(SHARD));
    engine.wipe_shard(SHARD).expect("wiped");
    write(&engine, 0..100);
    assert_eq!(rounds(&engine).expect("read"), 100);
}

#[test]
fn no_rows_outlive_a_change_of_engine() {
    let directory = directory();
    let sled = || {
        let options = SledOptions {
            directory: directory.path().to_owned(),
            shards: ShardCount::new(2).expect("two shards"),
            cache_bytes_per_shard: 1 << 20,
            flush_interval: None,
            boot_id: BootId::new("boot"),
        };
        SledEngine::open(options).expect("the engine opens")
    };
    sled().close().expect("closed");
    for change in 0..4 {
        let engine: Box<dyn Engine> = match change % 2 {
            0 => Box::new(open(&directory, SMALL)),
            _ => Box::new(sled()),
        };
        assert_eq!(state(&*engine), ShardState::Rebuild(RebuildReason::EngineChanged));
        assert_eq!(rounds(&*engine).expect("read"), 0);
        write(&*engine, 0..20);
        engine.close().expect("closed");
        let has = |name: &str| files(directory.path()).iter().any(|file| file.ends_with(name));
        assert_eq!((has("0.jnl"), has("db")), (change % 2 == 0, change % 2 == 1));
    }
}
