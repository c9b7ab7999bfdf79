//! The cache of views, and what is kept of the evicted ones.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use mailstore::AccountId;
use mailstore::emails::{Scope, Snapshot};

use crate::view::View;

/// The states and mailboxes of this many evicted views are kept, unless one has more mailboxes than that.
const OVERVIEWS_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("invariant: not zero");
const OVERVIEW_MAILBOXES_MAX: usize = 100;

/// Whose mail is seen, by whom, and how much of it. Users with the same scope share a view.
#[derive(Clone)]
pub struct Viewer {
    /// The owner.
    pub account: AccountId,
    /// The user who looks.
    pub reader: AccountId,
    /// `None` for the owner, who sees everything.
    pub scope: Option<Arc<Scope>>,
}

impl From<AccountId> for Viewer {
    fn from(account: AccountId) -> Self {
        Self { account, reader: account, scope: None }
    }
}

/// A view, which one call uses at a time.
pub(crate) type LockedView = Arc<tokio::sync::Mutex<View>>;

#[derive(Clone, PartialEq, Eq, Hash)]
struct Key {
    account: AccountId,
    scope: Option<Arc<Scope>>,
}

impl From<&Viewer> for Key {
    fn from(viewer: &Viewer) -> Self {
        Self { account: viewer.account, scope: viewer.scope.clone() }
    }
}

struct Cached {
    view: LockedView,
    bytes: usize,
    /// The users whose last call had its scope.
    readers: BTreeSet<AccountId>,
}

/// The views with their sizes, the most recently used first.
pub(crate) struct Views {
    pub(crate) overviews: LruCache<AccountId, Snapshot>,
    all: LruCache<Key, Cached>,
    bytes: usize,
    bytes_max: usize,
}

impl Views {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { overviews: LruCache::sparse(OVERVIEWS_MAX), all: LruCache::unbounded(), bytes: 0, bytes_max }
    }

    pub(crate) fn has(&self, account: AccountId) -> bool {
        self.all.contains(&Key { account, scope: None })
    }

    /// Returns a view, which may be empty. If the reader's scope has changed, also returns the view of the former one.
    pub(crate) fn get(&mut self, viewer: &Viewer) -> (LockedView, Option<LockedView>) {
        let key = Key::from(viewer);
        let mut former = None;
        let cached = self.all.peek(&key);
        if viewer.scope.is_none() {
            self.overviews.pop(&viewer.account);
        } else if !cached.is_some_and(|cached| cached.readers.contains(&viewer.reader)) {
            former = self.leave_former_scope(viewer);
        }
        let cached = self.all.get_or_insert_mut(key, || Cached {
            view: Arc::new(View::of(viewer.scope.clone()).into()),
            bytes: 0,
            readers: BTreeSet::new(),
        });
        let is_new = cached.readers.is_empty();
        if viewer.scope.is_some() {
            cached.readers.insert(viewer.reader);
        }
        // Only a new view waits for a former one, so two never wait for each other.
        (Arc::clone(&cached.view), if is_new { former } else { None })
    }

    /// Returns the view that a reader last had of this account, and drops it unless others still have its scope.
    fn leave_former_scope(&mut self, viewer: &Viewer) -> Option<LockedView> {
        let (key, cached) = self
            .all
            .iter_mut()
            .find(|(key, cached)| key.account == viewer.account && cached.readers.contains(&viewer.reader))?;
        cached.readers.remove(&viewer.reader);
        let view = Arc::clone(&cached.view);
        if cached.readers.is_empty() {
            let key = key.clone();
            self.pop(&key);
        }
        Some(view)
    }

    pub(crate) fn remove(&mut self, viewer: &Viewer) {
        self.pop(&viewer.into());
    }

    fn pop(&mut self, key: &Key) {
        self.bytes -= self.all.pop(key).map_or(0, |cached| cached.bytes);
    }

    /// Records the size of a view, and drops others beyond the budget. One that is in use stays, or its account would be loaded twice.
    pub(crate) fn resize(&mut self, viewer: &Viewer, bytes: usize) {
        if let Some(cached) = self.all.get_mut(&viewer.into()) {
            self.bytes = self.bytes - std::mem::replace(&mut cached.bytes, bytes) + bytes;
        }
        for _ in 0..self.all.len() {
            if self.bytes <= self.bytes_max {
                return;
            }
            let Some((oldest, Cached { view, .. })) = self.all.peek_lru() else {
                return;
            };
            let oldest = oldest.clone();
            if Arc::strong_count(view) == 1 {
                let overview = view.try_lock().ok().and_then(|view| view.overview());
                if let Some(overview) = overview.filter(|overview| {
                    oldest.scope.is_none() && overview.mailboxes.len() <= OVERVIEW_MAILBOXES_MAX
                }) {
                    self.overviews.put(oldest.account, overview);
                }
                self.pop(&oldest);
            } else {
                self.all.promote(&oldest);
            }
        }
    }
}
