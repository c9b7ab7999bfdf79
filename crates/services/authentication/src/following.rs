//! The one rule: mail for an address reaches the user whom the identity source gives it to, or is deferred.
//!
//! An address record is only a copy of the source's answer, so the leader of the account that it names confirms it.
//!
//! | The account's [owner](Owner) is | Its mail | The aliases that their entry has listed |
//! |---|---|---|
//! | Present | Is accepted. With a stable ID, the account takes their address | Follow the entry |
//! | Missing | Is deferred | Go to a [successor](Provisioner::may_succeed), and stay otherwise |
//! | Gone | Is refused | Are released |
//! | Unknown | Is accepted if it was before, and deferred otherwise | Stay |
//!
//! An account with members, or with a forward that staff have set during the absence, accepts mail regardless. An account cannot
//! release its main address, so the mail for that is sent on to the successor's account.

use account_store::tables;
use futures::future::BoxFuture;
use mailstore::account::{Account, AccountState};
use mailstore::address::Address;
use mailstore::border::AccountMarks;
use mailstore::limits::ALIASES_MAX;
use mailstore::login_method::{OwnerLookup, SourceLink};
use mailstore::{AccountId, Rejection, SourceOutage, StoreError};
use sasl::{IdentityQuery, UserProfile};

use crate::conflicts::Conflict;
use crate::owners::{Owner, Ownership, is_main_of, owns};
use crate::provisioning::{Provisioner, has_address};

/// Maximum number of aliases that one delivery adds. The next delivery adds more.
const ADDED_ALIASES_MAX: usize = 8;
/// Tells the caller to look the address up again.
const RELEASED: StoreError = StoreError::Rejected(Rejection::NoSuchAddress);

impl Provisioner {
    /// Checks that a locally led account takes mail, as far as its identity source decides that. Returns whether the account's
    /// address is no longer its owner's.
    ///
    /// # Errors
    /// [`Rejection::NoSuchAddress`] if its owner has left, and [`StoreError::SourceUnavailable`] while that is unclear.
    pub fn check_owner(&self, account: AccountId) -> BoxFuture<'_, Result<bool, StoreError>> {
        Box::pin(async move {
            let account = self.store.read_account(account, tables::account).await?;
            if account.marks.has(AccountMarks::TEAM_FROM_SOURCE) {
                return match Box::pin(self.follow_members(&account)).await {
                    Ok(())
                    | Err(StoreError::SourceUnavailable(
                        SourceOutage::Timeout | SourceOutage::SharedAddress,
                    )) => Ok(false),
                    Err(error) => Err(error),
                };
            }
            let Some(link) = account.credentials.source_link() else { return Ok(false) };
            let Ownership { owner, successor } = Box::pin(self.follow_owner(&account, &link)).await?;
            // A proxy of 0.6.0 would not ask who has the address instead.
            let must_defer = successor.is_some() && !self.store.keeps_source_findings();
            // Before feature level 17, an account does not record that its owner has left.
            let knows_leavers = self.store.keeps_source_findings() || !self.has_sources();
            let takes_mail = match owner {
                Owner::Present(_) => true,
                Owner::Unknown if link.missing_since().is_none() && knows_leavers => true,
                Owner::Missing | Owner::Gone | Owner::Unknown => self.outlives_owner(&account, &link).await?,
            };
            if must_defer || !takes_mail {
                return Err(match owner {
                    Owner::Present(_) => SourceOutage::OtherOwner.into(),
                    Owner::Unknown => SourceOutage::Timeout.into(),
                    Owner::Gone if !must_defer => Rejection::NoSuchAddress.into(),
                    Owner::Missing | Owner::Gone => self.defer_for_owner(&account, successor.as_deref()),
                });
            }
            Ok(successor.is_some()
                || has_moved(&account, &owner)
                || had_lost_address(&account, &link, &owner))
        })
    }

    /// Confirms that a locally led account has an address. Returns the account that gets its mail instead, if there is one.
    ///
    /// # Errors
    /// [`Rejection::NoSuchAddress`] if the account has given the address up, and [`StoreError::SourceUnavailable`] if an operator has to
    /// decide whose it is.
    pub fn confirm_holder<'a>(
        &'a self,
        address: &'a Address,
        holder: AccountId,
    ) -> BoxFuture<'a, Result<Option<AccountId>, StoreError>> {
        Box::pin(async move {
            let account = match self.store.read_account(holder, tables::account).await {
                // The delivery finds that out too, and knows whether a backup may bring the account back.
                Err(StoreError::Rejected(Rejection::NoSuchAccount)) => return Ok(None),
                read => read?,
            };
            match account.credentials.source_link() {
                None if has_address(&account, address) => Ok(None),
                Some(link) if has_address(&account, address) => {
                    Box::pin(self.confirm_main_address(&account, &link)).await
                }
                Some(link) if link.findings().listed.contains(address) => {
                    Box::pin(self.confirm_listed(address, &account, &link)).await
                }
                Some(_) if !self.has_alias(holder, address).await? => Err(RELEASED),
                Some(_) | None => Box::pin(self.confirm_unlisted(address, &account)).await,
            }
        })
    }

    /// Records that staff have set a forward of a locally led account. If its owner is absent, the account takes mail again.
    pub fn note_staff_forward(&self, account: AccountId) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let account = self.store.read_account(account, tables::account).await?;
            let Some(link) = account.credentials.source_link() else { return Ok(()) };
            // The user may have been deleted a moment ago.
            let query =
                IdentityQuery { bypasses_cache: true, ..IdentityQuery::for_mail(account.address.clone()) };
            match self.find_owner(&query, &account, &link).await?.owner {
                Owner::Present(_) => return Ok(()),
                Owner::Unknown if link.missing_since().is_none() => return Ok(()),
                Owner::Missing | Owner::Gone | Owner::Unknown => {}
            }
            tracing::info!(account = %account.id, "staff have set a forward for an account whose owner is absent, so it takes mail again");
            self.update_findings(&account, |findings| findings.has_staff_forward = true).await
        })
    }

    /// Finds the owner of an account, and makes the account follow them.
    async fn follow_owner(&self, account: &Account, link: &SourceLink) -> Result<Ownership, StoreError> {
        let found = self.find_owner(&IdentityQuery::for_mail(account.address.clone()), account, link).await?;
        match &found.owner {
            Owner::Present(user) if !user.is_stale => {
                Box::pin(self.follow_entry(account, link, user, &found)).await?;
            }
            Owner::Present(_) | Owner::Unknown => {}
            Owner::Missing => self.store_ownership(account, &found, found.successor.is_some()).await,
            Owner::Gone => {
                for alias in &link.findings().listed {
                    self.release_alias(account, alias).await?;
                }
                self.store_ownership(account, &found, found.successor.is_some()).await;
            }
        }
        Ok(found)
    }

    /// Gives an account the addresses and the quota of its owner's entry.
    async fn follow_entry(
        &self,
        account: &Account,
        link: &SourceLink,
        user: &UserProfile,
        found: &Ownership,
    ) -> Result<(), StoreError> {
        // Before the rename, which would refuse to carry these into another domain.
        for alias in link.findings().listed.iter().filter(|alias| !user.lists(alias)) {
            self.release_alias(account, alias).await?;
        }
        let mut account = account.clone();
        let mut has_lost_address = found.successor.is_some();
        if user.is_tied_to(&account) && !has_address(&account, &user.address) {
            let address = Box::pin(self.sync_address(&account, user)).await?;
            if address == account.address {
                self.conflicts.note(&address, Conflict::NotRenamed);
                has_lost_address |= !user.lists(&address);
            } else {
                has_lost_address = false;
                account.address = address;
            }
        }
        self.store_ownership(&account, found, has_lost_address).await;
        Box::pin(self.sync(&account, user)).await?;
        if has_address(&account, &user.address) && !matches!(account.state, AccountState::Removed { .. }) {
            Box::pin(self.add_aliases(&account, link, user)).await?;
        }
        Ok(())
    }

    /// Tries once to add each alias that is new in an entry. One that another account has is still found through the source.
    async fn add_aliases(
        &self,
        account: &Account,
        link: &SourceLink,
        user: &UserProfile,
    ) -> Result<(), StoreError> {
        let listed = &link.findings().listed;
        if !self.store.keeps_source_findings() || listed.len() >= ALIASES_MAX {
            return Ok(());
        }
        for alias in user.aliases.iter().filter(|alias| !listed.contains(*alias)).take(ADDED_ALIASES_MAX) {
            // First, because an alias that is not listed would be the administrator's.
            self.update_findings(account, |findings| findings.listed.extend([alias.clone()])).await?;
            let router = self.store.router()?;
            match Box::pin(router.take_listed_alias(account.id, alias)).await {
                Ok(()) => {}
                Err(error @ (StoreError::Rejected(_) | StoreError::SourceUnavailable(_))) => {
                    tracing::info!(account = %account.id, %alias, %error, "failed to add an alias from the identity source; skipping it");
                }
                Err(error) => {
                    tracing::debug!(account = %account.id, %alias, %error, "failed to add an alias from the identity source; will retry");
                    return self.release_alias(account, alias).await;
                }
            }
        }
        Ok(())
    }

    async fn release_alias(&self, account: &Account, alias: &Address) -> Result<(), StoreError> {
        let router = self.store.router()?;
        Box::pin(router.release_listed_alias(account.id, alias)).await.map_err(|error| match error {
            // A sender would take a rejection for an unknown recipient.
            StoreError::Rejected(_) => StoreError::unavailable("an alias cannot be released now"),
            error => error,
        })?;
        // Last, so that an interrupted release is repeated.
        self.update_link(account.id, |link| {
            link.with_findings(|findings| findings.listed.retain(|listed| listed != alias))
        })
        .await
    }

    async fn confirm_main_address(
        &self,
        account: &Account,
        link: &SourceLink,
    ) -> Result<Option<AccountId>, StoreError> {
        let address = &account.address;
        let Ownership { owner, successor } = Box::pin(self.follow_owner(account, link)).await?;
        if matches!(&owner, Owner::Present(user) if !has_address(account, &user.address))
            && self.store.read_account(account.id, tables::account).await?.address != *address
        {
            return Err(RELEASED);
        }
        let Some(user) = successor else {
            if had_lost_address(account, link, &owner) {
                return Err(SourceOutage::Timeout.into());
            }
            // The account could not follow its owner, and the address may have been another user's since.
            return if has_moved(account, &owner) { Err(SourceOutage::NotRenamed.into()) } else { Ok(None) };
        };
        if !user.members.is_empty() {
            // Their team address cannot be created while this one has the address.
            self.conflicts.note(address, Conflict::OtherUser);
            return Err(SourceOutage::OtherOwner.into());
        }
        if matches!(owner, Owner::Missing | Owner::Unknown)
            && !self.may_succeed(account, address, &user).await?
        {
            return Err(self.defer_for_owner(account, None));
        }
        let record = Box::pin(self.provision_recipient(*user)).await?;
        tracing::debug!(account = %account.id, successor = %record.account, "the identity source gives an account's address to another user");
        Ok(Some(record.account))
    }

    async fn confirm_listed(
        &self,
        alias: &Address,
        account: &Account,
        link: &SourceLink,
    ) -> Result<Option<AccountId>, StoreError> {
        let user = self.user_of_alias(alias).await;
        if user.as_ref().is_some_and(|user| owns(account, user) && user.lists(alias)) {
            return Ok(None);
        }
        let found = self.find_owner(&IdentityQuery::for_mail(account.address.clone()), account, link).await?;
        let is_released = match (&found.owner, &user) {
            (Owner::Present(owner), _) if owner.is_stale => false,
            (Owner::Present(owner), Some(user)) if user.members.is_empty() && user.address == *alias => {
                owner.address != *alias
            }
            (Owner::Present(owner), _) => !owner.lists(alias),
            (Owner::Missing, Some(user)) if self.may_succeed(account, alias, user).await? => true,
            (Owner::Missing, Some(_)) => {
                self.store_ownership(account, &found, found.successor.is_some()).await;
                return Err(self.defer_for_owner(account, found.successor.as_deref()));
            }
            (Owner::Missing, None) | (Owner::Unknown, _) => false,
            (Owner::Gone, _) => true,
        };
        if is_released {
            self.release_alias(account, alias).await?;
            return Err(RELEASED);
        }
        let Some(user) = user else { return Ok(None) };
        Box::pin(self.share_alias(alias, account, user)).await
    }

    /// Turns an account's alias into a team address if several users share it, and returns the account that has it then.
    async fn share_alias(
        &self,
        alias: &Address,
        account: &Account,
        found: UserProfile,
    ) -> Result<Option<AccountId>, StoreError> {
        let holder = Box::pin(self.provision_team(alias, found)).await?.map(|team| team.account);
        if holder != Some(account.id) {
            return Ok(holder);
        }
        // The address of an account that cannot follow its owner does not show that they are one of these users.
        if let Some(link) = account.credentials.source_link() {
            let query = IdentityQuery::for_mail(account.address.clone());
            let owner = self.find_owner(&query, account, &link).await?.owner;
            if link.findings().listed.contains(alias)
                || matches!(owner, Owner::Present(user) if user.lists(alias))
            {
                self.release_alias(account, alias).await?;
                return Err(RELEASED);
            }
        }
        self.conflicts.note(alias, Conflict::AdministratorsAlias);
        Ok(holder)
    }

    /// An administrator's alias stays where it is, and a user of the source who lists it is reported.
    async fn confirm_unlisted(
        &self,
        alias: &Address,
        account: &Account,
    ) -> Result<Option<AccountId>, StoreError> {
        let Some(user) = self.user_of_alias(alias).await else { return Ok(None) };
        if !user.members.is_empty() {
            return Box::pin(self.share_alias(alias, account, user)).await;
        }
        let may_be_owner =
            owns(account, &user) || (user.lists(&account.address) && !user.conflicts_with(account));
        if !may_be_owner && user.lists(alias) {
            let router = self.store.router()?;
            // After a rename, the source has the owner's former address for a while.
            if Box::pin(router.vacated_by(alias)).await? != Some(account.id) {
                self.conflicts.note(alias, Conflict::AdministratorsAlias);
            }
        }
        Ok(None)
    }

    /// Returns whom the source finds by an alias. Without an answer, the alias stays as it is.
    async fn user_of_alias(&self, alias: &Address) -> Option<UserProfile> {
        self.ask_for_profile(&IdentityQuery::for_mail(alias.clone()), None).await.ok().flatten()
    }

    async fn has_alias(&self, account: AccountId, alias: &Address) -> Result<bool, StoreError> {
        Ok(self.store.read_account(account, tables::account_info).await?.aliases.contains(alias))
    }

    /// Returns whether somebody reads an account's mail without its owner.
    async fn outlives_owner(&self, account: &Account, link: &SourceLink) -> Result<bool, StoreError> {
        let info = self.store.read_account(account.id, tables::account_info).await?;
        Ok(!info.members.is_empty()
            || (link.findings().has_staff_forward && !info.forwarding.forward.targets.is_empty()))
    }

    /// Reports an account whose owner is not found, and returns the error for its mail.
    fn defer_for_owner(&self, account: &Account, successor: Option<&UserProfile>) -> StoreError {
        if successor.is_some_and(|user| is_main_of(account, user)) {
            self.conflicts.note(&account.address, Conflict::OtherUser);
            return SourceOutage::OtherOwner.into();
        }
        self.conflicts.note(&account.address, Conflict::OwnerMissing(account.id));
        SourceOutage::OwnerMissing.into()
    }

    /// Stores what the source has answered, for later deliveries and for its outages. A failure does not fail the delivery.
    async fn store_ownership(&self, account: &Account, found: &Ownership, has_lost_address: bool) {
        debug_assert!(!matches!(found.owner, Owner::Unknown), "an outage changes nothing");
        let lost_address = if has_lost_address { Some(account.address.clone()) } else { None };
        let stored = async {
            self.update_findings(account, |findings| findings.lost_address.clone_from(&lost_address)).await?;
            self.store_absence(account, !matches!(found.owner, Owner::Present(_))).await
        };
        if let Err(error) = Box::pin(stored).await {
            tracing::debug!(account = %account.id, %error, "failed to store whether an account's owner is absent; the next delivery tries again");
        }
    }

    /// Stores since when an account's owner is absent. A later absence gets its seven days again.
    async fn store_absence(&self, account: &Account, is_absent: bool) -> Result<(), StoreError> {
        let Some(link) = account.credentials.source_link() else { return Ok(()) };
        if link.missing_since().is_some() == is_absent {
            return Ok(());
        }
        let now = self.store.steady_now();
        match (link.owner_lookup(), is_absent) {
            (OwnerLookup::ByLoginName, true) => {
                self.update_link(account.id, |link| link.with_owner_lookup(OwnerLookup::MissingSince(now)))
                    .await
            }
            (OwnerLookup::MissingSince(_), _) => {
                self.update_link(account.id, |link| link.with_owner_lookup(OwnerLookup::ByLoginName)).await
            }
            (OwnerLookup::ByAddress | OwnerLookup::ByLoginName, _) => {
                self.update_findings(account, |findings| findings.missing_since = is_absent.then_some(now))
                    .await
            }
        }
    }
}

/// Returns whether an account's owner, who is known by their ID, no longer has its address.
fn has_moved(account: &Account, owner: &Owner) -> bool {
    matches!(owner, Owner::Present(user) if user.is_tied_to(account) && !user.lists(&account.address))
}

/// Returns whether the source is unreachable, and its last answer has taken an account's address from it.
fn had_lost_address(account: &Account, link: &SourceLink, owner: &Owner) -> bool {
    matches!(owner, Owner::Unknown) && link.findings().lost_address.as_ref() == Some(&account.address)
}
