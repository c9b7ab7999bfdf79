//! The cache of views, and what is kept of the evicted ones.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use mailstore::AccountId;
use mailstore::emails::{Scope, Snapshot};

use crate::view::View;

/// The states and mailboxes of this many evicted views are kept, unless one has more mailboxes than that.
const OVERVIEWS_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("invariant: not zero");
const OVERVIEW_MAILBOXES_MAX: usize = 100;

/// Whose mail is seen, and how much of it. Users with the same scope share a view.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Viewer {
    /// The owner.
    pub account: AccountId,
    /// `None` for the owner, who sees everything.
    pub scope: Option<Arc<Scope>>,
}

impl From<AccountId> for Viewer {
    fn from(account: AccountId) -> Self {
        Self { account, scope: None }
    }
}

/// The views with their sizes, the most recently used first.
pub(crate) struct Views {
    pub(crate) overviews: LruCache<AccountId, Snapshot>,
    all: LruCache<Viewer, (Arc<tokio::sync::Mutex<View>>, usize)>,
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
        self.all.contains(&account.into())
    }

    /// Returns a view, which may be empty.
    pub(crate) fn get(&mut self, viewer: &Viewer) -> Arc<tokio::sync::Mutex<View>> {
        if viewer.scope.is_none() {
            self.overviews.pop(&viewer.account);
        }
        let empty = || (Arc::new(View::of(viewer.scope.clone()).into()), 0);
        Arc::clone(&self.all.get_or_insert(viewer.clone(), empty).0)
    }

    pub(crate) fn remove(&mut self, viewer: &Viewer) {
        self.bytes -= self.all.pop(viewer).map_or(0, |(_, bytes)| bytes);
    }

    /// Records the size of a view, and drops others beyond the budget. One that is in use stays, or its account would be loaded twice.
    pub(crate) fn resize(&mut self, viewer: &Viewer, bytes: usize) {
        if let Some((_, known)) = self.all.get_mut(viewer) {
            self.bytes = self.bytes - std::mem::replace(known, bytes) + bytes;
        }
        for _ in 0..self.all.len() {
            let Some((oldest, (view, bytes))) = self.all.peek_lru().filter(|_| self.bytes > self.bytes_max)
            else {
                return;
            };
            let oldest = oldest.clone();
            if Arc::strong_count(view) == 1 {
                self.bytes -= bytes;
                let overview = view.try_lock().ok().and_then(|view| view.overview());
                if let Some(overview) = overview.filter(|overview| {
                    oldest.scope.is_none() && overview.mailboxes.len() <= OVERVIEW_MAILBOXES_MAX
                }) {
                    self.overviews.put(oldest.account, overview);
                }
                self.all.pop(&oldest);
            } else {
                self.all.promote(&oldest);
            }
        }
    }
}
