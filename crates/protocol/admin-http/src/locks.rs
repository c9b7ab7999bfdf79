//! Serializes this node's requests that create the same account.

use std::hash::{BuildHasher, Hash, RandomState};

use tokio::sync::{Mutex, MutexGuard};

const STRIPES: u16 = 1024;

/// Locks by key. Keys may share a lock, so a request holds at most one.
pub(crate) struct Locks {
    stripes: Vec<Mutex<()>>,
    hasher: RandomState,
}

impl Locks {
    pub(crate) fn new() -> Self {
        Self { stripes: (0..STRIPES).map(|_| Mutex::new(())).collect(), hasher: RandomState::new() }
    }

    pub(crate) async fn lock(&self, key: impl Hash) -> MutexGuard<'_, ()> {
        let index = usize::try_from(self.hasher.hash_one(key) % u64::from(STRIPES)).unwrap_or(0);
        let stripe = self.stripes.get(index).expect("invariant: the index is below STRIPES");
        stripe.lock().await
    }
}
