//! The sessions that master users hold in other accounts.

use mailstore::address::Address;

use super::{SessionRegistry, State};

impl SessionRegistry {
    /// Returns the master users who have sessions.
    pub fn masters(&self) -> Vec<Address> {
        self.state.lock().masters.keys().cloned().collect()
    }

    /// Ends the sessions of a master user in all accounts, and bars them from registering again. Returns their number.
    pub fn kick_master(&self, master: &Address) -> u64 {
        let is_theirs = |holder: &Option<Address>| holder.as_ref() == Some(master);
        let mut accounts = Vec::new();
        self.for_each_account(|state, account| {
            if state.of_account(account).any(|info| is_theirs(&info.master)) {
                accounts.push(account);
            }
        });
        let ended = accounts.into_iter().map(|account| {
            self.kick_matching(account, "the master user was changed", |session| {
                is_theirs(&session.info.master)
            })
        });
        ended.sum()
    }
}

impl State {
    pub(super) fn uncount(&mut self, master: &Address) {
        match self.masters.get_mut(master) {
            Some(sessions) if *sessions > 1 => *sessions -= 1,
            _ => drop(self.masters.remove(master)),
        }
    }
}
