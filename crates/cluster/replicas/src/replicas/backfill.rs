//! Backfills blobs that a replica's rows reference but that are missing locally.
//!
//! Rows reach a replica through the log and snapshots, but blobs do not: a new replica has none, and a voter misses
//! uploads that a quorum stored while it was down or slow. So every replica scans its rows and fetches missing blobs
//! from the other replicas. A new replica is only promoted when nothing is missing, since a voter is expected to have
//! every referenced blob. A blob that no replica has does not delay a promotion.

mod fetch;
mod positions;
mod scan;
mod siblings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consensus::{Group, LogPosition, MailMachine, ReplicaId};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use jobs::{JobName, Runner, Schedule};
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Replicas;
use super::stable_reads::catching_up;
use crate::rounds::GroupFailures;
use fetch::BatchPermits;
use positions::Positions;
use throttle::Backoff;

/// Maximum number of groups that one background task works on at once.
const GROUPS_MAX: usize = 4;
/// Interval between checks for missing blobs.
const FILL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay before the accounts with unfetchable blobs are checked again, since they may no longer reference them.
const RESCAN_BACKOFF: Backoff = Backoff::new(FILL_INTERVAL, Duration::from_secs(600));
/// The pause after a full scan for the accounts of blobs that were reported missing: a multiple of its duration, within
/// bounds. Until the next scan a reported blob counts as missing, although it may have been expunged or offloaded.
const OWNER_SEARCH_PAUSE_FACTOR: u32 = 100;
const OWNER_SEARCH_PAUSE_MIN: Duration = Duration::from_secs(10);
const OWNER_SEARCH_PAUSE_MAX: Duration = Duration::from_secs(600);
/// After this many passes that fetched nothing, readiness stops waiting for the missing blobs.
const FAILED_PASSES_MAX: u32 = 3;

/// The backfill state of each group.
#[derive(Default)]
pub(super) struct Backfills {
    groups: Mutex<BTreeMap<GroupId, Arc<tokio::sync::Mutex<Backfill>>>>,
    /// The last result for each group, readable while a backfill holds the group's lock.
    seen: Mutex<BTreeMap<GroupId, BackfillResult>>,
    positions: Positions,
    batches: BatchPermits,
    /// Ends the running fetches, which may be waiting for a lost site.
    interruption: tokio::sync::Notify,
}

#[derive(Clone, Copy)]
struct BackfillResult {
    replica: ReplicaId,
    /// Blobs that are missing or lost.
    lacking: usize,
    /// Every fetchable blob referenced up to this log index is present.
    complete_index: Option<u64>,
}

/// The backfill state of one group.
#[derive(Default)]
pub(super) struct Backfill {
    /// The replica whose rows were scanned.
    replica: ReplicaId,
    /// The rows have been scanned up to this entry.
    checked: Option<LogPosition>,
    /// Referenced blobs that are missing here and that another replica may have.
    missing: BTreeSet<BlobId>,
    /// Referenced blobs that no replica has.
    lost: BTreeSet<BlobId>,
    /// Blobs that an account of the group still referenced after no replica had them. Any other may have been
    /// expunged meanwhile, or belong to a moving slot.
    still_needed: BTreeSet<BlobId>,
    /// The accounts that reference missing or lost blobs.
    owners: BTreeSet<AccountId>,
    /// Missing or lost blobs that were reported, and whose accounts are not known yet.
    unowned: BTreeSet<BlobId>,
    /// The earliest time of the next full scan for those accounts.
    owner_search: Option<Instant>,
    /// Whether accounts were skipped since the last full scan, because their slots were moving.
    has_skipped: bool,
    /// When the `owners` are scanned again after a failed fetch, and how often that has been planned.
    rescan: Option<Instant>,
    rescans: u32,
    /// Whether the next scan includes the `owners`.
    is_recheck_due: bool,
    /// Consecutive passes that fetched nothing, and when the next one is due.
    failed_passes: u32,
    retry: Option<Instant>,
}

/// The backfill progress of a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct BackfillProgress {
    pub(super) checked: Option<u64>,
    pub(super) missing: usize,
}

impl Backfills {
    fn of(&self, group: GroupId) -> Arc<tokio::sync::Mutex<Backfill>> {
        Arc::clone(self.groups.lock().entry(group).or_default())
    }

    /// Drops the state of a group that no longer has a local replica.
    pub(super) fn forget(&self, group: GroupId) {
        self.groups.lock().remove(&group);
        self.seen.lock().remove(&group);
        self.positions.forget(group);
    }

    fn publish(&self, group: GroupId, fill: &Backfill) {
        let is_complete = fill.missing.is_empty() || fill.failed_passes >= FAILED_PASSES_MAX;
        let complete_index = if is_complete { fill.filled().checked } else { None };
        let seen = BackfillResult {
            replica: fill.replica,
            lacking: fill.missing.len() + fill.lost.len(),
            complete_index: complete_index.or_else(|| self.complete_index(group, fill.replica)),
        };
        self.seen.lock().insert(group, seen);
    }

    fn seen(&self, group: GroupId, replica: ReplicaId) -> Option<BackfillResult> {
        let seen = self.seen.lock().get(&group).copied();
        seen.filter(|seen| seen.replica == replica)
    }

    /// Returns the last known number of missing blobs, or `None` before the first scan.
    pub(super) fn lacking(&self, group: GroupId, replica: ReplicaId) -> Option<usize> {
        self.seen(group, replica).map(|seen| seen.lacking)
    }

    /// Returns the log index up to which a replica has all fetchable blobs.
    pub(super) fn complete_index(&self, group: GroupId, replica: ReplicaId) -> Option<u64> {
        self.seen(group, replica)?.complete_index
    }
}

impl Backfill {
    /// Resets the state if it belongs to a different replica.
    fn reset_for(&mut self, replica: ReplicaId) {
        if self.replica != replica {
            *self = Self { replica, ..Self::default() };
        }
    }

    /// Schedules a scan of the accounts with unfetchable blobs, with backoff.
    fn plan_rescan(&mut self, now: Instant) {
        if self.missing.is_empty() && self.lost.is_empty() {
            self.rescan = None;
            self.rescans = 0;
        } else if self.rescan.is_none() {
            self.rescan = Some(now + RESCAN_BACKOFF.pause(self.rescans));
            self.rescans = self.rescans.saturating_add(1);
        }
    }

    fn rescan_if_due(&mut self, now: Instant) {
        if self.rescan.take_if(|due| *due <= now).is_some() {
            self.is_recheck_due = self.unowned.is_empty();
        }
    }

    /// Clears what a scan that includes all `owners` is about to replace.
    fn forget_missing(&mut self) {
        self.missing.clear();
        self.lost.clear();
        self.owners.clear();
        self.unowned.clear();
        self.is_recheck_due = false;
    }

    /// Counts reported blobs as missing, and drops the records of blobs that have been fetched. Returns whether a full
    /// scan is due: only that shows which accounts reference a reported blob, and whether others were lost with it.
    fn accept_reports(&mut self, reported: BTreeSet<BlobId>, now: Instant) -> bool {
        for blob in reported {
            if !self.lost.contains(&blob) && self.missing.insert(blob) {
                self.unowned.insert(blob);
            }
        }
        self.unowned.retain(|blob| self.missing.contains(blob) || self.lost.contains(blob));
        if self.missing.is_empty() && self.lost.is_empty() {
            self.owners.clear();
        }
        !self.unowned.is_empty() && self.owner_search.is_none_or(|due| due <= now)
    }

    fn filled(&self) -> BackfillProgress {
        BackfillProgress { checked: self.checked.map(|checked| checked.index), missing: self.missing.len() }
    }
}

impl Replicas {
    /// Scans the rows changed since the last call and fetches their missing blobs. Cancel-safe: fetched blobs are kept.
    ///
    /// # Errors
    /// [`StoreError::NotLeader`] when the group has no local replica, [`StoreError::Unavailable`] while a snapshot is being
    /// installed.
    pub(super) async fn fill(&self, id: GroupId) -> Result<BackfillProgress, StoreError> {
        let fill = self.inner.fills.of(id);
        let mut fill = fill.lock().await;
        let group = self.group(id)?;
        self.count(&group, &mut fill).await?;
        self.await_supplier(id, &fill).await;
        self.fetch(id, &mut fill).await;
        self.inner.fills.publish(id, &fill);
        Ok(fill.filled())
    }

    /// Returns a group's backfill progress without doing any work. The scan position is unknown while a backfill is
    /// running.
    pub(super) fn filled(&self, id: GroupId) -> Result<BackfillProgress, StoreError> {
        let replica = self.group(id)?.replica();
        let fill = self.inner.fills.of(id);
        let Ok(mut fill) = fill.try_lock() else {
            return Ok(BackfillProgress {
                checked: None,
                missing: self.inner.fills.lacking(id, replica).unwrap_or(0),
            });
        };
        fill.reset_for(replica);
        Ok(fill.filled())
    }

    /// Updates the count of missing blobs without fetching any.
    async fn count(&self, group: &Arc<Group<MailMachine>>, fill: &mut Backfill) -> Result<(), StoreError> {
        let id = group.id();
        let positions = &self.inner.fills.positions;
        fill.reset_for(group.replica());
        if fill.checked.is_none() {
            let applied = self.stable_rows(group).await?.applied;
            // After a power loss, the newest entries are applied only once there is a leader.
            if positions.is_pending(id, applied.index, group.status().last_index) {
                return Err(catching_up());
            }
            positions.resume(id, fill, applied);
        }
        fill.rescan_if_due(Instant::now());
        self.scan(group, fill).await?;
        if fill.accept_reports(self.inner.content.take_reported_missing(id), Instant::now()) {
            fill.checked = None;
            positions.forget(id);
            let began = Instant::now();
            self.scan(group, fill).await?;
            let pause = began.elapsed() * OWNER_SEARCH_PAUSE_FACTOR;
            fill.owner_search =
                Some(Instant::now() + pause.clamp(OWNER_SEARCH_PAUSE_MIN, OWNER_SEARCH_PAUSE_MAX));
        }
        positions.update(id, fill);
        self.inner.fills.publish(group.id(), fill);
        Ok(())
    }

    /// Backfills learners and standbys until `stop` is cancelled. Interrupted work is redone after the next start.
    pub fn fill_learners(&self, stop: CancellationToken) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut runner = Runner::new(&self.inner.jobs);
            self.spawn_for_each_replica(&mut runner, JobName::LearnerBackfill, Self::fill_learner);
            tokio::join!(runner.run(stop.clone()), stop.run_until_cancelled(self.keep_standbys()));
        })
    }

    /// Counts and fetches the missing blobs of voters until `stop` is cancelled. The two run concurrently, so that a
    /// long transfer for one group does not hide what another one lacks. Also saves how far all replicas were checked.
    pub fn fill_voters(&self, stop: CancellationToken) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut runner = Runner::new(&self.inner.jobs);
            self.spawn_for_each_replica(&mut runner, JobName::BodyCheck, Self::count_for_voter);
            self.spawn_for_each_replica(&mut runner, JobName::VoterBackfill, Self::fetch_for_voter);
            tokio::join!(runner.run(stop.clone()), stop.run_until_cancelled(self.keep_positions_saved()));
            self.save_positions().await;
        })
    }

    async fn fill_learner(self, group: Arc<Group<MailMachine>>) -> Result<(), StoreError> {
        if !group.votes() && !self.is_standby(group.id()) {
            self.fill(group.id()).await?;
        }
        Ok(())
    }

    async fn count_for_voter(self, group: Arc<Group<MailMachine>>) -> Result<(), StoreError> {
        let fill = self.inner.fills.of(group.id());
        // A running backfill updates the count itself.
        if let Ok(mut fill) = fill.try_lock()
            && group.votes()
        {
            self.count(&group, &mut fill).await?;
        }
        Ok(())
    }

    async fn fetch_for_voter(self, group: Arc<Group<MailMachine>>) -> Result<(), StoreError> {
        let lacking = self.inner.fills.lacking(group.id(), group.replica());
        if !group.votes() || lacking.unwrap_or(0) == 0 || self.disk_at_reserve() {
            return Ok(());
        }
        let fill = self.inner.fills.of(group.id());
        let mut fill = fill.lock().await;
        if fill.retry.is_none_or(|due| due <= Instant::now()) {
            self.fetch(group.id(), &mut fill).await;
            self.inner.fills.publish(group.id(), &fill);
        }
        Ok(())
    }

    /// Starts a job that runs `work` for each mail replica every [`FILL_INTERVAL`].
    fn spawn_for_each_replica<F>(
        &self,
        runner: &mut Runner,
        name: JobName,
        work: fn(Self, Arc<Group<MailMachine>>) -> F,
    ) where
        F: Future<Output = Result<(), StoreError>> + Send + 'static,
    {
        let replicas = self.clone();
        // One group that fails must not slow the others down.
        runner.spawn(Schedule::new(name, FILL_INTERVAL, FILL_INTERVAL), move || {
            let replicas = replicas.clone();
            let began = Instant::now();
            let groups = stream::iter(replicas.inner.groups.all()).map(move |group| {
                let id = group.id();
                work(replicas.clone(), group).map(move |result| (id, result))
            });
            let results = groups.buffer_unordered(GROUPS_MAX).collect::<Vec<_>>();
            results.map(move |results| {
                let mut failures = GroupFailures::default();
                for (id, result) in results {
                    failures.note(id, result);
                }
                failures.into_round(FILL_INTERVAL.saturating_sub(began.elapsed()))
            })
        });
    }
}
