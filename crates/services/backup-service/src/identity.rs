//! Decides which saved account an address means. Mail belongs to an account, and addresses are reused.

use backup::Repository;
use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::time::Timestamp;
use mailstore::{AccountId, Refusal, Rejection, StoreError};

use crate::error::store_error;
use crate::service::BackupService;

/// The account that a selector means.
pub(crate) struct Resolution {
    pub(crate) id: AccountId,
    /// Another account, which had the address in the last backup run.
    pub(crate) former: Option<AccountId>,
}

impl BackupService {
    /// Resolves an address to the account that has it now, if the backup can contain that. Otherwise it means the account
    /// that had it at the requested time, or else its only former owner.
    pub(crate) async fn resolve_account(
        &self,
        repository: &Repository,
        account: &AccountSelector,
        at: Option<Timestamp>,
    ) -> Result<Resolution, StoreError> {
        let address = match account {
            AccountSelector::Id(id) => {
                return Ok(Resolution { id: *id, former: None });
            }
            AccountSelector::Address(address) => address,
        };
        let listed = repository.account_named(address, at).await.map_err(store_error)?;
        let is_own = self.last_group(repository).is_some();
        let id = match (self.account_with(address).await?, listed) {
            (Some(holder), Some(listed))
                if continues(&holder, listed) && !(is_own && listed == holder.id) =>
            {
                listed
            }
            (Some(holder), _) if is_own && is_meant(&holder, listed, at) => holder.id,
            (holder, _) => {
                // A restored account may have an address that the backup does not know.
                let source = holder.as_ref().and_then(|holder| holder.restoration?.of);
                if let Some(id) = source
                    && listed.is_none()
                    && repository.address_at(id, at).await.map_err(store_error)?.is_some()
                {
                    return Ok(Resolution { id, former: None });
                }
                // A restore resumes from its source, not from a backup of its own partial result. In another cluster's backup,
                // the holder's ID means that source.
                let excluded = if is_own { holder.map(|holder| holder.id) } else { None };
                owner_in_backup(repository, address, at, listed, excluded).await?
            }
        };
        let former = listed.filter(|listed| *listed != id);
        Ok(Resolution { id, former })
    }

    /// Describes what else the operator may mean by an address whose account is not in the backup.
    pub(crate) async fn other_candidates(
        &self,
        repository: &Repository,
        address: &Address,
        at: Option<Timestamp>,
    ) -> Result<Option<String>, StoreError> {
        let Some(id) = self.router.address_holder(address).await? else {
            return Ok(None);
        };
        if self.account_with(address).await?.is_none() {
            let owner = self.existing_account(id).await?;
            return Ok(
                owner.map(|owner| format!("{address} is an alias of {}; use that address", owner.address))
            );
        }
        let owners = match repository.owners_of(address, at).await {
            Err(backup::Error::NoSuchAccount) => Vec::new(),
            owners => owners.map_err(store_error)?,
        };
        let former: Vec<_> = owners.iter().filter(|owner| **owner != id).map(ToString::to_string).collect();
        Ok((!former.is_empty()).then(|| {
            format!(
                "{address} is account {id} now, which this backup does not contain; it has belonged to {}, whose mail you \
                 can restore by ID with --to",
                former.join(", ")
            )
        }))
    }

    /// Returns an account as it is now, if there is one.
    pub(crate) async fn existing_account(&self, id: AccountId) -> Result<Option<Account>, StoreError> {
        match self.router.account_show(&AccountSelector::Id(id)).await {
            Ok(info) => Ok(Some(info.account)),
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the account that has a login address now, unless it is still being created.
    pub(crate) async fn account_with(&self, address: &Address) -> Result<Option<Account>, StoreError> {
        let Some(id) = self.router.address_holder(address).await? else {
            return Ok(None);
        };
        let is_login = |account: &Account| {
            account.address == *address
                || address.other_spellings().into_iter().any(|other| other == account.address)
        };
        Ok(self.existing_account(id).await?.filter(is_login))
    }
}

/// Returns whether an account is a saved one, or was restored from it.
pub(crate) fn continues(account: &Account, saved: AccountId) -> bool {
    account.id == saved || account.restoration.is_some_and(|restoration| restoration.of == Some(saved))
}

/// Returns whether an account merely has the ID of a saved one: a restore reserved the address under that ID, and was interrupted
/// before it recorded its source. `account add` may have completed the account for another user.
pub(crate) fn only_shares_id(account: &Account, saved: &Account) -> bool {
    // If the saved account is a restored one, this may be its original.
    account.id == saved.id
        && account.created != saved.created
        && account.restoration.is_none()
        && saved.restoration.is_none()
}

/// Returns the error for an address that may mean several accounts.
pub(crate) fn ambiguous(detail: &str) -> StoreError {
    Refusal::AmbiguousAddress { detail: detail.into() }.into()
}

/// Returns whether an address in this cluster's backup means its current holder, given the account in the last run.
fn is_meant(holder: &Account, listed: Option<AccountId>, at: Option<Timestamp>) -> bool {
    // The restore of a single mailbox does not record its source, which may be the listed account.
    let may_be_excerpt = holder.restoration.is_some_and(|restoration| restoration.of.is_none())
        && listed.is_some_and(|listed| listed != holder.id);
    at.is_none_or(|at| holder.created <= at) && !holder.is_being_restored() && !may_be_excerpt
}

async fn owner_in_backup(
    repository: &Repository,
    address: &Address,
    at: Option<Timestamp>,
    listed: Option<AccountId>,
    excluded: Option<AccountId>,
) -> Result<AccountId, StoreError> {
    let has_address = |id| async move {
        let saved = repository.address_at(id, at).await.map_err(store_error)?;
        Ok::<_, StoreError>(saved.as_ref() == Some(address))
    };
    // This usual case avoids reading the logs of all groups.
    if let Some(listed) = listed
        && Some(listed) != excluded
        && has_address(listed).await?
    {
        return Ok(listed);
    }
    let mut owners = repository.owners_of(address, at).await.map_err(store_error)?;
    owners.retain(|owner| Some(*owner) != excluded);
    if owners.len() < 2 {
        return owners.pop().or(excluded).ok_or(Rejection::NoSuchAccount.into());
    }
    for owner in &owners {
        if has_address(*owner).await? {
            return Ok(*owner);
        }
    }
    let owners: Vec<String> = owners.iter().map(ToString::to_string).collect();
    Err(ambiguous(&format!(
        "{address} has belonged to the accounts {}, the latest first; give an ID instead of the address, or a time with --at",
        owners.join(", ")
    )))
}
