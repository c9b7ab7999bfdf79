//! The credentials of a request, and their check by the login code that all protocols share.

use std::sync::Arc;
use std::time::Duration;

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, StatusCode};
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine as _};
use listener::{Client, Protection};
use logins::{Logins, Verdict};
use mailstore::StoreError;
use mailstore::ports::LoginFailure;
use sasl::Mechanism;
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::error::Problem;
use crate::server::Service;

/// How long new requests use a login by a JWT.
const REUSE_TIME_MAX: Duration = Duration::from_mins(5);
/// How long new requests use a login by a password or an opaque token, which an identity source revokes without telling the storage.
const REVOCABLE_REUSE_TIME: Duration = Duration::from_secs(30);
/// The storage may allow a token some leeway after its expiry.
const REUSE_TIME_MIN: Duration = Duration::from_secs(1);

pub(crate) enum Credentials {
    /// The name and the password, separated by a colon (RFC 7617).
    Basic(Zeroizing<Vec<u8>>),
    /// An OAuth access token (RFC 6750).
    Bearer(Zeroizing<String>),
}

impl Credentials {
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        let (scheme, text) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        match scheme.to_ascii_lowercase().as_str() {
            "basic" => BASE64_STANDARD.decode(text.trim()).ok().map(Zeroizing::new).map(Self::Basic),
            "bearer" => Some(Self::Bearer(Zeroizing::new(text.trim().to_owned()))),
            _ => None,
        }
    }

    /// Returns for how long after a login at this time further requests may share it.
    pub(crate) fn reuse_time(&self, now: i64) -> Duration {
        let Self::Bearer(token) = self else {
            return REVOCABLE_REUSE_TIME;
        };
        expiry(token).map_or(REVOCABLE_REUSE_TIME, |end| {
            end.saturating_sub(Duration::from_secs(now.unsigned_abs())).clamp(REUSE_TIME_MIN, REUSE_TIME_MAX)
        })
    }

    pub(crate) fn refusal(&self, failure: LoginFailure) -> Problem {
        let status = match failure {
            LoginFailure::Limited(_) | LoginFailure::TooManySessions(_) => StatusCode::TOO_MANY_REQUESTS,
            LoginFailure::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            LoginFailure::Forbidden(_) => StatusCode::FORBIDDEN,
            LoginFailure::Credentials
            | LoginFailure::Malformed
            | LoginFailure::Mechanism
            | LoginFailure::Cancelled
            | LoginFailure::AccessToken(_)
            | LoginFailure::Certificate => StatusCode::UNAUTHORIZED,
        };
        let mut problem = Problem::new(status, logins::explain(failure));
        problem.is_of_token = matches!(self, Self::Bearer(_));
        problem
    }

    pub(crate) async fn log_in(
        &self,
        service: &Service,
        logins: &Logins,
        client: Client,
        program: Option<Arc<String>>,
    ) -> Result<Verdict, StoreError> {
        // Plain HTTP is accepted only from this machine, and from proxies that have ended TLS.
        let protection = Protection { encrypted: true, ..Protection::default() };
        let begin = |mechanism| {
            logins
                .begin(&service.connections, logins.protocol, client, &protection, mechanism)
                .with_program(program.clone())
        };
        match self {
            Self::Basic(pair) => {
                let mut halves = pair.splitn(2, |byte| *byte == b':');
                let user = halves.next().unwrap_or_default();
                let password = halves.next().unwrap_or_default();
                begin(Mechanism::Plain).password(user, password, None).await
            }
            Self::Bearer(token) => begin(Mechanism::OAuthBearer).token(token).await,
        }
    }
}

/// Returns the `exp` claim of a JWT that the storage has verified.
fn expiry(token: &str) -> Option<Duration> {
    #[derive(Deserialize)]
    struct Claims {
        exp: f64,
    }

    let claims: Claims =
        serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()?;
    Duration::try_from_secs_f64(claims.exp).ok()
}

#[cfg(test)]
mod tests {
    use axum::response::IntoResponse;
    use mailstore::ports::AccessTokenFault;

    use super::*;

    #[test]
    fn a_token_is_checked_again_at_its_expiry_and_refused_without_a_password_prompt() {
        let token =
            Credentials::Bearer(format!("e30.{}.", BASE64_URL_SAFE_NO_PAD.encode(r#"{"exp":1000}"#)).into());
        assert_eq!([0, 990, 1010].map(|now| token.reuse_time(now).as_secs()), [300, 10, 1]);
        let response = token.refusal(LoginFailure::AccessToken(AccessTokenFault::Expired)).into_response();
        assert_eq!(
            Vec::from_iter(response.headers().get_all("www-authenticate")),
            [r#"Bearer realm="mail", error="invalid_token""#]
        );
    }
}
