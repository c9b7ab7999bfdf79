//! Addresses that a rename has vacated while an identity source may still give them to the account's owner.
//!
//! Without a stable ID, an operator renames the account first and changes the source afterwards. In between, a login or a message would
//! create a second account for the same user, and its mail would be hidden from them once the source has changed.
//!
//! A reserved record under a hash of the address leads to the renamed account. The address itself is free, so an operator can assign it
//! at once. The account does not list the record, and the daily scan of addresses deletes it after [`VACANCY_DURATION`].

use std::time::Duration;

use mailstore::account::Account;
use mailstore::address::{Address, AddressState};
use mailstore::source_key::SourceKey;
use mailstore::{AccountId, StoreError};

use crate::AccountRouter;
use crate::addresses::is_removed;

/// How long the record of a vacated address is kept. It is longer than the five days for which MTAs usually retry a message.
pub const VACANCY_DURATION: Duration = Duration::from_hours(7 * 24);

/// The kind of these records' keys. No LDAP attribute has such a name.
const KIND: &str = "facteur.vacated";

/// Returns whether this is the address of a record that stands for a vacated address.
#[must_use]
pub fn is_vacancy(record_address: &Address) -> bool {
    let parts = record_address.as_str().split_once(':');
    record_address.domain().is_none() && parts.is_some_and(|(kind, _)| kind == KIND)
}

fn record_address(vacated: &Address) -> Result<Address, StoreError> {
    let key = SourceKey::new(KIND, vacated.as_str().as_bytes());
    let key = key.ok_or_else(|| StoreError::Internal("invalid key of a vacated address".to_owned()))?;
    debug_assert!(is_vacancy(key.as_address()), "the scan keeps the record");
    Ok(key.as_address().clone())
}

impl AccountRouter {
    /// Records that an account is about to give up its address. It replaces the record of an earlier holder.
    pub(crate) async fn note_vacancy(&self, address: &Address, account: AccountId) -> Result<(), StoreError> {
        let key = record_address(address)?;
        let earlier = self.address_record(&key).await?;
        if let Some(earlier) = earlier.filter(|earlier| earlier.account != account) {
            self.release_address(&key, earlier.account).await?;
        }
        self.take_address(&key, account, AddressState::Reserved).await
    }

    /// Returns the account that has recently vacated an address, in any spelling, unless it has been removed since.
    ///
    /// # Errors
    /// A storage error.
    pub async fn vacated_by(&self, address: &Address) -> Result<Option<Account>, StoreError> {
        for spelling in Address::candidates(address.as_str()) {
            if let Some(record) = self.address_record(&record_address(&spelling)?).await?
                && let Some(info) = self.record_owner(&record).await?
                && !is_removed(&info.account)
            {
                return Ok(Some(info.account));
            }
        }
        Ok(None)
    }
}
