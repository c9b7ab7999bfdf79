//! Cache of failed passwords, so that a client retrying the same one is not treated as an attacker.
//!
//! Otherwise a phone with the old password would use up the attempts available for the new one.

use std::num::NonZeroUsize;

use lru::LruCache;

use crate::password_check::{PasswordCheck, Verdict};
use crate::secret::Secret;

/// Recently failed passwords.
///
/// An entry is a keyed hash over name, password and stored hash. A wrong password stays wrong while the stored hash is
/// unchanged, so entries need no expiry, and a password change makes them unreachable.
#[derive(Debug)]
pub struct WrongPasswords {
    key: Secret<[u8; 32]>,
    entries: LruCache<[u8; 32], ()>,
}

impl WrongPasswords {
    /// Creates an empty cache. `key` must be random and used only for this cache.
    pub fn new(key: Secret<[u8; 32]>, entries_max: NonZeroUsize) -> Self {
        Self { key, entries: LruCache::new(entries_max) }
    }

    /// Returns a negative verdict if an identical check failed recently. This reveals nothing new to the client.
    pub fn get(&mut self, check: &PasswordCheck) -> Option<Verdict> {
        let digest = check.digest(&self.key);
        self.entries.get(&digest).map(|()| Verdict::new(false))
    }

    /// Caches the check if it failed.
    pub fn insert(&mut self, check: &PasswordCheck, verdict: Verdict) {
        if !verdict.matched {
            self.entries.put(check.digest(&self.key), ());
        }
    }

    /// Records a rejected access token, and returns whether it is the first rejection.
    pub fn is_new(&mut self, token: &Secret<String>) -> bool {
        let mut hasher = blake3::Hasher::new_keyed(self.key.expose());
        // Password digests start with a length prefix, which never looks like this.
        hasher.update(b"access token").update(token.expose().as_bytes());
        self.entries.put(*hasher.finalize().as_bytes(), ()).is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name::login_name;
    use crate::password::tests::cheap;
    use crate::password::{PasswordHash, Salts};
    use crate::verifiers::Verifiers;

    fn hash(password: &str) -> PasswordHash {
        let salts = Salts { password: [1; 16], scram: [0; 16] };
        let verifiers = Verifiers::derive(password, &cheap(), &salts).unwrap();
        verifiers.password.unwrap()
    }

    fn check(name: &str, password: &str, hash: PasswordHash) -> PasswordCheck {
        PasswordCheck {
            name: login_name(name).unwrap(),
            password: Secret::new(password.to_owned()),
            hash: Some(hash),
            apps: Vec::new(),
            genuine: true,
            proven: None,
        }
    }

    #[test]
    fn rejected_token_is_new_only_once() {
        let mut wrong = WrongPasswords::new(Secret::new([7; 32]), NonZeroUsize::new(4).unwrap());
        let new = ["a", "b", "a"].map(|token| wrong.is_new(&Secret::new(token.to_owned())));
        assert_eq!(new, [true, true, false]);
    }

    #[test]
    fn wrong_password_is_cached_per_user_and_stored_hash() {
        let mut wrong = WrongPasswords::new(Secret::new([7; 32]), NonZeroUsize::new(4).unwrap());
        for password in ["old", "pencil"] {
            let check = check("a", password, hash("pencil"));
            let verdict = check.run();
            wrong.insert(&check, verdict);
        }
        let mut recalled = |check: PasswordCheck| wrong.get(&check).is_some();
        assert!(recalled(check("a", "old", hash("pencil"))));
        assert!(!recalled(check("a", "pencil", hash("pencil"))));
        assert!(!recalled(check("b", "old", hash("pencil"))));
        assert!(!recalled(check("a", "old", hash("old"))), "it may be correct now");
    }
}
