//! openraft's state machine: applies committed entries to the tables.

mod apply;
mod batch;
mod snapshotting;

use std::io;
use std::sync::Arc;

use futures::{FutureExt, Stream, StreamExt};
use openraft::OptionalSend;
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};

use crate::log_store::prefetch::{self, size};
use crate::snapshot::{SnapshotHandle, SnapshotStore, StoredSnapshot};
use crate::task_guard::TaskGuard;
use crate::types::{Entry, LogId, Outcome, SnapshotMeta, StoredMembership, TypeConfig};
use crate::{Blocking, CallCost};
pub(crate) use apply::Applier;
pub(crate) use batch::ErasedMachine;

/// Maximum number of entries applied in one batch.
const BATCH_ENTRIES_MAX: usize = 512;

/// A batch is closed when its entries hold about this many bytes.
const BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum number of cheap entries applied inline on the async task. Together they take about as long as receiving one
/// message.
const INLINE_ENTRIES_MAX: usize = 8;

pub(crate) type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotHandle>;

/// The state machine of one group.
#[derive(Clone)]
pub(crate) struct StateMachine {
    pub(crate) applier: Arc<Applier>,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) blocking: Blocking,
    /// The pool for calls that may wait for a sync. A hung disk fills it, and must not keep reads waiting too.
    pub(crate) writers: Blocking,
    /// A routine snapshot is deferred while the disk has fewer free bytes.
    pub(crate) snapshot_reserve_bytes: u64,
    /// Set in openraft's clones, but not in the one that the group keeps.
    pub(crate) task_guard: Option<TaskGuard>,
}

impl StateMachine {
    /// Returns a clone for openraft, which shutdown waits for.
    pub(crate) fn with_task_guard(&self, task_guard: TaskGuard) -> Self {
        Self { task_guard: Some(task_guard), ..self.clone() }
    }

    /// Returns a published snapshot of this replica for openraft.
    fn published(&self, stored: Arc<StoredSnapshot>) -> Snapshot {
        with_meta(SnapshotHandle::published(Arc::clone(&self.snapshots), stored))
    }

    /// Applies entries as one batch and then replies to their proposers.
    async fn apply_batch(&self, batch: Vec<EntryResponder<TypeConfig>>) -> io::Result<()> {
        let (entries, responders): (Vec<Entry>, Vec<Option<ApplyResponder<TypeConfig>>>) =
            batch.into_iter().unzip();
        let entries = prefetch::complete(entries).await?;
        let outcomes = self.apply_entries(entries).await.map_err(|error| self.applier.fail(error))?;
        for (responder, outcome) in responders.into_iter().zip(outcomes) {
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    /// Applies a few cheap entries inline, unless they would wait for the disk, and all others on the pool.
    async fn apply_entries(&self, entries: Vec<Entry>) -> crate::Result<Vec<Outcome>> {
        let applier = Arc::clone(&self.applier);
        let outcomes = if entries.len() > INLINE_ENTRIES_MAX {
            self.writers.run(move || applier.decode(entries)?.apply(&applier, CallCost::Long)).await??
        } else {
            let mut decoded = applier.decode(entries)?;
            let cost = decoded.cost();
            let attempt = move || (decoded.apply(&applier, cost), decoded, applier);
            match self.writers.run_as(cost, attempt).await? {
                (Ok(None), mut decoded, applier) => {
                    self.writers.run(move || decoded.apply(&applier, CallCost::Long)).await??
                }
                (applied, ..) => applied?,
            }
        };
        Ok(outcomes.expect("invariant: a long call may wait"))
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotHandle;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let state = self.applier.state();
        Ok((state.last, state.membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(batch) = next_batch(&mut entries).await? {
            self.apply_batch(batch).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, _: &SnapshotMeta, data: SnapshotHandle) -> io::Result<()> {
        // Make the snapshot current first. Recovery from any later crash finds it, along with tables that report
        // nothing as applied.
        let applier = Arc::clone(&self.applier);
        let snapshots = Arc::clone(&self.snapshots);
        let load = move || applier.load(&snapshots, &*data.adopt(&snapshots)?);
        let loaded = self.writers.run(load).await;
        loaded.and_then(|loaded| loaded).map_err(|error| self.applier.fail(error))
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.snapshots.current().map(|stored| self.published(stored)))
    }
}

/// Adds openraft's snapshot metadata.
pub(crate) fn with_meta(snapshot: SnapshotHandle) -> Snapshot {
    let state = &snapshot.stored.state;
    let meta = SnapshotMeta { last_log_id: state.last, last_membership: state.membership.clone() };
    Snapshot { meta, snapshot }
}

/// Waits for one entry and batches it with those that are already available.
async fn next_batch<S>(entries: &mut S) -> io::Result<Option<Vec<EntryResponder<TypeConfig>>>>
where
    S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin,
{
    let Some(first) = entries.next().await.transpose()? else {
        return Ok(None);
    };
    let mut bytes = size(&first.0);
    let mut batch = vec![first];
    while batch.len() < BATCH_ENTRIES_MAX && bytes < BATCH_BYTES_MAX {
        let Some(Some(next)) = entries.next().now_or_never() else {
            break;
        };
        let next = next?;
        bytes += size(&next.0);
        batch.push(next);
    }
    Ok(Some(batch))
}
