//! Builds the webhook's receiver, and reports on it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use diagnosis::Check;
use host::exit::{Exit, Failure, OrExit};
use http_client::HttpClient;
use mailstore::time::Timestamp;
use rpc::ServiceReport;
use settings::Settings;
use storage_node::{Node, WebhookHealth, WebhookOptions};
use tls::{Clock, MailClient};
use tokio::sync::Mutex;
use tokio::time::Instant;
use webhook::{HttpReceiver, Notice, Receiver, Secrets, WebhookError};

use super::clients::Clients;
use crate::options;

/// How long the secrets are used before their file is read again.
const SECRETS_AGE_MAX: Duration = Duration::from_secs(5);
/// Size of a response body up to which its connection is used again.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The age of the backlog from which the doctor reports it, and for how long it reports dropped events.
const LATE_FROM: Duration = Duration::from_mins(1);
const DROPS_REPORTED: Duration = Duration::from_hours(1);

/// The configured receiver, whose secrets follow their file.
pub struct ConfiguredReceiver {
    http: HttpReceiver,
    secret_file: PathBuf,
    read_at: Mutex<Instant>,
}

/// Returns the receiver, if there is one.
pub fn receiver(settings: &Settings) -> Result<Option<ConfiguredReceiver>, Failure> {
    let endpoint = options::webhook::endpoint(settings).or_exit(Exit::Config, "settings: `webhook.url`")?;
    let Some((endpoint, secret_file)) = endpoint.zip(settings.webhook.secret_file.clone()) else {
        return Ok(None);
    };
    let context = options::file_context("webhook.ca_file", &settings.webhook.ca_file);
    let tls = MailClient::pinning_file(&settings.webhook.ca_file, Clock::system())
        .or_exit(Exit::Config, context)?;
    let secrets = secrets(&secret_file).map_err(|line| Failure::new(Exit::Config, line))?;
    let client = HttpClient::new(&tls, RESPONSE_BYTES_MAX, CONNECT_TIMEOUT);
    Ok(Some(ConfiguredReceiver {
        http: HttpReceiver::new(client, endpoint, secrets),
        secret_file,
        read_at: Mutex::new(Instant::now()),
    }))
}

fn secrets(file: &Path) -> Result<Secrets, String> {
    let content = host::bounded_file::read(file, host::bounded_file::SECRET_BYTES_MAX);
    let parsed = content.map_err(|error| error.to_string()).and_then(|content| Secrets::parse(&content));
    parsed.map_err(|cause| format!("settings: `webhook.secret_file`: {}: {cause}", file.display()))
}

#[async_trait]
impl Receiver for ConfiguredReceiver {
    async fn send(&self, notice: &Notice, now: Timestamp) -> Result<(), WebhookError> {
        let mut read_at = self.read_at.lock().await;
        if read_at.elapsed() >= SECRETS_AGE_MAX {
            let file = self.secret_file.clone();
            let read = tokio::task::spawn_blocking(move || secrets(&file)).await;
            match read.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(secrets) => self.http.replace_secrets(secrets),
                Err(error) => {
                    tracing::warn!(error, "failed to reload the webhook's secrets; keeping the earlier ones")
                }
            }
            *read_at = Instant::now();
        }
        drop(read_at);
        self.http.send(notice, now).await
    }
}

/// Lets a node send its events to the receiver, if there is one.
pub(super) fn enable(node: &Node, clients: &Clients, settings: &Settings) {
    if let Some(receiver) = clients.webhook.clone() {
        let includes_headers = settings.webhook.include_headers;
        node.webhooks().enable(WebhookOptions { receiver, includes_headers });
    }
}

/// Sends a test event from this process, and returns its ID.
///
/// # Errors
/// If there is no receiver, or it does not accept the event.
pub async fn send_test(settings: &Settings) -> Result<String, Failure> {
    if let Some(problem) = options::webhook::problems(settings).into_iter().next() {
        return Err(Failure::new(Exit::Config, problem));
    }
    let missing = || Failure::new(Exit::Config, "settings: set `webhook.url` and `webhook.secret_file`");
    let receiver = receiver(settings)?.ok_or_else(missing)?;
    let now = replicas::Environment::now(&crate::machine::Machine);
    let notice = Notice::Test(now);
    let sent = receiver.send(&notice, now).await;
    sent.map_err(|error| {
        Failure::new(Exit::Unavailable, format!("failed to send the test event: {}", error.detail()))
    })?;
    Ok(notice.id())
}

/// Describes the backlog for the doctor, which sends no request of its own.
pub(super) fn report(health: &WebhookHealth) -> ServiceReport {
    let mut findings = Vec::new();
    if health.age >= LATE_FROM {
        let cause = health.last_error.as_deref().unwrap_or("the receiver is too slow");
        findings.push(format!(
            "{} events are waiting, the oldest for {} min: {cause}",
            health.waiting,
            health.age.as_secs() / 60
        ));
    }
    if health.since_dropped.is_some_and(|since| since < DROPS_REPORTED) {
        findings.push("events were dropped in the last hour; the receiver gets `vnd.facteur.EventsLost` for each account".to_owned());
    }
    ServiceReport {
        check: Check::Webhook.as_str().to_owned(),
        problem: (!findings.is_empty()).then(|| findings.join("; ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doctor_hears_of_a_late_backlog_and_of_recent_drops() {
        let problem = |age, since_dropped: Option<u64>| {
            let last_error = Some("the receiver responded with 500".to_owned());
            let (age, since_dropped) = (Duration::from_secs(age), since_dropped.map(Duration::from_secs));
            report(&WebhookHealth { waiting: 7, age, last_error, since_dropped }).problem
        };
        assert_eq!(problem(59, Some(3600)), None);
        assert_eq!(
            problem(150, None).as_deref(),
            Some("7 events are waiting, the oldest for 2 min: the receiver responded with 500")
        );
        assert!(problem(0, Some(5)).is_some_and(|problem| problem.contains("dropped")));
    }
}
