//! Delivers change hints from applied entries to the watchers of a mailbox or an account.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use futures::StreamExt;
use mailstore::AccountId;
use mailstore::event::Event;
use mailstore::ids::MailboxId;
use mailstore::ports::BoxStream;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Maximum number of queued hints per watcher. On overflow they collapse into one `TreeChanged`, which makes the
/// watcher refresh everything.
const HINTS_PER_WATCHER_MAX: usize = 16;

/// The watchers of each account.
#[derive(Default)]
pub struct WatchHub {
    watchers: Mutex<HashMap<AccountId, Vec<Watcher>>>,
}

struct Watcher {
    /// One mailbox, or `None` for all mailboxes of the account and their tree.
    mailbox: Option<MailboxId>,
    hints: Arc<Hints>,
}

/// The hint queue of one watcher.
#[derive(Default)]
struct Hints {
    waiting: Mutex<Waiting>,
    notify: Notify,
}

#[derive(Default)]
struct Waiting {
    events: VecDeque<Event>,
    /// The stream has ended.
    is_closed: bool,
}

impl Hints {
    fn push(&self, event: Event) {
        self.waiting.lock().add(event);
        self.notify.notify_one();
    }

    fn end(&self) {
        self.waiting.lock().is_closed = true;
        self.notify.notify_one();
    }

    async fn next(&self) -> Option<Event> {
        loop {
            {
                let mut waiting = self.waiting.lock();
                if let Some(event) = waiting.events.pop_front() {
                    return Some(event);
                }
                if waiting.is_closed {
                    return None;
                }
            }
            // A hint that arrived after the check above has left a permit.
            self.notify.notified().await;
        }
    }
}

impl Waiting {
    /// Adds a hint, replacing any queued hint about the same thing.
    fn add(&mut self, event: Event) {
        if let Some(known) = self.events.iter_mut().find(|known| is_about_the_same(known, &event)) {
            *known = event;
            return;
        }
        if self.events.len() >= HINTS_PER_WATCHER_MAX
            && let Some(account) = account_of(&event)
        {
            self.events.clear();
            self.events.push_back(Event::TreeChanged { account });
            return;
        }
        self.events.push_back(event);
    }
}

/// Returns whether one event makes the other redundant.
fn is_about_the_same(one: &Event, other: &Event) -> bool {
    match (one, other) {
        (Event::MailboxChanged { mailbox, .. }, Event::MailboxChanged { mailbox: other, .. })
        | (Event::MailboxDeleted { mailbox, .. }, Event::MailboxDeleted { mailbox: other, .. }) => {
            mailbox == other
        }
        (Event::TreeChanged { .. }, Event::TreeChanged { .. })
        | (Event::AccountChanged { .. }, Event::AccountChanged { .. }) => true,
        _ => false,
    }
}

fn account_of(event: &Event) -> Option<AccountId> {
    match *event {
        Event::MailboxChanged { account, .. }
        | Event::MailboxDeleted { account, .. }
        | Event::TreeChanged { account }
        | Event::AccountChanged { account, .. }
        | Event::TransferBegun { account }
        | Event::OutgoingAdded { account }
        | Event::WebhookQueued { account }
        | Event::ImapSieveEventQueued { account } => Some(account),
        Event::SlotOwned { .. } | Event::SlotReleased { .. } => None,
    }
}

impl WatchHub {
    /// Subscribes to the hints of one mailbox, or of all mailboxes of the account and their tree.
    pub fn watch(self: &Arc<Self>, account: AccountId, mailbox: Option<MailboxId>) -> BoxStream<Event> {
        let hints = Arc::<Hints>::default();
        self.watchers.lock().entry(account).or_default().push(Watcher { mailbox, hints: Arc::clone(&hints) });
        let guard = WatchGuard { hub: Arc::clone(self), account, hints };
        let stream = futures::stream::unfold(guard, |guard| async move {
            let hint = guard.hints.next().await?;
            Some((hint, guard))
        });
        stream.boxed()
    }

    /// Keeps the watchers of the selected accounts and ends the streams of all others.
    pub fn retain(&self, keeps: impl Fn(AccountId) -> bool) {
        self.watchers.lock().retain(|account, _| keeps(*account));
    }

    /// Publishes the events of applied entries as hints. Does not block.
    pub fn publish(&self, events: &[Event]) {
        if events.is_empty() {
            return;
        }
        let mut watchers = self.watchers.lock();
        for event in events {
            let (account, mailbox) = match *event {
                Event::SlotReleased { slot } => {
                    // Ending their streams makes them resubscribe at the account's new group.
                    watchers.retain(|account, _| account.slot() != slot);
                    continue;
                }
                // These are invisible to mailbox watchers.
                Event::TransferBegun { .. }
                | Event::OutgoingAdded { .. }
                | Event::WebhookQueued { .. }
                | Event::ImapSieveEventQueued { .. }
                | Event::SlotOwned { .. } => continue,
                Event::MailboxChanged { account, mailbox, .. }
                | Event::MailboxDeleted { account, mailbox } => (account, Some(mailbox)),
                Event::TreeChanged { account } | Event::AccountChanged { account, .. } => (account, None),
            };
            let interested = watchers.get(&account).into_iter().flatten();
            for watcher in
                interested.filter(|watcher| watcher.mailbox.is_none() || watcher.mailbox == mailbox)
            {
                watcher.hints.push(*event);
            }
        }
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.hints.end();
    }
}

/// Unregisters a watcher when its stream is dropped.
struct WatchGuard {
    hub: Arc<WatchHub>,
    account: AccountId,
    hints: Arc<Hints>,
}

impl Drop for WatchGuard {
    fn drop(&mut self) {
        let mut watchers = self.hub.watchers.lock();
        if let Some(list) = watchers.get_mut(&self.account) {
            list.retain(|watcher| !Arc::ptr_eq(&watcher.hints, &self.hints));
            if list.is_empty() {
                watchers.remove(&self.account);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use mailstore::ids::ModSeq;

    use super::*;

    const ACCOUNT: AccountId = AccountId([1; 16]);

    fn changed(mailbox: u32, modseq: u64) -> Event {
        Event::MailboxChanged { account: ACCOUNT, mailbox: MailboxId(mailbox), modseq: ModSeq(modseq) }
    }

    #[tokio::test]
    async fn stream_ends_when_slot_is_released() {
        let hub = Arc::new(WatchHub::default());
        let mut watch = hub.watch(ACCOUNT, Some(MailboxId(1)));
        let (other, slot) = (mailstore::Slot(ACCOUNT.slot().0 ^ 1), ACCOUNT.slot());
        hub.publish(&[Event::SlotReleased { slot: other }, changed(1, 6)]);
        assert_eq!(watch.next().await, Some(changed(1, 6)));
        hub.publish(&[Event::SlotReleased { slot }]);
        assert_eq!(watch.next().await, None);
    }

    #[tokio::test]
    async fn watcher_gets_hints_of_its_mailbox_or_of_all() {
        let hub = Arc::new(WatchHub::default());
        let mut one = hub.watch(ACCOUNT, Some(MailboxId(1)));
        let mut all = hub.watch(ACCOUNT, None);
        let tree = Event::TreeChanged { account: ACCOUNT };
        hub.publish(&[changed(2, 5), changed(1, 6), tree]);
        assert_eq!(one.next().await, Some(changed(1, 6)));
        assert_eq!(one.next().now_or_never(), None);
        for expected in [changed(2, 5), changed(1, 6), tree] {
            assert_eq!(all.next().await, Some(expected));
        }
    }

    #[test]
    fn unread_hints_are_coalesced_per_mailbox() {
        let hub = Arc::new(WatchHub::default());
        let (mut one, mut all) = (hub.watch(ACCOUNT, Some(MailboxId(1))), hub.watch(ACCOUNT, None));
        (0..1000).for_each(|modseq| hub.publish(&[changed(1, modseq), changed(2, modseq)]));
        let waiting = |watch: &mut BoxStream<Event>| -> Vec<Event> {
            std::iter::from_fn(|| watch.next().now_or_never().flatten()).collect()
        };
        assert_eq!(waiting(&mut one), [changed(1, 999)]);
        assert_eq!(waiting(&mut all), [changed(1, 999), changed(2, 999)]);
    }

    /// No hint is lost: `TreeChanged` makes the watcher refresh everything.
    #[test]
    fn overflow_collapses_into_tree_changed() {
        let hub = Arc::new(WatchHub::default());
        let mut all = hub.watch(ACCOUNT, None);
        let most = u32::try_from(HINTS_PER_WATCHER_MAX).expect("a small number");
        (0..=most).for_each(|mailbox| hub.publish(&[changed(mailbox, 5)]));
        assert_eq!(all.next().now_or_never(), Some(Some(Event::TreeChanged { account: ACCOUNT })));
        assert_eq!(all.next().now_or_never(), None);
    }

    #[tokio::test]
    async fn retain_ends_streams_of_other_accounts() {
        let hub = Arc::new(WatchHub::default());
        let other = AccountId([2; 16]);
        let (mut left, mut kept) = (hub.watch(ACCOUNT, None), hub.watch(other, None));
        hub.retain(|account| account == other);
        assert_eq!(left.next().await, None);
        hub.publish(&[Event::TreeChanged { account: other }]);
        assert_eq!(kept.next().await, Some(Event::TreeChanged { account: other }));
    }

    #[test]
    fn dropped_watcher_is_unregistered() {
        let hub = Arc::new(WatchHub::default());
        let (first, second) = (hub.watch(ACCOUNT, None), hub.watch(ACCOUNT, None));
        drop(first);
        assert_eq!(hub.watchers.lock().get(&ACCOUNT).map(Vec::len), Some(1));
        drop(second);
        assert!(hub.watchers.lock().is_empty());
    }
}
