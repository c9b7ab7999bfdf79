//! Only an administrator's act makes a domain [hosted](Hosting). Otherwise one user of a large provider could make the site refuse
//! everybody's mail to it.

use futures::TryStreamExt;
use mailstore::address::Address;
use mailstore::border::Agent;
use mailstore::domain::{
    DomainChange, DomainCommand, DomainError, DomainField, DomainName, DomainSettings, Hosting,
};
use mailstore::links::LinkKind;
use mailstore::{Rejection, StoreError};

use crate::AccountRouter;

impl AccountRouter {
    /// Creates a missing domain as unclaimed. Call it before a login or an alias would create it as hosted.
    pub(crate) async fn note_domain(&self, name: Option<DomainName>) -> Result<(), StoreError> {
        let Some(name) = name else { return Ok(()) };
        let found = self.look_up_domain(&name).await?;
        if !found.is_complete || found.domain.is_some() {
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
        let change = hosting_change(&domain.name, Hosting::On);
        Box::pin(self.propose_domain(&domain.name, DomainCommand::Configure(change))).await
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
