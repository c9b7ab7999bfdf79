//! Saving the last committed entries when this node stops leading a group, or shuts down.
//!
//! The next leader saves the same entries from its own log, but it may be shutting down too or have purged them. Segments
//! that overlap are harmless.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use mailstore::GroupId;
use tokio::runtime::Handle;

use crate::agent::{BackupAgent, GroupBackup};
use crate::health::Failures;
use crate::scheduler::CONCURRENT_GROUPS_MAX;

/// The outcome of a flush.
enum Flushed {
    /// All entries that this replica has applied are saved.
    Complete,
    /// The group still lacks a run, its first or the one after a slot move.
    NeedsRun,
}

impl BackupAgent {
    /// Saves the committed entries that are not in the backup yet, for at most `timeout`.
    pub(crate) async fn flush(self: &Arc<Self>, timeout: Duration) {
        let agent = Arc::clone(self);
        let runtime = Handle::current();
        let flushing = tokio::task::spawn_blocking(move || runtime.block_on(agent.flush_within(timeout)));
        if let Err(error) = flushing.await {
            tracing::error!(%error, "failed to flush backups");
        }
    }

    async fn flush_within(&self, timeout: Duration) {
        let mut unsaved = self.tracked_groups();
        let groups: Vec<GroupId> = unsaved.keys().copied().collect();
        let flushing = async {
            self.flush_groups(&mut unsaved).await;
            let reconcile = |id| self.reconcile_after_handover(id);
            stream::iter(groups).for_each_concurrent(CONCURRENT_GROUPS_MAX, reconcile).await;
        };
        if tokio::time::timeout(timeout, flushing).await.is_err() {
            tracing::warn!(?timeout, "timed out flushing backups");
        }
        if unsaved.is_empty() {
            tracing::info!("all committed changes are in the backup");
        } else {
            let groups: Vec<u32> = unsaved.keys().map(|id| id.0).collect();
            tracing::warn!(
                ?groups,
                "stopping with changes that are not in the backup; the next leader saves them"
            );
        }
    }

    /// Removes each group from `unsaved` once it is saved.
    async fn flush_groups(&self, unsaved: &mut BTreeMap<GroupId, Arc<GroupBackup>>) {
        let flushes = stream::iter(unsaved.clone()).map(|(id, group)| async move {
            let flushed = self.flush_entries(id, &group).await;
            (id, group, flushed)
        });
        let mut flushes = flushes.buffer_unordered(CONCURRENT_GROUPS_MAX);
        let mut needing_run = Vec::new();
        while let Some((id, group, flushed)) = flushes.next().await {
            match flushed {
                Ok(Flushed::Complete) => {
                    unsaved.remove(&id);
                }
                Ok(Flushed::NeedsRun) => needing_run.push((id, group)),
                Err(error) => tracing::warn!(group = id.0, %error, "failed to flush the backup of a group"),
            }
        }
        // Runs come last, since one may take all the remaining time. Only a leader makes them.
        needing_run.retain(|(id, _)| self.store.replication().leads(*id));
        for (id, group) in needing_run {
            let flushing = async {
                self.save_accounts_of(id, &group).await?;
                self.flush_entries(id, &group).await
            };
            match flushing.await {
                Ok(Flushed::Complete) => {
                    unsaved.remove(&id);
                }
                Ok(Flushed::NeedsRun) => {}
                Err(error) => tracing::warn!(group = id.0, %error, "failed to flush the backup of a group"),
            }
        }
    }

    /// Saves the entries of a group now. Fails with a clause unless the backup is complete then.
    pub(crate) async fn catch_up(self: &Arc<Self>, id: GroupId) -> Result<(), String> {
        let failed = |cause: &dyn std::fmt::Display| format!("the backup of group {} failed: {cause}", id.0);
        let group = self.group(id, self.store.steady_now());
        let agent = Arc::clone(self);
        let runtime = Handle::current();
        // On a thread of its own, it also ends if the caller is cancelled.
        let flushing = async move {
            let flushed = agent.flush_entries(id, &group).await?;
            if let Some(archive) = group.archive.lock().await.as_mut() {
                group.record_lacking_bodies(archive);
            }
            backup::Result::Ok(flushed)
        };
        let flushed = self.catch_ups.run_blocking(move || runtime.block_on(flushing)).await;
        match flushed.map_err(|error| failed(&error))?.map_err(|error| failed(&error))? {
            Flushed::Complete => self.outage().map_or(Ok(()), Err),
            Flushed::NeedsRun => Err("the first backup is unfinished; run `facteur backup`".to_owned()),
        }
    }

    /// Saves the rest of a group that this node no longer leads, in one attempt, and forgets the group.
    pub(crate) async fn hand_off_backup(&self, id: GroupId, group: &GroupBackup) {
        *group.failures.lock() = Failures::default();
        if let Err(error) = self.flush_entries(id, group).await {
            tracing::info!(group = id.0, %error, "failed to flush the backup of a group; its new leader continues");
        }
        self.reconcile_after_handover(id).await;
        if !self.store.replication().leads(id) {
            self.groups.lock().remove(&id);
        }
    }

    /// Repairs what this node's last writes may have undone of the next leader's manifest.
    async fn reconcile_after_handover(&self, id: GroupId) {
        let reconciling = async {
            let files = self.writable_repository().await?.group(id);
            files.reconcile_manifest(&self.options.retention, self.store.steady_now()).await
        };
        if let Err(error) = reconciling.await {
            tracing::info!(group = id.0, %error, "failed to reconcile the backup manifest; the group's next run does so");
        }
    }

    async fn flush_entries(&self, id: GroupId, group: &GroupBackup) -> backup::Result<Flushed> {
        let source = self.source(id);
        let mut archive = group.archive.lock().await;
        let archive = match &mut *archive {
            Some(archive) => archive,
            none => none.insert(self.open_archive(id, group).await?),
        };
        loop {
            archive.take(&source).await?;
            // Entries are useless without a run. This also keeps a former leader from starting a timeline.
            if !archive.has_run() {
                return Ok(Flushed::NeedsRun);
            }
            // Only a full buffer is due regardless of time, and only then can more entries be left in the log.
            let is_full = archive.is_due(self.store.steady_now(), Duration::MAX);
            let written = archive.write(&source).await?;
            self.counters.lock().written_bytes += written;
            if !is_full {
                return Ok(archive.last_run().map_or(Flushed::NeedsRun, |_| Flushed::Complete));
            }
        }
    }
}
