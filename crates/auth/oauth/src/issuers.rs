//! Selects the issuer of a token, and confines each issuer to its domains.

use async_trait::async_trait;
use futures::future::join_all;
use mailstore::address::Address;
use mailstore::ports::AccessTokenFault;
use sasl::{AuthError, Secret, TokenHint, TokenIssuer, TokenUser};

use crate::claims::{Identity, NoAddress};
use crate::console::ConsoleClient;
use crate::error::OAuthError;
use crate::issuer::Issuer;
use crate::jwt;

/// All issuers of a site.
pub struct Issuers {
    /// The issuer of opaque tokens, which clients are referred to. It speaks for every user, unless `domains` lists it.
    pub main: Issuer,
    /// Further issuers of JWTs.
    pub others: Vec<Issuer>,
    /// Pairs of a domain in lower case and the URL of an issuer that speaks for its users.
    pub domains: Vec<(String, String)>,
    /// The web console's client at the main issuer.
    pub console: Option<ConsoleClient>,
}

impl Issuers {
    /// Refreshes the keys of all issuers periodically.
    pub async fn run_key_refresh(&self) {
        join_all(self.others.iter().chain([&self.main]).map(Issuer::run_key_refresh)).await;
    }

    /// Tests all issuers, and returns one line for each.
    ///
    /// # Errors
    ///
    /// The line of the first that does not work.
    pub async fn probe(&self) -> Result<Vec<String>, String> {
        let probes = [&self.main].into_iter().chain(&self.others).map(|issuer| async move {
            let line = |text: &str| format!("token issuer {}: {text}", issuer.url());
            issuer.probe().await.map(|()| line("reachable")).map_err(|error| line(&error.detail()))
        });
        let mut lines = join_all(probes).await.into_iter().collect::<Result<Vec<_>, _>>()?;
        if let Some(console) = &self.console {
            let line = |text: &str| format!("single sign-on: {text}");
            let found = console.discover().await.map_err(|reason| line(&reason))?;
            let redeemer = if console.is_confidential() { "the server" } else { "the browser" };
            lines.push(line(&format!("{redeemer} redeems codes at {}", found.token)));
        }
        Ok(lines)
    }

    /// Verifies an ID token of the main issuer for the console.
    ///
    /// # Errors
    ///
    /// If the issuer's keys are unavailable.
    pub async fn identity(
        &self,
        token: &Secret<String>,
    ) -> Result<Result<Identity, AccessTokenFault>, OAuthError> {
        let Some(console) = &self.console else {
            return Ok(Err(AccessTokenFault::Audience));
        };
        let mut verified = self.main.identity(token, console.id()).await?;
        if let Ok(Identity { user, .. }) = &mut verified
            && user.as_ref().is_ok_and(|user| !self.speaks_for(&self.main, user))
        {
            *user = Err(NoAddress::ForeignDomain);
        }
        Ok(verified)
    }

    fn speaks_for(&self, issuer: &Issuer, user: &Address) -> bool {
        let own = user.domain();
        let mut listed = self.domains.iter().filter(|(_, url)| url == issuer.url()).peekable();
        match listed.peek() {
            None => issuer.url() == self.main.url(),
            Some(_) => listed.any(|(domain, _)| own == Some(domain)),
        }
    }
}

#[async_trait]
impl TokenIssuer for Issuers {
    async fn user_of(
        &self,
        token: &Secret<String>,
    ) -> Result<Result<TokenUser, AccessTokenFault>, AuthError> {
        let claimed = jwt::unverified_issuer(token.expose());
        let other = self.others.iter().find(|issuer| Some(issuer.url()) == claimed.as_deref());
        let issuer = other.unwrap_or(&self.main);
        Ok(match issuer.user_of(token).await? {
            Ok(user) if !self.speaks_for(issuer, &user.address) => Err(AccessTokenFault::Issuer),
            verified => verified,
        })
    }

    async fn console_user_of(
        &self,
        token: &Secret<String>,
    ) -> Result<Result<TokenUser, AccessTokenFault>, AuthError> {
        let identity = self.identity(token).await.map_err(|error| self.main.unavailable(&error))?;
        Ok(identity.and_then(|identity| {
            Ok(TokenUser {
                address: identity.user.map_err(|_| AccessTokenFault::User)?,
                authenticated: Some(identity.authenticated),
            })
        }))
    }

    fn hint(&self) -> &TokenHint {
        self.main.hint()
    }
}
