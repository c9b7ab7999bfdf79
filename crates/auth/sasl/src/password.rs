//! Password hashes: native (argon2id) and imported from other servers.

mod crypt;
mod des;
mod digest;
mod field;
mod scheme;
#[cfg(test)]
pub(crate) mod tests;
mod value;

use std::fmt;

use argon2::password_hash::PasswordVerifier;
use argon2::password_hash::phc::{Output, PasswordHash as PhcString, Salt};
use argon2::{Algorithm, Argon2, PasswordHasher, Version};
use zeroize::Zeroizing;

use crate::error::AuthError;
use crate::secret::Secret;
use crate::verifiers::ScramVerifier;
use scheme::{ARGON2_TRUNC, Scheme};

pub(crate) use field::COMMON_MARKERS;
pub use field::{
    LOCKED_HASH, has_scheme_prefix, is_lock_marker, is_marker_or_hash, is_plaintext_scheme, is_tagged_hash,
    looks_like_des_hash, looks_like_digest,
};
pub use scheme::HASH_SCHEMES;

/// Limits on the cost of one check. Hashes come from an administrator's import, but a mistake there must not make each
/// login take minutes or exhaust memory.
const MEMORY_KIB_MAX: u32 = 1024 * 1024;
const PASSES_MAX: u32 = 64;
const LANES_MAX: u32 = 16;
/// Lower limits for a hash that is to be stored, about a second for each check. A customer's help desk can store one,
/// and every attempt to log in then occupies a thread that all customers share.
const NEW_MEMORY_KIB_MAX: u64 = 256 * 1024;
const NEW_MEMORY_KIB_TIMES_PASSES_MAX: u64 = 1024 * 1024;
const NEW_BCRYPT_COST_MAX: u32 = 14;
/// Maximum length of a stored hash.
const HASH_BYTES_MAX: usize = 512;
/// Maximum password length. argon2 and PBKDF2 accept any length, but no real password is longer.
pub(crate) const PASSWORD_BYTES_MAX: usize = 1024;

/// How new passwords are hashed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HashParameters {
    /// Memory of one argon2id check in KiB.
    pub argon2_kib: u32,
    /// Passes over that memory.
    pub argon2_passes: u32,
    /// Lanes.
    pub argon2_lanes: u32,
    /// PBKDF2 iterations for SCRAM, performed by the client.
    pub scram_iterations: u32,
}

impl Default for HashParameters {
    /// RFC 9106 §4 recommends more memory than a server with a thousand logins per second has, so these values follow
    /// the OWASP password storage cheat sheet. RFC 7677 §4 requires at least 4096 iterations; phones compute 10,000
    /// without noticeable delay.
    fn default() -> Self {
        Self { argon2_kib: 19 * 1024, argon2_passes: 2, argon2_lanes: 1, scram_iterations: 10_000 }
    }
}

impl HashParameters {
    fn argon2(&self) -> Result<Argon2<'static>, AuthError> {
        let parameters = argon2::Params::new(self.argon2_kib, self.argon2_passes, self.argon2_lanes, None)
            .map_err(AuthError::Hashing)?;
        Ok(Argon2::new(Algorithm::Argon2id, Version::V0x13, parameters))
    }
}

/// Random bytes for a new password.
#[derive(Debug, Clone, Copy)]
pub struct Salts {
    /// For the password hash.
    pub password: [u8; 16],
    /// For SCRAM; separate, so that neither hash reveals anything about the other.
    pub scram: [u8; 16],
}

/// A password hash of a supported scheme and acceptable cost.
#[derive(Clone, PartialEq, Eq)]
pub struct PasswordHash {
    scheme: Scheme,
    /// The stored form, which can be parsed again.
    text: Zeroizing<String>,
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(..)")
    }
}

impl PasswordHash {
    /// Parses a hash in Dovecot or crypt(3) format: `{SCHEME}value`, where the name is case-insensitive and may end in
    /// `.HEX` or `.B64`, or a bare value starting with `$`. Also fails if the hash exceeds the cost limits.
    pub fn parse(text: &str) -> Result<Self, AuthError> {
        let named = text.trim_start().strip_prefix('{').and_then(|text| text.split_once('}'));
        let value = named.map_or(text.trim(), |(_, value)| value);
        if value.len() > HASH_BYTES_MAX {
            return Err(AuthError::MalformedHash);
        }
        let scheme = match named {
            Some((name, value)) => Scheme::parse(name, value)?,
            None => Scheme::parse_bare(value)?,
        };
        let text = match (scheme.bare(), named) {
            (Some(bare), _) => bare.to_owned(),
            (None, Some((name, value))) => format!("{{{}}}{value}", name.to_ascii_uppercase()),
            (None, None) => value.to_owned(),
        };
        Ok(Self { scheme, text: text.into() })
    }

    /// Like [`parse`](Self::parse), with the lower cost limits for a hash that is to be stored.
    pub fn parse_new(text: &str) -> Result<Self, AuthError> {
        let hash = Self::parse(text)?;
        if hash.scheme.is_cheap_enough_to_store() { Ok(hash) } else { Err(AuthError::ExcessiveHashCost) }
    }

    /// Returns whether this is [`LOCKED_HASH`].
    pub fn is_locked(&self) -> bool {
        self.as_str() == LOCKED_HASH
    }

    /// Hashes a new password with argon2id. Slow: run it on the bounded pool.
    pub(crate) fn derive(
        password: &str,
        parameters: &HashParameters,
        salt: &[u8],
    ) -> Result<Self, AuthError> {
        let password = prepare_new(password)?;
        let hash = parameters
            .argon2()?
            .hash_password_with_salt(password.expose().as_bytes(), salt)
            .map_err(|_| AuthError::MalformedHash)?;
        let text = hash.to_string();
        Ok(Self { scheme: Scheme::Argon2(text.clone()), text: text.into() })
    }

    /// For a plaintext scheme, returns the password and whether it was truncated.
    pub(crate) fn plaintext(&self) -> Option<(&str, bool)> {
        let Scheme::Plain { password, is_truncated } = &self.scheme else {
            return None;
        };
        Some((password.as_str(), *is_truncated))
    }

    /// Hashes the known prefix of a truncated password. Slow: run it on the bounded pool.
    pub(crate) fn derive_truncated(
        beginning: &str,
        parameters: &HashParameters,
        salt: &[u8; 16],
    ) -> Result<Self, AuthError> {
        let hash = Self::derive(beginning, parameters, salt)?;
        Self::parse(&format!("{{{ARGON2_TRUNC}}}{}-{}", beginning.len(), *hash.text))
    }

    /// Returns the SCRAM-SHA-256 verifier, if the hash is one.
    pub(crate) fn scram(&self) -> Option<&ScramVerifier> {
        let Scheme::ScramSha256(verifier) = &self.scheme else {
            return None;
        };
        Some(verifier)
    }

    /// Returns whether the first release can read this hash.
    pub(crate) fn is_readable_by_first_release(&self) -> bool {
        self.scheme.bare().is_some()
    }

    /// Returns a well-formed argon2id hash with the given digest, which costs as much to check as a real one.
    pub(crate) fn decoy(
        parameters: &HashParameters,
        salt: &[u8; 16],
        digest: &[u8; 32],
    ) -> Result<Self, AuthError> {
        let salt = Salt::new(salt).map_err(|_| AuthError::MalformedHash)?;
        let output = Output::new(digest).map_err(|_| AuthError::MalformedHash)?;
        let HashParameters { argon2_kib, argon2_passes, argon2_lanes, .. } = parameters;
        Self::parse(&format!(
            "$argon2id$v=19$m={argon2_kib},t={argon2_passes},p={argon2_lanes}${salt}${output}"
        ))
    }

    /// Checks a user's password, in time that depends on the hash and not on the password. Slow: run it on the bounded
    /// pool.
    pub fn verify(&self, user: &str, password: &str) -> bool {
        self.scheme.verify(user, password)
    }

    /// Returns whether a matching password should be rehashed because the algorithm or cost differs from the current
    /// settings.
    pub(crate) fn is_outdated(&self, parameters: &HashParameters) -> bool {
        let HashParameters { argon2_kib, argon2_passes, argon2_lanes, .. } = parameters;
        let wanted = format!("$argon2id$v=19$m={argon2_kib},t={argon2_passes},p={argon2_lanes}$");
        !self.text.starts_with(&wanted)
    }

    /// Returns the hash as text, for storage.
    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }
}

/// Normalizes a new password for hashing with SASLprep (RFC 4616 §4, RFC 5802 §2.2). That knows no character since Unicode 3.2, and
/// forbids mixing directions, so such a password is hashed as it is typed.
pub(crate) fn prepare_new(password: &str) -> Result<Secret<String>, AuthError> {
    let prepared = Secret::new(stringprep::saslprep(password).unwrap_or(password.into()).into_owned());
    let cannot_be_typed =
        |character: &char| character.is_control() || mailstore::pasted::is_invisible(*character);
    if let Some(character) = prepared.expose().chars().find(cannot_be_typed) {
        return Err(AuthError::InvisibleCharacter(character.into()));
    }
    if password.len() > PASSWORD_BYTES_MAX || prepared.expose().is_empty() {
        return Err(AuthError::ForbiddenPassword);
    }
    Ok(prepared)
}

/// Checks a new password as a storage node does, whose rejection has no cause.
pub fn check_new_password(password: &str) -> Result<(), AuthError> {
    prepare_new(password).map(drop)
}

fn verify_argon2(text: &str, password: &str) -> bool {
    let Ok(hash) = PhcString::new(text) else {
        return false;
    };
    let matches = |password: &str| Argon2::default().verify_password(password.as_bytes(), &hash).is_ok();
    let prepared = stringprep::saslprep(password).unwrap_or(password.into());
    let prepared = Secret::new(prepared.into_owned());
    // Other servers hash the password without normalizing it.
    matches(prepared.expose()) || (prepared.expose() != password && matches(password))
}
