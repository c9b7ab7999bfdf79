//! Tracks which accounts, slots and groups may have queued work.

use std::collections::BTreeSet;

use mailstore::event::Event;
use mailstore::{AccountId, GroupId, Slot};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::AccountQueue;

/// The accounts that may have a queue of one kind, until its consumer takes them.
///
/// Adding one never waits for the consumer, which may be stuck, switched off or not started yet. Each set holds an account once, so the
/// number of the node's accounts bounds it.
#[derive(Default)]
pub struct QueuesDue {
    /// Accounts to whose queue an applied log entry has added work.
    pub(super) accounts: Hints<BTreeSet<AccountId>>,
    /// Queues that a scan has found.
    pub(super) scanned: Hints<BTreeSet<AccountQueue>>,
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
    pub transfers: QueuesDue,
    /// Outgoing mail.
    pub outgoing: QueuesDue,
    /// IMAPSIEVE events.
    pub imapsieve_events: QueuesDue,
    /// Events for the webhook.
    pub webhook_events: QueuesDue,
    /// Unfinished restores, which the leader finds in the same way and reports.
    pub restores: QueuesDue,
    /// Targets that are not bound yet, which the leader also finds in that way.
    pub targets: QueuesDue,
    /// Scripts, vacation replies and targets that may need a smarthost, which the leader reports if it has none.
    pub senders: QueuesDue,
    /// Team addresses that may have kept mail, which the leader reports.
    pub kept_mail: QueuesDue,
    scans: Hints<RequestedScans>,
}

/// The slots and groups to scan.
#[derive(Default, PartialEq, Eq, Debug)]
pub struct RequestedScans {
    /// Slots whose accounts may have come from another group.
    pub slots: BTreeSet<Slot>,
    /// Groups that this node has become leader of.
    pub groups: BTreeSet<GroupId>,
}

impl AllQueuesDue {
    /// Records the queues that the event of an applied entry may have filled. Does not block.
    pub fn record(&self, event: &Event) {
        match *event {
            Event::TransferBegun { account } => self.transfers.account(account),
            Event::OutgoingAdded { account } => self.outgoing.account(account),
            Event::ImapSieveEventQueued { account } => self.imapsieve_events.account(account),
            Event::WebhookQueued { account } => self.webhook_events.account(account),
            Event::SlotOwned { slot } => self.scans.add(|scans| scans.slots.insert(slot)),
            // The account may have been resumed or restored, which releases its held queues.
            Event::AccountChanged { account, credentials_version: 2.. } => {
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

    /// Schedules a scan of the queues of a group that this node has become leader of.
    pub fn group(&self, group: GroupId) {
        self.scans.add(|scans| scans.groups.insert(group));
    }

    /// Waits until a scan is scheduled, and takes all that are. Cancel-safe; supports one caller at a time.
    pub async fn next_scans(&self) -> RequestedScans {
        self.scans.next().await
    }
}

impl QueuesDue {
    /// Schedules a check of an account.
    pub fn account(&self, account: AccountId) {
        self.accounts.add(|accounts| accounts.insert(account));
    }

    /// Passes on what a scan has found. Does not block.
    pub fn found(&self, queue: AccountQueue) {
        self.scanned.add(|queues| queues.insert(queue));
    }
}

impl<T: Default + PartialEq> Hints<T> {
    /// `insert` returns whether the hint is new.
    fn add(&self, insert: impl FnOnce(&mut T) -> bool) {
        if insert(&mut self.pending.lock()) {
            self.more.notify_one();
        }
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
    fn one_scan_is_scheduled_for_all_kinds() {
        let due = AllQueuesDue::default();
        let slot = AccountId([1; 16]).slot();
        due.group(GroupId(2));
        due.record(&Event::SlotOwned { slot });
        let expected = RequestedScans { slots: [slot].into(), groups: [GroupId(2)].into() };
        assert_eq!(due.next_scans().now_or_never(), Some(expected));
        assert_eq!(due.next_scans().now_or_never(), None);
    }

    #[test]
    fn late_consumer_gets_every_account_once_and_causes_no_scan() {
        let due = AllQueuesDue::default();
        for number in (0..10_000_u128).chain(0..10_000) {
            let account = AccountId(number.to_be_bytes());
            due.outgoing.account(account);
            due.outgoing.found(AccountQueue { group: GroupId(1), account });
        }
        let take = || {
            let named = due.outgoing.accounts.next().now_or_never();
            let scanned = due.outgoing.scanned.next().now_or_never();
            (named.map(|all| all.len()), scanned.map(|all| all.len()))
        };
        assert_eq!(take(), (Some(10_000), Some(10_000)));
        assert_eq!(take(), (None, None));
        assert_eq!(due.next_scans().now_or_never(), None);
    }
}
