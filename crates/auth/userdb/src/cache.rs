//! Cache of a source's results, for outages and to avoid a lookup per message.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use lru::LruCache;
use mailstore::address::Address;
use mailstore::source_key::SourceId;
use parking_lot::Mutex;
use sasl::{IdSearch, IdentityQuery, Secret};
use tokio::time::Instant;

use crate::entry::Entry;
use crate::source::IdAnswer;

/// The result of a lookup: the user's entry, if the source has one.
pub(crate) type LookupResult = Option<Arc<Entry>>;

/// The result of a search for a stable ID.
pub(crate) type IdResult = IdSearch<Arc<Entry>>;

/// An ID, and the former address of its user.
pub(crate) type SearchKey = (SourceId, Address);

/// A source's latest results, keyed by the whole query, and the passwords that it accepted.
pub(crate) struct LookupCache {
    entries: Mutex<LruCache<IdentityQuery, (Instant, LookupResult)>>,
    searches: Mutex<LruCache<SearchKey, (Instant, IdAnswer)>>,
    /// Keyed hashes of accepted passwords, which reveal nothing without the key.
    accepted: Mutex<LruCache<[u8; 32], Instant>>,
    key: Secret<[u8; 32]>,
}

impl LookupCache {
    pub(crate) fn new(cache_entries_max: NonZeroUsize, key: Secret<[u8; 32]>) -> Self {
        Self {
            entries: Mutex::new(LruCache::new(cache_entries_max)),
            searches: Mutex::new(LruCache::new(cache_entries_max)),
            accepted: Mutex::new(LruCache::new(cache_entries_max)),
            key,
        }
    }

    pub(crate) fn insert(&self, query: &IdentityQuery, result: LookupResult) {
        if let Some(id) = result.as_ref().and_then(|entry| entry.id.clone()) {
            // A user who has returned is no longer absent.
            self.remove_search(&(id, query.name.clone()));
        }
        let mut entries = self.entries.lock();
        // A login that finds another user or other addresses shows that the result for deliveries is out of date.
        if let Some(new) = &result {
            for name in Address::prepared(&new.address).into_iter().chain([query.name.clone()]) {
                let mail = IdentityQuery::for_mail(name);
                let is_current = |old: &Arc<Entry>| {
                    (&old.id, &old.address, &old.aliases) == (&new.id, &new.address, &new.aliases)
                };
                if entries.peek(&mail).is_some_and(|(_, old)| !old.as_ref().is_some_and(is_current)) {
                    entries.pop(&mail);
                }
            }
        }
        if query.bypasses_cache && result.is_none() {
            // A delivery must not find a user again who is known to have left.
            entries.pop(&IdentityQuery::for_mail(query.name.clone()));
        }
        entries.put(query.clone(), (Instant::now(), result));
    }

    /// Returns the cached result if it is younger than `age_max`.
    pub(crate) fn get(&self, query: &IdentityQuery, age_max: Duration) -> Option<LookupResult> {
        let mut entries = self.entries.lock();
        let (at, result) = entries.get(query)?;
        (at.elapsed() < age_max).then(|| result.clone())
    }

    pub(crate) fn insert_search(&self, search: SearchKey, answer: IdAnswer) {
        self.searches.lock().put(search, (Instant::now(), answer));
    }

    pub(crate) fn remove_search(&self, search: &SearchKey) {
        self.searches.lock().pop(search);
    }

    /// Returns the cached result of a search for an ID if it is younger than `age_max`.
    pub(crate) fn get_search(&self, search: &SearchKey, age_max: Duration) -> Option<IdResult> {
        let mut searches = self.searches.lock();
        let (at, answer) = searches.get(search)?;
        (at.elapsed() < age_max).then(|| answer.result.clone())
    }

    /// Returns the last answer to a search for an ID if it has found no user, and is no longer younger than `age_max`.
    pub(crate) fn expired_absence(&self, search: &SearchKey, age_max: Duration) -> Option<IdAnswer> {
        let searches = self.searches.lock();
        let (at, answer) = searches.peek(search)?;
        let is_absent = matches!(answer.result, IdSearch::Absent | IdSearch::Excluded);
        (is_absent && at.elapsed() >= age_max).then(|| answer.clone())
    }

    /// Caches an accepted password, or evicts a rejected one.
    pub(crate) fn record_verdict(&self, query: &IdentityQuery, password: &Secret<String>, is_right: bool) {
        let digest = self.digest(query, password);
        let mut accepted = self.accepted.lock();
        if is_right {
            accepted.put(digest, Instant::now());
        } else {
            accepted.pop(&digest);
        }
    }

    /// Returns whether the password was last accepted less than `age_max` ago.
    pub(crate) fn was_accepted(
        &self,
        query: &IdentityQuery,
        password: &Secret<String>,
        age_max: Duration,
    ) -> bool {
        let digest = self.digest(query, password);
        let mut accepted = self.accepted.lock();
        accepted.get(&digest).is_some_and(|at| at.elapsed() < age_max)
    }

    fn digest(&self, query: &IdentityQuery, password: &Secret<String>) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new_keyed(self.key.expose());
        hasher.update(&[u8::from(query.secure)]);
        for field in [query.name.as_str(), query.protocol, password.expose()] {
            // Length-prefixed, so that no two inputs hash the same bytes.
            hasher.update(&field.len().to_le_bytes()).update(field.as_bytes());
        }
        *hasher.finalize().as_bytes()
    }
}
