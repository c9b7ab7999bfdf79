//! Account-wide watches, shared by the sessions of this process that use NOTIFY.
//!
//! One task per account receives change hints from the storage and refreshes the affected state, once for all sessions
//! and once per batch of hints. An idle account causes no requests. If sessions want events for other users' mailboxes,
//! the task also watches those accounts.

use std::collections::{BTreeSet, HashMap};
use std::future::ready;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::stream::{self, SelectAll};
use futures::{FutureExt, StreamExt};
use mailstore::event::Event;
use mailstore::ports::BoxStream;
use mailstore::query::{MailboxRef, TreeEntry};
use mailstore::{AccountId, ModSeq, StoreError};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::account_view::{AccountView, Names};
use super::annotations::Annotations;
use super::watch_hub::{RESUME_WAIT, Stores, any_live};
use crate::account_handle::AccountHandle;
use crate::connection::location::MailboxKey;
use crate::connection::visible::VisibleMailboxes;

/// Maximum number of mailboxes refreshed individually. Above it, the whole tree is fetched.
const SINGLE_REFRESHES_MAX: usize = 16;

/// Maximum number of individually refreshed mailboxes overlaid on a tree.
const NEWER_MAX: usize = 256;

/// Delay before retrying a failed watch on another user's account. The user's own account stays watched meanwhile.
const OTHERS_RETRY_DELAY: Duration = Duration::from_secs(30);
/// Timeout for starting a watch on another user's account.
const OTHERS_WATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// What is watched in addition to the user's own mailboxes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Scope {
    /// Annotations of the user's own mailboxes and of the server. A change arrives as a tree hint, which triggers a
    /// full refresh.
    pub(crate) annotations: bool,
    /// Other users' mailboxes.
    pub(crate) others: bool,
}

/// Identifies a watch.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Key {
    account: AccountId,
    scope: Scope,
}

type Watches = Arc<Mutex<HashMap<Key, Weak<Shared>>>>;

/// Watches by account.
#[derive(Default)]
pub(crate) struct AccountHub {
    watches: Watches,
}

/// One watch. Its task stops when the last session drops it.
struct Shared {
    refreshes: watch::Sender<Refresh>,
    /// Number of full refreshes requested so far.
    requested: watch::Sender<u64>,
    stores: Stores,
    _pump: DropGuard,
}

/// The result of the latest refresh of the account.
#[derive(Clone, Default)]
struct Refresh {
    /// The number of the last request covered by a full refresh.
    completed: u64,
    /// `None` before the first refresh.
    view: Option<Result<Arc<AccountView>, StoreError>>,
}

/// One session's subscription to a watch.
pub(crate) struct AccountSubscription {
    key: Key,
    refreshes: watch::Receiver<Refresh>,
    shared: Option<Arc<Shared>>,
    watches: Watches,
}

impl AccountHub {
    /// Watches a user's own account.
    pub(crate) fn watch(
        &self,
        tasks: &TaskTracker,
        store: &Arc<AccountHandle>,
        scope: Scope,
    ) -> AccountSubscription {
        let account = store.account();
        let key = Key { account, scope };
        let mut watches = self.watches.lock();
        let shared = match watches.get(&key).and_then(Weak::upgrade) {
            Some(shared) => {
                shared.stores.join(store);
                shared
            }
            None => {
                let shared = Shared::start(tasks, store, scope);
                watches.insert(key, Arc::downgrade(&shared));
                shared
            }
        };
        drop(watches);
        AccountSubscription {
            key,
            refreshes: shared.refreshes.subscribe(),
            shared: Some(shared),
            watches: Arc::clone(&self.watches),
        }
    }
}

impl Shared {
    fn start(tasks: &TaskTracker, store: &Arc<AccountHandle>, scope: Scope) -> Arc<Self> {
        let (refreshes, _) = watch::channel(Refresh::default());
        let (requested, requests) = watch::channel(0);
        let stores = Stores::new(store);
        let stop = CancellationToken::new();
        let pump = Pump { refreshes: refreshes.clone(), requests, stores: stores.clone(), scope };
        let stopped = stop.clone();
        tasks.spawn(async move { stopped.run_until_cancelled_owned(pump.run()).await });
        Arc::new(Self { refreshes, requested, stores, _pump: stop.drop_guard() })
    }
}

impl AccountSubscription {
    /// Requests a full refresh and returns the request's number, which [`newest`](Self::newest) reports once it is
    /// done.
    pub(crate) fn request_refresh(&self) -> u64 {
        let mut number = 0;
        if let Some(shared) = &self.shared {
            shared.requested.send_modify(|requested| {
                *requested += 1;
                number = *requested;
            });
        }
        number
    }

    /// Returns a view of the account that is at least as recent as this call.
    pub(crate) async fn refresh(&mut self) -> Result<Arc<AccountView>, StoreError> {
        const OVER: StoreError = StoreError::unavailable("account watch has ended");
        let number = self.request_refresh();
        let refresh = self.refreshes.wait_for(|refresh| refresh.completed >= number).await;
        let view = refresh.ok().and_then(|refresh| refresh.view.clone());
        view.unwrap_or(Err(OVER))
    }

    /// Waits for the next refresh. Cancel-safe.
    pub(crate) async fn changed(&mut self) {
        if self.refreshes.changed().await.is_err() {
            // The sender lives in `shared`, which this value holds.
            std::future::pending::<()>().await;
        }
    }

    /// Returns the view from the latest refresh and the number of the last request it covers, or `None` if that refresh
    /// failed and will be retried.
    pub(crate) fn newest(&mut self) -> Option<(Arc<AccountView>, u64)> {
        let refresh = self.refreshes.borrow_and_update();
        let view = refresh.view.as_ref()?.as_ref().ok()?;
        Some((Arc::clone(view), refresh.completed))
    }
}

impl Drop for AccountSubscription {
    fn drop(&mut self) {
        self.shared = None;
        let mut watches = self.watches.lock();
        if watches.get(&self.key).is_some_and(|watch| watch.strong_count() == 0) {
            watches.remove(&self.key);
        }
    }
}

/// The task that refreshes the view.
struct Pump {
    refreshes: watch::Sender<Refresh>,
    requests: watch::Receiver<u64>,
    stores: Stores,
    scope: Scope,
}

/// Other accounts that are watched.
struct OtherAccounts {
    sharers: BTreeSet<AccountId>,
    /// `None` means that one of the watches must be restarted.
    hints: SelectAll<BoxStream<Option<Event>>>,
}

/// What a batch of hints refers to.
#[derive(Default)]
struct HintBatch {
    mailboxes: BTreeSet<MailboxKey>,
    everything: bool,
}

impl Pump {
    /// Keeps the view fresh while any session uses it.
    async fn run(mut self) {
        while let Some(store) = any_live(&self.stores) {
            if let Some((events, others)) = self.begin(store).await {
                self.follow(events, others).await;
            }
            tokio::time::sleep(RESUME_WAIT).await;
        }
    }

    /// Subscribes to hints, then does a full refresh to catch changes made while no watch was active.
    async fn begin(&mut self, store: Arc<AccountHandle>) -> Option<(BoxStream<Event>, OtherAccounts)> {
        let events = store.watch(None).await;
        let wanted = events.is_ok() || self.requests.has_changed().unwrap_or_default();
        if !wanted || !self.refresh_all(&store).await {
            return None;
        }
        let events = events.ok()?;
        let sharers = self.sharers();
        let others = OtherAccounts::watch(&store, sharers).await;
        let refreshed = others.hints.is_empty() || self.refresh_all(&store).await;
        refreshed.then_some((events, others))
    }

    /// Returns the other accounts whose mailboxes are in the view.
    fn sharers(&self) -> BTreeSet<AccountId> {
        match &self.refreshes.borrow().view {
            Some(Ok(view)) => view.sharers().clone(),
            Some(Err(_)) | None => BTreeSet::new(),
        }
    }

    /// Refreshes what the hints refer to, until the watch ends or the storage fails.
    async fn follow(&mut self, events: BoxStream<Event>, mut others: OtherAccounts) {
        let mut events = events.fuse();
        while self.sharers() == others.sharers {
            let mut batch = HintBatch::default();
            tokio::select! {
                event = events.next() => match event {
                    Some(event) => batch.add(&event),
                    None => return,
                },
                event = others.hints.next(), if !others.hints.is_empty() => match event.flatten() {
                    Some(event) => batch.add(&event),
                    None => return,
                },
                requested = self.requests.changed() => match requested {
                    Ok(()) => batch.everything = true,
                    Err(_) => return,
                },
            }
            while let Some(Some(event)) = events.next().now_or_never() {
                batch.add(&event);
            }
            let Some(store) = any_live(&self.stores) else {
                return;
            };
            let refreshed = if batch.everything {
                Ok(false)
            } else {
                self.refresh_mailboxes(&batch.mailboxes, &store).await
            };
            let keep_going = match refreshed {
                Ok(true) => true,
                Ok(false) => self.refresh_all(&store).await,
                Err(_) => false,
            };
            if !keep_going {
                return;
            }
        }
    }

    /// Fetches the whole tree and returns whether that succeeded.
    async fn refresh_all(&mut self, store: &Arc<AccountHandle>) -> bool {
        let completed = *self.requests.borrow_and_update();
        let view = self.view(store).await.map(Arc::new);
        let succeeded = view.is_ok();
        self.refreshes.send_replace(Refresh { completed, view: Some(view) });
        succeeded
    }

    async fn view(&self, store: &Arc<AccountHandle>) -> Result<AccountView, StoreError> {
        // Read before the tree, so that no annotation counts as known while its mailbox is missing from the tree.
        let annotations =
            if self.scope.annotations { Annotations::load(store).await? } else { Annotations::default() };
        if !self.scope.others {
            let names = Names::own(store.account(), store.mailbox_tree().await?);
            return Ok(AccountView::new(names, annotations));
        }
        let mut names = Names::from(VisibleMailboxes::load(store).await?);
        if let Some(Ok(before)) = &self.refreshes.borrow().view {
            names.keep_unreachable(before);
        }
        Ok(AccountView::new(names, annotations))
    }

    /// Refreshes individual mailboxes and returns whether that suffices, which requires unchanged names and special
    /// uses. Annotation changes are only reported through a new tree.
    async fn refresh_mailboxes(
        &self,
        mailboxes: &BTreeSet<MailboxKey>,
        store: &Arc<AccountHandle>,
    ) -> Result<bool, StoreError> {
        let Some(Ok(known)) = self.refreshes.borrow().view.clone() else {
            return Ok(false);
        };
        if mailboxes.len() > SINGLE_REFRESHES_MAX || known.newer_count() > NEWER_MAX {
            return Ok(false);
        }
        let refreshes = mailboxes.iter().map(|(account, mailbox)| {
            let store = store.for_account(*account);
            let mailbox = MailboxRef::Id(*mailbox);
            async move {
                // Nothing changes after the maximum MODSEQ, so this fetches only the counters.
                let changes = store.changes(&mailbox, ModSeq::MAX).await;
                changes.map(|changes| (store.account(), Arc::new(changes.mailbox)))
            }
        });
        let newer = match futures::future::try_join_all(refreshes).await {
            // The mailbox was deleted or is no longer readable.
            Err(StoreError::Rejected(_)) => return Ok(false),
            refreshes => refreshes?,
        };
        let mut view = AccountView::clone(&known);
        for (account, mailbox) in newer {
            let entry = known.entry_of((account, mailbox.id));
            let is_known = |entry: &TreeEntry| {
                if account == store.account() {
                    let use_before = entry.mailbox.as_ref().map(|before| before.special_use);
                    entry.name == mailbox.name && use_before == Some(mailbox.special_use)
                } else {
                    // The name is prefixed with the owner's address.
                    entry.name.as_str().ends_with(mailbox.name.as_str())
                }
            };
            if !entry.is_some_and(is_known) {
                return Ok(false);
            }
            view.put_named_by(account, mailbox);
        }
        self.refreshes.send_modify(|refresh| refresh.view = Some(Ok(Arc::new(view))));
        Ok(true)
    }
}

impl HintBatch {
    fn add(&mut self, event: &Event) {
        match event {
            Event::MailboxChanged { account, mailbox, .. } => {
                self.mailboxes.insert((*account, *mailbox));
            }
            Event::MailboxDeleted { .. } | Event::TreeChanged { .. } => self.everything = true,
            // None of these is reported to clients.
            Event::AccountChanged { .. }
            | Event::TransferBegun { .. }
            | Event::OutgoingAdded { .. }
            | Event::WebhookQueued { .. }
            | Event::ImapSieveEventQueued { .. }
            | Event::SlotOwned { .. }
            | Event::SlotReleased { .. } => {}
        }
    }
}

impl OtherAccounts {
    /// Watches these accounts. A watch that fails to start is retried after a delay.
    async fn watch(store: &Arc<AccountHandle>, sharers: BTreeSet<AccountId>) -> Self {
        let watches = sharers.iter().map(|account| {
            let store = store.for_account(*account);
            async move { tokio::time::timeout(OTHERS_WATCH_TIMEOUT, store.watch(None)).await }
        });
        let mut hints = SelectAll::new();
        for watch in futures::future::join_all(watches).await {
            hints.push(match watch {
                Ok(Ok(events)) => events.map(Some).chain(stream::once(ready(None))).boxed(),
                Ok(Err(_)) | Err(_) => {
                    let pause = stream::once(tokio::time::sleep(OTHERS_RETRY_DELAY));
                    pause.map(|()| None).boxed()
                }
            });
        }
        Self { sharers, hints }
    }
}
