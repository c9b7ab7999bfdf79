//! Finds the queued work in the groups that this node has begun to lead, and in the slots that they receive.
//!
//! One scan serves all kinds of queues. It passes each account on as soon as it has read it, and never waits for a consumer.

use std::collections::BTreeMap;
use std::time::Duration;

use account_store::AccountWalk;
use async_trait::async_trait;
use delivery::{AccountQueue, AllQueuesDue, QueuesDue, RequestedScans};
use jobs::{Job, JobName, NEVER, Round, Runner, Schedule};
use mailstore::slots::SlotSet;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::{AccountPredicate, GroupFailures};
use throttle::DiskJob;
use tokio::time::Instant;

use crate::node::Node;
use crate::stranded_mail::{is_team_with_mail, may_need_smarthost};
use crate::targets::has_unsettled_targets;
use crate::unfinished_restores::has_unfinished_restore;

const SCHEDULE: Schedule =
    Schedule::new(JobName::QueueScan, Duration::from_millis(100), Duration::from_secs(10));

/// Returns where the accounts with a queue of one kind go.
type Consumer = fn(&AllQueuesDue) -> &QueuesDue;

/// Each kind of queue: how to tell that an account has one, and its consumer.
const KINDS: [(AccountPredicate, Consumer); 8] = [
    (read::has_outgoing, |due| &due.outgoing),
    (read::has_transfers, |due| &due.transfers),
    (read::has_imapsieve_events, |due| &due.imapsieve_events),
    (read::has_events, |due| &due.webhook_events),
    (has_unfinished_restore, |due| &due.restores),
    (has_unsettled_targets, |due| &due.targets),
    (may_need_smarthost, |due| &due.senders),
    (is_team_with_mail, |due| &due.kept_mail),
];

struct QueueScan {
    node: Node,
    requested: RequestedScans,
    /// The accounts that could not be read. A retry reads only them, so that one damaged account does not keep its group being scanned.
    unread: BTreeMap<GroupId, Vec<AccountId>>,
}

#[async_trait]
impl Job for QueueScan {
    async fn round(&mut self) -> Round {
        let store = self.node.store.clone();
        let RequestedScans { slots, groups } = std::mem::take(&mut self.requested);
        let slots: SlotSet = slots.into_iter().collect();
        let mut unread = std::mem::take(&mut self.unread);
        let mut failures = GroupFailures::default();
        for group in self.node.led_groups() {
            let walk = || store.walk(group, DiskJob::LeaderScan);
            if groups.contains(&group) {
                let began = Instant::now();
                if let Some(accounts) = self.scan(group, walk(), &mut failures).await {
                    tracing::info!(group = group.0, accounts, took = ?began.elapsed(), "scanned a group for queued work");
                }
                continue;
            }
            if !slots.is_empty() {
                self.scan(group, walk().in_slots(slots.clone()), &mut failures).await;
            }
            if let Some(accounts) = unread.remove(&group) {
                self.scan(group, walk().only(accounts), &mut failures).await;
            }
        }
        failures.into_round(NEVER)
    }

    async fn woken(&mut self) {
        let mut more = self.node.queues_due.next_scans().await;
        self.requested.slots.append(&mut more.slots);
        self.requested.groups.append(&mut more.groups);
    }
}

impl QueueScan {
    /// Returns the number of accounts if the scan reaches its end. It stops when this node no longer leads the group, since the next
    /// leader scans it too.
    async fn scan(
        &mut self,
        group: GroupId,
        mut walk: AccountWalk,
        failures: &mut GroupFailures,
    ) -> Option<usize> {
        let query =
            |rows: &dyn ReadRows| KINDS.map(|(has_queue, _)| has_queue(rows).map_err(StoreError::from));
        let mut accounts = 0;
        loop {
            let scanned = match walk.step(query).await {
                Ok(Some(scanned)) => scanned,
                Ok(None) => return Some(accounts),
                Err(StoreError::NotLeader { .. }) => return None,
                Err(error) => {
                    failures.add(group, error);
                    self.requested.groups.insert(group);
                    return None;
                }
            };
            accounts += scanned.len();
            for (account, kinds) in scanned {
                if let Err(error) =
                    kinds.and_then(|kinds| self.pass_on(AccountQueue { group, account }, kinds))
                {
                    failures.add(group, format_args!("account {account}: {error}"));
                    self.unread.entry(group).or_default().push(account);
                }
            }
        }
    }

    /// Tells the consumers of an account's queues about it. A damaged row of one kind hides no queue of another.
    fn pass_on(
        &self,
        queue: AccountQueue,
        kinds: [Result<bool, StoreError>; KINDS.len()],
    ) -> Result<(), StoreError> {
        let mut outcome = Ok(());
        for (has_queue, (_, consumer)) in kinds.into_iter().zip(KINDS) {
            if has_queue == Ok(true) {
                consumer(&self.node.queues_due).found(queue);
            }
            outcome = outcome.and(has_queue.map(drop));
        }
        outcome
    }
}

impl Node {
    pub(crate) fn spawn_queue_scan(&self, runner: &mut Runner) {
        let job =
            QueueScan { node: self.clone(), requested: RequestedScans::default(), unread: BTreeMap::new() };
        runner.spawn(SCHEDULE, job);
    }
}
