//! The tickets with which a browser stays logged in to the console. See `sasl::ConsoleClaims`.

use std::sync::Arc;
use std::time::Duration;

use admin_access::{TicketRefusal, TicketUse, tokens};
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::{Extension, Json};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use http_server::Origin;
use mailstore::ports::AccountSelector;
use mailstore::time::Timestamp;
use oauth::Identity;
use sasl::{ConsoleClaims, TicketHolder};
use serde::Serialize;
use topology::{ApiToken, ApiTokenHash};
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::callers::{Admin, BEARER, Owner, basic_user, credentials};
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

pub(crate) fn ended() -> Problem {
    Problem::unauthenticated(BEARER, "login_ended", "the login has ended")
}

impl From<TicketRefusal> for Problem {
    fn from(refusal: TicketRefusal) -> Self {
        match refusal {
            TicketRefusal::Ended => ended(),
            TicketRefusal::Unconfirmed => Self::new(
                StatusCode::FORBIDDEN,
                "login_too_old",
                "the identity source does not confirm this login; send the password, or get a new ticket",
            ),
        }
    }
}

impl Shared {
    /// Returns the claims of the request's ticket, if it has one. The caller checks that their login still holds.
    pub(crate) fn ticket(&self, headers: &HeaderMap) -> Result<Option<ConsoleClaims>, Problem> {
        let Some(text) = credentials(headers, SCHEME) else {
            return Ok(None);
        };
        if self.options.console.is_none() {
            return Err(ended());
        }
        self.verify(text).map(Some)
    }

    /// Returns the claims of a text that [`mint`](Self::mint) has returned, unless they have expired.
    pub(crate) fn verify(&self, text: &str) -> Result<ConsoleClaims, Problem> {
        let ticket = BASE64_URL_SAFE_NO_PAD.decode(text).map_err(|_| ended())?;
        self.parts.tickets.verify(&ticket, self.parts.environment.now()).ok_or_else(ended)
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

    /// Returns the ports for a user, unless their login has ended.
    pub(crate) async fn owner_of(
        &self,
        claims: ConsoleClaims,
        origin: &Origin,
        method: &Method,
    ) -> Result<Owner, Problem> {
        let TicketHolder::User { account, credentials_version } = claims.holder else {
            return Err(ended());
        };
        self.check_self_service()?;
        let guard = self.parts.ports.guard_for_ticket(TicketUse {
            account,
            credentials_version,
            hash_digest: claims.hash_digest,
            login_name: claims.login_name,
            client: origin.client.address,
            is_change: !method.is_safe(),
        });
        Ok(Owner(guard.await??, AccountSelector::Id(account)))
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

    /// Returns the claims for a login that takes place now, or that an ID token attests.
    fn claims(
        &self,
        holder: TicketHolder,
        lifetime: Duration,
        signed_on: Option<&Identity>,
    ) -> ConsoleClaims {
        let now = self.parts.environment.now();
        let latest = now.after(lifetime);
        ConsoleClaims {
            holder,
            expires: signed_on.map_or(latest, |identity| identity.expires.min(latest)),
            authenticated: Some(signed_on.map_or(now, |identity| identity.authenticated.min(now))),
            hash_digest: None,
            login_name: None,
            active: None,
        }
    }

    /// Logs a user in with the request's password or ID token, and returns the claims of their ticket.
    pub(crate) async fn user_claims(
        &self,
        headers: &HeaderMap,
        origin: &Origin,
    ) -> Result<ConsoleClaims, Problem> {
        let (login, signed_on) = self.user_login(headers, origin).await?;
        let holder =
            TicketHolder::User { account: login.account, credentials_version: login.credentials_version };
        // A source may have several names for one address, and lock or remove only one of them.
        let login_name = basic_user(headers).filter(|name| *name != login.address);
        let source =
            self.parts.ports.source_login(login.account, origin.client.address, login_name.clone()).await?;
        let mut claims = self.claims(holder, USER_LIFETIME, signed_on.as_ref());
        if signed_on.is_none() && source.hides_password_changes() {
            claims.authenticated = None;
        }
        claims.hash_digest = source.hash_digest.and_then(|digest| digest[..].try_into().ok());
        claims.login_name = login_name;
        Ok(claims)
    }

    /// Returns the text of a ticket.
    pub(crate) fn mint(&self, claims: &ConsoleClaims) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(self.parts.tickets.mint(claims))
    }

    fn issue(&self, claims: &ConsoleClaims) -> Json<Ticket> {
        Json(Ticket { ticket: self.mint(claims), expires: claims.expires.into() })
    }
}

pub(crate) fn routes() -> Routes {
    Routes::new().routes(routes!(create_ticket)).routes(routes!(create_own_ticket))
}

/// Get a ticket for the console
///
/// The ticket stands for the caller's token for ten hours, and ends earlier with that token or the ID token.
#[utoipa::path(post, path = "/v1/ticket", tag = "tokens", responses((status = 200, description = "The ticket.", body = Ticket)))]
async fn create_ticket(
    State(shared): State<Arc<Shared>>,
    Admin(_): Admin,
    headers: HeaderMap,
) -> Result<Json<Ticket>, Problem> {
    shared.check_may_issue(&headers)?;
    let token = shared.staff_token(&headers).await?;
    let signed_on = shared.identity(&headers).await?.map(|(identity, _)| identity);
    let holder = TicketHolder::Staff { token: token.hash.0, created: token.created };
    let mut claims = shared.claims(holder, STAFF_LIFETIME, signed_on.as_ref());
    claims.expires = claims.expires.min(token.expires);
    Ok(shared.issue(&claims))
}

/// Get a ticket for one's own page in the console
///
/// The ticket stands for the password for an hour. It ends earlier with the ID token, and when the account gets a new password or is
/// secured or suspended. A change also needs the consent of the user's identity source.
#[utoipa::path(post, path = "/v1/me/ticket", tag = "self-service", security(("password" = [])),
    responses((status = 200, description = "The ticket.", body = Ticket)))]
async fn create_own_ticket(
    State(shared): State<Arc<Shared>>,
    Extension(origin): Extension<Origin>,
    headers: HeaderMap,
) -> Result<Json<Ticket>, Problem> {
    shared.check_may_issue(&headers)?;
    Ok(shared.issue(&shared.user_claims(&headers, &origin).await?))
}
