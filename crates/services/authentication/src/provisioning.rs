//! Auto-provisioning for users of external identity sources. An account is created at the first login or delivery, and then
//! [follows](crate::following) the source.

use std::sync::Arc;

use account_store::{AccountStore, tables};
use accounts::AccountToProvision;
use futures::future::BoxFuture;
use mailstore::account::{Account, QuotaChange, QuotaLimits};
use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::border::SourceValues;
use mailstore::domain::DomainName;
use mailstore::limits::ALIASES_MAX;
use mailstore::login_method::{LoginMethod, SourceLink};
use mailstore::ports::{AccountSelector, Administration, RecipientRefusal};
use mailstore::source_key::SourceKey;
use mailstore::{AccountId, Rejection, SourceOutage, StoreError};
use sasl::{IdentityQuery, IdentitySource, KnownUser, UserProfile};

use crate::conflicts::{Conflict, Conflicts};
use crate::links::LinkLocks;

/// A domain in which no user has an address (RFC 2606).
pub(crate) const NO_DOMAIN: &str = "facteur.invalid";

/// Looks users up in the identity sources, and creates and updates their accounts.
pub struct Provisioner {
    pub(crate) store: AccountStore,
    pub(crate) identities: Arc<dyn IdentitySource>,
    pub(crate) conflicts: Conflicts,
    pub(crate) link_locks: Box<LinkLocks>,
}

impl Provisioner {
    pub(crate) fn new(store: AccountStore, identities: Arc<dyn IdentitySource>) -> Self {
        Self { store, identities, conflicts: Conflicts::default(), link_locks: Box::default() }
    }

    /// Returns whether this node has an identity source besides the stored accounts.
    #[must_use]
    pub fn has_sources(&self) -> bool {
        self.identities.is_external()
    }

    /// Looks a user up in the identity sources. An address that several users share names none.
    ///
    /// # Errors
    /// [`SourceOutage::Timeout`], [`SourceOutage::SharedAddress`], or an internal error if the user's data cannot be decoded.
    pub(crate) async fn look_up_in_sources(
        &self,
        query: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<KnownUser>, StoreError> {
        match self.ask_sources(query, account).await? {
            Some(KnownUser { profile: Some(shared), .. }) if !shared.members.is_empty() => {
                Err(SourceOutage::SharedAddress.into())
            }
            user => Ok(user),
        }
    }

    /// Looks a user up under the query's name, and then under the login names of their account.
    pub(crate) async fn ask_sources(
        &self,
        query: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<KnownUser>, StoreError> {
        match (self.ask_by_name(query, account).await?, account) {
            (None, Some(account)) => {
                let found = Box::pin(self.ask_by_login_name(query, account)).await?;
                Ok(found.map(|(_, known)| known))
            }
            (known, _) => Ok(known),
        }
    }

    pub(crate) async fn ask_by_name(
        &self,
        query: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<KnownUser>, StoreError> {
        let known = self.identities.look_up(query, account).await;
        known.map_err(|error| {
            let user = &query.name;
            let account = account.map(|account| account.id);
            if error.is_retryable() {
                // An unreachable source is logged once, not for each lookup.
                tracing::debug!(%user, ?account, %error, "failed to look up user in the identity source");
                return SourceOutage::Timeout.into();
            }
            tracing::error!(%user, ?account, %error, "failed to decode the credentials of a user");
            StoreError::Internal(error.to_string())
        })
    }

    /// Returns the address record of a user from an identity source, creating the account if needed.
    ///
    /// # Errors
    /// If the source or storage is unavailable, and [`SourceOutage::OtherOwner`] if an operator has to decide whose the address is.
    pub(crate) async fn provision(&self, profile: UserProfile) -> Result<AddressRecord, StoreError> {
        let router = self.store.router()?;
        if let Some(key) = &profile.key
            && let Some(info) = Box::pin(router.account_with_key(key)).await?
        {
            return Ok(AddressRecord {
                address: Box::pin(self.sync_address(&info.account, &profile)).await?,
                account: info.account.id,
                state: AddressState::Active,
            });
        }
        Box::pin(router.free_for_user(&profile.address, profile.key.as_ref())).await?;
        if let Some(record) = router.record_in_use(&profile.address).await?
            && !Box::pin(router.dissolve_source_team(record.account)).await?
        {
            Box::pin(self.check_holder(&record, &profile)).await?;
            return Ok(record);
        }
        Box::pin(self.check_not_vacated(&profile.address)).await?;
        // Deliveries look the user up by this address. If the source cannot find them by it, all their mail would be
        // rejected, until the account has learnt their login name.
        let found = self.find_recipient(&profile.address, None).await?;
        let method = if found.is_some_and(|found| found.address == profile.address) {
            LoginMethod::AtSource(SourceLink::default())
        } else if let Some((name, _)) = Box::pin(self.find_listed(&profile.address)).await? {
            LoginMethod::AtSource(SourceLink::default().with_names(profile.address.clone(), vec![name]))
        } else {
            let address = &profile.address;
            tracing::info!(%address, "the identity source does not find the user by their mail address");
            LoginMethod::Unset
        };
        let has_key = profile.key.is_some();
        let record = Box::pin(self.account_for(profile, method)).await?;
        if has_key {
            // The account's leader stores the ID, so that even an account without mail follows a new address.
            drop(Box::pin(router.check_account(record.account)).await);
        }
        Ok(record)
    }

    /// Fails if the account that holds a user's address is someone else's. An alias proves nothing, so the source
    /// must then find the same user by the account's own address.
    async fn check_holder(&self, record: &AddressRecord, profile: &UserProfile) -> Result<(), StoreError> {
        if profile.key.is_none() && record.address == profile.address {
            return Ok(());
        }
        let holder = self.store.router()?.stored_account(&AccountSelector::Id(record.account)).await?;
        let has_other_id = SourceKey::conflict(profile.key.as_ref(), holder.source_key.as_ref());
        if has_address(&holder.account, &profile.address) {
            return if has_other_id { Err(self.report_other_user(&holder.account)) } else { Ok(()) };
        }
        let owner = self.find_recipient(&holder.account.address, None).await?;
        if has_other_id || owner.is_none_or(|owner| owner.address != profile.address) {
            // The alias may be the account's former address, which the source has yet to give up.
            Box::pin(self.check_not_vacated(&profile.address)).await?;
            return Err(self.report_alias(&profile.address));
        }
        Ok(())
    }

    /// Returns the link that ties an account to the user who has its address, and reserves their key.
    ///
    /// # Errors
    /// [`Rejection::Secret`] if there is no such user, so that all mail would bounce, and [`Rejection::AddressTaken`] if they have
    /// another account.
    pub(crate) async fn link_from_source(&self, account: &Account) -> Result<SourceLink, StoreError> {
        let link = account.credentials.source_link();
        // With a password of its own, the account would be found instead of the source's user.
        let tied = link.is_some().then_some(account);
        let user = self.find_recipient(&account.address, tied).await?;
        let UserProfile { key, id, .. } = user.ok_or(Rejection::Secret)?;
        if let Some(key) = &key
            && !self.store.router()?.reserve_key(key, account.id).await?
        {
            return Err(Rejection::AddressTaken.into());
        }
        let link = link.unwrap_or_default().with_key(key);
        Ok(if self.store.keeps_source_findings() {
            link.with_findings(|findings| findings.id = id)
        } else {
            link
        })
    }

    /// Returns the address record of a user who authenticated with an access token, creating the account if needed.
    ///
    /// # Errors
    /// If storage is unavailable, and [`SourceOutage::OtherOwner`] if the address is an alias, or a rename has vacated it.
    pub(crate) async fn provision_by_token(&self, address: Address) -> Result<AddressRecord, StoreError> {
        if self.store.router()?.record_in_use(&address).await?.is_none() {
            Box::pin(self.check_not_vacated(&address)).await?;
        }
        self.account_for(UserProfile::new(address), LoginMethod::Unset).await
    }

    async fn account_for(
        &self,
        profile: UserProfile,
        method: LoginMethod,
    ) -> Result<AddressRecord, StoreError> {
        let method = match method {
            LoginMethod::AtSource(link) if self.store.keeps_source_findings() => {
                let listed = profile.aliases.iter().take(ALIASES_MAX).cloned().collect();
                LoginMethod::AtSource(link.with_findings(|findings| findings.listed = listed))
            }
            method => method,
        };
        let account = AccountToProvision {
            address: profile.address,
            credentials: method.into(),
            quota_bytes: profile.quota_bytes,
            aliases: profile.aliases,
        };
        let router = self.store.router()?;
        let record = Box::pin(router.find_or_provision(&account)).await?;
        if Address::candidates(account.address.as_str()).contains(&record.address) {
            Ok(record)
        } else {
            Err(self.report_alias(&account.address))
        }
    }

    /// Sets the quota of a locally led account to the source's value. A failure does not reject the user.
    async fn sync_quota(&self, account: &Account, profile: &UserProfile) {
        if account.credentials.source_link().is_none() {
            return;
        }
        let Some(bytes) = profile.quota_bytes else { return };
        let storage_bytes = Some(bytes).filter(|bytes| *bytes > 0);
        if account.limits.storage_bytes == storage_bytes {
            return;
        }
        let limits = QuotaLimits { storage_bytes, ..account.limits };
        let change =
            QuotaChange { limits, keeps_storage: false, keeps_messages: true, keeps_mailboxes: true };
        let adapted = async { self.store.router()?.apply_quota(account.clone(), change).await };
        match Box::pin(adapted).await {
            Ok(()) => {}
            Err(StoreError::Rejected(Rejection::Domain(error))) => {
                tracing::warn!(account = %account.id, %error, "the domain refuses the quota from the identity source; the account keeps its own");
            }
            Err(error) => {
                tracing::debug!(account = %account.id, %error, "failed to apply the quota from the identity source; will retry");
            }
        }
    }

    /// Renames the account of a user whose address has changed, and returns its address.
    pub(crate) async fn sync_address(
        &self,
        account: &Account,
        profile: &UserProfile,
    ) -> Result<Address, StoreError> {
        if profile.is_stale || has_address(account, &profile.address) {
            return Ok(account.address.clone());
        }
        let router = self.store.router()?;
        Box::pin(router.confirm_alias(&profile.address)).await?;
        if router.account_of_address(&profile.address).await?.is_some_and(|holder| holder != account.id)
            || !Box::pin(self.has_left_address(account, profile)).await
        {
            return Ok(account.address.clone());
        }
        let address =
            router.follow_address(account.id, &account.address, &profile.address, &profile.aliases).await?;
        if address != account.address && profile.aliases.contains(&account.address) {
            router.alias_add(&AccountSelector::Id(account.id), account.address.clone()).await?;
        }
        Ok(address)
    }

    /// Returns whether the source confirms now that an account's owner has another main address. A cached entry may be older than the
    /// account's last rename.
    async fn has_left_address(&self, account: &Account, owner: &UserProfile) -> bool {
        let query =
            IdentityQuery { bypasses_cache: true, ..IdentityQuery::for_mail(account.address.clone()) };
        // An account that another node has read comes without its credentials.
        let linked = account.credentials.source_link().is_some().then_some(account);
        let Ok(known) = self.ask_sources(&query, linked).await else { return false };
        let Some(user) = known.and_then(|known| known.profile) else { return true };
        let has_stayed = user.key == owner.key && has_address(account, &user.address);
        !user.is_stale && !has_stayed
    }

    /// Ties a locally led account without a password to the user who has its address, and copies their quota and findings.
    ///
    /// # Errors
    /// Only [`SourceOutage::OtherOwner`], if that user has another account.
    pub(crate) async fn sync(&self, account: &Account, profile: &UserProfile) -> Result<(), StoreError> {
        if !has_address(account, &profile.address) || profile.conflicts_with(account) {
            return Ok(());
        }
        let is_due = match account.credentials.login_method() {
            LoginMethod::Unset => true,
            LoginMethod::AtSource(link) => profile.key.is_some() && profile.key.as_ref() != link.key(),
            LoginMethod::MembersOnly | LoginMethod::Password(_) => false,
        };
        if is_due {
            match Box::pin(self.tie(account)).await {
                Ok(()) => {}
                Err(StoreError::Rejected(Rejection::AddressTaken)) => {
                    return Err(self.report_other_user(account));
                }
                Err(error) => {
                    tracing::debug!(account = %account.id, %error, "failed to tie an account to its identity source; will retry")
                }
            }
        }
        self.sync_quota(account, profile).await;
        if let Err(error) = Box::pin(self.sync_findings(account, profile)).await {
            tracing::debug!(account = %account.id, %error, "failed to store what the identity source lists for an account; will retry");
        }
        Ok(())
    }

    /// Stores the ID of an account's owner, and marks those of its aliases as the source's that their entry lists. Only a lookup for
    /// mail adds or releases an alias, because the entries of a user's login names may differ.
    async fn sync_findings(&self, account: &Account, profile: &UserProfile) -> Result<(), StoreError> {
        let Some(link) = account.credentials.source_link() else { return Ok(()) };
        if profile.is_stale || !self.store.keeps_source_findings() {
            return Ok(());
        }
        let mut listed: Vec<_> = profile
            .aliases
            .iter()
            .filter(|alias| !link.findings().listed.contains(*alias))
            .cloned()
            .collect();
        if !listed.is_empty() {
            let held = self.store.read_account(account.id, tables::account_info).await?.aliases;
            listed.retain(|alias| held.contains(alias));
        }
        let is_tied = profile.is_tied_to(account);
        self.update_findings(account, |findings| {
            findings.listed.extend(listed.iter().cloned());
            findings.has_staff_forward = false;
            if is_tied {
                findings.id.clone_from(&profile.id);
            }
        })
        .await
    }

    /// Like [`sync`](Self::sync), for a login whose lookup ran on another node, which has chosen the account.
    pub(crate) async fn refresh(&self, account: &Account) {
        if let Ok(Some(profile)) = self.find_recipient(&account.address, Some(account)).await {
            // The error is logged.
            drop(self.sync(account, &profile).await);
        }
    }

    async fn tie(&self, account: &Account) -> Result<(), StoreError> {
        let link = self.link_from_source(account).await?;
        self.store_link(account, link).await
    }

    /// Returns the user of an external source who receives the mail for an address.
    pub(crate) async fn find_recipient(
        &self,
        address: &Address,
        account: Option<&Account>,
    ) -> Result<Option<UserProfile>, StoreError> {
        let found = self.look_up_in_sources(&IdentityQuery::for_mail(address.clone()), account).await?;
        let Some(profile) = found.and_then(|user| user.profile) else {
            return Ok(None);
        };
        let is_tied = account.is_some_and(|account| profile.is_tied_to(account));
        Ok((is_tied || Box::pin(self.is_meant_for(address, &profile)).await?).then_some(profile))
    }

    /// Returns whether the source maps an address to a user on purpose, and not by ignoring the domain, as the filter `(uid=%n)` does.
    pub(crate) async fn is_meant_for(
        &self,
        address: &Address,
        profile: &UserProfile,
    ) -> Result<bool, StoreError> {
        let domain = DomainName::of(address);
        if domain.is_none() || domain == DomainName::of(&profile.address) || profile.aliases.contains(address)
        {
            return Ok(true);
        }
        let Some(anywhere) = DomainName::parse(NO_DOMAIN).and_then(|name| name.address_for(address)) else {
            return Ok(false);
        };
        let found = self.look_up_in_sources(&IdentityQuery::for_mail(anywhere), None).await?;
        let ignores_domain =
            found.and_then(|user| user.profile).is_some_and(|found| found.address == profile.address);
        if ignores_domain {
            tracing::debug!(%address, "ignoring a user of another domain whom the identity source finds by the local part");
        }
        Ok(!ignores_domain)
    }

    /// Returns what the source determines for a locally led account.
    pub async fn source_values(&self, account: AccountId) -> Result<SourceValues, StoreError> {
        let account = self.store.read_account(account, tables::account).await?;
        let Some(link) = account.credentials.source_link() else {
            return Ok(SourceValues {
                could_refill_address: Box::pin(self.could_refill_address(&account)).await,
                ..SourceValues::default()
            });
        };
        let found =
            Box::pin(self.ask_sources(&IdentityQuery::for_mail(account.address.clone()), Some(&account)))
                .await?;
        let own = match found.and_then(|user| user.profile) {
            Some(user) if self.is_owner_by_address(&account, &user).await? => Some(user),
            Some(_) | None => None,
        };
        let could_refill_address = own.is_some() && Box::pin(self.could_refill_address(&account)).await;
        Ok(own.map_or_else(SourceValues::default, |profile| SourceValues {
            has_user: true,
            could_refill_address,
            quota_bytes: profile.quota_bytes,
            // Only the key leads back to a renamed account.
            address: (profile.key.is_some() && link.key().is_some()).then_some(profile.address),
        }))
    }

    /// Returns the address record of a recipient that an identity source knows, creating the account if needed.
    pub fn provision_for_delivery<'a>(
        &'a self,
        address: &'a Address,
    ) -> BoxFuture<'a, Result<Option<AddressRecord>, StoreError>> {
        Box::pin(async move {
            let profile = match self.find_recipient(address, None).await {
                Ok(Some(profile)) => profile,
                Ok(None) => match Box::pin(self.find_listed(address)).await? {
                    Some((_, profile)) => profile,
                    None => return Ok(None),
                },
                Err(error) => {
                    return Box::pin(self.provision_shared(address)).await?.map(Some).ok_or(error);
                }
            };
            Box::pin(self.provision_recipient(profile)).await.map(Some)
        })
    }

    /// Returns the address record of a user who is about to get mail, creating the account if needed.
    pub(crate) async fn provision_recipient(
        &self,
        profile: UserProfile,
    ) -> Result<AddressRecord, StoreError> {
        let wanted = Address::candidates(profile.address.as_str());
        let is_tied = profile.key.is_some();
        let record = Box::pin(self.provision(profile)).await?;
        if !is_tied || wanted.contains(&record.address) {
            return Ok(record);
        }
        // The account could not follow its user. Unless its leader finds them anyway, their mail would bounce.
        let router = self.store.router()?;
        if Box::pin(router.check_account(record.account)).await == Err(RecipientRefusal::Unknown) {
            self.conflicts.note(&record.address, Conflict::NotRenamed);
            return Err(SourceOutage::NotRenamed.into());
        }
        Ok(record)
    }

    /// Reports that a user's address is an alias of somebody else's account.
    fn report_alias(&self, alias: &Address) -> StoreError {
        self.conflicts.note(alias, Conflict::AdministratorsAlias);
        SourceOutage::OtherOwner.into()
    }

    /// Reports that the source has given an account's address to a user with another ID.
    pub(crate) fn report_other_user(&self, account: &Account) -> StoreError {
        self.conflicts.note(&account.address, Conflict::OtherUser);
        SourceOutage::OtherOwner.into()
    }
}

/// Returns whether an account has this address, in any spelling of its domain.
pub(crate) fn has_address(account: &Account, address: &Address) -> bool {
    account.address == *address || address.other_spellings().contains(&account.address)
}
