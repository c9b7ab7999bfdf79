//! A new leader's scan of its accounts, which yields to users.

use std::collections::VecDeque;
use std::time::Duration;

use mailstore::command::Subject;
use mailstore::slots::SlotSet;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::rows::ReadRows;
use replicas::{AccountPredicate, is_not_here};
use throttle::DiskJob;
use tokio::time::Instant;

use crate::store::AccountStore;

/// Number of accounts that are listed at once.
const PAGE_ACCOUNTS: usize = 256;
/// A step reads no further account after this time, so that users soon have its thread and the disk again.
const STEP_TIME: Duration = Duration::from_millis(10);

/// The accounts of one step, each with the result of the query or the reason why its rows cannot be read.
pub type ScannedAccounts<T> = Vec<(AccountId, Result<T, StoreError>)>;

/// Reads accounts of a local replica in short steps. While the node has users, it pauses for three quarters of the time.
pub struct LeaderScan {
    store: AccountStore,
    group: GroupId,
    slots: Option<SlotSet>,
    job: DiskJob,
    /// The accounts that are listed and not read yet.
    listed: VecDeque<AccountId>,
    /// The last account that was listed, and whether more may follow.
    after: Option<AccountId>,
    has_more: bool,
}

impl LeaderScan {
    /// Returns a scan of all accounts of a group, or of those in some slots.
    #[must_use]
    pub fn of_group(store: &AccountStore, group: GroupId, slots: Option<SlotSet>) -> Self {
        Self { slots, has_more: true, ..Self::of_accounts(store, group, Vec::new()) }
    }

    /// Returns a scan of these accounts of a group.
    #[must_use]
    pub fn of_accounts(store: &AccountStore, group: GroupId, accounts: Vec<AccountId>) -> Self {
        Self {
            store: store.clone(),
            group,
            slots: None,
            job: DiskJob::LeaderScan,
            listed: accounts.into(),
            after: None,
            has_more: false,
        }
    }

    /// Paces the scan as part of another job, which leaves the share of a new leader's scan to the queued mail that waits for it.
    #[must_use]
    pub(crate) fn paced_as(self, job: DiskJob) -> Self {
        Self { job, ..self }
    }

    /// Runs a query on the next accounts, or returns `None` at the end. It leaves out those that another group owns. Not cancel-safe.
    ///
    /// # Errors
    /// If the accounts cannot be listed. The scan cannot be continued then.
    pub async fn step<T: Send + 'static>(
        &mut self,
        query: impl Fn(&dyn ReadRows) -> T + Send + 'static,
    ) -> Result<Option<ScannedAccounts<T>>, StoreError> {
        let pace = self.store.content_store().pacer().pace(self.job);
        if self.listed.is_empty() {
            if !self.has_more {
                return Ok(None);
            }
            let page = self.store.replication().accounts(self.group, self.after, PAGE_ACCOUNTS);
            let page = pace.query(page).await?;
            self.has_more = page.len() == PAGE_ACCOUNTS;
            self.after = page.last().copied();
            let is_wanted =
                |account: &AccountId| self.slots.as_ref().is_none_or(|slots| slots.contains(account.slot()));
            self.listed = page.into_iter().filter(is_wanted).collect();
        }
        pace.ready().await;
        let store = self.store.clone();
        let group = self.group;
        let mut listed = std::mem::take(&mut self.listed);
        let step = move || (pace.step(|| read_some(&store, group, &mut listed, &query)), listed);
        let scanned;
        (scanned, self.listed) = self.store.content_pool().run(step).await?;
        Ok(Some(scanned))
    }

    /// Returns all accounts whose rows match a predicate.
    ///
    /// # Errors
    /// If the tables cannot be read.
    pub async fn accounts_where(mut self, predicate: AccountPredicate) -> Result<Vec<AccountId>, StoreError> {
        let mut found = Vec::new();
        while let Some(scanned) = self.step(predicate).await? {
            for (account, matches) in scanned {
                found.extend(matches??.then_some(account));
            }
        }
        Ok(found)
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
