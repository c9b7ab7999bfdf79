//! The tickets with which a browser stays logged in to the console. See `sasl::ConsoleClaims`.

use std::sync::Arc;
use std::time::Duration;

use admin_access::tokens;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::{Extension, Json};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use http_server::Origin;
use mailstore::ports::AccountSelector;
use mailstore::time::Timestamp;
use sasl::{ConsoleClaims, TicketHolder};
use serde::Serialize;
use topology::{ApiToken, ApiTokenHash};
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::callers::{Admin, BEARER, Owner, credentials};
use crate::problem::Problem;
use crate::role::Shared;
use crate::routes::Routes;
use crate::views::Time;

const SCHEME: &str = "Ticket";
/// Staff work a shift. Users come for one task, perhaps on a shared computer.
const STAFF_LIFETIME: Duration = Duration::from_hours(10);
const USER_LIFETIME: Duration = Duration::from_hours(1);

/// Signs tickets with a key that all storage nodes trust.
pub trait TicketSigner: Send + Sync {
    /// Returns a signed ticket.
    fn mint(&self, claims: &ConsoleClaims) -> Vec<u8>;

    /// Returns the claims of a ticket if it is authentic and unexpired.
    fn verify(&self, ticket: &[u8], now: Timestamp) -> Option<ConsoleClaims>;
}

#[derive(Serialize, ToSchema)]
pub(crate) struct Ticket {
    /// Send it as `Authorization: Ticket TICKET`.
    ticket: String,
    expires: Time,
}

/// Returns whether a request comes from the console.
pub(crate) fn has_ticket(headers: &HeaderMap) -> bool {
    credentials(headers, SCHEME).is_some()
}

fn ended() -> Problem {
    Problem::unauthenticated(BEARER, "login_ended", "the login has ended")
}

impl Shared {
    /// Returns whom the request's ticket names, if it has one. The caller checks that their login still holds.
    pub(crate) fn ticket_holder(&self, headers: &HeaderMap) -> Result<Option<TicketHolder>, Problem> {
        let Some(text) = credentials(headers, SCHEME) else {
            return Ok(None);
        };
        let ticket = BASE64_URL_SAFE_NO_PAD.decode(text).map_err(|_| ended())?;
        let claims = self.parts.tickets.verify(&ticket, self.parts.environment.now());
        let claims = claims.filter(|_| self.options.console.is_some());
        Ok(Some(claims.ok_or_else(ended)?.holder))
    }

    /// Returns the token with which a member of staff has logged in, unless it has ended.
    pub(crate) fn token_of(&self, holder: TicketHolder) -> Result<ApiToken, Problem> {
        let TicketHolder::Staff { token, created } = holder else {
            return Err(ended());
        };
        let topology = self.topology()?;
        let token = tokens::with_hash(&topology, ApiTokenHash(token), self.parts.environment.now());
        let token = token.ok().filter(|token| token.created == created);
        token.cloned().ok_or_else(ended)
    }

    /// Returns the ports for a user, unless their credentials have changed since the login.
    pub(crate) async fn owner_of(&self, holder: TicketHolder, origin: &Origin) -> Result<Owner, Problem> {
        let TicketHolder::User {
            account,
            credentials_version,
        } = holder
        else {
            return Err(ended());
        };
        self.check_self_service()?;
        let ports = &self.parts.ports;
        let guard = ports.guard_for_ticket(account, credentials_version, origin.client.address);
        Ok(Owner(
            guard.await?.ok_or_else(ended)?,
            AccountSelector::Id(account),
        ))
    }

    /// A ticket that could get another would never expire.
    fn check_may_issue(&self, headers: &HeaderMap) -> Result<(), Problem> {
        let detail = match self.options.console {
            None => "tickets are for the console, which is switched off",
            Some(_) if has_ticket(headers) => "a ticket cannot be exchanged for another; log in again",
            Some(_) => return Ok(()),
        };
        Err(Problem::new(StatusCode::FORBIDDEN, "forbidden", detail))
    }

    fn issue(&self, holder: TicketHolder, lifetime: Duration, end: Option<Timestamp>) -> Json<Ticket> {
        let latest = self.parts.environment.now().after(lifetime);
        let expires = end.map_or(latest, |end| end.min(latest));
        Json(Ticket {
            ticket: BASE64_URL_SAFE_NO_PAD
                .encode(self.parts.tickets.mint(&ConsoleClaims { holder, expires })),
            expires: expires.into(),
        })
    }
}

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(create_ticket))
        .routes(routes!(create_own_ticket))
}

/// Get a ticket for the console
///
/// It stands for the caller's token for ten hours, and ends earlier with that token or the ID token.
#[utoipa::path(post, path = "/v1/ticket", tag = "tokens", responses((status = 200, description = "The ticket.", body = Ticket)))]
async fn create_ticket(
    State(shared): State<Arc<Shared>>,
    Admin(_): Admin,
    headers: HeaderMap,
) -> Result<Json<Ticket>, Problem> {
    shared.check_may_issue(&headers)?;
    let token = shared.staff_token(&headers).await?;
    let signed_on = shared.identity(&headers).await?;
    let end = signed_on.map_or(token.expires, |(identity, _)| identity.expires.min(token.expires));
    let holder = TicketHolder::Staff {
        token: token.hash.0,
        created: token.created,
    };
    Ok(shared.issue(holder, STAFF_LIFETIME, Some(end)))
}

/// Get a ticket for one's own page in the console
///
/// It stands for the password for an hour. It ends earlier with the ID token, and when the account gets a new password or is secured or
/// suspended.
#[utoipa::path(post, path = "/v1/me/ticket", tag = "self-service", security(("password" = [])),
    responses((status = 200, description = "The ticket.", body = Ticket)))]
async fn create_own_ticket(
    State(shared): State<Arc<Shared>>,
    Extension(origin): Extension<Origin>,
    headers: HeaderMap,
) -> Result<Json<Ticket>, Problem> {
    shared.check_may_issue(&headers)?;
    let (login, end) = shared.user_login(&headers, &origin).await?;
    let holder = TicketHolder::User {
        account: login.account,
        credentials_version: login.credentials_version,
    };
    Ok(shared.issue(holder, USER_LIFETIME, end))
}
