//! Corrects the dates that a wrong clock has given to deleted mail, Trash and Junk. An early date would shorten a message's retention, and
//! a late one would delay the expiry of all that follow it.
//!
//! A node scans each group that it leads after a step of the clock, and once after its start, since a reboot may have corrected the clock.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use consensus::CallCost;
use mailstore::command::{Command, Subject};
use mailstore::limits::CLOCK_ERROR_MAX;
use mailstore::time::Timestamp;
use mailstore::undelete::UndeleteCommand;
use mailstore::{GroupId, StoreError};
use mailstore_engine::read;
use tokio::time::{Instant, sleep};
use topology::FeatureLevel;

use crate::expiry::{FIRST_SCAN_DELAY, PAGE_ACCOUNTS, PAUSE};
use crate::node::Node;

const POLL_INTERVAL: Duration = Duration::from_secs(5);

impl Node {
    /// Never returns; cancel-safe.
    pub(crate) async fn keep_dates_right(&self) {
        let started = Instant::now();
        let mut scanned = BTreeMap::new();
        loop {
            sleep(POLL_INTERVAL).await;
            let step = self.store.environment().clock_step();
            if self.store.feature_level() < FeatureLevel::REMEDIES
                || (step.is_none() && started.elapsed() < FIRST_SCAN_DELAY)
            {
                continue;
            }
            for group in self.store.replication().groups() {
                if self.store.replication().leads(group) && scanned.get(&group) != Some(&step) {
                    match self.redate_group(group).await {
                        Ok(()) => drop(scanned.insert(group, step)),
                        Err(error) => {
                            tracing::debug!(group = group.0, %error, "failed to check the dates of deleted mail; retrying")
                        }
                    }
                }
            }
        }
    }

    /// Returns the dates that are known to be wrong, and their replacement.
    fn wrong_dates(&self) -> (RangeInclusive<Timestamp>, Timestamp) {
        let now = self.store.steady_now();
        match self.store.environment().clock_step() {
            Some(step) if step.is_forward() => (step.since..=step.from.after(CLOCK_ERROR_MAX), step.to),
            _ => (now.after(CLOCK_ERROR_MAX)..=Timestamp(u64::MAX), now),
        }
    }

    async fn redate_group(&self, group: GroupId) -> Result<(), StoreError> {
        let mut after = None;
        loop {
            let accounts = self
                .store
                .replication()
                .accounts(group, after, PAGE_ACCOUNTS)
                .await?;
            for &account in &accounts {
                let subject = Subject::Account(account);
                let (wrong, to) = self.wrong_dates();
                let redate = Command::Undelete(UndeleteCommand::Redate {
                    wrong: wrong.clone(),
                    to,
                });
                let is_due = self
                    .store
                    .query_local(CallCost::Long, group, subject.clone(), move |rows| {
                        Ok(read::has_misdated_mail(rows, &wrong)?)
                    });
                // An account that has moved away or is damaged must not hold up the others.
                if is_due.await == Ok(true) {
                    tracing::info!(%account, "correcting the dates that a wrong clock has given to deleted mail, Trash and Junk");
                    self.store.propose_for(subject, None, redate).await?;
                }
            }
            if accounts.len() < PAGE_ACCOUNTS {
                return Ok(());
            }
            after = accounts.last().copied();
            sleep(PAUSE).await;
        }
    }
}
