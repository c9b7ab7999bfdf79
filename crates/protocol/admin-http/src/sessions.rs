//! The sessions of an account.

use axum::Json;
use axum::extract::Path;
use axum::http::StatusCode;
use mailstore::SessionId;
use mailstore::ports::{Administration, SessionInfo};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::accounts::existing;
use crate::callers::Admin;
use crate::input::{self, AccountPath};
use crate::problem::Problem;
use crate::routes::Routes;
use crate::views::{Page, Time};

#[derive(Serialize, ToSchema)]
pub(crate) struct Session {
    id: String,
    protocol: String,
    /// The client's IP address.
    client: String,
    proxy: String,
    /// The master user who logged in, if it was not the owner.
    master: Option<String>,
    since: Time,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct EndedSessions {
    ended: u64,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct SessionPath {
    /// The account's login address or id.
    #[param(example = "anna@example.org")]
    account: String,
    /// The session's id.
    #[param(pattern = "^[0-9a-fA-F]{32}$")]
    session: String,
}

impl From<SessionInfo> for Session {
    fn from(info: SessionInfo) -> Self {
        Self {
            id: info.session.to_string(),
            protocol: info.protocol,
            client: info.peer,
            proxy: info.proxy,
            master: info.master.map(|master| master.to_string()),
            since: info.since.into(),
        }
    }
}

pub(crate) fn routes() -> Routes {
    Routes::new().routes(routes!(list_sessions, end_sessions)).routes(routes!(end_session))
}

/// List the sessions of an account
#[utoipa::path(get, path = "/v1/accounts/{account}/sessions", tag = "sessions", params(AccountPath),
    responses((status = 200, description = "All of them.", body = Page<Session>)))]
async fn list_sessions(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
) -> Result<Json<Page<Session>>, Problem> {
    let account = path.selector()?;
    // Fails while the node that holds the sessions is away; the list would then be empty instead.
    existing(&ports, &account).await?;
    let sessions = ports.session_list(Some(&account)).await?;
    Ok(Json(sessions.into_iter().map(Session::from).collect()))
}

/// End all sessions of an account
#[utoipa::path(delete, path = "/v1/accounts/{account}/sessions", tag = "sessions", params(AccountPath),
    responses((status = 200, description = "Their number.", body = EndedSessions)))]
async fn end_sessions(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
) -> Result<Json<EndedSessions>, Problem> {
    let ended = ports.session_kick(&path.selector()?, None).await?;
    Ok(Json(EndedSessions { ended }))
}

/// End one session
#[utoipa::path(delete, path = "/v1/accounts/{account}/sessions/{session}", tag = "sessions", params(SessionPath),
    responses((status = 204, description = "The session has ended.")))]
async fn end_session(Admin(ports): Admin, Path(path): Path<SessionPath>) -> Result<StatusCode, Problem> {
    let session = SessionId::from_hex(&path.session)
        .ok_or_else(|| Problem::malformed("`session` is not a session id"))?;
    match ports.session_kick(&input::account(&path.account)?, Some(session)).await? {
        0 => Err(Problem::new(StatusCode::NOT_FOUND, "no_such_session", "the account has no such session")),
        _ => Ok(StatusCode::NO_CONTENT),
    }
}
