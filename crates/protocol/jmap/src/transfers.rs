//! Uploads and downloads (RFC 8620 §6.1, §6.2).

use std::future::ready;
use std::sync::Arc;

use axum::Json;
use axum::body::{Body, HttpBody};
use axum::extract::{Path, RawQuery};
use axum::http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::ports::{StoredBlob, push_content};
use mailstore::{Rejection, StoreError};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::Deserialize;
use serde_json::json;
use tracing::Instrument;

use crate::blobs::BlobName;
use crate::error::Problem;
use crate::limits::WAIT_MAX;
use crate::login::{User, turn};

pub(crate) const OCTETS: &str = "application/octet-stream";
/// What a file name may not contain in a header (RFC 8187 §3.2.1).
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');
const NAME_CHARS_MAX: usize = 255;

pub(crate) async fn upload(
    user: User,
    Path(account): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let named = user.named_account(&account).ok_or_else(Problem::not_found)?;
    let work = async {
        // An upload belongs to its user, whichever account it is for.
        named.check_account().await?;
        let _turn = turn(&user.session.share.uploads, "maxConcurrentUpload").await?;
        let key = user.profile().await?.upload_key;
        let stored = receive(&user, body).await?;
        let media_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or(OCTETS);
        let name = user.name_upload(&key, stored).to_string();
        let described =
            json!({ "accountId": account, "blobId": name, "type": media_type, "size": stored.size });
        // RFC 8620 names no status, and aerc accepts only 200.
        Ok(Json(described).into_response())
    };
    traced(&user, "upload", Box::pin(work)).await
}

async fn receive(user: &User, body: Body) -> Result<StoredBlob, Problem> {
    let too_large = || {
        let mut problem = Problem::limit("maxSizeUpload");
        problem.status = StatusCode::PAYLOAD_TOO_LARGE;
        problem
    };
    let refused = |error| match error {
        StoreError::Rejected(Rejection::MessageTooLarge) => too_large(),
        StoreError::Rejected(Rejection::OverQuota) => {
            Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "the file exceeds the quota")
        }
        StoreError::Limit(limit) => Problem::new(StatusCode::TOO_MANY_REQUESTS, limit.to_string()),
        other => other.into(),
    };
    let bytes_max = user.service.options.message_bytes_max as u64;
    let mail = &user.service.parts.mail;
    let announced = Some(body.size_hint().exact().unwrap_or(bytes_max))
        .filter(|size| *size <= bytes_max)
        .ok_or_else(too_large)?;
    let upload = user
        .call("upload", |caller| async move { mail.upload(&caller, announced).await })
        .await
        .map_err(refused)?;
    let storage = Arc::clone(&user.session.storage);
    let mut upload = logins::session_upload(upload, move || storage.caller());
    let mut pieces = body.into_data_stream();
    let mut size = 0;
    let incomplete = || Problem::new(StatusCode::REQUEST_TIMEOUT, "the body has not arrived completely");
    while let Some(piece) = tokio::time::timeout(WAIT_MAX, pieces.next()).await.map_err(|_| incomplete())? {
        let piece = piece.map_err(|_| incomplete())?;
        size = Some(size + piece.len() as u64).filter(|size| *size <= announced).ok_or_else(too_large)?;
        user.session.check_open()?;
        push_content(&mut *upload, piece).await.map_err(refused)?;
    }
    upload.finish().await.map_err(refused)
}

#[derive(Deserialize)]
pub(crate) struct Download {
    account: String,
    blob: String,
    /// The file name. Clients that save no file leave it empty.
    #[serde(default)]
    name: String,
}

pub(crate) async fn download(
    user: User,
    Path(Download { account, blob, name }): Path<Download>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let (blob, user) =
        BlobName::parse(&blob).zip(user.named_account(&account)).ok_or_else(Problem::not_found)?;
    let work = async {
        let mut blob = user.open_blob(&blob, &user.reservation()).await?.ok_or_else(Problem::not_found)?;
        // Most failures can still have a status. A later one breaks the connection, so that the file cannot look complete.
        let first = blob.pieces.try_next().await?;
        let pieces =
            stream::iter(first.map(Ok)).chain(blob.pieces).try_filter(|piece| ready(!piece.is_empty()));
        let name: String =
            name.chars().filter(|character| !character.is_control()).take(NAME_CHARS_MAX).collect();
        let headers = [
            (CONTENT_TYPE, media_type(query.as_deref().unwrap_or_default())),
            (
                CONTENT_DISPOSITION,
                if name.is_empty() {
                    "attachment".to_owned()
                } else {
                    format!("attachment; filename*=UTF-8''{}", utf8_percent_encode(&name, ESCAPED))
                },
            ),
            (CACHE_CONTROL, "private, immutable, max-age=31536000".to_owned()),
        ];
        let mut response =
            (headers, Body::from_stream(pieces.inspect_err(logins::log_error))).into_response();
        response.headers_mut().extend(blob.size.map(|size| (CONTENT_LENGTH, size.into())));
        Ok(response)
    };
    let response = traced(&user, "download", Box::pin(work)).await?;
    // The request counts as open until its last byte.
    Ok(response.map(|body| {
        Body::from_stream(body.into_data_stream().inspect(move |_| {
            let _open = &user;
        }))
    }))
}

/// Returns the type that a query asks for, if it is valid. A plus sign stands for itself, as in `image/svg+xml`.
fn media_type(query: &str) -> String {
    let given = query.split('&').find_map(|pair| pair.strip_prefix("type="));
    let given = percent_decode_str(given.unwrap_or_default()).decode_utf8_lossy();
    let is_token = |text: &str| {
        !text.is_empty()
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$&^_.+-".contains(&byte))
    };
    let essence = given.split(';').next().and_then(|essence| essence.trim().split_once('/'));
    let is_plain = given.len() <= NAME_CHARS_MAX
        && given.bytes().all(|byte| (b' '..=b'~').contains(&byte) && byte != b',');
    if is_plain && essence.is_some_and(|(main, sub)| is_token(main) && is_token(sub)) {
        given.into_owned()
    } else {
        OCTETS.to_owned()
    }
}

/// Traces and counts a transfer like a method call, up to its response.
async fn traced(
    user: &User,
    name: &'static str,
    work: impl Future<Output = Result<Response, Problem>>,
) -> Result<Response, Problem> {
    let span =
        trace_context::command_span!("jmap.command", command = name, client.address = %user.client.address);
    user.session.storage.record_account(&span);
    let result = work.instrument(span.clone()).await;
    let fault = result.as_ref().err().and_then(|problem| match problem.status {
        StatusCode::SERVICE_UNAVAILABLE => Some("unavailable"),
        status => status.is_server_error().then_some("internal"),
    });
    let outcome = fault.unwrap_or(if result.is_ok() { "ok" } else { "refused" });
    let labels = [("method", name), ("result", outcome)]
        .map(|(name, value)| opentelemetry::KeyValue::new(name, value));
    user.service.calls.add(1, &labels);
    span.record("error.type", fault).record("outcome", outcome);
    result
}
