//! Cache of the mailbox views in use by this process's sessions, one per mailbox.

use std::sync::Arc;

use lru::LruCache;
use mailstore::name::MailboxName;
use mailstore::query::{MailboxChanges, MailboxRef};
use mailstore::reply::Stored;
use mailstore::{AccountId, MailboxId, ModSeq, StoreError};
use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

use super::snapshot::Snapshot;
use crate::account_handle::AccountHandle;

/// Maximum number of cached name-to-id mappings. They let a repeated SELECT find its view with one request.
const NAMES_MAX: usize = 64 * 1024;

/// The memory of a view without its messages, in messages.
const VIEW_WEIGHT: usize = 32;

type Key = (AccountId, MailboxId);

/// Views by mailbox. A view is refreshed by one request before each use. It is evicted when idle or when the cache
/// is full.
pub(crate) struct ViewCache {
    state: Mutex<State>,
    messages_max: usize,
    idle: Duration,
}

struct State {
    /// Least recently used last.
    views: LruCache<Key, Entry>,
    names: LruCache<(AccountId, MailboxName), MailboxId>,
    /// Total messages in all views, as of their last use.
    messages: usize,
}

struct Entry {
    slot: Arc<Slot>,
    messages: usize,
    used: Instant,
}

/// One mailbox's view. It is updated under its own lock, not the cache's.
#[derive(Default)]
struct Slot(Mutex<Option<Arc<Snapshot>>>);

impl ViewCache {
    pub(crate) fn new(messages_max: usize, idle: Duration) -> Self {
        let names_max = std::num::NonZeroUsize::new(NAMES_MAX).unwrap_or(std::num::NonZeroUsize::MIN);
        Self {
            state: Mutex::new(State {
                views: LruCache::unbounded(),
                names: LruCache::new(names_max),
                messages: 0,
            }),
            messages_max,
            idle,
        }
    }

    /// Returns the mailbox's current state, fetching only the changes if a view is cached.
    pub(crate) async fn refresh(
        &self,
        store: &AccountHandle,
        mailbox: MailboxId,
    ) -> Result<Arc<Snapshot>, StoreError> {
        let base = self.peek(store.account(), mailbox);
        self.load(store, MailboxRef::Id(mailbox), base).await
    }

    /// Like [`refresh`](Self::refresh), for a mailbox given by name. It needs no request if its messages have just been `read`.
    pub(crate) async fn open(
        &self,
        store: &AccountHandle,
        name: &MailboxName,
        read: Option<MailboxChanges>,
    ) -> Result<Arc<Snapshot>, StoreError> {
        let known = self.state.lock().names.get(&(store.account(), name.clone())).copied();
        let snapshot = match read.and_then(|changes| self.merge(store.account(), &changes)) {
            Some(snapshot) => snapshot,
            None => {
                let base = known.and_then(|mailbox| self.peek(store.account(), mailbox));
                self.load(store, MailboxRef::Name(name.clone()), base).await?
            }
        };
        self.remember(store.account(), name, snapshot.mailbox().id);
        Ok(snapshot)
    }

    /// Caches a name's mailbox id, so that the next lookup finds its view.
    pub(crate) fn remember(&self, account: AccountId, name: &MailboxName, mailbox: MailboxId) {
        self.state.lock().names.put((account, name.clone()), mailbox);
    }

    /// Returns whether a mailbox's view is cached.
    pub(crate) fn holds(&self, account: AccountId, name: &MailboxName) -> bool {
        let state = self.state.lock();
        let mailbox = state.names.peek(&(account, name.clone()));
        mailbox.is_some_and(|mailbox| state.views.contains(&(account, *mailbox)))
    }

    /// Returns the cached view without refreshing it; the caller must do that.
    pub(crate) fn peek(&self, account: AccountId, mailbox: MailboxId) -> Option<Arc<Snapshot>> {
        let mut state = self.state.lock();
        let slot = Arc::clone(&state.views.get(&(account, mailbox))?.slot);
        drop(state);
        let snapshot = slot.0.lock();
        snapshot.clone()
    }

    /// Applies a STORE result to the cached view, so that the same changes need not be fetched again. If it does not
    /// apply, the view is refreshed before its next use as usual.
    pub(crate) fn apply_stored(&self, account: AccountId, mailbox: MailboxId, stored: &Stored) {
        let slot = match self.state.lock().views.peek(&(account, mailbox)) {
            Some(entry) => Arc::clone(&entry.slot),
            None => return,
        };
        if let Some(snapshot) = &mut *slot.0.lock() {
            Snapshot::apply_stored(snapshot, stored);
        }
    }

    /// Evicts idle views.
    pub(crate) fn sweep(&self) {
        let Some(oldest) = Instant::now().checked_sub(self.idle) else {
            return;
        };
        let mut state = self.state.lock();
        while let Some((key, _)) = state.views.peek_lru().filter(|(_, entry)| entry.used <= oldest) {
            let key = *key;
            state.remove(&key);
        }
    }

    async fn load(
        &self,
        store: &AccountHandle,
        mailbox: MailboxRef,
        base: Option<Arc<Snapshot>>,
    ) -> Result<Arc<Snapshot>, StoreError> {
        let since = base.as_ref().map_or(ModSeq::ZERO, |base| base.modseq());
        // The cache may then be the only owner, and can update the view in place.
        let base_modseq = base.map(|base| base.modseq());
        let changes = store.changes(&mailbox, since).await?;
        if let Some(snapshot) = self.merge(store.account(), &changes) {
            return Ok(snapshot);
        }
        tracing::debug!(?base_modseq, "reloading mailbox view");
        let changes = store.changes(&mailbox, ModSeq::ZERO).await?;
        self.merge(store.account(), &changes).ok_or_else(|| {
            StoreError::Internal("failed to build a mailbox view from the changes since MODSEQ 0".to_owned())
        })
    }

    /// Applies a response to the cached view, or builds a new view from a full response. Returns `None` if that needs a full one.
    pub(crate) fn merge(&self, account: AccountId, changes: &MailboxChanges) -> Option<Arc<Snapshot>> {
        let key = (account, changes.mailbox.id);
        let slot = self.slot(key);
        let mut guard = slot.0.lock();
        if let Some(snapshot) = guard.as_mut().filter(|snapshot| snapshot.fits(changes)) {
            let has_changed = changes.mailbox != **snapshot.mailbox();
            Snapshot::update(snapshot, changes);
            guard.take_if(|snapshot| has_changed && !snapshot.matches_counts());
        } else {
            *guard = None;
        }
        if guard.is_none() {
            *guard = Snapshot::new(changes).map(Arc::new);
        }
        let snapshot = guard.clone()?;
        drop(guard);
        self.touch(key, snapshot.view().messages().len() + VIEW_WEIGHT);
        Some(snapshot)
    }

    fn slot(&self, key: Key) -> Arc<Slot> {
        let mut state = self.state.lock();
        let entry = state.views.get_or_insert_mut(key, || Entry {
            slot: Arc::default(),
            messages: 0,
            used: Instant::now(),
        });
        Arc::clone(&entry.slot)
    }

    fn touch(&self, key: Key, messages: usize) {
        let mut state = self.state.lock();
        if let Some(entry) = state.views.get_mut(&key) {
            entry.used = Instant::now();
            let before = std::mem::replace(&mut entry.messages, messages);
            state.messages = (state.messages + messages).saturating_sub(before);
        }
        while state.messages > self.messages_max {
            let Some((oldest, _)) = state.views.peek_lru() else {
                return;
            };
            let oldest = *oldest;
            state.remove(&oldest);
        }
    }
}

impl State {
    fn remove(&mut self, key: &Key) {
        if let Some(entry) = self.views.pop(key) {
            self.messages = self.messages.saturating_sub(entry.messages);
        }
    }
}
