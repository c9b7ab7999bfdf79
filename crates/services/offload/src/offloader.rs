//! The run over all accounts that a node leads.

use std::ops::Range;
use std::time::Duration;

use account_store::AccountStore;
use bytes::Bytes;
use consensus::CallCost;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::offload::{PackCommand, PackId};
use mailstore::{AccountId, GroupId, StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use packs::{BucketError, ObjectName};
use replicas::{ContentRateLimiter, is_not_here};
use topology::FeatureLevel;

use crate::error::OffloadError;
use crate::options::OffloadOptions;
use crate::plan::{Rules, Source, live_packs};
use crate::scrub::{self, SavedBodies};

/// Time limit of a request.
const REQUEST_TIME: Duration = Duration::from_secs(300);
/// Number of accounts that are listed at once.
const PAGE_ACCOUNTS: usize = 256;
/// Maximum number of entries that prune an account's expunged records in one run.
const PRUNING_ENTRIES_MAX: usize = 256;

/// An account and its group.
pub(crate) type Owner = (GroupId, AccountId);

/// What a run has done.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OffloadReport {
    /// Bodies that have moved from the nodes to the bucket.
    pub offloaded: u64,
    /// Packs that were replaced.
    pub retired: u64,
    /// Packs whose objects were deleted.
    pub deleted: u64,
    /// Packs that were read and checked.
    pub verified: u64,
    /// Those among them that were damaged, and have been replaced.
    pub repaired: u64,
}

/// What a run does, apart from deleting.
#[derive(Clone, Copy)]
enum Task {
    Offload,
    Recall,
    Verify,
}

/// A node's offloading.
pub struct Offloader {
    pub(crate) store: AccountStore,
    pub(crate) options: OffloadOptions,
    pub(crate) backup: Box<dyn SavedBodies>,
    /// How long the nodes keep a body that nothing references.
    blob_grace: Duration,
    rate: ContentRateLimiter,
}

impl Offloader {
    /// Creates an offloader, which does nothing yet.
    #[must_use]
    pub fn new(
        store: AccountStore,
        options: OffloadOptions,
        backup: Box<dyn SavedBodies>,
        blob_grace: Duration,
    ) -> Self {
        let rate = ContentRateLimiter::new(options.bytes_per_second_max);
        Self {
            store,
            options,
            backup,
            blob_grace,
            rate,
        }
    }

    /// Keeps the claim to the bucket, and runs on schedule. Never returns, and is cancel-safe.
    pub async fn maintain(&self) {
        let runs = async {
            let times = self.options.times;
            let mut pause = times.claim_interval;
            loop {
                tokio::time::sleep(pause).await;
                let store = self.store.clone();
                let aged = self
                    .store
                    .content_pool()
                    .run(move || store.content_store().age_cache())
                    .await;
                let run = self.offload().await.and_then(|_| Ok(aged.flatten()?));
                pause = run.map_or_else(
                    |error| {
                        tracing::warn!(%error, "failed to offload old mail; will retry");
                        times.claim_interval.min(times.run_pause)
                    },
                    |()| times.run_pause,
                );
            }
        };
        tokio::join!(self.keep_claim(), self.scrub_suspects(), runs);
    }

    /// Deletes, scrubs, rewrites and writes the packs of all accounts that this node leads.
    ///
    /// # Errors
    /// The last failure. One of the bucket ends the run, so that it does not leave a pending pack in every account.
    pub async fn offload(&self) -> Result<OffloadReport, OffloadError> {
        self.run(Task::Offload).await
    }

    /// Brings the bodies of those accounts back to the nodes. Later runs delete the objects.
    ///
    /// # Errors
    /// As [`offload`](Self::offload).
    pub async fn recall(&self) -> Result<OffloadReport, OffloadError> {
        self.run(Task::Recall).await
    }

    /// Verifies all packs of those accounts, and repairs them.
    ///
    /// # Errors
    /// As [`offload`](Self::offload).
    pub async fn verify(&self) -> Result<OffloadReport, OffloadError> {
        self.run(Task::Verify).await
    }

    async fn run(&self, task: Task) -> Result<OffloadReport, OffloadError> {
        let (replication, mut report, mut outcome) =
            (self.store.replication(), OffloadReport::default(), Ok(()));
        for group in replication.groups() {
            let (mut after, mut may_delete) = (None, true);
            while self.is_finalized() && replication.leads(group) {
                let accounts = replication.accounts(group, after, PAGE_ACCOUNTS).await?;
                for account in &accounts {
                    let owner = (group, *account);
                    if may_delete {
                        let deleted = self.clean_up(owner).await.map(|packs| report.deleted += packs);
                        // Each further account would wait for the same replica.
                        may_delete = note(deleted, &mut outcome)?;
                    }
                    let worked = match task {
                        Task::Offload => self.offload_account(owner, &mut report).await,
                        Task::Recall => self.recall_account(owner, &mut report).await,
                        Task::Verify => self.scrub(owner, |_| true, &mut report).await,
                    };
                    note(worked, &mut outcome)?;
                }
                if accounts.len() < PAGE_ACCOUNTS {
                    break;
                }
                after = accounts.last().copied();
            }
        }
        if report.offloaded + report.retired + report.deleted > 0 {
            tracing::info!(
                report.offloaded,
                report.retired,
                report.deleted,
                "maintained the packs of old mail"
            );
        }
        outcome.map(|()| report)
    }

    async fn offload_account(&self, owner: Owner, report: &mut OffloadReport) -> Result<(), OffloadError> {
        self.prune_expunged(owner).await?;
        let (now, times) = (self.store.steady_now(), self.options.times);
        let mut outcome = match self
            .scrub(owner, move |id| scrub::is_due(id, now, times), report)
            .await
        {
            Err(error @ OffloadError::Damaged(..)) => Err(error),
            scrubbed => Ok(scrubbed?),
        };
        let rules = Rules::at(now, &self.options);
        for source in self.query(owner, move |rows| rules.plan(rows)).await? {
            self.check_claim().await?;
            let replaced = match &source {
                Source::Local(_) => None,
                Source::Packs(packs) => Some(packs.len() as u64),
            };
            match (self.write_pack(owner, source).await, replaced) {
                (Ok(bodies), None) => report.offloaded += bodies,
                (Ok(_), Some(packs)) => report.retired += packs,
                (Err(error @ OffloadError::Damaged(..)), _) => outcome = Err(error),
                (Err(error), _) => return Err(error),
            }
        }
        outcome
    }

    async fn recall_account(&self, owner: Owner, report: &mut OffloadReport) -> Result<(), OffloadError> {
        for (pack, _) in self.query(owner, |rows| live_packs(rows, &|_| true)).await? {
            // Until the commit, only their grace period keeps the bodies from a sweep.
            let recalled = tokio::time::timeout(self.blob_grace / 2, self.recall_pack(owner, pack)).await;
            // A rejected command is no reason to leave mail behind unreported.
            recalled
                .unwrap_or(Err(StoreError::OutcomeUnknown.into()))
                .map_err(|error| match error {
                    OffloadError::Store(StoreError::Rejected(rejection)) => {
                        StoreError::Unavailable(format!("account {}: {rejection}", owner.1).into()).into()
                    }
                    error => error,
                })?;
            report.retired += 1;
        }
        Ok(())
    }

    /// Ends the retention of expunged messages in an idle account with packs. Any entry does that, so one without effect serves.
    async fn prune_expunged(&self, owner: Owner) -> Result<(), StoreError> {
        let now = self.store.steady_now();
        let is_due = move |rows: &dyn ReadRows| {
            Ok(read::pack_counters(rows)?.newest > 0 && read::has_stale_expunged(rows, now)?)
        };
        for _ in 0..PRUNING_ENTRIES_MAX {
            if !self.query(owner, is_due).await? {
                break;
            }
            self.change(owner.1, PackCommand::Forget(PackId([0; 16]))).await?;
        }
        Ok(())
    }

    pub(crate) fn is_finalized(&self) -> bool {
        self.store.feature_level() >= FeatureLevel::BORDERS
    }

    /// Queries this replica's rows, which may be stale.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        (group, account): Owner,
        query: impl FnOnce(&dyn ReadRows) -> Result<T, TableError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let query = |rows: &dyn ReadRows| Ok(query(rows)?);
        self.store
            .query_local(CallCost::Long, group, Subject::Account(account), query)
            .await
    }

    pub(crate) async fn change(&self, account: AccountId, command: PackCommand) -> Result<(), StoreError> {
        let command = Command::Account(AccountCommand::Pack(command));
        self.store
            .propose_for(Subject::Account(account), None, command)
            .await
            .map(drop)
    }

    pub(crate) async fn put(&self, name: ObjectName, object: Bytes) -> Result<(), OffloadError> {
        self.pace(name, object.len() as u64).await;
        self.request(self.options.tier.bucket.put(name, object)).await
    }

    pub(crate) async fn get(&self, name: ObjectName, range: Range<u64>) -> Result<Bytes, OffloadError> {
        self.pace(name, range.end - range.start).await;
        self.request(self.options.tier.bucket.get(name, range)).await
    }

    async fn pace(&self, name: ObjectName, bytes: u64) {
        if matches!(name, ObjectName::Pack(..)) {
            self.rate.consume(bytes).await;
        }
    }

    pub(crate) async fn request<T>(
        &self,
        request: impl Future<Output = Result<T, BucketError>>,
    ) -> Result<T, OffloadError> {
        let response = tokio::time::timeout(REQUEST_TIME, request).await;
        Ok(response.unwrap_or_else(|_| Err(BucketError::Failed("the request timed out".to_owned())))?)
    }
}

/// Records the failure of one account in `outcome`, and returns whether there was none. Fails if no other account can succeed.
fn note(
    result: Result<(), OffloadError>,
    outcome: &mut Result<(), OffloadError>,
) -> Result<bool, OffloadError> {
    match result {
        Ok(()) => Ok(true),
        // The account has moved, or has changed since it was read.
        Err(OffloadError::Store(error)) if is_not_here(&error) => Ok(true),
        Err(error @ (OffloadError::Store(_) | OffloadError::Damaged(..))) => {
            *outcome = Err(error);
            Ok(false)
        }
        Err(error @ (OffloadError::Bucket(_) | OffloadError::Unclaimed | OffloadError::Conflict)) => {
            Err(error)
        }
    }
}
