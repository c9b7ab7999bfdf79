//! Takes the steps of a task, one account at a time.

use account_store::Owner;
use mailstore::ports::offload::OffloadTask;
use mailstore::{AccountId, GroupId, StoreError};
use replicas::is_not_here;

use crate::error::OffloadError;
use crate::offloader::Offloader;
use crate::plan::Source;
use crate::tally::{Tally, defer, is_deposed, note};

/// The steps that the daily run of a group still takes. One that has failed for a cause outside the account is not tried again.
struct Steps {
    deletes: bool,
    offloads: Option<Result<(), OffloadError>>,
}

impl Offloader {
    /// Works on these accounts, and leaves those that are unfinished. A failure of the bucket ends that, so that it does not leave a
    /// pending pack in every account.
    pub(crate) async fn work_in_group(
        &self,
        task: OffloadTask,
        group: GroupId,
        due: &mut Vec<AccountId>,
        tally: &Tally,
    ) -> Result<(), OffloadError> {
        let mut steps = Steps { deletes: true, offloads: None };
        let mut outcome = Ok(());
        for index in (0..due.len()).rev() {
            let owner = Owner { group, account: due[index] };
            let _turn = self.turn.lock().await;
            self.store.replication().read_barrier(group).await?;
            match self.work_in_account(task, owner, &mut steps, tally).await {
                // It has moved, or has changed since it was read.
                Err(OffloadError::Store(error)) if is_not_here(&error) => {
                    due.swap_remove(index);
                }
                Ok(true) => {
                    due.swap_remove(index);
                }
                Ok(false) => {}
                Err(error) if is_deposed(&error) => return Err(error),
                Err(error) => note(Err(error), tally, &mut outcome)?,
            }
        }
        if task == OffloadTask::Recall {
            note(self.wait_for_standby(group).await.map_err(Into::into), tally, &mut outcome)?;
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
        self.update_figures(owner.group, before, self.survey_account(task, owner).await?.0);
        worked.map_err(|error| if task == OffloadTask::Run { error } else { error.insisting(owner.account) })
    }

    async fn run_account(
        &self,
        owner: Owner,
        steps: &mut Steps,
        tally: &Tally,
    ) -> Result<bool, OffloadError> {
        let mut outcome = Ok(());
        let mut is_complete = steps.deletes;
        if steps.deletes {
            let deleted = self.clean_up(owner).await.map(|packs| tally.lock().deleted += packs);
            // Each further account would wait for the same replica.
            steps.deletes = !matches!(&deleted, Err(OffloadError::Store(error)) if !is_not_here(error));
            defer(deleted, &mut outcome)?;
        }
        defer(self.scrub(owner, self.scrub_choice(owner.account), tally).await, &mut outcome)?;
        let rules = self.rules();
        for source in self.query(owner, move |rows| rules.plan(rows)).await? {
            self.check_claim().await?;
            let bytes = source.local_bytes();
            let replaced = source.replaced();
            if matches!(source, Source::Local(..)) {
                if !matches!(steps.offloads, Some(Err(_)))
                    && let Err(error) = self.save_first(owner.group).await
                {
                    steps.offloads = Some(Err(error));
                }
                if steps.offloads.is_none() {
                    steps.offloads = Some(self.check_replicas(owner.group).await);
                }
                if steps.offloads != Some(Ok(())) {
                    is_complete = false;
                    break;
                }
            }
            let written = match source {
                Source::Local(bodies) => {
                    self.write_local(owner, bodies.into_iter().map(|(blob, _)| blob).collect()).await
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
}
