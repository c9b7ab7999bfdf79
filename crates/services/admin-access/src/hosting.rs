//! Finds out whether a new address has made its domain hosted. The administrator is told, because the address may be mistyped.

use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::address::Address;
use mailstore::domain::{DomainError, DomainName, Hosting};
use mailstore::ports::Administration;
use mailstore::{Rejection, StoreError};
use tokio::time::timeout;

/// The change itself reports an outage, so a lookup does not wait for its end.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(5);

/// The domains of new addresses that are not hosted yet. A failed lookup only costs the note.
pub struct UnhostedDomains(Vec<DomainName>);

impl UnhostedDomains {
    /// Call this before adding the addresses.
    pub async fn of(addresses: &[&Address], service: &dyn Administration) -> Self {
        let names: BTreeSet<_> = addresses.iter().copied().filter_map(DomainName::of).collect();
        let mut unhosted = Vec::new();
        for name in names {
            match hosting(&name, service).await {
                Some(Hosting::Unclaimed) => unhosted.push(name),
                Some(_) => {}
                None => break,
            }
        }
        Self(unhosted)
    }

    /// Returns those of them that are hosted now.
    pub async fn now_hosted(self, service: &dyn Administration) -> Vec<DomainName> {
        let mut hosted = Vec::new();
        for name in self.0 {
            if hosting(&name, service).await == Some(Hosting::On) {
                hosted.push(name);
            }
        }
        hosted
    }
}

async fn hosting(name: &DomainName, service: &dyn Administration) -> Option<Hosting> {
    match timeout(LOOKUP_TIME_MAX, service.domain_show(name)).await.ok()? {
        Ok(domain) => Some(domain.settings.hosting),
        Err(StoreError::Rejected(Rejection::Domain(DomainError::Missing))) => Some(Hosting::Unclaimed),
        Err(_) => None,
    }
}
