//! The routing key of a call.

use mailstore::ids::Slot;
use mailstore::{AccountId, GroupId};

/// Identifies a group. Slots move, so it is resolved again for each attempt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Destination {
    /// The group that currently owns the slot.
    Slot(Slot),
    /// A specific group.
    Group(GroupId),
}

impl From<AccountId> for Destination {
    fn from(account: AccountId) -> Self {
        Self::Slot(account.slot())
    }
}

impl From<Slot> for Destination {
    fn from(slot: Slot) -> Self {
        Self::Slot(slot)
    }
}

impl From<GroupId> for Destination {
    fn from(group: GroupId) -> Self {
        Self::Group(group)
    }
}
