//! Verifies snapshots. Nothing else reads one until the tables or another replica need it, when it is too late for a repair.

use std::sync::Arc;

use disk::{Disk, OverlayDisk};
use wal::{Log, LogIndex};

use super::{OutgoingSnapshot, SnapshotError, SnapshotHandle, SnapshotStore};
use crate::group::snapshot_directory;
use crate::{Error, Formats, LogGap, ReplicaId};

/// A read counts as at least one page, so that a step over many small subjects is as short as any other.
const READ_BYTES_MIN: u64 = 4096;

/// How much of the log is verified at a time.
const LOG_READ_BYTES: usize = 1024 * 1024;

/// The snapshot of a running replica, whichever is the current one.
#[derive(Clone)]
pub struct ReplicaSnapshot(pub(crate) Arc<SnapshotStore>);

/// A verification of one snapshot, in steps. The snapshot's files are kept until it is dropped.
pub struct SnapshotCheck {
    store: Arc<SnapshotStore>,
    /// `None` before the first step.
    reader: Option<OutgoingSnapshot>,
}

/// The outcome of one step of a [`SnapshotCheck`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckStep {
    /// This many bytes are intact, and there are more.
    Read(u64),
    /// The last bytes are intact too, or the replica has stopped.
    Finished(u64),
    /// The snapshot is damaged, and the replica will write it again.
    Damaged,
}

impl ReplicaSnapshot {
    /// Prepares a verification.
    #[must_use]
    pub fn check(&self) -> SnapshotCheck {
        SnapshotCheck { store: Arc::clone(&self.0), reader: None }
    }

    /// Has the replica replace it with a complete snapshot of the tables.
    pub fn mark_damaged(&self) {
        self.0.mark_damaged();
    }

    /// Returns whether the snapshot is known to be damaged, and has not been replaced yet.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.0.is_damaged()
    }
}

impl SnapshotCheck {
    /// Verifies about `bytes_max` bytes. Blocks.
    ///
    /// # Errors
    /// Fails for a cause other than damage, such as a lack of file descriptors. The check must then begin again.
    pub fn step(&mut self, bytes_max: u64) -> Result<CheckStep, SnapshotError> {
        match self.read(bytes_max) {
            // The files of a replica that has left are removed.
            Err(_) if self.store.is_closed() => Ok(CheckStep::Finished(0)),
            Err(error) if self.store.report_failed_read(&error) => Ok(CheckStep::Damaged),
            read => read,
        }
    }

    fn read(&mut self, bytes_max: u64) -> Result<CheckStep, SnapshotError> {
        let reader = match &mut self.reader {
            Some(reader) => reader,
            none => {
                let Some(stored) = self.store.reopen_current()? else {
                    return Ok(CheckStep::Finished(0));
                };
                let snapshot = SnapshotHandle::published(Arc::clone(&self.store), stored);
                none.insert(OutgoingSnapshot::new(snapshot))
            }
        };
        let mut bytes = 0;
        while bytes < bytes_max {
            let Some((read, _)) = reader.read()? else {
                return Ok(CheckStep::Finished(bytes));
            };
            bytes += READ_BYTES_MIN.max(read.len() as u64);
        }
        Ok(CheckStep::Read(bytes))
    }
}

/// Checks that a stopped replica could rebuild its tables: its snapshot is intact, and its log continues that and is intact too.
/// Nothing may discard tables without this check. Changes nothing, and blocks.
pub fn verify_snapshot(
    disk: Arc<dyn Disk>,
    log: &Log,
    formats: Formats,
    replica: ReplicaId,
) -> Result<(), Error> {
    let disk = Arc::new(OverlayDisk::new(disk));
    let store = Arc::new(SnapshotStore::open(disk, snapshot_directory(replica)?, formats)?);
    let log = log.group(wal::GroupId(replica.0));
    let purged = log.state()?.purged;
    if let Some(error) = store.manifest_damage.clone().or(store.missing_file(purged.is_some())?) {
        return Err(error.into());
    }
    let snapshot_end = store.position().map_or(0, |last| last.index + 1);
    if let Some(gap) = LogGap::between(snapshot_end, purged.map_or(0, |last| last.index.0 + 1)) {
        return Err(Error::LogGap(gap));
    }
    ReplicaSnapshot(store).check().read(u64::MAX)?;
    let mut next = LogIndex(snapshot_end);
    while let Some(last) = log.read(next..LogIndex(u64::MAX), LOG_READ_BYTES)?.pop() {
        next = last.position.index.next();
    }
    Ok(())
}
