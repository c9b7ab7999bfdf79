//! Tells the administrator when a new address has made its domain hosted, because that address may be mistyped.

use std::collections::BTreeSet;

use mailstore::address::Address;
use mailstore::domain::{DomainError, DomainName, Hosting};
use mailstore::ports::Administration;
use mailstore::{Rejection, StoreError};

use crate::console::Console;

/// The domains of new addresses that are not hosted yet. A failed lookup only costs the note.
pub(crate) struct UnhostedDomains(Vec<DomainName>);

impl UnhostedDomains {
    /// Call this before adding the addresses.
    pub(crate) async fn of(addresses: &[&Address], service: &dyn Administration) -> Self {
        let names: BTreeSet<_> = addresses.iter().copied().filter_map(DomainName::of).collect();
        let mut unhosted = Vec::new();
        for name in names {
            let is_unhosted = match service.domain_show(&name).await {
                Ok(domain) => domain.settings.hosting == Hosting::Unclaimed,
                Err(StoreError::Rejected(Rejection::Domain(DomainError::Missing))) => true,
                // The command reports an outage itself, and should not wait for it once for each domain.
                Err(_) => break,
            };
            if is_unhosted {
                unhosted.push(name);
            }
        }
        Self(unhosted)
    }

    /// Prints a note for each of them that is hosted now.
    pub(crate) async fn report(self, service: &dyn Administration, console: &mut Console<'_>) {
        for name in self.0 {
            if service.domain_show(&name).await.is_ok_and(|domain| domain.settings.hosting == Hosting::On) {
                // A failure to print a note does not fail the command.
                let _ = writeln!(
                    console.errors,
                    "facteur: {name} is now a hosted domain: all its mail is delivered here"
                );
            }
        }
    }
}
