//! Renaming an account, in the steps that [`addresses`](crate::addresses) describes.
//!
//! The account records the address that may lead to it without being its own: first the new one, then the old one.
//! Whoever renames the account next, or removes that address's domain, settles it.

use mailstore::account::AccountState;
use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::border::BorderCommand;
use mailstore::command::AccountCommand;
use mailstore::domain::{DomainIndexCheck, DomainIndexEntry, DomainName, DomainPolicy};
use mailstore::links::Link;
use mailstore::ports::AccountSelector;
use mailstore::query::AccountInfo;
use mailstore::{AccountId, StoreError};

use crate::AccountRouter;

impl AccountRouter {
    /// Gives the account that `before` describes another login address.
    pub(crate) async fn rename(
        &self,
        selector: &AccountSelector,
        before: AccountInfo,
        address: Address,
    ) -> Result<(), StoreError> {
        let account = before.account.id;
        let old = &before.account.address;
        self.reclaim_address(&address, Some(account)).await?;
        Box::pin(self.change_address_recorded(&before, &address)).await?;
        let policy = if DomainName::of(old) == DomainName::of(&address) {
            before.domain_policy
        } else {
            DomainPolicy::default()
        };
        self.adopt_policy(&address, account, policy).await?;
        // If an earlier attempt got this far without a record, only the selector still has the old address.
        let called = match selector {
            AccountSelector::Address(called) => Some(called).filter(|called| *called != old),
            AccountSelector::Id(_) => None,
        };
        let former = [Some(old), called].into_iter().flatten();
        for former in former.filter(|former| **former != address) {
            Box::pin(self.settle(account, former)).await?;
        }
        // It was admitted with the quota that it had before, or is still listed under its old address.
        Box::pin(self.settle_index_entry(account, &address)).await?;
        self.note_lost_address(old).await;
        Ok(())
    }

    async fn change_address_recorded(&self, before: &AccountInfo, to: &Address) -> Result<(), StoreError> {
        let account = before.account.id;
        if let Some(earlier) = before.unsettled_address.as_ref().filter(|earlier| *earlier != to) {
            self.settle(account, earlier).await?;
        }
        let begin = BorderCommand::BeginRename { from: before.account.address.clone(), to: to.clone() };
        self.propose_account(account, AccountCommand::Border(begin)).await?;
        let changed = self.change_address(before, to).await;
        if let Err(StoreError::Rejected(_)) = changed {
            self.settle(account, to).await?;
        }
        changed
    }

    /// Points the new address at the account, and then gives it to the account.
    async fn change_address(&self, before: &AccountInfo, to: &Address) -> Result<(), StoreError> {
        let account = before.account.id;
        let moves = DomainName::of(&before.account.address) != DomainName::of(to)
            && !matches!(before.account.state, AccountState::Removed { .. });
        if moves {
            let quota = DomainIndexEntry::with_limits(&before.account, before.account.limits).storage_bytes;
            let member = DomainIndexEntry::new(account, to, quota, before.account.is_team());
            self.admit(to, member, DomainIndexCheck::Limits).await?;
        } else if matches!(before.account.state, AccountState::Removed { .. }) {
            self.link(to, Link::Removed(account)).await?;
        }
        let taken = self.take_address(to, account, AddressState::Active).await;
        if moves && matches!(taken, Err(StoreError::Rejected(_))) {
            self.release(to, account).await?;
        }
        taken?;
        let finish = BorderCommand::FinishRename { to: to.clone(), aliases: before.aliases.clone() };
        self.propose_account(account, AccountCommand::Border(finish)).await?;
        // A concurrent reconciliation may have released it before the account recorded it.
        self.reconcile_address(to, account).await
    }

    /// Takes an address, and the place in its domain, from an account that does not have it.
    pub(crate) async fn settle(&self, account: AccountId, address: &Address) -> Result<(), StoreError> {
        // The record goes last, so that an interrupted call can be repeated.
        self.reconcile_address(address, account).await?;
        let Some(info) = self.existing_account(account).await? else {
            return Ok(());
        };
        if DomainName::of(address) != DomainName::of(&info.account.address) {
            self.release(address, account).await?;
        }
        if info.unsettled_address.as_ref() != Some(address) {
            return Ok(());
        }
        let settle = BorderCommand::Settle(address.clone());
        self.propose_account(account, AccountCommand::Border(settle)).await?;
        // A rename to this address may have been running until now.
        self.reconcile_address(address, account).await?;
        match self.existing_account(account).await? {
            Some(now) if now.account.address != info.account.address => {
                self.reconcile_index_entry(&now.account).await
            }
            Some(_) | None => Ok(()),
        }
    }

    async fn reconcile_address(&self, address: &Address, account: AccountId) -> Result<(), StoreError> {
        let record = AddressRecord { address: address.clone(), account, state: AddressState::Active };
        self.reconcile(&record).await
    }
}
