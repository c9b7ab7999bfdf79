//! The sweep: reconciles the stored blobs with the rows, one group at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use jobs::{EARLY_RETRY, Job, JobName, Round, RoundError, Runner, Schedule};
use mailstore::{BlobId, GroupId, StoreError};
use replicas::{BackgroundJob, GroupFailures};
use tokio::time::Instant;

use crate::group_schedule::GroupSchedule;
use crate::node::Node;

/// Delay from startup to the first sweep, and interval between checks of what is due.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// Bounds of the time in which every group is swept once. Between them it is the grace period, so that a short one
/// frees space soon. The lower bound also applies while the disk is short of space.
const PERIOD_MIN: Duration = Duration::from_secs(3600);
const PERIOD_MAX: Duration = Duration::from_secs(24 * 3600);
/// After a longer pause, the other groups could not make up for their turns.
const SCHEDULE: Schedule = Schedule::new(JobName::Sweep, EARLY_RETRY, Duration::from_mins(5));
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

/// Sweeps each group in its turn, and all at once while the disk is short of space. An interrupted turn is repeated after the next start.
struct Sweeper {
    node: Node,
    /// Loaded by the first round.
    turns: Option<GroupSchedule>,
    /// The number of each group's slots when that was last compared.
    slot_counts: BTreeMap<GroupId, usize>,
    /// The groups whose sweep has failed or waits for their replica, and the blob after which it continues.
    unfinished: BTreeMap<GroupId, Option<BlobId>>,
    departed_removed: Option<Instant>,
    all_swept: Option<Instant>,
}

#[async_trait]
impl Job for Sweeper {
    async fn round(&mut self) -> Round {
        let node = self.node.clone();
        let mut failures = GroupFailures::default();
        if self.turns.is_none() {
            // The first round only notes the slots, whose departure the later ones detect.
            self.sweep_departures(&mut failures).await;
            let period = sweep_period(node.options.blob_grace);
            self.turns = Some(GroupSchedule::load(&node.store, BackgroundJob::Sweep, period).await);
            return failures.into_round(POLL_INTERVAL);
        }
        let is_due = |last: Option<Instant>| last.is_none_or(|last| last.elapsed() >= PERIOD_MIN);
        if is_due(self.departed_removed) {
            self.remove_departed(&mut failures).await;
        }
        if is_due(self.all_swept) && !node.store.content_store().space().has_room() {
            tracing::info!("the disk is short of space; sweeping all groups");
            node.reconcile_content().await;
            self.all_swept = Some(Instant::now());
        }
        for (group, after) in std::mem::take(&mut self.unfinished) {
            self.sweep(group, after, &mut failures).await;
        }
        self.sweep_departures(&mut failures).await;
        while let Some(group) = self.turns.as_mut().and_then(GroupSchedule::take_due) {
            self.sweep(group, None, &mut failures).await;
            if let Some(turns) = &self.turns {
                turns.save().await;
            }
        }
        failures.into_round(POLL_INTERVAL)
    }
}

impl Sweeper {
    /// Removes the content of groups that have left. The next round repeats that if it fails.
    async fn remove_departed(&mut self, failures: &mut GroupFailures) {
        let removed = self.node.remove_departed_groups().await;
        self.departed_removed = removed.is_ok().then(Instant::now);
        if let Err(error) = removed {
            failures.add_other(RoundError::of("the content of departed groups", error));
        }
    }

    /// Frees the space of the replicas and slots that have left since the last round.
    async fn sweep_departures(&mut self, failures: &mut GroupFailures) {
        let Some(topology) = self.node.store.replication().known_topology() else {
            return;
        };
        let groups = self.node.store.replication().groups();
        if self.slot_counts.keys().any(|group| !groups.contains(group)) {
            self.slot_counts.retain(|group, _| groups.contains(group));
            self.remove_departed(failures).await;
        }
        let current = topology.slots.counts();
        // A source keeps its rows until the move is closed.
        for group in groups.into_iter().filter(|group| !topology.is_moving_slots(*group)) {
            let count = current.get(&group).copied().unwrap_or(0);
            if self.slot_counts.insert(group, count) > Some(count) {
                tracing::info!(group = group.0, "slots have left a group; sweeping it");
                self.sweep(group, None, failures).await;
            }
        }
    }

    /// Sweeps a group's blobs after `after`. The next round continues where that fails.
    async fn sweep(&mut self, group: GroupId, mut after: Option<BlobId>, failures: &mut GroupFailures) {
        tracing::debug!(group = group.0, "sweeping a group");
        let mut report = ContentReport::default();
        let swept = self.node.sweep_group(group, &mut after, &mut report).await;
        report.log();
        if swept.is_err() && self.node.store.replication().groups().contains(&group) {
            self.unfinished.insert(group, after);
        } else {
            self.unfinished.remove(&group);
        }
        failures.note(group, swept);
    }
}

impl Node {
    pub(crate) fn spawn_sweep(&self, runner: &mut Runner) {
        let job = Sweeper {
            node: self.clone(),
            turns: None,
            slot_counts: BTreeMap::new(),
            unfinished: BTreeMap::new(),
            departed_removed: None,
            all_swept: None,
        };
        runner.spawn(SCHEDULE, job);
    }

    /// Removes content that has been unreferenced for the grace period or whose group has left the node, and fetches
    /// referenced content that is missing, in all groups at once. A group that fails is skipped.
    pub async fn reconcile_content(&self) -> ContentReport {
        if let Err(error) = self.remove_departed_groups().await {
            tracing::warn!(%error, "failed to remove content of departed groups; will retry");
        }
        let mut report = ContentReport::default();
        for group in self.store.replication().groups() {
            if let Err(error) = self.sweep_group(group, &mut None, &mut report).await {
                tracing::debug!(group = group.0, %error, "failed to sweep a group; will retry");
            }
        }
        report.log();
        report
    }

    async fn remove_departed_groups(&self) -> Result<(), StoreError> {
        let removed = self.store.replication().remove_stray_content().await;
        self.search.retain_indexes(&self.store.replication().groups()).await;
        removed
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
        self.search.sweep_extracts(group).await?;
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
        let unused_since = self.store.environment().expiry_now().before(self.options.blob_grace);
        let replication = self.store.replication();
        let named = replication.referenced_blobs(group, after, range_blobs(self.options.sweep_bytes)).await?;
        let store = self.store.clone();
        let range_end = named.range_end();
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
