//! The receiver's port, and its HTTP client.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{Request, StatusCode};
use http_client::{Endpoint, HttpClient, HttpError};
use mailstore::time::Timestamp;
use parking_lot::Mutex;

use crate::notice::Notice;
use crate::secrets::Secrets;

/// How long the receiver may take, including a new connection.
const TIMEOUT: Duration = Duration::from_secs(15);
/// The longest pause that the receiver can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_hours(1);

/// Whoever is told of events.
#[async_trait]
pub trait Receiver: Send + Sync + 'static {
    /// Makes one attempt. `now` is the wall clock, by which receivers recognise replays.
    ///
    /// # Errors
    /// If the receiver has not confirmed the notice. It may have it nevertheless.
    async fn send(&self, notice: &Notice, now: Timestamp) -> Result<(), WebhookError>;
}

/// Why an attempt has failed.
#[derive(Debug, thiserror::Error)]
pub enum WebhookError {
    /// There was no HTTP response.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The response came too late.
    #[error("no response within {TIMEOUT:?}")]
    Timeout,
    /// The response is a redirect.
    #[error("the receiver responded with {0}, and redirects are not followed")]
    Redirect(StatusCode),
    /// The response is another one than 2xx.
    #[error("the receiver responded with {0}")]
    Status(StatusCode),
    /// The response is not 2xx, and the receiver asks for a pause.
    #[error("the receiver responded with {0}, and asks to retry after {1:?}")]
    RetryAfter(StatusCode, Duration),
}

impl WebhookError {
    /// Returns whether the receiver objects to this notice, so that repeating it is unlikely to help.
    #[must_use]
    pub fn is_rejection(&self) -> bool {
        let passing = [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS];
        matches!(self, Self::Status(status) | Self::RetryAfter(status, _) if status.is_client_error() && !passing.contains(status))
    }

    /// Formats the error with its causes.
    #[must_use]
    pub fn detail(&self) -> String {
        log_lines::with_causes(self)
    }
}

/// A receiver at a URL.
pub struct HttpReceiver {
    client: HttpClient,
    endpoint: Endpoint,
    secrets: Mutex<Secrets>,
}

impl HttpReceiver {
    /// Creates a receiver. It connects when it is first used.
    #[must_use]
    pub fn new(client: HttpClient, endpoint: Endpoint, secrets: Secrets) -> Self {
        Self { client, endpoint, secrets: Mutex::new(secrets) }
    }

    /// Signs all later attempts with these secrets.
    pub fn replace_secrets(&self, secrets: Secrets) {
        *self.secrets.lock() = secrets;
    }
}

#[async_trait]
impl Receiver for HttpReceiver {
    async fn send(&self, notice: &Notice, now: Timestamp) -> Result<(), WebhookError> {
        let id = notice.id();
        let body = notice.to_json();
        let signature = self.secrets.lock().sign(&id, now.seconds(), &body);
        let request = Request::post("/")
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", now.seconds())
            .header("webhook-signature", signature)
            .body(Bytes::from(body))
            .map_err(HttpError::from)?;
        let response = tokio::time::timeout(TIMEOUT, self.client.notify(&self.endpoint, request)).await;
        let response = response.map_err(|_| WebhookError::Timeout)??;
        let asked =
            response.headers().get(RETRY_AFTER).and_then(|value| pause_until(value.to_str().ok()?, now));
        match (response.status(), asked) {
            (status, _) if status.is_success() => Ok(()),
            (status, _) if status.is_redirection() => Err(WebhookError::Redirect(status)),
            (status, Some(pause)) => Err(WebhookError::RetryAfter(status, pause.min(RETRY_AFTER_MAX))),
            (status, None) => Err(WebhookError::Status(status)),
        }
    }
}

/// Parses `Retry-After`: seconds or a date.
fn pause_until(value: &str, now: Timestamp) -> Option<Duration> {
    let until_date = || {
        let date = jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(value).ok()?;
        Some(u64::try_from(date.as_second()).ok()?.saturating_sub(now.seconds()))
    };
    value.trim().parse().ok().or_else(until_date).map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now = Timestamp(1_700_000_000_000);
        for (value, seconds) in [
            ("120", Some(120)),
            ("Tue, 14 Nov 2023 22:14:20 GMT", Some(60)),
            ("Mon, 13 Nov 2023 22:14:20 GMT", Some(0)),
            ("-1", None),
            ("soon", None),
        ] {
            assert_eq!(pause_until(value, now), seconds.map(Duration::from_secs), "{value}");
        }
    }
}
