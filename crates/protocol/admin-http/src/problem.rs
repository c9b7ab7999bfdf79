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
use mailstore::{Reason, Refusal, Rejection, StoreError};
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
    /// Narrows `code` down to one message, such as `not_a_member`. It repeats `code` if there is no narrower name.
    reason: Box<str>,
    /// The variable parts of the message that `reason` names, for a translation.
    #[schema(value_type = Vec<String>)]
    values: Box<[String]>,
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

/// Marks a response which says that a change may have been made.
#[derive(Clone, Copy)]
pub(crate) struct UnknownOutcome;

impl Problem {
    pub(crate) fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Self {
        Self {
            status: status.as_u16(),
            title: status.canonical_reason().unwrap_or_default(),
            code,
            reason: code.into(),
            values: Box::default(),
            detail: detail.into(),
            challenge: None,
            describes_cluster: false,
        }
    }

    /// Names the message, so that the console can translate it.
    pub(crate) fn because(self, reason: &str) -> Self {
        Self { reason: reason.into(), ..self }
    }

    /// Adds the variable parts of the message.
    pub(crate) fn with_values(self, values: impl IntoIterator<Item: ToString>) -> Self {
        Self { values: values.into_iter().map(|value| value.to_string()).collect(), ..self }
    }

    fn with_reason(self, reason: Reason) -> Self {
        self.because(&reason.code).with_values(reason.values)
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
        let reason = error.reason();
        let problem = match error {
            StoreError::Rejected(rejection) => return rejection.into(),
            StoreError::Refused(refusal) => Self::invalid(refusal.to_string()),
            StoreError::Unauthorized => Self::new(
                StatusCode::FORBIDDEN,
                "forbidden",
                "the token's role or domains do not allow this request",
            ),
            StoreError::Limit(limit) => Self::new(StatusCode::CONFLICT, "limit_reached", limit.to_string()),
            StoreError::OutcomeUnknown => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "outcome_unknown",
                "the storage did not respond, and the change may have been made; repeat the request",
            ),
            StoreError::Unavailable(_) | StoreError::NotLeader { .. } | StoreError::WrongGroup { .. } => {
                Self { describes_cluster: true, ..Self::unavailable(error.to_string()) }
            }
            StoreError::SourceUnavailable(_)
            | StoreError::Overloaded
            | StoreError::OffloadUnavailable
            | StoreError::NoSpace => Self::unavailable(error.to_string()),
            StoreError::ContentUnavailable | StoreError::Internal(_) => {
                tracing::error!(%error, "API request failed");
                Self::new(
                    StatusCode::INTERNAL_SERVER_ERROR,
                    "internal",
                    "internal error; see the server's log",
                )
            }
        };
        problem.with_reason(reason)
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        StoreError::Refused(refusal).into()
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
            | Rejection::ImpliedMessageLimit
            | Rejection::TooManyAliases
            | Rejection::TooManyAnnotations
            | Rejection::TooManyGrants
            | Rejection::TooManyKeywords
            | Rejection::TooManyMailboxes
            | Rejection::TooManyMessages
            | Rejection::TooManyScripts
            | Rejection::UidsExhausted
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
            | Rejection::Name(_) => (StatusCode::UNPROCESSABLE_ENTITY, "invalid"),
            Rejection::OutcomeUnknown => (StatusCode::SERVICE_UNAVAILABLE, "outcome_unknown"),
            Rejection::SlotMoving
            | Rejection::WrongGroup
            | Rejection::SlotStep
            | Rejection::OutgoingQueueFull
            | Rejection::ImapSieveQueueFull
            | Rejection::TransferQueueFull => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
            Rejection::AccountNotActive
            | Rejection::AccountState
            | Rejection::AnnotationTooLarge
            | Rejection::BeingRestored
            | Rejection::ContentLost
            | Rejection::DecisionConflict
            | Rejection::Inbox
            | Rejection::MailboxExists
            | Rejection::MailboxHasChildren
            | Rejection::MailboxHasMessages
            | Rejection::MessagesInTransfer
            | Rejection::MessageTooLarge
            | Rejection::NoSuchMessage
            | Rejection::NoSuchScript
            | Rejection::NotPermitted
            | Rejection::RenameBelowItself
            | Rejection::ScriptActive
            | Rejection::ScriptExists
            | Rejection::ScriptTooLarge
            | Rejection::SpecialUseTaken
            | Rejection::VirtualMailbox
            | Rejection::Border(BorderError::Former | BorderError::BeingRenamed)
            | Rejection::Domain(DomainError::InUse | DomainError::IsAlias | DomainError::Suspended)
            | Rejection::Members(
                MembersError::WasRemoved | MembersError::QueuedMail | MembersError::CannotLeave,
            ) => (conflict, "conflict"),
        };
        Self::new(status, code, rejection.to_string()).with_reason(rejection.reason())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let challenge = self.challenge;
        let outage = self.describes_cluster.then_some(Outage);
        let is_outcome_unknown = self.code == "outcome_unknown";
        let mut response = (status, [(CONTENT_TYPE, PROBLEM_JSON)], Json(self)).into_response();
        if is_outcome_unknown {
            response.extensions_mut().insert(UnknownOutcome);
        }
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

#[cfg(test)]
mod tests {
    use mailstore::{ReachedLimit, SourceOutage};
    use serde_json::json;

    use super::*;

    #[test]
    fn status_tells_a_refusal_from_a_limit_and_an_outage() {
        let cases: [(StoreError, _, _, _); _] = [
            (Refusal::HistoryOff.into(), 422, "invalid", "history_off"),
            (ReachedLimit::SearchTime.into(), 409, "limit_reached", "search_time"),
            (Rejection::TooManyMailboxes.into(), 409, "limit_reached", "too_many_mailboxes"),
            (SourceOutage::Timeout.into(), 503, "unavailable", "source_timeout"),
            (StoreError::unavailable("no leader"), 503, "unavailable", "storage_unavailable"),
            (Rejection::SlotMoving.into(), 503, "unavailable", "slot_moving"),
            (Rejection::OutcomeUnknown.into(), 503, "outcome_unknown", "outcome_unknown"),
        ];
        for (error, status, code, reason) in cases {
            let problem = Problem::from(error);
            assert_eq!((problem.status, problem.code, &*problem.reason), (status, code, reason));
        }
    }

    #[test]
    fn problem_has_the_values_of_its_text() {
        let problem = Problem::from(Refusal::NotAMember { address: "anna@example.org".into() });
        let expected = json!({
            "status": 422, "title": "Unprocessable Entity", "code": "invalid", "reason": "not_a_member",
            "values": ["anna@example.org"], "detail": "anna@example.org is not a member",
        });
        assert_eq!(json!(problem), expected);
    }

    #[test]
    fn internal_error_reveals_nothing() {
        let problem = Problem::from(StoreError::Internal("secret".to_owned()));
        assert!(!json!(problem).to_string().contains("secret"));
    }
}
