//! The sweep: reconciles the stored blobs with the rows, one group at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use mailstore::{BlobId, GroupId, StoreError};
use replicas::BackgroundJob;
use tokio::time::Instant;

use crate::group_schedule::GroupSchedule;
use crate::node::Node;

/// Delay from startup to the first sweep, interval between checks of what is due, and pause after a failure.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// Bounds of the time in which every group is swept once. Between them it is the grace period, so that a short one
/// frees space soon. The lower bound also applies while the disk is short of space.
const PERIOD_MIN: Duration = Duration::from_secs(3600);
const PERIOD_MAX: Duration = Duration::from_secs(24 * 3600);
/// Attempts at a group in one turn.
const ATTEMPTS_MAX: usize = 5;
/// The blob ids that a sweep holds at once even with the smallest memory budget. They take 16 MB.
const RANGE_BLOBS_MIN: usize = 500_000;

/// Returns the time in which every group is swept once.
pub(crate) fn sweep_period(grace: Duration) -> Duration {
    grace.clamp(PERIOD_MIN, PERIOD_MAX)
}

/// Returns the size of a range of blobs. A group's rows are read once for each.
fn range_blobs(memory_bytes: usize) -> usize {
    (memory_bytes / size_of::<BlobId>()).max(RANGE_BLOBS_MIN)
}

/// The result of a content reconciliation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ContentReport {
    /// Unreferenced blobs that were removed.
    pub removed: u64,
    /// Blobs that were missing or damaged here and were fetched from another replica.
    pub fetched: u64,
    /// Blobs that are missing here and that no replica could provide.
    pub missing: u64,
}

impl ContentReport {
    fn log(self) {
        if self != Self::default() {
            tracing::info!(
                removed = self.removed,
                fetched = self.fetched,
                missing = self.missing,
                "reconciled stored content with the mailboxes"
            );
        }
    }
}

impl Node {
    /// Sweeps each group in its turn, and all at once while the disk is short of space. Never returns; an interrupted
    /// turn is repeated after the next start.
    pub(crate) async fn sweep_in_turns(&self) {
        let mut slot_counts = BTreeMap::new();
        self.sweep_departures(&mut slot_counts).await;
        tokio::time::sleep(POLL_INTERVAL).await;
        let period = sweep_period(self.options.blob_grace);
        let mut schedule = GroupSchedule::load(&self.store, BackgroundJob::Sweep, period).await;
        let is_due = |last: Option<Instant>| last.is_none_or(|last| last.elapsed() >= PERIOD_MIN);
        let (mut departed_removed, mut all_swept) = (None, None);
        loop {
            if is_due(departed_removed) {
                self.remove_departed_groups().await;
                departed_removed = Some(Instant::now());
            }
            if is_due(all_swept) && !self.store.content_store().usage().has_room() {
                tracing::info!("the disk is short of space; sweeping all groups");
                self.reconcile_content().await;
                all_swept = Some(Instant::now());
            }
            self.sweep_departures(&mut slot_counts).await;
            while let Some(group) = schedule.take_due() {
                self.sweep_with_retries(group).await;
                schedule.save().await;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Frees the space of the replicas and slots that have left since `slot_counts` was last updated here.
    async fn sweep_departures(&self, slot_counts: &mut BTreeMap<GroupId, usize>) {
        let Some(topology) = self.store.replication().known_topology() else {
            return;
        };
        let groups = self.store.replication().groups();
        if slot_counts.keys().any(|group| !groups.contains(group)) {
            slot_counts.retain(|group, _| groups.contains(group));
            self.remove_departed_groups().await;
        }
        let current = topology.slots.counts();
        // A source keeps its rows until the move is closed.
        for group in groups
            .into_iter()
            .filter(|group| !topology.is_moving_slots(*group))
        {
            let count = current.get(&group).copied().unwrap_or(0);
            if slot_counts.insert(group, count) > Some(count) {
                tracing::info!(group = group.0, "slots have left a group; sweeping it");
                self.sweep_with_retries(group).await;
            }
        }
    }

    /// Removes content that has been unreferenced for the grace period or whose group has left the node, and fetches
    /// referenced content that is missing, in all groups at once. A group that fails is skipped.
    pub async fn reconcile_content(&self) -> ContentReport {
        self.remove_departed_groups().await;
        let mut report = ContentReport::default();
        for group in self.store.replication().groups() {
            if let Err(error) = self.sweep_group(group, &mut None, &mut report).await {
                tracing::debug!(group = group.0, %error, "failed to sweep a group; will retry");
            }
        }
        report.log();
        report
    }

    async fn remove_departed_groups(&self) {
        if let Err(error) = self.store.replication().remove_stray_content().await {
            tracing::warn!(%error, "failed to remove content of departed groups; will retry");
        }
        self.search
            .retain_indexes(&self.store.replication().groups())
            .await;
    }

    async fn sweep_with_retries(&self, group: GroupId) {
        tracing::debug!(group = group.0, "sweeping a group");
        let (mut after, mut report) = (None, ContentReport::default());
        for attempt in 1..=ATTEMPTS_MAX {
            match self.sweep_group(group, &mut after, &mut report).await {
                Ok(()) => break,
                Err(error) if attempt == ATTEMPTS_MAX => tracing::warn!(
                    group = group.0, %error,
                    "failed to sweep a group; its unreferenced content stays until its next turn"
                ),
                Err(error) => {
                    tracing::debug!(group = group.0, %error, "failed to sweep a group; will retry");
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            }
        }
        report.log();
    }

    /// Sweeps the blobs after `after`, which advances with each range that is complete.
    async fn sweep_group(
        &self,
        group: GroupId,
        after: &mut Option<BlobId>,
        report: &mut ContentReport,
    ) -> Result<(), StoreError> {
        while let Some(last) = self.sweep_range(group, *after, report).await? {
            *after = Some(last);
        }
        self.search.compact_index(group).await
    }

    /// Returns the blob after which the next range starts, if there is one.
    async fn sweep_range(
        &self,
        group: GroupId,
        after: Option<BlobId>,
        report: &mut ContentReport,
    ) -> Result<Option<BlobId>, StoreError> {
        // Taken before the rows are read: they do not reference content stored after this time.
        let unused_since = self
            .store
            .environment()
            .expiry_now()
            .before(self.options.blob_grace);
        let replication = self.store.replication();
        let named = replication
            .referenced_blobs(group, after, range_blobs(self.options.sweep_bytes))
            .await?;
        let (store, range_end) = (self.store.clone(), named.range_end());
        let reconcile = move || store.content_store().reconcile(group, &named, unused_since);
        let found = self.store.content_pool().run(reconcile).await??;
        report.removed += found.removed;
        for blob in found.missing {
            match self.store.content_store().repair(group, blob).await {
                Ok(()) => report.fetched += 1,
                Err(error) => {
                    tracing::error!(group = group.0, %blob, %error, "content is missing and could not be fetched");
                    report.missing += 1;
                }
            }
        }
        Ok(range_end)
    }
}
