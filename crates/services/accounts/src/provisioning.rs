//! Auto-provisioning: creates the account of a user from an external identity source at the first login or delivery.

use mailstore::account::{Credentials, NewAccount, QuotaLimits};
use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::domain::DomainName;
use mailstore::login::LoginRules;
use mailstore::ports::AccountSelector;
use mailstore::{Rejection, StoreError};

use crate::AccountRouter;
use crate::addresses::passthrough_command;

/// Maximum lookups of an account that is being created concurrently. With backoff this takes a few seconds.
const LOOKUPS_MAX: usize = 12;

/// A user who may have no account yet.
#[derive(Clone, Debug)]
pub struct AccountToProvision {
    /// The account's address.
    pub address: Address,
    /// The account's credentials.
    pub credentials: Credentials,
    /// Storage quota in bytes, 0 for unlimited; `None` uses the configured default.
    pub quota_bytes: Option<u64>,
    /// Aliases to add. Those owned by another account are skipped.
    pub aliases: Vec<Address>,
}

impl AccountRouter {
    /// Returns the record of the account that has this address as login name or alias, creating the account if there is
    /// none. Concurrent calls create only one account.
    ///
    /// # Errors
    /// A storage error, or [`Rejection::AddressTaken`] when the address is taken but does not become active.
    pub async fn find_or_provision(&self, user: &AccountToProvision) -> Result<AddressRecord, StoreError> {
        let mut attempts = self.attempts();
        for _ in 0..LOOKUPS_MAX {
            if let Some(record) = self.record_in_use(&user.address).await? {
                return Ok(record);
            }
            match Box::pin(self.provision(user)).await {
                Err(StoreError::Rejected(Rejection::AddressTaken)) => self.pause(&mut attempts).await?,
                made => return made,
            }
        }
        Err(Rejection::AddressTaken.into())
    }

    /// Returns the login record of the account that has this address, in any spelling or as an alias.
    pub async fn record_in_use(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError> {
        for reading in Address::candidates(address.as_str()) {
            match self.address_record(&reading).await? {
                Some(record) if record.state == AddressState::Active => return Ok(Some(record)),
                Some(record) if record.state == AddressState::Alias => {
                    let info = self.stored_account(&AccountSelector::Id(record.account)).await?;
                    return Ok(Some(AddressRecord {
                        address: info.account.address,
                        state: AddressState::Active,
                        ..record
                    }));
                }
                Some(_) | None => {}
            }
        }
        Ok(None)
    }

    async fn provision(&self, user: &AccountToProvision) -> Result<AddressRecord, StoreError> {
        // The user's own account would then find its address taken.
        self.deferral().check_address(&user.address)?;
        let addition = self.prepare_creation(&user.address).await?;
        self.note_domain(DomainName::of(&user.address)).await?;
        let defaults = self.default_limits(&user.address).await?;
        let storage_bytes = match user.quota_bytes {
            None => defaults.storage_bytes,
            Some(bytes) => Some(bytes).filter(|bytes| *bytes > 0),
        };
        let new = NewAccount {
            address: user.address.clone(),
            credentials: user.credentials.clone(),
            limits: QuotaLimits { storage_bytes, ..defaults },
            mailboxes: self.account_defaults().mailboxes.clone(),
        };
        let backend = self.backends().default_backends.of(&user.address).map(passthrough_command);
        let account = self
            .complete_creation(addition, new, LoginRules::default(), backend.into_iter().collect())
            .await?;
        for alias in &user.aliases {
            let added = self.add_alias(&AccountSelector::Id(account), alias.clone()).await;
            if let Err(error) = added {
                tracing::info!(%account, %alias, %error, "failed to add an alias from the identity source; skipping it");
            }
        }
        Ok(AddressRecord { address: user.address.clone(), account, state: AddressState::Active })
    }
}
