//! The tokens that the holder of a token issues.

use std::sync::Arc;
use std::time::Duration;

use admin_access::{TokenError, tokens, visible_tokens};
use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use serde::{Deserialize, Serialize};
use topology::{AdminRole, ApiToken, Rejection};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::callers::Admin;
use crate::input::{self, Body, Paging};
use crate::problem::Problem;
use crate::recency::Recency;
use crate::role::Shared;
use crate::routes::Routes;
use crate::views::{Page, Time};

/// The lifetime of a token for which none is given, unless its issuer's ends earlier.
const LIFETIME: Duration = Duration::from_hours(90 * 24);

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewToken {
    /// 1 to 64 letters, digits and `.-_@`. The token's name is the issuer's, a colon, and this.
    #[schema(example = "example.org")]
    name: String,
    /// `site-admin`, `domain-admin`, `help-desk` or `read-only`.
    #[schema(example = "domain-admin")]
    role: String,
    /// Existing domains; empty for the whole site.
    #[schema(example = json!(["example.org"]))]
    domains: Vec<String>,
    /// No later than the issuer's. If left out, in 90 days or with the issuer.
    #[schema(format = DateTime)]
    expires: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct Token {
    name: String,
    role: &'static str,
    domains: Vec<String>,
    /// The name of the token that issued it; `null` if a command did.
    issuer: Option<String>,
    created: Time,
    expires: Time,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedToken {
    token: Token,
    /// The secret is shown only this once.
    secret: String,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct TokenPath {
    /// The whole name.
    #[param(example = "portal:example.org")]
    name: String,
}

impl From<&ApiToken> for Token {
    fn from(token: &ApiToken) -> Self {
        Self {
            name: token.name.clone(),
            role: token.role.as_str(),
            domains: token.domains.iter().map(ToString::to_string).collect(),
            issuer: token.issuer().map(str::to_owned),
            created: token.created.into(),
            expires: token.expires.into(),
        }
    }
}

impl From<TokenError> for Problem {
    fn from(error: TokenError) -> Self {
        let rejection = match error {
            TokenError::Store(error) => return error.into(),
            TokenError::Refused(rejection) => rejection,
        };
        match rejection {
            Rejection::NoSuchToken => Self::new(StatusCode::NOT_FOUND, "no_such_token", "no such token"),
            Rejection::TokenExists => {
                Self::new(StatusCode::CONFLICT, "token_exists", "a token has this name; revoke it first")
            }
            Rejection::BeyondIssuer => Self::new(StatusCode::FORBIDDEN, "forbidden", rejection.to_string()),
            Rejection::TooManyTokens | Rejection::TooManyIssued => {
                Self::new(StatusCode::CONFLICT, "limit_reached", rejection.to_string())
            }
            Rejection::Invalid => {
                Self::invalid("a `domain-admin` needs `domains`, and a `site-admin` can have none")
                    .because("token_scope")
            }
            _ => Self::unavailable(rejection.to_string()),
        }
    }
}

pub(crate) fn routes() -> Routes {
    Routes::new().routes(routes!(list_tokens, create_token)).routes(routes!(delete_token))
}

/// List the caller's token and those that descend from it, by name
///
/// A site administrator sees all tokens.
#[utoipa::path(get, path = "/v1/tokens", tag = "tokens", params(Paging),
    responses((status = 200, description = "One page.", body = Page<Token>)))]
async fn list_tokens(
    State(shared): State<Arc<Shared>>,
    Admin(_): Admin,
    headers: HeaderMap,
    Query(paging): Query<Paging>,
) -> Result<Json<Page<Token>>, Problem> {
    let caller = shared.staff_token(&headers).await?;
    let topology = shared.topology()?;
    let limit = paging.limit()?;
    let mut tokens: Vec<_> = visible_tokens(&topology, &caller)
        .filter(|token| Some(&token.name) > paging.after.as_ref())
        .collect();
    tokens.sort_unstable_by_key(|token| &token.name);
    let items = tokens.into_iter().take(usize::from(limit) + 1).map(Token::from);
    Ok(Json(Page::of(items.collect(), limit, |token| token.name.clone())))
}

/// Issue a token
///
/// The new token has no more rights, no other domains and no longer life than the caller's, and is revoked with it.
#[utoipa::path(post, path = "/v1/tokens", tag = "tokens", request_body = NewToken,
    responses((status = 201, description = "The token and its secret.", body = CreatedToken)))]
async fn create_token(
    State(shared): State<Arc<Shared>>,
    Admin(ports): Admin,
    headers: HeaderMap,
    recency: Recency,
    Body(new): Body<NewToken>,
) -> Result<(StatusCode, Json<CreatedToken>), Problem> {
    recency.require()?;
    let caller = shared.staff_token(&headers).await?;
    let environment = &shared.parts.environment;
    if !ApiToken::is_valid_name(&new.name) {
        return Err(Problem::invalid("`name` must have 1 to 64 letters, digits and .-_@"));
    }
    let role = AdminRole::ALL.into_iter().find(|role| role.as_str() == new.role);
    let role = role
        .ok_or_else(|| Problem::invalid("`role` must be site-admin, domain-admin, help-desk or read-only"))?;
    let created = environment.now();
    let given = new.expires.map(|text| input::time("expires", &text)).transpose()?;
    if given.is_some_and(|expires| expires <= created) {
        return Err(Problem::invalid("`expires` is in the past").because("time_in_past"));
    }
    let mut random = [0; 32];
    environment.fill_random(&mut random);
    let secret = tokens::new_secret(random);
    let token = ApiToken {
        name: caller.name_for_issued(&new.name),
        hash: tokens::hash(&secret),
        role,
        domains: new.domains.iter().map(|name| input::domain("domains", name)).collect::<Result<_, _>>()?,
        created,
        expires: given.unwrap_or(caller.expires.min(created.after(LIFETIME))),
    };
    let issued = CreatedToken { token: (&token).into(), secret: secret.to_string() };
    ports.token_issue(&*shared.parts.tokens, &caller, token).await?;
    Ok((StatusCode::CREATED, Json(issued)))
}

/// Revoke a token and all that descend from it
#[utoipa::path(delete, path = "/v1/tokens/{name}", tag = "tokens", params(TokenPath),
    responses((status = 204, description = "The tokens are revoked.")))]
async fn delete_token(
    State(shared): State<Arc<Shared>>,
    Admin(ports): Admin,
    headers: HeaderMap,
    Path(path): Path<TokenPath>,
) -> Result<StatusCode, Problem> {
    ports.token_revoke(&*shared.parts.tokens, &shared.staff_token(&headers).await?, &path.name).await?;
    Ok(StatusCode::NO_CONTENT)
}
