//! The cache of views, and what is kept of the evicted ones.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use mailstore::AccountId;
use mailstore::emails::Snapshot;

use crate::view::View;

/// The states and mailboxes of this many evicted views are kept, unless one has more mailboxes than that.
const OVERVIEWS_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("invariant: not zero");
const OVERVIEW_MAILBOXES_MAX: usize = 100;

/// The views with their sizes, the most recently used first.
pub(crate) struct Views {
    pub(crate) overviews: LruCache<AccountId, Snapshot>,
    all: LruCache<AccountId, (Arc<tokio::sync::Mutex<View>>, usize)>,
    bytes: usize,
    bytes_max: usize,
}

impl Views {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            overviews: LruCache::sparse(OVERVIEWS_MAX),
            all: LruCache::unbounded(),
            bytes: 0,
            bytes_max,
        }
    }

    pub(crate) fn has(&self, account: AccountId) -> bool {
        self.all.contains(&account)
    }

    /// Returns an account's view, which may be empty.
    pub(crate) fn get(&mut self, account: AccountId) -> Arc<tokio::sync::Mutex<View>> {
        self.overviews.pop(&account);
        Arc::clone(&self.all.get_or_insert(account, Default::default).0)
    }

    pub(crate) fn remove(&mut self, account: AccountId) {
        self.bytes -= self.all.pop(&account).map_or(0, |(_, bytes)| bytes);
    }

    /// Records the size of a view, and drops others beyond the budget. One that is in use stays, or its account would be loaded twice.
    pub(crate) fn resize(&mut self, account: AccountId, bytes: usize) {
        if let Some((_, known)) = self.all.get_mut(&account) {
            self.bytes = self.bytes - std::mem::replace(known, bytes) + bytes;
        }
        for _ in 0..self.all.len() {
            let Some((oldest, (view, bytes))) = self.all.peek_lru().filter(|_| self.bytes > self.bytes_max)
            else {
                return;
            };
            let oldest = *oldest;
            if Arc::strong_count(view) == 1 {
                self.bytes -= bytes;
                let overview = view.try_lock().ok().and_then(|view| view.overview());
                if let Some(overview) =
                    overview.filter(|overview| overview.mailboxes.len() <= OVERVIEW_MAILBOXES_MAX)
                {
                    self.overviews.put(oldest, overview);
                }
                self.all.pop(&oldest);
            } else {
                self.all.promote(&oldest);
            }
        }
    }
}
