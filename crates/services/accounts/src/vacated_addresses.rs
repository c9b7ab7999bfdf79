//! Addresses that a rename has vacated while an identity source may still give them to the account's owner.
//!
//! Without a stable ID, an operator renames the account first and changes the source afterwards. In between, a login or a message would
//! create a second account for the same user, and the renamed one would look like a leaver's.
//!
//! The rename therefore leaves two reserved records that lead to the account: one under a hash of the address, and one under a hash of
//! the account's id. The address itself is free, so an operator can assign it at once. The account does not list the records. They count
//! for seven days, and the daily scan of addresses then deletes them.

use std::time::Duration;

use mailstore::account::Account;
use mailstore::address::{Address, AddressState};
use mailstore::border::BorderError;
use mailstore::source_key::SourceKey;
use mailstore::{AccountId, StoreError};

use crate::AccountRouter;
use crate::addresses::is_removed;

/// How long the records count. It is longer than the five days for which MTAs usually retry a message.
const VACANCY_DURATION: Duration = Duration::from_hours(7 * 24);

/// The kinds of the records' keys. No LDAP attribute has such a name.
const BY_ADDRESS: &str = "vacancy.address";
const BY_ACCOUNT: &str = "vacancy.account";

fn key(kind: &str, id: &[u8]) -> Result<Address, StoreError> {
    let key = SourceKey::new(kind, id).map(|key| key.as_address().clone());
    key.ok_or_else(|| StoreError::Internal(format!("failed to build a key of kind {kind}")))
}

impl AccountRouter {
    /// Records that an account is about to give up its address. That replaces the record of an earlier holder.
    pub(crate) async fn note_vacancy(&self, account: &Account) -> Result<(), StoreError> {
        let by_address = key(BY_ADDRESS, account.address.as_str().as_bytes())?;
        let earlier = self.address_record(&by_address).await?;
        if let Some(earlier) = earlier.filter(|earlier| earlier.account != account.id) {
            self.release_address(&by_address, earlier.account).await?;
        }
        for key in [by_address, key(BY_ACCOUNT, &account.id.0)?] {
            self.take_address(&key, account.id, AddressState::Reserved).await?;
        }
        Ok(())
    }

    /// Returns the account that has recently vacated an address, in any spelling, unless it has been removed.
    pub async fn vacated_by(&self, address: &Address) -> Result<Option<AccountId>, StoreError> {
        for spelling in Address::candidates(address.as_str()) {
            let key = key(BY_ADDRESS, spelling.as_str().as_bytes())?;
            if let Some(record) = self.address_record(&key).await?
                && self.is_recent_vacancy(&key).await?
                && let Some(info) = self.record_owner(&record).await?
                && !is_removed(&info.account)
            {
                return Ok(Some(info.account.id));
            }
        }
        Ok(None)
    }

    /// Refuses to give an account an address that the source still has for the owner of another, whose password would then open it.
    pub(crate) async fn check_source_has_released(
        &self,
        address: &Address,
        account: AccountId,
    ) -> Result<(), StoreError> {
        let Some(other) = self.vacated_by(address).await?.filter(|other| *other != account) else {
            return Ok(());
        };
        let keeps =
            self.at_leader(other, |node| async move { node.source_keeps_address(other, address).await });
        if keeps.await? {
            tracing::info!(%account, %other, "refusing a rename to an address that the identity source still has for the owner of another account");
            return Err(BorderError::SetBySource.into());
        }
        Ok(())
    }

    /// Returns whether an account has recently vacated an address. From feature level 17, the account counts its owner's absence itself.
    pub async fn has_vacated(&self, account: AccountId) -> Result<bool, StoreError> {
        let key = key(BY_ACCOUNT, &account.0)?;
        Ok(self.address_record(&key).await?.is_some() && self.is_recent_vacancy(&key).await?)
    }

    /// Returns whether an existing address record is one of a vacancy, and still counts.
    pub(crate) async fn is_current_vacancy(&self, key: &Address) -> Result<bool, StoreError> {
        let kind = key.as_str().split_once(':').map(|(kind, _)| kind);
        let is_vacancy = key.domain().is_none() && matches!(kind, Some(BY_ADDRESS | BY_ACCOUNT));
        Ok(is_vacancy && self.is_recent_vacancy(key).await?)
    }

    /// Returns whether a record has not expired yet.
    async fn is_recent_vacancy(&self, key: &Address) -> Result<bool, StoreError> {
        let changed = self.at_leader(key.slot(), |node| async move { node.address_changed_at(key).await });
        Ok(changed.await?.is_some_and(|changed| self.now() < changed.after(VACANCY_DURATION)))
    }
}
