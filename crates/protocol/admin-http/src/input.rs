//! Parses the parts of a request. Whatever is not understood is refused, so that a typing error cannot widen a change.

use std::time::Duration;

use axum::extract::{FromRequest, Request};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode, Uri};
use futures::StreamExt;
use http_server::READ_TIMEOUT;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::forwarding::{ForwardingError, Targets, parse_target};
use mailstore::pasted::{naming_character, plain_address, unusable_character};
use mailstore::ports::{AccountPage, AccountSelector, SecretChange};
use mailstore::time::Timestamp;
use mailstore::{AccountId, Refusal, Rejection};
use sasl::{AuthError, PasswordHash};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use tokio::time::timeout;
use utoipa::IntoParams;

use crate::problem::Problem;

/// Maximum size of a request body, and of one that may list all targets of a team address.
pub(crate) const BODY_BYTES_MAX: usize = 64 * 1024;
const TEAM_BYTES_MAX: usize = 320 * 1024;
/// How long the rest of an oversized body is discarded. A client that is still sending would miss the response.
const LINGER: Duration = Duration::from_secs(1);
const PAGE_DEFAULT: u16 = 100;
const PAGE_MAX: u16 = 1000;

/// A request body that is a JSON object.
pub(crate) struct Body<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        if !has_type(request.headers(), "application/json") {
            let detail = "send the body as JSON, with `Content-Type: application/json`";
            return Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "media_type", detail));
        }
        let bytes_max = bytes_max(request.uri());
        let bytes = read(request.into_body(), bytes_max).await?;
        let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        if !text.trim_ascii_start().starts_with(b"{") {
            return Err(Problem::malformed("the body must be a JSON object in UTF-8"));
        }
        let parsed = axum::Json::from_bytes(text);
        Ok(Self(parsed.map_err(|error| Problem::malformed(error.body_text()))?.0))
    }
}

pub(crate) fn has_type(headers: &HeaderMap, expected: &str) -> bool {
    let given = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let essence = given.and_then(|given| given.split(';').next());
    essence.is_some_and(|essence| essence.trim().eq_ignore_ascii_case(expected))
}

/// Buffers the body of a request, within the limits on size and time.
pub(crate) async fn buffered(request: Request) -> Result<Request, Problem> {
    let (head, body) = request.into_parts();
    let bytes = timeout(READ_TIMEOUT, read(body, bytes_max(&head.uri))).await;
    let bytes = bytes.map_err(|_| {
        Problem::new(StatusCode::REQUEST_TIMEOUT, "timeout", "the body did not arrive in time")
    })?;
    Ok(Request::from_parts(head, bytes?.into()))
}

fn bytes_max(uri: &Uri) -> usize {
    if uri.path().starts_with("/v1/teams") { TEAM_BYTES_MAX } else { BODY_BYTES_MAX }
}

pub(crate) async fn read(body: axum::body::Body, bytes_max: usize) -> Result<Vec<u8>, Problem> {
    let mut chunks = body.into_data_stream();
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.next().await {
        bytes.extend_from_slice(&chunk.map_err(|error| Problem::malformed(error.to_string()))?);
        if bytes.len() > bytes_max {
            let _ = timeout(LINGER, async { while let Some(Ok(_)) = chunks.next().await {} }).await;
            let detail = format!("the body exceeds {bytes_max} bytes");
            return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", detail));
        }
    }
    Ok(bytes)
}

/// Tells a field that is `null` from one that is absent, together with `#[serde(default)]`.
pub(crate) fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    field: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

/// Reads an `int64` that is not negative, or `null`. For JSON Schema, `5.0` is an integer too.
pub(crate) fn amount<'de, D: Deserializer<'de>>(field: D) -> Result<Option<u64>, D::Error> {
    let parse = |number: serde_json::Number| {
        let whole = number.as_i64().or_else(|| number.as_f64()?.to_string().parse().ok());
        let amount = whole.and_then(|whole| u64::try_from(whole).ok());
        amount.ok_or_else(|| D::Error::custom("expected a whole number from 0 to 2^63 - 1, or null"))
    };
    Option::deserialize(field)?.map(parse).transpose()
}

/// Like [`amount`], for a field that a query has too, where a number is text. It is exact up to 2^53.
pub(crate) fn whole_number<'de, D: Deserializer<'de>>(field: D) -> Result<Option<u64>, D::Error> {
    let parsed = Option::<f64>::deserialize(field)?.map(|number| number.to_string().parse::<u64>());
    parsed.transpose().map_err(|_| D::Error::custom("expected a whole number that is not negative, or null"))
}

/// Combines [`present`] and [`amount`].
pub(crate) fn present_amount<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Option<u64>>, D::Error> {
    amount(field).map(Some)
}

/// Accepts only an object or `null`; serde would also take an array for a struct.
pub(crate) fn object<'de, T: DeserializeOwned, D: Deserializer<'de>>(
    field: D,
) -> Result<Option<T>, D::Error> {
    let members = Option::<serde_json::Map<_, _>>::deserialize(field)?;
    let parsed = members.map(|members| serde_json::from_value(members.into()));
    parsed.transpose().map_err(D::Error::custom)
}

/// Selects one page of a list.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct Paging {
    /// The `next` of the previous page.
    pub(crate) after: Option<String>,
    /// Maximum number of items.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    pub(crate) limit: Option<u16>,
}

impl Paging {
    pub(crate) fn limit(&self) -> Result<u16, Problem> {
        match self.limit.unwrap_or(PAGE_DEFAULT) {
            limit @ 1..=PAGE_MAX => Ok(limit),
            _ => Err(Problem::malformed(format!("`limit` must be between 1 and {PAGE_MAX}"))),
        }
    }
}

/// Reads a page of accounts, with one more if there is a next page.
pub(crate) fn account_page(paging: &Paging) -> Result<AccountPage, Problem> {
    let cursor = |text: &str| AccountId::from_hex(text).ok_or_else(not_a_cursor);
    Ok(AccountPage {
        after: paging.after.as_deref().map(cursor).transpose()?,
        limit: Some(u64::from(paging.limit()?) + 1),
    })
}

pub(crate) fn not_a_cursor() -> Problem {
    Refusal::InvalidCursor.into()
}

/// The domain in a path.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct DomainPath {
    #[param(example = "example.org")]
    domain: String,
}

impl DomainPath {
    pub(crate) fn name(&self) -> Result<DomainName, Problem> {
        domain("domain", &self.domain)
    }
}

/// The account in a path.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct AccountPath {
    /// The account's login address or id.
    #[param(example = "anna@example.org")]
    account: String,
}

impl AccountPath {
    pub(crate) fn selector(&self) -> Result<AccountSelector, Problem> {
        account(&self.account)
    }
}

pub(crate) fn account(text: &str) -> Result<AccountSelector, Problem> {
    let by_id = AccountId::from_hex(text).map(AccountSelector::Id);
    let selector = by_id.or_else(|| Address::prepared(text).map(AccountSelector::Address));
    selector.ok_or_else(|| {
        Problem::invalid("`account` is neither an address nor an account id").because("invalid_account")
    })
}

/// Parses an address that is to be assigned.
pub(crate) fn new_address(field: &str, text: &str) -> Result<Address, Problem> {
    with_domain(field, text, Address::for_new_account(&plain_address(text)))
}

/// Parses an alias that is to be added.
pub(crate) fn new_alias(text: &str) -> Result<Address, Problem> {
    with_domain("alias", text, Address::for_new_alias(&plain_address(text)))
}

fn with_domain(field: &str, text: &str, address: Option<Address>) -> Result<Address, Problem> {
    let address = address.filter(|address| DomainName::of(address).is_some());
    address.ok_or_else(|| {
        let detail = naming_character(&format!("`{field}` is not an address such as anna@example.org"), text);
        match unusable_character(text) {
            Some(found) => Problem::invalid(detail).because("invalid_character").with_values([found]),
            None => Problem::invalid(detail).because("invalid_address"),
        }
    })
}

pub(crate) fn domain(field: &str, text: &str) -> Result<DomainName, Problem> {
    DomainName::parse(text).ok_or_else(|| not_a_domain(field))
}

pub(crate) fn not_a_domain(field: &str) -> Problem {
    Problem::invalid(format!("`{field}` is not a domain name such as example.org")).because("invalid_domain")
}

pub(crate) fn secret(password: Option<String>, hash: Option<String>) -> Result<SecretChange, Problem> {
    match (password, hash) {
        (Some(password), None) => sasl::check_new_password(&password)
            .map(|()| SecretChange::password(password))
            .map_err(|error| Problem::invalid(error.to_string())),
        (None, Some(hash)) => match PasswordHash::parse_new(&hash) {
            // The storage node checks too, but cannot name the limits.
            Err(error @ AuthError::ExcessiveHashCost) => Err(Problem::invalid(error.to_string())),
            _ => Ok(SecretChange::Hash(hash)),
        },
        _ => Err(Problem::invalid("give either `password` or `password_hash`")),
    }
}

/// Parses the new targets of a team address or a forward, which somebody may have pasted.
pub(crate) fn targets(field: &str, texts: &[String], count_max: usize) -> Result<Targets, Problem> {
    // One more than the limit is enough for the refusal.
    let plain: Vec<_> = texts.iter().take(count_max + 1).map(|text| plain_address(text)).collect();
    stored_targets(field, &plain, count_max)
}

/// Parses targets as the server lists them.
pub(crate) fn stored_targets(field: &str, texts: &[String], count_max: usize) -> Result<Targets, Problem> {
    if texts.len() > count_max {
        return Err(Rejection::from(ForwardingError::TooManyTargets).into());
    }
    let parse =
        |(index, text): (usize, &String)| parse_target(text).ok_or_else(|| not_an_address_at(field, index));
    texts.iter().enumerate().map(parse).collect()
}

/// Refuses one entry of a list of addresses.
pub(crate) fn not_an_address_at(field: &str, index: usize) -> Problem {
    let detail = format!("`{field}[{index}]` is not an address such as anna@example.org");
    Problem::invalid(detail).because("invalid_entry").with_values([index])
}

/// Parses an optional time in RFC 3339 format, as milliseconds since the epoch.
pub(crate) fn millis(field: &str, text: Option<String>) -> Result<Option<u64>, Problem> {
    text.map(|text| Ok(time(field, &text)?.0)).transpose()
}

/// Parses a time in RFC 3339 format.
pub(crate) fn time(field: &str, text: &str) -> Result<Timestamp, Problem> {
    let time =
        text.parse::<jiff::Timestamp>().ok().and_then(|time| u64::try_from(time.as_millisecond()).ok());
    time.map(Timestamp).ok_or_else(|| {
        Problem::invalid(format!("`{field}` is not a time such as 2027-08-01T09:00:00Z"))
            .because("invalid_time")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn catch_all_is_accepted_only_as_an_alias() {
        assert!(new_alias("*@example.org").is_ok());
        assert!(new_address("address", "*@example.org").is_err());
    }

    #[test]
    fn expensive_hash_is_refused_with_the_limit() {
        let hash = sasl::LOCKED_HASH.replace("m=19456,t=2", "m=1048576,t=64");
        let problem = secret(None, Some(hash)).map(drop).expect_err("refused");
        assert!(format!("{problem:?}").contains("256 MiB"));
    }
}
