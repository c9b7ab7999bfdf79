//! The secrets of API tokens.

use mailstore::time::Timestamp;
use topology::{ApiToken, ApiTokenHash, Topology};
use zeroize::Zeroizing;

/// Lets secret scanners and people recognise a token.
// tidy: allow(metrics): not the name of a metric
const PREFIX: &str = "facteur_";

/// Why a secret is not accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TokenFault {
    /// No token has it. It may have been revoked.
    Unknown,
    /// Its token has expired.
    Expired,
}

/// Formats random bytes as a secret.
#[must_use]
pub fn new_secret(random: [u8; 32]) -> Zeroizing<String> {
    Zeroizing::new(format!("{PREFIX}{}", blake3::Hash::from_bytes(random).to_hex()))
}

/// Returns the hash under which a secret is stored.
#[must_use]
pub fn hash(secret: &str) -> ApiTokenHash {
    ApiTokenHash(*blake3::hash(secret.as_bytes()).as_bytes())
}

/// Returns the token that has this secret. The lookup is by hash, so its timing tells nothing about any secret.
///
/// # Errors
/// The reason why the secret is refused.
pub fn find<'a>(topology: &'a Topology, secret: &str, now: Timestamp) -> Result<&'a ApiToken, TokenFault> {
    match topology.api_tokens.get(&hash(secret)) {
        Some(token) if now < token.expires => Ok(token),
        Some(_) => Err(TokenFault::Expired),
        None => Err(TokenFault::Unknown),
    }
}
