//! The walk over the accounts of a group, by which every background job visits them.
//!
//! The walk alone knows the rules that those jobs share: it yields the disk to users, ends when the node loses the leadership, skips
//! the accounts that were purged or have moved away, and lets no failing account hold up the others.

use std::collections::VecDeque;
use std::time::Duration;

use mailstore::command::Subject;
use mailstore::slots::SlotSet;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::rows::ReadRows;
use replicas::{AccountPredicate, GroupFailures, is_not_here};
use throttle::{DiskJob, DiskPace};
use tokio::time::Instant;

use crate::owner::Owner;
use crate::store::AccountStore;

/// Number of accounts that are listed at once.
const PAGE_ACCOUNTS: usize = 256;
/// A step reads no further account after this time, so that users soon have its thread and the disk again.
const STEP_TIME: Duration = Duration::from_millis(10);
/// Number of failing accounts that one walk logs. More are rather the fault of the node.
const LOGGED_FAILURES_MAX: usize = 16;

/// The accounts of one step, each with the result of the query or the reason why its rows cannot be read.
pub type ScannedAccounts<T> = Vec<(AccountId, Result<T, StoreError>)>;

/// A walk over the accounts of a local replica, in the order of their IDs. None of its methods is cancel-safe.
///
/// [`next`](Self::next) runs any work on one account at a time. [`step`](Self::step) is quicker for a job that only reads rows.
pub struct AccountWalk {
    store: AccountStore,
    group: GroupId,
    job: Option<DiskJob>,
    pace: DiskPace,
    needs_leadership: bool,
    slots: Option<SlotSet>,
    /// The accounts that are listed and not visited yet.
    listed: VecDeque<AccountId>,
    /// The last account that was listed, and whether more may follow.
    after: Option<AccountId>,
    has_more: bool,
    /// The failure that [`finish`](Self::finish) returns, and the number of all failures.
    failure: Option<WalkFailure>,
    failure_count: usize,
}

/// Why a walk has not visited every account with success.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WalkFailure {
    /// The account whose visit has failed; `None` if the walk has ended early.
    pub account: Option<AccountId>,
    /// The cause.
    pub error: StoreError,
}

impl WalkFailure {
    /// Returns whether another walk would fail in the same way, and would reach no further account.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        self.account.is_some() && !self.error.is_retryable()
    }

    /// Adds the failure to those of a job's round. A lost leadership is none, since the next leader walks the group too.
    pub fn report(self, group: GroupId, failures: &mut GroupFailures) {
        match self.account {
            Some(account) => failures.add(group, format_args!("account {account}: {}", self.error)),
            None => failures.note(group, Err(self.error)),
        }
    }
}

impl From<WalkFailure> for StoreError {
    fn from(failure: WalkFailure) -> Self {
        failure.error
    }
}

impl AccountStore {
    /// Starts a walk over the accounts of a group that this node leads, at the pace of a job. Without a job, the walk never pauses.
    pub fn walk(&self, group: GroupId, job: impl Into<Option<DiskJob>>) -> AccountWalk {
        let job = job.into();
        AccountWalk {
            store: self.clone(),
            group,
            job,
            pace: self.pace_of_walk(job),
            needs_leadership: true,
            slots: None,
            listed: VecDeque::new(),
            after: None,
            has_more: true,
            failure: None,
            failure_count: 0,
        }
    }

    /// Lists one page of a group's accounts, for a caller that has to drive its own walk. Some may be [gone](is_not_here).
    pub async fn accounts_after(
        &self,
        group: GroupId,
        after: Option<AccountId>,
    ) -> Result<Vec<AccountId>, StoreError> {
        self.replication().accounts(group, after, PAGE_ACCOUNTS).await
    }

    /// Returns the pace of a walk. A job that frees space does not yield while the disk lacks it, since mail waits for that space.
    fn pace_of_walk(&self, job: Option<DiskJob>) -> DiskPace {
        let content = self.content_store();
        let is_urgent =
            matches!(job, Some(DiskJob::Expiry | DiskJob::Offload)) && !content.space().has_room();
        content.pacer().pace(if is_urgent { None } else { job })
    }
}

impl AccountWalk {
    /// Lets the walk go on whether or not this node leads the group.
    #[must_use]
    pub fn on_any_replica(self) -> Self {
        Self { needs_leadership: false, ..self }
    }

    /// Restricts the walk to the accounts in some slots.
    #[must_use]
    pub fn in_slots(self, slots: SlotSet) -> Self {
        Self { slots: Some(slots), ..self }
    }

    /// Restricts the walk to some accounts, in the given order.
    #[must_use]
    pub fn only(self, accounts: Vec<AccountId>) -> Self {
        Self { listed: accounts.into(), has_more: false, ..self }
    }

    /// Visits accounts until a visit succeeds, and returns its result; `None` at the end. Call [`finish`](Self::finish) then.
    pub async fn next<T, F>(&mut self, visit: impl Fn(Owner) -> F) -> Option<T>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        loop {
            match self.try_next(&visit).await {
                Ok(visited) => return visited,
                Err(failure) => self.record(failure),
            }
        }
    }

    /// Visits the next account that is still here, for a caller to which one failing account makes all others useless.
    pub async fn try_next<T, F>(&mut self, visit: impl Fn(Owner) -> F) -> Result<Option<T>, WalkFailure>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        loop {
            if let Err(error) = self.advance().await {
                return Err(self.end(error));
            }
            let Some(account) = self.listed.pop_front() else {
                return Ok(None);
            };
            match self.pace.query(visit(Owner { group: self.group, account })).await {
                Ok(visited) => return Ok(Some(visited)),
                Err(error) if is_not_here(&error) => {}
                Err(error @ StoreError::NotLeader { .. }) => return Err(self.end(error)),
                Err(error) => return Err(WalkFailure { account: Some(account), error }),
            }
        }
    }

    /// Returns the outcome of the calls of [`next`](Self::next).
    ///
    /// # Errors
    /// The first failure that another walk may overcome, or else the first of all.
    pub fn finish(self) -> Result<(), WalkFailure> {
        self.failure.map_or(Ok(()), Err)
    }

    /// Runs a query on as many accounts as one turn of a thread allows, or returns `None` at the end.
    ///
    /// # Errors
    /// If the accounts cannot be listed, or the leadership is lost. The walk cannot be continued then.
    pub async fn step<T: Send + 'static>(
        &mut self,
        query: impl Fn(&dyn ReadRows) -> T + Send + 'static,
    ) -> Result<Option<ScannedAccounts<T>>, StoreError> {
        self.advance().await?;
        if self.listed.is_empty() {
            return Ok(None);
        }
        self.pace.ready().await;
        let pace = self.pace.clone();
        let store = self.store.clone();
        let group = self.group;
        let mut listed = std::mem::take(&mut self.listed);
        let step = move || (pace.step(|| read_some(&store, group, &mut listed, &query)), listed);
        let scanned;
        (scanned, self.listed) = self.store.content_pool().run(step).await?;
        Ok(Some(scanned))
    }

    /// Returns all accounts whose rows match a predicate. It fails if one cannot be read.
    pub async fn accounts_where(mut self, predicate: AccountPredicate) -> Result<Vec<AccountId>, StoreError> {
        let mut found = Vec::new();
        while let Some(scanned) = self.step(predicate).await? {
            for (account, matches) in scanned {
                if matches?? {
                    found.push(account);
                }
            }
        }
        Ok(found)
    }

    /// Lists accounts until one is there to visit or none is left, and checks that the walk may go on.
    async fn advance(&mut self) -> Result<(), StoreError> {
        while self.listed.is_empty() && self.has_more {
            self.pace = self.store.pace_of_walk(self.job);
            let page = self.pace.query(self.store.accounts_after(self.group, self.after)).await?;
            self.has_more = page.len() == PAGE_ACCOUNTS;
            self.after = page.last().copied();
            self.listed = page.into();
            if let Some(slots) = &self.slots {
                self.listed.retain(|account| slots.contains(account.slot()));
            }
        }
        if self.needs_leadership && !self.listed.is_empty() && !self.store.replication().leads(self.group) {
            return Err(StoreError::NotLeader { hint: None });
        }
        Ok(())
    }

    /// Ends the walk early.
    fn end(&mut self, error: StoreError) -> WalkFailure {
        self.listed.clear();
        self.has_more = false;
        WalkFailure { account: None, error }
    }

    fn record(&mut self, failure: WalkFailure) {
        self.failure_count += 1;
        if let Some(account) = failure.account
            && self.failure_count <= LOGGED_FAILURES_MAX
        {
            tracing::warn!(
                group = self.group.0, %account, work = self.job.map(DiskJob::name), error = %failure.error,
                "a background job failed in an account; continuing with the next"
            );
        }
        if self.failure.as_ref().is_none_or(|known| known.is_permanent() && !failure.is_permanent()) {
            self.failure = Some(failure);
        }
    }
}

/// Takes accounts from `listed` and queries them, for about [`STEP_TIME`]. Blocks.
fn read_some<T>(
    store: &AccountStore,
    group: GroupId,
    listed: &mut VecDeque<AccountId>,
    query: &dyn Fn(&dyn ReadRows) -> T,
) -> ScannedAccounts<T> {
    let end = Instant::now() + STEP_TIME;
    let mut scanned = Vec::new();
    while let Some(account) = listed.pop_front() {
        let mut result = None;
        let read = store
            .replication()
            .query_rows_blocking(group, &Subject::Account(account), &mut |rows| result = Some(query(rows)));
        match read {
            Ok(()) => scanned.extend(result.map(|result| (account, Ok(result)))),
            Err(error) if is_not_here(&error) => {}
            Err(error) => scanned.push((account, Err(error))),
        }
        if Instant::now() >= end {
            break;
        }
    }
    scanned
}
