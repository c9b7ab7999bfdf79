//! Tracks which accounts, slots and groups may have queued work.

use std::collections::BTreeSet;

use mailstore::event::Event;
use mailstore::slots::SlotSet;
use mailstore::{AccountId, GroupId, Slot};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Maximum number of accounts tracked individually. For further accounts only the slot is recorded, and then scanned.
const ACCOUNTS_MAX: usize = 4_096;

/// Pending hints from applied entries for one kind of queue.
#[derive(Default)]
pub struct QueuesDue {
    due: Mutex<Due>,
    more: Notify,
}

/// Pending hints for all kinds of queues. Created before the replicas, whose events it receives.
#[derive(Default)]
pub struct AllQueuesDue {
    /// Transfers to other accounts.
    pub(crate) transfers: QueuesDue,
    /// Outgoing mail.
    pub(crate) outgoing: QueuesDue,
    /// IMAPSIEVE events.
    pub(crate) imapsieve_events: QueuesDue,
    /// Events for the webhook.
    pub(crate) webhook_events: QueuesDue,
    /// Unfinished restores, which the leader finds in the same way and reports.
    pub restores: QueuesDue,
    /// Targets that are not bound yet, which the leader also finds in that way.
    pub targets: QueuesDue,
}

/// The accounts, slots and groups to check.
#[derive(Default, PartialEq, Eq, Debug)]
pub(super) struct Due {
    /// Accounts whose queue is not empty.
    pub(super) accounts: BTreeSet<AccountId>,
    /// Slots whose accounts may have come from another group.
    slots: BTreeSet<Slot>,
    /// Groups that this node has become leader of.
    pub(super) groups: BTreeSet<GroupId>,
}

impl Due {
    /// Returns the slots to scan, if there are any.
    pub(super) fn slots(&self) -> Option<SlotSet> {
        let slots: SlotSet = self.slots.iter().copied().collect();
        (!slots.is_empty()).then_some(slots)
    }
}

impl AllQueuesDue {
    /// Records the queues that the event of an applied entry may have filled. Does not block.
    pub fn record(&self, event: &Event) {
        match *event {
            Event::TransferBegun { account } => self.transfers.account(account),
            Event::OutgoingAdded { account } => self.outgoing.account(account),
            Event::ImapSieveEventQueued { account } => self.imapsieve_events.account(account),
            Event::WebhookQueued { account } => self.webhook_events.account(account),
            Event::SlotOwned { slot } => self.slot(slot),
            // The account may have been resumed or restored, which releases its held queues.
            Event::AccountChanged {
                account,
                credentials_version: 2..,
            } => {
                self.outgoing.account(account);
                self.imapsieve_events.account(account);
            }
            Event::AccountChanged { .. }
            | Event::SlotReleased { .. }
            | Event::MailboxChanged { .. }
            | Event::MailboxDeleted { .. }
            | Event::TreeChanged { .. } => {}
        }
    }

    /// Schedules a scan of the queues of a slot that has moved to this node.
    fn slot(&self, slot: Slot) {
        self.transfers.slot(slot);
        self.outgoing.slot(slot);
        self.imapsieve_events.slot(slot);
        self.webhook_events.slot(slot);
        self.restores.slot(slot);
        self.targets.slot(slot);
    }

    /// Schedules a scan of the queues of a group that this node has become leader of.
    pub fn group(&self, group: GroupId) {
        self.transfers.group(group);
        self.outgoing.group(group);
        self.imapsieve_events.group(group);
        self.webhook_events.group(group);
        self.restores.group(group);
        self.targets.group(group);
    }
}

impl QueuesDue {
    /// Schedules a check of an account.
    pub fn account(&self, account: AccountId) {
        self.add(|due| {
            if due.accounts.len() < ACCOUNTS_MAX {
                due.accounts.insert(account);
            } else {
                due.slots.insert(account.slot());
            }
        });
    }

    fn slot(&self, slot: Slot) {
        self.add(|due| {
            due.slots.insert(slot);
        });
    }

    pub(super) fn group(&self, group: GroupId) {
        self.add(|due| {
            due.groups.insert(group);
        });
    }

    fn add(&self, add: impl FnOnce(&mut Due)) {
        add(&mut self.due.lock());
        self.more.notify_one();
    }

    /// Waits for hints and takes all that arrived since the last call. Supports one caller at a time.
    pub(super) async fn next(&self) -> Due {
        loop {
            let due = std::mem::take(&mut *self.due.lock());
            if due != Due::default() {
                return due;
            }
            self.more.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn hints_are_taken_once() {
        let due = QueuesDue::default();
        assert!(due.next().now_or_never().is_none());
        due.account(AccountId([1; 16]));
        due.group(GroupId(2));
        let taken = due.next().now_or_never().expect("a hint is pending");
        assert_eq!((taken.accounts.len(), taken.groups.len()), (1, 1));
        assert_eq!(taken.slots(), None);
        assert!(due.next().now_or_never().is_none());
    }

    #[test]
    fn excess_accounts_are_tracked_by_slot() {
        let due = QueuesDue::default();
        for number in 0..=ACCOUNTS_MAX as u128 {
            due.account(AccountId(number.to_be_bytes()));
        }
        let taken = due.next().now_or_never().expect("a hint is pending");
        let last = AccountId((ACCOUNTS_MAX as u128).to_be_bytes());
        assert_eq!(taken.accounts.len(), ACCOUNTS_MAX);
        assert!(
            taken
                .slots()
                .expect("the slot of the last account")
                .contains(last.slot())
        );
    }
}
