//! Tells callers who they are, so that a portal offers only what they may do.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use utoipa_axum::routes;

use crate::accounts::existing;
use crate::callers::{Admin, Owner};
use crate::problem::Problem;
use crate::role::Shared;
use crate::routes::Routes;
use crate::tokens::Token;
use crate::views::Account;

pub(crate) fn routes() -> Routes {
    Routes::new().routes(routes!(whoami)).routes(routes!(get_own_account))
}

/// Show the caller's role and domains
#[utoipa::path(get, path = "/v1/whoami", tag = "tokens", responses((status = 200, description = "The caller's token.", body = Token)))]
async fn whoami(
    State(shared): State<Arc<Shared>>,
    Admin(_): Admin,
    headers: HeaderMap,
) -> Result<Json<Token>, Problem> {
    Ok(Json(Token::from(&shared.staff_token(&headers).await?)))
}

/// Show one's own account
#[utoipa::path(get, path = "/v1/me", tag = "self-service", security(("password" = [])),
    responses((status = 200, description = "The account.", body = Account)))]
async fn get_own_account(Owner(ports, account): Owner) -> Result<Json<Account>, Problem> {
    Ok(Json(existing(&ports, &account).await?.into()))
}
