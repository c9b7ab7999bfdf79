//! Local verification of signed JWTs (RFC 7519, RFC 8725).

use std::collections::HashSet;

use jsonwebtoken::{Header, Validation, decode};
use mailstore::ports::AccessTokenFault;
use serde_json::{Map, Value};

use crate::claims::{Claims, ClaimsOrigin};
use crate::key_set::PublicKey;
use crate::options::SignatureAlgorithm;

/// Returns a token's header, or `None` if it is not a signed JWT.
pub(crate) fn header(token: &str) -> Option<Header> {
    jsonwebtoken::decode_header(token).ok()
}

/// Returns the issuer that a token claims to be from, which selects the keys that verify it.
pub(crate) fn unverified_issuer(token: &str) -> Option<String> {
    let token = jsonwebtoken::dangerous::insecure_decode::<Map<String, Value>>(token).ok()?;
    Some(token.claims.get("iss")?.as_str()?.to_owned())
}

/// Rejects a header with a disallowed algorithm, type or critical extension.
pub(crate) fn check_header(
    header: &Header,
    algorithms: &[SignatureAlgorithm],
) -> Result<(), AccessTokenFault> {
    // RFC 8725 §3.1: the token may only choose among the allowed algorithms.
    if !algorithms.contains(&SignatureAlgorithm(header.alg)) {
        return Err(AccessTokenFault::Algorithm);
    }
    // RFC 7515 §4.1.11: unknown critical extensions must be rejected, and none is supported. RFC 8725 §3.11: other
    // token types, such as logout tokens, are not access tokens.
    let kind = header.typ.as_deref().unwrap_or("JWT").to_ascii_lowercase();
    let kind = kind.trim_prefix("application/");
    if header.crit.is_none() && ["jwt", "at+jwt"].contains(&kind) {
        Ok(())
    } else {
        Err(AccessTokenFault::Malformed)
    }
}

/// Returns the claims of a token signed by one of these keys.
pub(crate) fn claims(token: &str, header: &Header, keys: &[PublicKey]) -> Result<Claims, AccessTokenFault> {
    if keys.is_empty() {
        return Err(AccessTokenFault::Key);
    }
    let mut validation = Validation::new(header.alg);
    // Claims are validated in `claims.rs`, in the same way for all tokens.
    validation.required_spec_claims = HashSet::new();
    validation.validate_exp = false;
    validation.validate_aud = false;
    let mut signed =
        keys.iter().filter_map(|key| decode::<Map<String, Value>>(token, &key.key, &validation).ok());
    let fields = signed.next().ok_or(AccessTokenFault::Signature)?.claims;
    Ok(Claims { fields, source: ClaimsOrigin::Token })
}
