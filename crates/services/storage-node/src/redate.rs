//! Corrects the dates that a wrong clock has given to deleted mail, Trash, Junk, queued mail and removed accounts. An early date would
//! shorten their retention, and a late one would delay the expiry of all that follow it.
//!
//! A node scans each group that it leads after a step of the clock, and once after its start, since a reboot may have corrected the clock.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use account_store::{Owner, WalkFailure};
use async_trait::async_trait;
use consensus::CallCost;
use jobs::{EARLY_RETRY, Job, JobName, Round, Runner, Schedule};
use mailstore::command::{Command, Subject};
use mailstore::limits::CLOCK_ERROR_MAX;
use mailstore::time::{ClockStep, Timestamp};
use mailstore::undelete::UndeleteCommand;
use mailstore::{GroupId, StoreError};
use mailstore_engine::read;
use replicas::GroupFailures;
use throttle::DiskJob;
use tokio::time::Instant;

use crate::expiry::FIRST_SCAN_DELAY;
use crate::node::Node;

const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Longest pause after a failed scan. It is well within the hour in which nothing expires.
const RETRY_DELAY: Duration = Duration::from_mins(1);
const SCHEDULE: Schedule =
    Schedule::new(JobName::DateCheck, EARLY_RETRY, RETRY_DELAY).starting_after(POLL_INTERVAL);

struct Redating {
    node: Node,
    started: Instant,
    /// The step of the clock after which each group was last scanned.
    scanned: BTreeMap<GroupId, Option<ClockStep>>,
}

#[async_trait]
impl Job for Redating {
    async fn round(&mut self) -> Round {
        let store = &self.node.store;
        let step = store.environment().clock_step();
        if step.is_none() && self.started.elapsed() < FIRST_SCAN_DELAY {
            return Ok(POLL_INTERVAL);
        }
        let mut failures = GroupFailures::default();
        for group in store.replication().groups() {
            if store.replication().leads(group) && self.scanned.get(&group) != Some(&step) {
                match self.node.redate_group(group).await {
                    Err(failure) if !failure.is_permanent() => failure.report(group, &mut failures),
                    // A damaged account must not have its group scanned every minute.
                    Ok(()) | Err(_) => {
                        self.scanned.insert(group, step);
                    }
                }
            }
        }
        failures.into_round(POLL_INTERVAL)
    }
}

impl Node {
    pub(crate) fn spawn_redating(&self, runner: &mut Runner) {
        let job = Redating { node: self.clone(), started: Instant::now(), scanned: BTreeMap::new() };
        runner.spawn(SCHEDULE, job);
    }

    /// Returns the dates that are known to be wrong, and their replacement.
    fn wrong_dates(&self) -> (RangeInclusive<Timestamp>, Timestamp) {
        let now = self.store.steady_now();
        match self.store.environment().clock_step() {
            Some(step) if step.is_forward() => (step.since..=step.from.after(CLOCK_ERROR_MAX), step.to),
            _ => (now.after(CLOCK_ERROR_MAX)..=Timestamp(u64::MAX), now),
        }
    }

    /// Corrects every account that it can.
    async fn redate_group(&self, group: GroupId) -> Result<(), WalkFailure> {
        // After a step, the dates must be right within the hour in which nothing expires.
        let job = if self.store.environment().clock_step().is_some() { None } else { Some(DiskJob::Expiry) };
        let mut walk = self.store.walk(group, job);
        while walk.next(|owner| self.redate_account(owner)).await.is_some() {}
        walk.finish()
    }

    async fn redate_account(&self, owner: Owner) -> Result<(), StoreError> {
        let Owner { group, account } = owner;
        let subject = Subject::Account(account);
        let (wrong, to) = self.wrong_dates();
        let redate = Command::Undelete(UndeleteCommand::Redate { wrong: wrong.clone(), to });
        // A retry in the future is no sign of a fast clock by itself.
        let was_fast = self.store.environment().clock_step().is_some_and(|step| !step.is_forward());
        let is_due = self.store.query_local(CallCost::Long, group, subject.clone(), move |rows| {
            Ok(read::has_misdated_mail(rows, &wrong)?
                || (was_fast && !read::misdated_outgoing(rows, &wrong)?.is_empty()))
        });
        if is_due.await? {
            self.store.propose_for(subject, None, redate).await?;
            tracing::info!(%account, "corrected the dates that a wrong clock has given to an account");
        }
        Ok(())
    }
}
