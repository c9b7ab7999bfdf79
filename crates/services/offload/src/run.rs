//! The daily run over the groups that a node leads, and the tasks of operators.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use mailstore::offload::{PackCommand, PackId};
use mailstore::ports::BoxStream;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use parking_lot::Mutex;
use replicas::is_not_here;

use crate::error::OffloadError;
use crate::offloader::{Offloader, Owner};
use crate::plan::Source;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between checks whether the cache must give way to mail.
const TRIM_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of entries that prune an account's expunged records in one run.
const PRUNING_ENTRIES_MAX: usize = 256;

/// The progress of a run, which another future reports.
pub(crate) type Tally = Mutex<OffloadProgress>;

/// The steps that the daily run of a group still takes. One that has failed for a cause outside the account is not tried again.
struct Steps {
    deletes: bool,
    offloads: Option<Result<(), OffloadError>>,
}

impl Offloader {
    /// Keeps the claim to the bucket, and runs on schedule. Never returns, and is cancel-safe.
    pub async fn maintain(&self) {
        let runs = async {
            loop {
                tokio::time::sleep(self.options.times.claim_interval / 12).await;
                self.run_due_groups().await;
            }
        };
        tokio::join!(
            self.keep_claim(),
            self.scrub_suspects(),
            self.recall_damage(),
            self.keep_room(),
            self.store.read_ahead(),
            self.age_cache(),
            self.trim_cache(),
            runs
        );
    }

    /// Runs a task in those of the groups that this node leads, and streams its progress. Dropping the stream ends it.
    pub fn start(
        self: Arc<Self>,
        task: OffloadTask,
        groups: Vec<GroupId>,
    ) -> BoxStream<Result<OffloadProgress, StoreError>> {
        let tally = Arc::new(Tally::default());
        let shared = Arc::clone(&tally);
        // The failures are in the progress.
        let work = Box::pin(async move { drop(self.work(task, &groups, &shared).await) });
        let ticks = stream::unfold((), async |()| {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            Some((false, ()))
        });
        let ended = stream::select(ticks, stream::once(work).map(|()| true));
        let steps = stream::unfold(
            (ended.boxed(), tally, false),
            async |(mut ended, tally, is_over)| {
                let is_over = if is_over { None } else { ended.next().await }?;
                let progress = tally.lock().clone();
                Some((Ok(progress), (ended, tally, is_over)))
            },
        );
        steps.boxed()
    }

    /// Runs a task in all groups that this node leads.
    ///
    /// # Errors
    /// The last failure.
    pub async fn run(&self, task: OffloadTask) -> Result<OffloadProgress, OffloadError> {
        let tally = Tally::default();
        self.work(task, &self.led_groups(), &tally).await?;
        Ok(tally.into_inner())
    }

    async fn work(&self, task: OffloadTask, groups: &[GroupId], tally: &Tally) -> Result<(), OffloadError> {
        let (mut outcome, mut surveys) = (Ok(()), Vec::new());
        if matches!(task, OffloadTask::Resume | OffloadTask::TakeOver) {
            let claimed = self
                .take_over()
                .await
                .map(|()| tally.lock().finished.extend(groups));
            return note(claimed, tally, &mut outcome).and(outcome);
        }
        let mut led = self.led_groups();
        led.retain(|group| self.is_finalized() && groups.contains(group));
        // A recall only reads, so it also serves a cluster that has lost the bucket to a copy.
        let claimed = match task == OffloadTask::Recall || led.is_empty() {
            true => Ok(()),
            false => self
                .await_claim()
                .await
                .inspect(|()| self.forget_claim_failures()),
        };
        for group in led {
            match self.survey(task, group).await {
                Ok(survey) => {
                    tally.lock().bytes_total += match task {
                        OffloadTask::Run => survey.figures.backlog_bytes,
                        _ => survey.figures.bytes,
                    };
                    surveys.push((group, survey.due));
                }
                Err(error) => note(Err(error.into()), tally, &mut outcome)?,
            }
        }
        let mut finished = Vec::new();
        for (group, mut due) in surveys {
            let worked = match claimed.clone() {
                Ok(()) => self.work_in_group(task, group, &mut due, tally).await,
                failed => failed,
            };
            if !worked.as_ref().is_err_and(is_deposed) {
                finished.push(group);
            }
            if task == OffloadTask::Run {
                self.record_run(group, due, &worked);
            }
            note(worked, tally, &mut outcome)?;
        }
        if matches!(task, OffloadTask::Verify | OffloadTask::DeleteOrphans) && !finished.is_empty() {
            let found = self
                .find_orphans(&finished, task == OffloadTask::DeleteOrphans, tally)
                .await;
            if found.as_ref().is_err_and(is_deposed) {
                finished.clear();
            }
            note(found, tally, &mut outcome)?;
        }
        tally.lock().finished = finished;
        outcome
    }

    /// Scans the groups whose day has come, and works on the accounts that are left.
    async fn run_due_groups(&self) {
        let (led, now) = (self.led_groups(), self.store.steady_now());
        // As the scrub counts them, so that no day's share of the packs is skipped.
        let day = |time: Timestamp| u128::from(time.0) / self.options.times.run_pause.as_millis().max(1);
        self.state.lock().groups.retain(|group, _| led.contains(group));
        for group in led.iter().filter(|_| self.is_finalized()) {
            let scanned = self
                .state
                .lock()
                .groups
                .get(group)
                .and_then(|state| state.scanned);
            if scanned.map(day) != Some(day(now)) {
                let (due, outcome) = match self.survey(OffloadTask::Run, *group).await {
                    Ok(survey) => (survey.due, Ok(())),
                    Err(error) => (Vec::new(), Err(error.into())),
                };
                let mut state = self.state.lock();
                let state = state.groups.entry(*group).or_default();
                (state.scanned, state.due, state.retry_at) = (outcome.is_ok().then_some(now), due, now);
                state.failure = outcome.err().filter(|error| !is_deposed(error));
            }
        }
        let tally = Tally::default();
        for group in led {
            let due = self
                .state
                .lock()
                .groups
                .get(&group)
                .filter(|state| state.retry_at <= now)
                .map(|state| state.due.clone());
            if let Some(mut due) = due.filter(|due| !due.is_empty()) {
                let worked = self
                    .work_in_group(OffloadTask::Run, group, &mut due, &tally)
                    .await;
                if let Some(error) = worked.as_ref().err().filter(|error| !is_deposed(error)) {
                    tracing::warn!(group = group.0, %error, "failed to offload old mail; will retry");
                }
                self.record_run(group, due, &worked);
            }
        }
        let OffloadProgress {
            offloaded,
            retired,
            deleted,
            ..
        } = tally.into_inner();
        if offloaded + retired + deleted > 0 {
            tracing::info!(offloaded, retired, deleted, "maintained the packs of old mail");
        }
    }

    fn record_run(&self, group: GroupId, due: Vec<AccountId>, outcome: &Result<(), OffloadError>) {
        let (mut state, now) = (self.state.lock(), self.store.steady_now());
        let failure = outcome.clone().err().filter(|error| !is_deposed(error));
        state.failures += u64::from(failure.is_some());
        let group = state.groups.entry(group).or_default();
        // An attempt may build a pack, and leave it pending.
        let is_costly = matches!(failure, Some(OffloadError::Damaged(..) | OffloadError::Bucket(_)));
        group.retry_at = if is_costly {
            now.after(self.options.times.claim_interval)
        } else {
            now
        };
        // Without an account to repeat, only another scan ends the failure.
        group.scanned = group.scanned.filter(|_| failure.is_none() || !due.is_empty());
        (group.due, group.failure) = (due, failure);
    }

    fn forget_claim_failures(&self) {
        for group in self.state.lock().groups.values_mut() {
            group.failure.take_if(|error| error.concerns_claim());
        }
    }

    /// Works on these accounts, and leaves those that are unfinished. A failure of the bucket ends that, so that it does not leave a
    /// pending pack in every account.
    async fn work_in_group(
        &self,
        task: OffloadTask,
        group: GroupId,
        due: &mut Vec<AccountId>,
        tally: &Tally,
    ) -> Result<(), OffloadError> {
        let (mut steps, mut outcome) = (
            Steps {
                deletes: true,
                offloads: None,
            },
            Ok(()),
        );
        for index in (0..due.len()).rev() {
            let (owner, _turn) = ((group, due[index]), self.turn.lock().await);
            self.store.replication().read_barrier(group).await?;
            match self.work_in_account(task, owner, &mut steps, tally).await {
                // It has moved, or has changed since it was read.
                Err(OffloadError::Store(error)) if is_not_here(&error) => drop(due.swap_remove(index)),
                Ok(true) => drop(due.swap_remove(index)),
                Ok(false) => {}
                Err(error) if is_deposed(&error) => return Err(error),
                Err(error) => note(Err(error), tally, &mut outcome)?,
            }
        }
        outcome.and(steps.offloads.unwrap_or(Ok(())))
    }

    /// Returns whether no step was left out.
    async fn work_in_account(
        &self,
        task: OffloadTask,
        owner: Owner,
        steps: &mut Steps,
        tally: &Tally,
    ) -> Result<bool, OffloadError> {
        let (before, _) = self.survey_account(task, owner).await?;
        let worked = match task {
            OffloadTask::Run => self.run_account(owner, steps, tally).await,
            OffloadTask::Recall => self.recall_account(owner, tally).await.map(|()| true),
            _ => {
                let scrubbed = self.scrub(owner, |_| true, tally).await;
                tally.lock().bytes_done += before.bytes;
                scrubbed.map(|()| true)
            }
        };
        self.update_figures(owner.0, before, self.survey_account(task, owner).await?.0);
        worked.map_err(|error| {
            if task == OffloadTask::Run {
                error
            } else {
                error.insisting(owner.1)
            }
        })
    }

    async fn run_account(
        &self,
        owner: Owner,
        steps: &mut Steps,
        tally: &Tally,
    ) -> Result<bool, OffloadError> {
        let (mut outcome, mut is_complete) = (Ok(()), steps.deletes);
        if steps.deletes {
            let deleted = self
                .clean_up(owner)
                .await
                .map(|packs| tally.lock().deleted += packs);
            // Each further account would wait for the same replica.
            steps.deletes = !matches!(&deleted, Err(OffloadError::Store(error)) if !is_not_here(error));
            defer(deleted, &mut outcome)?;
        }
        self.prune_expunged(owner).await?;
        defer(
            self.scrub(owner, self.scrub_choice(owner.1), tally).await,
            &mut outcome,
        )?;
        let rules = self.rules();
        for source in self.query(owner, move |rows| rules.plan(rows)).await? {
            self.check_claim().await?;
            let (bytes, replaced) = (source.local_bytes(), source.replaced());
            if matches!(source, Source::Local(..)) {
                if !matches!(steps.offloads, Some(Err(_)))
                    && let Err(error) = self.save_first(owner.0).await
                {
                    steps.offloads = Some(Err(error));
                }
                if steps.offloads.is_none() {
                    steps.offloads = Some(self.check_replicas(owner.0).await);
                }
                if steps.offloads != Some(Ok(())) {
                    is_complete = false;
                    break;
                }
            }
            let written = match source {
                Source::Local(bodies) => {
                    self.write_local(owner, bodies.into_iter().map(|(blob, _)| blob).collect())
                        .await
                }
                Source::Packs(packs) => self.rewrite(owner, packs, tally).await.map(|()| 0),
            };
            let written = written.map(|bodies| {
                let mut tally = tally.lock();
                tally.offloaded += bodies;
                tally.retired += replaced;
                tally.bytes_done += bytes;
            });
            match written {
                Err(error @ OffloadError::Damaged(..)) => outcome = Err(error),
                // A rewrite frees no disk, so it must not keep the account's other mail there.
                Err(OffloadError::Store(StoreError::NoSpace)) if replaced > 0 => is_complete = false,
                written => written?,
            }
        }
        outcome.map(|()| is_complete)
    }

    /// Ends the retention of expunged messages in an idle account with packs. Any entry does that, so one without effect serves.
    async fn prune_expunged(&self, owner: Owner) -> Result<(), StoreError> {
        let now = self.store.steady_now();
        let is_due = move |rows: &dyn ReadRows| {
            Ok(read::pack_counters(rows)?.newest > 0 && read::has_stale_expunged(rows, now)?)
        };
        for _ in 0..PRUNING_ENTRIES_MAX {
            if !self.query(owner, is_due).await? {
                break;
            }
            self.change(owner.1, PackCommand::Forget(PackId([0; 16]))).await?;
        }
        Ok(())
    }

    /// Keeps the cache off a disk that mail has nearly filled. Never returns.
    async fn trim_cache(&self) {
        loop {
            tokio::time::sleep(TRIM_INTERVAL).await;
            let store = self.store.clone();
            let trim = move || store.content_store().trim_cache();
            if let Err(error) = self.store.content_pool().run(trim).await.flatten() {
                tracing::debug!(%error, "failed to trim the cache of offloaded mail; will retry");
            }
        }
    }

    /// Drops cached bodies within two intervals, so that deleted mail does not stay on the nodes. Never returns.
    async fn age_cache(&self) {
        let mut pause = self.options.times.claim_interval;
        loop {
            tokio::time::sleep(pause).await;
            let store = self.store.clone();
            let aged = self
                .store
                .content_pool()
                .run(move || store.content_store().age_cache());
            if let Err(error) = aged.await.flatten() {
                tracing::warn!(%error, "failed to age the cache of offloaded mail");
            }
            pause = self.options.times.run_pause;
        }
    }
}

/// Reports a failure, unless another leader will do the work. Fails if no other account can succeed.
fn note(
    result: Result<(), OffloadError>,
    tally: &Tally,
    outcome: &mut Result<(), OffloadError>,
) -> Result<(), OffloadError> {
    match result {
        Err(error) if is_deposed(&error) => Ok(()),
        result => defer(
            result.inspect_err(|error| tally.lock().fail(error.to_string())),
            outcome,
        ),
    }
}

fn is_deposed(error: &OffloadError) -> bool {
    matches!(error, OffloadError::Store(StoreError::NotLeader { .. }))
}

/// Keeps a failure that concerns one account in `outcome`, and returns any other.
fn defer(
    result: Result<(), OffloadError>,
    outcome: &mut Result<(), OffloadError>,
) -> Result<(), OffloadError> {
    match result {
        Err(error) if error.is_local() => {
            *outcome = Err(error);
            Ok(())
        }
        result => result,
    }
}
