//! A cluster without accounts and domains bounces nothing: it has more likely lost its volume than been meant to refuse everybody.

use std::sync::atomic::Ordering;

use futures::{StreamExt, TryStreamExt, stream};
use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::backend::DefaultBackends;
use mailstore::domain::DomainName;
use mailstore::ports::RecipientRefusal;
use router::log_outage;

use crate::AccountRouter;
use crate::recipients::temporary;

const EMPTY: StoreError = StoreError::unavailable(
    "the cluster has no account and no domain; deferring mail instead of bouncing it",
);

impl AccountRouter {
    /// Fails if the cluster [is empty](Self::is_empty), so that mail for this unknown address is deferred.
    pub(crate) async fn check_not_empty(&self, address: Option<Address>) -> Result<(), RecipientRefusal> {
        let name = address.as_ref().and_then(DomainName::of);
        if !Box::pin(self.is_empty(name)).await.map_err(temporary)? {
            return Ok(());
        }
        log_outage(&EMPTY);
        Err(RecipientRefusal::NoAccounts)
    }

    /// Returns whether the cluster has no account, domain, identity source or default backend, and this process has never seen one.
    /// If the domain `likely` exists, no other group is asked.
    ///
    /// # Errors
    /// If a group is unavailable, and the others are empty.
    pub async fn is_empty(&self, likely: Option<DomainName>) -> Result<bool, StoreError> {
        if self.is_in_use.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let is_in_use = self.has_users_elsewhere_or(likely).await? || self.has_domain_or_account().await?;
        self.is_in_use.fetch_or(is_in_use, Ordering::Relaxed);
        Ok(!is_in_use)
    }

    /// Returns whether a backend or an identity source may have users, or the domain `likely` exists.
    async fn has_users_elsewhere_or(&self, likely: Option<DomainName>) -> Result<bool, StoreError> {
        if self.has_default_backend() {
            return Ok(true);
        }
        // The lookup of any name tells of the identity sources.
        let Some(name) = likely.or_else(|| DomainName::parse("invalid")) else {
            return Ok(true);
        };
        let found = self.look_up_domain(&name).await?;
        Ok(found.domain.is_some() || !found.lacks_identity_source)
    }

    pub(crate) fn has_default_backend(&self) -> bool {
        self.backends().default_backends != DefaultBackends::default()
    }

    async fn has_domain_or_account(&self) -> Result<bool, StoreError> {
        let domains = self.domains_of_groups().map_ok(drop);
        let accounts = self.accounts_and_teams().map_ok(drop);
        let mut found = stream::select(domains, accounts);
        let mut outcome = Ok(false);
        while let Some(next) = found.next().await {
            match next {
                Ok(()) => return Ok(true),
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }
}
