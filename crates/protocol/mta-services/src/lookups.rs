//! Postfix's lookups: whether a recipient exists and is within quota, whether a domain is hosted, and who may send as an
//! address.
//!
//! Recipients are resolved as in LMTP, so aliases, subaddresses and catch-all addresses apply here too.

mod request;
mod sending;

use std::sync::Arc;
use std::time::Duration;

use mailstore::ports::{Delivery, MtaDirectory, RecipientRefusal};
use opentelemetry::KeyValue;
use opentelemetry::metrics::Counter;
use tokio::time::timeout;
use trace_context::command_span;
use tracing::Instrument;

use crate::channel::{Channel, CloseReason};
use crate::options::RecipientRules;
use crate::service::LookupParts;
use request::{DirectoryQuery, LookupRequest, RecipientStatus};

/// The protocol name in metrics and logs.
pub(crate) const PROTOCOL: &str = "lookup";

/// Maximum size of a request. A policy request carries many attributes of the client and its certificate.
const REQUEST_BYTES_MAX: usize = 24 * 1024;

/// What an answer means for the mail in question.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Ok,
    Refused,
    Unavailable,
}

impl From<RecipientStatus> for Outcome {
    fn from(status: RecipientStatus) -> Self {
        match status {
            RecipientStatus::Exists => Self::Ok,
            RecipientStatus::OverQuota | RecipientStatus::Unknown => Self::Refused,
            RecipientStatus::Unavailable
            | RecipientStatus::NoAccounts
            | RecipientStatus::Undecided
            | RecipientStatus::TimedOut => Self::Unavailable,
        }
    }
}

/// Serves lookups for MTAs.
pub(crate) struct Lookups {
    rules: RecipientRules,
    delivery: Arc<dyn Delivery>,
    directory: Arc<dyn MtaDirectory>,
    /// Counts the lookups of recipients.
    answers: Counter<u64>,
}

impl Lookups {
    pub(crate) fn new(rules: RecipientRules, parts: &LookupParts) -> Self {
        let answers = parts.meter.u64_counter("facteur_lookups").build();
        let lookups = Self {
            rules,
            delivery: Arc::clone(&parts.delivery),
            directory: Arc::clone(&parts.directory),
            answers,
        };
        // Initialize the series to zero, so that the first increase is visible.
        for status in [
            RecipientStatus::Exists,
            RecipientStatus::OverQuota,
            RecipientStatus::Unknown,
            RecipientStatus::Unavailable,
        ] {
            lookups.count(status, 0);
        }
        lookups
    }

    fn count(&self, status: RecipientStatus, answers: u64) {
        self.answers.add(answers, &[KeyValue::new("outcome", status.label())]);
    }

    /// Serves an MTA until its connection ends.
    pub(crate) async fn serve(&self, mut channel: Channel<'_>) -> CloseReason {
        let close_reason = loop {
            if let Err(close_reason) = self.step(&mut channel).await {
                break close_reason;
            }
        };
        channel.close().await;
        close_reason
    }

    /// Handles one request, or waits for more of it.
    async fn step(&self, channel: &mut Channel<'_>) -> Result<(), CloseReason> {
        let Some(request) = channel.transport.consume(LookupRequest::take)? else {
            if channel.transport.unread().len() >= REQUEST_BYTES_MAX {
                return Err(CloseReason::ProtocolViolation);
            }
            return channel.read_more(channel.options.idle_max).await;
        };
        let span = command_span!("lookup.command", command = request.subject());
        let (outcome, response) =
            self.answer(&request, channel.options.storage_max).instrument(span.clone()).await;
        span.record("error.type", (outcome == Outcome::Unavailable).then_some("unavailable"));
        span.record("outcome", if outcome == Outcome::Ok { "ok" } else { "no" });
        channel.send(&response);
        Ok(())
    }

    async fn answer(&self, request: &LookupRequest, storage_max: Duration) -> (Outcome, String) {
        if let Some(query) = &request.sending {
            let (outcome, action) = query.action(&*self.directory, storage_max).await;
            return (outcome, format!("action={action}\n\n"));
        }
        if let Some(query) = &request.directory {
            let (status, value) = match timeout(storage_max, self.look_up(query)).await {
                Ok(Ok(value)) => (RecipientStatus::Exists, value),
                Ok(Err(RecipientRefusal::Unknown)) => (RecipientStatus::Unknown, String::new()),
                Ok(Err(RecipientRefusal::Undecided)) => (RecipientStatus::Undecided, String::new()),
                Ok(Err(_)) => (RecipientStatus::Unavailable, String::new()),
                Err(_) => (RecipientStatus::TimedOut, String::new()),
            };
            return (status.into(), status.socketmap_response(&value));
        }
        let status = self.status(request, storage_max).await;
        self.count(status, 1);
        (status.into(), request.response(status, &self.rules.over_quota))
    }

    async fn look_up(&self, query: &DirectoryQuery) -> Result<String, RecipientRefusal> {
        match query {
            DirectoryQuery::Domain(Some(name)) if self.directory.hosts_domain(name).await? => {
                Ok(name.to_string())
            }
            DirectoryQuery::Sender(Some(address)) => {
                let logins = self.directory.sender_logins(address).await?;
                let logins: Vec<_> = logins.iter().map(ToString::to_string).collect();
                Some(logins.join(",")).filter(|list| !list.is_empty()).ok_or(RecipientRefusal::Unknown)
            }
            DirectoryQuery::Domain(_) | DirectoryQuery::Sender(None) => Err(RecipientRefusal::Unknown),
        }
    }

    async fn status(&self, request: &LookupRequest, storage_max: Duration) -> RecipientStatus {
        let Some(address) = &request.recipient else {
            return RecipientStatus::Unknown;
        };
        let found = timeout(storage_max, self.delivery.resolve(address, request.size)).await;
        match found {
            // A full disk is not the recipient's problem, and may have space by the time the mail arrives.
            Ok(Ok(_) | Err(RecipientRefusal::NoSpace)) => RecipientStatus::Exists,
            Ok(Err(RecipientRefusal::OverQuota)) => RecipientStatus::OverQuota,
            Ok(Err(RecipientRefusal::Unknown)) => RecipientStatus::Unknown,
            Ok(Err(RecipientRefusal::Temporary)) => RecipientStatus::Unavailable,
            Ok(Err(RecipientRefusal::Undecided)) => RecipientStatus::Undecided,
            Ok(Err(RecipientRefusal::NoAccounts)) => RecipientStatus::NoAccounts,
            Err(_) => RecipientStatus::TimedOut,
        }
    }
}
