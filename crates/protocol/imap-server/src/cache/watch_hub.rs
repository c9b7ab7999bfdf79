//! Mailbox watches, shared by the sessions of this process that wait for changes.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::StreamExt;
use mailstore::query::{MailboxChanges, MailboxRef};
use mailstore::{AccountId, MailboxId, ModSeq, StoreError};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::change_requests::ChangeRequests;
use crate::account_handle::AccountHandle;
use crate::connection::location::MailboxKey;

/// Delay before a lost watch is restarted. An idling session sees changes at most this long after the storage recovers
/// (docs/internals/invariants.md, 30).
pub(super) const RESUME_WAIT: Duration = Duration::from_millis(500);

/// The watching user and the mailbox. Responses are shared only among sessions of one user, whose rights were checked.
type Key = (AccountId, MailboxKey);
type Watches = Arc<Mutex<HashMap<Key, Weak<Shared>>>>;

/// Sessions on whose behalf the watch can be started; any live one will do.
#[derive(Clone)]
pub(super) struct Stores(Arc<Mutex<Vec<Weak<AccountHandle>>>>);

/// Watches by mailbox.
#[derive(Default)]
pub(crate) struct WatchHub {
    watches: Watches,
}

/// One watch: a counter incremented by every hint. Its task stops when the last session drops it.
struct Shared {
    hints: watch::Sender<u64>,
    change_requests: ChangeRequests,
    stores: Stores,
    _pump: DropGuard,
}

/// One session's subscription to a watch.
pub(crate) struct MailboxSubscription {
    key: Key,
    hints: watch::Receiver<u64>,
    /// The hint count when the session last woke up.
    hints_seen: u64,
    shared: Option<Arc<Shared>>,
    watches: Watches,
}

impl WatchHub {
    /// Watches a mailbox. A hint follows every period in which changes may have been missed, including the start.
    pub(crate) fn watch(
        &self,
        tasks: &TaskTracker,
        store: &Arc<AccountHandle>,
        mailbox: MailboxId,
    ) -> MailboxSubscription {
        let key = (store.user(), (store.account(), mailbox));
        let mut watches = self.watches.lock();
        let shared = match watches.get(&key).and_then(Weak::upgrade) {
            Some(shared) => {
                shared.stores.join(store);
                shared
            }
            None => {
                let shared = Shared::start(tasks, store, mailbox);
                watches.insert(key, Arc::downgrade(&shared));
                shared
            }
        };
        drop(watches);
        MailboxSubscription {
            key,
            hints_seen: 0,
            hints: shared.hints.subscribe(),
            shared: Some(shared),
            watches: Arc::clone(&self.watches),
        }
    }
}

impl Shared {
    fn start(tasks: &TaskTracker, store: &Arc<AccountHandle>, mailbox: MailboxId) -> Arc<Self> {
        let (hints, _) = watch::channel(0);
        let stores = Stores::new(store);
        let stop = CancellationToken::new();
        let pump = pump(hints.clone(), stores.clone(), mailbox);
        let stopped = stop.clone();
        tasks.spawn(async move { stopped.run_until_cancelled_owned(pump).await });
        Arc::new(Self { hints, change_requests: ChangeRequests::default(), stores, _pump: stop.drop_guard() })
    }
}

impl Stores {
    pub(super) fn new(store: &Arc<AccountHandle>) -> Self {
        Self(Arc::new(Mutex::new(vec![Arc::downgrade(store)])))
    }

    pub(super) fn join(&self, store: &Arc<AccountHandle>) {
        let mut stores = self.0.lock();
        stores.retain(|known| known.strong_count() > 0);
        stores.push(Arc::downgrade(store));
    }
}

impl MailboxSubscription {
    /// Returns the changes since `since`, covering at least the last hint that the session waited for.
    pub(crate) async fn fetch(
        &self,
        store: &Arc<AccountHandle>,
        since: ModSeq,
    ) -> Result<Arc<MailboxChanges>, StoreError> {
        let (_, (_, mailbox)) = self.key;
        match &self.shared {
            Some(shared) => shared.change_requests.fetch(store, mailbox, since, self.hints_seen).await,
            None => store.changes(&MailboxRef::Id(mailbox), since).await.map(Arc::new),
        }
    }

    /// Waits for the next hint. Cancel-safe.
    pub(crate) async fn hint(&mut self) {
        if self.hints.changed().await.is_err() {
            // The sender lives in `shared`, which this value holds.
            std::future::pending::<()>().await;
        }
        self.hints_seen = *self.hints.borrow_and_update();
    }
}

impl Drop for MailboxSubscription {
    fn drop(&mut self) {
        self.shared = None;
        let mut watches = self.watches.lock();
        if watches.get(&self.key).is_some_and(|watch| watch.strong_count() == 0) {
            watches.remove(&self.key);
        }
    }
}

/// Feeds the counter from the storage while any session uses it.
async fn pump(hints: watch::Sender<u64>, stores: Stores, mailbox: MailboxId) {
    while let Some(store) = any_live(&stores) {
        let events = store.watch(Some(mailbox)).await;
        drop(store);
        if let Ok(_) | Err(StoreError::Rejected(_)) = &events {
            // A user who may not watch the mailbox may not read it either; the sessions find out when they sync.
            hints.send_modify(|count| *count += 1);
        }
        if let Ok(mut events) = events {
            while events.next().await.is_some() {
                hints.send_modify(|count| *count += 1);
            }
        }
        tokio::time::sleep(RESUME_WAIT).await;
    }
}

/// Returns the store of a live session.
pub(super) fn any_live(stores: &Stores) -> Option<Arc<AccountHandle>> {
    let mut stores = stores.0.lock();
    // Rotate, so that the next attempt uses another session in case this one's token caused the failure.
    let length = stores.len();
    stores.rotate_left(1.min(length));
    stores.iter().find_map(Weak::upgrade)
}
