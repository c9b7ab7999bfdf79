//! Compares the index with a map, while checkpoints, merge steps and restarts interleave with changes.

use std::collections::BTreeMap;

use disk::DiskPath;
use proptest::prelude::*;
use sim_disk::SimDisk;

use super::*;
use crate::engine::blob;
use crate::{BlobStoreOptions, SummaryVersion, UnixSeconds};

#[derive(Debug, Clone)]
enum Step {
    /// Stores this many blobs, from this number on.
    Put(u64, u8, u8),
    Remove(u64, u8, u8),
    Forget(u64),
    Checkpoint,
    /// Changes are frozen, but cannot be written.
    CheckpointOnFullDisk,
    Merge,
    PowerCut,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        5 => (0..3_u64, any::<u8>(), 0..70_u8).prop_map(|(group, first, count)| Step::Put(group, first, count)),
        3 => (0..3_u64, any::<u8>(), 0..70_u8).prop_map(|(group, first, count)| Step::Remove(group, first, count)),
        1 => (0..3_u64).prop_map(Step::Forget),
        4 => Just(Step::Checkpoint),
        1 => Just(Step::CheckpointOnFullDisk),
        5 => Just(Step::Merge),
        1 => Just(Step::PowerCut),
    ]
}

fn keys(group: u64, first: u8, count: u8) -> impl Iterator<Item = Key> {
    (first..=first.saturating_add(count)).map(move |number| (GroupId(group), BlobId::of(&[number])))
}

fn open(disk: &SimDisk) -> Index {
    let (disk, dir) = (Arc::new(disk.mount()), DiskPath::new("blobs").unwrap());
    disk::Disk::create_dir_all(&*disk, &dir).unwrap();
    let stored = StoredCheckpoint::read(&*disk, &dir).unwrap();
    let checkpoint = stored.and_then(|stored| stored.checkpoint);
    let options = BlobStoreOptions { index_changes_max: 100, ..BlobStoreOptions::default() };
    Index::open(RunFiles::new(disk, dir), 1, checkpoint, &options).unwrap()
}

/// Returns an entry that differs for each `time`, with every optional field in some of them.
fn entry(time: u64) -> Blob {
    let location = Location { segment: SegmentId(time), offset: u64::MAX >> (time % 64), len: 100 };
    let parts = time.is_multiple_of(3).then(|| [(SegmentId(0), 64), (SegmentId(time), 128)].into());
    Blob {
        summary: Some((SummaryVersion(u16::MAX), location)),
        corrupt: time.is_multiple_of(5),
        ..blob(time % 7, location, UnixSeconds(time), parts)
    }
}

fn save(index: &Index, time: u64) -> Result<()> {
    let mut writer = index.writer();
    let frozen = writer.freeze((SegmentId(time), 0), Vec::new())?;
    writer.save(frozen.unwrap())
}

fn check(index: &Index, model: &BTreeMap<Key, Blob>, time: u64) {
    let group = GroupId(time % 3);
    for key in keys(group.0, 0, u8::MAX) {
        assert_eq!(index.get(&key).unwrap().as_ref(), model.get(&key));
    }
    let page = keys_of(group, Some(BlobId::of(&time.to_le_bytes())));
    for (range, count) in [(keys_after(None), usize::MAX), (page, 5)] {
        let expected = model.range(range).take(count).map(|(key, blob)| (*key, blob.clone()));
        assert_eq!(index.list(range, count).unwrap(), expected.collect::<Vec<_>>());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn index_equals_a_map(steps in prop::collection::vec(step(), 1..50)) {
        let disk = SimDisk::new(1);
        let (mut index, mut model, mut saved) = (open(&disk), BTreeMap::new(), BTreeMap::new());
        for (step, time) in steps.into_iter().zip(1..) {
            match step {
                Step::Put(group, first, count) => keys(group, first, count).for_each(|key| {
                    index.load(&key).unwrap();
                    index.write().put(key, entry(time));
                    model.insert(key, entry(time));
                }),
                Step::Remove(group, first, count) => keys(group, first, count).for_each(|key| {
                    index.load(&key).unwrap();
                    index.write().remove(&key);
                    model.remove(&key);
                }),
                Step::Forget(group) => {
                    index.write().forget_group(GroupId(group));
                    model.retain(|key, _| key.0.0 != group);
                }
                Step::Checkpoint => {
                    save(&index, time).unwrap();
                    saved = model.clone();
                    index.check_totals();
                }
                Step::CheckpointOnFullDisk => {
                    disk.set_capacity_bytes(0);
                    assert!(matches!(save(&index, time), Err(crate::Error::NoSpace)));
                    disk.set_capacity_bytes(u64::MAX / 2);
                }
                Step::Merge => drop(index.writer().merge_step().unwrap()),
                Step::PowerCut => {
                    disk.crash();
                    (index, model) = (open(&disk), saved.clone());
                    index.check_totals();
                }
            }
            check(&index, &model, time);
        }
    }

    #[test]
    fn no_page_or_totals_make_the_decoder_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let entries = entry::read_entries(&bytes, |_| true);
        assert!(entries.is_none_or(|entries| entries.len() * 34 <= bytes.len()));
        let totals = totals::Totals::decode(&mut crate::format::Reader::new(&bytes));
        assert!(totals.is_none_or(|totals| totals.corrupt().len() * 33 <= bytes.len()));
    }
}

#[test]
fn runs_stay_few_and_removals_leave_nothing() {
    let disk = SimDisk::new(1);
    let index = open(&disk);
    for time in 1..=100 {
        for key in keys(time, 0, 47) {
            index.load(&key).unwrap();
            index.write().put(key, entry(time));
        }
        save(&index, time).unwrap();
        while index.writer().merge_step().unwrap() {}
        assert!(index.writer().run_count() <= 7, "{time}");
        assert_eq!(index.files.list().unwrap().len(), index.writer().run_count());
    }
    for key in (1..=100).flat_map(|group| keys(group, 0, 47)) {
        index.load(&key).unwrap();
        index.write().remove(&key);
    }
    save(&index, 101).unwrap();
    while index.writer().merge_step().unwrap() {}
    let pages: Vec<_> = index.read().older.iter().map(|layer| layer.run().unwrap().pages()).collect();
    assert_eq!(pages, [0]);
}
