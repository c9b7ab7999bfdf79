//! Which changes need a recent login, because somebody else may have found a browser open.
//!
//! An app password, a forward or a token outlives a password, and needs a login in the last ten minutes. The other lasting changes need
//! *presence*: staff's ten minutes begin again with each action within them, so a busy desk is not asked. The server keeps no record
//! of that. It sends a replacement ticket, which the console adopts unless it has made the request by itself.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequestParts, MatchedPath, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use mailstore::time::Timestamp;
use sasl::{ConsoleClaims, TicketHolder};

use crate::problem::Problem;
use crate::role::Shared;

/// For how long a login or an action counts as recent.
const RECENT: Duration = Duration::from_mins(10);
/// The response header with the replacement ticket.
const REPLACEMENT: &str = "facteur-ticket";

/// What a change needs from a ticket or an ID token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Need {
    /// See [`Recency::require_presence`].
    Presence,
    /// The handler takes a [`Recency`].
    Handler,
    Nothing,
}

/// Every change, by its method and path. One that is missing needs presence.
const NEEDS: &[(&str, &str, Need)] = &[
    // Sets a password, or adds a recipient or an access.
    ("POST", "/v1/accounts", Need::Presence),
    ("PUT", "/v1/accounts/{account}/aliases/{alias}", Need::Presence),
    ("PUT", "/v1/accounts/{account}/password", Need::Presence),
    ("PATCH", "/v1/accounts/{account}/protocols", Need::Presence),
    ("POST", "/v1/accounts/{account}/rename", Need::Presence),
    ("POST", "/v1/accounts/{account}/restore", Need::Presence),
    ("POST", "/v1/accounts/{account}/resume", Need::Presence),
    ("POST", "/v1/accounts/{account}/secure", Need::Presence),
    ("POST", "/v1/domains", Need::Presence),
    ("PATCH", "/v1/domains/{domain}", Need::Presence),
    ("POST", "/v1/teams", Need::Presence),
    ("PATCH", "/v1/teams/{team}", Need::Presence),
    // Destroys mail for good, at once or after the retention.
    ("DELETE", "/v1/accounts/{account}", Need::Presence),
    ("POST", "/v1/accounts/{account}/purge", Need::Presence),
    ("DELETE", "/v1/domains/{domain}", Need::Presence),
    ("DELETE", "/v1/teams/{team}", Need::Presence),
    // Its handler asks for a recent login, if the request adds an access or a target.
    ("POST", "/v1/accounts/{account}/app-passwords", Need::Handler),
    ("PUT", "/v1/accounts/{account}/forward", Need::Handler),
    ("PATCH", "/v1/accounts/{account}/forward", Need::Handler),
    ("PATCH", "/v1/accounts/{account}/members", Need::Handler),
    ("POST", "/v1/teams/{team}/convert", Need::Handler),
    ("POST", "/v1/me/app-passwords", Need::Handler),
    ("PUT", "/v1/me/forward", Need::Handler),
    ("PATCH", "/v1/me/forward", Need::Handler),
    ("POST", "/v1/tokens", Need::Handler),
    // Its handler asks for a recent login, because it hands out all mail.
    ("POST", "/v1/me/archive/token", Need::Handler),
    // Its handler asks for presence, if the removal may evict deleted mail.
    ("POST", "/v1/accounts/{account}/mail/remove", Need::Handler),
    ("POST", "/v1/domains/{domain}/mail/remove", Need::Handler),
    ("POST", "/v1/me/mail/remove", Need::Handler),
    ("POST", "/v1/site/mail/remove", Need::Handler),
    // Takes no ticket, or sets a password only with the current one.
    ("POST", "/v1/me/archive", Need::Nothing),
    ("POST", "/v1/me/password", Need::Nothing),
    ("POST", "/v1/me/secure", Need::Nothing),
    ("POST", "/v1/me/ticket", Need::Nothing),
    ("POST", "/v1/ticket", Need::Nothing),
    // Takes something away, and destroys no mail.
    ("DELETE", "/v1/accounts/{account}/aliases/{alias}", Need::Nothing),
    ("DELETE", "/v1/accounts/{account}/app-passwords/{name}", Need::Nothing),
    ("DELETE", "/v1/accounts/{account}/forward", Need::Nothing),
    ("DELETE", "/v1/accounts/{account}/sessions", Need::Nothing),
    ("DELETE", "/v1/accounts/{account}/sessions/{session}", Need::Nothing),
    ("POST", "/v1/accounts/{account}/suspend", Need::Nothing),
    ("DELETE", "/v1/accounts/{account}/vacation", Need::Nothing),
    ("DELETE", "/v1/me/app-passwords/{name}", Need::Nothing),
    ("DELETE", "/v1/me/forward", Need::Nothing),
    ("DELETE", "/v1/me/vacation", Need::Nothing),
    ("DELETE", "/v1/tokens/{name}", Need::Nothing),
    // Gives nobody mail that they did not have.
    ("POST", "/v1/accounts/{account}/deleted-mail/restore", Need::Nothing),
    ("POST", "/v1/accounts/{account}/mail/undo", Need::Nothing),
    ("PATCH", "/v1/accounts/{account}/quota", Need::Nothing),
    ("PUT", "/v1/accounts/{account}/sending-limit", Need::Nothing),
    ("PUT", "/v1/accounts/{account}/vacation", Need::Nothing),
    ("POST", "/v1/domains/{domain}/mail/undo", Need::Nothing),
    ("POST", "/v1/me/deleted-mail/restore", Need::Nothing),
    ("PUT", "/v1/me/vacation", Need::Nothing),
    ("POST", "/v1/site/mail/undo", Need::Nothing),
];

/// How recently the caller has proved who they are. A password or an API token proves it with each request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Recency {
    /// The person has not authenticated lately, or has left since.
    Old,
    /// The person has been at work since they authenticated.
    Present,
    /// The person has authenticated within the last minutes.
    Recent,
}

impl Recency {
    fn of(claims: &ConsoleClaims, now: Timestamp) -> Self {
        Self::since(claims.authenticated, claims.active, now)
    }

    fn since(authenticated: Option<Timestamp>, active: Option<Timestamp>, now: Timestamp) -> Self {
        let is_recent = |time: Option<Timestamp>| time.is_some_and(|time| now < time.after(RECENT));
        if is_recent(authenticated) {
            Self::Recent
        } else if is_recent(active) {
            Self::Present
        } else {
            Self::Old
        }
    }

    /// Admits a change that outlives a password.
    pub(crate) fn require(self) -> Result<(), Problem> {
        match self {
            Self::Recent => Ok(()),
            Self::Present | Self::Old => Err(too_old()),
        }
    }

    /// Admits any other change that sets a password, adds a recipient or an access, or destroys mail for good.
    pub(crate) fn require_presence(self) -> Result<(), Problem> {
        match self {
            Self::Recent | Self::Present => Ok(()),
            Self::Old => Err(too_old()),
        }
    }
}

impl FromRequestParts<Arc<Shared>> for Recency {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, shared: &Arc<Shared>) -> Result<Self, Problem> {
        shared.recency(&parts.headers).await
    }
}

/// Refuses a change that needs presence, and gives staff who are present a replacement ticket.
pub(crate) async fn guard(
    State(shared): State<Arc<Shared>>,
    path: MatchedPath,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let headers = request.headers();
    if need(request.method(), path.as_str()) == Need::Presence {
        if let Some(claims) = shared.ticket(headers)? {
            // These changes are all staff's. Confirming a login that has ended would not help.
            shared.token_of(claims.holder)?;
        }
        shared.recency(headers).await?.require_presence()?;
    }
    let replacement = shared.replacement(headers);
    let mut response = next.run(request).await;
    if let Some(ticket) = replacement {
        response.headers_mut().insert(REPLACEMENT, ticket);
    }
    Ok(response)
}

impl Shared {
    async fn recency(&self, headers: &HeaderMap) -> Result<Recency, Problem> {
        let now = self.parts.environment.now();
        if let Some(claims) = self.ticket(headers)? {
            return Ok(Recency::of(&claims, now));
        }
        // A provider gives a new ID token to whoever finds its session open in a browser.
        Ok(match self.identity(headers).await? {
            Some((identity, _)) => Recency::since(Some(identity.authenticated), None, now),
            None => Recency::Recent,
        })
    }

    fn replacement(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        let claims = self.ticket(headers).ok()??;
        let renewed = after_action(claims, self.parts.environment.now())?;
        HeaderValue::try_from(self.mint(&renewed)).ok()
    }
}

/// Returns the claims of a member of staff who acts now, unless they have been away.
fn after_action(claims: ConsoleClaims, now: Timestamp) -> Option<ConsoleClaims> {
    let is_staff = matches!(claims.holder, TicketHolder::Staff { .. });
    (is_staff && Recency::of(&claims, now) != Recency::Old)
        .then_some(ConsoleClaims { active: Some(now), ..claims })
}

fn need(method: &Method, path: &str) -> Need {
    if method.is_safe() {
        return Need::Nothing;
    }
    let row = NEEDS.iter().find(|row| row.0 == method.as_str() && row.1 == path);
    row.map_or(Need::Presence, |row| row.2)
}

fn too_old() -> Problem {
    let detail = "this needs a recent login; send the password or API token, or log in again";
    Problem::new(StatusCode::FORBIDDEN, "login_too_old", detail)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use mailstore::AccountId;

    use super::*;

    #[test]
    fn every_change_has_decided_what_it_needs() {
        let document = crate::routes::all().into_openapi();
        let mut changes = BTreeSet::new();
        for (path, item) in &document.paths.paths {
            let operations =
                [("PUT", &item.put), ("POST", &item.post), ("PATCH", &item.patch), ("DELETE", &item.delete)];
            let present = operations.into_iter().filter(|(_, operation)| operation.is_some());
            changes.extend(present.map(|(method, _)| (method, path.as_str())));
        }
        let decided: BTreeSet<_> = NEEDS.iter().map(|(method, path, _)| (*method, *path)).collect();
        let differing: Vec<_> = changes.symmetric_difference(&decided).collect();
        assert!(differing.is_empty(), "{differing:?}");
        assert_eq!(decided.len(), NEEDS.len());
        assert_eq!(need(&Method::POST, "/v1/undecided"), Need::Presence);
    }

    #[test]
    fn each_action_of_staff_extends_their_presence_and_nothing_else() {
        let at = |minutes| Timestamp(0).after(Duration::from_mins(minutes));
        let login = ConsoleClaims {
            holder: TicketHolder::Staff { token: [1; 32], created: at(0) },
            expires: at(600),
            authenticated: Some(at(0)),
            hash_digest: None,
            login_name: None,
            active: None,
        };
        assert_eq!(Recency::of(&login, at(9)), Recency::Recent);
        assert_eq!(after_action(login.clone(), at(10)), None);

        let mut claims = login.clone();
        for minute in (9..=540).step_by(9) {
            claims = after_action(claims, at(minute)).expect("a replacement");
        }
        assert_eq!(claims.expires, login.expires);
        let busy = Recency::of(&claims, at(549));
        assert!(busy.require_presence().is_ok() && busy.require().is_err());
        assert!(Recency::of(&claims, at(550)).require_presence().is_err());
        assert_eq!(after_action(claims, at(550)), None);

        let holder = TicketHolder::User { account: AccountId([2; 16]), credentials_version: 1 };
        assert_eq!(after_action(ConsoleClaims { holder, ..login }, at(1)), None);
    }
}
