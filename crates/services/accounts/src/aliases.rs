//! Adding and removing aliases. Like a rename, each takes several steps: see [`addresses`](crate::addresses).

use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::command::AccountCommand;
use mailstore::ports::AccountSelector;
use mailstore::{Rejection, StoreError};

use crate::AccountRouter;

impl AccountRouter {
    pub(crate) async fn add_alias(
        &self,
        selector: &AccountSelector,
        alias: Address,
    ) -> Result<(), StoreError> {
        let account = self.select(selector).await?;
        self.reclaim_address(&alias, Some(account)).await?;
        self.take_address(&alias, account, AddressState::Reserved).await?;
        let add = AccountCommand::AddAlias(alias.clone());
        let added = self.propose_account(account, add).await;
        let record = AddressRecord { address: alias, account, state: AddressState::Reserved };
        // Activates the alias, or releases it if the account rejected it.
        let settled = self.reconcile(&record).await;
        added.and(settled)
    }

    pub(crate) async fn remove_alias(&self, alias: &Address) -> Result<(), StoreError> {
        for address in Address::candidates(alias.as_str()) {
            let record = self.address_record(&address).await?;
            if let Some(record) = record.filter(|record| record.state == AddressState::Alias) {
                let remove = AccountCommand::RemoveAlias(address.clone());
                self.propose_account(record.account, remove).await?;
                // It may have become the primary address in the meantime, or an alias again.
                self.reconcile(&record).await?;
                self.note_lost_address(&address).await;
                return Ok(());
            }
        }
        Err(Rejection::NoSuchAddress.into())
    }
}
