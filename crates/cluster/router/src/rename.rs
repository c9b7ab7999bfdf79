//! Renaming an account, in the steps that [`addresses`](crate::addresses) describes.

use mailstore::StoreError;
use mailstore::account::AccountState;
use mailstore::address::{Address, AddressState};
use mailstore::command::AccountCommand;
use mailstore::domain::{DomainName, DomainPolicy, MemberCheck};
use mailstore::ports::AccountSelector;
use mailstore::query::AccountInfo;

use crate::router::Router;

impl Router {
    /// Gives the account that `before` describes another login address.
    pub(crate) async fn rename(
        &self,
        selector: &AccountSelector,
        before: AccountInfo,
        address: Address,
    ) -> Result<(), StoreError> {
        let account = before.account.id;
        self.reclaim_address(&address, Some(account)).await?;
        let is_elsewhere = |former: &Address| DomainName::of(former) != DomainName::of(&address);
        let changes_domain = is_elsewhere(&before.account.address);
        let moves = changes_domain && !matches!(before.account.state, AccountState::Removed { .. });
        if moves {
            let limits = before.account.limits.covering(&before.account.usage);
            self.admit(&address, (account, limits), MemberCheck::Limits)
                .await?;
        }
        let taken = self.take_address(&address, account, AddressState::Active).await;
        if moves && matches!(taken, Err(StoreError::Rejected(_))) {
            self.release(&address, account).await?;
        }
        taken?;
        self.propose_account(account, AccountCommand::SetAddress(address.clone()))
            .await?;
        // A concurrent reconciliation may have released it before the account recorded it.
        self.take_address(&address, account, AddressState::Active).await?;
        let policy = match changes_domain {
            true => DomainPolicy::default(),
            false => before.domain_policy,
        };
        self.adopt_policy(&address, account, policy).await?;
        // If an earlier attempt got this far, only the selector still has the old address.
        let called = match selector {
            AccountSelector::Address(called) => Some(called),
            AccountSelector::Id(_) => None,
        };
        for former in [Some(&before.account.address), called].into_iter().flatten() {
            if is_elsewhere(former) {
                self.release(former, account).await?;
            }
            if *former != address && !before.aliases.contains(former) {
                self.release_address(former, account).await?;
            }
        }
        Ok(())
    }
}
