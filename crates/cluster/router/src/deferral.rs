//! Which addresses and domains a backup may yet bring back, or give to others. Their mail is deferred.

use std::collections::BTreeSet;

use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::{Outage, StoreError};
use topology::{Awaited, BackupState, Topology};

pub(crate) const AWAITED: StoreError = StoreError::Unavailable(Outage::AccountsAwaited);

/// The rules at one moment. Take them before a lookup, during which the last account may return. Each check fails with a transient error.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Deferral {
    /// `None` stands for all, here and below.
    addresses: Option<BTreeSet<Address>>,
    domains: Option<BTreeSet<DomainName>>,
    /// The addresses that may no longer belong to their holders.
    released: Option<BTreeSet<Address>>,
    phase: Phase,
}

/// What the catch-up job is doing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// The job brings nothing back by itself.
    Idle,
    /// Any account may be about to change. Only now may all mail wait, and never for a backup that has failed.
    FirstPass,
    /// The first pass cannot begin, because the cluster has yielded the backup.
    Yielded,
    /// The job repeats what has failed.
    Repeating,
}

impl Phase {
    fn of(state: &BackupState) -> Self {
        let is_first_pass = !state.job.has_failed && state.awaited.addresses.is_none();
        match (is_first_pass, state.has_yielded) {
            _ if !state.job.is_enabled() || state.forks.is_empty() => Self::Idle,
            (true, false) => Self::FirstPass,
            (true, true) => Self::Yielded,
            (false, false) => Self::Repeating,
            (false, true) => Self::Idle,
        }
    }

    fn precedes_merge(self) -> bool {
        matches!(self, Self::FirstPass | Self::Yielded)
    }
}

impl Default for Deferral {
    fn default() -> Self {
        Self {
            addresses: Some(BTreeSet::new()),
            domains: Some(BTreeSet::new()),
            released: Some(BTreeSet::new()),
            phase: Phase::Idle,
        }
    }
}

impl Deferral {
    pub(crate) fn of(topology: &Topology) -> Self {
        let state = &topology.backup;
        let awaited = if state.may_lack_accounts() { state.awaited.clone() } else { Awaited::nothing() };
        // Nothing is known of a predecessor's domains before its restore has begun.
        let lists_domains = (state.forks.is_empty() || state.job.is_enabled())
            && (state.predecessor.is_none() || !state.restores.is_empty());
        let is_listed =
            !state.may_lack_accounts() || (lists_domains && awaited.domains.len() <= Awaited::DOMAINS_MAX);
        let phase = Phase::of(state);
        let has_released_any = phase.precedes_merge() && awaited.released.len() > Awaited::RELEASED_MAX;
        Self {
            phase,
            released: (!has_released_any).then_some(awaited.released),
            // A copy that has taken the backup may have created any account.
            addresses: if state.restores.is_empty() && state.predecessor.is_none() && !state.has_yielded {
                awaited.addresses
            } else {
                None
            },
            domains: is_listed.then_some(awaited.domains),
        }
    }

    /// Checks that none of these addresses may return. They are only read if some address may.
    pub fn check_addresses(&self, addresses: impl IntoIterator<Item = Address>) -> Result<(), StoreError> {
        let awaited = self.addresses.as_ref().ok_or(AWAITED)?;
        check(!awaited.is_empty() && addresses.into_iter().any(|address| awaited.contains(&address)))
    }

    /// Checks that an address may not return, in any spelling.
    pub fn check_address(&self, address: &Address) -> Result<(), StoreError> {
        self.check_addresses([address.as_str()].into_iter().flat_map(Address::candidates))
    }

    /// Checks that the backup has taken none of these addresses from its present holder. They are only read if it has taken some.
    pub fn check_holder(&self, addresses: impl IntoIterator<Item = Address>) -> Result<(), StoreError> {
        let released = self.released.as_ref().ok_or(AWAITED)?;
        check(!released.is_empty() && addresses.into_iter().any(|address| released.contains(&address)))
    }

    /// Returns whether the catch-up may give this address back to its owner, so that nobody else may take it.
    #[must_use]
    pub fn reserves(&self, address: &Address) -> bool {
        matches!(self.phase, Phase::FirstPass | Phase::Repeating) && self.check_address(address).is_err()
    }

    /// Checks that a domain may not return.
    pub fn check_domain(&self, name: &DomainName) -> Result<(), StoreError> {
        check(self.domains.as_ref().is_none_or(|awaited| awaited.contains(name)))
    }

    /// Checks that mail may go to a passthrough backend.
    pub fn check_backends(&self) -> Result<(), StoreError> {
        // The abandoned history may have cut an account over.
        check(self.phase.precedes_merge())
    }
}

fn check(is_awaited: bool) -> Result<(), StoreError> {
    if is_awaited { Err(AWAITED) } else { Ok(()) }
}
