//! Tracks what a replica has applied, why it failed, and when its next snapshot is due.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kv::Batch;
use mailstore::GroupId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::batch::{DecodedBatch, ErasedMachine};
use crate::Error;
use crate::machine::MachineError;
use crate::snapshot::{self, SnapshotStore, StoredSnapshot};
use crate::tables::{self, AppliedState, GroupTables};
use crate::types::{Entry, LogId};

/// Applies one group's entries and tracks the applied position.
pub(crate) struct Applier {
    pub(super) group: GroupId,
    machine: Arc<dyn ErasedMachine>,
    tables: Arc<GroupTables>,
    state: Mutex<AppliedState>,
    failure: Mutex<Option<Error>>,
    failed: Notify,
    snapshot_due: SnapshotDue,
}

/// Counts the bytes that a restart would replay, and signals when a snapshot is due.
struct SnapshotDue {
    bytes_min: u64,
    bytes_due: AtomicU64,
    bytes: AtomicU64,
    notify: Notify,
}

/// Estimated size of an entry that was applied before the restart.
const ENTRY_BYTES_GUESS: u64 = 320;

/// Maximum factor by which large snapshots raise the configured threshold.
const SNAPSHOT_DELAY_FACTOR_MAX: u64 = 16;

impl Applier {
    /// Reads the applied state from the tables.
    pub(crate) fn open(
        group: GroupId,
        machine: Arc<dyn ErasedMachine>,
        tables: Arc<GroupTables>,
        snapshot_bytes: u64,
    ) -> Result<Self, Error> {
        let state = tables.applied()?;
        let snapshot_due = SnapshotDue {
            bytes_min: snapshot_bytes,
            bytes_due: AtomicU64::new(snapshot_bytes),
            bytes: AtomicU64::new(0),
            notify: Notify::new(),
        };
        Ok(Self {
            group,
            machine,
            tables,
            state: Mutex::new(state),
            failure: Mutex::default(),
            failed: Notify::new(),
            snapshot_due,
        })
    }

    pub(crate) fn tables(&self) -> &GroupTables {
        &self.tables
    }

    pub(crate) fn share_tables(&self) -> Arc<GroupTables> {
        Arc::clone(&self.tables)
    }

    pub(crate) fn state(&self) -> AppliedState {
        self.state.lock().clone()
    }

    /// Returns the last applied entry.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.state.lock().last
    }

    /// Replaces the tables with a snapshot.
    pub(crate) fn load(&self, store: &SnapshotStore, stored: &StoredSnapshot) -> Result<(), Error> {
        tracing::debug!(group = self.group.0, at = ?stored.state.last, "loading a snapshot");
        snapshot::load(store, stored, &self.tables)?;
        *self.state.lock() = stored.state.clone();
        Ok(())
    }

    /// Records entries as applied without applying them; see [`crate::GapPolicy::Skip`].
    pub(crate) fn skip_to(&self, last: Option<LogId>) -> Result<(), Error> {
        self.commit(Batch::new(), AppliedState { last, ..self.state() }, 0)
    }

    /// Records an error as the cause of the replica's failure and converts it for openraft.
    pub(crate) fn fail(&self, error: Error) -> io::Error {
        self.failure.lock().get_or_insert_with(|| error.clone());
        self.failed.notify_one();
        io::Error::other(error)
    }

    /// Waits for a failure that openraft may not have noticed, such as that of a read.
    pub(crate) async fn failed(&self) -> Error {
        loop {
            if let Some(error) = self.failure() {
                return error;
            }
            self.failed.notified().await;
        }
    }

    /// Returns why the replica stopped, if its tables or snapshot are the reason.
    pub(crate) fn failure(&self) -> Option<Error> {
        self.failure.lock().clone()
    }

    /// Accounts for the entries since the newest snapshot at startup, so that a frequently restarted process still
    /// writes snapshots.
    pub(crate) fn count_snapshot_lag(&self, snapshot: Option<LogId>) {
        let applied = self.state().last.map_or(0, |id| id.index);
        let behind = applied.saturating_sub(snapshot.map_or(0, |id| id.index));
        self.snapshot_due.count(behind.saturating_mul(ENTRY_BYTES_GUESS));
    }

    pub(crate) fn snapshot_begins(&self) {
        self.snapshot_due.bytes.store(0, Ordering::Relaxed);
    }

    /// Sets the threshold for the next snapshot. A large snapshot raises it, so that a few large, busy accounts are not
    /// read repeatedly to purge a little log.
    pub(crate) fn record_snapshot_bytes(&self, bytes: u64) {
        let due = &self.snapshot_due;
        let bytes_max = due.bytes_min.saturating_mul(SNAPSHOT_DELAY_FACTOR_MAX);
        due.bytes_due.store((bytes / 2).clamp(due.bytes_min, bytes_max), Ordering::Relaxed);
    }

    /// Waits until a snapshot is due.
    pub(crate) async fn snapshot_due(&self) {
        self.snapshot_due.notify.notified().await;
    }

    /// Decodes committed entries, to be applied as one batch.
    pub(crate) fn decode(&self, entries: Vec<Entry>) -> Result<Box<dyn DecodedBatch>, Error> {
        Arc::clone(&self.machine).decode(entries)
    }

    /// Commits the row changes of a batch together with the new applied state. `log_bytes` counts towards the next
    /// snapshot.
    pub(super) fn commit(&self, mut rows: Batch, state: AppliedState, log_bytes: u64) -> Result<(), Error> {
        tables::put_applied(&mut rows, &state);
        self.tables.commit(&rows)?;
        *self.state.lock() = state;
        self.snapshot_due.count(log_bytes);
        Ok(())
    }

    /// Restores any missing inline blobs of applied entries.
    pub(crate) fn restore_blobs(&self, entries: &[Entry]) -> Result<(), Error> {
        Ok(self.machine.restore_missing_blobs(self.group, entries)?)
    }

    /// Makes the inline blobs of all applied entries durable.
    pub(crate) fn sync_blobs(&self) -> Result<(), MachineError> {
        self.machine.sync_stored_blobs()
    }
}

impl SnapshotDue {
    fn count(&self, bytes: u64) {
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if before.saturating_add(bytes) >= self.bytes_due.load(Ordering::Relaxed) {
            self.notify.notify_one();
        }
    }
}
