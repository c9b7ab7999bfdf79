//! Binds the targets of team addresses and forwards that no mail or listing has bound: those that an earlier release has
//! stored, and pending ones. It reports the targets that stand for nobody.
//!
//! The leader learns of them as it does of queued work: from its own proposals, and from one scan when it becomes leader or receives
//! slots.

use std::collections::BTreeSet;
use std::time::Duration;

use account_store::tables;
use accounts::AccountRouter;
use async_trait::async_trait;
use delivery::{AccountQueue, find_queues};
use futures::future::BoxFuture;
use jobs::{EARLY_RETRY, Job, JobName, Round, Runner, Schedule};
use mailstore::account::{Account, AccountState};
use mailstore::border::AccountMarks;
use mailstore::command::Subject;
use mailstore::target::{Binding, BoundTargets};
use mailstore::{StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::{GroupFailures, is_not_here};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::node::Node;

/// Pause between the checks of all accounts whose targets are not settled.
const CHECK_PAUSE: Duration = Duration::from_mins(5);
/// Number of accounts that are taken at once.
const BATCH_MAX: usize = 1_024;
/// Number of targets that the report names.
const NAMED_MAX: usize = 21;
const SCHEDULE: Schedule = Schedule::new(JobName::ForwardTargets, EARLY_RETRY, CHECK_PAUSE);

struct TargetCheck {
    node: Node,
    router: AccountRouter,
    found: mpsc::Receiver<AccountQueue>,
    /// The accounts for the next round: those just found, and those whose check has failed.
    next: Vec<AccountQueue>,
    unsettled: BTreeSet<AccountQueue>,
    /// When all unsettled accounts are checked again.
    due: Instant,
}

#[async_trait]
impl Job for TargetCheck {
    async fn round(&mut self) -> Round {
        let mut queues: BTreeSet<_> = self.next.drain(..).collect();
        let is_due = self.due <= Instant::now();
        if is_due {
            queues.append(&mut self.unsettled);
        }
        let mut failures = GroupFailures::default();
        for queue in queues {
            match self.node.check_targets(&self.router, queue).await {
                Ok(true) => {
                    self.unsettled.insert(queue);
                }
                Ok(false) => {
                    self.unsettled.remove(&queue);
                }
                Err(error) => {
                    self.next.push(queue);
                    failures.add(queue.group, format_args!("account {}: {error}", queue.account));
                }
            }
        }
        if is_due {
            self.due = Instant::now() + CHECK_PAUSE;
        }
        failures.into_round(self.due.saturating_duration_since(Instant::now()))
    }

    /// New accounts are checked as they are found.
    async fn woken(&mut self) {
        if self.found.recv_many(&mut self.next, BATCH_MAX).await == 0 {
            std::future::pending().await
        }
    }
}

impl Node {
    /// Returns the first targets that stand for nobody in the groups led here, as `OWNER: TARGET`.
    #[must_use]
    pub fn orphaned_targets(&self) -> Vec<String> {
        self.orphans.lock().values().flatten().take(NAMED_MAX).cloned().collect()
    }

    /// Starts the job, and returns the search that finds its accounts, which never returns.
    pub(crate) fn spawn_target_check(
        &self,
        runner: &mut Runner,
        router: &AccountRouter,
    ) -> BoxFuture<'_, ()> {
        let (sender, found) = mpsc::channel(BATCH_MAX);
        let job = TargetCheck {
            node: self.clone(),
            router: router.clone(),
            found,
            next: Vec::new(),
            unsettled: BTreeSet::new(),
            due: Instant::now() + CHECK_PAUSE,
        };
        runner.spawn(SCHEDULE, job);
        Box::pin(find_queues(&self.store, &self.queues_due.targets, sender))
    }

    /// Binds the targets of an account. Returns whether they have to be checked again.
    async fn check_targets(
        &self,
        router: &AccountRouter,
        AccountQueue { group, account }: AccountQueue,
    ) -> Result<bool, StoreError> {
        let read = self.store.query_group(group, Subject::Account(account), |rows| {
            Ok((tables::account(rows)?, read::forwarding(rows)?.forward.targets))
        });
        let stored = match read.await {
            Err(error) if is_not_here(&error) || !self.store.replication().leads(group) => None,
            stored => Some(stored?),
        };
        let Some((owner, targets)) = stored.filter(|(owner, targets)| is_unsettled(owner, targets)) else {
            self.orphans.lock().remove(&account);
            return Ok(false);
        };
        let found = router.look_up_targets(&owner, &targets).await;
        let names = found
            .iter()
            .filter(|found| found.target.binding == Binding::Orphaned)
            .map(|found| format!("{}: {}", owner.address, found.target.address));
        self.orphans.lock().insert(account, names.take(NAMED_MAX).collect());
        Ok(true)
    }
}

pub(crate) fn has_unsettled_targets(rows: &dyn ReadRows) -> Result<bool, TableError> {
    let targets = read::forwarding(rows)?.forward.targets;
    Ok(!targets.is_empty() && read::account(rows)?.is_some_and(|owner| is_unsettled(&owner, &targets)))
}

fn is_unsettled(owner: &Account, targets: &BoundTargets) -> bool {
    let is_open =
        |binding: &Binding| matches!(binding, Binding::Unbound | Binding::Pending | Binding::Orphaned);
    !owner.marks.has(AccountMarks::TEAM_FROM_SOURCE)
        && !matches!(owner.state, AccountState::Removed { .. })
        && targets.iter().any(|target| is_open(&target.binding))
}
