//! An account with the group that stores it.

use mailstore::{AccountId, GroupId};

use crate::store::AccountStore;

/// An account, and the group whose replica is asked for its rows or content. During a slot move, two groups have them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Owner {
    /// The group.
    pub group: GroupId,
    /// The account.
    pub account: AccountId,
}

impl AccountStore {
    /// Returns an account with the group that the slot map names for it.
    #[must_use]
    pub fn owner(&self, account: AccountId) -> Owner {
        Owner { group: self.group_of(account), account }
    }
}
