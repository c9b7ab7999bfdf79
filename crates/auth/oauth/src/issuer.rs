//! Token validation for one issuer.

use std::sync::Arc;

use async_trait::async_trait;
use futures::future::BoxFuture;
use jsonwebtoken::Header;

use mailstore::ports::AccessTokenFault;
use sasl::{AuthError, Secret, TokenHint, TokenIssuer, TokenUser};
use tls::Clock;

use crate::claims::{Claims, Identity};
use crate::client::{IssuerClient, Transport};
use crate::error::OAuthError;
use crate::introspection::Introspection;
use crate::jwt;
use crate::key_cache::KeyCache;
use crate::options::IssuerOptions;

/// Maps one issuer's access tokens to users.
pub struct Issuer {
    options: IssuerOptions,
    hint: TokenHint,
    clock: Clock,
    keys: Option<KeyCache>,
    introspection: Option<Introspection>,
}

impl Issuer {
    /// Creates an issuer that is reached over `transport`. No request is sent until a token arrives or
    /// [`run_key_refresh`](Self::run_key_refresh) runs.
    pub fn new(options: IssuerOptions, transport: Arc<dyn Transport>, clock: Clock) -> Self {
        // Separate clients, so that key fetches do not queue behind introspection.
        let client = || IssuerClient::new(Arc::clone(&transport), options.timeout);
        let keys = options.keys.clone();
        let introspection = options.introspection.clone();
        let credentials = options.credentials.as_ref();
        let issuer = options.rules.issuer.trim_end_matches('/');
        Self {
            hint: TokenHint {
                scope: options.rules.scope.clone(),
                // OpenID Connect Discovery §4.
                discovery_url: Some(format!("{issuer}/.well-known/openid-configuration")),
            },
            keys: keys.map(|endpoint| KeyCache::new(endpoint, client())),
            introspection: introspection.map(|endpoint| Introspection::new(endpoint, credentials, client())),
            clock,
            options,
        }
    }

    /// Refreshes the issuer's keys periodically, so that logins need not wait for them. Never returns if a key endpoint
    /// is configured.
    pub fn run_key_refresh(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(keys) = &self.keys {
                keys.run_refresh(self.options.keys_interval).await;
            }
        })
    }

    /// Fetches the keys, and asks about a token that cannot exist, which tests the client's credentials.
    pub(crate) async fn probe(&self) -> Result<(), OAuthError> {
        if let Some(keys) = &self.keys {
            keys.probe().await?;
        }
        if let Some(introspection) = &self.introspection {
            let _inactive = introspection.fetch(&"facteur-probe".to_owned().into()).await?;
        }
        Ok(())
    }

    /// Verifies an ID token for this client. It must be signed.
    pub(crate) async fn identity(
        &self,
        token: &Secret<String>,
        client: &str,
    ) -> Result<Result<Identity, AccessTokenFault>, OAuthError> {
        let Some((header, keys)) = jwt::header(token.expose()).zip(self.keys.as_ref()) else {
            return Ok(Err(AccessTokenFault::Malformed));
        };
        let claims = self.signed_claims(token, &header, keys).await?;
        Ok(claims.and_then(|claims| claims.identity(&self.options.rules, client, self.clock.now())))
    }

    /// Returns the issuer's URL.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.options.rules.issuer
    }

    pub(crate) fn unavailable(&self, error: &OAuthError) -> AuthError {
        AuthError::SourceUnavailable { detail: format!("issuer {}: {}", self.url(), error.detail()) }
    }

    async fn claims(&self, token: &Secret<String>) -> Result<Result<Claims, AccessTokenFault>, OAuthError> {
        let signed = jwt::header(token.expose());
        match (signed, &self.keys, &self.introspection) {
            (Some(header), Some(keys), _) => self.signed_claims(token, &header, keys).await,
            (_, _, Some(introspection)) => introspection.claims(token).await,
            _ => Ok(Err(AccessTokenFault::Malformed)),
        }
    }

    async fn signed_claims(
        &self,
        token: &Secret<String>,
        header: &Header,
        keys: &KeyCache,
    ) -> Result<Result<Claims, AccessTokenFault>, OAuthError> {
        if let Err(fault) = jwt::check_header(header, &self.options.algorithms) {
            return Ok(Err(fault));
        }
        let matching = keys.matching(header).await?;
        let claims = jwt::claims(token.expose(), header, &matching);
        if !matches!(claims, Err(AccessTokenFault::Signature)) {
            return Ok(claims);
        }
        let matching = keys.refresh_matching(header).await?;
        Ok(jwt::claims(token.expose(), header, &matching))
    }
}

#[async_trait]
impl TokenIssuer for Issuer {
    async fn user_of(
        &self,
        token: &Secret<String>,
    ) -> Result<Result<TokenUser, AccessTokenFault>, AuthError> {
        let claims = self.claims(token).await.map_err(|error| self.unavailable(&error))?;
        Ok(claims.and_then(|claims| {
            Ok(TokenUser {
                address: claims.user(&self.options.rules, self.clock.now())?,
                authenticated: claims.authenticated(),
            })
        }))
    }

    fn hint(&self) -> &TokenHint {
        &self.hint
    }
}

#[cfg(test)]
mod tests;
