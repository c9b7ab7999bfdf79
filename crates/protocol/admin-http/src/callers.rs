//! Finds out who sends a request: the holder of a token, a user with a password, a person with an ID token, or a console with a ticket.

use std::sync::Arc;

use admin_access::tokens::{self, TokenFault};
use admin_access::{Authority, Guard};
use audit::{Actor, Via};
use axum::extract::FromRequestParts;
use axum::http::header::{ACCEPT_LANGUAGE, AUTHORIZATION};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use http_server::Origin;
use logins::Logins;
use mailstore::address::Address;
use mailstore::login::LoginRule;
use mailstore::ports::{AccountSelector, Login, LoginFailure};
use mailstore::support::NoticeStyle;
use oauth::{Identity, NoAddress};
use sasl::{Mechanism, Secret};
use topology::{ApiToken, ApiTokenHash, Topology};
use zeroize::Zeroizing;

use crate::problem::Problem;
use crate::role::{PROTOCOL, Shared};

pub(crate) const BEARER: &str = "Bearer realm=\"facteur\"";
const NO_ACCOUNT: &str =
    "this login has no account that can be used from here, or the account was secured since; log in again";
const BASIC: &str = "Basic realm=\"facteur\", charset=\"UTF-8\"";

/// The administration ports for the holder of the request's token.
pub(crate) struct Admin(pub(crate) Guard);

/// The account of the user who has logged in, and the ports for them.
pub(crate) struct Owner(pub(crate) Guard, pub(crate) AccountSelector);

/// Returns the credentials of this scheme in the `Authorization` header.
pub(crate) fn credentials<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a str> {
    let (given, credentials) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    given.eq_ignore_ascii_case(scheme).then(|| credentials.trim())
}

fn origin(parts: &Parts) -> Result<&Origin, Problem> {
    let origin = parts.extensions.get();
    origin.ok_or_else(|| Problem::unavailable("the connection is unknown"))
}

impl Shared {
    pub(crate) fn topology(&self) -> Result<Arc<Topology>, Problem> {
        (self.parts.topology)()
            .ok_or_else(|| Problem::unavailable("the node is starting").because("node_starting"))
    }

    /// Returns the valid token that a request has, or that its ticket stands for.
    pub(crate) fn token(&self, headers: &HeaderMap) -> Result<ApiToken, Problem> {
        if let Some(claims) = self.ticket(headers)? {
            return self.token_of(claims.holder);
        }
        let refuse = |code, detail| Problem::unauthenticated(BEARER, code, detail);
        let secret = credentials(headers, "Bearer");
        let secret = secret.ok_or_else(|| refuse("no_token", "send `Authorization: Bearer TOKEN`"))?;
        let topology = self.topology()?;
        match tokens::find(&topology, secret, self.parts.environment.now()) {
            Ok(token) => Ok(token.clone()),
            Err(TokenFault::Unknown) => Err(refuse("invalid_token", "the token is unknown or was revoked")),
            Err(TokenFault::Expired) => Err(refuse("expired_token", "the token has expired")),
        }
    }

    pub(crate) fn check_self_service(&self) -> Result<(), Problem> {
        if !self.options.self_service {
            return Err(Problem::new(StatusCode::FORBIDDEN, "forbidden", "self-service is switched off")
                .because("self_service_off"));
        }
        self.topology()?;
        Ok(())
    }

    /// Returns whom the request's ID token names, with the hash of their API token; `None` if it has no such token.
    pub(crate) async fn identity(
        &self,
        headers: &HeaderMap,
    ) -> Result<Option<(Identity, ApiTokenHash)>, Problem> {
        let jwt = credentials(headers, "Bearer").filter(|token| token.contains('.'));
        let Some((issuers, jwt)) = self.parts.single_sign_on.as_ref().zip(jwt) else {
            return Ok(None);
        };
        let verified = issuers.identity(&Secret::new(jwt.to_owned())).await;
        let verified = verified.map_err(|_| {
            Problem::unavailable("the identity provider does not respond").because("provider_unavailable")
        })?;
        let identity = verified.map_err(|fault| {
            let cause = logins::explain(LoginFailure::AccessToken(fault));
            let detail = format!("the ID token is not accepted ({cause}); log in again");
            Problem::unauthenticated(BEARER, "invalid_token", &detail).because("invalid_id_token")
        })?;
        let hash = tokens::subject_hash(issuers.main.url(), &identity.subject);
        Ok(Some((identity, hash)))
    }

    /// Returns the API token that the request has, or that is bound to the person in its ID token.
    pub(crate) async fn staff_token(&self, headers: &HeaderMap) -> Result<ApiToken, Problem> {
        let Some((identity, hash)) = self.identity(headers).await? else {
            return self.token(headers);
        };
        let bound = tokens::with_hash(&*self.topology()?, hash, self.parts.environment.now()).cloned();
        bound.map_err(|_| {
            let detail = format!(
                "the subject {} has no role here; the site grants one with `facteur token add --subject`",
                identity.subject
            );
            Problem::unauthenticated(BEARER, "no_role", &detail).with_values([&identity.subject])
        })
    }

    /// Logs a user in with the request's ID token or password. Also returns what that token says.
    pub(crate) async fn user_login(
        &self,
        headers: &HeaderMap,
        origin: &Origin,
    ) -> Result<(Login, Option<Identity>), Problem> {
        if let Some(token) = credentials(headers, "Bearer")
            && let Some((identity, _)) = self.identity(headers).await?
        {
            if let Err(cause) = identity.user {
                tracing::info!(subject = identity.subject, %cause, "refused single sign-on");
                return Err(no_address(cause));
            }
            return Ok((self.sign_on(token, origin).await?, Some(identity)));
        }
        let missing = || {
            Problem::unauthenticated(BASIC, "no_password", "send the address and password with HTTP Basic")
        };
        let pair = basic_pair(headers).ok_or_else(missing)?;
        let mut halves = pair.splitn(2, |byte| *byte == b':');
        let (user, password) = halves.next().zip(halves.next()).ok_or_else(missing)?;
        Ok((self.log_in(&self.self_service_logins, origin, user, password).await?, None))
    }

    /// Logs a user in with their verified ID token like any other login, with the same rules, history and log.
    async fn sign_on(&self, token: &str, origin: &Origin) -> Result<Login, Problem> {
        self.check_self_service()?;
        let logins = &self.self_service_logins;
        let exchange = logins.begin(
            &self.connections,
            logins.protocol,
            origin.client,
            &origin.protection,
            Mechanism::OAuthBearer,
        );
        let admitted = exchange.token(token).await?.map_err(|failure| match failure {
            LoginFailure::AccessToken(_) | LoginFailure::Forbidden(_) => {
                Problem::unauthenticated(BEARER, "no_account", NO_ACCOUNT)
            }
            failure => refusal(failure),
        })?;
        Ok(self.without_session(admitted.login).await)
    }

    /// Checks a user's password like any other login, with the same throttle and log.
    pub(crate) async fn log_in(
        &self,
        logins: &Logins,
        origin: &Origin,
        user: &[u8],
        password: &[u8],
    ) -> Result<Login, Problem> {
        self.check_self_service()?;
        let exchange = logins.begin(
            &self.connections,
            logins.protocol,
            origin.client,
            &origin.protection,
            Mechanism::Plain,
        );
        let admitted = exchange.password(user, password, None).await?.map_err(refusal)?;
        Ok(self.without_session(admitted.login).await)
    }

    /// Ends the session of a login, since a request needs none.
    async fn without_session(&self, login: Login) -> Login {
        self.parts.authentication.logout(&login.caller()).await;
        login
    }

    /// Returns how to word the notices that a user's request causes.
    pub(crate) fn notice_style(&self, headers: &HeaderMap) -> NoticeStyle {
        NoticeStyle {
            language: notice_language(headers).to_owned(),
            provider: self.options.console.as_ref().map(|console| console.name.clone()).unwrap_or_default(),
        }
    }

    /// Returns the ports for the user of a login.
    pub(crate) fn owner(&self, login: &Login, origin: &Origin) -> Owner {
        let guard = self.parts.ports.guard_for_login(login, origin.client.address);
        Owner(guard, AccountSelector::Id(login.account))
    }
}

/// Returns the name that a request sends with HTTP Basic.
pub(crate) fn basic_user(headers: &HeaderMap) -> Option<Address> {
    let pair = basic_pair(headers)?;
    let user = pair.split(|byte| *byte == b':').next()?;
    sasl::login_name(std::str::from_utf8(user).ok()?).ok()
}

/// Returns the request's `user:password` (RFC 7617 §2).
fn basic_pair(headers: &HeaderMap) -> Option<Zeroizing<Vec<u8>>> {
    let decoded = BASE64_STANDARD.decode(credentials(headers, "Basic")?);
    decoded.ok().map(Zeroizing::new)
}

fn no_address(cause: NoAddress) -> Problem {
    let problem = Problem::unauthenticated(BEARER, "no_address", &cause.to_string());
    match cause {
        NoAddress::Missing => problem,
        NoAddress::Unverified => problem.because("unverified_address"),
        NoAddress::ForeignDomain => problem.because("foreign_domain"),
    }
}

fn refusal(failure: LoginFailure) -> Problem {
    let detail = logins::explain(failure);
    let forbidden = |detail| Problem::new(StatusCode::FORBIDDEN, "forbidden", detail);
    match failure {
        LoginFailure::Limited(_) => Problem::throttled(detail).because("too_many_attempts"),
        LoginFailure::TooManySessions(_) => Problem::throttled(detail).because("too_many_sessions"),
        LoginFailure::Mechanism | LoginFailure::Unavailable => {
            Problem::unavailable(detail).because("login_unavailable")
        }
        LoginFailure::Forbidden(LoginRule::Protocol) => {
            let detail = "this needs the account's own password, and a password from an identity source must be changed there";
            forbidden(detail).because("own_password_needed")
        }
        LoginFailure::Forbidden(LoginRule::Network) => forbidden(detail).because("network_forbidden"),
        LoginFailure::Forbidden(LoginRule::Backend) => forbidden(detail).because("not_migrated"),
        LoginFailure::Credentials
        | LoginFailure::Malformed
        | LoginFailure::Cancelled
        | LoginFailure::AccessToken(_)
        | LoginFailure::Certificate => Problem::unauthenticated(BASIC, "wrong_password", detail),
    }
}

impl FromRequestParts<Arc<Shared>> for Admin {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, shared: &Arc<Shared>) -> Result<Self, Problem> {
        let listener::Client { address, port, .. } = origin(parts)?.client;
        let token = shared.staff_token(&parts.headers).await.inspect_err(|_| {
            // An ID token cannot be guessed, and expires in every open console.
            if credentials(&parts.headers, "Bearer").is_some_and(|token| !token.contains('.')) {
                tracing::info!(
                    target: "facteur::auth",
                    result = "failed", protocol = PROTOCOL, mechanism = "token", reason = "credentials", %address, port, tls = true,
                );
            }
        })?;
        let authority = Authority::of(&token);
        let actor = Actor { name: token.name, via: Via::Token, address: Some(address) };
        Ok(Self(shared.parts.ports.guard(actor, authority)))
    }
}

impl FromRequestParts<Arc<Shared>> for Owner {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, shared: &Arc<Shared>) -> Result<Self, Problem> {
        let origin = origin(parts)?;
        let Self(guard, account) = match shared.ticket(&parts.headers)? {
            Some(claims) => shared.owner_of(claims, origin, &parts.method).await?,
            None => shared.owner(&shared.user_login(&parts.headers, origin).await?.0, origin),
        };
        Ok(Self(guard.with_notice_style(shared.notice_style(&parts.headers)), account))
    }
}

/// Returns the language of notices that the request prefers (RFC 9110 §12.5.4).
fn notice_language(headers: &HeaderMap) -> &'static str {
    let accepted = headers.get(ACCEPT_LANGUAGE).and_then(|value| value.to_str().ok());
    let mut best = ("en", 0.0_f32);
    for range in accepted.unwrap_or_default().to_ascii_lowercase().split(',') {
        let (tag, weight) = range.split_once(';').unwrap_or((range, "q=1"));
        let weight = weight.trim().trim_start_matches("q=").parse().unwrap_or(0.0);
        let primary = tag.trim().split('-').next();
        if let Some(language) = ["en", "fr"].into_iter().find(|known| Some(*known) == primary)
            && weight > best.1
        {
            best = (language, weight);
        }
    }
    best.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notices_take_the_most_preferred_language_that_they_have() {
        for (accepted, expected) in [
            ("", "en"),
            ("fr-CH, fr;q=0.9, en;q=0.8", "fr"),
            ("de, FR;q=0.5", "fr"),
            ("fr;q=0.4, en ; q=0.6", "en"),
            ("en-GB,fr", "en"),
            ("fr;q=0", "en"),
            ("fry", "en"),
        ] {
            let headers = HeaderMap::from_iter([(ACCEPT_LANGUAGE, accepted.parse().expect("a header"))]);
            assert_eq!(notice_language(&headers), expected, "{accepted}");
        }
    }
}
