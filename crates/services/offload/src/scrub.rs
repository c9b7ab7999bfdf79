//! Finds missing and damaged objects, and replaces their packs with the help of the backup.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use account_store::Owner;
use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use jobs::{Job, JobName, Round, Runner, Schedule};
use mailstore::offload::{PackCommand, PackId, PackState};
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::GroupFailures;
use throttle::DiskJob;
use tokio::time::Instant;

use crate::error::OffloadError;
use crate::offloader::Offloader;
use crate::options::OffloadTimes;
use crate::plan::live_packs;
use crate::tally::Tally;

/// Interval between checks for packs that readers could not use.
const SUSPECT_INTERVAL: Duration = Duration::from_secs(30);
const LEADERSHIP_POLL_INTERVAL: Duration = Duration::from_secs(1);
const DAMAGE: Schedule =
    Schedule::new(JobName::OffloadDamage, LEADERSHIP_POLL_INTERVAL, LEADERSHIP_POLL_INTERVAL);

/// The backup, which holds every body whether or not it is offloaded.
pub trait SavedBodies: Send + Sync + 'static {
    /// Returns whether another cluster with this one's ID uses the backup, or may. The bucket is then that cluster's too.
    fn may_be_copy(&self) -> bool;

    /// Waits while the backup is still finding that out, as it does after a start.
    fn await_copy_check(&self) -> BoxFuture<'_, ()>;

    /// Saves all that a group which this node leads has applied. Fails with a clause that says why it has no working backup.
    fn catch_up(&self, group: GroupId) -> BoxFuture<'_, Result<(), String>>;

    /// Reads bodies of an account back, and saves those again that it lacks. Returns the ones that it still lacks.
    fn secure<'a>(
        &'a self,
        owner: Owner,
        blobs: &'a [BlobId],
    ) -> BoxFuture<'a, Result<Vec<BlobId>, StoreError>>;

    /// Returns bodies of an account as they were stored; `None` for those that it lacks.
    fn bodies<'a>(
        &'a self,
        owner: Owner,
        blobs: &'a [BlobId],
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>, StoreError>>;
}

/// Returns whether a run at this time scrubs a pack. The random end of its ID gives it one run in each period, so no state is needed.
pub fn is_due(id: PackId, now: Timestamp, times: OffloadTimes) -> bool {
    let pause = times.run_pause.as_millis().max(1);
    let runs = (times.scrub_period.as_millis() / pause).max(1);
    u128::from_be_bytes(id.0) % runs == u128::from(now.0) / pause % runs
}

impl Offloader {
    /// Verifies some packs of an account, and replaces the damaged ones. That includes damage to a dead body, which the account may
    /// reference again at any time.
    pub(crate) async fn scrub(
        &self,
        owner: Owner,
        is_chosen: impl Fn(PackId) -> bool + Send + 'static,
        tally: &Tally,
    ) -> Result<(), OffloadError> {
        let mut outcome = Ok(());
        let account = owner.account;
        let (chosen, all) =
            self.query(owner, move |rows| Ok((live_packs(rows, &is_chosen)?, read::packs(rows)?))).await?;
        let is_live = |id| all.iter().any(|pack| pack.id == id && matches!(pack.state, PackState::Live(_)));
        self.forget_damage(account, |id| !is_live(id));
        for (pack, _) in chosen {
            self.check_claim().await?;
            let id = pack.id;
            let frames = self.read_frames(owner.account, id, &pack.contents).await?;
            tally.lock().verified += 1;
            if self.is_intact(id, &pack.contents, frames).await? {
                self.record_damage(account, id, false).await?;
                continue;
            }
            tracing::error!(%account, pack = %id, "an object of offloaded mail is missing or damaged; repairing it");
            match self.rewrite(owner, vec![pack], tally).await {
                Ok(()) => tally.lock().repaired += 1,
                Err(error) => {
                    self.record_damage(account, id, true).await?;
                    if !matches!(error, OffloadError::Damaged(..)) {
                        return Err(error);
                    }
                    tally.lock().fail(error.to_string());
                    outcome = Err(error);
                }
            }
        }
        outcome
    }

    /// Records the result of a verification, in the pack's row too, so that it outlasts this leader.
    pub(crate) async fn record_damage(
        &self,
        account: AccountId,
        id: PackId,
        is_damaged: bool,
    ) -> Result<(), StoreError> {
        if is_damaged {
            self.state.lock().damaged.insert((account, id));
        } else {
            self.state.lock().damaged.remove(&(account, id));
        };
        let row = self.query(self.store.owner(account), move |rows| read::pack(rows, id));
        if row.await?.is_some_and(|row| row.is_damaged != is_damaged) {
            self.change(account, PackCommand::Report { id, is_damaged }).await?;
        }
        Ok(())
    }

    pub(crate) fn spawn_scrub(self: &Arc<Self>, runner: &mut Runner) {
        let damage = RecordedDamage { offloader: Arc::clone(self), known: BTreeSet::new() };
        runner.spawn(DAMAGE, damage);
        let interval = SUSPECT_INTERVAL.min(self.retry_interval());
        let suspects = Suspects { offloader: Arc::clone(self), interval, tried: BTreeMap::new() };
        runner.spawn(
            Schedule::new(JobName::OffloadRepairs, interval, interval).starting_after(interval),
            suspects,
        );
    }

    async fn read_damage(&self, group: GroupId) -> Result<(), StoreError> {
        let replication = self.store.replication();
        let mut damaged = Vec::new();
        let has_damage = |rows: &dyn ReadRows| Ok(read::packs(rows)?.iter().any(|pack| pack.is_damaged));
        replication.read_barrier(group).await?;
        for account in self.store.walk(group, DiskJob::LeaderScan).accounts_where(has_damage).await? {
            let packs = self.query(Owner { group, account }, read::packs).await?.into_iter();
            damaged.extend(packs.filter(|pack| pack.is_damaged).map(|pack| (account, pack.id)));
        }
        let known = &mut self.state.lock().damaged;
        // Another leader may have repaired what this one remembers.
        known.retain(|(account, _)| self.store.group_of(*account) != group);
        known.extend(damaged);
        Ok(())
    }

    pub(crate) fn forget_damage(&self, account: AccountId, is_over: impl Fn(PackId) -> bool) {
        for id in self.damaged_packs(account).filter(|id| is_over(*id)) {
            self.state.lock().damaged.remove(&(account, id));
        }
    }
}

/// Learns the recorded damage of each group as soon as this node leads it.
struct RecordedDamage {
    offloader: Arc<Offloader>,
    known: BTreeSet<GroupId>,
}

#[async_trait]
impl Job for RecordedDamage {
    async fn round(&mut self) -> Round {
        let led = self.offloader.led_groups();
        self.known.retain(|group| led.contains(group));
        let mut failures = GroupFailures::default();
        for group in led {
            if !self.known.contains(&group) {
                let read = self.offloader.read_damage(group).await;
                if read.is_ok() {
                    self.known.insert(group);
                }
                failures.note(group, read);
            }
        }
        failures.into_round(LEADERSHIP_POLL_INTERVAL)
    }
}

/// Scrubs the packs that readers could not use. One that is not repaired comes back with its next reader.
struct Suspects {
    offloader: Arc<Offloader>,
    interval: Duration,
    tried: BTreeMap<PackId, Instant>,
}

#[async_trait]
impl Job for Suspects {
    async fn round(&mut self) -> Round {
        let offloader = &self.offloader;
        self.tried.retain(|_, at| at.elapsed() < offloader.retry_interval());
        let mut failures = GroupFailures::default();
        for (account, suspect) in offloader.store.take_suspect_packs() {
            // A failed repair makes its pack a suspect again, as does each reader of a lost body.
            if self.tried.contains_key(&suspect) {
                continue;
            }
            self.tried.insert(suspect, Instant::now());
            let group = offloader.store.group_of(account);
            let _turn = offloader.turn.lock().await;
            if offloader.store.replication().leads(group)
                && let Err(error) = offloader
                    .scrub(Owner { group, account }, move |id| id == suspect, &Tally::default())
                    .await
            {
                tracing::error!(%account, pack = %suspect, %error, "failed to verify or repair offloaded mail");
                failures.add(group, error);
            }
        }
        failures.into_round(self.interval)
    }
}
