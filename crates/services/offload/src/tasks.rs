//! The tasks of operators.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use mailstore::ports::BoxStream;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::{GroupId, StoreError};

use crate::error::OffloadError;
use crate::offloader::Offloader;
use crate::tally::{Tally, is_deposed, note};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

impl Offloader {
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
        let steps = stream::unfold((ended.boxed(), tally, false), async |(mut ended, tally, is_over)| {
            let is_over = if is_over { None } else { ended.next().await }?;
            let progress = tally.lock().clone();
            Some((Ok(progress), (ended, tally, is_over)))
        });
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
        let mut outcome = Ok(());
        let mut surveys = Vec::new();
        if matches!(task, OffloadTask::Resume | OffloadTask::TakeOver) {
            let claimed = self.take_over().await.map(|()| tally.lock().finished.extend(groups));
            return note(claimed, tally, &mut outcome).and(outcome);
        }
        let mut led = self.led_groups();
        led.retain(|group| groups.contains(group));
        // A recall only reads, so it also serves a cluster that has lost the bucket to a copy.
        let claimed = if task == OffloadTask::Recall || led.is_empty() {
            Ok(())
        } else {
            self.await_claim().await.inspect(|()| self.forget_claim_failures())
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
            let found = self.find_orphans(&finished, task == OffloadTask::DeleteOrphans, tally).await;
            if found.as_ref().is_err_and(is_deposed) {
                finished.clear();
            }
            note(found, tally, &mut outcome)?;
        }
        tally.lock().finished = finished;
        outcome
    }

    fn forget_claim_failures(&self) {
        for group in self.state.lock().groups.values_mut() {
            group.failure.take_if(|error| error.concerns_claim());
        }
    }
}
