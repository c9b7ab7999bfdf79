//! The public keys of an issuer (RFC 7517).

use jsonwebtoken::jwk::{AlgorithmParameters, Jwk, KeyAlgorithm, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey, Header};
use serde_json::Value;

use crate::error::OAuthError;

/// Maximum number of keys read from a set; issuers have a handful.
const KEYS_MAX: usize = 100;

/// A signature verification key.
#[derive(Debug, Clone)]
pub(crate) struct PublicKey {
    id: Option<String>,
    /// The algorithm that the key is restricted to, if any.
    algorithm: Option<Algorithm>,
    pub(crate) key: DecodingKey,
}

impl PublicKey {
    /// Returns `None` for a key of another use or type, including a published symmetric key.
    fn of(jwk: &Value) -> Option<Self> {
        let jwk: Jwk = serde_json::from_value(jwk.clone()).ok()?;
        let common = &jwk.common;
        let is_for_signatures =
            common.public_key_use.as_ref().is_none_or(|usage| *usage == PublicKeyUse::Signature);
        let verifies = common
            .key_operations
            .as_ref()
            .is_none_or(|operations| operations.contains(&KeyOperations::Verify));
        let is_public = !matches!(jwk.algorithm, AlgorithmParameters::OctetKey(_));
        if !(is_for_signatures && verifies && is_public) {
            return None;
        }
        Some(Self {
            id: common.key_id.clone(),
            algorithm: common.key_algorithm.map(algorithm).transpose().ok()?,
            key: DecodingKey::from_jwk(&jwk).ok()?,
        })
    }

    /// Returns whether this key may have signed a token with this header.
    fn fits(&self, header: &Header) -> bool {
        let is_named = header.kid.is_none() || self.id.is_none() || header.kid == self.id;
        let is_meant = self.algorithm.is_none_or(|algorithm| algorithm == header.alg);
        is_named && is_meant && self.key.family() == header.alg.family()
    }
}

fn algorithm(named: KeyAlgorithm) -> Result<Algorithm, jsonwebtoken::errors::Error> {
    named.to_string().parse()
}

/// The keys that an issuer publishes.
#[derive(Debug, Default)]
pub(crate) struct KeySet(Vec<PublicKey>);

impl KeySet {
    /// Parses a JWK set (RFC 7517 §5), skipping unusable keys.
    pub(crate) fn parse(json: &[u8]) -> Result<Self, OAuthError> {
        let set: Value = serde_json::from_slice(json).map_err(|_| OAuthError::Malformed("JWK set"))?;
        let keys = set.get("keys").and_then(Value::as_array);
        let keys = keys.into_iter().flatten().take(KEYS_MAX);
        let keys: Vec<_> = keys.filter_map(PublicKey::of).collect();
        if keys.is_empty() {
            Err(OAuthError::Malformed("JWK set with a signing key"))
        } else {
            Ok(Self(keys))
        }
    }

    /// Returns the keys that may have signed a token with this header.
    pub(crate) fn matching(&self, header: &Header) -> Vec<PublicKey> {
        self.0.iter().filter(|key| key.fits(header)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::SigningKey;

    fn header(kid: Option<&str>, algorithm: Algorithm) -> Header {
        Header { kid: kid.map(str::to_owned), ..Header::new(algorithm) }
    }

    #[test]
    fn only_signature_keys_are_used() {
        let good = SigningKey::new("a").public();
        let with = |name: &str, value: Value| {
            let mut key = good.clone();
            key[name] = value;
            key
        };
        let fits = |key: Value, header: &Header| {
            let set = KeySet::parse(json!({"keys": [key]}).to_string().as_bytes());
            set.is_ok_and(|set| set.matching(header).len() == 1)
        };
        let ours = header(Some("a"), Algorithm::ES256);
        assert!(fits(good.clone(), &ours));
        assert!(fits(good.clone(), &header(None, Algorithm::ES256)));
        assert!(fits(with("use", json!("sig")), &ours));
        assert!(!fits(good.clone(), &header(Some("b"), Algorithm::ES256)));
        assert!(!fits(good.clone(), &header(Some("a"), Algorithm::RS256)));
        assert!(!fits(with("use", json!("enc")), &ours));
        assert!(!fits(with("key_ops", json!(["sign"])), &ours));
        assert!(!fits(with("alg", json!("ES384")), &ours));
        assert!(!fits(with("alg", json!("ECDH-ES")), &ours));
        let secret = json!({"kty": "oct", "kid": "a", "k": "c2VjcmV0"});
        assert!(!fits(secret, &header(Some("a"), Algorithm::HS256)));
    }

    /// Issuers also publish keys for other purposes, and of unsupported types.
    #[test]
    fn unusable_keys_are_skipped() {
        let unknown = json!({"kty": "AKP", "alg": "ML-DSA-65", "pub": "x"});
        let set = json!({"keys": [unknown, SigningKey::new("a").public()]});
        let set = KeySet::parse(set.to_string().as_bytes()).unwrap();
        assert_eq!(set.matching(&header(None, Algorithm::ES256)).len(), 1);
        for nothing in ["", "[]", "{}", "{\"keys\":[]}", "{\"keys\":[1]}"] {
            assert!(KeySet::parse(nothing.as_bytes()).is_err(), "{nothing}");
        }
    }
}
