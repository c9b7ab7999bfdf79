//! Writes a replica's snapshots, and guards the purges that rely on them.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use openraft::storage::RaftSnapshotBuilder;
use throttle::Backoff;

use super::{Snapshot, StateMachine};
use crate::snapshot::{SnapshotBuild, SnapshotHandle, StoredSnapshot};
use crate::task_guard::TaskGuard;
use crate::types::{LogId, TypeConfig};
use crate::{Blocking, Error, Result};

/// The pause before a deferred snapshot is tried again.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(300));

/// Steps of a build in one call on a thread pool. Most subjects are small, and take less time than waking a thread.
const STEPS_PER_CALL: usize = 64;

impl RaftSnapshotBuilder<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotHandle;

    /// Any error is fatal to openraft, so this waits for a transient condition to pass. The log grows meanwhile.
    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let mut failures = 0;
        loop {
            let pause = BACKOFF.pause(failures);
            match (self.write_snapshot(self.snapshot_reserve_bytes).await, &self.task_guard) {
                (Ok(stored), _) => return Ok(self.published(stored)),
                (Err(Error::Snapshot(error)), Some(task_guard)) if error.is_retryable() => {
                    tracing::warn!(
                        group = self.applier.group.0,
                        error = &error as &dyn std::error::Error,
                        ?pause,
                        "failed to write a snapshot; deferring it"
                    );
                    let paused = task_guard.unless_stopped(tokio::time::sleep(pause).map(Ok));
                    paused.await.map_err(io::Error::other)?;
                }
                (Err(error), _) => return Err(self.applier.fail(error)),
            }
            failures += 1;
        }
    }
}

impl StateMachine {
    /// Writes a snapshot of the tables, unless that leaves fewer than `reserve_bytes` free.
    pub(crate) async fn write_snapshot(&self, reserve_bytes: u64) -> Result<Arc<StoredSnapshot>> {
        let store = Arc::clone(&self.snapshots);
        let applier = Arc::clone(&self.applier);
        applier.snapshot_begins();
        let begin = move || -> Result<_> {
            store.check_space(reserve_bytes)?;
            let build = SnapshotBuild::begin(store, applier.share_tables())?;
            // A replica that starts from the snapshot does not replay the entries that it covers.
            applier.sync_blobs()?;
            Ok(build)
        };
        let mut build = self.writers.run(begin).await??;
        let steps = match self.writers {
            Blocking::Inline => 1,
            Blocking::Threads(..) => STEPS_PER_CALL,
        };
        loop {
            // An abandoned snapshot build must not delay shutdown.
            self.task_guard.as_ref().map_or(Ok(()), TaskGuard::check)?;
            let step = move || {
                let ended = (0..steps).find_map(|_| build.step(reserve_bytes).transpose());
                ended.transpose().map(|stored| (build, stored))
            };
            let (rest, stored) = self.writers.run(step).await??;
            if let Some(stored) = stored {
                let at = stored.state.last;
                let bytes = rest.written_bytes();
                let reused_bytes = rest.reused_bytes();
                tracing::debug!(group = self.applier.group.0, ?at, bytes, reused_bytes, "wrote a snapshot");
                self.applier.record_snapshot_bytes(bytes + reused_bytes);
                return Ok(stored);
            }
            build = rest;
            // Applying entries takes priority over the snapshot.
            tokio::task::yield_now().await;
        }
    }

    /// Checks that the snapshot covers the entries up to `upto`, and makes their inline blobs durable. Blocks.
    pub(crate) fn prepare_purge(&self, upto: LogId) -> Result<()> {
        if Some(upto) > self.snapshots.position() {
            let detail = format!("refusing to purge entry {}, which no snapshot covers", upto.index);
            return Err(Error::Failed { detail });
        }
        Ok(self.applier.sync_blobs()?)
    }
}
