//! Cache of successful password checks, so that a client that logs in on every page load does not cost a hash each
//! time.

use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;

use crate::password_check::{PasswordCheck, Verdict};
use crate::secret::Secret;

/// Size and lifetime limits of a [`LoginCache`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LoginCacheOptions {
    /// Maximum number of entries; zero disables the cache.
    pub entries_max: usize,
    /// How long a match stays cached.
    pub lifetime: Duration,
}

impl Default for LoginCacheOptions {
    fn default() -> Self {
        Self { entries_max: 10_000, lifetime: Duration::from_secs(600) }
    }
}

/// Recent successful password checks. Failures are not cached, so a failed attempt always costs a hash.
///
/// An entry is a keyed hash over name, password and stored hash. It reveals nothing without the key, which never leaves
/// the process, and one user's entry cannot match another user. Changing the password changes the stored hash, which
/// makes the old entries unreachable.
#[derive(Debug)]
pub struct LoginCache {
    key: Secret<[u8; 32]>,
    lifetime: Duration,
    /// Maps a digest to its expiry and verdict. `None` if the cache is disabled.
    entries: Option<LruCache<[u8; 32], (Duration, Verdict)>>,
}

impl LoginCache {
    /// Creates an empty cache. `key` must be random and used only for this cache.
    pub fn new(key: Secret<[u8; 32]>, options: LoginCacheOptions) -> Self {
        let entries = NonZeroUsize::new(options.entries_max).map(LruCache::sparse);
        Self { key, lifetime: options.lifetime, entries }
    }

    /// Returns the cached verdict if an identical check matched recently. `now` is monotonic time since any fixed
    /// point.
    pub fn get(&mut self, check: &PasswordCheck, now: Duration) -> Option<Verdict> {
        let digest = check.digest(&self.key);
        let entries = self.entries.as_mut()?;
        let (expires, verdict) = *entries.get(&digest)?;
        if now >= expires {
            entries.pop(&digest);
            return None;
        }
        check.genuine.then_some(verdict)
    }

    /// Caches a check that matched. A failed check leaves the cache unchanged.
    pub fn insert(&mut self, check: &PasswordCheck, verdict: Verdict, now: Duration) {
        let digest = check.digest(&self.key);
        if verdict.matched
            && check.genuine
            && let Some(entries) = &mut self.entries
        {
            entries.put(digest, (now.saturating_add(self.lifetime), verdict));
        }
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        if let Some(entries) = &mut self.entries {
            entries.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name::login_name;
    use crate::password::tests::cheap;
    use crate::password::{PasswordHash, Salts};
    use crate::verifiers::Verifiers;

    const MATCH: Verdict = Verdict { matched: true, app_password: None };
    const MISS: Verdict = Verdict { matched: false, app_password: None };

    fn hash(salt: u8) -> PasswordHash {
        let salts = Salts { password: [salt; 16], scram: [0; 16] };
        Verifiers::derive("pencil", &cheap(), &salts).unwrap().password.unwrap()
    }

    fn check(name: &str, password: &str) -> PasswordCheck {
        let (name, password) = (login_name(name).unwrap(), Secret::new(password.to_owned()));
        PasswordCheck { name, password, hash: Some(hash(1)), apps: Vec::new(), genuine: true, proven: None }
    }

    fn cache(entries_max: usize) -> LoginCache {
        let lifetime = Duration::from_secs(10);
        LoginCache::new(Secret::new([4; 32]), LoginCacheOptions { entries_max, lifetime })
    }

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn match_is_cached_until_expiry() {
        let mut cache = cache(10);
        cache.insert(&check("a", "pencil"), MATCH, at(0));
        assert_eq!(cache.get(&check("a", "pencil"), at(9)), Some(MATCH));
        assert_eq!(cache.get(&check("a", "pencil"), at(10)), None);
        assert_eq!(cache.get(&check("a", "pencil"), at(9)), None);
    }

    #[test]
    fn hit_requires_same_name_password_and_hash() {
        let mut cache = cache(10);
        cache.insert(&check("ab", "cd"), MATCH, at(0));
        assert_eq!(cache.get(&check("a", "bcd"), at(1)), None);
        assert_eq!(cache.get(&check("ab", "ce"), at(1)), None);
        assert_eq!(cache.get(&check("b", "cd"), at(1)), None);
        let changed = PasswordCheck { hash: Some(hash(2)), ..check("ab", "cd") };
        assert_eq!(cache.get(&changed, at(1)), None);
    }

    #[test]
    fn failures_and_decoys_are_not_cached() {
        let mut cache = cache(10);
        cache.insert(&check("a", "pencil"), MISS, at(0));
        assert_eq!(cache.get(&check("a", "pencil"), at(1)), None);
        let decoy = PasswordCheck { genuine: false, ..check("a", "pencil") };
        cache.insert(&decoy, MATCH, at(0));
        assert_eq!(cache.get(&decoy, at(1)), None);
        assert_eq!(cache.get(&check("a", "pencil"), at(1)), None);
    }

    #[test]
    fn cache_is_bounded_and_can_be_disabled() {
        let mut small = cache(1);
        small.insert(&check("a", "pencil"), MATCH, at(0));
        small.insert(&check("b", "pencil"), MATCH, at(0));
        assert_eq!(small.get(&check("a", "pencil"), at(1)), None);
        assert_eq!(small.get(&check("b", "pencil"), at(1)), Some(MATCH));
        small.clear();
        assert_eq!(small.get(&check("b", "pencil"), at(1)), None);
        let mut off = cache(0);
        off.insert(&check("a", "pencil"), MATCH, at(0));
        assert_eq!(off.get(&check("a", "pencil"), at(1)), None);
    }
}
