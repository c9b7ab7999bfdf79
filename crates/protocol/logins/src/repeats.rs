//! Recognises a client that repeats a wrong password. That is no further guess, so fail2ban must not count it.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::num::NonZeroUsize;

use lru::LruCache;
use parking_lot::Mutex;

const REMEMBERED_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not zero");

/// Keyed hashes of the attempts that have failed most recently.
pub struct Repeats {
    key: RandomState,
    failed: Mutex<LruCache<u64, ()>>,
}

impl Default for Repeats {
    fn default() -> Self {
        let mut failed = LruCache::unbounded();
        failed.resize(REMEMBERED_MAX);
        Self { key: RandomState::new(), failed: Mutex::new(failed) }
    }
}

impl Repeats {
    pub(crate) fn fingerprint(&self, client: IpAddr, user: &str, message: &[u8]) -> u64 {
        self.key.hash_one((client, user, message))
    }

    /// Notes a failed attempt, and returns whether the same one has failed before.
    pub(crate) fn record(&self, fingerprint: u64) -> bool {
        self.failed.lock().put(fingerprint, ()).is_some()
    }
}
