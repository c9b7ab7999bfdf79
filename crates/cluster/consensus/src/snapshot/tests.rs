//! The manifest's format, and building and transferring snapshots whose manifests take many reads.

mod reuse;

use std::sync::Arc;

use bytes::Bytes;
use disk::Disk;
use kv::{Batch, Direction, Engine, KeyRange, MemoryEngine, ShardCount, TableId};
use prost::Message;
use sim_disk::SimDisk;

use super::manifest::{FILE_HEADER_BYTES, WireManifest};
use super::*;
use crate::machine::Subject;
use crate::network::CHUNK_BYTES_MAX;
use crate::tables::{self, AppliedState, GroupTables};
use crate::testing::path;
use crate::types::log_id;

/// Enough for a manifest of several chunks.
const SUBJECTS: u64 = 6000;

struct Replica {
    disk: Arc<SimDisk>,
    store: Arc<SnapshotStore>,
    tables: Arc<GroupTables>,
}

impl Replica {
    fn new() -> Self {
        let disk = Arc::new(SimDisk::new(1));
        let engine = MemoryEngine::new(ShardCount::new(1).expect("one shard"));
        Self { store: open(&disk), disk, tables: Arc::new(GroupTables::new(engine.table(TableId::new(1)))) }
    }

    fn filled() -> Self {
        let replica = Self::new();
        replica.write(1, 0..SUBJECTS);
        replica.build();
        replica
    }

    /// Changes subjects as the entry `index`. Their names differ in length, so the tables order them differently than a
    /// manifest does.
    fn write(&self, index: u64, subjects: impl Iterator<Item = u64>) {
        let mut batch = Batch::new();
        for number in subjects {
            let subject = Subject::new(format!("subject-{number}")).expect("a name");
            tables::put_row(&mut batch, &subject, b"key", index.to_string().into());
            tables::put_subject_index(&mut batch, &subject, index);
        }
        let state = AppliedState { last: Some(log_id(1, index)), ..AppliedState::default() };
        tables::put_applied(&mut batch, &state);
        self.tables.commit(&batch).expect("committed");
    }

    /// Builds a snapshot and returns the bytes of rows that it wrote.
    fn build(&self) -> u64 {
        let mut build = SnapshotBuild::begin(self.store.clone(), self.tables.clone()).expect("begun");
        while build.step(0).expect("stepped").is_none() {}
        build.written_bytes()
    }

    fn outgoing(&self) -> OutgoingSnapshot {
        OutgoingSnapshot::new(self.handle())
    }

    fn handle(&self) -> SnapshotHandle {
        SnapshotHandle::published(self.store.clone(), self.store.current().expect("a snapshot"))
    }

    /// Returns the manifest file without its header.
    fn manifest(&self) -> Bytes {
        let file = self.disk.open(&path("snapshots/manifest")).expect("opens");
        let mut bytes = vec![0; usize::try_from(file.len().expect("a length")).expect("small")];
        file.read_exact_at(&mut bytes, 0).expect("read");
        Bytes::from(bytes).slice(FILE_HEADER_BYTES..)
    }

    fn rows(&self) -> Vec<(Bytes, Bytes)> {
        let rows = self.tables.table().range(&KeyRange::prefix(&[]), Direction::Forward).expect("read");
        rows.map(|row| row.expect("read")).map(|row| (row.key, row.value)).collect()
    }

    /// Returns the rows that a start without tables loads.
    fn rebuilt_rows(&self) -> Vec<(Bytes, Bytes)> {
        let (store, rebuilt) = (open(&self.disk), Self::new());
        load(&store, &store.current().expect("a snapshot"), &rebuilt.tables).expect("loaded");
        rebuilt.rows()
    }

    fn files(&self) -> Vec<String> {
        self.disk.list(&path("snapshots")).expect("listed")
    }
}

fn open(disk: &Arc<SimDisk>) -> Arc<SnapshotStore> {
    let store = SnapshotStore::open(disk.clone(), path("snapshots"), crate::Formats::default());
    Arc::new(store.expect("opens"))
}

/// Earlier releases encode and decode a manifest as one message.
#[test]
fn manifest_is_one_canonical_message_with_ascending_sections() {
    let bytes = Replica::filled().manifest();
    assert!(bytes.len() > 2 * CHUNK_BYTES_MAX);
    let wire = WireManifest::decode(bytes.clone()).expect("decodes");
    assert_eq!(wire.encode_to_vec(), bytes);
    assert_eq!((wire.version, wire.sections.len() as u64), (1, SUBJECTS));
    assert!(wire.sections.is_sorted_by_key(|section| &section.subject));
}

#[test]
fn only_changed_subjects_are_rewritten() {
    let replica = Replica::filled();
    replica.write(2, (0..SUBJECTS + 500).step_by(100));
    assert!((1..65 * 40).contains(&replica.build()));
    assert_eq!(replica.build(), 0);
    assert_eq!(replica.rebuilt_rows(), replica.rows());
    // The first pack is now mostly garbage, so the rest of it is copied.
    let first_pack = replica.files()[1].clone();
    replica.write(3, 1000..SUBJECTS);
    replica.build();
    assert!(!replica.files().contains(&first_pack));
    assert_eq!(replica.rebuilt_rows(), replica.rows());
}

#[test]
fn transfer_outlives_the_next_snapshot() {
    let (sender, receiver) = (Replica::filled(), Replica::new());
    let (snapshot, rows) = (sender.handle(), sender.rows());
    sender.write(2, 0..SUBJECTS);
    sender.build();
    snapshot.adopt(&receiver.store).expect("adopted");
    assert_eq!(receiver.files().len(), 2, "a manifest and a pack");
    assert_eq!(receiver.rebuilt_rows(), rows);
}

#[test]
fn manifest_corrupted_while_open_is_not_sent_and_is_replaced() {
    let replica = Replica::filled();
    assert!(replica.disk.flip_bits(&path("snapshots/manifest"), 100_000, 0x10));
    let mut outgoing = replica.outgoing();
    let error = loop {
        match outgoing.read() {
            Ok(read) => assert!(matches!(read, Some((_, false))), "the manifest was completed"),
            Err(error) => break error,
        }
    };
    assert!(matches!(error, SnapshotError::Damaged { .. }), "{error}");
    replica.write(2, 0..1);
    replica.build();
    assert_eq!(replica.rebuilt_rows(), replica.rows());
}

#[test]
fn invalid_transfer_is_rejected_and_leaves_no_files() {
    let (valid, receiver) = (Replica::filled().manifest(), Replica::new());
    let edited = |edit: fn(&mut WireManifest)| {
        let mut wire = WireManifest::decode(valid.clone()).expect("decodes");
        edit(&mut wire);
        Bytes::from(wire.encode_to_vec())
    };
    let huge_section = Bytes::from_static(b"\x2a\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01");
    let cases = [
        (vec![], "the manifest is missing"),
        (vec![Bytes::new()], "missing a field"),
        (vec![valid.slice(..valid.len() - 5)], "too short"),
        (vec![huge_section], "invalid encoding"),
        (vec![edited(|wire| wire.version = 2)], "unknown kind"),
        (vec![edited(|wire| wire.sections.swap(7, 8))], "out of order"),
        (vec![edited(|wire| wire.sections.clear()), "rows".into()], "more parts"),
        (vec![valid.clone(), "rows".into()], "does not match"),
        (vec![valid.clone()], "parts are missing"),
    ];
    for (pieces, expected) in cases {
        let incoming = IncomingSnapshot::begin(receiver.store.clone()).expect("begun");
        let added = pieces.iter().try_fold(incoming, |incoming, bytes| incoming.add(bytes, true));
        let error = added.and_then(IncomingSnapshot::finish).err().expect(expected);
        assert!(error.is_retryable() && error.to_string().contains(expected), "{error}");
        assert_eq!(receiver.files(), [""; 0]);
    }
}
