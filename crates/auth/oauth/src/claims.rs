//! Token claims and their validation.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use mailstore::address::Address;
use mailstore::ports::AccessTokenFault;
use mailstore::time::Timestamp;
use serde_json::{Map, Value};

use crate::options::TokenRules;

/// The claims that date a login, the more exact first.
const LOGIN_TIMES: [&str; 2] = ["auth_time", "iat"];

/// How the claims were authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClaimsOrigin {
    /// A signed JWT. It must name us as audience, or it may have been issued for another service.
    Token,
    /// An introspection response, which may omit optional claims (RFC 7662 §2.2).
    Introspection,
}

/// The claims of a token (RFC 7519 §4, RFC 7662 §2.2).
#[derive(Debug, Clone)]
pub(crate) struct Claims {
    pub(crate) fields: Map<String, Value>,
    pub(crate) source: ClaimsOrigin,
}

/// Whom an ID token names (OpenID Connect Core §2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The person at the issuer.
    pub subject: String,
    /// The user's address, or why the issuer does not speak for one.
    pub user: Result<Address, NoAddress>,
    /// When the user last proved who they are.
    pub authenticated: Timestamp,
    /// When the token expires, including the allowed clock skew.
    pub expires: Timestamp,
}

/// Why a valid ID token names no user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoAddress {
    /// The claim is missing, or no address.
    #[error("the identity provider sends no address in `oauth.user_claim`")]
    Missing,
    /// Some issuers let users enter any address (OpenID Connect Core §5.1).
    #[error("the identity provider marks this address as unverified (`email_verified`)")]
    Unverified,
    /// The issuer is confined to other domains.
    #[error("the identity provider does not speak for this domain (`oauth.issuer_domains`)")]
    ForeignDomain,
}

impl Claims {
    /// Validates the claims at time `now` and returns the token's user.
    pub(crate) fn user(&self, rules: &TokenRules, now: SystemTime) -> Result<Address, AccessTokenFault> {
        self.check_issuer(rules)?;
        self.check_audience(rules)?;
        self.check_time(rules, now)?;
        self.check_scope(rules)?;
        self.address(rules).map_err(|_| AccessTokenFault::User)
    }

    fn address(&self, rules: &TokenRules) -> Result<Address, NoAddress> {
        let address = self.text(&rules.user_claim).and_then(Address::prepared);
        let address = address.ok_or(NoAddress::Missing)?;
        if rules.user_claim == "email" && self.is_false("email_verified") {
            return Err(NoAddress::Unverified);
        }
        Ok(address)
    }

    /// Validates the claims of an ID token for this client (OpenID Connect Core §3.1.3.7).
    pub(crate) fn identity(
        &self,
        rules: &TokenRules,
        client: &str,
        now: SystemTime,
    ) -> Result<Identity, AccessTokenFault> {
        let rules = TokenRules { audiences: vec![client.to_owned()], scope: None, ..rules.clone() };
        self.check_issuer(&rules)?;
        self.check_audience(&rules)?;
        self.check_time(&rules, now)?;
        // Some issuers add every client of the user to the audience of a mail client's token.
        let has_one_audience =
            self.fields.get("aud").and_then(Value::as_array).is_none_or(|all| all.len() == 1);
        if !self.text("azp").or(self.text("client_id")).map_or(has_one_audience, |party| party == client) {
            return Err(AccessTokenFault::Audience);
        }
        for claim in LOGIN_TIMES {
            self.time(claim)?;
        }
        let subject = self.text("sub").ok_or(AccessTokenFault::Malformed)?;
        let expires = self.time("exp")?.and_then(timestamp);
        // The console always sends `max_age`, which requires the claim (OpenID Connect Core §3.1.2.1).
        if self.time("auth_time")?.is_none() {
            tracing::warn!(
                issuer = rules.issuer,
                subject,
                "the identity provider has ignored `max_age`, and sent no `auth_time`; the login counts as recent, although it may not have asked for credentials"
            );
        }
        Ok(Identity {
            subject: subject.to_owned(),
            user: self.address(&rules),
            expires: expires.ok_or(AccessTokenFault::Malformed)?.after(rules.leeway),
            authenticated: self.authenticated().ok_or(AccessTokenFault::Malformed)?,
        })
    }

    /// Returns when the user logged in at the issuer, or else when the token was issued.
    pub(crate) fn authenticated(&self) -> Option<Timestamp> {
        timestamp(LOGIN_TIMES.iter().find_map(|claim| self.time(claim).ok()?)?)
    }

    fn text(&self, claim: &str) -> Option<&str> {
        self.fields.get(claim).and_then(Value::as_str)
    }

    fn is_false(&self, claim: &str) -> bool {
        let value = self.fields.get(claim);
        value.is_some_and(|value| *value == Value::Bool(false) || value.as_str() == Some("false"))
    }

    /// RFC 8725 §3.8.
    fn check_issuer(&self, rules: &TokenRules) -> Result<(), AccessTokenFault> {
        let is_omitted = self.source == ClaimsOrigin::Introspection && !self.fields.contains_key("iss");
        if is_omitted || self.text("iss") == Some(&rules.issuer) {
            Ok(())
        } else {
            Err(AccessTokenFault::Issuer)
        }
    }

    /// RFC 8725 §3.9: a token for another service must not be accepted here.
    fn check_audience(&self, rules: &TokenRules) -> Result<(), AccessTokenFault> {
        let is_ours = |value: &Value| {
            let audience = value.as_str();
            rules.audiences.iter().any(|ours| audience == Some(ours))
        };
        // RFC 7519 §4.1.3: a string or an array.
        let is_for_us = match self.fields.get("aud") {
            Some(Value::Array(several)) => several.iter().any(is_ours),
            Some(one) => is_ours(one),
            None => false,
        };
        let may_be_any = rules.audiences.is_empty() && self.source == ClaimsOrigin::Introspection;
        if is_for_us || may_be_any { Ok(()) } else { Err(AccessTokenFault::Audience) }
    }

    /// RFC 7519 §4.1.4 and §4.1.5.
    fn check_time(&self, rules: &TokenRules, now: SystemTime) -> Result<(), AccessTokenFault> {
        let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        let leeway = rules.leeway.as_secs_f64();
        let expires = self.time("exp")?;
        if expires.is_none() && self.source == ClaimsOrigin::Token {
            return Err(AccessTokenFault::Malformed);
        }
        if expires.is_some_and(|expires| now >= expires + leeway) {
            return Err(AccessTokenFault::Expired);
        }
        if self.time("nbf")?.is_some_and(|begins| now + leeway < begins) {
            Err(AccessTokenFault::NotYetValid)
        } else {
            Ok(())
        }
    }

    /// Parses a `NumericDate`, which may have a fraction (RFC 7519 §2).
    fn time(&self, claim: &str) -> Result<Option<f64>, AccessTokenFault> {
        let Some(value) = self.fields.get(claim) else {
            return Ok(None);
        };
        let seconds = value.as_f64().filter(|seconds| seconds.is_finite());
        seconds.map(Some).ok_or(AccessTokenFault::Malformed)
    }

    /// A scope that is a URI also matches by its last path segment, which is how Microsoft sends it.
    fn check_scope(&self, rules: &TokenRules) -> Result<(), AccessTokenFault> {
        let Some(wanted) = &rules.scope else {
            return Ok(());
        };
        let short = wanted.rsplit('/').next().filter(|part| !part.is_empty());
        let is_wanted = |scope: &str| scope == wanted || Some(scope) == short;
        // RFC 8693 §4.2 uses a space-separated string; other issuers call it `scp`, and some use an array.
        let mut claims = ["scope", "scp"].iter().filter_map(|name| self.fields.get(*name));
        let has_it = claims.any(|claim| match claim {
            Value::String(text) => text.split(' ').any(is_wanted),
            Value::Array(several) => several.iter().filter_map(Value::as_str).any(is_wanted),
            _ => false,
        });
        if has_it { Ok(()) } else { Err(AccessTokenFault::Scope) }
    }
}

fn timestamp(seconds: f64) -> Option<Timestamp> {
    Some(Timestamp(0).after(Duration::try_from_secs_f64(seconds).ok()?))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;
    use crate::testing::{NOW, good_claims, now, rules};

    /// Applies a change to valid claims and checks the result.
    fn check(source: ClaimsOrigin, change: Value, expected: Result<&str, AccessTokenFault>) {
        let mut fields = good_claims();
        for (name, value) in change.as_object().unwrap() {
            match value {
                Value::Null => drop(fields.remove(name)),
                value => drop(fields.insert(name.clone(), value.clone())),
            }
        }
        let user = Claims { fields, source }.user(&rules(), now());
        assert_eq!(user.as_ref().map(Address::as_str), expected.as_ref().copied(), "{change}");
    }

    fn signed(change: Value, expected: Result<&str, AccessTokenFault>) {
        check(ClaimsOrigin::Token, change, expected);
    }

    const DEMO: Result<&str, AccessTokenFault> = Ok("demo@example.org");

    /// RFC 7519 §4.1.
    #[test]
    fn issuer_audience_and_expiry_are_required() {
        signed(json!({}), DEMO);
        signed(json!({"iss": "https://evil.example"}), Err(AccessTokenFault::Issuer));
        signed(json!({"iss": null}), Err(AccessTokenFault::Issuer));
        signed(json!({"aud": ["account", "mail"]}), DEMO);
        signed(json!({"aud": ["account"]}), Err(AccessTokenFault::Audience));
        signed(json!({"aud": null}), Err(AccessTokenFault::Audience));
        signed(json!({"aud": 7}), Err(AccessTokenFault::Audience));
        signed(json!({"exp": null}), Err(AccessTokenFault::Malformed));
        signed(json!({"exp": "tomorrow"}), Err(AccessTokenFault::Malformed));
    }

    #[test]
    fn leeway_allows_clock_skew() {
        signed(json!({"exp": NOW - 29.0}), DEMO);
        signed(json!({"exp": NOW - 29.5}), DEMO);
        signed(json!({"exp": NOW - 30.0}), Err(AccessTokenFault::Expired));
        signed(json!({"nbf": NOW + 30.0}), DEMO);
        signed(json!({"nbf": NOW + 31.0}), Err(AccessTokenFault::NotYetValid));
    }

    #[test]
    fn scope_is_found_in_every_format() {
        signed(json!({"scope": "openid mail.read"}), DEMO);
        signed(json!({"scope": null, "scp": ["mail.read"]}), DEMO);
        signed(json!({"scope": "openid mail.reader"}), Err(AccessTokenFault::Scope));
        signed(json!({"scope": null}), Err(AccessTokenFault::Scope));
        let microsoft = TokenRules { scope: Some("api://mail/IMAP.AccessAsUser.All".to_owned()), ..rules() };
        let mut fields = good_claims();
        fields.insert("scp".to_owned(), "IMAP.AccessAsUser.All".into());
        let source = ClaimsOrigin::Token;
        let user = Claims { fields, source }.user(&microsoft, now());
        assert!(user.is_ok(), "{user:?}");
    }

    #[test]
    fn user_must_be_verified_address() {
        signed(json!({"email": "Demo@Example.ORG"}), DEMO);
        signed(json!({"email": "not an address"}), Err(AccessTokenFault::User));
        signed(json!({"email": null}), Err(AccessTokenFault::User));
        signed(json!({"email_verified": true}), DEMO);
        signed(json!({"email_verified": false}), Err(AccessTokenFault::User));
    }

    /// RFC 7662 §2.2: everything but `active` is optional, but claims that are present must be valid.
    #[test]
    fn introspection_may_omit_claims() {
        let introspected = |change, expected| check(ClaimsOrigin::Introspection, change, expected);
        introspected(json!({"iss": null, "exp": null}), DEMO);
        introspected(json!({"iss": "https://evil.example"}), Err(AccessTokenFault::Issuer));
        introspected(json!({"aud": null}), Err(AccessTokenFault::Audience));
        introspected(json!({"exp": NOW - 60.0}), Err(AccessTokenFault::Expired));
        let anybody = TokenRules { audiences: Vec::new(), leeway: Duration::ZERO, ..rules() };
        let (mut fields, source) = (good_claims(), ClaimsOrigin::Introspection);
        fields.remove("aud");
        assert!(Claims { fields, source }.user(&anybody, now()).is_ok());
    }
}
