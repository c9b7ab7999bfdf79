//! Finds the account in this cluster that a saved one has become. Having its address is not enough.

use std::collections::BTreeMap;

use futures::TryStreamExt;
use mailstore::account::{Account, AccountState, Restoration};
use mailstore::address::Address;
use mailstore::ports::AccountSelector;
use mailstore::time::Timestamp;
use mailstore::{AccountId, Rejection, StoreError};

use super::counterparts::shares_message;
use super::{Restorer, Saved};
use crate::error::store_error;
use crate::identity::{ambiguous, continues, only_shares_id};

/// The accounts that earlier restores created, by the ID of the saved one.
pub(super) type Successors = BTreeMap<AccountId, (Address, Restoration)>;

impl Restorer {
    /// Returns the state of an earlier restore of the same request into an account, if there was one.
    pub(super) fn earlier_restore(&self, existing: &Account, saved: AccountId) -> Option<Restoration> {
        self.restoration_from_backup(existing).filter(|earlier| earlier.of == self.whole(saved))
    }

    /// Returns the restore state of an account, unless this backup cannot be its source. Only an account of another cluster keeps
    /// its ID, so in this cluster's backup that ID means the restored account.
    fn restoration_from_backup(&self, account: &Account) -> Option<Restoration> {
        account.restoration.filter(|restoration| !(self.is_own && restoration.of == Some(account.id)))
    }

    /// Returns whether an account that is created under this address is to have the saved one's ID. A copy must not, because the
    /// saved account's rights in other mailboxes follow its ID.
    pub(super) fn keeps_id(&self, saved: Saved<'_>, address: &Address) -> bool {
        !self.is_own && self.request.mailbox.is_none() && *address == saved.account.address
    }

    /// Returns whether a restore to this address creates or completes a copy of an account that is still served. `existing` has the address.
    pub(super) async fn copies_served_account(
        &self,
        saved: AccountId,
        address: &Address,
        existing: Option<&Account>,
    ) -> Result<bool, StoreError> {
        let is_unfinished =
            |restoration: Restoration| !restoration.is_complete || restoration.partial_at.is_some();
        if existing.is_some_and(|existing| !existing.restoration.is_some_and(is_unfinished)) {
            return Ok(false);
        }
        let original = self.service.existing_account(saved).await?.filter(is_served);
        Ok(original.is_some_and(|original| original.address != *address))
    }

    /// Lists all accounts, because only an address or an ID leads to one, and a successor may have neither of the saved one.
    /// Only those that `is_wanted` selects by their current and their saved ID are returned.
    pub(super) async fn successors(
        &self,
        is_wanted: impl Fn(AccountId, AccountId) -> bool,
    ) -> Result<Successors, StoreError> {
        let accounts = self.service.router.accounts_and_teams();
        let successors = accounts.try_filter_map(|info| {
            let restoration = self.restoration_from_backup(&info.account);
            let successor = restoration
                .and_then(|restoration| Some((restoration.of?, (info.account.address, restoration))));
            std::future::ready(Ok(successor.filter(|(saved, _)| is_wanted(info.account.id, *saved))))
        });
        successors.try_collect().await
    }

    /// Refuses to create an account that an earlier restore has created, since its old password would work again.
    pub(super) async fn check_not_restored(&self, saved: &Account) -> Result<(), StoreError> {
        let id = saved.id;
        let address = &saved.address;
        match self.successors(|_, saved| saved == id).await?.get(&id) {
            Some((current, _)) if current != address => Err(ambiguous(&format!(
                "account {id} is already restored, and now named {current}; add `--to {current}`, or `--to {address}` for a \
                 second account"
            ))),
            Some(_) | None => Ok(()),
        }
    }

    /// Refuses to create an account in a domain that may have passed to another customer since it was saved.
    pub(super) async fn check_same_customer(
        &self,
        address: &Address,
        saved_at: Timestamp,
    ) -> Result<(), StoreError> {
        if self.is_own && self.service.router.is_domain_newer(address, saved_at).await? == Some(true) {
            Err(ambiguous(&format!(
                "the domain of {address} was created or changed after this backup, and may have another customer; add `--to \
                 {address}` if it does not, or `--to` with an address in another domain"
            )))
        } else {
            Ok(())
        }
    }

    /// Returns the address that a saved account is restored to without `--to`: its current one, if it still exists.
    pub(super) async fn default_address(
        &self,
        selector: &AccountSelector,
        saved: &Account,
    ) -> Result<Address, StoreError> {
        let named = match selector {
            AccountSelector::Address(address) => self.service.account_with(address).await?,
            AccountSelector::Id(_) => None,
        };
        let current = match named {
            Some(named) if continues(&named, saved.id) => Some(named),
            Some(named) if named.restoration.is_none() => return Err(other_account(&named, saved.id)),
            Some(_) | None => self.service.existing_account(saved.id).await?.filter(is_served),
        };
        Ok(current.map_or_else(|| saved.address.clone(), |current| current.address))
    }

    /// Refuses to restore into an account that is unrelated to the saved one.
    pub(super) async fn check_related(&self, existing: &Account, saved: Saved<'_>) -> Result<(), StoreError> {
        // The restore of a single mailbox does not record its source, so its result is recognized by its mail.
        let is_related = match existing.restoration.filter(|restoration| restoration.of.is_none()) {
            _ if continues(existing, saved.id) => !only_shares_id(existing, saved.account),
            Some(excerpt) if !excerpt.is_complete && existing.usage.messages == 0 => true,
            Some(_) => shares_message(&saved.state.rows, &self.current_rows(existing.id).await?)?,
            None => false,
        };
        is_related.ok_or_else(|| other_account(existing, saved.id))
    }

    /// Returns the account that another user of the saved cluster has here. `hint` is an address that they once had.
    pub(super) async fn successor_of(
        &self,
        id: AccountId,
        hint: Option<&Address>,
    ) -> Result<Option<Account>, StoreError> {
        if let Some(same) = self.service.existing_account(id).await?.filter(is_served) {
            return Ok(Some(same));
        }
        if let Some(restored) = self.successor_at(hint, id).await? {
            return Ok(Some(restored));
        }
        let address = self.repository.address_at(id, self.at).await.map_err(store_error)?;
        self.successor_at(address.as_ref(), id).await
    }

    /// Returns an account that must exist, as it is now.
    pub(super) async fn current_account(&self, id: AccountId) -> Result<Account, StoreError> {
        let existing = self.service.existing_account(id).await?;
        Ok(existing.ok_or(Rejection::NoSuchAccount)?)
    }

    async fn successor_at(
        &self,
        address: Option<&Address>,
        id: AccountId,
    ) -> Result<Option<Account>, StoreError> {
        let Some(address) = address else { return Ok(None) };
        Ok(self.service.account_with(address).await?.filter(|holder| continues(holder, id)))
    }
}

/// Returns whether an account has not been removed.
pub(super) fn is_served(account: &Account) -> bool {
    !matches!(account.state, AccountState::Removed { .. })
}

fn other_account(holder: &Account, saved: AccountId) -> StoreError {
    let address = &holder.address;
    let id = holder.id;
    ambiguous(&format!(
        "{address} is account {id} now, and account {saved} in the backup; add `--to {address}` if both are the same user's, \
         or --to with a new address"
    ))
}
