//! Finds the account of a user of an identity source by their stable ID, and follows changes of their address.

use mailstore::address::{Address, AddressState};
use mailstore::border::{AccountMarks, BorderError};
use mailstore::domain::DomainName;
use mailstore::ports::AccountSelector;
use mailstore::query::AccountInfo;
use mailstore::source_key::SourceKey;
use mailstore::target::{Binding, Target};
use mailstore::{AccountId, Rejection, StoreError};

use crate::AccountRouter;
use crate::targets::FoundTarget;

impl AccountRouter {
    /// Returns the account that is tied to a user.
    pub async fn account_with_key(&self, key: &SourceKey) -> Result<Option<AccountInfo>, StoreError> {
        let Some(record) = self.address_record(key.as_address()).await? else {
            return Ok(None);
        };
        let owner = self.record_owner(&record).await?;
        Ok(owner
            .filter(|info| info.source_key.as_ref() == Some(key) && !self.is_past_retention(&info.account)))
    }

    /// Points a key at an account, whose credentials the caller then changes. Returns `false` if another account is tied to it.
    pub async fn reserve_key(&self, key: &SourceKey, account: AccountId) -> Result<bool, StoreError> {
        let address = key.as_address();
        self.reclaim_address(address, Some(account)).await?;
        if let Some(other) = self.address_record(address).await?.filter(|record| record.account != account) {
            // Releases the key if that account has been untied.
            self.reconcile(&other).await?;
        }
        match self.take_address(address, account, AddressState::Reserved).await {
            Err(StoreError::Rejected(Rejection::AddressTaken)) => Ok(false),
            reserved => reserved.map(|()| true),
        }
    }

    /// Gives an account its user's new address, unless another account has it, or the rename would leave a suspended domain or
    /// carry more than the `aliases` of the source into another one. Only private targets of its forward move along. Returns the
    /// address that the account has then.
    pub async fn follow_address(
        &self,
        account: AccountId,
        old: &Address,
        new: &Address,
        aliases: &[Address],
    ) -> Result<Address, StoreError> {
        let selector = AccountSelector::Id(account);
        let renamed = async {
            let before = self.stored_account(&selector).await?;
            if before.account.marks.has(AccountMarks::FORMER) {
                return Err(BorderError::Former.into());
            }
            if before.domain_policy.is_suspended && DomainName::of(old) != DomainName::of(new) {
                return Err(BorderError::ImposedBySite.into());
            }
            let crossing = self.check_crossing(&before, new, aliases).await?;
            self.note_domain(DomainName::of(new)).await?;
            let owner = before.account.clone();
            // Nobody is there to answer a refusal, which would defer all mail for the new address.
            let ended = ended_targets(old, crossing);
            self.rebind(&owner, ended.clone()).await?;
            let renamed = self.rename(&selector, before, new.clone()).await;
            if let Err(StoreError::Rejected(_)) = renamed {
                let resumed = ended.into_iter().map(|(was, ended)| (ended, was));
                self.rebind(&owner, resumed.collect()).await?;
            } else if !ended.is_empty() {
                tracing::warn!(%account, count = ended.len(), "an account moves to another domain; the targets of its forward that would cross the border are now inactive");
            }
            renamed
        };
        match Box::pin(renamed).await {
            Ok(()) => {
                tracing::info!(%account, "renamed an account whose address has changed in the identity source");
                Ok(new.clone())
            }
            Err(StoreError::Rejected(error)) => {
                tracing::warn!(%account, %error, "failed to give an account its new address from the identity source; it keeps the old one");
                Ok(old.clone())
            }
            Err(error) => Err(error),
        }
    }
}

/// Pairs each target with its inactive form, except the external ones outside the domain of the owner's `former` address.
fn ended_targets(former: &Address, crossing: Vec<FoundTarget>) -> Vec<(Target, Target)> {
    let is_private = |target: &Target| {
        target.binding == Binding::Elsewhere && DomainName::of(&target.address) != DomainName::of(former)
    };
    let with_ended = |target: Target| {
        let ended = Target { address: target.address.clone(), binding: Binding::Orphaned };
        (target, ended)
    };
    let targets = crossing.into_iter().map(|found| found.target);
    targets.filter(|target| !is_private(target)).map(with_ended).collect()
}
