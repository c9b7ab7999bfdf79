//! Logins with the bearer token of an HTTP request.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::StoreError;
use sasl::Secret;

use crate::exchange::{Exchange, SaslPrompter, Verdict};

impl Exchange<'_> {
    /// Logs in with a token, relayed as SASL OAUTHBEARER.
    ///
    /// # Errors
    ///
    /// Fails if the storage cannot decide the login or the process is overloaded.
    pub async fn token(mut self, token: &str) -> Result<Verdict, StoreError> {
        let message = Secret::new(format!("n,,\x01auth=Bearer {token}\x01\x01").into_bytes());
        self.run(Some(Bytes::from_owner(message)), &mut Acknowledging).await
    }
}

/// Acknowledges the refusal of a token (RFC 7628 §3.2.3).
struct Acknowledging;

#[async_trait]
impl SaslPrompter for Acknowledging {
    type Failure = StoreError;

    async fn send_challenge(&mut self, _: &[u8]) -> Result<Bytes, StoreError> {
        Ok(Bytes::from_static(b"\x01"))
    }
}
