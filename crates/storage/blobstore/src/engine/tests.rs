//! Randomized crash-recovery tests over many restarts of one store.
//!
//! Each run ("life") ends mid-write with a process kill or power loss. Everything acknowledged in one run must be
//! present, byte for byte, in all later ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use disk::{Disk, DiskPath};
use parking_lot::Mutex;
use sim_disk::SimDisk;

use super::{Body, Change, Outcome, WriteMode};
use crate::index::Key;
use crate::queue::Job;
use crate::{
    BlobId, BlobStore, BlobStoreOptions, CompactionStep, Engine, Error, GroupId, PackedBlob, Result, Summary,
    SummaryVersion, UnixSeconds,
};

const LIVES: u64 = 8;
const STEPS_PER_LIFE: u64 = 14;
const CAPACITY_BYTES: u64 = u64::MAX / 2;

type Blobs = BTreeMap<Key, (Vec<u8>, UnixSeconds)>;

/// How a life ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CrashMode {
    /// The process is killed; the machine stays up.
    Killed,
    /// The machine loses power.
    PowerCut,
    /// Either, at random: unsynced data from one run may be lost after a later run has relied on it.
    Mixed,
}

#[test]
fn acknowledged_blobs_survive_process_kills() {
    (0..200).for_each(|seed| CrashTest::run(seed, CrashMode::Killed));
}

#[test]
fn acknowledged_blobs_survive_power_loss() {
    (1000..1200).for_each(|seed| CrashTest::run(seed, CrashMode::PowerCut));
}

#[test]
fn acknowledged_blobs_survive_kills_and_power_loss() {
    (2000..2200).for_each(|seed| CrashTest::run(seed, CrashMode::Mixed));
}

/// A store, and what it has acknowledged.
struct CrashTest {
    disk: SimDisk,
    random: Random,
    options: BlobStoreOptions,
    /// Acknowledged blobs with their bytes and latest acknowledged touch time.
    acknowledged: Blobs,
    /// Blobs stored without fsync and not synced since.
    kept: Blobs,
    /// Blobs whose callbacks have reported success in this life.
    answered: Arc<Mutex<Blobs>>,
    now: u64,
    bodies: u64,
    what: String,
}

impl CrashTest {
    fn run(seed: u64, ends: CrashMode) {
        let options = BlobStoreOptions {
            segment_bytes: 48 * 1024,
            grow_bytes: (seed % 3) * 4 * 1024,
            upload_buffer_bytes_max: 1024,
            reserve_bytes: 0,
            index_changes_max: [2, 7, 30, 1000][usize::try_from(seed % 4).unwrap()],
            open_segments_max: 2,
            salt: 42,
            ..BlobStoreOptions::default()
        };
        let mut lives = Self {
            disk: SimDisk::new(seed),
            random: Random(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1),
            options,
            acknowledged: BTreeMap::new(),
            kept: BTreeMap::new(),
            answered: Arc::default(),
            now: 1000,
            bodies: seed << 32,
            what: String::new(),
        };
        for life in 0..LIVES {
            lives.what = format!("seed {seed} life {life}");
            lives.live(ends);
        }
        lives.what = format!("seed {seed} final check");
        lives.open();
    }

    /// Opens the store and checks that everything is there.
    fn open(&self) -> BlobStore {
        let opened = Engine::open(Arc::new(self.disk.mount()), dir(), self.options.clone());
        let (engine, report) = opened.unwrap_or_else(|error| panic!("{}: {error:?}", self.what));
        let store = BlobStore::inline(engine);
        for ((group, blob), (bytes, touched)) in &self.acknowledged {
            let found = store.read(*group, blob, 0..u64::MAX);
            let found = found.unwrap_or_else(|error| panic!("{}: {error}, {report:?}", self.what));
            assert!(found == *bytes, "{}: {blob} has wrong content", self.what);
            let index = &store.shared.index;
            assert!(index.get(&(*group, *blob)).unwrap().unwrap().touched >= *touched, "{}", self.what);
        }
        store.shared.index.check_totals();
        // Only unacknowledged writes are ever damaged here, and those do not count as blobs.
        assert_eq!(report.damaged, [], "{}", self.what);
        let scrubbed = store.scrub(None).step(u64::MAX).unwrap();
        assert_eq!(scrubbed.corrupt, [], "{}", self.what);
        store
    }

    fn live(&mut self, ends: CrashMode) {
        let killed = match ends {
            CrashMode::Killed => true,
            CrashMode::PowerCut => false,
            CrashMode::Mixed => self.random.below(2) == 0,
        };
        let end = 1 + self.random.below(STEPS_PER_LIFE * 3);
        // One life in eight ends during recovery.
        let early = self.random.below(8) == 0;
        if early {
            self.arm(killed, 1 + self.random.clone().below(6));
            drop(Engine::open(Arc::new(self.disk.mount()), dir(), self.options.clone()));
        } else {
            let store = self.open();
            self.arm(killed, end);
            while self.step(&store).is_ok() {}
            self.acknowledged.append(&mut self.answered.lock());
            std::mem::forget(store);
        }
        if killed {
            self.disk.restart();
        } else {
            self.disk.crash();
        }
        self.kept.clear();
        self.disk.set_capacity_bytes(CAPACITY_BYTES);
    }

    fn arm(&self, killed: bool, steps: u64) {
        if killed {
            self.disk.kill_after(steps);
        } else {
            self.disk.cut_power_after(steps);
        }
    }

    /// Performs a random operation; an error ends this life.
    fn step(&mut self, store: &BlobStore) -> Result<()> {
        self.now += self.random.below(3);
        match self.random.below(30) {
            24..=27 => self.write_before_sync(store),
            28 => self.keep_in_new_segment(store),
            29 => {
                store.shared.sync_if_requested();
                Ok(())
            }
            20..=22 => self.keep(store),
            23 => {
                store.sync()?;
                self.acknowledged.append(&mut self.kept);
                Ok(())
            }
            0..=11 => self.batch(store),
            12..=13 => self.batch_on_a_full_disk(store),
            14..=15 => self.upload(store),
            16..=17 => self.sweep(store),
            18 => self.checkpoint(store),
            _ => {
                while store.compaction_step()? != CompactionStep::Idle {}
                store.shared.index.check_totals();
                while store.index_step()? {}
                Ok(())
            }
        }
    }

    fn keep(&mut self, store: &BlobStore) -> Result<()> {
        let (bytes, time) = (self.body(), UnixSeconds(self.now));
        let packed = PackedBlob::of(&bytes, crate::Packing::DecodedBase64);
        let summary = Summary { version: SummaryVersion(1), bytes: self.body().into() };
        let group = GroupId(self.random.below(2));
        let blob = packed.blob;
        store.put_unsynced(group, &[(packed, summary)], time)?;
        self.kept.insert((group, blob), (bytes, time));
        Ok(())
    }

    /// Does the writer's part of a put, sometimes twice, and leaves the sync to a later step.
    fn write_before_sync(&mut self, store: &BlobStore) -> Result<()> {
        let bytes = self.body();
        let time = UnixSeconds(self.now);
        let key = (GroupId(0), BlobId::of(&bytes));
        for _ in 0..=self.random.below(2) {
            let answered = Arc::clone(&self.answered);
            let blob = (key, (bytes.clone(), time));
            let done = Box::new(move |outcome: Result<_>| answered.lock().extend(outcome.map(|_| blob)));
            store.shared.write_jobs(vec![Job { change: put(key, time, &bytes), done }]);
        }
        if store.contains(key.0, &key.1)? {
            self.acknowledged.insert(key, (bytes, time));
        }
        Ok(())
    }

    /// Stores a blob in a segment whose file a later step creates.
    fn keep_in_new_segment(&mut self, store: &BlobStore) -> Result<()> {
        let bytes = self.body();
        let time = UnixSeconds(self.now);
        let key = (GroupId(0), BlobId::of(&bytes));
        store.shared.engine.lock().roll()?;
        store.shared.write(&[put(key, time, &bytes)], WriteMode::Buffered)?;
        assert_eq!(store.read(key.0, &key.1, 0..u64::MAX)?, bytes, "{}", self.what);
        self.kept.insert(key, (bytes, time));
        Ok(())
    }

    /// Commits a batch, as if queued by several callers.
    fn batch(&mut self, store: &BlobStore) -> Result<()> {
        let mut changes = Vec::new();
        let mut expected = Vec::new();
        for _ in 0..1 + self.random.below(5) {
            self.add_change(&mut changes, &mut expected);
        }
        // The outcome of an unacknowledged deletion is unknown.
        let deleted: Vec<_> = changes.iter().filter_map(deletion).collect();
        let before: Vec<_> = deleted.iter().map(|key| (*key, self.acknowledged.remove(key))).collect();
        match store.shared.write(&changes, WriteMode::Direct) {
            Ok(outcomes) => {
                store.sync()?;
                assert!(!outcomes.contains(&Outcome::Absent), "{}", self.what);
                self.acknowledged.extend(expected);
                // The writer thread would do this eventually.
                if self.random.below(2) == 0 {
                    store.shared.index_sealed();
                }
                Ok(())
            }
            Err(Error::NoSpace) => {
                let kept = before.into_iter().filter_map(|(key, was)| Some((key, was?)));
                self.acknowledged.extend(kept);
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    fn add_change(&mut self, changes: &mut Vec<Change>, expected: &mut Vec<(Key, (Vec<u8>, UnixSeconds))>) {
        let time = UnixSeconds(self.now);
        let known = self.known();
        match (self.random.below(8), known) {
            (0, Some((key, bytes))) => {
                changes.push(put(key, time, &bytes));
                expected.push((key, (bytes, time)));
            }
            // Touching a blob that the same batch deletes would correctly find nothing.
            (1, Some((key, bytes))) if changes.iter().all(|change| deletion(change) != Some(key)) => {
                changes.push(Change::Touch { key, time });
                expected.push((key, (bytes, time)));
            }
            (2, Some((key, _))) if !expected.iter().any(|(expected, _)| *expected == key) => {
                let unless_touched_since = UnixSeconds(u64::MAX);
                changes.push(Change::Delete { key, unless_touched_since });
            }
            _ => {
                let bytes = self.body();
                let key = (GroupId(self.random.below(2)), BlobId::of(&bytes));
                changes.push(put(key, time, &bytes));
                if self.random.below(2) == 0 {
                    let content = self.body();
                    changes.push(Change::Summary {
                        key,
                        version: SummaryVersion(1),
                        content: content.into(),
                    });
                }
                expected.push((key, (bytes, time)));
            }
        }
    }

    fn batch_on_a_full_disk(&mut self, store: &BlobStore) -> Result<()> {
        let free = self.disk.mount().free_bytes(&DiskPath::root())?;
        let used = CAPACITY_BYTES - free;
        self.disk.set_capacity_bytes(used + self.random.below(3000));
        let done = self.batch(store);
        self.disk.set_capacity_bytes(CAPACITY_BYTES);
        done
    }

    fn upload(&mut self, store: &BlobStore) -> Result<()> {
        let mut bytes = self.body();
        if self.random.below(4) == 0 {
            // More than a chunk.
            let len = 70_000 + bytes.len();
            bytes = bytes.into_iter().cycle().take(len).collect();
        }
        let mut upload = store.begin(GroupId(0));
        bytes.chunks(10_000).try_for_each(|piece| upload.push(piece))?;
        if self.random.below(4) > 0 {
            let blob = upload.finish(UnixSeconds(self.now))?;
            self.acknowledged.insert((GroupId(0), blob), (bytes, UnixSeconds(self.now)));
        }
        Ok(())
    }

    /// Writes a checkpoint, sometimes with changes between freezing and saving the index.
    fn checkpoint(&mut self, store: &BlobStore) -> Result<()> {
        if self.random.below(2) == 0 {
            return store.checkpoint();
        }
        let mut writer = store.shared.index.writer();
        let frozen = writer.freeze(store.shared.engine.lock().position(), Vec::new())?;
        store.sync()?;
        for _ in 0..self.random.below(4) {
            self.batch(store)?;
        }
        frozen.map_or(Ok(()), |frozen| writer.save(frozen))
    }

    /// Removes old blobs, as garbage collection does.
    fn sweep(&mut self, store: &BlobStore) -> Result<()> {
        let older_than = UnixSeconds(self.now.saturating_sub(20));
        for known in [&mut self.acknowledged, &mut self.kept] {
            known.retain(|(group, _), (_, touched)| group.0 != 1 || *touched >= older_than);
        }
        store.sweep(GroupId(1), &|_| false, older_than).map(|_| ())
    }

    fn known(&mut self) -> Option<(Key, Vec<u8>)> {
        let index = self.random.below(self.acknowledged.len() as u64 + 1);
        let known = self.acknowledged.iter().nth(usize::try_from(index).unwrap());
        known.map(|(key, (bytes, _))| (*key, bytes.clone()))
    }

    /// Generates unique, incompressible bytes.
    fn body(&mut self) -> Vec<u8> {
        self.bodies += 1;
        let len = match self.random.below(10) {
            0 => 0,
            1..=5 => self.random.below(500),
            6..=8 => self.random.below(3000),
            _ => self.random.below(20_000),
        };
        let mut out = vec![0; usize::try_from(len).unwrap() + 8];
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.bodies.to_le_bytes());
        hasher.finalize_xof().fill(&mut out);
        out
    }
}

fn dir() -> DiskPath {
    DiskPath::new("blobs").unwrap()
}

fn put(key: Key, time: UnixSeconds, bytes: &[u8]) -> Change {
    let body = Body::of(bytes, crate::Packing::DecodedBase64);
    Change::Put { key, time, body }
}

fn deletion(change: &Change) -> Option<Key> {
    match change {
        Change::Delete { key, .. } => Some(*key),
        _ => None,
    }
}

/// A seeded random number generator.
#[derive(Clone)]
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) % bound.max(1)
    }
}
