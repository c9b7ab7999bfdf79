//! Changes the quota of an account, within what its domain may assign.

use mailstore::StoreError;
use mailstore::account::{Account, QuotaChange};
use mailstore::border::BorderError;
use mailstore::command::AccountCommand;
use mailstore::domain::{DomainError, MemberCheck};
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
        if change.keeps_storage {
            return Ok(());
        }
        // An overlapping change may have settled the account meanwhile, and another account may have taken the space.
        let confirmed = match may_grow && new != old {
            true => self.assign_quota(account, limits, MemberCheck::Limits).await,
            false => Ok(()),
        };
        let is_taken = confirmed == Err(DomainError::TooMuchAssigned.into());
        if is_taken {
            let back = QuotaChange {
                limits: account.limits,
                ..change
            };
            self.commit_quota(account, back).await?;
        }
        self.settle_member(account.id, &account.address).await?;
        if is_taken { confirmed } else { Ok(()) }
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
