//! Gives accounts the address records that a takeover has lost.

use std::collections::BTreeSet;

use mailstore::address::{Address, AddressState};
use mailstore::command::AddressCommand;
use mailstore::query::AccountInfo;
use mailstore::{AccountId, GroupId, StoreError};

use crate::AccountRouter;
use crate::addresses::addresses_of;

impl AccountRouter {
    /// Makes an account's addresses lead to it, and its domain list it. Whatever needs one of the `lost` groups is left out. Returns an
    /// address that stays with another account, and that account.
    pub async fn restore_records(
        &self,
        info: &AccountInfo,
        lost: &BTreeSet<GroupId>,
    ) -> Result<Option<(Address, AccountId)>, StoreError> {
        if self.is_past_retention(&info.account) {
            return Ok(None);
        }
        let mut taken = None;
        for (address, state) in addresses_of(info) {
            if !lost.contains(&self.group_at(address.slot())) {
                taken = taken.or(self.restore_record(info.account.id, address, state, lost).await?);
            }
        }
        if lost.is_empty() {
            self.reconcile_index_entry(&info.account).await?;
            self.reconcile_links_of(info).await?;
        }
        Ok(taken)
    }

    /// As [`restore_records`](Self::restore_records), for an account that may have been purged.
    pub async fn restore_records_of(
        &self,
        account: AccountId,
        lost: &BTreeSet<GroupId>,
    ) -> Result<Option<(Address, AccountId)>, StoreError> {
        match self.existing_account(account).await? {
            Some(info) => self.restore_records(&info, lost).await,
            None => Ok(None),
        }
    }

    async fn restore_record(
        &self,
        account: AccountId,
        address: &Address,
        state: AddressState,
        lost: &BTreeSet<GroupId>,
    ) -> Result<Option<(Address, AccountId)>, StoreError> {
        let stored = self.at_leader(address.slot(), |node| async move { node.address_record(address).await });
        match stored.await? {
            Some(record) if record.account == account && record.state == state => return Ok(None),
            Some(record) if record.account != account => {
                if lost.contains(&self.group_at(record.account)) {
                    return Ok(None);
                }
                let holder = self.record_owner(&record).await?;
                let has_address = |holder: &AccountInfo| {
                    !self.is_past_retention(&holder.account)
                        && addresses_of(holder).any(|(own, _)| own == address)
                };
                if holder.as_ref().is_some_and(has_address) {
                    return Ok(Some((address.clone(), record.account)));
                }
                self.release_address(address, record.account).await?;
            }
            Some(_) | None => {}
        }
        let activation = match state {
            AddressState::Reserved => None,
            AddressState::Active => Some(AddressCommand::Activate { account }),
            AddressState::Alias => Some(AddressCommand::ActivateAlias { account }),
        };
        for command in [AddressCommand::Reserve { account }].into_iter().chain(activation) {
            self.propose_address(address, command).await?;
        }
        tracing::debug!(%account, "restored an address record after the takeover");
        Ok(None)
    }
}
