//! Only an administrator's act makes a domain [hosted](Hosting). Otherwise one user of a large provider could make the site refuse
//! everybody's mail to it. For the same reason, a domain that is hosted only because of its accounts lapses with its last address.

use futures::TryStreamExt;
use mailstore::address::Address;
use mailstore::border::Agent;
use mailstore::domain::{
    Domain, DomainChange, DomainCommand, DomainError, DomainField, DomainName, DomainSettings, Hosting,
};
use mailstore::links::LinkKind;
use mailstore::{Rejection, StoreError};
use topology::FeatureLevel;

use crate::AccountRouter;

impl AccountRouter {
    /// Creates a missing domain as unclaimed. Call it before a login or an alias would create it as hosted.
    pub(crate) async fn note_domain(&self, name: Option<DomainName>) -> Result<(), StoreError> {
        let Some(name) = name else { return Ok(()) };
        let found = self.look_up_domain(&name).await?;
        if !found.is_complete || found.domain.is_some_and(|domain| !domain.has_lapsed()) {
            return Ok(());
        }
        tracing::info!(domain = %name, "creating a domain that no administrator has added; it is not hosted");
        let change = hosting_change(&name, Hosting::Unclaimed);
        let create = DomainCommand::Create(change, u64::from_le_bytes(self.random()));
        match Box::pin(self.propose_domain(&name, create)).await {
            Err(StoreError::Rejected(Rejection::Domain(DomainError::Exists))) => Ok(()),
            created => created,
        }
    }

    /// Makes the domain of an address that an administrator adds hosted, if it is unclaimed.
    pub(crate) async fn claim_domain(&self, address: &Address) -> Result<(), StoreError> {
        let domain = self.domain_of(address).await?;
        let Some(domain) = domain.filter(|domain| domain.settings.hosting == Hosting::Unclaimed) else {
            return Ok(());
        };
        if self.agent != Agent::Site {
            self.check_no_foreign_aliases(&domain.name).await?;
        }
        let claim = if self.has_lapsing_domains() {
            DomainCommand::Claim
        } else {
            DomainCommand::Configure(hosting_change(&domain.name, Hosting::On))
        };
        Box::pin(self.propose_domain(&domain.name, claim)).await
    }

    fn has_lapsing_domains(&self) -> bool {
        let known = self.topology().and_then(|access| access.known().get());
        known.is_some_and(|known| known.feature_level >= FeatureLevel::LAPSING_DOMAINS)
    }

    /// Ends the hosting of a domain that has lost an address, if nothing else keeps it. A failure is left to the daily scan.
    pub(crate) async fn note_lost_address(&self, address: &Address) {
        if let Some(name) = DomainName::of(address)
            && let Err(error) = Box::pin(self.lapse_if_unused(&name)).await
        {
            tracing::info!(domain = %name, %error, "failed to check whether a domain is still in use; the daily scan retries");
        }
    }

    /// Ends the hosting of a domain that nobody has configured, and in which nobody has an address.
    pub(crate) async fn lapse_if_unused(&self, name: &DomainName) -> Result<(), StoreError> {
        let is_awaited = self.deferral().check_domain(name).is_err();
        if is_awaited || !self.has_lapsing_domains() || self.has_default_backend() {
            return Ok(());
        }
        let found = self.look_up_domain(name).await?;
        let knows_all_users =
            found.lacks_identity_source && found.is_complete && found.has_links && !found.is_unconfirmed;
        if !knows_all_users || !found.domain.as_ref().is_some_and(Domain::may_lapse) {
            return Ok(());
        }
        for kind in [LinkKind::Alias, LinkKind::Removed] {
            if self.list_links(name, kind, None).await?.try_next().await?.is_some() {
                return Ok(());
            }
        }
        if self.all_domains().await?.iter().any(|other| other.settings.alias_of.as_ref() == Some(name)) {
            return Ok(());
        }
        self.propose_domain(name, DomainCommand::Lapse).await?;
        tracing::info!(domain = %name, "no longer hosting a domain that nobody has configured, because its last address is gone");
        Ok(())
    }

    /// Fails if an account of another domain has an alias or the catch-all in this one.
    pub(crate) async fn check_no_foreign_aliases(&self, name: &DomainName) -> Result<(), StoreError> {
        let mut aliases = Box::pin(self.list_links(name, LinkKind::Alias, None)).await?;
        while let Some((_, holder)) = aliases.try_next().await? {
            if DomainName::of(&holder.account.address).as_ref() != Some(name) {
                return Err(DomainError::ForeignAliases.into());
            }
        }
        Ok(())
    }
}

fn hosting_change(name: &DomainName, hosting: Hosting) -> DomainChange {
    DomainChange {
        name: name.clone(),
        settings: DomainSettings { hosting, ..DomainSettings::default() },
        fields: vec![DomainField::Hosting],
    }
}
