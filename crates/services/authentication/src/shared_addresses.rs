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

use crate::provisioning::{NO_DOMAIN, Provisioner, has_address};

impl Provisioner {
    /// Returns the record of the team address for an alias that several users share, creating it if needed. Returns `None` for
    /// any other address, and while the source is unreachable.
    ///
    /// # Errors
    /// If the source does not return all of its users, or a storage error.
    pub async fn provision_shared(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError> {
        let members = match self.members(address).await {
            Ok(Some(members)) => members,
            Err(error @ StoreError::SourceUnavailable(SourceOutage::IncompleteAlias)) => return Err(error),
            Ok(None) | Err(_) => return Ok(None),
        };
        let router = self.store.router()?;
        Box::pin(router.provision_team(address, &members)).await.map(Some)
    }

    /// Gives a team address the targets that its source has now. Fails if there are none.
    pub(crate) async fn follow_members(&self, team: &Account) -> Result<(), StoreError> {
        let targets: Targets = match self.members(&team.address).await? {
            Some(members) => members,
            None => {
                let user = self.find_recipient(&team.address, None).await?.ok_or(Rejection::NoSuchAddress)?;
                if has_address(team, &user.address) {
                    self.store.router()?.dissolve_source_team(team.id).await?;
                    // The sender's next attempt creates the user's account.
                    return Err(SourceOutage::OtherOwner.into());
                }
                parse_target(user.address.as_str()).into_iter().collect()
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
    async fn members(&self, address: &Address) -> Result<Option<Targets>, StoreError> {
        let Some(shared) = self.profile_for(address.clone()).await?.filter(|found| !found.members.is_empty())
        else {
            return Ok(None);
        };
        // A filter that ignores the domain, such as `(uid=%n)`, finds the namesakes of other customers.
        let anywhere = DomainName::parse(NO_DOMAIN).and_then(|name| name.address_for(address));
        if self.profile_for(anywhere.ok_or(Rejection::NoSuchAddress)?).await?.is_some() {
            tracing::warn!(%address, "the identity source finds several users by the local part alone; they do not share the address");
            return Err(SourceOutage::OtherOwner.into());
        }
        if shared.has_more_members {
            tracing::warn!(%address, users = shared.members.len(), "an alias has too many users, or the identity source does not return all of them; deferring its mail");
            return Err(SourceOutage::IncompleteAlias.into());
        }
        Ok(Some(shared.members.into_iter().collect()))
    }

    async fn profile_for(&self, address: Address) -> Result<Option<UserProfile>, StoreError> {
        let found = self.ask_sources(&IdentityQuery::for_mail(address), None).await?;
        Ok(found.and_then(|user| user.profile))
    }
}
