//! The sessions that master users hold in other accounts.

use mailstore::address::Address;

use super::{Entitlement, SessionRegistry, State};

/// The credentials with which a master user holds sessions.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Master {
    /// The master user.
    pub address: Address,
    /// The version of the master user's credentials, if the session's token names it.
    pub version: Option<u64>,
}

impl SessionRegistry {
    /// Returns the master users who have sessions, in order, and once for each of their versions.
    pub fn masters(&self) -> Vec<Master> {
        self.state.lock().masters.keys().cloned().collect()
    }

    /// Ends the sessions of a master user in all accounts, and bars them from registering again. Returns their number.
    pub fn kick_master(&self, master: &Master) -> u64 {
        let is_theirs = |entitlement: &Entitlement| entitlement.master.as_ref() == Some(master);
        let mut accounts = Vec::new();
        self.for_each_account(|state, account| {
            if state.of_account(account).any(|info| info.master.is_some()) {
                accounts.push(account);
            }
        });
        let ended = accounts.into_iter().map(|account| {
            self.kick_matching(account, "the master user was changed", |session| {
                is_theirs(&session.entitlement)
            })
        });
        ended.sum()
    }
}

impl State {
    pub(super) fn uncount(&mut self, master: &Master) {
        match self.masters.get_mut(master) {
            Some(sessions) if *sessions > 1 => *sessions -= 1,
            _ => {
                self.masters.remove(master);
            }
        }
    }
}
