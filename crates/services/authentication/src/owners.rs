//! Finds the owner of an account in the identity sources. It changes nothing; [`following`](crate::following) acts on the result.

use account_store::tables;
use futures::future::BoxFuture;
use mailstore::account::{Account, AccountState};
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::login_method::{MISSING_DURATION, OwnerLookup, SourceLink};
use mailstore::{SourceOutage, StoreError};
use sasl::{IdSearch, IdentityQuery, KnownUser, UserProfile};

use crate::provisioning::{Provisioner, has_address};

/// Maximum number of aliases by which the owner of an account is looked for.
const ALIAS_LOOKUPS_MAX: usize = 16;

/// What the sources say about the owner of an account.
#[derive(Debug)]
pub(crate) enum Owner {
    Present(Box<UserProfile>),
    /// They were not found, but may only have a new address or login name.
    Missing,
    /// They have left: no user has their ID, they have been missing for seven days, or they are missing and the account is removed.
    Gone,
    /// The sources are unreachable, or this node has none.
    Unknown,
}

/// Whose an account is, and whose its address is.
#[derive(Debug)]
pub(crate) struct Ownership {
    pub(crate) owner: Owner,
    /// The other user, or users, whom the source gives the account's address.
    pub(crate) successor: Option<Box<UserProfile>>,
}

impl Provisioner {
    /// Looks for the owner of a locally led account: by its address, by its login names, and then by their ID. `query` is for the
    /// account's address.
    pub(crate) fn find_owner<'a>(
        &'a self,
        query: &'a IdentityQuery,
        account: &'a Account,
        link: &'a SourceLink,
    ) -> BoxFuture<'a, Result<Ownership, StoreError>> {
        Box::pin(async move {
            let mut successor = None;
            let owner = match Box::pin(self.search_owner(query, account, link, &mut successor)).await {
                Err(StoreError::SourceUnavailable(SourceOutage::Timeout)) => Owner::Unknown,
                found => found?,
            };
            let is_recreated = successor.as_ref().is_some_and(|user| is_main_of(account, user));
            let owner = match owner {
                // The two answers were cached at different times.
                Owner::Present(user) if is_main_of(account, &user) => {
                    successor = None;
                    Owner::Present(user)
                }
                // The source is failing, and the owner may have returned since its last answer.
                Owner::Gone | Owner::Missing if successor.as_ref().is_some_and(|user| user.is_stale) => {
                    Owner::Unknown
                }
                // An entry with the same address and a new ID may be the same person's.
                Owner::Gone if !is_recreated => Owner::Gone,
                Owner::Gone | Owner::Missing => {
                    if self.may_return(account, link, is_recreated).await? {
                        Owner::Missing
                    } else {
                        Owner::Gone
                    }
                }
                owner @ (Owner::Present(_) | Owner::Unknown) => owner,
            };
            Ok(Ownership { owner, successor })
        })
    }

    async fn search_owner(
        &self,
        query: &IdentityQuery,
        account: &Account,
        link: &SourceLink,
        successor: &mut Option<Box<UserProfile>>,
    ) -> Result<Owner, StoreError> {
        match self.ask_by_name(query, Some(account)).await? {
            Some(KnownUser { profile: None, .. }) => return Ok(Owner::Unknown),
            Some(KnownUser { profile: Some(user), .. }) => {
                let user = Box::new(user);
                if self.is_owner_by_address(account, &user).await? {
                    return Ok(Owner::Present(user));
                }
                if Box::pin(self.is_meant_for(&account.address, &user)).await? {
                    *successor = Some(user);
                }
            }
            None => {}
        }
        let named = Box::pin(self.ask_by_login_name(query, account)).await?;
        if let Some(user) = named.and_then(|(_, known)| known.profile).map(Box::new) {
            if owns(account, &user) {
                return Ok(Owner::Present(user));
            }
            successor.get_or_insert(user);
        }
        Box::pin(self.find_by_id(account, link)).await
    }

    /// Returns whether the user whom an account's address finds is its owner. Their own address may be an alias of the account.
    pub(crate) async fn is_owner_by_address(
        &self,
        account: &Account,
        user: &UserProfile,
    ) -> Result<bool, StoreError> {
        if owns(account, user) {
            return Ok(true);
        }
        if !user.members.is_empty() || user.conflicts_with(account) {
            return Ok(false);
        }
        let aliases = self.store.read_account(account.id, tables::account_info).await?.aliases;
        Ok(Address::candidates(user.address.as_str()).iter().any(|address| aliases.contains(address)))
    }

    async fn find_by_id(&self, account: &Account, link: &SourceLink) -> Result<Owner, StoreError> {
        let found = match &link.findings().id {
            Some(id) => self.identities.find_by_id(id, &account.address).await.map_err(|error| {
                tracing::debug!(account = %account.id, %error, "failed to search the identity source for an ID");
                StoreError::from(SourceOutage::Timeout)
            })?,
            None => IdSearch::Unsupported,
        };
        Ok(match found {
            IdSearch::Found(user) if user.is_tied_to(account) => Owner::Present(user),
            IdSearch::Absent => Owner::Gone,
            IdSearch::Excluded if link.owner_lookup() == OwnerLookup::ByAddress => Owner::Gone,
            IdSearch::Found(_) | IdSearch::Excluded => Owner::Missing,
            IdSearch::Unsupported if link.key().is_some() => Box::pin(self.find_by_alias(account)).await?,
            IdSearch::Unsupported => Owner::Missing,
        })
    }

    /// Finds an owner who has kept one of the account's aliases, in a source that cannot be searched for their ID.
    async fn find_by_alias(&self, account: &Account) -> Result<Owner, StoreError> {
        let aliases = self.store.read_account(account.id, tables::account_info).await?.aliases;
        for alias in aliases.into_iter().take(ALIAS_LOOKUPS_MAX) {
            let found = self.ask_for_profile(&IdentityQuery::for_mail(alias), None).await?;
            if let Some(user) = found.filter(|user| user.is_tied_to(account)) {
                return Ok(Owner::Present(Box::new(user)));
            }
        }
        Ok(Owner::Missing)
    }

    /// Returns whether an owner who was not found still counts as missing.
    async fn may_return(
        &self,
        account: &Account,
        link: &SourceLink,
        is_recreated: bool,
    ) -> Result<bool, StoreError> {
        if matches!(account.state, AccountState::Removed { .. }) {
            return Ok(false);
        }
        if let Some(since) = link.missing_since() {
            return Ok(self.store.steady_now() < since.after(MISSING_DURATION));
        }
        if self.store.keeps_source_findings() || is_recreated || link.address().is_some() {
            return Ok(true);
        }
        // The account cannot count the days yet, so it waits only after a rename.
        let router = self.store.router()?;
        Box::pin(router.has_vacated(account.id)).await
    }

    /// Returns whether a user may take an address from an account whose owner is missing. Without IDs, a user who has no account yet
    /// may be that owner under a new address.
    pub(crate) async fn may_succeed(
        &self,
        account: &Account,
        address: &Address,
        user: &UserProfile,
    ) -> Result<bool, StoreError> {
        let domain = DomainName::of(&user.address);
        if domain != DomainName::of(&account.address) && domain != DomainName::of(address) {
            return Ok(false);
        }
        if !user.members.is_empty() || user.conflicts_with(account) {
            return Ok(true);
        }
        if user.is_tied_to(account) {
            return Ok(false);
        }
        let router = self.store.router()?;
        let holder = Box::pin(router.account_of_address(&user.address)).await?;
        Ok(holder.is_some_and(|holder| holder != account.id))
    }
}

/// Returns whether a user has the account's stable ID, or its address and no other ID.
pub(crate) fn owns(account: &Account, user: &UserProfile) -> bool {
    user.is_tied_to(account) || (is_main_of(account, user) && !user.conflicts_with(account))
}

/// Returns whether an account's address is a single user's main one.
pub(crate) fn is_main_of(account: &Account, user: &UserProfile) -> bool {
    user.members.is_empty() && has_address(account, &user.address)
}
