//! Aliases that several users of an identity source share. Each becomes a team address whose targets follow the source.

use mailstore::account::Account;
use mailstore::address::{Address, AddressRecord};
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::domain::DomainName;
use mailstore::forwarding::{ForwardingCommand, Targets, parse_target};
use mailstore::target::{BoundTargets, Target};
use mailstore::{Rejection, SourceOutage, StoreError};
use mailstore_engine::read;
use sasl::{IdentityQuery, UserProfile};

use crate::conflicts::Conflict;
use crate::provisioning::{NO_DOMAIN, Provisioner, has_address};

impl Provisioner {
    /// Returns the record of the team address for an alias that several users share, creating it if needed. Returns `None` for
    /// any other address, and while the source is unreachable.
    ///
    /// # Errors
    /// If the source does not return all of its users, or a storage error.
    pub async fn provision_shared(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError> {
        match self.profile_for(address.clone()).await {
            Ok(Some(found)) => Box::pin(self.provision_team(address, found)).await,
            Ok(None) | Err(_) => Ok(None),
        }
    }

    /// Like [`provision_shared`](Self::provision_shared), with what the source has found for the address.
    pub(crate) async fn provision_team(
        &self,
        address: &Address,
        found: UserProfile,
    ) -> Result<Option<AddressRecord>, StoreError> {
        let members = match self.members(address, found).await {
            Ok(Some(members)) => members,
            Err(error @ StoreError::SourceUnavailable(SourceOutage::IncompleteAlias)) => return Err(error),
            Ok(None) | Err(_) => return Ok(None),
        };
        let router = self.store.router()?;
        Box::pin(router.provision_team(address, &members)).await.map(Some)
    }

    /// Gives a team address the targets that its source has now. Fails if there are none.
    pub(crate) async fn follow_members(&self, team: &Account) -> Result<(), StoreError> {
        let found = self.profile_for(team.address.clone()).await?.ok_or(Rejection::NoSuchAddress)?;
        let targets: Targets = match self.members(&team.address, found.clone()).await? {
            Some(members) => members,
            None => {
                if !Box::pin(self.is_meant_for(&team.address, &found)).await? {
                    return Err(Rejection::NoSuchAddress.into());
                }
                if has_address(team, &found.address) {
                    self.store.router()?.dissolve_source_team(team.id).await?;
                    // The sender's next attempt creates the user's account.
                    return Err(SourceOutage::OtherOwner.into());
                }
                parse_target(found.address.as_str()).into_iter().collect()
            }
        };
        let targets: BoundTargets = targets.into_iter().map(Target::from).collect();
        let known = self.store.read_account(team.id, |rows| Ok(read::team_targets(rows)?));
        if known.await?.as_ref() != Some(&targets) {
            let command = ForwardingCommand::MakeTeam { creates: None, targets, is_from_source: true };
            self.store
                .propose_for(
                    Subject::Account(team.id),
                    None,
                    Command::Account(AccountCommand::Forwarding(command)),
                )
                .await?;
        }
        Ok(())
    }

    /// Returns the users who share an address, if there are several.
    async fn members(&self, address: &Address, shared: UserProfile) -> Result<Option<Targets>, StoreError> {
        if shared.members.is_empty() {
            return Ok(None);
        }
        // A filter that ignores the domain, such as `(uid=%n)`, finds the namesakes of other customers.
        let anywhere = DomainName::parse(NO_DOMAIN).and_then(|name| name.address_for(address));
        if self.profile_for(anywhere.ok_or(Rejection::NoSuchAddress)?).await?.is_some() {
            self.conflicts.note(address, Conflict::UnclearUsers);
            return Err(SourceOutage::OtherOwner.into());
        }
        if shared.has_more_members {
            self.conflicts.note(address, Conflict::UnclearUsers);
            return Err(SourceOutage::IncompleteAlias.into());
        }
        Ok(Some(shared.members.into_iter().collect()))
    }

    async fn profile_for(&self, address: Address) -> Result<Option<UserProfile>, StoreError> {
        let found = self.ask_sources(&IdentityQuery::for_mail(address), None).await?;
        Ok(found.and_then(|user| user.profile))
    }
}
