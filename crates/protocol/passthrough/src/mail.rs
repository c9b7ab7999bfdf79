//! Mail delivery to backends.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::backend::BackendServer;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::outgoing::{OutgoingMail, OutgoingRecipient};
use mailstore::ports::{BackendDelivery, BackendMail, DeliveryContent, DeliveryOutcome, RecipientRefusal};
use mailstore::time::Timestamp;
use mailstore::{Rejection, StoreError};
use opentelemetry::metrics::Meter;
use smarthost::{Message, Protocol, RecipientResult, Refusal, Smarthost, SmarthostError, SmtpClient};
use tokio::time::timeout;

use crate::breaker::{Admitted, Breaker, SILENCE_MAX};
use crate::metrics::{BackendMetrics, Outcome};
use crate::options::BackendMailOptions;

/// Timeout for a recipient check; an MTA is waiting for the result.
const CHECK_MAX: Duration = Duration::from_secs(60);
const PROBE_MAX: Duration = Duration::from_secs(10);

/// The error reported to callers when a backend defers or fails a delivery.
const DEFERRED: StoreError = StoreError::unavailable("the account's backend is not accepting mail");

/// Relays mail to the backends that still serve its recipients.
pub struct BackendMailRelay {
    servers: BTreeSet<BackendServer>,
    host: Option<String>,
    /// The client template, cloned for each backend.
    client: SmtpClient,
    metrics: BackendMetrics,
    breaker: Breaker,
}

#[async_trait]
impl BackendDelivery for BackendMailRelay {
    async fn check(
        &self,
        backend: &BackendServer,
        address: &EnvelopeAddress,
    ) -> Result<(), RecipientRefusal> {
        let client = self.client(backend).ok_or(RecipientRefusal::Temporary)?;
        let ask = async {
            let admitted = self.admit(backend, "recipient")?;
            let address = address.quoted();
            let asked = admitted.unless_excess(timeout(CHECK_MAX, client.check_recipient(&address))).await;
            let asked = asked.ok_or(SmarthostError::Timeout(SILENCE_MAX))?;
            let result = asked.unwrap_or(Err(SmarthostError::Timeout(CHECK_MAX)));
            result.inspect(|_| admitted.responded())
        };
        match ask.await {
            Ok(RecipientResult::Accepted { .. }) => Ok(()),
            Ok(RecipientResult::Refused(refusal)) => Err(self.refused(backend, &refusal)),
            Ok(RecipientResult::Deferred(_)) => Err(RecipientRefusal::Temporary),
            Err(error) => {
                self.metrics.log_failure(backend, "lmtp", &error.detail());
                Err(RecipientRefusal::Temporary)
            }
        }
    }

    fn tries_whole_address(&self) -> bool {
        self.client.protocol != Protocol::Lmtp
    }

    async fn relay(&self, backend: &BackendServer, mail: BackendMail<'_>) -> Vec<DeliveryOutcome> {
        let recipients = mail.recipients.len();
        let results = match self.client(backend) {
            Some(client) => self.send(&client, backend, mail).await,
            None => None,
        };
        let delivered: Vec<DeliveryOutcome> = match results {
            Some(results) => results.iter().map(delivered).collect(),
            None => vec![DeliveryOutcome::Deferred(DEFERRED); recipients],
        };
        for delivered in &delivered {
            self.metrics.count("lmtp", outcome(delivered));
        }
        delivered
    }
}

impl BackendMailRelay {
    /// Creates a relay to the configured backends.
    #[must_use]
    pub fn new(options: BackendMailOptions, meter: &Meter) -> Self {
        Self {
            servers: options.servers,
            host: options.host,
            client: SmtpClient {
                protocol: options.protocol,
                host: String::new(),
                port: options.port,
                security: options.security,
                credentials: None,
                host_name: options.host_name,
            },
            breaker: Breaker::default(),
            metrics: BackendMetrics::new(meter, &["lmtp"]),
        }
    }

    /// Opens a session with each backend and sends nothing. Returns one line for each.
    ///
    /// # Errors
    ///
    /// The line of the first backend that does not work.
    pub async fn probe(&self) -> Result<Vec<String>, String> {
        let clients = self.servers.iter().filter_map(|backend| self.client(backend));
        let probes = clients.map(|client| async move {
            let probed = timeout(PROBE_MAX, async {
                client.connect().await?.quit().await;
                Ok(())
            })
            .await;
            let line = |text: &str| format!("backend {}:{}: {text}", client.host, client.port);
            let probed = probed.unwrap_or(Err(SmarthostError::Timeout(PROBE_MAX)));
            probed.map(|()| line("reachable")).map_err(|error| line(&error.detail()))
        });
        futures::future::join_all(probes).await.into_iter().collect()
    }

    /// Returns a client for a backend, if the settings list it.
    fn client(&self, backend: &BackendServer) -> Option<SmtpClient> {
        if !self.servers.contains(backend) {
            self.metrics.log_failure(backend, "lmtp", "backend is not listed in `passthrough.servers`");
            return None;
        }
        let host = self.host.as_deref().unwrap_or(backend.as_str());
        Some(SmtpClient { host: host.to_owned(), ..self.client.clone() })
    }

    /// Sends a message and returns one reply per recipient, or `None` if sending failed.
    async fn send(
        &self,
        client: &SmtpClient,
        backend: &BackendServer,
        mail: BackendMail<'_>,
    ) -> Option<Vec<RecipientResult>> {
        let recipients = mail.recipients.iter().map(|address| OutgoingRecipient {
            address: address.quoted(),
            reports: None,
            original: None,
            account: None,
        });
        let envelope = OutgoingMail {
            sender: mail.envelope.sender.clone(),
            recipients: recipients.collect(),
            reported: None,
            envelope_id: None,
            deliver_by: None,
            head: Bytes::new(),
            // The content is passed separately from the envelope.
            content: DeliveryContent::Inline(Bytes::new()),
            notify_owner: false,
            fallback: None,
            expansion: None,
            submission: None,
        };
        let message = Message {
            mail: &envelope,
            size: mail.size,
            is_international: false,
            // Unused, because there is no delivery deadline.
            now: Timestamp(0),
            content: mail.content,
        };
        let sent = async {
            let mut connection = client.connect().await?;
            let results = connection.send(message).await?;
            connection.quit().await;
            Ok::<_, SmarthostError>(results)
        };
        // A message is never abandoned early: the backend may have it already.
        let sent = match self.admit(backend, "message") {
            Ok(admitted) => sent.await.inspect(|_| admitted.responded()),
            Err(error) => Err(error),
        };
        sent.inspect_err(|error| self.metrics.log_failure(backend, "lmtp", &error.detail())).ok()
    }

    fn admit(&self, backend: &BackendServer, kind: &'static str) -> Result<Admitted<'_>, SmarthostError> {
        let admitted = self.breaker.admit(backend, kind);
        admitted.ok_or(SmarthostError::Timeout(SILENCE_MAX))
    }

    /// Maps a backend's refusal to a recipient status.
    fn refused(&self, backend: &BackendServer, refusal: &Refusal) -> RecipientRefusal {
        match refusal.status.as_str() {
            "5.2.2" => RecipientRefusal::OverQuota,
            // A policy rejection is about us, not the recipient, who must not lose mail over it.
            status if status.starts_with("5.7.") => {
                self.metrics.log_failure(backend, "lmtp", "backend refuses mail from this host");
                RecipientRefusal::Temporary
            }
            _ => RecipientRefusal::Unknown,
        }
    }
}

/// Maps a backend's reply to a delivery status.
fn delivered(result: &RecipientResult) -> DeliveryOutcome {
    match result {
        RecipientResult::Accepted { .. } => DeliveryOutcome::Done,
        RecipientResult::Deferred(refusal) | RecipientResult::Refused(refusal)
            if refusal.status.ends_with(".2.2") =>
        {
            DeliveryOutcome::Refused(Rejection::OverQuota)
        }
        RecipientResult::Deferred(_) => DeliveryOutcome::Deferred(DEFERRED),
        RecipientResult::Refused(refusal) if refusal.status.starts_with("5.1.") => {
            DeliveryOutcome::Refused(Rejection::NoSuchAccount)
        }
        RecipientResult::Refused(refusal) => {
            let reply = refusal.reply.as_ref().map(|reply| reply.lines.join(" "));
            DeliveryOutcome::RejectedByScript(reply.unwrap_or_else(|| refusal.status.clone()))
        }
    }
}

fn outcome(delivered: &DeliveryOutcome) -> Outcome {
    match delivered {
        DeliveryOutcome::Done => Outcome::Taken,
        DeliveryOutcome::Refused(_) | DeliveryOutcome::RejectedByScript(_) | DeliveryOutcome::Loop => {
            Outcome::Refused
        }
        DeliveryOutcome::Deferred(_) => Outcome::Unanswered,
    }
}

#[cfg(test)]
mod tests {
    use smarthost::{RefusalStage, Reply, Security};

    use super::*;

    #[test]
    fn replies_map_to_delivery_status() {
        let refusal = |status: &str| Refusal {
            status: status.to_owned(),
            stage: RefusalStage::Data,
            reply: Some(Reply { code: 550, lines: vec!["no".to_owned(), "spam".to_owned()] }),
        };
        for (result, expected) in [
            (RecipientResult::Accepted { reports: false }, DeliveryOutcome::Done),
            (RecipientResult::Refused(refusal("5.1.1")), DeliveryOutcome::Refused(Rejection::NoSuchAccount)),
            (RecipientResult::Deferred(refusal("4.2.2")), DeliveryOutcome::Refused(Rejection::OverQuota)),
            (RecipientResult::Deferred(refusal("4.3.0")), DeliveryOutcome::Deferred(DEFERRED)),
            (
                RecipientResult::Refused(refusal("5.7.1")),
                DeliveryOutcome::RejectedByScript("no spam".to_owned()),
            ),
        ] {
            assert_eq!(delivered(&result), expected, "{result:?}");
        }
    }

    #[tokio::test]
    async fn unlisted_backend_gets_no_mail() {
        let options = BackendMailOptions {
            servers: BTreeSet::new(),
            host: None,
            port: 24,
            protocol: Protocol::Lmtp,
            security: Security::None,
            host_name: "mail.example.org".to_owned(),
        };
        let forwarder = BackendMailRelay::new(options, &opentelemetry::global::meter("test"));
        let backend = BackendServer::parse("localhost").expect("a name");
        let anna = EnvelopeAddress::parse("anna@example.org").expect("an address");
        assert_eq!(forwarder.check(&backend, &anna).await, Err(RecipientRefusal::Temporary));
    }
}
