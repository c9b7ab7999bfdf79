//! Password checks, local or at the identity source, and their verdict.

use std::fmt;

use mailstore::address::Address;
use mailstore::login::AppPasswordNumber;

use crate::app_password::{AppVerifier, matching};
use crate::password::PasswordHash;
use crate::secret::Secret;
use crate::verifiers::ScramVerifier;

/// A password and what it is to be checked against.
#[derive(Clone)]
pub struct PasswordCheck {
    pub(crate) name: Address,
    pub(crate) password: Secret<String>,
    /// `None` if only the user's source can check the main password.
    pub(crate) hash: Option<PasswordHash>,
    /// The app passwords to try.
    pub(crate) apps: Vec<AppVerifier>,
    /// False for a user that does not exist.
    pub(crate) genuine: bool,
    /// The verifier that a SCRAM client has matched. If set, the check is only that its password is no lock marker.
    pub(crate) proven: Option<ScramVerifier>,
}

impl fmt::Debug for PasswordCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordCheck(..)")
    }
}

/// A password that only the user's source can check.
#[derive(Clone)]
pub struct SourceCheck {
    /// The user.
    pub name: Address,
    /// The password that the client sent.
    pub password: Secret<String>,
}

impl fmt::Debug for SourceCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SourceCheck(..)")
    }
}

impl SourceCheck {
    /// Converts the source's response into a verdict.
    pub fn answered(self, matches: bool) -> Verdict {
        Verdict::new(matches)
    }
}

/// The result of a check. Only a check, its source or the cache can create one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verdict {
    pub(crate) matched: bool,
    /// The app password that matched, if any.
    pub(crate) app_password: Option<AppPasswordNumber>,
}

impl Verdict {
    /// Returns the verdict for a check of the main password.
    pub(crate) fn new(matched: bool) -> Self {
        Self { matched, app_password: None }
    }

    /// Returns whether the password matched.
    pub fn is_match(self) -> bool {
        self.matched
    }
}

impl PasswordCheck {
    /// Performs the check, doing the same work whether or not the user exists. Slow: run it on the bounded pool.
    pub fn run(&self) -> Verdict {
        if let Some(proven) = &self.proven {
            return Verdict::new(!proven.is_of_lock_marker());
        }
        let password = self.password.expose();
        let app_password = matching(&self.apps, password);
        if app_password.is_some() {
            return Verdict { matched: true, app_password };
        }
        let hash = self.hash.as_ref();
        let matched = hash.is_some_and(|hash| hash.verify(self.name.as_str(), password));
        Verdict::new(matched & self.genuine)
    }

    /// Returns the cache key of this check, which reveals nothing without `key`.
    pub(crate) fn digest(&self, key: &Secret<[u8; 32]>) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new_keyed(key.expose());
        let hash = self.hash.as_ref().map_or("", PasswordHash::as_str);
        let own = [self.name.as_str(), self.password.expose(), hash].map(str::as_bytes);
        let apps = self.apps.iter().map(|app| &app.scram.stored_key[..]);
        let proven = self.proven.iter().map(|proven| &proven.server_key[..]);
        for field in own.into_iter().chain(apps).chain(proven) {
            // Length-prefixed, so that no two checks hash the same bytes.
            hasher.update(&u64::try_from(field.len()).unwrap_or(u64::MAX).to_be_bytes());
            hasher.update(field);
        }
        *hasher.finalize().as_bytes()
    }
}
