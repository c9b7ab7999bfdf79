//! Error responses (RFC 9457).

use axum::Json;
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use mailstore::border::BorderError;
use mailstore::domain::DomainError;
use mailstore::forwarding::ForwardingError;
use mailstore::login::AppPasswordError;
use mailstore::members::MembersError;
use mailstore::{Rejection, StoreError};
use serde::Serialize;
use utoipa::ToSchema;

pub(crate) const PROBLEM_JSON: &str = "application/problem+json";

/// Why a request failed.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Problem {
    /// The HTTP status code.
    status: u16,
    /// The name of the status code.
    title: &'static str,
    /// Identifies the cause for programs, such as `address_taken`.
    code: &'static str,
    /// Describes the cause for people.
    detail: String,
    #[serde(skip)]
    challenge: Option<&'static str>,
    #[serde(skip)]
    describes_cluster: bool,
}

/// Marks a response whose detail may name nodes and groups.
#[derive(Clone, Copy)]
pub(crate) struct Outage;

impl Problem {
    pub(crate) fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Self {
        Self {
            status: status.as_u16(),
            title: status.canonical_reason().unwrap_or_default(),
            code,
            detail: detail.into(),
            challenge: None,
            describes_cluster: false,
        }
    }

    /// The request does not have the documented form.
    pub(crate) fn malformed(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "malformed", detail)
    }

    /// The request has the documented form, but a value in it is not acceptable.
    pub(crate) fn invalid(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", detail)
    }

    pub(crate) fn throttled(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::TOO_MANY_REQUESTS, "throttled", detail)
    }

    pub(crate) fn unavailable(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", detail)
    }

    pub(crate) fn unauthenticated(challenge: &'static str, code: &'static str, detail: &str) -> Self {
        Self { challenge: Some(challenge), ..Self::new(StatusCode::UNAUTHORIZED, code, detail) }
    }
}

impl From<StoreError> for Problem {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Rejected(rejection) => rejection.into(),
            StoreError::Unauthorized => Self::new(
                StatusCode::FORBIDDEN,
                "forbidden",
                "the token's role or domains do not allow this request",
            ),
            StoreError::Limit(limit) => Self::invalid(limit.to_string()),
            StoreError::AmbiguousAddress(_) => Self::invalid(error.to_string()),
            StoreError::OutcomeUnknown => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "outcome_unknown",
                "the storage did not respond, and the change may have been made; repeat the request",
            ),
            StoreError::Unavailable(_) | StoreError::NotLeader { .. } | StoreError::WrongGroup { .. } => {
                Self { describes_cluster: true, ..Self::unavailable(error.to_string()) }
            }
            StoreError::Overloaded | StoreError::OffloadUnavailable | StoreError::NoSpace => {
                Self::unavailable(error.to_string())
            }
            StoreError::ContentUnavailable | StoreError::Internal(_) => {
                tracing::error!(%error, "API request failed");
                Self::new(
                    StatusCode::INTERNAL_SERVER_ERROR,
                    "internal",
                    "internal error; see the server's log",
                )
            }
        }
    }
}

impl From<Rejection> for Problem {
    fn from(rejection: Rejection) -> Self {
        let missing = StatusCode::NOT_FOUND;
        let conflict = StatusCode::CONFLICT;
        let (status, code) = match rejection {
            Rejection::NoSuchAccount => (missing, "no_such_account"),
            Rejection::NoSuchAddress => (missing, "no_such_alias"),
            Rejection::NoSuchMailbox => (missing, "no_such_mailbox"),
            Rejection::Domain(DomainError::Missing) => (missing, "no_such_domain"),
            Rejection::AppPassword(AppPasswordError::Missing) => (missing, "no_such_app_password"),
            Rejection::AddressTaken | Rejection::AccountExists => (conflict, "address_taken"),
            Rejection::Domain(DomainError::Exists) => (conflict, "domain_exists"),
            Rejection::AppPassword(AppPasswordError::Exists) => (conflict, "app_password_exists"),
            Rejection::OverQuota
            | Rejection::TooManyAliases
            | Rejection::Members(MembersError::TooMany)
            | Rejection::AppPassword(AppPasswordError::TooMany)
            | Rejection::Domain(DomainError::TooManyAccounts | DomainError::TooMuchAssigned) => {
                (conflict, "limit_reached")
            }
            Rejection::Border(BorderError::ImposedBySite)
            | Rejection::Members(MembersError::NoLogin)
            | Rejection::Forwarding(ForwardingError::SendingOff) => (StatusCode::FORBIDDEN, "forbidden"),
            Rejection::Border(BorderError::TemporaryPassword) => {
                (StatusCode::FORBIDDEN, "temporary_password")
            }
            Rejection::Border(BorderError::Crosses)
            | Rejection::Members(MembersError::CrossesDomain)
            | Rejection::Domain(DomainError::ForeignAliases) => (conflict, "crosses_border"),
            Rejection::Border(BorderError::SetBySource) => (conflict, "set_by_source"),
            Rejection::Forwarding(ForwardingError::IsTeam) => (missing, "no_such_account"),
            Rejection::Forwarding(ForwardingError::NotTeam) => (missing, "no_such_team"),
            Rejection::Forwarding(ForwardingError::Circular) => (conflict, "circular"),
            Rejection::Forwarding(ForwardingError::NoSmarthost | ForwardingError::SwitchedOff)
            | Rejection::Members(MembersError::SharingOff) => (conflict, "not_offered"),
            Rejection::Forwarding(ForwardingError::TooManyTargets | ForwardingError::NoTargets)
            | Rejection::Secret
            | Rejection::UnusableAddress
            | Rejection::Name(_) => return Self::invalid(rejection.to_string()),
            _ => (conflict, "conflict"),
        };
        Self::new(status, code, rejection.to_string())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let challenge = self.challenge;
        let outage = self.describes_cluster.then_some(Outage);
        let mut response = (status, [(CONTENT_TYPE, PROBLEM_JSON)], Json(self)).into_response();
        if let Some(outage) = outage {
            response.extensions_mut().insert(outage);
        }
        let headers = response.headers_mut();
        if let Some(challenge) = challenge {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
        }
        if matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}
