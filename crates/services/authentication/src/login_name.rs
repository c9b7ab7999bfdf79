//! Accounts whose owner has another name in the identity source than their address, such as `web12p1`.
//!
//! The account stores such names, so that it follows its source without its owner's password: in tickets, app passwords and deliveries.

use mailstore::account::{Account, Credentials};
use mailstore::address::Address;
use mailstore::login::Protocols;
use mailstore::login_method::{LoginMethod, OwnerLookup, SourceLink};
use mailstore::{Rejection, SourceOutage, StoreError};
use mailstore_engine::read;
use sasl::{IdentityQuery, KnownUser, UserProfile};

use crate::provisioning::{Provisioner, has_address};

impl Provisioner {
    /// Repeats a query for an account's address under its login names, and then under one that the source lists for the address.
    /// Returns the query that has found the owner, and its answer.
    pub(crate) async fn ask_by_login_name(
        &self,
        query: &IdentityQuery,
        account: &Account,
    ) -> Result<Option<(IdentityQuery, KnownUser)>, StoreError> {
        let Some(link) = account.credentials.source_link() else { return Ok(None) };
        if !has_address(account, &query.name) {
            return Ok(None);
        }
        let mut first = None;
        for name in link.names() {
            let named = under_name(query, name.clone());
            let Some(known) = self.ask_for_owner(&named, account).await? else {
                continue;
            };
            // Nobody knows under which name an app password was made, so a lock of any name applies to it.
            if query.is_for_mail() || known.profile.as_ref().is_some_and(is_locked) {
                return Ok(Some((named, known)));
            }
            first.get_or_insert((named, known));
        }
        if first.is_some() {
            return Ok(first);
        }
        let Some((name, _)) = self.find_listed(&account.address).await? else {
            return Ok(None);
        };
        let named = under_name(query, name);
        let known = self.ask_for_owner(&named, account).await?;
        Ok(known.map(|known| (named, known)))
    }

    /// Looks up the login name with which the owner of an account has got a ticket. Their other names do not stand in for it.
    pub(crate) async fn ask_for_ticket(
        &self,
        name: Address,
        account: &Account,
    ) -> Result<Option<KnownUser>, StoreError> {
        let query = self_service_query(account);
        let Some(known) = self.ask_by_name(&under_name(&query, name), None).await? else {
            return Ok(None);
        };
        if is_owner(&known, account) {
            return Ok(Some(known));
        }
        // Their address in the source may be an alias of the account, whose own address then finds them too.
        let by_address = self.ask_for_profile(&query, Some(account)).await?;
        let address = by_address.map(|profile| profile.address);
        let is_same =
            known.profile.as_ref().is_some_and(|profile| Some(&profile.address) == address.as_ref());
        Ok(is_same.then_some(known))
    }

    /// Returns a login name that the source lists for an address, and its user. It is locked only if all are.
    pub(crate) async fn find_listed(
        &self,
        address: &Address,
    ) -> Result<Option<(Address, UserProfile)>, StoreError> {
        let names = self.identities.login_names(address).await.map_err(|error| {
            tracing::debug!(%address, %error, "failed to list the login names of an address in the identity source");
            StoreError::SourceUnavailable(SourceOutage::Timeout)
        })?;
        let mut locked = None;
        for name in names {
            let query = IdentityQuery::for_mail(name);
            let profile = self.ask_for_profile(&query, None).await?;
            // An earlier source may have the same name.
            let Some(profile) = profile.filter(|profile| profile.address == *address) else {
                continue;
            };
            if !is_locked(&profile) {
                return Ok(Some((query.name, profile)));
            }
            locked.get_or_insert((query.name, profile));
        }
        Ok(locked)
    }

    /// Stores the name with which the owner of a locally led account has given the source's password, if the source does not find them
    /// by the account's address. A failure does not fail the login.
    pub(crate) async fn learn_login_name(&self, account: &Account, name: &Address) {
        let may_learn = match account.credentials.login_method() {
            LoginMethod::Unset => true,
            LoginMethod::AtSource(link) => {
                !link.names().contains(name) || link.address() != Some(&account.address)
            }
            LoginMethod::MembersOnly | LoginMethod::Password(_) => false,
        };
        if may_learn
            && !has_address(account, name)
            && let Err(error) = Box::pin(self.link(account, name)).await
        {
            tracing::debug!(account = %account.id, %error, "failed to store a login name; the next login tries again");
        }
    }

    /// Returns the credentials that give an account to its user in the source, under this login name or one that the source lists.
    ///
    /// # Errors
    /// As [`link_from_source`](Self::link_from_source), and [`Rejection::Secret`] if the name is not its owner's.
    pub(crate) async fn link_again(
        &self,
        mut account: Account,
        name: Option<Address>,
    ) -> Result<Credentials, StoreError> {
        if let Some(name) = &name
            && !self.names_owner(name, &account).await?
        {
            return Err(Rejection::Secret.into());
        }
        let name = match name {
            Some(name) => Some(name),
            None => self.find_listed(&account.address).await?.map(|(name, _)| name),
        };
        if let Some(name) = name {
            account.credentials = self.link_with_name(&account, &name).await?.into();
        }
        Ok(self.link_from_source(&account).await?.into())
    }

    /// Returns whether the source's password no longer opens an account, because that was secured and its own password takes precedence.
    /// Under the account's address, the source would not have been asked.
    pub(crate) async fn is_secured_against_source(&self, account: &Account) -> Result<bool, StoreError> {
        match account.credentials.login_method() {
            LoginMethod::Unset | LoginMethod::AtSource(_) => return Ok(false),
            LoginMethod::MembersOnly | LoginMethod::Password(_) => {}
        }
        let secured = self.store.read_account(account.id, |rows| Ok(read::safeguards(rows)?.secured));
        if secured.await?.is_none() {
            return Ok(false);
        }
        let known = self.ask_by_name(&self_service_query(account), Some(account)).await?;
        Ok(known.is_some_and(|known| known.profile.is_none()))
    }

    async fn link(&self, account: &Account, name: &Address) -> Result<(), StoreError> {
        let by_address = self.ask_by_name(&self_service_query(account), Some(account)).await?;
        if by_address.is_some_and(|known| is_owner(&known, account)) {
            return Ok(());
        }
        let link = self.link_with_name(account, name).await?;
        let linked = Account { credentials: link.clone().into(), ..account.clone() };
        // There is no room for another name.
        if linked.credentials == account.credentials {
            return Ok(());
        }
        // All mail of a linked account would be rejected.
        if self.find_recipient(&account.address, Some(&linked)).await?.is_none() {
            tracing::warn!(
                account = %account.id, login_name = %name,
                "an account does not follow its identity source, whose query for mail finds the user neither by address nor by login name"
            );
            return Ok(());
        }
        self.store_link(account, link).await?;
        tracing::info!(account = %account.id, login_name = %name, "an account follows its identity source under a login name");
        Ok(())
    }

    /// Returns an account's link with one more login name, and without those that are no longer its owner's.
    async fn link_with_name(&self, account: &Account, name: &Address) -> Result<SourceLink, StoreError> {
        let link = account.credentials.source_link().unwrap_or_default();
        let mut names = Vec::new();
        for stored in link.names() {
            if stored == name || self.names_owner(stored, account).await? {
                names.push(stored.clone());
            }
        }
        if !names.contains(name) {
            names.push(name.clone());
        }
        let lookup = Box::pin(self.probe_owner_lookup(account)).await?;
        Ok(link.with_names(account.address.clone(), names).with_owner_lookup(lookup))
    }

    /// Returns how the source finds an account's owner for mail. That can be tested only while it has them.
    async fn probe_owner_lookup(&self, account: &Account) -> Result<OwnerLookup, StoreError> {
        let query = IdentityQuery::for_mail(account.address.clone());
        let by_address = self.ask_for_owner(&query, account).await?;
        if by_address.is_some() || self.find_listed(&account.address).await?.is_some() {
            Ok(OwnerLookup::ByAddress)
        } else {
            Ok(OwnerLookup::ByLoginName)
        }
    }

    /// Returns whether a name is that of an account's owner. A source may know it only for logins, or deny it self-service.
    async fn names_owner(&self, name: &Address, account: &Account) -> Result<bool, StoreError> {
        let for_login = under_name(&self_service_query(account), name.clone());
        for query in [for_login, IdentityQuery::for_mail(name.clone())] {
            if self.ask_for_owner(&query, account).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the profile of the user whom an external source finds under the query's name alone.
    pub(crate) async fn ask_for_profile(
        &self,
        query: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<UserProfile>, StoreError> {
        let known = self.ask_by_name(query, account).await?;
        Ok(known.and_then(|known| known.profile))
    }

    /// Looks a login name up in the external sources. They may have given it to somebody else, who does not count.
    async fn ask_for_owner(
        &self,
        query: &IdentityQuery,
        account: &Account,
    ) -> Result<Option<KnownUser>, StoreError> {
        let known = self.ask_by_name(query, None).await?;
        Ok(known.filter(|known| is_owner(known, account)))
    }
}

/// Returns the query for the owner of an account who uses self-service.
pub(crate) fn self_service_query(account: &Account) -> IdentityQuery {
    IdentityQuery {
        name: account.address.clone(),
        protocol: Protocols::SELF_SERVICE,
        secure: true,
        bypasses_cache: false,
    }
}

fn under_name(query: &IdentityQuery, name: Address) -> IdentityQuery {
    IdentityQuery { name, ..query.clone() }
}

/// Returns whether a user has the account's address, or its stable ID.
fn is_owner(known: &KnownUser, account: &Account) -> bool {
    known
        .profile
        .as_ref()
        .is_some_and(|profile| profile.is_tied_to(account) || has_address(account, &profile.address))
}

fn is_locked(profile: &UserProfile) -> bool {
    profile.restrictions.locked_by.is_some()
}
