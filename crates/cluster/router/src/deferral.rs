//! Which addresses and domains a backup may yet bring back, or give to others. Their mail is deferred.

use std::collections::BTreeSet;

use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use topology::{Awaited, FeatureLevel, Topology};

const AWAITED: StoreError =
    StoreError::unavailable("accounts have yet to return from the backup; see `facteur doctor`");

/// The rules at one moment. Take them before a lookup, during which the last account may return. Each check fails with a transient error.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Deferral {
    /// `None` stands for all, here and below.
    addresses: Option<BTreeSet<Address>>,
    domains: Option<BTreeSet<DomainName>>,
    /// The addresses that may no longer belong to their holders.
    released: Option<BTreeSet<Address>>,
    holds_backends: bool,
    /// Whether a job is going to bring the addresses back.
    is_merging: bool,
}

impl Default for Deferral {
    fn default() -> Self {
        Self {
            addresses: Some(BTreeSet::new()),
            domains: Some(BTreeSet::new()),
            released: Some(BTreeSet::new()),
            holds_backends: false,
            is_merging: false,
        }
    }
}

impl Deferral {
    pub(crate) fn of(topology: &Topology) -> Self {
        let state = &topology.backup;
        let awaited = if state.may_lack_accounts() {
            state.awaited.clone()
        } else {
            Awaited::nothing()
        };
        let lists_domains = topology.feature_level >= FeatureLevel::RECOVERY
            && (state.forks.is_empty() || state.job.is_enabled());
        let is_listed =
            !state.may_lack_accounts() || (lists_domains && awaited.domains.len() <= Awaited::DOMAINS_MAX);
        let is_merging = state.job.is_enabled() && !state.forks.is_empty();
        let is_first_pass = is_merging && !state.job.has_failed && awaited.addresses.is_none();
        // All mail waits only while a pass is under way, and never for a backup that has failed.
        let has_released_any = is_first_pass && awaited.released.len() > Awaited::RELEASED_MAX;
        Self {
            is_merging: is_merging && !state.has_yielded,
            // The abandoned history may have cut an account over.
            holds_backends: is_first_pass,
            released: (!has_released_any).then_some(awaited.released),
            // A copy that has taken the backup may have created any account.
            addresses: awaited
                .addresses
                .filter(|_| state.restores.is_empty() && !state.has_yielded),
            domains: is_listed.then_some(awaited.domains),
        }
    }

    /// Checks that none of these addresses may return. They are only read if some address may.
    ///
    /// # Errors
    /// Otherwise.
    pub fn check_addresses(&self, addresses: impl IntoIterator<Item = Address>) -> Result<(), StoreError> {
        let awaited = self.addresses.as_ref().ok_or(AWAITED)?;
        check(!awaited.is_empty() && addresses.into_iter().any(|address| awaited.contains(&address)))
    }

    /// Checks that an address may not return, in any spelling.
    ///
    /// # Errors
    /// Otherwise.
    pub fn check_address(&self, address: &Address) -> Result<(), StoreError> {
        self.check_addresses([address.as_str()].into_iter().flat_map(Address::candidates))
    }

    /// Checks that the backup has taken none of these addresses from its present holder. They are only read if it has taken some.
    ///
    /// # Errors
    /// Otherwise.
    pub fn check_holder(&self, addresses: impl IntoIterator<Item = Address>) -> Result<(), StoreError> {
        let released = self.released.as_ref().ok_or(AWAITED)?;
        check(!released.is_empty() && addresses.into_iter().any(|address| released.contains(&address)))
    }

    /// Returns whether the catch-up may give this address back to its owner, so that nobody else may take it.
    #[must_use]
    pub fn reserves(&self, address: &Address) -> bool {
        self.is_merging && self.check_address(address).is_err()
    }

    /// Checks that a domain may not return.
    ///
    /// # Errors
    /// Otherwise.
    pub fn check_domain(&self, name: &DomainName) -> Result<(), StoreError> {
        check(self.domains.as_ref().is_none_or(|awaited| awaited.contains(name)))
    }

    /// Checks that mail may go to a passthrough backend.
    ///
    /// # Errors
    /// Otherwise.
    pub fn check_backends(&self) -> Result<(), StoreError> {
        check(self.holds_backends)
    }
}

fn check(is_awaited: bool) -> Result<(), StoreError> {
    if is_awaited { Err(AWAITED) } else { Ok(()) }
}
