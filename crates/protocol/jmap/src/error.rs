//! The three levels of errors: of a request, of a method call and of one record (RFC 8620 §3.6, §5.3).

use std::borrow::Cow;

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use mailstore::forwarding::ForwardingError;
use mailstore::{ErrorKind, Rejection, StoreError};
use serde_json::{Value, json};

pub(crate) type Text = Cow<'static, str>;

/// What users are told if the cluster has no smarthost.
pub(crate) const CANNOT_SEND: &str = "this server is not set up to send mail";
const UNAVAILABLE: &str = "serverUnavailable";
const TOO_LARGE: &str = "requestTooLarge";
const FORBIDDEN: &str = "forbidden";
const NO_ACCOUNT: &str = "accountNotFound";

/// The failure of a whole request (RFC 9457).
#[derive(Debug)]
pub(crate) struct Problem {
    pub(crate) status: StatusCode,
    /// The last part of the problem's type, if RFC 8620 §3.6.1 defines it.
    kind: Option<&'static str>,
    limit: Option<&'static str>,
    pub(crate) detail: Text,
    /// Whether an access token was refused. A browser would answer a challenge for `Basic` by asking for a password.
    pub(crate) is_of_token: bool,
}

impl Problem {
    pub(crate) fn new(status: StatusCode, detail: impl Into<Text>) -> Self {
        Self { status, kind: None, limit: None, detail: detail.into(), is_of_token: false }
    }

    pub(crate) fn invalid(kind: &'static str, detail: impl Into<Text>) -> Self {
        Self { kind: Some(kind), ..Self::new(StatusCode::BAD_REQUEST, detail) }
    }

    pub(crate) fn limit(limit: &'static str) -> Self {
        Self { limit: Some(limit), ..Self::invalid("limit", format!("the request exceeds {limit}")) }
    }

    pub(crate) fn unavailable(detail: impl Into<Text>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, detail)
    }

    pub(crate) fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "there is no such resource")
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let kind = self
            .kind
            .map_or_else(|| "about:blank".to_owned(), |kind| format!("urn:ietf:params:jmap:error:{kind}"));
        let mut body = json!({ "type": kind, "status": self.status.as_u16(), "detail": self.detail });
        if let Some(limit) = self.limit {
            body["limit"] = limit.into();
        }
        let mut response =
            (self.status, [(CONTENT_TYPE, "application/problem+json")], body.to_string()).into_response();
        let headers = response.headers_mut();
        match self.status {
            StatusCode::UNAUTHORIZED if self.is_of_token => {
                headers.append(
                    WWW_AUTHENTICATE,
                    HeaderValue::from_static("Bearer realm=\"mail\", error=\"invalid_token\""),
                );
            }
            StatusCode::UNAUTHORIZED => {
                headers.append(
                    WWW_AUTHENTICATE,
                    HeaderValue::from_static("Basic realm=\"mail\", charset=\"UTF-8\""),
                );
                headers.append(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"mail\""));
            }
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => {
                drop(headers.insert(RETRY_AFTER, HeaderValue::from(5)))
            }
            _ => {}
        }
        response
    }
}

impl From<MethodError> for Problem {
    fn from(error: MethodError) -> Self {
        let status = match error.kind {
            UNAVAILABLE => StatusCode::SERVICE_UNAVAILABLE,
            TOO_LARGE => StatusCode::PAYLOAD_TOO_LARGE,
            FORBIDDEN => StatusCode::FORBIDDEN,
            NO_ACCOUNT => StatusCode::NOT_FOUND,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, error.description.unwrap_or_default())
    }
}

impl From<StoreError> for Problem {
    fn from(error: StoreError) -> Self {
        MethodError::from(error).into()
    }
}

/// The failure of a method call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MethodError {
    pub(crate) kind: &'static str,
    description: Option<Text>,
}

impl MethodError {
    /// The mailbox of a message has been deleted between two reads. A repetition finds the other copies, or no Email.
    pub(crate) const REMOVED: Self = Self {
        kind: UNAVAILABLE,
        description: Some(Cow::Borrowed("the message was removed while it was read")),
    };

    pub(crate) const fn bare(kind: &'static str) -> Self {
        Self { kind, description: None }
    }

    pub(crate) fn new(kind: &'static str, description: impl Into<Text>) -> Self {
        let description = Some(description.into());
        Self { kind, description }
    }

    pub(crate) fn arguments(description: impl Into<Text>) -> Self {
        Self::new("invalidArguments", description)
    }

    pub(crate) fn unavailable(description: impl Into<Text>) -> Self {
        Self::new(UNAVAILABLE, description)
    }

    pub(crate) fn too_large(description: impl Into<Text>) -> Self {
        Self::new(TOO_LARGE, description)
    }

    pub(crate) fn is_no_account(&self) -> bool {
        self.kind == NO_ACCOUNT
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.kind == TOO_LARGE
    }

    /// Returns the `error.type` of the span, unless the client has caused the error.
    pub(crate) fn fault(&self) -> Option<&'static str> {
        match self.kind {
            UNAVAILABLE | "serverPartialFail" => Some("unavailable"),
            "serverFail" => Some("internal"),
            _ => None,
        }
    }

    /// Every other error promises that nothing has changed.
    pub(crate) fn after_changes(self) -> Self {
        Self { kind: "serverPartialFail", ..self }
    }

    pub(crate) fn into_value(self) -> Value {
        described(self.kind, self.description)
    }
}

impl From<StoreError> for MethodError {
    fn from(error: StoreError) -> Self {
        logins::log_error(&error);
        match error {
            StoreError::Refused(refusal) => Self::new(FORBIDDEN, refusal.to_string()),
            StoreError::Limit(limit) => Self::too_large(limit.to_string()),
            StoreError::Rejected(Rejection::NoSuchMessage | Rejection::NoSuchMailbox) => Self::REMOVED,
            StoreError::Rejected(Rejection::NoSuchAccount) => Self::bare(NO_ACCOUNT),
            StoreError::Rejected(Rejection::ContentLost) | StoreError::ContentUnavailable => {
                Self::new("serverFail", Rejection::ContentLost.to_string())
            }
            StoreError::Rejected(rejection) if rejection.kind() == ErrorKind::Client => {
                Self::new(FORBIDDEN, rejection.to_string())
            }
            error if error.kind() == ErrorKind::Internal => {
                Self::new("serverFail", "an internal error has occurred")
            }
            // Even a session that has ended says nothing about the mail, or about the next login.
            _ => Self::unavailable("the mail is temporarily unavailable"),
        }
    }
}

/// The failure of one record.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SetError(Value);

impl SetError {
    pub(crate) fn bare(kind: &'static str) -> Self {
        Self(described(kind, None))
    }

    pub(crate) fn new(kind: &'static str, description: impl Into<Text>) -> Self {
        Self(described(kind, Some(description.into())))
    }

    pub(crate) fn not_found() -> Self {
        Self::bare("notFound")
    }

    pub(crate) fn no_mailbox() -> Self {
        Self::property("mailboxIds", "an Email is in at least one mailbox, and all must exist")
    }

    pub(crate) fn no_email() -> Self {
        Self::property("emailId", "there is no such Email")
    }

    /// A client replaces a draft by one call that creates and destroys.
    pub(crate) fn kept_draft() -> Self {
        Self::new("forbidden", "the draft is kept, because a creation in the same call has failed")
    }

    pub(crate) fn property(name: &str, description: impl Into<Text>) -> Self {
        Self::new("invalidProperties", description).with("properties", json!([name]))
    }

    /// Fails with the first of these errors, which then also names the invalid properties of the others (RFC 8620 §5.3).
    pub(crate) fn merge(errors: impl IntoIterator<Item = Self>) -> Result<(), Self> {
        let merged = errors.into_iter().take(crate::limits::PROPERTIES_MAX).reduce(|mut first, other| {
            if let Some(Value::Array(names)) = first.0.get_mut("properties") {
                for name in other.0["properties"].as_array().into_iter().flatten() {
                    if !names.contains(name) {
                        names.push(name.clone());
                    }
                }
            }
            first
        });
        merged.map_or(Ok(()), Err)
    }

    pub(crate) fn with(mut self, name: &str, value: Value) -> Self {
        self.0[name] = value;
        self
    }

    pub(crate) fn into_value(self) -> Value {
        self.0
    }
}

fn described(kind: &str, description: Option<Text>) -> Value {
    match description {
        Some(description) => json!({ "type": kind, "description": description }),
        None => json!({ "type": kind }),
    }
}

/// Why a record was not changed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// Only the record is refused.
    Record(SetError),
    /// The account has changed since the change was planned.
    Conflict,
    /// The call cannot go on.
    Call(MethodError),
}

impl From<SetError> for Failure {
    fn from(error: SetError) -> Self {
        Self::Record(error)
    }
}

impl From<MethodError> for Failure {
    fn from(error: MethodError) -> Self {
        Self::Call(error)
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        let text = error.to_string();
        Self::Record(match &error {
            StoreError::Rejected(rejection) => match rejection {
                Rejection::DecisionConflict => return Self::Conflict,
                Rejection::OutcomeUnknown => return Self::Call(MethodError::from(error).after_changes()),
                Rejection::OverQuota
                | Rejection::ImpliedMessageLimit
                | Rejection::TooManyMailboxes
                | Rejection::TooManyScripts
                | Rejection::TooManyAnnotations => SetError::new("overQuota", text),
                Rejection::MessageTooLarge | Rejection::ScriptTooLarge | Rejection::AnnotationTooLarge => {
                    SetError::new("tooLarge", text)
                }
                Rejection::TooManyKeywords => SetError::new("tooManyKeywords", text),
                Rejection::MailboxExists | Rejection::ScriptExists => SetError::new("alreadyExists", text),
                Rejection::ScriptActive => SetError::new("sieveIsActive", text),
                Rejection::NoSuchScript => SetError::not_found(),
                Rejection::Name(_) => SetError::property("name", text),
                Rejection::RenameBelowItself => SetError::property("parentId", text),
                Rejection::SpecialUseTaken => SetError::property("role", text),
                Rejection::OutgoingQueueFull
                | Rejection::ImapSieveQueueFull
                | Rejection::MessagesInTransfer => SetError::new("rateLimit", text),
                Rejection::Forwarding(ForwardingError::NoSmarthost) => {
                    SetError::new("forbidden", CANNOT_SEND)
                }
                _ if error.kind() == ErrorKind::Client => SetError::new("forbidden", text),
                _ => return Self::Call(error.into()),
            },
            StoreError::Refused(_) => SetError::new("forbidden", text),
            StoreError::Limit(_) => SetError::new("overQuota", text),
            StoreError::OutcomeUnknown => return Self::Call(MethodError::from(error).after_changes()),
            _ => return Self::Call(error.into()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_passing_condition_is_called_unavailable() {
        for (error, kind, status) in [
            (Rejection::NoSuchAccount.into(), "accountNotFound", 404),
            (Rejection::AccountNotActive.into(), "forbidden", 403),
            (Rejection::ContentLost.into(), "serverFail", 500),
            (mailstore::ReachedLimit::QueryTime.into(), "requestTooLarge", 413),
            (mailstore::Refusal::ReservedPrefix.into(), "forbidden", 403),
            (mailstore::SourceOutage::Timeout.into(), "serverUnavailable", 503),
            (Rejection::BeingRestored.into(), "serverUnavailable", 503),
            (StoreError::Overloaded, "serverUnavailable", 503),
        ] {
            assert_eq!(MethodError::from(error.clone()).kind, kind, "{error}");
            assert_eq!(Problem::from(error).status, status);
        }
    }
}
