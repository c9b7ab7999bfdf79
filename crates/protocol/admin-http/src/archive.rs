//! A user's download of all their mail.
//!
//! A browser cannot send a header with a download. So an ordinary request makes all checks and returns a token, which a form then posts.

mod slots;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use admin_access::{DownloadPermit, DownloadRefusal, TicketUse};
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Form, Json};
use futures::stream;
use http_server::Origin;
use import::{Archive, ArchiveScope};
use mailstore::AccountId;
use sasl::{ConsoleClaims, TicketHolder};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};
use topology::FeatureLevel;
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::problem::Problem;
use crate::recency::Recency;
use crate::role::Shared;
use crate::routes::Routes;
use crate::tickets::ended;
use crate::views::Time;
pub(crate) use slots::DownloadSlots;

const TOKEN_LIFETIME: Duration = Duration::from_mins(1);
/// For how long a client may read nothing, before its download gives its place to another.
const STALL_MAX: Duration = Duration::from_mins(5);
/// Keeps nginx from storing the response.
const BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

#[derive(Serialize, ToSchema)]
pub(crate) struct ArchiveToken {
    /// Post it to `/v1/me/archive`.
    token: String,
    expires: Time,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ArchiveRequest {
    /// From `/v1/me/archive/token`.
    token: String,
}

pub(crate) fn routes() -> Routes {
    Routes::new().routes(routes!(create_own_archive_token)).routes(routes!(download_own_archive))
}

/// Get a token for downloading one's own mail
///
/// It lasts a minute, and is good for nothing else. It is refused while a help desk knows the password, and if the account may use
/// none of IMAP, POP3 and JMAP.
#[utoipa::path(post, path = "/v1/me/archive/token", tag = "self-service", security(("password" = [])),
    responses((status = 200, description = "The token.", body = ArchiveToken)))]
async fn create_own_archive_token(
    State(shared): State<Arc<Shared>>,
    Extension(origin): Extension<Origin>,
    recency: Recency,
    headers: HeaderMap,
) -> Result<Json<ArchiveToken>, Problem> {
    let login = match shared.ticket(&headers)? {
        Some(claims) => claims,
        None => shared.user_claims(&headers, &origin).await?,
    };
    let TicketHolder::User { account, credentials_version } = login.holder else {
        return Err(ended());
    };
    let claims = ConsoleClaims {
        holder: TicketHolder::Download { account, credentials_version },
        expires: shared.parts.environment.now().after(TOKEN_LIFETIME),
        authenticated: None,
        ..login
    };
    let permit = permit(&shared, &claims, &origin).await?;
    recency.require()?;
    // A browser would leave the console to show a refusal of the form.
    shared.downloads.check(account, Archive::memory_bytes(permit.messages))?;
    Ok(Json(ArchiveToken { token: shared.mint(&claims), expires: claims.expires.into() }))
}

/// Download one's own mail
///
/// Streams a ZIP file with one `.eml` file for each message, and leaves a notice in INBOX. A new password, securing, suspension or
/// removal ends it. After any failure, the response breaks off and the file cannot be opened.
#[utoipa::path(post, path = "/v1/me/archive", tag = "self-service", security(()),
    request_body(content = ArchiveRequest, content_type = "application/x-www-form-urlencoded"),
    responses((status = 200, description = "The ZIP file.", content_type = "application/octet-stream")))]
async fn download_own_archive(
    State(shared): State<Arc<Shared>>,
    Extension(origin): Extension<Origin>,
    headers: HeaderMap,
    Form(request): Form<ArchiveRequest>,
) -> Result<Response, Problem> {
    let permit = permit(&shared, &shared.verify(&request.token)?, &origin).await?;
    let account = permit.info.account.clone();
    let slot = shared.downloads.take(account.id, Archive::memory_bytes(permit.messages))?;
    let download = permit.start(shared.notice_style(&headers), shared.parts.download_pace.clone()).await?;
    let second = i64::try_from(shared.parts.environment.now().seconds()).unwrap_or_default();
    let now = jiff::Timestamp::from_second(second).unwrap_or_default();
    let archive = Archive::new(Arc::new(download), &account, ArchiveScope::Mail, now);

    let (chunks, receiver) = mpsc::channel(1);
    let (whole, is_whole) = oneshot::channel();
    let kept_open = origin.keep_open().await;
    let node = Arc::clone(&shared);
    // A task of its own, because nobody polls a response whose client has stalled.
    shared.connections.spawn(async move {
        let _held = (slot, kept_open);
        if send(&node, account.id, archive, chunks).await {
            // The client may have left.
            let _ = whole.send(());
        }
        Ok(())
    });
    let disposition = format!("attachment; filename=\"mail-{}.zip\"", now.strftime("%Y-%m-%d"));
    let head = [
        (CONTENT_TYPE, "application/octet-stream"),
        (CONTENT_DISPOSITION, disposition.as_str()),
        (BUFFERING, "no"),
    ];
    Ok((head, body(receiver, is_whole)).into_response())
}

/// Makes the checks of a download for the claims in its token.
async fn permit(shared: &Shared, claims: &ConsoleClaims, origin: &Origin) -> Result<DownloadPermit, Problem> {
    let TicketHolder::Download { account, credentials_version } = claims.holder else {
        return Err(ended());
    };
    shared.check_self_service()?;
    if shared.topology()?.feature_level < FeatureLevel::MAIL_DOWNLOADS {
        let detail = "downloads are offered once the site's upgrade is finalized";
        return Err(Problem::new(StatusCode::CONFLICT, "not_offered", detail).because("download_not_yet"));
    }
    let ticket = TicketUse {
        account,
        credentials_version,
        hash_digest: claims.hash_digest,
        login_name: claims.login_name.clone(),
        client: origin.client.address,
        is_change: true,
    };
    match shared.parts.ports.permit_download(ticket).await? {
        Ok(permit) => Ok(permit),
        Err(DownloadRefusal::Ticket(refusal)) => Err(refusal.into()),
        Err(DownloadRefusal::NoProtocol) => {
            let detail = "this account may use none of IMAP, POP3 and JMAP, so it cannot download its mail";
            Err(Problem::new(StatusCode::FORBIDDEN, "forbidden", detail).because("download_forbidden"))
        }
    }
}

/// Returns whether the archive was sent to its end.
async fn send(shared: &Shared, account: AccountId, archive: Archive, chunks: mpsc::Sender<Bytes>) -> bool {
    let sent = tokio::select! {
        sent = archive.stream(chunks, STALL_MAX) => sent,
        () = shared.connections.drain.begun() => {
            tracing::info!(%account, "ended a download, because the node is shutting down");
            return false;
        }
    };
    match &sent {
        Ok(sent) if sent.report.is_complete() => {
            tracing::info!(%account, messages = sent.report.balance.stored, bytes = sent.report.bytes, "sent a download");
        }
        Ok(sent) => {
            tracing::warn!(%account, missing = sent.report.balance.failed, "sent an incomplete download; the archive names what it lacks");
        }
        Err(error) => {
            tracing::info!(%account, error = %log_lines::with_causes(error), "a download broke off; the user has to repeat it");
        }
    }
    sent.is_ok()
}

/// Returns the chunks as a body. Unless the archive is whole, that ends in an error, so that the client sees a failed transfer.
fn body(chunks: mpsc::Receiver<Bytes>, is_whole: oneshot::Receiver<()>) -> Body {
    Body::from_stream(stream::try_unfold((chunks, is_whole), |(mut chunks, is_whole)| async move {
        match chunks.recv().await {
            Some(chunk) => Ok(Some((chunk, (chunks, is_whole)))),
            None => is_whole.await.map(|()| None).map_err(io::Error::other),
        }
    }))
}
