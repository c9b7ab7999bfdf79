//! The background jobs, and the daily run over the groups that a node leads.

use std::time::Duration;

use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId};

use crate::error::OffloadError;
use crate::offloader::Offloader;
use crate::tally::{Tally, is_deposed};

/// Pause before a group that waits for its backup or for a node is tried again. Its failure is reported until then.
const PAUSED_RETRY_DELAY: Duration = Duration::from_secs(15);

impl Offloader {
    /// Keeps the claim to the bucket, and runs on schedule. Never returns, and is cancel-safe.
    pub async fn maintain(&self) {
        let runs = async {
            loop {
                let _ =
                    tokio::time::timeout(self.options.times.claim_interval / 12, self.until_paused()).await;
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

    async fn until_paused(&self) {
        loop {
            tokio::time::sleep(PAUSED_RETRY_DELAY).await;
            if self
                .state
                .lock()
                .groups
                .values()
                .any(|group| matches!(group.failure, Some(OffloadError::Paused(_))))
            {
                return;
            }
        }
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

    pub(crate) fn record_run(&self, group: GroupId, due: Vec<AccountId>, outcome: &Result<(), OffloadError>) {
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
}
