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
    /// The secret's token has expired.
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

/// Returns the hash under which the token of a person at an identity provider is stored. It is keyed, so that no secret has it.
#[must_use]
pub fn subject_hash(issuer: &str, subject: &str) -> ApiTokenHash {
    let person = [issuer.trim_end_matches('/'), subject].join("\0");
    ApiTokenHash(blake3::derive_key("facteur 2027-01-01 subject of an API token", person.as_bytes()))
}

/// Returns the token that has this secret. The lookup is by hash, so its timing tells nothing about any secret.
pub fn find<'a>(topology: &'a Topology, secret: &str, now: Timestamp) -> Result<&'a ApiToken, TokenFault> {
    with_hash(topology, hash(secret), now)
}

/// Returns the token that is stored under this hash.
pub fn with_hash(topology: &Topology, hash: ApiTokenHash, now: Timestamp) -> Result<&ApiToken, TokenFault> {
    match topology.api_tokens.get(&hash) {
        Some(token) if now < token.expires => Ok(token),
        Some(_) => Err(TokenFault::Expired),
        None => Err(TokenFault::Unknown),
    }
}
