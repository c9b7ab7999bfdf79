//! Shared test fixtures: a small state machine and in-memory node components.

mod cluster;

use std::sync::Arc;

use bytes::Bytes;
use disk::{Disk, DiskPath};
use kv::{Engine, MemoryEngine, ShardCount, TableId};
use mailstore::GroupId;
use parking_lot::Mutex;
use sim_disk::SimDisk;
use wal::{Log, Wal, WalOptions};

use crate::format_version::Formats;
use crate::log_store::LogStore;
use crate::machine::{Applied, Machine, MachineError, Subject};
use crate::snapshot::SnapshotStore;
use crate::state_machine::{Applier, StateMachine};
use crate::tables::{GroupTables, SubjectRows};
use crate::task_guard::TaskGuards;
use crate::{Blocking, LogPosition};
pub(crate) use cluster::{Cluster, GROUP, LATENCY};

/// A register per subject and key. An entry is `subject key value` in text; the reply is the old value.
#[derive(Debug, Default)]
pub(crate) struct Registers {
    pub(crate) published: Mutex<Vec<String>>,
}

impl Registers {
    pub(crate) fn set(subject: &str, key: &str, value: &str) -> Bytes {
        format!("{subject} {key} {value}").into()
    }
}

fn words(entry: &Bytes) -> Result<[String; 3], MachineError> {
    let unknown = || MachineError::UnknownEntry("not three words".into());
    let text = std::str::from_utf8(entry).map_err(|_| unknown())?;
    let words: Vec<_> = text.splitn(3, ' ').map(str::to_owned).collect();
    words.try_into().map_err(|_| unknown())
}

impl Machine for Registers {
    type Reply = Option<String>;
    type Event = String;
    type Entry = [String; 2];

    fn read(&self, entry: &Bytes) -> Result<(Subject, [String; 2]), MachineError> {
        let [subject, key, value] = words(entry)?;
        let subject = Subject::new(subject).unwrap_or_else(Subject::header);
        Ok((subject, [key, value]))
    }

    fn apply(
        &self,
        _: LogPosition,
        [key, value]: [String; 2],
        rows: &mut SubjectRows<'_>,
    ) -> Result<Applied<Option<String>, String>, MachineError> {
        let old = rows.get(key.as_bytes())?.map(|old| String::from_utf8_lossy(&old).into_owned());
        if value.is_empty() {
            rows.delete(key.as_bytes());
        } else {
            rows.put(key.as_bytes(), value.into());
        }
        Ok(Applied { reply: old, events: vec![key] })
    }

    fn publish(&self, events: Vec<String>) {
        self.published.lock().extend(events);
    }
}

pub(crate) fn path(text: &str) -> DiskPath {
    DiskPath::new(text).expect("a plain path")
}

pub(crate) fn wal_options() -> WalOptions {
    WalOptions { segment_bytes: 1 << 20, grow_bytes: 1 << 16, reserve_bytes: 0, ..WalOptions::default() }
}

/// Log and state machine of one group on a simulated disk.
pub(crate) struct TestStorage {
    pub(crate) log: Log,
    pub(crate) log_store: LogStore,
    pub(crate) machine: StateMachine,
}

impl TestStorage {
    pub(crate) fn new(disk: Arc<dyn Disk>, engine: &dyn Engine, log: Log, blocking: Blocking) -> Self {
        let tables = Arc::new(GroupTables::new(engine.table(TableId::new(1))));
        let applier = Applier::open(GroupId(1), Arc::new(Registers::default()), tables, u64::MAX)
            .expect("the tables are readable");
        let snapshots = SnapshotStore::open(disk, path("snapshots/1"), Formats::default())
            .expect("the snapshots are readable");
        let log_store = LogStore::new(
            log.group(wal::GroupId(1)),
            Arc::new(|_| Ok(())),
            blocking.clone(),
            TaskGuards::default().task_guard(),
        )
        .expect("the vote is readable");
        let machine = StateMachine {
            applier: Arc::new(applier),
            snapshots: Arc::new(snapshots),
            writers: blocking.another(),
            blocking,
            snapshot_reserve_bytes: 0,
            task_guard: None,
        };
        Self { log, log_store, machine }
    }

    pub(crate) fn in_memory() -> Self {
        let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(1));
        let engine = MemoryEngine::new(ShardCount::new(1).expect("one shard"));
        let wal = Wal::open(Arc::clone(&disk), path("wal"), wal_options()).expect("an empty log");
        Self::new(disk, &engine, Log::inline(wal), Blocking::Inline)
    }
}
