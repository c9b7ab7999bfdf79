//! The addresses about which an operator has to decide, for the doctor.
//!
//! A node lists what its own deliveries and logins have met, and checks it again until the cause is gone. After a restart, the MTA's next
//! attempt finds it again.

use std::collections::BTreeMap;
use std::time::Duration;

use accounts::AccountRouter;
use mailstore::address::Address;
use mailstore::ports::{MtaDirectory, RecipientRefusal};
use mailstore::{AccountId, SourceOutage, StoreError};
use parking_lot::Mutex;

use crate::provisioning::Provisioner;

/// Maximum number of addresses that a node lists.
const CONFLICTS_MAX: usize = 1_000;
/// Pause between two checks of all listed addresses.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Why the mail for an address does not reach the user whom the source gives it to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Conflict {
    /// It is the address of this account, whose owner is not found.
    OwnerMissing(AccountId),
    /// It is the address of an account, and the source gives it to a user with another ID, or to several users.
    OtherUser,
    /// It is the address of an account that cannot take its owner's new one.
    NotRenamed,
    /// A rename has vacated it, and the source still has it.
    Vacated,
    /// It is an alias that an administrator has given to somebody else, who gets its mail.
    AdministratorsAlias,
    /// The source finds several users by it, but not all, or only by the local part.
    UnclearUsers,
}

impl Conflict {
    /// Returns the name by which the doctor knows it.
    fn name(self) -> &'static str {
        match self {
            Self::OwnerMissing(_) => "owner_missing",
            Self::OtherUser => "other_user",
            Self::NotRenamed => "not_renamed",
            Self::Vacated => "vacated",
            Self::AdministratorsAlias => "administrators_alias",
            Self::UnclearUsers => "unclear_users",
        }
    }
}

struct Listed {
    conflict: Conflict,
    /// Whether it was noted again since its last check began.
    is_confirmed: bool,
}

/// The conflicts that a node knows of.
#[derive(Default)]
pub(crate) struct Conflicts(Mutex<BTreeMap<Address, Listed>>);

impl Conflicts {
    /// Lists an address, and logs it if it is new.
    pub(crate) fn note(&self, address: &Address, conflict: Conflict) {
        let mut listed = self.0.lock();
        let is_known = listed.contains_key(address);
        if is_known || listed.len() < CONFLICTS_MAX {
            listed.insert(address.clone(), Listed { conflict, is_confirmed: true });
        }
        if !is_known {
            tracing::warn!(
                %address, conflict = conflict.name(),
                "an address disagrees with the identity source, so its mail is deferred or its user cannot log in; see `facteur doctor`"
            );
        }
    }

    /// Begins a check of all addresses, and returns them.
    fn doubt_all(&self) -> Vec<(Address, Conflict)> {
        let mut doubted = Vec::new();
        for (address, listed) in self.0.lock().iter_mut() {
            listed.is_confirmed = false;
            doubted.push((address.clone(), listed.conflict));
        }
        doubted
    }

    fn drop_unless_confirmed(&self, address: &Address) {
        let mut listed = self.0.lock();
        if listed.get(address).is_some_and(|listed| !listed.is_confirmed) {
            listed.remove(address);
        }
    }
}

impl Provisioner {
    /// Returns the addresses about which an operator has to decide, each with the name of its conflict.
    pub fn address_conflicts(&self) -> Vec<(Address, &'static str)> {
        self.conflicts
            .0
            .lock()
            .iter()
            .map(|(address, listed)| (address.clone(), listed.conflict.name()))
            .collect()
    }

    /// Drops the conflicts that have been resolved, or that another node lists now. Never returns.
    pub(crate) async fn recheck_conflicts(&self, router: &AccountRouter) {
        loop {
            tokio::time::sleep(RECHECK_INTERVAL).await;
            for (address, conflict) in self.conflicts.doubt_all() {
                // Both calls note a conflict that persists, and neither leaves a trace in the account's history.
                let is_inconclusive = match conflict {
                    Conflict::OwnerMissing(account) => {
                        self.check_owner(account).await == Err(StoreError::from(SourceOutage::Timeout))
                    }
                    Conflict::OtherUser
                    | Conflict::NotRenamed
                    | Conflict::Vacated
                    | Conflict::AdministratorsAlias
                    | Conflict::UnclearUsers => {
                        router.sender_logins(&address.clone().into()).await
                            == Err(RecipientRefusal::Temporary)
                    }
                };
                if !is_inconclusive {
                    self.conflicts.drop_unless_confirmed(&address);
                }
            }
        }
    }
}
