//! Issuer configuration and token requirements.

use std::str::FromStr;
use std::time::Duration;

use http_client::Endpoint;
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use sasl::Secret;

use crate::error::OAuthError;

/// An allowed signature algorithm. Only public-key algorithms qualify, because a verifier must not be able to mint
/// tokens (RFC 8725 §3.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SignatureAlgorithm(pub(crate) Algorithm);

impl FromStr for SignatureAlgorithm {
    type Err = OAuthError;

    /// Parses a name from RFC 7518 §3.1 or RFC 8037 §3.1.
    fn from_str(name: &str) -> Result<Self, OAuthError> {
        let known = name.parse::<Algorithm>().ok();
        let known = known.filter(|algorithm| algorithm.family() != AlgorithmFamily::Hmac);
        known.map(Self).ok_or_else(|| OAuthError::Algorithm(name.to_owned()))
    }
}

/// The claims that a token must have.
#[derive(Debug, Clone)]
pub struct TokenRules {
    /// The expected issuer (`iss`).
    pub issuer: String,
    /// The accepted audiences (`aud`). May be empty with introspection only, where the issuer knows the caller.
    pub audiences: Vec<String>,
    /// The required scope (`scope`), if any.
    pub scope: Option<String>,
    /// The claim with the user's address.
    pub user_claim: String,
    /// Allowed clock skew between the issuer and this server.
    pub leeway: Duration,
}

/// The credentials with which this server authenticates to the issuer.
#[derive(Debug, Clone)]
pub struct ClientCredentials {
    /// The registered client id (`client_id`).
    pub id: String,
    /// The client secret.
    pub secret: Secret<String>,
}

/// Configuration of one issuer. Without a key or introspection endpoint, no token is accepted.
#[derive(Debug, Clone)]
pub struct IssuerOptions {
    /// The required claims.
    pub rules: TokenRules,
    /// The URL of its public keys (`jwks_uri`).
    pub keys: Option<Endpoint>,
    /// The allowed signature algorithms.
    pub algorithms: Vec<SignatureAlgorithm>,
    /// The key refresh interval.
    pub keys_interval: Duration,
    /// The introspection URL (`introspection_endpoint`).
    pub introspection: Option<Endpoint>,
    /// The client credentials for introspection.
    pub credentials: Option<ClientCredentials>,
    /// Request timeout.
    pub timeout: Duration,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 8725 §2.1: rejects unsigned tokens and HMAC, which could be keyed with the public key.
    #[test]
    fn only_public_key_algorithms_are_accepted() {
        for name in ["RS256", "PS512", "ES256", "ES384", "EdDSA"] {
            assert!(name.parse::<SignatureAlgorithm>().is_ok(), "{name}");
        }
        for name in ["none", "HS256", "HS512", "rs256", ""] {
            assert!(name.parse::<SignatureAlgorithm>().is_err(), "{name}");
        }
    }
}
