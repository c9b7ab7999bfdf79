//! Changes the quota of an account, within what its domain may assign.

use futures::future::BoxFuture;
use mailstore::account::{Account, QuotaChange, QuotaLimits};
use mailstore::border::BorderError;
use mailstore::command::AccountCommand;
use mailstore::domain::{Domain, DomainError, DomainIndexCheck, DomainIndexEntry};
use mailstore::forwarding::ForwardingError;
use mailstore::ports::AccountSelector;
use mailstore::query::AccountInfo;
use mailstore::{Rejection, StoreError};

use crate::AccountRouter;

/// How often a change starts again because another has overtaken it.
const ATTEMPTS_MAX: usize = 16;
const CONFLICT: StoreError = StoreError::Rejected(Rejection::DecisionConflict);

impl AccountRouter {
    pub(crate) async fn change_quota(
        &self,
        info: &AccountInfo,
        change: QuotaChange,
    ) -> Result<(), StoreError> {
        let account = &info.account;
        if account.is_team() {
            return Err(ForwardingError::IsTeam.into());
        }
        let limits = change.applied_to(account.limits);
        let old = account.limits.storage_bytes;
        let new = limits.storage_bytes;
        if new != old {
            let set_by_source = self.values_from_source(info).await?.quota_bytes;
            if set_by_source.is_some_and(|bytes| bytes != new.unwrap_or(0)) {
                return Err(BorderError::SetBySource.into());
            }
        }
        self.apply_quota(account.clone(), change).await
    }

    /// Changes the limits of an account that has just been read, for a caller who may do so.
    ///
    /// # Errors
    /// [`DomainError::TooMuchAssigned`], after which no limit has changed, or a storage error.
    pub fn apply_quota(
        &self,
        account: Account,
        change: QuotaChange,
    ) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let id = account.id;
            // Only the storage limit can be refused, so it comes first.
            if !change.keeps_storage {
                self.set_storage_limit(account, change.limits.storage_bytes).await?;
            }
            if !change.keeps_messages || !change.keeps_mailboxes {
                let rest = QuotaChange { keeps_storage: true, ..change };
                self.propose_account(id, AccountCommand::ChangeLimits(rest)).await?;
            }
            Ok(())
        })
    }

    /// Both the change and its undoing are conditional, so that neither overwrites a change which it has not seen.
    async fn set_storage_limit(&self, mut account: Account, new: Option<u64>) -> Result<(), StoreError> {
        let swap = |expected, new| AccountCommand::SwapStorageLimit { expected, new };
        for _ in 0..ATTEMPTS_MAX {
            let old = account.limits.storage_bytes;
            let limits = QuotaLimits { storage_bytes: new, ..account.limits };
            let result = self.commit_within_domain(&account, limits, swap(old, new), swap(new, old)).await;
            if result != Err(CONFLICT) {
                return result;
            }
            account = self.stored_account(&AccountSelector::Id(account.id)).await?.account;
        }
        Err(StoreError::unavailable("other changes of the quota keep overtaking this one"))
    }

    /// Reserves the space for new limits, commits them, and checks the domain again: an overlapping change may have settled the account
    /// meanwhile, and another account may have taken the space.
    async fn commit_within_domain(
        &self,
        account: &Account,
        limits: QuotaLimits,
        set: AccountCommand,
        undo: AccountCommand,
    ) -> Result<(), StoreError> {
        let counted =
            |limits| DomainIndexEntry::with_limits(account, limits).storage_bytes.unwrap_or(u64::MAX);
        let grows = DomainIndexEntry::of(account).is_some() && counted(limits) > counted(account.limits);
        if grows {
            self.assign_quota(account, limits, DomainIndexCheck::Limits).await?;
        }
        self.commit_and_settle(account, set).await?;
        if !grows || !self.domain_of(&account.address).await?.as_ref().is_some_and(is_overassigned) {
            return Ok(());
        }
        tracing::info!(account = %account.id, "undoing a change of a quota, because its domain no longer has the space");
        self.commit_and_settle(account, undo).await?;
        Err(DomainError::TooMuchAssigned.into())
    }

    async fn commit_and_settle(&self, account: &Account, command: AccountCommand) -> Result<(), StoreError> {
        let committed = self.propose_account(account.id, command).await.map(drop);
        if committed.is_ok() || committed == Err(CONFLICT) {
            self.settle_index_entry(account.id, &account.address).await?;
        }
        committed
    }
}

fn is_overassigned(domain: &Domain) -> bool {
    let bytes_max = domain.settings.assigned_bytes_max;
    bytes_max.is_some_and(|bytes_max| domain.assigned_bytes > u128::from(bytes_max))
}
