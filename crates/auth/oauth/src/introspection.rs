//! Token introspection (RFC 7662).

use std::num::NonZeroUsize;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http_client::Endpoint;
use lru::LruCache;
use mailstore::ports::AccessTokenFault;
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sasl::Secret;
use serde_json::{Map, Value};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::claims::{Claims, ClaimsOrigin};
use crate::client::{IssuerClient, IssuerRequest};
use crate::error::OAuthError;
use crate::options::ClientCredentials;

/// How long a result is cached. Mail clients open several connections at once; a revoked token stays usable for up to
/// this long.
const CACHE_TTL: Duration = Duration::from_secs(30);

/// Maximum number of cached results.
const CACHE_ENTRIES_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not zero");

/// Maximum number of logins waiting for introspection: eight per concurrent request.
const WAITING_MAX: usize = 256;

/// Number of lock stripes for tokens. Two tokens rarely share one.
const LOCK_STRIPES: usize = 64;

/// The characters to percent-encode in a form. Four punctuation marks are exempt, because some issuers compare a
/// password without decoding it. A space becomes `%20`, which every issuer understands, unlike `+`.
pub(crate) const FORM: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'*');

/// The issuer's verdict on a token.
type IntrospectionResult = Result<Claims, AccessTokenFault>;

/// Introspects tokens at one issuer.
pub(crate) struct Introspection {
    endpoint: Endpoint,
    authorization: Option<Secret<String>>,
    client: IssuerClient,
    /// Keyed by a hash of the token; the token itself is not stored.
    cache: Mutex<LruCache<[u8; 32], (Instant, IntrospectionResult)>>,
    /// Limits the number of logins waiting for the issuer.
    permits: Semaphore,
    /// A token's lock is held during its introspection, so that concurrent connections send one request.
    locks: [tokio::sync::Mutex<()>; LOCK_STRIPES],
}

impl Introspection {
    pub(crate) fn new(
        endpoint: Endpoint,
        credentials: Option<&ClientCredentials>,
        client: IssuerClient,
    ) -> Self {
        Self {
            endpoint,
            authorization: credentials.map(authorization),
            client,
            cache: Mutex::new(LruCache::new(CACHE_ENTRIES_MAX)),
            permits: Semaphore::new(WAITING_MAX),
            locks: std::array::from_fn(|_| tokio::sync::Mutex::default()),
        }
    }

    /// Returns a token's claims, if the issuer reports it as active.
    pub(crate) async fn claims(&self, token: &Secret<String>) -> Result<IntrospectionResult, OAuthError> {
        let digest = *blake3::hash(token.expose().as_bytes()).as_bytes();
        if let Some(result) = self.cached(&digest) {
            return Ok(result);
        }
        let _permit = self.permits.try_acquire().map_err(|_| OAuthError::Busy)?;
        let _guard = self.locks[usize::from(digest[0]) % LOCK_STRIPES].lock().await;
        if let Some(result) = self.cached(&digest) {
            return Ok(result);
        }
        let result = self.fetch(token).await;
        self.client.log_transition(&self.endpoint, &result);
        let result = result?;
        let mut cache = self.cache.lock();
        cache.put(digest, (Instant::now() + CACHE_TTL, result.clone()));
        Ok(result)
    }

    fn cached(&self, digest: &[u8; 32]) -> Option<IntrospectionResult> {
        let mut cache = self.cache.lock();
        let (until, result) = cache.get(digest)?;
        (*until > Instant::now()).then(|| result.clone())
    }

    pub(crate) async fn fetch(&self, token: &Secret<String>) -> Result<IntrospectionResult, OAuthError> {
        let token = utf8_percent_encode(token.expose(), FORM);
        let issuer_request = IssuerRequest {
            endpoint: self.endpoint.clone(),
            form: Some(format!("token={token}&token_type_hint=access_token").into()),
            authorization: self.authorization.clone(),
        };
        let result = self.client.fetch(issuer_request).await?;
        let fields: Map<String, Value> =
            serde_json::from_slice(&result).map_err(|_| OAuthError::Malformed("JSON object"))?;
        // RFC 7662 §2.2: the response for an inactive token has no other claims.
        Ok(match fields.get("active") {
            Some(Value::Bool(true)) => Ok(Claims { fields, source: ClaimsOrigin::Introspection }),
            Some(Value::Bool(false)) => Err(AccessTokenFault::Inactive),
            _ => return Err(OAuthError::Malformed("introspection response")),
        })
    }
}

/// Returns the `Authorization` value per RFC 6749 §2.3.1: id and secret are form-encoded first.
pub(crate) fn authorization(credentials: &ClientCredentials) -> Secret<String> {
    let encoded = |text| utf8_percent_encode(text, FORM).to_string();
    let both = Secret::new(format!("{}:{}", encoded(&credentials.id), encoded(credentials.secret.expose())));
    Secret::new(format!("Basic {}", STANDARD.encode(both.expose())))
}
