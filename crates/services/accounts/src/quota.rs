//! Changes the quota of an account, within what its domain may assign.

use mailstore::StoreError;
use mailstore::account::{Account, QuotaChange, QuotaLimits};
use mailstore::border::BorderError;
use mailstore::command::AccountCommand;
use mailstore::domain::{Domain, DomainError, Member, MemberCheck};
use mailstore::forwarding::ForwardingError;
use mailstore::query::AccountInfo;

use crate::AccountRouter;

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
        let (old, new) = (account.limits.storage_bytes, limits.storage_bytes);
        if new != old {
            let set_by_source = self.values_from_source(info).await?.quota_bytes;
            if set_by_source.is_some_and(|bytes| bytes != new.unwrap_or(0)) {
                return Err(BorderError::SetBySource.into());
            }
        }
        let may_grow = !change.keeps_storage && new.unwrap_or(u64::MAX) >= old.unwrap_or(u64::MAX);
        if may_grow {
            self.assign_quota(account, limits, MemberCheck::Limits).await?;
        }
        self.commit_quota(account, change).await?;
        self.confirm_quota(account, change).await
    }

    /// Records a committed change in the domain. `account` is the state before it.
    ///
    /// An overlapping change may have settled the account since the space was reserved, and another account may have taken it.
    ///
    /// # Errors
    /// [`DomainError::TooMuchAssigned`] in that case, after undoing the change; or a storage error.
    pub async fn confirm_quota(&self, account: &Account, change: QuotaChange) -> Result<(), StoreError> {
        if change.keeps_storage {
            return Ok(());
        }
        self.settle_member(account.id, &account.address).await?;
        let bytes = |limits: QuotaLimits| limits.storage_bytes.unwrap_or(u64::MAX);
        if bytes(change.limits) <= bytes(account.limits) || Member::of(account).is_none() {
            return Ok(());
        }
        let is_exceeded = |domain: Domain| {
            let bytes_max = domain.settings.assigned_bytes_max;
            bytes_max.is_some_and(|bytes_max| domain.assigned_bytes > u128::from(bytes_max))
        };
        if !self.domain_of(&account.address).await?.is_some_and(is_exceeded) {
            return Ok(());
        }
        tracing::info!(account = %account.id, "undoing a change of a quota, because another account has taken the domain's space");
        let back = QuotaChange {
            limits: account.limits,
            ..change
        };
        self.commit_quota(account, back).await?;
        self.settle_member(account.id, &account.address).await?;
        Err(DomainError::TooMuchAssigned.into())
    }

    async fn commit_quota(&self, account: &Account, change: QuotaChange) -> Result<(), StoreError> {
        let command = match self.has_identities(&account.address).await? {
            true => AccountCommand::ChangeLimits(change),
            // Below feature level 12, an entry can only replace all limits.
            false => AccountCommand::SetLimits(change.applied_to(account.limits)),
        };
        self.propose_account(account.id, command).await.map(drop)
    }
}
