//! The receiver's port, and its HTTP client.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Request, StatusCode};
use http_client::{Endpoint, HttpClient, HttpConnection, HttpError};
use mailstore::time::Timestamp;
use parking_lot::Mutex;

use crate::notice::Notice;
use crate::secrets::Secrets;

/// How long the receiver may take, including a new connection.
const TIMEOUT: Duration = Duration::from_secs(15);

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
}

impl WebhookError {
    /// Formats the error with its causes.
    #[must_use]
    pub fn detail(&self) -> String {
        let causes = std::iter::successors(Some(self as &dyn std::error::Error), |error| error.source());
        causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
    }
}

/// A receiver at a URL.
pub struct HttpReceiver {
    client: HttpClient,
    endpoint: Endpoint,
    secrets: Mutex<Secrets>,
    /// At most as many as there have been concurrent requests.
    idle: Mutex<Vec<HttpConnection>>,
}

impl HttpReceiver {
    /// Creates a receiver. It connects when it is first used.
    #[must_use]
    pub fn new(client: HttpClient, endpoint: Endpoint, secrets: Secrets) -> Self {
        Self {
            client,
            endpoint,
            secrets: Mutex::new(secrets),
            idle: Mutex::default(),
        }
    }

    /// Signs all later attempts with these secrets.
    pub fn replace_secrets(&self, secrets: Secrets) {
        *self.secrets.lock() = secrets;
    }
}

#[async_trait]
impl Receiver for HttpReceiver {
    async fn send(&self, notice: &Notice, now: Timestamp) -> Result<(), WebhookError> {
        let (id, body) = (notice.id(), notice.to_json());
        let signature = self.secrets.lock().sign(&id, now.seconds(), &body);
        let request = Request::post("/")
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", now.seconds())
            .header("webhook-signature", signature)
            .body(Bytes::from(body))
            .map_err(HttpError::from)?;
        let mut connection = self.idle.lock().pop();
        let status = tokio::time::timeout(
            TIMEOUT,
            self.client.notify(&self.endpoint, request, &mut connection),
        )
        .await;
        self.idle.lock().extend(connection);
        match status.map_err(|_| WebhookError::Timeout)?? {
            status if status.is_success() => Ok(()),
            status if status.is_redirection() => Err(WebhookError::Redirect(status)),
            status => Err(WebhookError::Status(status)),
        }
    }
}
