//! The session resource (RFC 8620 §2).

use axum::Extension;
use axum::Json;
use axum::http::header::HOST;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode};
use http_server::Origin;
use mailstore::limits::MAILBOXES_PER_EMAIL_MAX;
use mailstore::name::{NAME_BYTES_MAX, NAME_DEPTH_MAX};
use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::error::Problem;
use crate::limits::{CALLS_MAX, CONCURRENT_REQUESTS_MAX, OBJECTS_MAX, REQUEST_BYTES_MAX};
use crate::login::User;
use crate::{events, ids, methods, request};

pub(crate) const PATH: &str = "/jmap/session";

pub(crate) const CORE: &str = "urn:ietf:params:jmap:core";
pub(crate) const MAIL: &str = "urn:ietf:params:jmap:mail";
pub(crate) const SUBMISSION: &str = "urn:ietf:params:jmap:submission";
pub(crate) const VACATION: &str = "urn:ietf:params:jmap:vacationresponse";
pub(crate) const QUOTA: &str = "urn:ietf:params:jmap:quota";
pub(crate) const SIEVE: &str = "urn:ietf:params:jmap:sieve";
pub(crate) const CAPABILITIES: [&str; 6] = [CORE, MAIL, SUBMISSION, VACATION, QUOTA, SIEVE];

/// The one collation (RFC 5051).
pub(crate) const COLLATION: &str = "i;unicode-casemap";

/// The session object.
#[derive(Serialize)]
pub(crate) struct SessionResource {
    /// By ID. The user's own comes first, because clients such as Cypht take the first one and ignore `primaryAccounts`.
    #[serde(serialize_with = "as_ordered_object")]
    accounts: Vec<(String, Value)>,
    #[serde(flatten)]
    other_properties: Value,
}

pub(crate) async fn serve(
    user: User,
    Extension(origin): Extension<Origin>,
    headers: HeaderMap,
) -> Result<Json<SessionResource>, Problem> {
    let base = match &user.service.options.url {
        Some(url) => url.clone(),
        None => requested_url(&origin, &headers)
            .ok_or_else(|| Problem::new(StatusCode::BAD_REQUEST, "the request has no valid Host"))?,
    };
    let account = user.account_id();
    let address = user.session.storage.address();
    let message_bytes_max = user.service.options.message_bytes_max;
    let mut capabilities: Map<_, _> =
        CAPABILITIES.map(|name| (name.to_owned(), json!({}))).into_iter().collect();
    let mut of_account = capabilities.clone();
    capabilities[CORE] = json!({
        "maxSizeUpload": message_bytes_max,
        "maxConcurrentUpload": CONCURRENT_REQUESTS_MAX,
        "maxSizeRequest": REQUEST_BYTES_MAX,
        "maxConcurrentRequests": CONCURRENT_REQUESTS_MAX,
        "maxCallsInRequest": CALLS_MAX,
        "maxObjectsInGet": OBJECTS_MAX,
        "maxObjectsInSet": OBJECTS_MAX,
        "collationAlgorithms": [COLLATION],
    });
    of_account[MAIL] = json!({
        "maxMailboxesPerEmail": MAILBOXES_PER_EMAIL_MAX,
        "maxMailboxDepth": NAME_DEPTH_MAX,
        "maxSizeMailboxName": NAME_BYTES_MAX,
        // Base64 and its line ends add 37 %.
        "maxSizeAttachmentsPerEmail": message_bytes_max / 10 * 7,
        "emailQuerySortOptions": methods::EMAIL_SORTS,
        "mayCreateTopLevelMailbox": true,
    });
    capabilities[SIEVE] = json!({ "implementation": "Facteur" });
    of_account[SIEVE] = methods::sieve_capability(&user.service.options);
    of_account[SUBMISSION] = methods::submission_capability(&user);
    let shared = shared_accounts(&user, of_account[MAIL].clone()).await?;
    let own = json!({ "name": address, "isPersonal": true, "isReadOnly": false, "accountCapabilities": of_account });
    let accounts = std::iter::once((account.clone(), own)).chain(shared).collect();
    let other_properties = json!({
        "capabilities": capabilities,
        "primaryAccounts": CAPABILITIES.map(|name| (name.to_owned(), account.as_str().into())).into_iter().collect::<Map<_, _>>(),
        "username": address,
        "apiUrl": format!("{base}{}", request::PATH),
        "downloadUrl": format!("{base}/jmap/download/{{accountId}}/{{blobId}}/{{name}}?type={{type}}"),
        "uploadUrl": format!("{base}/jmap/upload/{{accountId}}"),
        "eventSourceUrl": format!("{base}{}?types={{types}}&closeafter={{closeafter}}&ping={{ping}}", events::PATH),
        "state": state(&user),
    });
    Ok(Json(SessionResource { accounts, other_properties }))
}

/// A [`Map`] would sort the members by name.
fn as_ordered_object<S: Serializer>(members: &[(String, Value)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(members.iter().map(|(name, value)| (name, value)))
}

/// Returns the accounts that others share with the user, which have only mail. Except for a member, that is only below
/// the shared mailboxes.
async fn shared_accounts(user: &User, mut mail: Value) -> Result<Map<String, Value>, Problem> {
    let accounts = Box::pin(user.owners()).await?.found.into_iter().map(|owner| {
        mail["mayCreateTopLevelMailbox"] = owner.has_member.into();
        let account = json!({
            "name": owner.name(), "isPersonal": false, "isReadOnly": owner.is_read_only, "accountCapabilities": { CORE: {}, MAIL: mail },
        });
        (ids::account(owner.account), account)
    });
    Ok(accounts.collect())
}

/// Returns the session's state. It leaves out the shared accounts, for which every request would have to ask the storage.
pub(crate) fn state(user: &User) -> String {
    let options = &user.service.options;
    ids::digest(&json!([
        user.account_id(),
        user.session.storage.address(),
        options.url,
        options.message_bytes_max
    ]))
}

/// Only the client that has chosen the Host gets these URLs, and no cache keeps them.
fn requested_url(origin: &Origin, headers: &HeaderMap) -> Option<String> {
    let host: Authority =
        headers.get(HOST)?.to_str().ok().filter(|host| !host.contains('@'))?.parse().ok()?;
    let is_forwarded = headers.contains_key("x-forwarded-for");
    let is_plain = !origin.protection.encrypted && origin.client.is_local && !is_forwarded;
    Some(format!("{}://{host}", if is_plain { "http" } else { "https" }))
}
