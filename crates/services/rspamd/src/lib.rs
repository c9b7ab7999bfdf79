//! A client of the rspamd controller, which trains its Bayes classifier.
//!
//! It does not know which messages to train with, nor does it retry: the caller queues them. Start reading at
//! [`Rspamd`].

#![deny(missing_docs)]

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderValue, Method, Request};
use http_client::{Endpoint, HttpClient, HttpError};
use log_lines::with_causes;
use log_lines::{LogRate, LogThrottle};
use tls::MailClient;

/// Maximum response size; rspamd's responses are short.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;

const FAILURE_LOG_RATE: LogRate = LogRate::once_per(Duration::from_secs(600));

/// The training endpoint of each class.
pub struct TrainingEndpoints {
    /// Learns spam.
    pub spam: Endpoint,
    /// Learns ham.
    pub ham: Endpoint,
    /// Tests the password.
    pub auth: Endpoint,
}

impl TrainingEndpoints {
    /// Returns the endpoints of the controller at `url`.
    pub fn of(url: &str) -> Result<Self, HttpError> {
        let endpoint = |path: &str| Endpoint::within_site(&format!("{}/{path}", url.trim_end_matches('/')));
        Ok(Self { spam: endpoint("learnspam")?, ham: endpoint("learnham")?, auth: endpoint("auth")? })
    }
}

/// A client of the rspamd controller.
pub struct Rspamd {
    client: HttpClient,
    endpoints: TrainingEndpoints,
    password: Option<HeaderValue>,
    timeout: Duration,
    failures: LogThrottle<()>,
}

impl Rspamd {
    /// Creates a client whose requests each take at most `timeout`.
    pub fn new(
        endpoints: TrainingEndpoints,
        tls: MailClient,
        password: Option<HeaderValue>,
        timeout: Duration,
    ) -> Self {
        Self {
            client: HttpClient::new(&tls, RESPONSE_BYTES_MAX, timeout),
            endpoints,
            password,
            timeout,
            failures: LogThrottle::new(1),
        }
    }

    /// Submits a message as spam and returns whether that succeeded. A message that was already learned, or is too short
    /// to learn from, counts as success.
    pub fn learn_spam(&self, message: Bytes) -> BoxFuture<'_, bool> {
        Box::pin(self.learn(&self.endpoints.spam, message))
    }

    /// Like [`learn_spam`](Self::learn_spam), for ham.
    pub fn learn_ham(&self, message: Bytes) -> BoxFuture<'_, bool> {
        Box::pin(self.learn(&self.endpoints.ham, message))
    }

    /// Checks that the controller accepts the password for training.
    pub async fn probe(&self) -> Result<(), String> {
        let response = self.send(&self.endpoints.auth, Request::new(Bytes::new())).await?;
        let fields = String::from_utf8_lossy(&response).replace(char::is_whitespace, "");
        if fields.contains("\"read_only\":true") {
            Err("the password permits no training; use rspamd's `enable_password`".to_owned())
        } else {
            Ok(())
        }
    }

    async fn send(&self, endpoint: &Endpoint, mut request: Request<Bytes>) -> Result<Bytes, String> {
        if let Some(password) = &self.password {
            request.headers_mut().insert("password", password.clone());
        }
        match tokio::time::timeout(self.timeout, self.client.send(endpoint, request)).await {
            Ok(Ok(response)) if response.status().is_success() => Ok(response.into_body()),
            // The response body may identify the message, so it is not logged.
            Ok(Ok(response)) => Err(format!("HTTP status {}", response.status().as_u16())),
            Ok(Err(error)) => Err(with_causes(&error)),
            Err(_) => Err("request timed out".to_owned()),
        }
    }

    async fn learn(&self, endpoint: &Endpoint, message: Bytes) -> bool {
        let mut request = Request::new(message);
        *request.method_mut() = Method::POST;
        let Err(reason) = self.send(endpoint, request).await else {
            return true;
        };
        if let Some(line) = self.failures.record((), FAILURE_LOG_RATE) {
            let suppressed = line.suppressed;
            tracing::warn!(
                reason,
                suppressed,
                "failed to train rspamd with a message moved into or out of Junk"
            );
        }
        false
    }
}
