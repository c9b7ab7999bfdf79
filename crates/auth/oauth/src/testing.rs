//! An in-memory issuer for tests: keys, tokens and scripted responses.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use bytes::Bytes;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};

use crate::client::{IssuerRequest, Transport};
use crate::error::OAuthError;
use crate::options::TokenRules;

/// The fixed Unix time of all tests.
pub(crate) const NOW: f64 = 1_767_225_600.0;

pub(crate) fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs_f64(NOW)
}

pub(crate) fn rules() -> TokenRules {
    TokenRules {
        issuer: "https://id.example.org/realms/mail".to_owned(),
        audiences: vec!["mail".to_owned()],
        scope: Some("mail.read".to_owned()),
        user_claim: "email".to_owned(),
        leeway: Duration::from_secs(30),
    }
}

/// Returns the claims of a valid token.
pub(crate) fn good_claims() -> Map<String, Value> {
    let claims = json!({
        "iss": "https://id.example.org/realms/mail",
        "aud": "mail",
        "exp": NOW + 300.0,
        "scope": "openid mail.read",
        "sub": "f81d4fae",
        "email": "demo@example.org",
    });
    claims.as_object().cloned().unwrap_or_default()
}

/// A key that the issuer signs with.
pub(crate) struct SigningKey {
    id: String,
    key: EncodingKey,
}

impl SigningKey {
    pub(crate) fn new(id: &str) -> Self {
        let random = SystemRandom::new();
        let pair = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
        Self { id: id.to_owned(), key: EncodingKey::from_ec_der(pair.as_ref()) }
    }

    /// Returns the public key as a JWK.
    pub(crate) fn public(&self) -> Value {
        let jwk = Jwk::from_encoding_key(&self.key, Algorithm::ES256).unwrap();
        let mut jwk = serde_json::to_value(jwk).unwrap();
        jwk["kid"] = self.id.clone().into();
        jwk
    }

    pub(crate) fn header(&self) -> Header {
        Header { kid: Some(self.id.clone()), ..Header::new(Algorithm::ES256) }
    }

    pub(crate) fn sign(&self, header: &Header, claims: &Map<String, Value>) -> String {
        encode(header, claims, &self.key).unwrap()
    }

    /// Returns a valid token.
    pub(crate) fn token(&self) -> String {
        self.sign(&self.header(), &good_claims())
    }
}

/// Returns the queued responses in order, then fails with status 503.
#[derive(Default)]
pub(crate) struct Script {
    pub(crate) responses: Mutex<VecDeque<String>>,
    pub(crate) requests: Mutex<Vec<IssuerRequest>>,
}

impl Script {
    pub(crate) fn answer(&self, answer: &Value) {
        self.responses.lock().push_back(answer.to_string());
    }

    pub(crate) fn publish(&self, keys: &[&SigningKey]) {
        let keys: Vec<Value> = keys.iter().map(|key| key.public()).collect();
        self.answer(&json!({ "keys": keys }));
    }

    pub(crate) fn request_count(&self) -> usize {
        self.requests.lock().len()
    }
}

#[async_trait]
impl Transport for Script {
    async fn fetch(&self, issuer_request: IssuerRequest) -> Result<Bytes, OAuthError> {
        self.requests.lock().push(issuer_request);
        // Yield, as a network call would.
        tokio::task::yield_now().await;
        let answer = self.responses.lock().pop_front();
        answer.map(Bytes::from).ok_or(OAuthError::Status(503))
    }
}
