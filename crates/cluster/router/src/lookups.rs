//! Reads the records by which a name leads to an account or a domain.

use std::sync::Arc;

use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::domain::{Domain, DomainLookup, DomainName};
use mailstore::ports::{AccountSelector, StorageNode};
use mailstore::{AccountId, Rejection, StoreError};

use crate::retry::Attempts;
use crate::router::Router;

/// Why mail and logins for an unknown domain are deferred.
pub const AWAITS_INITIAL_NODE: StoreError = StoreError::unavailable(
    "the domain is unknown, and a node of `cluster.nodes` has never joined this cluster",
);

impl Router {
    /// Reads an address record from its group.
    ///
    /// # Errors
    /// If that group is unavailable, or lacks the record while a takeover is being reconciled.
    pub async fn address_record(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError> {
        self.address_record_within(&mut self.attempts(), address).await
    }

    pub(crate) async fn address_record_within(
        &self,
        attempts: &mut Attempts,
        address: &Address,
    ) -> Result<Option<AddressRecord>, StoreError> {
        let read = |node: Arc<dyn StorageNode>| async move { node.address_record(address).await };
        attempts.is_light = true;
        let was_in_doubt = self.may_lack_records(address.slot());
        let record = self.at_leader_within(attempts, address.slot(), read).await?;
        // The record of a source key, which has no domain, stays reserved.
        let is_settled =
            |record: &AddressRecord| record.state != AddressState::Reserved || address.domain().is_none();
        if record.as_ref().is_some_and(is_settled) || !(was_in_doubt || self.may_lack_records(address.slot()))
        {
            Ok(record)
        } else {
            Err(StoreError::unavailable("the addresses are being checked after a takeover"))
        }
    }

    /// Returns the address record for a user name, trying each of its [`Address::candidates`]. Aliases do not match.
    pub async fn record_named(&self, name: &str) -> Result<Option<AddressRecord>, StoreError> {
        self.record_named_within(&mut self.attempts(), name).await
    }

    pub(crate) async fn record_named_within(
        &self,
        attempts: &mut Attempts,
        name: &str,
    ) -> Result<Option<AddressRecord>, StoreError> {
        for address in Address::candidates(name) {
            let record = self.address_record_within(attempts, &address).await?;
            if record.as_ref().is_some_and(|record| record.state != AddressState::Alias) {
                return Ok(record);
            }
        }
        Ok(None)
    }

    /// Returns the ID of the selected account, which need not exist.
    ///
    /// # Errors
    /// [`Rejection::NoSuchAccount`] for an unknown address, or if its group is unavailable.
    pub async fn select(&self, selector: &AccountSelector) -> Result<AccountId, StoreError> {
        match selector {
            AccountSelector::Id(account) => Ok(*account),
            AccountSelector::Address(address) => {
                let record = self.record_named(address.as_str()).await?;
                record.map(|record| record.account).ok_or_else(|| Rejection::NoSuchAccount.into())
            }
        }
    }

    /// Reads a domain from its group.
    pub async fn look_up_domain(&self, name: &DomainName) -> Result<DomainLookup, StoreError> {
        self.at_leader(name.id().slot(), |node| async move { node.domain(name).await }).await
    }

    /// Returns the domain of an address, if it has one that exists.
    pub async fn domain_of(&self, address: &Address) -> Result<Option<Domain>, StoreError> {
        match DomainName::of(address) {
            Some(name) => Ok(self.look_up_domain(&name).await?.domain),
            None => Ok(None),
        }
    }

    /// Fails if the node that has the domain of an unknown address may have been reverted to a snapshot.
    pub async fn check_confirmed(&self, address: Option<Address>) -> Result<(), StoreError> {
        match address.as_ref().and_then(DomainName::of) {
            Some(name) if self.look_up_domain(&name).await?.is_unconfirmed => Err(StoreError::unavailable(
                "the address is unknown, and the server has yet to compare its data with the backup",
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Fails if an unknown address may yet return from a backup, or its whole domain may be on a node that has not joined.
    pub async fn check_not_awaited(&self, address: &Address) -> Result<(), StoreError> {
        self.deferral().check_address(address)?;
        let is_awaited = self.awaits_initial_node() && address.domain().is_some();
        if is_awaited && self.domain_of(address).await?.is_none() { Err(AWAITS_INITIAL_NODE) } else { Ok(()) }
    }
}
