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
    /// Accounts whose queue is not empty.
    pub(super) accounts: Hints<BTreeSet<AccountId>>,
    /// They are taken separately, because the scan of a cold group takes minutes.
    pub(super) scans: Hints<Scans>,
}

/// Hints of one kind that have not been taken yet.
#[derive(Default)]
pub(super) struct Hints<T> {
    pending: Mutex<T>,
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

/// The slots and groups to scan.
#[derive(Default, PartialEq, Eq, Debug)]
pub(super) struct Scans {
    /// Slots whose accounts may have come from another group.
    slots: BTreeSet<Slot>,
    /// Groups that this node has become leader of.
    pub(super) groups: BTreeSet<GroupId>,
}

impl Scans {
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
        let is_added = self.accounts.add(|accounts| {
            let has_room = accounts.len() < ACCOUNTS_MAX;
            accounts.extend(has_room.then_some(account));
            has_room
        });
        if !is_added {
            self.slot(account.slot());
        }
    }

    fn slot(&self, slot: Slot) {
        self.scans.add(|scans| scans.slots.insert(slot));
    }

    pub(super) fn group(&self, group: GroupId) {
        self.scans.add(|scans| scans.groups.insert(group));
    }
}

impl<T: Default + PartialEq> Hints<T> {
    fn add<R>(&self, add: impl FnOnce(&mut T) -> R) -> R {
        let result = add(&mut self.pending.lock());
        self.more.notify_one();
        result
    }

    /// Waits for hints and takes all that arrived since the last call. Supports one caller at a time.
    pub(super) async fn next(&self) -> T {
        loop {
            let pending = std::mem::take(&mut *self.pending.lock());
            if pending != T::default() {
                return pending;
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
        assert!(due.accounts.next().now_or_never().is_none());
        due.account(AccountId([1; 16]));
        due.group(GroupId(2));
        let accounts = due.accounts.next().now_or_never().expect("a hint is pending");
        let scans = due.scans.next().now_or_never().expect("a hint is pending");
        assert_eq!((accounts.len(), scans.groups.len()), (1, 1));
        assert_eq!(scans.slots(), None);
        assert!(due.accounts.next().now_or_never().is_none() && due.scans.next().now_or_never().is_none());
    }

    #[test]
    fn excess_accounts_are_tracked_by_slot() {
        let due = QueuesDue::default();
        for number in 0..=ACCOUNTS_MAX as u128 {
            due.account(AccountId(number.to_be_bytes()));
        }
        let accounts = due.accounts.next().now_or_never().expect("a hint is pending");
        let taken = due.scans.next().now_or_never().expect("a hint is pending");
        let last = AccountId((ACCOUNTS_MAX as u128).to_be_bytes());
        assert_eq!(accounts.len(), ACCOUNTS_MAX);
        assert!(
            taken
                .slots()
                .expect("the slot of the last account")
                .contains(last.slot())
        );
    }
}
