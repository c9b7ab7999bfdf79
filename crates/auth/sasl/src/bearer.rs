//! OAUTHBEARER (RFC 7628) and XOAUTH2 client messages, and the error challenge for a rejected token.

use bytes::Bytes;
use mailstore::ports::AccessTokenFault;
use serde_json::Value;

use crate::mechanism::Mechanism;
use crate::scram::sasl_name;

/// `kvsep` (RFC 7628 §3.1).
const SEPARATOR: char = '\u{1}';

/// A client's message with an access token.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BearerMessage<'a> {
    /// The user named by the client, unescaped but not normalized.
    pub(crate) named: Option<String>,
    /// Empty if the client is only querying the token requirements (RFC 7628 §4.3).
    pub(crate) token: &'a str,
}

impl<'a> BearerMessage<'a> {
    pub(crate) fn parse(mechanism: Mechanism, message: &'a [u8]) -> Option<Self> {
        let text = std::str::from_utf8(message).ok()?;
        let (named, pairs) = if mechanism == Mechanism::XOAuth2 {
            (value(text, "user").map(str::to_owned), text)
        } else {
            let (header, pairs) = text.split_once(SEPARATOR)?;
            (authorization_identity(header)?, pairs)
        };
        Some(Self { named, token: token(value(pairs, "auth")?)? })
    }
}

/// Parses the GS2 header (RFC 5801 §4). Bearer tokens have no channel binding, so `p=` is rejected.
fn authorization_identity(header: &str) -> Option<Option<String>> {
    let (flag, rest) = header.split_once(',')?;
    if !["n", "y"].contains(&flag) {
        return None;
    }
    match rest.strip_suffix(',')? {
        "" => Some(None),
        // An example in RFC 7628 §4.4 uses the second form.
        given => {
            let name = given.strip_prefix("a=").or_else(|| given.strip_prefix("user="))?;
            sasl_name(name).map(Some)
        }
    }
}

/// Returns the value of a pair (`key "=" value kvsep`). Unknown pairs, `host` and `port` are ignored.
// Deviates from RFC 7628 §3.2: `host` and `port` are not checked, because behind a load balancer the client's values
// differ from ours, and no signature covers them.
fn value<'a>(pairs: &'a str, key: &str) -> Option<&'a str> {
    let mut pairs = pairs.split(SEPARATOR);
    pairs.find_map(|pair| pair.strip_prefix(key)?.strip_prefix('='))
}

/// Parses an HTTP `Authorization` value (RFC 6750 §2.1). The scheme is case-insensitive.
fn token(authorization: &str) -> Option<&str> {
    if authorization.is_empty() {
        return Some("");
    }
    let (scheme, token) = authorization.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
}

/// What a client needs to know to obtain an acceptable token.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TokenHint {
    /// The scope that the token must have.
    pub scope: Option<String>,
    /// URL of the issuer's OpenID Connect Discovery document.
    pub discovery_url: Option<String>,
}

impl TokenHint {
    /// Returns the error challenge for a rejected token, in the format of `mechanism`.
    pub fn error_challenge(&self, mechanism: Mechanism, fault: AccessTokenFault) -> Bytes {
        let scope = ("scope", self.scope.as_deref());
        if mechanism == Mechanism::XOAuth2 {
            // Google's format. Thunderbird for Android refreshes its token only on status 400.
            return object(&[("status", Some("400")), ("schemes", Some("bearer")), scope]);
        }
        // RFC 7628 §3.2.2, with the error codes of RFC 6750 §3.1.
        let status = if fault == AccessTokenFault::Scope { "insufficient_scope" } else { "invalid_token" };
        let configuration = ("openid-configuration", self.discovery_url.as_deref());
        object(&[("status", Some(status)), scope, configuration])
    }
}

/// Encodes the fields that are present as a JSON object, preserving their order.
fn object(fields: &[(&str, Option<&str>)]) -> Bytes {
    let fields =
        fields.iter().filter_map(|(name, value)| Some(format!("\"{name}\":{}", Value::from((*value)?))));
    let fields: Vec<String> = fields.collect();
    format!("{{{}}}", fields.join(",")).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(mechanism: Mechanism, message: &[u8], expected: Option<(Option<&str>, &str)>) {
        let parsed = BearerMessage::parse(mechanism, message);
        let parsed = parsed.as_ref().map(|one| (one.named.as_deref(), one.token));
        assert_eq!(parsed, expected, "{message:?}");
    }

    /// RFC 7628 §4.1, §4.3 and §4.4.
    #[test]
    fn parses_rfc_examples() {
        let token = "vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==";
        let message = format!(
            "n,a=user@example.com,\u{1}host=server.example.com\u{1}port=143\u{1}auth=Bearer {token}\u{1}\u{1}"
        );
        let user = Some("user@example.com");
        check(Mechanism::OAuthBearer, message.as_bytes(), Some((user, token)));
        let asks = b"n,a=user@example.com,\x01host=server.example.com\x01port=143\x01auth=\x01\x01";
        check(Mechanism::OAuthBearer, asks, Some((user, "")));
        let other = format!("n,user=someuser@example.com,\u{1}auth=Bearer {token}\u{1}\u{1}");
        let someuser = Some("someuser@example.com");
        check(Mechanism::OAuthBearer, other.as_bytes(), Some((someuser, token)));
    }

    #[test]
    fn name_is_optional_and_may_contain_comma() {
        let bearer = Mechanism::OAuthBearer;
        check(bearer, b"n,,\x01auth=bearer x\x01\x01", Some((None, "x")));
        check(bearer, b"y,a=a=2Cb,\x01auth=BEARER x\x01\x01", Some((Some("a,b"), "x")));
    }

    /// Google's format: `user=` and `auth=`, each terminated by control-A, then a final control-A.
    #[test]
    fn xoauth2_has_name_in_user_pair() {
        let message =
            b"user=someuser@example.com\x01auth=Bearer ya29.vF9dft4qmTc2Nvb3RlckBhdHRhdmlzdGEuY29tCg\x01\x01";
        let token = "ya29.vF9dft4qmTc2Nvb3RlckBhdHRhdmlzdGEuY29tCg";
        check(Mechanism::XOAuth2, message, Some((Some("someuser@example.com"), token)));
    }

    #[test]
    fn malformed_messages_are_rejected() {
        for message in [
            &b""[..],
            // RFC 7628 §3.1: a lone separator only ends a failed exchange.
            b"\x01",
            b"n,,",
            b"n,,\x01\x01",
            b"p=tls-exporter,,\x01auth=Bearer x\x01\x01",
            b"n,a=,\x01auth=Bearer x\x01\x01",
            b"n,x\x01auth=Bearer x\x01\x01",
            b"n,,\x01auth=Basic eDp5\x01\x01",
            b"n,,\x01auth=Bearer\x01\x01",
            b"n,,\x01auth=Bearer \xff\x01\x01",
        ] {
            check(Mechanism::OAuthBearer, message, None);
        }
        check(Mechanism::XOAuth2, b"user=x\x01\x01", None);
    }

    #[test]
    fn error_challenge_includes_token_hint() {
        let hint = TokenHint {
            scope: Some("example_scope".to_owned()),
            discovery_url: Some("https://example.com/.well-known/openid-configuration".to_owned()),
        };
        let check = |hint: &TokenHint, mechanism, fault, expected: &str| {
            assert_eq!(hint.error_challenge(mechanism, fault), expected);
        };
        // RFC 7628 §4.3.
        let expected = "{\"status\":\"invalid_token\",\"scope\":\"example_scope\",\"openid-configuration\":\
                        \"https://example.com/.well-known/openid-configuration\"}";
        check(&hint, Mechanism::OAuthBearer, AccessTokenFault::Expired, expected);
        let expected = "{\"status\":\"400\",\"schemes\":\"bearer\",\"scope\":\"example_scope\"}";
        check(&hint, Mechanism::XOAuth2, AccessTokenFault::Expired, expected);
        let expected = "{\"status\":\"insufficient_scope\"}";
        check(&TokenHint::default(), Mechanism::OAuthBearer, AccessTokenFault::Scope, expected);
    }
}
