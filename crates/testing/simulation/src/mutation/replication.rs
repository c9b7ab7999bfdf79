//! Mutations of the replication layer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use consensus::CallCost;
use jobs::JobHealth;
use mailstore::account::QuotaUsage;
use mailstore::address::AddressRecord;
use mailstore::command::{AccountCommand, Command, Entry, MailboxCommand, MessageCommand, Subject};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::numbering::NumberingCommand;
use mailstore::ports::GroupStatus;
use mailstore::reply::Appended;
use mailstore::slots::SlotSet;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, Reply, StoreError, UidSet};
use mailstore_engine::rows::ReadRows;
use parking_lot::Mutex;
use replicas::{AccountPredicate, Environment, Leadership, ReferencedBlobs, Replication, RowQuery};
use tokio_util::task::TaskTracker;
use topology::{FeatureLevel, Topology};

use super::{MutatedNode, Mutation};
use crate::environment::SimEnvironment;

/// A replication layer that violates its contract.
pub(super) struct MutatedReplication {
    inner: Arc<dyn Replication>,
    mutation: Mutation,
    entries: AtomicU64,
    late: TaskTracker,
    /// Whether this process is a restart.
    restarted: bool,
    last_store: LastStore,
    wall_clock: Arc<SimEnvironment>,
}

/// The latest wall-clock time of a flag change, by account; shared by all nodes, as if it were stored in the log
/// entries.
pub(crate) type LastStore = Arc<Mutex<BTreeMap<AccountId, Timestamp>>>;

impl MutatedReplication {
    pub(super) fn new(
        inner: Arc<dyn Replication>,
        mutation: Mutation,
        (node, wall_clock): (&MutatedNode, &Arc<SimEnvironment>),
    ) -> Self {
        Self {
            inner,
            mutation,
            entries: AtomicU64::new(0),
            late: TaskTracker::new(),
            restarted: node.restarted,
            last_store: Arc::clone(&node.last_store),
            wall_clock: Arc::clone(wall_clock),
        }
    }

    /// Returns whether the defect affects this entry.
    fn strikes(&self) -> bool {
        self.entries.fetch_add(1, Ordering::Relaxed) % 8 == 7
    }
}

impl MutatedReplication {
    /// Turns a flag change into a no-op if an earlier one had a later wall-clock time.
    fn unless_later_was_stored(&self, mut entry: Entry) -> Entry {
        let (Subject::Account(account), Command::Message(MessageCommand::Store { uids, .. })) =
            (&entry.subject, &mut entry.command)
        else {
            return entry;
        };
        let now = Environment::now(&*self.wall_clock);
        let mut last = self.last_store.lock();
        let last = last.entry(*account).or_insert(now);
        if now < *last {
            *uids = UidSet::new();
        }
        *last = now.max(*last);
        entry
    }

    /// Copies messages and expunges them a moment later.
    async fn move_in_two_steps(&self, group: GroupId, entry: Entry) -> Result<Reply, StoreError> {
        let Command::Message(MessageCommand::Move { mailbox, uids, target }) = entry.command.clone() else {
            return self.inner.propose(group, entry).await;
        };
        let step = |command| Entry { command: Command::Message(command), request: None, ..entry.clone() };
        let copied = Entry {
            request: entry.request,
            ..step(MessageCommand::Copy {
                mailbox,
                uids: uids.clone(),
                target,
                trash_allowance: QuotaUsage::default(),
                requires_all: false,
            })
        };
        let reply = self.inner.propose(group, copied).await?;
        tokio::time::sleep(Duration::from_millis(30)).await;
        let deleted = NamedFlags { system: FlagBits::system(SystemFlag::Deleted), keywords: Vec::new() };
        let marked = step(MessageCommand::Store {
            mailbox,
            uids: uids.clone(),
            operation: FlagOperation::Add,
            flags: deleted,
            unchanged_since: None,
        });
        drop(self.inner.propose(group, marked).await);
        let expunged = step(MessageCommand::Expunge { mailbox, uids: Some(uids) });
        drop(self.inner.propose(group, expunged).await);
        Ok(reply)
    }
}

fn is_append(entry: &Entry) -> bool {
    matches!(entry.command, Command::Message(MessageCommand::Append { .. }))
}

fn is_subscription(entry: &Entry) -> bool {
    matches!(
        entry.command,
        Command::Mailbox(MailboxCommand::Subscribe { .. } | MailboxCommand::Delete { .. })
    )
}

fn under_another_uid(reply: Reply) -> Reply {
    match reply {
        Reply::Appended(appended) if appended.uids.first() > Some(mailstore::Uid::MIN) => {
            let earlier = appended.uids.iter().filter_map(|uid| mailstore::Uid::new(uid.get() - 1));
            let uids: UidSet = earlier.collect();
            Reply::Appended(Appended { uids, ..appended })
        }
        other => other,
    }
}

#[async_trait]
impl Replication for MutatedReplication {
    fn groups(&self) -> Vec<GroupId> {
        self.inner.groups()
    }

    fn departures(&self) -> tokio::sync::watch::Receiver<replicas::Departures> {
        self.inner.departures()
    }

    fn jobs(&self) -> &JobHealth {
        self.inner.jobs()
    }

    fn leads(&self, group: GroupId) -> bool {
        self.inner.leads(group)
    }

    fn feature_level(&self) -> FeatureLevel {
        self.inner.feature_level()
    }

    async fn reach_floor(&self) {
        self.inner.reach_floor().await;
    }

    fn known_topology(&self) -> Option<Arc<Topology>> {
        self.inner.known_topology()
    }

    async fn propose(&self, group: GroupId, entry: Entry) -> Result<Reply, StoreError> {
        let of_client = entry.request.is_some();
        match self.mutation {
            Mutation::AcknowledgeEarly if of_client && is_subscription(&entry) => {
                let inner = Arc::clone(&self.inner);
                self.late.spawn(async move {
                    tokio::time::sleep(Duration::from_millis(30)).await;
                    // Nothing waits for the result: that is the defect.
                    drop(inner.propose(group, entry).await);
                });
                Ok(Reply::Done)
            }
            Mutation::NoSkipAhead
                if entry.command
                    == Command::Account(AccountCommand::Numbering(NumberingCommand::TakeOver)) =>
            {
                let command = Command::Account(AccountCommand::RenewUidValidity);
                self.inner.propose(group, Entry { command, ..entry }).await
            }
            Mutation::ReuseUid if of_client && self.strikes() => {
                self.inner.propose(group, entry).await.map(under_another_uid)
            }
            Mutation::RetryBlindly if of_client && self.strikes() => {
                let again = Entry { request: None, ..entry.clone() };
                let first = self.inner.propose(group, entry).await;
                drop(self.inner.propose(group, again).await);
                first
            }
            Mutation::ReuseUidAfterCrash if of_client && self.restarted && is_append(&entry) => {
                let first = self.entries.fetch_add(1, Ordering::Relaxed) == 0;
                let reply = self.inner.propose(group, entry).await;
                if first { reply.map(under_another_uid) } else { reply }
            }
            Mutation::LastWriteByClock if of_client => {
                let entry = self.unless_later_was_stored(entry);
                self.inner.propose(group, entry).await
            }
            Mutation::MoveInTwoSteps if of_client => self.move_in_two_steps(group, entry).await,
            _ => self.inner.propose(group, entry).await,
        }
    }

    async fn read_barrier(&self, group: GroupId) -> Result<(), StoreError> {
        match self.mutation {
            Mutation::ServeFollowerReads => Ok(()),
            _ => self.inner.read_barrier(group).await,
        }
    }

    async fn query_rows(
        &self,
        group: GroupId,
        subject: &Subject,
        effort: CallCost,
        query: RowQuery,
    ) -> Result<(), StoreError> {
        self.inner.query_rows(group, subject, effort, query).await
    }

    fn query_rows_blocking(
        &self,
        group: GroupId,
        subject: &Subject,
        query: &mut dyn FnMut(&dyn ReadRows),
    ) -> Result<(), StoreError> {
        self.inner.query_rows_blocking(group, subject, query)
    }

    async fn accounts(
        &self,
        group: GroupId,
        after: Option<AccountId>,
        limit: usize,
    ) -> Result<Vec<AccountId>, StoreError> {
        self.inner.accounts(group, after, limit).await
    }

    async fn domains(&self, group: GroupId) -> Result<Vec<Subject>, StoreError> {
        self.inner.domains(group).await
    }

    async fn addresses(&self, group: GroupId) -> Result<Vec<AddressRecord>, StoreError> {
        self.inner.addresses(group).await
    }

    async fn accounts_where(
        &self,
        group: GroupId,
        slots: Option<SlotSet>,
        query: AccountPredicate,
    ) -> Result<Vec<AccountId>, StoreError> {
        self.inner.accounts_where(group, slots, query).await
    }

    async fn referenced_blobs(
        &self,
        group: GroupId,
        after: Option<BlobId>,
        count_max: usize,
    ) -> Result<ReferencedBlobs, StoreError> {
        self.inner.referenced_blobs(group, after, count_max).await
    }

    async fn current_topology(&self) -> Result<Option<Topology>, StoreError> {
        self.inner.current_topology().await
    }

    async fn propose_topology(&self, command: &topology::Command) -> Result<(), StoreError> {
        self.inner.propose_topology(command).await
    }

    fn is_logged_everywhere(&self, group: GroupId, index: u64) -> bool {
        self.inner.is_logged_everywhere(group, index)
    }

    async fn is_on_standby(&self, group: GroupId) -> bool {
        self.mutation == Mutation::NoBarrier || self.inner.is_on_standby(group).await
    }

    async fn has_full_followers(&self, group: GroupId) -> bool {
        self.inner.has_full_followers(group).await
    }

    async fn remove_stray_content(&self) -> Result<(), StoreError> {
        self.inner.remove_stray_content().await
    }

    fn leadership(&self) -> Leadership {
        self.inner.leadership()
    }

    fn status(&self) -> Vec<GroupStatus> {
        self.inner.status()
    }
}
