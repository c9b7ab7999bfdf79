//! The steps by which an address passes from one user of an identity source to another. The account's leader decides when.

use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::command::AccountCommand;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::source_key::SourceKey;
use mailstore::{AccountId, Rejection, StoreError};

use crate::AccountRouter;

/// What the leader of an account says about one of its address records.
pub(crate) enum Confirmation {
    /// The address's mail goes to this account.
    Holder(AccountId),
    /// The account has given the address up.
    Released,
}

impl AccountRouter {
    /// Lets the leader of an account compare one of its address records with the identity source.
    pub(crate) async fn confirm(&self, record: &AddressRecord) -> Result<Confirmation, StoreError> {
        let address = &record.address;
        let holder = record.account;
        if !self.confirms_addresses() {
            return Ok(Confirmation::Holder(holder));
        }
        match self
            .at_leader(holder, |node| async move { node.confirm_holder(address, Some(holder)).await })
            .await
        {
            Ok(other) => Ok(Confirmation::Holder(other.unwrap_or(holder))),
            Err(StoreError::Rejected(Rejection::NoSuchAddress)) => Ok(Confirmation::Released),
            Err(error) => Err(error),
        }
    }

    /// Lets the account that has an address as an alias release it, if the source has taken it away.
    pub async fn confirm_alias(&self, address: &Address) -> Result<(), StoreError> {
        for spelling in Address::candidates(address.as_str()) {
            if let Some(record) = self.address_record(&spelling).await?
                && record.state == AddressState::Alias
            {
                self.confirm(&record).await?;
            }
        }
        Ok(())
    }

    /// Lets the account that has a user's main address give it up: by releasing an alias, or by following its own user to another address.
    pub async fn free_for_user(&self, address: &Address, key: Option<&SourceKey>) -> Result<(), StoreError> {
        self.confirm_alias(address).await?;
        if key.is_some()
            && let Some(holder) = self.holder_of(address).await?
            && SourceKey::conflict(key, holder.source_key.as_ref())
        {
            // Only the rename matters here, and not whether the account takes mail.
            drop(self.check_account(holder.account.id).await);
        }
        Ok(())
    }

    /// Gives an account an alias that its owner's entry lists.
    ///
    /// # Errors
    /// [`Rejection::AddressTaken`] if another account keeps it.
    pub async fn take_listed_alias(&self, account: AccountId, alias: &Address) -> Result<(), StoreError> {
        if self.address_holder(alias).await? == Some(account) {
            return Ok(());
        }
        self.confirm_alias(alias).await?;
        // The former address of a renamed account waits for its owner's entry to change.
        if self.vacated_by(alias).await?.is_some_and(|renamed| renamed != account) {
            return Err(Rejection::AddressTaken.into());
        }
        self.alias_add(&AccountSelector::Id(account), alias.clone()).await?;
        tracing::info!(%account, %alias, "added an alias that the identity source lists");
        Ok(())
    }

    /// Takes an alias from an account, if it has it. An interrupted call can be repeated.
    pub async fn release_listed_alias(&self, account: AccountId, alias: &Address) -> Result<(), StoreError> {
        let record = self.address_record(alias).await?;
        let Some(record) =
            record.filter(|record| record.account == account && record.state != AddressState::Active)
        else {
            return Ok(());
        };
        self.propose_account(account, AccountCommand::RemoveAlias(alias.clone())).await?;
        tracing::info!(%account, %alias, "released an alias that the identity source no longer gives to the account");
        self.reconcile(&record).await
    }
}
