//! Ports that verify external credentials: access tokens and client certificates.

use std::sync::Arc;

use async_trait::async_trait;
use mailstore::address::Address;
use mailstore::ports::{AccessTokenFault, ClientCertificate};
use mailstore::time::Timestamp;

use crate::bearer::TokenHint;
use crate::error::AuthError;
use crate::secret::Secret;

/// The user of a valid token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenUser {
    /// The user's login name.
    pub address: Address,
    /// When the user proved to the issuer who they are, if the token says so.
    pub authenticated: Option<Timestamp>,
}

/// Maps access tokens to users, by querying the issuer or by using its keys.
#[async_trait]
pub trait TokenIssuer: Send + Sync + 'static {
    /// Returns the user for whom a token was issued, or why the token is rejected.
    ///
    /// # Errors
    /// [`AuthError::SourceUnavailable`] if the token cannot be verified right now. The client is then told that the
    /// service is unavailable, never that the token is invalid.
    async fn user_of(&self, token: &Secret<String>)
    -> Result<Result<TokenUser, AccessTokenFault>, AuthError>;

    /// Like [`user_of`](Self::user_of), for an ID token of the web console, with which users manage their accounts.
    async fn console_user_of(
        &self,
        _token: &Secret<String>,
    ) -> Result<Result<TokenUser, AccessTokenFault>, AuthError> {
        Ok(Err(AccessTokenFault::Audience))
    }

    /// Returns the hint for clients whose token is rejected.
    fn hint(&self) -> &TokenHint;
}

/// Maps client certificates to users.
pub trait CertificateNames: Send + Sync + 'static {
    /// Returns the users that a certificate names; the first is the default identity. The list is empty if the
    /// certificate is not from a trusted CA, has expired, or its key did not sign the client's handshake.
    fn users_of(&self, certificate: &ClientCertificate) -> Vec<Address>;
}

/// The verifiers of external credentials. A mechanism without a verifier is unavailable.
#[derive(Clone, Default)]
pub struct ExternalVerifiers {
    /// For OAUTHBEARER and XOAUTH2.
    pub issuer: Option<Arc<dyn TokenIssuer>>,
    /// For EXTERNAL.
    pub certificates: Option<Arc<dyn CertificateNames>>,
}
