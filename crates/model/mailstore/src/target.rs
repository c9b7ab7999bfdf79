//! The stored targets of team addresses and forwards. A local one is an account, so that its mail never passes to a later holder of
//! the address.

use std::collections::BTreeSet;

use crate::address::Address;
use crate::ids::AccountId;

/// The stored targets of one team address or forward.
pub type BoundTargets = BTreeSet<Target>;

/// A target.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Target {
    /// The address that the target had when it was last looked up.
    pub address: Address,
    /// Whom the target stands for.
    pub binding: Binding,
}

/// Whom a target stands for.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Binding {
    /// Whoever has the address. Only the targets that an identity source determines stay so.
    Unbound,
    /// A user of another server, or of a passthrough backend. It is bound if it gets an account here.
    Elsewhere,
    /// Nobody yet, or the catch-all of its owner's domain. In that domain, a team's target is bound to the first holder of the
    /// address, and a forward's lapses then.
    Pending,
    /// Nobody, until it is set again.
    Orphaned,
    /// Nobody: the target of a forward was pending, and its address has got a holder since. That concerns the forward's owner, and not the
    /// operator. Old entries have marked such a target as orphaned.
    Lapsed,
    /// An account or team address.
    Account {
        /// The account.
        id: AccountId,
        /// The detail of a subaddress.
        detail: Option<String>,
    },
}

impl Binding {
    /// Returns whether the target stands for nobody until it is set again.
    #[must_use]
    pub fn is_inactive(&self) -> bool {
        matches!(self, Self::Orphaned | Self::Lapsed)
    }
}

impl From<Address> for Target {
    fn from(address: Address) -> Self {
        let binding = Binding::Unbound;
        Self { address, binding }
    }
}

impl Target {
    /// Returns the account that it is bound to.
    #[must_use]
    pub fn account(&self) -> Option<AccountId> {
        match self.binding {
            Binding::Account { id, .. } => Some(id),
            Binding::Unbound
            | Binding::Elsewhere
            | Binding::Pending
            | Binding::Orphaned
            | Binding::Lapsed => None,
        }
    }

    /// Returns whether two targets stand for the same: by account and detail if both are bound, and otherwise by address.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        match self.account().and(other.account()) {
            Some(_) => self.binding == other.binding,
            None => self.address == other.address,
        }
    }
}

/// Targets as administrators and users see them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TargetList {
    /// All but the inactive ones. Setting these again gives nobody mail that is meant for a former holder of an address.
    pub targets: Vec<String>,
    /// The entries of `targets` that do not exist yet.
    pub pending: Vec<String>,
    /// The targets that are skipped, because they are removed or stand for nobody.
    pub inactive: Vec<String>,
}

impl From<&BoundTargets> for TargetList {
    fn from(all: &BoundTargets) -> Self {
        let listed = |is_wanted: fn(&Binding) -> bool| {
            let wanted = all.iter().filter(|target| is_wanted(&target.binding));
            let mut addresses: Vec<_> = wanted.map(|target| target.address.to_string()).collect();
            addresses.dedup();
            addresses
        };
        Self {
            targets: listed(|binding| !binding.is_inactive()),
            pending: listed(|binding| *binding == Binding::Pending),
            inactive: listed(Binding::is_inactive),
        }
    }
}
