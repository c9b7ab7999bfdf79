//! Runs openraft's storage test suite against this crate's log and state machine.

use std::io;
use std::sync::Arc;

use disk::{Disk, RealDisk};
use futures::{Stream, TryStreamExt, stream};
use kv::{BootId, ShardCount, SledEngine, SledOptions};
use openraft::StorageError;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;
use wal::{Log, Wal};

use crate::Blocking;
use crate::log_store::LogStore;
use crate::snapshot::SnapshotHandle;
use crate::state_machine::{Snapshot, StateMachine};
use crate::testing::{TestStorage, path, wal_options};
use crate::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig};

/// Builds the storage under test. It is one type, so that the suite is compiled once.
enum Storage {
    /// Everything simulated and in memory.
    InMemory,
    /// A real directory, sled, a writer thread and a pool.
    OnDisk,
}

/// The suite leaves out indexes when it applies entries, which the state machine accepts only if it is told to skip them.
struct SkippingMachine(StateMachine);

impl RaftStateMachine<TypeConfig> for SkippingMachine {
    type SnapshotData = SnapshotHandle;
    type SnapshotBuilder = StateMachine;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        self.0.applied_state().await
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + openraft::OptionalSend,
    {
        while let Some(entry) = entries.try_next().await? {
            let id = entry.0.log_id;
            let previous = id.index.checked_sub(1).map(|index| LogId::new(id.leader_id, index));
            self.0.applier.skip_to(previous).map_err(io::Error::other)?;
            self.0.apply(stream::iter([Ok(entry)])).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> StateMachine {
        self.0.get_snapshot_builder().await
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, data: SnapshotHandle) -> io::Result<()> {
        self.0.install_snapshot(meta, data).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.0.get_current_snapshot().await
    }
}

/// What must outlive a test.
type Resources = (Log, Option<TempDir>);

impl StoreBuilder<TypeConfig, LogStore, SkippingMachine, Resources> for Storage {
    async fn build(&self) -> Result<(Resources, LogStore, SkippingMachine), StorageError<TypeConfig>> {
        let directory = matches!(self, Self::OnDisk).then(|| TempDir::new().expect("a temporary directory"));
        let storage = directory.as_ref().map_or_else(TestStorage::in_memory, on_disk);
        Ok(((storage.log, directory), storage.log_store, SkippingMachine(storage.machine)))
    }
}

fn on_disk(directory: &TempDir) -> TestStorage {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(&directory.path().join("disk")).expect("a disk"));
    let options = SledOptions {
        directory: directory.path().join("tables"),
        shards: ShardCount::new(1).expect("one shard"),
        cache_bytes_per_shard: 1 << 20,
        flush_interval: None,
        boot_id: BootId::new("boot"),
    };
    let engine = SledEngine::open(options).expect("an empty engine");
    let wal = Wal::open(Arc::clone(&disk), path("wal"), wal_options()).expect("an empty log");
    let log = Log::spawn(wal).expect("a writer");
    TestStorage::new(disk, &engine, log, Blocking::threads(4))
}

#[tokio::test(start_paused = true)]
async fn openraft_suite_passes_in_memory() {
    Suite::test_all(Storage::InMemory).await.expect("the suite passes");
}

#[tokio::test(start_paused = true)]
async fn openraft_suite_passes_on_sled_and_a_real_disk() {
    Suite::test_all(Storage::OnDisk).await.expect("the suite passes");
}
